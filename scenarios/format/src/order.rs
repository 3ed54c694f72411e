//! `[[operator]]`: the orders that a scenario can give.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_sim::Span;

use crate::setting::Setting;

/// An order of the operator.
#[derive(Clone, PartialEq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(tag = "do", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Order {
    /// Makes a replica a primary: `REPLICAOF NO ONE`.
    Promote {
        /// The replica.
        node: String,
    },
    /// Makes a node a replica of another one: `REPLICAOF`.
    Replicate {
        /// The node that follows.
        node: String,
        /// The node that it follows from then on.
        of: String,
    },
    /// A planned failover outside a cluster, which loses no write: `FAILOVER TO`. It is repeated until the replica leads,
    /// and the time of `[faults]` lasts until then.
    HandOver {
        /// The replica that takes over.
        node: String,
        /// Its primary, which follows it from then on.
        of: String,
    },
    /// Sends any command until the node accepts it.
    Send {
        /// The node.
        node: String,
        /// The command. `{id a2}` stands for the node ID of `a2`, `{ip a2}` for its address, and `{bytes 100}` for a text
        /// of that length.
        words: Vec<String>,
    },
    /// Sends any command once, whatever the reply. The next order does not wait for the reply to `GROUP`.
    SendOnce {
        /// The node.
        node: String,
        /// The command, as for `send`.
        words: Vec<String>,
    },
    /// Sends several commands at once over a connection of their own, whatever the replies, and goes on at once. The
    /// connection is closed if the replies take more than two seconds.
    Pipeline {
        /// A node or a sentinel.
        node: String,
        /// The commands, each as for `send`.
        commands: Vec<Vec<String>>,
    },
    /// Sends a command once, and goes on at once. The run fails if it gets another reply than an error.
    SendInVain {
        /// The node.
        node: String,
        /// The command, as for `send`.
        words: Vec<String>,
    },
    /// As `send`, to the port above the node's own. That is its proxy port with `proxy-port = 6380`.
    SendToProxy {
        /// The node.
        node: String,
        /// The command.
        words: Vec<String>,
    },
    /// Kills the process and starts it again.
    Restart {
        /// The node.
        node: String,
        /// Additional lines of redis.conf.
        #[serde(default)]
        config: BTreeMap<String, Setting>,
    },
    /// Restarts nodes one after the other, as a rolling update does: the next one as soon as the last one answers
    /// `READY` with `OK`. The time of `[faults]` lasts until all are ready.
    RollingRestart {
        /// The nodes, in this order.
        nodes: Vec<String>,
        /// Additional lines of redis.conf for each of them.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        config: BTreeMap<String, Setting>,
    },
    /// Replaces a real server by another binary: sends `SHUTDOWN`, starts that binary on the same disk, and waits until
    /// it is ready. The time of `[faults]` lasts until then.
    Upgrade {
        /// A node or a sentinel that runs a real server.
        node: String,
        /// The server that it runs from then on.
        binary: String,
    },
    /// Promotes a replica of a cluster: CLUSTER FAILOVER.
    Failover {
        /// The replica.
        node: String,
        /// With its primary's agreement, or without.
        #[serde(default)]
        how: FailoverMode,
    },
    /// Moves a range of slots key by key, as redis-cli does. After an error it continues until all slots have moved.
    Reshard {
        /// The owner of the slots.
        from: String,
        /// Their next owner.
        to: String,
        /// The first and the last slot.
        slots: [u16; 2],
    },
    /// Closes a slot at every node that has it open, until the run ends. Later orders are not executed.
    Close {
        /// The slot.
        slot: u16,
    },
    /// Sends several commands in one transaction. It is sent again after a second without a reply, or after 20 s if work
    /// takes time.
    Transaction {
        /// The node.
        node: String,
        /// The commands between MULTI and EXEC.
        commands: Vec<Vec<String>>,
    },
    /// Waits for a condition before the next order, at most until the run ends.
    Await {
        /// The node.
        node: String,
        /// What it must report.
        until: Condition,
    },
    /// Ends all faults now.
    Heal,
    /// Sends `SHUTDOWN`, and waits until the process has ended. This order and those below are the steps of procedures.
    /// They need the simulator, and the time of `[faults]` lasts until they are done. Real servers take all of them but
    /// `back-up`, `restore`, `hold-syncs`, `shorten-log`, `take-files` and `put-files`.
    Stop {
        /// A node or a sentinel.
        node: String,
        /// Sends `SHUTDOWN FAILOVER` instead.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        failover: bool,
    },
    /// Starts a server that was stopped.
    Start {
        /// A node or a sentinel.
        node: String,
        /// Empties its data directory first. Its configuration file stays.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        empty: bool,
        /// For a node: additional lines of redis.conf, as for `restart`. They replace those of earlier orders. Default:
        /// those of the last start.
        config: Option<BTreeMap<String, Setting>>,
    },
    /// Schedules a crash, and goes on at once. Its time counts from this order, so it can hit the next one.
    Interrupt {
        /// A node or a sentinel.
        node: String,
        /// The time until the crash.
        #[serde(default)]
        after: Span,
        /// How long the process stays down.
        #[serde(rename = "for")]
        lasting: Span,
        /// The machine loses power, too.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        power_loss: bool,
    },
    /// A planned failover with the command of the set-up: `FAILOVER TO` at the node's primary, `SENTINEL FAILOVER name
    /// COORDINATED`, or `CLUSTER FAILOVER`. It is repeated until the node leads. Sentinels choose by `replica-priority`.
    SwitchOver {
        /// The replica that takes over.
        node: String,
    },
    /// Makes a group out of a running primary and its replicas: `GROUP CREATE`, or `GROUP ADD` if the primary has a group.
    /// It is repeated until all of them vote. `switch-over` to a replica outside sends `GROUP END`.
    CreateGroup {
        /// The members, by their names.
        nodes: Vec<String>,
    },
    /// Makes a smaller group after the loss of a majority: `GROUP RECOVER` at the member that the survivors name for it.
    RecoverGroup {
        /// The survivors, by their names.
        nodes: Vec<String>,
    },
    /// As `replicate`, and gives up the appends that the node has acknowledged since the last `promote`. They do not
    /// count as lost, and the run fails if they are there at the end.
    Demote {
        /// The primary that steps down.
        node: String,
        /// The node that it follows from then on.
        of: String,
    },
    /// Runs `--backup` beside a node, to a folder of the operator. Without `appendonly`, `SAVE` comes first.
    BackUp {
        /// The node.
        node: String,
    },
    /// Replaces the data of a stopped node by the last `back-up`, with `--restore`. That gives up the appends since the
    /// backup. They do not count as lost, and the run fails if they are there at the end.
    Restore {
        /// The node.
        node: String,
    },
    /// Makes the disks of nodes hold every sync, while their other operations complete. The next order waits for the end.
    HoldSyncs {
        /// The nodes.
        nodes: Vec<String>,
        /// How long.
        #[serde(rename = "for")]
        lasting: Span,
    },
    /// Kills the process, takes writes out of its append-only file, and starts it again.
    ShortenLog {
        /// The node.
        node: String,
        /// `repair` takes the second half of the last file, as `--check-aof --fix` would after damage there. `cut` takes
        /// its last 200 bytes, as another tool might. `remove` takes the whole directory of the log.
        how: LogShortening,
    },
    /// Removes some files of a server, whether it is running or not.
    RemoveFiles {
        /// A node or a sentinel.
        node: String,
        /// Which of its files.
        files: ServerFiles,
    },
    /// Copies the directory of a node as it is at this instant, for a later `put-files`.
    TakeFiles {
        /// The node.
        node: String,
    },
    /// Replaces some files of a node by those of the last `take-files`, whether its server is running or not.
    PutFiles {
        /// The node.
        node: String,
        /// Which of its files.
        files: ServerFiles,
        /// The node from which they were taken. Default: the same one.
        of: Option<String>,
        /// The files keep their inodes, as on a volume that was moved or cloned. A server then takes them for originals.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        same_inodes: bool,
    },
    /// Changes `replicaof` in the configuration file of a node, for its next start. It needs `config_file`.
    EditReplicaof {
        /// The node.
        node: String,
        /// The primary that the file names from then on. Default: the line is removed.
        of: Option<String>,
    },
    /// Starts a second server in the directory of a running node, and waits until it has ended. Beside a real server the
    /// order does nothing, since its machine runs only one program.
    StrayStart {
        /// The node.
        node: String,
        /// All lines of the second server's redis.conf. Without `port`, it asks for that of the node.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        config: BTreeMap<String, Setting>,
        /// The time after which it gets SIGTERM. Default: its start has to fail.
        #[serde(rename = "for")]
        lasting: Option<Span>,
    },
    /// Brings a dataset over from Redis: the node replicates a stand-in for a primary of Redis, which has a hundred keys,
    /// and is promoted when it is in sync. That replaces the node's data, so clients should begin later.
    MoveFromRedis {
        /// The node.
        node: String,
    },
    /// Lets time pass before the next order.
    Wait {
        /// How long.
        #[serde(rename = "for")]
        lasting: Span,
    },
    /// Waits until all nodes and sentinels agree on the roles, as for `[recovery]`.
    Settle,
}

