//! Scatter-gather over a cluster: asks the primaries of all shards for their slots, and follows their redirections until each slot
//! has been answered exactly once. Requests and results are in the format of the crate `postcard`.

use serde::Serialize;
use serde::de::DeserializeOwned;
use squall_clock::Nanos;
use squall_resp::Value;
use squall_store::SLOT_COUNT;

use super::Task;
use super::coverage::{Coverage, Redirection};
use crate::state::routing::{NodeAddress, SlotOwner};
use crate::state::siblings::SHARD_HOST;
use crate::{CommandError, Context};

/// Two nodes may name each other as the owner of a slot for a moment. The waits between the rounds add up to a second.
const ROUNDS_MAX: u64 = 16;

const IN_TRANSACTION: &str =
    "ERR This command asks other nodes of the cluster, which a transaction or a script cannot do";

/// The nodes to ask, with their slots. `None` stands for this node.
pub(crate) type Owners = Vec<(Option<NodeAddress>, Coverage)>;

/// `None` outside of a cluster. A slot without an owner is an error, unless the caller `accepts_partial` results.
pub(crate) fn owners(
    context: &mut Context<'_>,
    accepts_partial: bool,
) -> Result<Option<Owners>, CommandError> {
    let Some(routing) = &context.engine.routing else { return Ok(None) };
    if !routing.cluster_is_up && !context.engine.config.cluster_allow_reads_when_down {
        return Err(CommandError::line("CLUSTERDOWN The cluster is down"));
    }
    let mut ranges = routing.ranges_within(0, SLOT_COUNT as u16 - 1);
    if !accepts_partial && ranges.any(|(.., owner)| owner == SlotOwner::Unassigned) {
        return Err(CommandError::line("CLUSTERDOWN Hash slot not served"));
    }
    let owners = Coverage::of_owners(routing);
    context.engine.stats.has_queried_other_shards |= owners.iter().any(|(node, _)| node.is_some());
    Ok(Some(owners))
}

/// The results of all shards, in the order of their slots: equal documents then come in one order at every node. `call` sends the
/// request for some slots to another node, and `answer` is what that node does with it.
pub(crate) fn gather<P: DeserializeOwned>(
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
                return Err(task.with_engine(|engine| cannot_wait(engine)));
            }
            called.push((coverage.first_slot(), node.clone()));
            call(&node, coverage);
        }
        let mut answers = Vec::new();
        if let Some(coverage) = own {
            // The other shards work meanwhile.
            task.pause();
            answers.push((coverage.first_slot(), answer(&coverage)?));
        }
        for ((first_slot, node), answer) in called.into_iter().zip(task.answers()) {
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
    postcard::to_allocvec(value).expect("all sequences have a length")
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
        Some(("CLUSTERDOWN" | "LOADING" | "BUSY" | "READONLY", why)) => {
            format!("CLUSTERDOWN Node {host}:{port}: {why}")
        }
        Some(("NOAUTH" | "WRONGPASS" | "NOPERM", _)) => {
            format!("ERR Node {host}:{port} refuses this node. Check masteruser and masterauth: {error}")
        }
        _ => format!("ERR Node {host}:{port}: {error}"),
    })
}

pub(crate) fn cannot_wait(engine: &crate::Engine) -> CommandError {
    CommandError::line(match engine.config.has_fixed_slots() {
        true => "ERR With 'shards' above 1 this command cannot run in a transaction or a script",
        false => IN_TRANSACTION,
    })
}
