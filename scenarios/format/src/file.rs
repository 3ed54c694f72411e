//! The format of scenario files: TOML, in which every field is validated. The comments of the fields are the reference
//! that `squall help format` prints, so they are written for the authors of scenarios.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use squall_clock::Nanos;
use squall_sim::{Fault, FaultStep, LinkChange, LinkSettings, Span, Workload};
use toml::Spanned;

use crate::aims::Aim;
use crate::backups::BackupStep;
use crate::programs::{EndpointSpec, PROGRAM, ProgramSpec};
use crate::sentinel_group::SentinelGroup;
use crate::system::SystemSpec;
use crate::variables::VariableTable;

pub use crate::compatible::Compatible;
pub use crate::expectation::{Bound, Expectation};
pub use crate::order::{Condition, FailoverMode, LogShortening, Order, ServerFiles};
pub use crate::procedures::ConfigFile;
pub use crate::random_faults::RandomFaults;
pub use crate::setting::Setting;
pub use crate::site_spec::SiteSpec;

/// In a file without a `duration`, a fault without `for` counts as lasting this long.
const OPEN_FAULT_SECONDS: u64 = 10;
/// In such a file, the time of faults ends this long after the last fault, order or backup.
const TIME_AFTER_LAST_STEP: Nanos = Nanos::from_secs(5);

/// The names of primaries begin with `a`, those of each primary's first replica with `b`, and so on.
const ROWS: &[u8] = b"abcdefghijklmnopqrstuvw";

