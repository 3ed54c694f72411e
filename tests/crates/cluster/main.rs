//! Clusters of nodes in a message world, without sockets: convergence, failures, elections, invalid messages.

mod convergence;
mod elections;
mod eligibility;
mod gossip;
mod hostile;
mod incidents;
mod large_clusters;
mod login;
mod manual_failover;
mod messages;
mod nodes_conf;
mod open_slots;
mod partial_mesh;
mod proptest_config;
mod publishing;
mod restarted_primary;
mod slot_migration;
mod transcripts;
mod wire;
