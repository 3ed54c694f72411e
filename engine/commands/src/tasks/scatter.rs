//! Scatter-gather over a cluster: asks the primaries of all shards for their slots, and follows their redirections until each slot
//! has been answered exactly once. Requests and results are in the format of the crate `postcard`.
//!
//! A client of `proxy-port` does not know that there is a cluster, and does not expect CLUSTERDOWN. So its query begins again
//! while a shard changes its primary, for as long as its other reads would wait.

use serde::Serialize;
use serde::de::DeserializeOwned;
use squall_clock::{Mono, Nanos};
use squall_resp::Value;
use squall_store::SLOT_COUNT;

use super::coverage::{Coverage, Redirection};
use super::{Task, may_wait};
use crate::state::routing::{NodeAddress, Routing, SlotOwner};
use crate::state::siblings::SHARD_HOST;
use crate::{CommandError, Context, Engine};

/// Two nodes may name each other as the owner of a slot for a moment. The waits between the rounds add up to a second.
const ROUNDS_MAX: u64 = 16;

/// The error of a query whose node has got another dataset, as a primary does that becomes a replica.
pub(crate) const REPLACED: &str = "The database was flushed or replaced while the query ran";

const IN_TRANSACTION: &str =
    "ERR This command asks other nodes of the cluster, which a transaction or a script cannot do";

/// The wait before a query of a proxy's client begins again.
const RETRY_DELAY: Nanos = Nanos::from_millis(20);

/// The nodes to ask, with their slots. `None` stands for this node.
type Owners = Vec<(Option<NodeAddress>, Coverage)>;

/// How a query is spread over the cluster.
pub(crate) struct Scatter {
    accepts_partial: bool,
    /// Until when failures that pass are waited out. `None` for a client that handles them itself.
    patient_until: Option<Mono>,
}

impl Scatter {
    /// `None` outside of a cluster. A slot without an owner is an error, unless the caller `accepts_partial` results.
    pub fn of(context: &Context<'_>, accepts_partial: bool) -> Option<Scatter> {
        let Engine { routing, config, data, .. } = &*context.engine;
        let is_patient = !context.session.frontend.is_direct() && may_wait(context);
        let patient_until = is_patient.then(|| data.now.mono + Nanos::from_millis(config.proxy_timeout_ms));
        routing.as_ref().map(|_| Scatter { accepts_partial, patient_until })
    }

    /// The results of all shards, in the order of their slots: equal documents then come in one order at every node. `call`
    /// sends the request for some slots to another node, and `answer` is what that node does with it.
    pub fn gather<P: DeserializeOwned>(
        &self,
        task: &Task<'_>,
        call: impl Fn(&NodeAddress, Coverage),
        answer: impl Fn(&Coverage) -> Result<(P, Vec<Redirection>), CommandError>,
    ) -> Result<Vec<P>, CommandError> {
        let accepts_partial = self.accepts_partial;
        loop {
            // All shards are asked again: the parts of two attempts could both have a key that has moved in between.
            let owners = task.with_engine(move |engine| owners(engine, accepts_partial));
            match owners.and_then(|owners| gather_from(task, owners, &call, &answer)) {
                Err(error) if self.waits_out(task, &error) => {}
                result => return result,
            }
        }
    }

    /// Whether another attempt is to follow this error. If so, it returns when that attempt is due.
    pub fn waits_out(&self, task: &Task<'_>, error: &CommandError) -> bool {
        let patient_until = self.patient_until;
        let has_time =
            move |engine: &mut Engine| patient_until.is_some_and(|until| engine.data.now.mono < until);
        let tries_again = will_pass(error) && task.with_engine(has_time);
        if tries_again {
            task.sleep(RETRY_DELAY);
        }
        tries_again
    }
}

/// Whether the error comes from a node that is starting, stopping, or changing its role.
fn will_pass(error: &CommandError) -> bool {
    let text = String::from_utf8_lossy(&error.text()).into_owned();
    ["CLUSTERDOWN ", "TRYAGAIN ", "LOADING "].iter().any(|code| text.starts_with(code))
        || text.ends_with(REPLACED)
}