/// A scenario file.
#[derive(Clone, Debug, Default, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// The subject in one line.
    #[serde(default)]
    pub title: String,
    /// What happens, and what it shows.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub about: String,
    /// The seed of a run without `--seed`. Default: 1.
    pub seed: Option<u64>,
    /// When the run begins, in UTC: `"2027-03-14"` or `"2027-03-14T01:59:30"`. Default: 1 January 2026, or the time at
    /// which the newest certificate of your project became valid.
    pub date: Option<String>,
    /// Whether harm fails the run: doubled writes, two holders of a lock, lost or stranded jobs, and an outage that never
    /// ends. An `[[expect]]` of such a measure sets another bound for it. Default: harm to programs does, and harm to
    /// simulated clients does not.
    pub strict: Option<bool>,
    /// The share of the programs' traffic, in percent, that the checkers must be able to judge where the verdict depends on
    /// it. Below that, a run, a hunt or a study is inconclusive. Default: 80.
    pub min_judged: Option<u8>,
    /// A run may pass although no operation has met one of its faults, or it could not judge a measure of the simulated
    /// clients on which its verdict depends. The summary still names them. The swarms set this, because they check each
    /// measure in the seeds that allow it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_unjudged: bool,
    /// Whose timing and behaviour the servers and sentinels have. Default: `squall`.
    pub compatible: Option<Compatible>,
    /// Makes the nodes a group, which elects its primary and loses no acknowledged write; in a cluster, each shard.
    /// `replica_of` and the sentinels are passed over.
    #[serde(default, skip_serializing)]
    pub group: bool,
    /// Real servers in the simulator, such as `["redis-server"]`. Nodes and sentinels take them in turn; `squall` is
    /// Squall's own server.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub binaries: Vec<String>,
    /// redis.conf for every node: `repl-timeout = 10`. A list repeats the directive, and `{node}` is the node's name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub server: BTreeMap<String, Setting>,
    /// A real server, such as `"redis-server"`, that the run must not end worse than. The nodes have to recover wherever it
    /// does, and a range of seeds also compares the totals of lost writes and of outages. If the nodes report a refusal that
    /// protects data, the run sends the command that they name.
    pub never_worse_than: Option<String>,
    /// Puts the configuration of each node into a file on its disk, which each start reads. Default: every start has the
    /// scenario's configuration, as with options on the command line.
    pub config_file: Option<ConfigFile>,
    /// A cluster, instead of nodes.
    pub cluster: Option<ClusterSpec>,
    /// A server.
    #[serde(default, rename = "node", skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<NodeSpec>")]
    pub nodes: Vec<Spanned<NodeSpec>>,
    /// Sentinels, each on a machine of its own. They watch a primary and its replicas, and replace it when it fails.
    #[serde(default, rename = "sentinel", skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<SentinelGroup>")]
    pub sentinels: Vec<Spanned<SentinelGroup>>,
    /// A site, which takes writes at the same time as the others.
    #[serde(default, rename = "site", skip_serializing_if = "Vec::is_empty")]
    pub sites: Vec<SiteSpec>,
    /// Makes the work of simulated nodes take time. At 1.0 a node is about as fast as a real server, and at 0.01 about a
    /// thousand requests a second saturate it. Default: work takes no time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_speed: Option<f64>,
    /// The time that a simulated node takes for each key or element that it writes, merges or expires, such as `"100us"`.
    /// It is added to the time from `cpu_speed`, and does not depend on it. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change_cost: Option<Span>,
    /// The data and the load of a real primary, as `squall new --from` measures them, in place of `[[clients]]`. The whole
    /// file and the measures are then in the real units, and a run plays a scaled model. Its client is called `load`.
    pub system: Option<SystemSpec>,
    /// The link settings between all machines.
    #[serde(default)]
    pub links: LinkSettings,
    /// Machines in one place, such as a rack or a region. Faults accept a zone wherever they accept several machines.
    #[serde(default, rename = "zone", skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<Zone>")]
    pub zones: Vec<Spanned<Zone>>,
    /// The link settings between two zones, in both directions.
    #[serde(default, rename = "route", skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<Route>")]
    pub routes: Vec<Spanned<Route>>,
    /// Clients with the same work, each on a machine of its own.
    #[serde(default)]
    #[schemars(with = "Vec<ClientGroup>")]
    pub clients: Vec<Spanned<ClientGroup>>,
    /// A program of your own, unmodified, on a machine of its own. The run fails if it does.
    #[serde(default, rename = "program", skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<ProgramSpec>")]
    pub programs: Vec<Spanned<ProgramSpec>>,
    /// Variables that each run reads, with the file that has them, or `"shell"`: `TOKEN = ".env"`. `{{TOKEN}}` then stands
    /// for the value in the commands, `env` and `load` of programs, and in the passwords of servers. Pages hide secret values.
    #[serde(default, skip_serializing_if = "VariableTable::is_empty")]
    #[schemars(with = "BTreeMap<String, String>")]
    pub variables: VariableTable,
    /// Further host names for programs, each with its machine: `"cache.example.com" = "a"`. The machine may also be
    /// `primary.endpoint` or `replicas.endpoint`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub hosts: BTreeMap<String, String>,
    /// Gives programs an address that follows the primary, as a managed service has, in `REDIS_URL`, and one for the
    /// replicas in `REDIS_READER_URL`.
    pub endpoint: Option<EndpointSpec>,
    /// A fault. Its times count from the moment at which all replicas are in sync and known to the sentinels, and all
    /// programs at work.
    #[serde(default, rename = "fault", deserialize_with = "read_faults")]
    #[schemars(with = "Vec<FaultEntry>")]
    pub faults: Vec<Spanned<FaultStep>>,
    /// Faults, moves of slots or a backup that begin at a [moment of a request across shards](scenarios-reference.md#aimed-faults).
    /// The run fails if that moment never comes. It needs a `[cluster]` of simulated nodes.
    #[serde(default, rename = "aim", skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<Aim>")]
    pub aims: Vec<Spanned<Aim>>,
    /// Faults that each seed draws, in addition to those above. [The kinds](hunts-reference.md#random-faults) cover
    /// Jepsen's nemeses, and an empty section works. `squall show NAME --seed N` prints what a seed has drawn.
    pub random_faults: Option<RandomFaults>,
    /// An order of a person or a controller. It is sent over the network and repeated until the node accepts it; the next
    /// order waits for it.
    #[serde(default, deserialize_with = "read_orders")]
    #[schemars(with = "Vec<OrderEntry>")]
    pub operator: Vec<Spanned<OperatorStep>>,
    /// A backup or a restore with one simulated object store, or a fault of that store. After the run, each backup that
    /// reported success and each second that is listed is restored, and the run fails unless it has the data of its time.
    /// Keys must have no time to live, and the nodes must be simulated ones without `shards`.
    #[serde(default, rename = "backup", skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<BackupStep>")]
    pub backups: Vec<Spanned<BackupStep>>,
    /// The jobs of `[[backup]]` have `--key-file`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub encrypted_backups: bool,
    /// The time in which faults and orders happen.
    #[serde(default, rename = "faults")]
    pub fault_phase: FaultPhase,
    /// After the faults, all nodes must agree on one primary (in a cluster, on roles and slots) and serve writes.
    #[serde(default)]
    pub recovery: RecoveryPhase,
    /// Coverage probes (see `squall probes`) that some node must reach; otherwise the run fails.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub covers: Vec<String>,
    /// Limits for a measure; the run fails if it is outside. `squall measures` lists the measures.
    #[serde(default, rename = "expect")]
    #[schemars(with = "Vec<Expectation>")]
    pub expectations: Vec<Spanned<Expectation>>,
    /// How often the nodes are looked at.
    #[serde(default)]
    pub observe: Observe,
    /// `[variant.NAME]` changes the rest of the file: `server.min-replicas-to-write = 1`, `clients.work.rate = 5` (all
    /// groups), `clients.w.count = 8` (the group `w`), `fault.1.for = "5s"` (the first fault). A list replaces a list.
    /// `squall run FILE` compares all variants, and `FILE#NAME` is one of them.
    #[serde(default, rename = "variant", skip_serializing)]
    #[schemars(with = "BTreeMap<String, BTreeMap<String, serde_json::Value>>")]
    pub variants: BTreeMap<Spanned<String>, toml::Table>,
    /// The options of the command line that have changed it, each after a space.
    #[serde(skip)]
    pub options: String,
}

