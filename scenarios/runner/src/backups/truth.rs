//! What restored data has to be, judged by the states that the nodes have held.
//!
//! A *state* is the digest of a node's dataset, with the time from which the node held it. Its `start` tells the
//! processes of a machine apart. A *term* is a sequence of states in which one process has one role.

use squall_clock::Mono;
use squall_sim::World;
use xxhash_rust::xxh3::xxh3_128;

use super::Backups;
use super::jobs::Moment;
use crate::nodes::state_history::{Digest, HeldState, NodeHistory, Recorded};

/// At most this many primaries are combined into candidates for a cluster's data, since all their subsets are
/// tried.
const PRIMARIES_MAX: usize = 16;
const EMPTY: Digest = [0; 20];

impl Recorded {
    /// Whether a primary held this data at the end of a second, by its own clock.
    pub(super) fn was_at_end_of(&self, second: u64, digest: Digest) -> bool {
        self.ends_of_seconds.iter().any(|(seconds, held)| seconds.contains(&second) && *held == digest)
    }

    /// Whether a backup that was made within `moment` may have this data. With a log, it must be at least as new as
    /// what was logged when the backup began. A snapshot has the data of its last save, which may be any earlier
    /// state.
    pub(super) fn was_within(
        &self,
        backups: &Backups,
        moment: &Moment,
        has_log: bool,
        digest: Digest,
    ) -> bool {
        let Some(name) = &moment.node else {
            return backups
                .scenario
                .cluster
                .is_some_and(|spec| self.was_in_cluster(spec.primaries, moment, digest));
        };
        let node = &self.nodes[name];
        let until = node.states.partition_point(|state| state.at <= moment.ended);
        let from = if has_log { first_logged_state(&backups.world, node, moment) } else { 0 };
        // Restored files are backed up as they are, before their server has loaded them.
        let is_loaded_next = |next: &HeldState| until == 0 || next.start != node.states[until - 1].start;
        let loaded = node.states.get(until).filter(|next| is_loaded_next(next));
        node.states[from.min(until)..until].iter().chain(loaded).any(|state| state.digest == digest)
    }

    /// Whether the primaries of a cluster together held this data at one time within `moment`.
    fn was_in_cluster(&self, shards: u16, moment: &Moment, digest: Digest) -> bool {
        let changes = self.nodes.values().flat_map(|node| &node.states).map(|state| state.at);
        let mut times = changes.filter(|at| (moment.began..=moment.ended).contains(at)).chain([moment.began]);
        times.any(|at| {
            let current =
                self.nodes.values().filter_map(|node| node.states.iter().rfind(|state| state.at <= at));
            let primaries: Vec<Digest> =
                current.filter(|state| state.is_primary).map(|state| state.digest).collect();
            // A primary that has crashed or is cut off does not know of its successor, so any of them may be left out.
            choices_of(shards, &primaries).any(|chosen| union(&chosen) == digest)
        })
    }

    /// Whether one primary has gone on from the data `older` to `newer`, and no primary has held `older` since.
    pub(super) fn is_outdated(&self, older: Digest, newer: Digest) -> bool {
        // When a primary went on to `newer`, and until when any primary held `older`. A term that ends with `older`
        // counts as holding it for ever, because nothing shows that its primary has moved on.
        let mut succeeded_at = None;
        let mut last_held = Mono(0);
        for node in self.nodes.values() {
            for term in terms(node) {
                let Some(place) = term.iter().rposition(|state| state.is_primary && state.digest == older)
                else {
                    continue;
                };
                last_held = last_held.max(term.get(place + 1).map_or(Mono(u64::MAX), |next| next.at));
                succeeded_at =
                    succeeded_at.or(term[place..].iter().find(|state| state.digest == newer).map(|it| it.at));
            }
        }
        older != newer && succeeded_at.is_some_and(|at| last_held <= at)
    }

    /// Whether the node of a backup had been promoted with exactly this data when the backup ended, and had been a primary
    /// ever since.
    pub(super) fn was_promoted_with(&self, moment: &Moment, digest: Digest) -> bool {
        let Some(name) = &moment.node else { return false };
        let begun: Vec<&HeldState> =
            terms(&self.nodes[name]).map(|term| &term[0]).filter(|first| first.at <= moment.ended).collect();
        let [.., before, last] = begun[..] else { return false };
        // A new term within one process is a change of role, and not a restart.
        before.start == last.start && last.is_primary && last.digest == digest
    }