/// Some of the files of a server.
#[derive(Clone, Copy, PartialEq, Eq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ServerFiles {
    /// All but the configuration file.
    Directory,
    /// The snapshot and the directory of the append-only file.
    Data,
    /// Only the snapshot.
    Snapshot,
    /// Only the directory of the append-only file.
    Log,
    /// `decisions-PORT.conf`, in which Squall records its role. Other servers have no such file.
    Decisions,
    /// The file of `config_file`, or sentinel.conf. The next start makes it afresh from the scenario, as a container does
    /// from its template.
    Config,
}

/// How an operator shortens an append-only file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum LogShortening {
    /// As `--check-aof --fix` does after damage in the middle of the last file.
    Repair,
    /// Another tool cuts the last few writes off.
    Cut,
    /// The directory of the log is removed.
    Remove,
}

/// How a replica takes over.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, JsonSchema, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum FailoverMode {
    /// The primary waits until the replica has everything.
    #[default]
    Agreed,
    /// The replica asks the other primaries for their votes, and not its own primary.
    Force,
    /// The replica asks nobody.
    Takeover,
}

/// What a node reports.
#[derive(Clone, Copy, PartialEq, Eq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Condition {
    /// The node reports itself as a primary.
    Primary,
    /// The node reports itself as a replica whose link is up.
    Linked,
    /// The node is receiving a snapshot.
    Syncing,
    /// The node reports `cluster_state:ok`.
    ClusterOk,
    /// The node reports `cluster_state:fail`.
    ClusterDown,
    /// The node reports `group_state:overruled`.
    Overruled,
}