#[derive(Clone, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct NodeSpec {
    /// The name of its machine.
    pub name: String,
    /// The primary of this node when it starts.
    pub replica_of: Option<String>,
    /// How many keys the node has before it is started for the first time.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub keys: u32,
    /// redis.conf for this node, in addition to `server`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub config: BTreeMap<String, Setting>,
    /// A real server for this node, in place of those of `binaries`.
    pub binary: Option<String>,
    /// The speed of this node, in place of the `cpu_speed` at the top of the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_speed: Option<f64>,
    /// The node was generated from `[cluster]`.
    #[serde(skip)]
    pub is_generated: bool,
}

/// A cluster. Its primaries are called `a1` to `aN`, the first replica of each `b1` to `bN`, the next `c1` to `cN`,
/// and so on. Shard n is the one that serves the middle of the n-th of N equal parts of the slots. A cluster has at most
/// 200 nodes, with its replicas and spares.
#[derive(Clone, Copy, PartialEq, Eq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterSpec {
    /// The number of shards.
    pub primaries: u16,
    /// Replicas of each primary, up to 22.
    #[serde(default)]
    pub replicas: u16,
    /// Nodes `x1`, `x2` and so on that run in cluster mode, but have not joined the cluster.
    #[serde(default)]
    pub spares: u16,
    /// How the nodes learn of each other.
    #[serde(default)]
    pub formed: ClusterFormation,
    /// Whether each shard is a group, which loses no acknowledged write. It needs at least two replicas.
    #[serde(default)]
    pub groups: bool,
}

/// How the cluster is formed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, JsonSchema, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterFormation {
    /// Every node starts with a nodes.conf that lists all nodes.
    #[default]
    FromFiles,
    /// An operator joins empty nodes, as redis-cli does.
    ByCommands,
    /// Empty nodes with `cluster-seeds` do it, and the spares join them. They choose roles and shards themselves, by
    /// `[[zone]]`. Times count from the start of the nodes.
    ByItself,
}

#[derive(Clone, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Zone {
    /// The name, for routes and faults.
    pub name: String,
    /// Nodes, clients (`w1`), groups of clients (`w`), or programs. That of `--exec` is called `program`.
    #[serde(default)]
    pub machines: Vec<String>,
}

#[derive(Clone, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Route {
    /// The names of two zones.
    pub between: [String; 2],
    /// Differences to the settings in `links`.
    pub link: LinkChange,
}

#[derive(Clone, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ClientGroup {
    /// The machines of the group are named after it: `w1`, `w2`, ... Default: `c`, or `client` where that is taken.
    #[serde(default)]
    pub name: String,
    /// The number of clients, up to 10,000.
    #[serde(default = "one")]
    pub count: u32,
    /// What each client does.
    #[serde(default)]
    pub work: Workload,
}

/// A fault, its time and its duration.
#[derive(Deserialize, JsonSchema)]
struct FaultEntry {
    /// When the fault begins.
    at: Span,
    /// How long it lasts. Default: until the end of `[faults]`.
    #[serde(rename = "for")]
    lasting: Option<Span>,
    /// If `node` is a pattern: one machine after the other, at this interval. Default: all at once.
    #[serde(rename = "every")]
    _every: Option<Span>,
    #[serde(flatten)]
    fault: Fault,
}

