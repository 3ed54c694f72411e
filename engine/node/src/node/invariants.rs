//! The invariants of a node between two turns: those of its protocols, and those that span subsystems. The
//! simulator and the tests check them. A server in production does not.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use squall_base::invariants::{Checked, ensure};
use squall_clock::Mono;
use squall_cluster::{NodeId, ShardId};
use squall_commands::facts::KeyHash;
use squall_commands::{ClientId, Engine, Role};

use super::subsystems::Subsystems;
use super::{Node, site_invariants};
use crate::cluster::ClusterState;
use crate::facts::Fact;

/// What the checks remember of one process.
#[derive(Default)]
pub struct Observed {
    groups: Rc<RefCell<squall_group::Observed>>,
    member: Option<Member>,
    cluster: squall_cluster::Observed,
    /// The most output that a bus link may hold. This exceeds the configured limit while a link still has
    /// output from before the limit was lowered.
    bus_bytes_max: Option<u64>,
    place: Option<Place>,
    site: site_invariants::Observed,
    proxy: crate::proxy::Observed,
    next_script_slice: Option<Mono>,
}

/// A member of a group at the end of a turn.
#[derive(Default)]
struct Member {
    leads: bool,
    uncommitted_reads: Vec<Read>,
    /// The offset after the latest change of each key, until that is committed. `None` stands for a flush.
    uncommitted_changes: BTreeMap<Option<KeyHash>, u64>,
}

/// A [`Fact::Read`], with the offset after the latest change that it shows.
struct Read {
    client: ClientId,
    reply_at: u64,
    at_offset: u64,
}

/// A node of a cluster at the end of a turn.
#[derive(Clone, Copy)]
struct Place {
    id: NodeId,
    primary: Option<NodeId>,
    shard: Option<ShardId>,
    /// The end of a primary's stream.
    offset: Option<u64>,
    waiting_set_slots: usize,
    is_loaded: bool,
}

impl Observed {
    /// Creates the state for checking another process of the same simulated world, so that the members of a
    /// group are compared with each other and with their former processes.
    ///
    /// The disk of that process must either have kept all that was synced, or have lost everything.
    pub fn for_another_process(&self) -> Observed {
        Observed {
            groups: Rc::clone(&self.groups),
            site: self.site.for_another_process(),
            ..Observed::default()
        }
    }

    /// The names of the keys that the checks have seen a site evict since the last call. A name comes once
    /// for each primary that learns of the eviction.
    pub fn take_evicted_keys(&mut self) -> Vec<Vec<u8>> {
        self.site.take_evicted_keys()
    }

    /// Whether the last check has seen a site that holds writes back near its `site-log-max-size`.
    pub fn has_backpressure(&self) -> bool {
        self.site.has_backpressure
    }

    /// When the next slice of a script was due at the last check, by the node's clock.
    pub fn next_script_slice(&self) -> Option<Mono> {
        self.next_script_slice
    }
}

impl Node {
    /// Checks the invariants, and names the violated one in the error. Some checks compare with the previous
    /// call, so this has to be called after each turn, with the result of [`Node::take_facts`].
    pub fn check_invariants(&self, facts: &[Fact], observed: &mut Observed) -> Result<(), String> {
        let Node { engine, subsystems } = self;
        observed.next_script_slice = engine.scripts.next_slice(&engine.process_info);
        subsystems.replication.check_role(engine, &subsystems.effects)?;
        check_group(engine, subsystems, facts, observed)?;
        if let Some(state) = subsystems.cluster_state.running() {
            state.cluster.check_invariants(&mut observed.cluster)?;
            check_bus(engine, subsystems, &mut observed.bus_bytes_max)?;
            check_cluster(engine, subsystems, state, &mut observed.place)?;
        }
        site_invariants::check(engine, subsystems, &mut observed.site)?;
        subsystems.proxy.check_invariants(engine, &mut observed.proxy)
    }
}

fn check_group(engine: &Engine, subsystems: &Subsystems, facts: &[Fact], observed: &mut Observed) -> Checked {
    let gate = &subsystems.effects.gate.committed;
    let awaited = || engine.clients.iter().map(|client| client.session.reply_wait.committed);
    let Some(state) = subsystems.group_state.running() else {
        let has_left = observed.member.take().is_some();
        return ensure(!has_left || awaited().all(|offset| offset == 0), "no reply waits for a former group");
    };
    let group = &state.group;
    group.check_invariants(&mut observed.groups.borrow_mut())?;
    ensure(
        !(group.is_settled() && state.file.is_busy() && !group.is_writing_note()),
        "group.conf counts as durable only when it is written",
    )?;
    ensure(gate.is_before(group.committed() + 1), "no reply is released before its commit")?;
    let member = observed.member.get_or_insert_default();
    if std::mem::replace(&mut member.leads, group.is_primary()) && !group.is_primary() {
        let mut open = engine
            .clients
            .iter()
            .filter(|client| !client.output.is_empty() && !client.session.close_after_reply);
        let waits = open.any(|client| gate.is_before(client.session.reply_wait.committed));
        ensure(!waits, "a former primary answers no request that its group has not committed")?;
    }
    check_reads(member, facts)?;
    // The committed offset begins anew with another dataset, so a read is forgotten as soon as it is safe.
    let is_pending =
        |read: &Read| read.at_offset > group.committed() && engine.clients.get(read.client).is_some();
    member.uncommitted_reads.retain(is_pending);
    // A change beyond the end of the stream has been taken back.
    let pending = group.committed() + 1..=subsystems.replication.shown_offset();
    member.uncommitted_changes.retain(|_, offset| pending.contains(offset));
    Ok(())
}