fn owners(engine: &mut Engine, accepts_partial: bool) -> Result<Owners, CommandError> {
    let may_read = |routing: &&Routing| routing.cluster_is_up || engine.config.cluster_allow_reads_when_down;
    let routing = engine.routing.as_deref().filter(may_read);
    let routing = routing.ok_or(CommandError::line("CLUSTERDOWN The cluster is down"))?;
    let mut ranges = routing.ranges_within(0, SLOT_COUNT as u16 - 1);
    if !accepts_partial && ranges.any(|(.., owner)| owner == SlotOwner::Unassigned) {
        return Err(CommandError::line("CLUSTERDOWN Hash slot not served"));
    }
    let owners = Coverage::of_owners(routing);
    engine.stats.has_queried_other_shards |= owners.iter().any(|(node, _)| node.is_some());
    Ok(owners)
}

/// One attempt, which follows redirections.
fn gather_from<P: DeserializeOwned>(
    task: &Task<'_>,
    mut owners: Owners,
    call: impl Fn(&NodeAddress, Coverage),
    answer: impl Fn(&Coverage) -> Result<(P, Vec<Redirection>), CommandError>,
) -> Result<Vec<P>, CommandError> {
    let mut parts = Vec::new();
    for round in 0..ROUNDS_MAX {
        let (mut own, mut called) = (None, Vec::new());
        for (node, coverage) in owners {
            let Some(node) = node else {
                own = Some(coverage);
                continue;
            };
            if !task.may_wait {
                return Err(cannot_wait());
            }
            called.push((coverage.first_slot(), node.clone()));
            call(&node, coverage);
        }
        let own = own.map(|coverage| {
            // The other shards work meanwhile.
            task.pause();
            answer(&coverage).map(|answer| (coverage.first_slot(), answer))
        });
        // Also after an error here: the next attempt would take these answers for its own.
        let others = task.answers();
        let mut answers = Vec::from_iter(own.transpose()?);
        for ((first_slot, node), answer) in called.into_iter().zip(others) {
            answers.push((first_slot, decode(&node, answer)?));
        }
        owners = Vec::new();
        for (first_slot, (part, redirections)) in answers {
            parts.push((first_slot, part));
            owners.extend(redirections.into_iter().map(|(node, slots)| (Some(node), slots)));
        }
        if owners.is_empty() {
            parts.sort_by_key(|(first_slot, _)| *first_slot);
            return Ok(parts.into_iter().map(|(_, part)| part).collect());
        }
        task.sleep(Nanos::from_millis(round * round));
    }
    Err(CommandError::line("TRYAGAIN The nodes do not agree on the owner of a slot"))
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("all sequences have a length")
}

fn decode<P: DeserializeOwned>(
    node: &NodeAddress,
    answer: Value,
) -> Result<(P, Vec<Redirection>), CommandError> {
    let part = match answer {
        Value::Error(error) => return Err(error_of(node, &error)),
        Value::Bulk(bytes) => postcard::from_bytes(&bytes).ok(),
        _ => None,
    };
    part.ok_or_else(|| error_of(node, "its reply is no part of a query"))
}

/// Another node's error. Clients try again after CLUSTERDOWN, and would take NOAUTH for their own fault.
pub(crate) fn error_of((host, port): &NodeAddress, error: &str) -> CommandError {
    CommandError::line(match error.split_once(' ') {
        _ if host == SHARD_HOST => error.to_owned(),
        Some(("CLUSTERDOWN" | "LOADING" | "BUSY" | "READONLY" | "MASTERDOWN" | "WRONGNODE", why)) => {
            format!("CLUSTERDOWN Node {host}:{port}: {why}")
        }
        Some(("NOAUTH" | "WRONGPASS" | "NOPERM", _)) => {
            format!("ERR Node {host}:{port} refuses this node. Check masteruser and masterauth: {error}")
        }
        _ => format!("ERR Node {host}:{port}: {error}"),
    })
}

pub(crate) fn cannot_wait() -> CommandError {
    CommandError::line(IN_TRANSACTION)
}