/// An order and its time.
#[derive(Deserialize, JsonSchema)]
struct OrderEntry {
    /// When the order is given, if the one before has been accepted.
    at: Span,
    /// If `node` is a pattern: one node after the other, at this interval. Default: one as soon as the other accepted.
    #[serde(rename = "every")]
    _every: Option<Span>,
    #[serde(flatten)]
    order: Order,
}

#[derive(Clone, Debug, Serialize)]
pub struct OperatorStep {
    pub at: Span,
    #[serde(flatten)]
    pub order: Order,
}

#[derive(Clone, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct FaultPhase {
    /// All faults end after this time. Default: five seconds after the last fault and the last order, or as long as
    /// `[random_faults]` needs.
    #[serde(default = "open_end", skip_serializing_if = "is_open_end")]
    pub duration: Span,
    /// Faults without `for` never end, and the nodes have to recover in spite of them. A node that stays down belongs
    /// into `without` of `[recovery]`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub permanent: bool,
    /// With programs in the simulator, the seed delays all faults and orders together by up to this time after the first
    /// command. Default: one second.
    pub jitter: Option<Span>,
    /// In the simulator, times count from the moment at which a node has executed this command of the programs, counted
    /// from 1, and its reply is still on the way. A fault at `"0s"` falls between the two. It replaces `jitter`.
    pub at_command: Option<u64>,
    /// Times count from the start of the programs instead of their first command. This tests how they connect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_start: bool,
}

impl Default for FaultPhase {
    fn default() -> FaultPhase {
        FaultPhase {
            duration: open_end(),
            permanent: false,
            jitter: None,
            at_command: None,
            from_start: false,
        }
    }
}

/// Returns the duration of a file that gives none; [`Scenario::set_duration`] replaces it.
fn open_end() -> Span {
    Span(Nanos(u64::MAX))
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

fn is_open_end(span: &Span) -> bool {
    *span == open_end()
}

fn sixty_seconds() -> Span {
    Span::from_secs(60)
}

fn one() -> u32 {
    1
}

#[derive(Clone, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RecoveryPhase {
    /// The longest time that this may take.
    #[serde(default = "sixty_seconds")]
    pub within: Span,
    /// Nodes that need not agree.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
    /// Judges what the operator's `GROUP` commands have left. The nodes must still be a group, unless `GROUP END` was
    /// accepted. Servers that were removed, given up or overruled need not agree, and an overruled one must serve nobody.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub as_group: bool,
    /// The nodes and sentinels only have to run and to answer in the end. Neither roles nor data are judged, so any orders
    /// may be given, and only a crash or a refused start fails the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_alive: bool,
    /// What CONFIG GET must return at each of the other nodes in the end: `{ maxmemory = "1000000" }`. With a list of
    /// values, all these nodes must have the same one of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: BTreeMap<String, Setting>,
    /// A real server, such as `"redis-server"`: the nodes have to recover only where it does. If they report a refusal that
    /// protects data, the run sends the command that they name. Unlike `never_worse_than`, this compares no losses.
    pub like: Option<String>,
    /// With `never_worse_than`: the nodes have to recover even where that server does not, and get no command that ends
    /// a refusal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unconditional: bool,
}

impl Default for RecoveryPhase {
    fn default() -> RecoveryPhase {
        RecoveryPhase {
            within: sixty_seconds(),
            without: Vec::new(),
            as_group: false,
            only_alive: false,
            parameters: BTreeMap::new(),
            like: None,
            unconditional: false,
        }
    }
}

#[derive(Clone, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Observe {
    /// The interval at which each node's state is sampled.
    pub every: Span,
    /// The interval at which the digest of each node's data is sampled, with its replication offset.
    pub digest_every: Span,
    /// Shows the lag of this replica over time in the summary.
    pub lag_of: Option<String>,
    /// The time between two rows of that table.
    pub lag_step: Span,
    /// Whether the run notes when each node reaches each replication offset. A real server is asked after all its traffic for
    /// that, which is most of its work. Without it, the measures of lag are not judged.
    #[serde(skip_serializing_if = "Clone::clone")]
    pub exact_lag: bool,
}

impl Default for Observe {
    fn default() -> Observe {
        let every = Span::from_millis(500);
        let digest_every = Span::from_secs(2);
        Observe { every, digest_every, lag_of: None, lag_step: Span::from_secs(5), exact_lag: true }
    }
}