/// Compares each release of output with the reads before it, and with the changes of their keys before those.
fn check_reads(member: &mut Member, facts: &[Fact]) -> Checked {
    let Member { uncommitted_reads: reads, uncommitted_changes: changes, .. } = member;
    for fact in facts {
        match *fact {
            Fact::Changed { key, at_offset } => _ = changes.insert(Some(key), at_offset),
            Fact::Flushed { at_offset, .. } => _ = changes.insert(None, at_offset),
            Fact::Read { client, reply_at, ref keys, at_offset } => {
                let shown =
                    keys.iter().copied().map(Some).chain([None]).filter_map(|key| changes.get(&key)).max();
                reads.extend(shown.map(|shown| Read { client, reply_at, at_offset: at_offset.min(*shown) }));
            }
            Fact::Released { client, until, committed } => {
                let mut shown = reads.iter().filter(|read| read.client == client && read.reply_at < until);
                ensure(
                    shown.all(|read| read.at_offset <= committed),
                    "a read waits for the commit of what it shows",
                )?;
            }
            _ => {}
        }
    }
    Ok(())
}

fn check_bus(engine: &Engine, subsystems: &Subsystems, bytes_max: &mut Option<u64>) -> Checked {
    let before = bytes_max.take();
    let limit = engine.config.cluster_link_sendbuf_bytes_max;
    if limit == 0 {
        return Ok(());
    }
    let longest = subsystems.effects.links.waiting_on_bus().fold(limit, u64::max);
    *bytes_max = Some(longest);
    ensure(
        before.is_none_or(|before| longest <= before.max(limit)),
        "no bus link grows beyond cluster-link-sendbuf-limit",
    )
}

fn check_cluster(
    engine: &Engine,
    subsystems: &Subsystems,
    state: &ClusterState,
    last: &mut Option<Place>,
) -> Checked {
    let cluster = &state.cluster;
    let me = state.cluster.myself();
    ensure(
        cluster.pending_save().is_some() || !state.file.is_busy(),
        "nodes.conf counts as durable only when it is written",
    )?;
    ensure(
        cluster.has_writes_paused() == subsystems.replication.is_in_cluster_failover(),
        "writes pause for as long as a manual failover lasts",
    )?;
    let after = Place {
        id: me.id,
        primary: me.primary,
        shard: me.shard,
        is_loaded: state.is_dataset_reported,
        offset: (engine.data.role == Role::Primary && engine.data.propagation.feeds_replicas)
            .then(|| subsystems.replication.offset()),
        waiting_set_slots: state.set_slot.waiting.len(),
    };
    let before = last.replace(after).unwrap_or(Place { is_loaded: false, ..after });
    if after.waiting_set_slots > before.waiting_set_slots && after.offset.is_some() {
        let awaited = state.set_slot.waiting.last().map(|request| request.offset);
        ensure(awaited > before.offset, "a SETSLOT that waits for replicas is in their stream")?;
    }
    if after.primary.is_some()
        && after.primary != before.primary
        && after.shard != before.shard
        && cluster.group().is_none()
    {
        ensure(
            !state.has_synced || cluster.has_foreign_data,
            "the data of one shard does not count as that of another",
        )?;
    }
    if after.is_loaded
        && !before.is_loaded
        && me.is_primary()
        && !cluster.is_forgotten()
        && !engine.data.keyspace.is_empty()
    {
        let recorded = cluster.migrations().recorded_slots();
        let foreign = cluster.members().filter(|node| node.id != me.id).flat_map(|node| node.slots.iter());
        let mut with_keys = foreign.filter(|slot| engine.data.keys_in_slot(*slot) > 0);
        let is_arriving = |slot| recorded.contains(slot) || cluster.importing_from(slot).is_some();
        // A conflict about whole databases ends the process instead.
        let may_delete = engine.whole_databases_conflict(|slot| !me.slots.contains(slot)).is_none();
        ensure(
            !may_delete || !state.lost_slots.is_empty() || with_keys.all(is_arriving),
            "a primary deletes the loaded keys of other shards",
        )?;
    }
    if after.id != before.id && cluster.membership().is_drained() {
        ensure(engine.data.indexes.is_empty(), "a drained node keeps no index")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_reply_to_a_read_has_to_wait_for_its_commit() {
        let check_key = |key: &[u8], client, until, committed| {
            let facts = [
                Fact::Changed { key: KeyHash::of(b"changed"), at_offset: 100 },
                Fact::Read { client: ClientId(1), reply_at: 5, keys: vec![KeyHash::of(key)], at_offset: 200 },
                Fact::Released { client: ClientId(client), until, committed },
            ];
            check_reads(&mut Member::default(), &facts)
        };
        let check = |client, until, committed| check_key(b"changed", client, until, committed);
        assert!(check(1, 6, 99).is_err());
        assert!(check(1, 6, 100).is_ok());
        assert!(check_key(b"other", 1, 6, 99).is_ok(), "a read of another key may leave");
        assert!(check(1, 5, 99).is_ok(), "earlier replies of a pipeline may leave");
        assert!(check(2, 6, 99).is_ok(), "so may those of other clients");
    }
}
