//! The previews that `docs/stability.md` lists, and whether a node uses them. That is read from its settings and statistics,
//! so no request has to note it.

use squall_cluster::needs_partial_mesh;
use squall_commands::Flag;
use squall_commands::table::{Group, Row};

use super::Node;

/// A part of the server that no swarm covers in full.
pub struct Preview {
    /// How its row in the docs begins.
    pub name: &'static str,
    /// Whether it is configured, or has been used.
    pub applies_to: fn(&Node) -> bool,
}

impl Preview {
    pub const BACKUPS: Preview = Preview::new("backups", |node| {
        node.engine.process_info.last_backup_unix_seconds > 0
            || has_run(node, |row| row.full_name == "backup|start")
    });

    pub const ALL: &[Preview] = &[
        Preview::BACKUPS,
        Preview::new("queries over several shards", |node| {
            has_run(node, |row| matches!(row.command.name, "ft._shard" | "ts._shard"))
        }),
        Preview::new("whole databases", |node| !node.config().cluster_whole_databases.is_empty()),
        Preview::new("split transactions", |node| node.config().proxy_split_transactions),
        Preview::new("shared parameters", |node| node.engine.shared.has_parameters()),
        Preview::new("the partial mesh", |node| node.cluster().is_some_and(needs_partial_mesh)),
        Preview::new("shards in a cluster, or with replication", |node| {
            let config = node.config();
            config.shards != Some(1) && (config.has_cluster_bus() || config.replicaof.is_some())
        }),
        Preview::new("reconciliation of sites", |node| {
            // Another site may take such writes.
            takes_writes_at_risk(node) || node.engine.site.as_ref().is_some_and(|site| site.losses.keys > 0)
        }),
        Preview::new("module types between sites", |node| is_site(node) && has_run(node, writes_module_type)),
        Preview::new("clusters as sites", |node| is_site(node) && node.config().has_cluster_bus()),
        Preview::new("the commands of Redis 8.12", |node| {
            // Those on strings stand for the requests of Memcached's clients.
            has_run(node, |row| row.command.since == "8.12.0" && row.command.group != Group::String)
        }),
    ];

    const fn new(name: &'static str, applies_to: fn(&Node) -> bool) -> Preview {
        Preview { name, applies_to }
    }

    /// The line for the log.
    pub fn notice(&self) -> String {
        format!("Preview: {}. This part is less tested than the others. See docs/stability.md", self.name)
    }
}

fn has_run(Node { engine, .. }: &Node, is_wanted: fn(&Row) -> bool) -> bool {
    engine.table.rows().iter().any(|row| engine.stats.command(row.id).calls > 0 && is_wanted(row))
}

fn is_site(node: &Node) -> bool {
    !node.config().site_id.is_empty()
}

fn takes_writes_at_risk(node: &Node) -> bool {
    is_site(node) && !node.config().site_refuse_writes
}

fn writes_module_type(Row { command, .. }: &Row) -> bool {
    matches!(command.group, Group::Module | Group::Array)
        && command.flags.has(Flag::Write)
        && !command.name.starts_with("ft.")
}