impl Scenario {
    /// Returns `min_judged`, or its default.
    pub fn min_judged_percent(&self) -> u8 {
        self.min_judged.unwrap_or(80)
    }

    /// Tells whether all harm fails a run, also that to simulated clients.
    pub fn is_strict(&self) -> bool {
        self.strict == Some(true)
    }

    /// Tells whether harm fails a run: that to a program, or else that to the simulated clients.
    pub fn fails_on_harm(&self, is_to_a_program: bool) -> bool {
        self.strict.unwrap_or(is_to_a_program)
    }

    /// Returns the speed of a node, or `None` if its work takes no time.
    pub fn cpu_speed_of(&self, node: &NodeSpec) -> Option<f64> {
        node.cpu_speed.or(self.cpu_speed)
    }

    /// Returns the first node that is no replica at the start.
    pub fn first_primary(&self) -> &NodeSpec {
        let mut nodes = self.nodes.iter().map(Spanned::get_ref);
        nodes.find(|node| node.replica_of.is_none()).expect("a chain of replicas ends")
    }

    /// Tells whether a primary that fails is replaced without an order.
    pub fn elects_primaries(&self) -> bool {
        self.cluster.is_some() || !self.sentinels.is_empty() || self.has_group() || self.has_cluster_sites()
    }

    /// Tells whether an order makes a group out of running servers.
    pub fn creates_group(&self) -> bool {
        self.operator.iter().any(|step| matches!(step.get_ref().order, Order::CreateGroup { .. }))
    }

    /// Tells whether the cluster is formed while the faults happen.
    pub fn forms_by_itself(&self) -> bool {
        self.cluster.is_some_and(|spec| spec.formed == ClusterFormation::ByItself)
    }

    /// Tells whether some server of a cluster is given `shards`, at its start or by an order, and so runs several
    /// nodes.
    pub fn has_shards(&self) -> bool {
        let restarts = self.operator.iter().filter_map(|step| step.get_ref().order.added_config());
        let nodes = self.nodes.iter().map(|node| &node.get_ref().config);
        let configs = Vec::from_iter(nodes.chain(restarts).chain([&self.server]));
        let sets = |name| configs.iter().any(|config| config.contains_key(name));
        sets("shards") && (self.cluster.is_some() || sets("cluster-enabled"))
    }

    /// Tells whether the scenario has configuration files or steps of procedures, which need simulated machines.
    pub fn has_procedures(&self) -> bool {
        self.config_file.is_some()
            || self.operator.iter().any(|step| step.get_ref().order.is_procedure_step())
    }

    /// Tells whether another server decides if the nodes have to recover, and whether refusals get their remedy.
    pub fn has_conditional_recovery(&self) -> bool {
        (self.never_worse_than.is_some() || self.recovery.like.is_some()) && !self.recovery.unconditional
    }

    /// Tells whether the cluster runs itself.
    pub fn is_managed(&self) -> bool {
        self.forms_by_itself() || self.server.contains_key("cluster-seeds")
    }

    /// Tells whether the nodes elect their primary among themselves.
    pub fn has_group(&self) -> bool {
        self.server.contains_key("group-members")
    }

    /// Tells whether any clients use `proxy-port`, which all nodes then have.
    pub fn has_proxy_clients(&self) -> bool {
        self.clients.iter().any(|group| group.get_ref().work.proxy)
    }

    /// Adds the nodes of `[cluster]`, and makes its clients cluster clients.
    pub fn add_cluster_nodes(&mut self) {
        let Some(spec) = self.cluster else { return };
        // An earlier call may have added the nodes already.
        self.nodes.retain(|node| !node.get_ref().is_generated);
        let members = spec.member_names();
        let spares = (1..=spec.spares).map(|number| format!("x{number}"));
        for (number, name) in members.iter().cloned().chain(spares).enumerate() {
            let mut config = BTreeMap::new();
            // A cluster that forms by itself chooses its own groups, and spares belong to no shard.
            if spec.groups && spec.formed != ClusterFormation::ByItself && number < members.len() {
                let of_shard = members.iter().skip(number % usize::from(spec.primaries));
                let of_shard =
                    of_shard.step_by(usize::from(spec.primaries)).map(|name| self.peer_address(name));
                let list = of_shard.collect::<Vec<_>>().join(" ");
                config.insert("group-members".to_owned(), Setting::Text(list));
            }
            let node = NodeSpec {
                name,
                replica_of: None,
                keys: 0,
                config,
                binary: None,
                cpu_speed: None,
                is_generated: true,
            };
            self.nodes.push(Spanned::new(0..0, node));
        }
        for group in &mut self.clients {
            let place = group.span();
            let mut changed = group.get_ref().clone();
            let work = &mut changed.work;
            work.cluster.get_or_insert(true);
            if work.write_to.is_empty() {
                work.write_to.clone_from(&members);
            }
            *group = Spanned::new(place, changed);
        }
    }

