//! Refusals that protect data, and their remedies. A server that refuses reports a *conflict* in `INFO replication`:
//!
//! ```text
//! conflict0:kind=refused-sync,with=10.0.0.1:6379,send_to=self,command=REPLICAOF 10.0.0.1 6379
//! ```
//!
//! The other server has to report the same conflict with the same command. The run sends that command, and counts the
//! writes that it gives up apart from those that are lost.

use std::collections::BTreeSet;
use std::fmt;

use squall_clock::{Mono, Nanos};
use squall_sim::checkers::info_fields;
use squall_sim::{Action, AnyClient, History, Operation, Outcome, Testbed, TestbedHost, database_of};

use crate::comparison::Remedy;
use crate::nodes::final_state::read_appends;
use crate::nodes::node_client::{READ_TIMEOUT, client, send_until_accepted};
use crate::nodes::node_state::reply_text;
use crate::run::run_record::RunRecord;

/// The other server cannot know of these conflicts: the sentinels do not name it, it is out of reach, or it is in a
/// cluster, whose nodes exchange no lineages.
const ONE_SIDED_KINDS: [&str; 6] = [
    "sentinels-name-a-replica",
    "circle",
    "absent-successor",
    "refused-dataset",
    "absent-replica",
    "unfinished-failover",
];
/// A failover is withheld, which only those report who would carry it out. Sentinels pass the other kinds on from the servers.
const WITHHELD_KINDS: [&str; 2] = ["stale-replica", "priority-zero"];
/// A write that a primary acknowledges this long after a replica's last sample with a link has not reached that replica.
const SAMPLE_SLACK: Nanos = Nanos::from_secs(1);

/// A conflict as one server reports it, with the names of machines in place of addresses.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Conflict {
    kind: String,
    reporter: String,
    other: String,
    /// The machine that is to get the command.
    target: String,
    command: Vec<String>,
    /// The command with the names of machines, since two servers may know a third by different addresses.
    named_command: String,
}

impl Conflict {
    fn parse(world: &impl Testbed, reporter: &str, line: &str) -> Option<Conflict> {
        let (fields, command) = line.split_once(",command=")?;
        let field =
            |name: &str| fields.split(',').find_map(|field| field.strip_prefix(name)?.strip_prefix('='));
        let name_of = |host: &str| world.machine_name_at(host).unwrap_or_else(|| host.to_owned());
        let machine_at = |address: &str| match address {
            "self" => Some(reporter.to_owned()),
            _ => Some(name_of(address.rsplit_once(':')?.0)),
        };
        Some(Conflict {
            kind: field("kind")?.to_owned(),
            reporter: reporter.to_owned(),
            other: machine_at(field("with")?)?,
            target: machine_at(field("send_to")?)?,
            command: command.split_whitespace().map(str::to_owned).collect(),
            named_command: Vec::from_iter(command.split_whitespace().map(name_of)).join(" "),
        })
    }

    /// Whether both are reports of one conflict, by either of its servers.
    pub(crate) fn is_same_as(&self, other: &Conflict) -> bool {
        self.kind == other.kind && self.servers() == other.servers()
    }

    fn is_withheld_failover(&self) -> bool {
        WITHHELD_KINDS.contains(&self.kind.as_str())
    }

    fn servers(&self) -> BTreeSet<&String> {
        BTreeSet::from([&self.reporter, &self.other])
    }

    /// Why an operator who looks at the other server would not find the same way out. Only the `present` ones can report.
    pub(crate) fn flaw_in_reports(&self, all: &[Conflict], present: &BTreeSet<String>) -> Option<String> {
        if self.target != self.reporter && !present.contains(&self.target) {
            return Some(format!("{self} names a command for {}, which is no running node", self.target));
        }
        let is_one_sided = ONE_SIDED_KINDS.contains(&self.kind.as_str()) || self.is_withheld_failover();
        if is_one_sided || !present.contains(&self.other) {
            return None;
        }
        match all.iter().find(|theirs| theirs.is_same_as(self) && theirs.reporter == self.other) {
            None => Some(format!("{self} is not reported by {}", self.other)),
            Some(theirs) if theirs.target != self.target || theirs.named_command != self.named_command => {
                Some(format!(
                    "{self} has two remedies: {} at {}, and {} at {}",
                    self.named_command, self.target, theirs.named_command, theirs.target
                ))
            }
            Some(_) => None,
        }
    }

    /// The server whose data the command replaces. A planned failover replaces none, and neither does that of a failed primary.
    fn yielding_server(&self) -> Option<&String> {
        if self.is_withheld_failover() {
            return None;
        }
        let command = self.named_command.to_uppercase();
        if command == "REPLICAOF NO ONE" {
            return self.servers().into_iter().find(|server| **server != self.target);
        }
        let is_order_to_follow =
            command.starts_with("REPLICAOF ") || command.starts_with("CLUSTER REPLICATE ");
        is_order_to_follow.then_some(&self.target)
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the conflict `{}` of {} with {}", self.kind, self.reporter, self.other)
    }
}