impl Order {
    /// Returns the lines of redis.conf with which the order starts its nodes, besides their own.
    pub fn added_config(&self) -> Option<&BTreeMap<String, Setting>> {
        match self {
            Order::Restart { config, .. } | Order::RollingRestart { config, .. } => Some(config),
            Order::Start { config, .. } => config.as_ref(),
            _ => None,
        }
    }

    /// Returns the nodes in the order's fields.
    pub fn node_names(&self) -> Vec<&str> {
        match self {
            Order::Promote { node }
            | Order::Send { node, .. }
            | Order::SendOnce { node, .. }
            | Order::Pipeline { node, .. }
            | Order::SendInVain { node, .. }
            | Order::SendToProxy { node, .. }
            | Order::Restart { node, .. }
            | Order::Upgrade { node, .. }
            | Order::Transaction { node, .. }
            | Order::Failover { node, .. }
            | Order::Stop { node, .. }
            | Order::Start { node, .. }
            | Order::Interrupt { node, .. }
            | Order::SwitchOver { node }
            | Order::BackUp { node }
            | Order::Restore { node }
            | Order::ShortenLog { node, .. }
            | Order::RemoveFiles { node, .. }
            | Order::TakeFiles { node }
            | Order::StrayStart { node, .. }
            | Order::MoveFromRedis { node }
            | Order::Await { node, .. } => vec![node],
            Order::EditReplicaof { node, of } | Order::PutFiles { node, of, .. } => {
                [node].into_iter().chain(of).map(String::as_str).collect()
            }
            Order::Replicate { node, of } | Order::HandOver { node, of } | Order::Demote { node, of } => {
                vec![node, of]
            }
            Order::Reshard { from, to, .. } => vec![from, to],
            Order::RollingRestart { nodes, .. }
            | Order::HoldSyncs { nodes, .. }
            | Order::CreateGroup { nodes }
            | Order::RecoverGroup { nodes } => nodes.iter().map(String::as_str).collect(),
            Order::Close { .. } | Order::Heal | Order::Wait { .. } | Order::Settle => Vec::new(),
        }
    }
}