    /// Whether the last primary that held `older` by the time `held_by` had a replica that was promoted, and then wrote
    /// `newer`. A former primary that starts again as a primary begins another term, which that promotion has not ended.
    pub(super) fn was_replaced(&self, older: Digest, held_by: Mono, newer: Digest) -> bool {
        let holds = |term: &[HeldState], digest| term.iter().any(|state| state.digest == digest);
        let terms_as_primary = self.nodes.values().flat_map(terms).filter(|term| term[0].is_primary);
        let with_older = terms_as_primary.filter(|term| term[0].at <= held_by && holds(term, older));
        let Some(former) = with_older.max_by_key(|term| term[0].at) else { return false };
        let standing = self.nodes.values().filter(|node| !has_returned_to(former, node, newer, held_by));
        let mut changes = standing.flat_map(|node| terms(node).zip(terms(node).skip(1)));
        changes.any(|(before, after)| {
            let is_promotion = before[0].start == after[0].start && after[0].is_primary;
            // Only data that the former primary has written itself proves that the replica has followed it.
            let has_followed = holds(&former[1..], after[0].digest);
            is_promotion && has_followed && holds(after, newer) && !holds(former, newer)
        })
    }
}

/// Whether `node` has given up the data `own`, and followed the primary of the term `former` again by the time `by`.
/// That undoes its promotion. The proof is data of that primary which the node had never held before, since a mere
/// restart can bring back older data.
fn has_returned_to(former: &[HeldState], node: &NodeHistory, own: Digest, by: Mono) -> bool {
    let Some(last_held) = node.states.iter().rposition(|state| state.digest == own) else { return false };
    let (earlier, later) = node.states.split_at(last_held + 1);
    let is_among = |states: &[HeldState], digest| states.iter().any(|state| state.digest == digest);
    let mut as_replica = later.iter().filter(|state| !state.is_primary && state.at <= by);
    as_replica.any(|state| is_among(former, state.digest) && !is_among(earlier, state.digest))
}

/// Splits the states of a node into terms, in each of which one process has one role.
fn terms(node: &NodeHistory) -> impl Iterator<Item = &[HeldState]> {
    node.states.chunk_by(|one, other| one.start == other.start && one.is_primary == other.is_primary)
}

/// The index of the oldest state with which the node's log may end at the beginning of `moment`.
fn first_logged_state(world: &World, node: &NodeHistory, moment: &Moment) -> usize {
    let Some(last) = node.states.iter().rfind(|state| state.at <= moment.began) else { return 0 };
    // A loss of power takes any part of the log that was not synced.
    if world.power_losses(node.host.machine()).iter().any(|lost| (last.at..=moment.ended).contains(lost)) {
        return 0;
    }
    // A process that is killed or paused after a turn has neither logged nor acknowledged that turn's writes. So
    // only a state that is known to be in the log can be demanded.
    node.states.iter().rposition(|state| state.logged_by.is_some_and(|by| by < moment.began)).unwrap_or(0)
}

/// All ways to choose so many of these datasets.
fn choices_of(count: u16, digests: &[Digest]) -> impl Iterator<Item = Vec<Digest>> {
    let subsets = (0_u32..1 << digests.len().min(PRIMARIES_MAX))
        .filter(move |bits| bits.count_ones() == u32::from(count));
    subsets.map(|bits| {
        let chosen = digests.iter().zip(0..PRIMARIES_MAX).filter(|(_, place)| bits >> place & 1 == 1);
        chosen.map(|(digest, _)| *digest).collect()
    })
}

/// The digest of the keys of several shards in one server. A digest is the XOR of a term for database 0, if it has keys, and
/// a term for each key.
fn union(shards: &[Digest]) -> Digest {
    let hash = |data: &[u8]| {
        let mut digest = EMPTY;
        digest[..16].copy_from_slice(&xxh3_128(data).to_be_bytes());
        digest
    };
    let xor = |one: Digest, other: Digest| std::array::from_fn(|place| one[place] ^ other[place]);
    let of_database = hash(&hash(&0_u32.to_be_bytes()));
    let of_keys = shards.iter().filter(|digest| **digest != EMPTY).map(|digest| xor(*digest, of_database));
    of_keys.reduce(xor).map_or(EMPTY, |of_keys| xor(of_keys, of_database))
}