/// The conflicts that these nodes and sentinels report.
pub(crate) async fn read_conflicts(
    host: impl TestbedHost,
    nodes: BTreeSet<String>,
    sentinels: Vec<String>,
) -> Vec<Conflict> {
    let mut conflicts = Vec::new();
    for node in &nodes {
        conflicts.extend(conflicts_in_section(&host, node, "replication").await);
    }
    for sentinel in &sentinels {
        let reported = conflicts_in_section(&host, sentinel, "sentinel").await;
        conflicts.extend(reported.into_iter().filter(Conflict::is_withheld_failover));
    }
    conflicts
}

async fn conflicts_in_section(host: &impl TestbedHost, machine: &str, section: &str) -> Vec<Conflict> {
    let is_conflict =
        |name: &str| name.strip_prefix("conflict").is_some_and(|number| number.parse::<u32>().is_ok());
    let reply = client(host, machine, READ_TIMEOUT).call(&[b"INFO", section.as_bytes()]).await;
    let info = reply.ok().and_then(reply_text).unwrap_or_default();
    let lines = info_fields(&info).filter(|(name, _)| is_conflict(name));
    lines.filter_map(|(_, line)| Conflict::parse(host.world(), machine, line)).collect()
}

/// Notes which writes are at stake, and sends the command once.
pub(crate) async fn apply_remedy(host: impl TestbedHost, conflict: Conflict, history: History) -> Remedy {
    let began = host.now().mono;
    let yielding = conflict.yielding_server().cloned();
    let held = match &yielding {
        Some(node) => appends_held_by(&host, node, &history).await,
        None => None,
    };
    // The deadline is over after the first attempt.
    send_until_accepted(&host, &conflict.target, &[&conflict.command], host.now().mono + Nanos(1)).await;
    Remedy {
        kind: conflict.kind,
        node: conflict.target,
        command: conflict.named_command,
        given_up: Vec::new(),
        during: began..host.now().mono,
        yielding,
        held,
    }
}

/// The numbers of the appends in a node's data. `None` if the node answers no reads, as an outdated replica does.
async fn appends_held_by(host: &impl TestbedHost, node: &str, history: &History) -> Option<BTreeSet<u64>> {
    let keys: BTreeSet<String> = history.inspect(|operations| {
        let appends = operations.iter().filter(|operation| operation.action == Action::Append);
        appends.map(|append| append.key.clone()).collect()
    });
    let mut held = BTreeSet::new();
    for key in &keys {
        let mut client = AnyClient::new(host, &[node.to_owned()], READ_TIMEOUT, false, database_of(key));
        held.extend(read_appends(&mut client, key).await.ok()?);
    }
    Some(held)
}

/// Moves the missing appends that a yielding server still had to the account of its remedy. All others stay lost. Only
/// appends are judged, because only they leave a mark of their own in the data.
pub(crate) fn count_given_up_writes(record: &mut RunRecord) {
    let RunRecord { remedies, history, samples, final_data, .. } = record;
    let Some(data) = final_data.as_ref().filter(|_| !remedies.is_empty()) else { return };
    let present: BTreeSet<u64> = data.appended.values().flatten().copied().collect();
    for remedy in remedies {
        let Some(yielding) = &remedy.yielding else { continue };
        let mut own_samples = samples.iter().filter(|it| it.node == *yielding && it.at < remedy.during.start);
        let last_fed =
            own_samples.rfind(|it| it.state.is_primary || it.state.link_up).map_or(Mono(0), |it| it.at);
        let was_held = |write: &Operation| {
            // A second primary goes on taking writes between the reading of its data and the command.
            let is_last_minute = write.node == *yielding
                && write.completed >= Some(remedy.during.start)
                && write.invoked <= remedy.during.end;
            match &remedy.held {
                Some(held) => is_last_minute || held.contains(&write.id.0),
                // Without a look at the data, the time at which the server last took a write has to decide.
                None => is_last_minute || write.invoked <= last_fed + SAMPLE_SLACK,
            }
        };
        let mut given_up = Vec::new();
        for write in
            history.iter_mut().filter(|write| write.action == Action::Append && write.is_acknowledged())
        {
            if !present.contains(&write.id.0) && was_held(write) {
                // The checkers accept the absence of a write whose outcome is unknown.
                write.outcome = Outcome::Unknown("given up by the remedy of a refusal".to_owned());
                given_up.push(write.id);
            }
        }
        remedy.given_up = given_up;
    }
}