    /// Lets the time of faults end after the last fault and order, if the file does not say when.
    pub(crate) fn set_duration(&mut self) {
        // An open end marks a file without a duration. A given duration stays.
        if !is_open_end(&self.fault_phase.duration) {
            return;
        }
        let faults = self.faults.iter().map(Spanned::get_ref);
        let faults =
            faults.map(|step| step.at.0.0 + step.lasting.unwrap_or(Span::from_secs(OPEN_FAULT_SECONDS)).0.0);
        let orders = self.operator.iter().map(|step| step.get_ref().at.0.0);
        let backups = self.backups.iter().map(|step| step.get_ref().at.0.0);
        let aims = self.aims.iter().map(|aim| (aim.get_ref().at.0 + aim.get_ref().length().0).0);
        let last = faults.chain(orders).chain(backups).chain(aims).max().unwrap_or(0);
        let of_random_faults = self.random_faults.as_ref().map(|random| random.usual_duration(self));
        self.fault_phase.duration =
            Span(Nanos(last) + TIME_AFTER_LAST_STEP).max(of_random_faults.unwrap_or_default());
    }

    /// Tells whether a zone or a fault names the user's program.
    pub fn names_program(&self) -> bool {
        let in_zone = self.zones.iter().flat_map(|zone| &zone.get_ref().machines).any(|name| name == PROGRAM);
        let is_hit = |step: &Spanned<FaultStep>| {
            let (left, right) = step.get_ref().fault.sides();
            left.contains(&PROGRAM) || right.contains(&PROGRAM)
        };
        let is_drawn = self.random_faults.iter().flat_map(|random| &random.nodes).any(|name| name == PROGRAM);
        in_zone || is_drawn || self.faults.iter().any(is_hit)
    }

    /// Tells whether the scenario expects something of this measure.
    pub fn expects(&self, measure: &str) -> bool {
        self.expectations.iter().any(|expectation| expectation.get_ref().measure == measure)
    }

    /// Returns the machines of a zone.
    pub fn zone(&self, name: &str) -> Option<&[String]> {
        let zone = self.zones.iter().map(Spanned::get_ref).find(|zone| zone.name == name);
        zone.map(|zone| zone.machines.as_slice())
    }
}

fn read_faults<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Spanned<FaultStep>>, D::Error> {
    let entries = Vec::<Spanned<FaultEntry>>::deserialize(from)?.into_iter();
    let step = |entry: Spanned<FaultEntry>| {
        let span = entry.span();
        let FaultEntry { at, lasting, fault, .. } = entry.into_inner();
        Spanned::new(span, FaultStep { at, lasting, fault })
    };
    Ok(entries.map(step).collect())
}

fn read_orders<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Spanned<OperatorStep>>, D::Error> {
    let entries = Vec::<Spanned<OrderEntry>>::deserialize(from)?.into_iter();
    let step = |entry: Spanned<OrderEntry>| {
        let span = entry.span();
        let OrderEntry { at, order, .. } = entry.into_inner();
        Spanned::new(span, OperatorStep { at, order })
    };
    Ok(entries.map(step).collect())
}

impl ClusterSpec {
    /// Returns all primaries, then the first replica of each, and so on.
    pub fn member_names(self) -> Vec<String> {
        let row =
            |letter: u8| (1..=self.primaries).map(move |shard| format!("{}{shard}", char::from(letter)));
        ROWS.iter().take(usize::from(self.replicas) + 1).flat_map(|letter| row(*letter)).collect()
    }
}

impl NodeSpec {
    /// Returns the node with additional configuration.
    pub fn with_config(&self, more: &BTreeMap<String, Setting>) -> NodeSpec {
        let mut spec = self.clone();
        spec.config.extend(more.clone());
        spec
    }
}

impl ClientGroup {
    pub fn machine_names(&self) -> impl Iterator<Item = String> + '_ {
        (1..=self.count).map(|number| format!("{}{number}", self.name))
    }
}
