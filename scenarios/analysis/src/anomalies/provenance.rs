//! Which writes are in the final data, whatever their commands were. The final dataset is followed back
//! through each promotion and restart. What a primary executed after its successor's copy was made is lost.
//!
//! Real servers are only sampled, which leaves the exact moment of each such copy open. So the data is
//! followed twice, with the earliest and with the latest possible moments. A write on which the two passes
//! disagree has an unknown fate.
//!
//! A **version** is a state in which a node's dataset was observed, and a **track** lists the versions of one node.
//! A `position` of type `usize` is an index into a track, whereas `Version::position` holds the hash of the
//! replication ID and the replication offset.

use std::collections::BTreeMap;

use squall_clock::Mono;
use squall_scenario_format::file::Scenario;
use xxhash_rust::xxh3::xxh3_64;

use super::findings::Step;
use crate::datasets::{PING_BYTES, Version};
use crate::observed_run::ObservedRun;

const FOR_EVER: Mono = Mono(u64::MAX);
/// The most steps by which a dataset is followed back. If they do not suffice, no write is called lost.
const HOPS_MAX: usize = 10_000;

/// Whether the final data descends from the data on which a command was executed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fate {
    Kept,
    Lost,
    Unknown,
}

/// The time in which one process was a primary: its node, and the position of its first version.
pub(super) type Term<'a> = (&'a str, usize);

/// Where and when a command was executed.
#[derive(Clone, Copy)]
pub(super) struct Execution<'a> {
    /// The term of the primary that executed the command. `None` at a replica, or if the term is not known.
    pub(super) term: Option<Term<'a>>,
    pub(super) at: Mono,
    pub(super) may_have_written: bool,
    pub(super) fate: Fate,
}

/// The versions of one node's dataset, in the order of time.
#[derive(Default)]
struct Track {
    versions: Vec<Version>,
    /// The positions at which the process or its role changes.
    turns: Vec<usize>,
    /// Whether the versions come from the log of a simulated node, rather than from samples.
    is_exact: bool,
    proxy_port: u16,
}

/// Until when the writes of each term are in the final data.
#[derive(Default)]
struct Ancestry<'a> {
    kept_until: BTreeMap<Term<'a>, Mono>,
    /// The time beyond which the data could not be followed back. No earlier write is called lost.
    known_since: Mono,
}

pub(super) struct Provenance<'a> {
    tracks: BTreeMap<&'a str, Track>,
    /// The writes that are certainly in the final data.
    surely: Ancestry<'a>,
    /// The writes that may be in the final data.
    possibly: Ancestry<'a>,
    /// Whether slots may have moved. A shard that has handed all its slots to others may be the ancestor of
    /// no final dataset, although its writes have survived.
    has_migrations: bool,
}

impl Track {
    fn first_of_term(&self, position: usize) -> usize {
        self.turns[self.turns.partition_point(|turn| *turn <= position) - 1]
    }

    fn count_until(&self, time: Mono) -> usize {
        self.versions.partition_point(|version| version.at <= time)
    }

    /// Whether a primary has executed a write with this version.
    fn has_grown(&self, position: usize) -> bool {
        let [.., before, after] = &self.versions[..=position] else { return false };
        after.is_primary
            && match before.position.zip(after.position) {
                // The periodic PING to the replicas advances the offset without any write.
                Some(((_, was), (_, is))) => is > was && is - was != PING_BYTES,
                None => before.unsaved_changes != after.unsaved_changes,
            }
    }
}

impl<'a> Provenance<'a> {
    pub(super) fn of(scenario: &Scenario, record: &'a ObservedRun<'a>) -> Provenance<'a> {
        let mut tracks: BTreeMap<&str, Track> = BTreeMap::new();
        for (node, log) in record.datasets {
            tracks.insert(
                node,
                Track {
                    versions: log.list.clone(),
                    turns: Vec::new(),
                    is_exact: true,
                    proxy_port: log.proxy_port,
                },
            );
        }
        for sample in record.samples.iter().filter(|sample| !record.datasets.contains_key(sample.node)) {
            let position = Some((xxh3_64(sample.replid.as_bytes()), sample.offset));
            let version = Version {
                at: sample.at,
                start: sample.start,
                is_primary: sample.is_primary,
                position,
                unsaved_changes: 0,
                digest: None,
            };
            tracks.entry(sample.node).or_default().versions.push(version);
        }
        for Track { versions, turns, .. } in tracks.values_mut() {
            versions.sort_by_key(|version| version.at);
            let role = |at: usize| (versions[at].start, versions[at].is_primary);
            *turns = (0..versions.len()).filter(|at| *at == 0 || role(*at) != role(at - 1)).collect();
        }
        let has_migrations =
            scenario.is_managed() || scenario.cluster.is_some() && !scenario.operator.is_empty();
        let mut provenance =
            Provenance { tracks, surely: Ancestry::default(), possibly: Ancestry::default(), has_migrations };
        let ancestry_of_final_data = |keeps_doubtful: bool| {
            let mut ancestry = Ancestry::default();
            for last in record.final_datasets {
                provenance.follow(&last.node, keeps_doubtful, &mut ancestry);
            }
            ancestry
        };
        let surely = ancestry_of_final_data(false);
        let possibly = ancestry_of_final_data(true);
        provenance.surely = surely;
        provenance.possibly = possibly;
        // No write can be called lost without final data. Nor can it with sites, because another site may
        // have received a write that its own site has lost.
        if record.final_datasets.is_empty() || !scenario.sites.is_empty() {
            provenance.possibly.known_since = FOR_EVER;
        }
        provenance
    }

    /// Follows the dataset of a final primary back. With `keeps_doubtful`, the writes between two samples count as
    /// kept.
    fn follow(&self, mut node: &'a str, keeps_doubtful: bool, ancestry: &mut Ancestry<'a>) {
        let Some(last) =
            self.tracks.get(node).filter(|it| it.versions.last().is_some_and(|it| it.is_primary))
        else {
            return;
        };
        let mut position = last.versions.len() - 1;
        let mut until = FOR_EVER;
        // The replication offset that the data had when it was last a replica's, once that is known.
        let mut offset = None;
        for _ in 0..HOPS_MAX {
            let track = &self.tracks[node];
            let version = track.versions[position];
            let mut first = track.first_of_term(position);
            if version.is_primary {
                let kept = ancestry.kept_until.entry((node, first)).or_default();
                *kept = until.max(*kept);
                // A replica may have received more between its last sample and its promotion. Its first
                // offset as a primary is an upper bound for that.
                offset = track.versions[first]
                    .position
                    .map(|it| it.1)
                    .filter(|_| keeps_doubtful && !track.is_exact);
            } else {
                let copied = version.position.map(|(id, own)| (id, *offset.get_or_insert(own)));
                // A sample of the primary may show an offset only after the replica's sample has, so with samples the
                // time sets no limit.
                let before = if track.is_exact { version.at } else { FOR_EVER };
                let source = copied.and_then(|copied| self.source(copied, before, keeps_doubtful));
                if let Some((primary, copied_version, copied_until)) = source {
                    node = primary;
                    position = copied_version;
                    until = copied_until;
                    continue;
                }
                // No primary is known as the source, so the search goes on where the replica got this
                // replication ID.
                let id = |at: usize| track.versions[at].position.map(|it| it.0);
                first = (first..position).rfind(|at| id(*at) != id(position)).map_or(first, |at| at + 1);
            }
            // The node has had its data since `first`. It may have got it from one of its own earlier versions.
            let earlier = &track.versions[..first];
            let loaded = track.versions[first];
            // Keys that have expired meanwhile change the digest, but a snapshot may carry its offset.
            let saved_offset =
                |it: &Version| it.position.map(|it| it.1).filter(|offset| track.is_exact && *offset > 0);
            let by_offset = || {
                earlier
                    .iter()
                    .rposition(|it| saved_offset(it).is_some() && saved_offset(it) == saved_offset(&loaded))
            };
            let loaded_version = || {
                earlier
                    .iter()
                    .rposition(|it| it.digest.is_some() && it.digest == loaded.digest)
                    .or_else(by_offset)
            };
            if earlier.last().is_some_and(|it| it.start == loaded.start) {
                // The process is the same, so it has carried its data over in memory.
                position = first - 1;
                until = FOR_EVER;
            } else if let Some(same) = loaded_version() {
                // The node has restarted with an earlier version, and lost the writes after that version.
                position = same;
                until = earlier[same].at;
                offset = None;
            } else {
                // A first start or an empty dataset has no ancestor. Any other data is of unknown origin, and
                // may contain earlier writes.
                if first > 0 && loaded.digest != Some(0) {
                    ancestry.known_since = ancestry.known_since.max(loaded.at);
                }
                return;
            }
        }
        ancestry.known_since = FOR_EVER;
    }

    /// Finds the version of a primary that a replica with this replication ID and offset has copied. Returns
    /// the primary, the position of the version, and the time until which the copy has all of the primary's
    /// writes.
    fn source(
        &self,
        (id, offset): (u64, u64),
        before: Mono,
        keeps_doubtful: bool,
    ) -> Option<(&'a str, usize, Mono)> {
        let sources = self.tracks.iter().filter_map(|(node, track)| {
            let offset_of =
                |it: &Version| it.position.filter(|(own, _)| it.is_primary && *own == id).map(|it| it.1);
            let known = &track.versions[..track.count_until(before)];
            let last = known.iter().rposition(|it| offset_of(it).is_some_and(|own| own <= offset));
            if track.is_exact || !keeps_doubtful {
                return Some((*node, last?, known[last?].at));
            }
            // Between two samples, the copy may have all writes up to the first sample beyond its offset.
            let next = track.versions.iter().position(|it| offset_of(it).is_some_and(|own| own > offset));
            Some((*node, next.or(last)?, next.map_or(FOR_EVER, |next| track.versions[next].at)))
        });
        sources.max_by_key(|(.., until)| *until)
    }

    /// The execution of a command that a node has handled between these times. A command to `proxy-port` may
    /// have been forwarded to any primary, so its fate is known only if it is the same at all that wrote in
    /// that time.
    pub(super) fn execution(&self, node: &'a str, port: u16, from: Mono, to: Mono) -> Execution<'a> {
        let unknown = Execution { term: None, at: to, may_have_written: true, fate: Fate::Unknown };
        if port == 0 || self.tracks.get(node).is_none_or(|track| track.proxy_port != port) {
            return self.execution_at(node, from, to).unwrap_or(unknown);
        }
        let all = self.tracks.keys().filter_map(|node| self.execution_at(node, from, to));
        all.filter(|execution| execution.may_have_written)
            .reduce(|one, other| if one.fate == other.fate { one } else { unknown })
            .unwrap_or(Execution { may_have_written: false, ..unknown })
    }

    fn execution_at(&self, node: &'a str, from: Mono, to: Mono) -> Option<Execution<'a>> {
        let track = self.tracks.get(node)?;
        let versions = &track.versions;
        let last = track.count_until(to).checked_sub(1)?;
        let (position, at, may_have_written) = if track.is_exact {
            match (versions.partition_point(|it| it.at < from)..=last).find(|at| track.has_grown(*at)) {
                Some(grown) => (grown, versions[grown].at, true),
                None => (last, from, false),
            }
        } else {
            // The role may have changed between two samples, so the nearer one that shows a primary is taken.
            let around =
                [last, last + 1].into_iter().filter(|at| versions.get(*at).is_some_and(|it| it.is_primary));
            (around.min_by_key(|at| versions[*at].at.0.abs_diff(to.0))?, to, true)
        };
        if !versions[position].is_primary {
            return None;
        }
        let term = (node, track.first_of_term(position));
        // `None` means that the final data does not descend from this term at all.
        let is_in = |ancestry: &Ancestry<'_>| ancestry.kept_until.get(&term).map(|until| at <= *until);
        let fate = match (is_in(&self.surely), is_in(&self.possibly)) {
            (Some(true), _) => Fate::Kept,
            (_, Some(true)) => Fate::Unknown,
            (_, None) if self.has_migrations => Fate::Unknown,
            _ if at < self.possibly.known_since => Fate::Unknown,
            _ => Fate::Lost,
        };
        Some(Execution { term: Some(term), at, may_have_written, fate })
    }

    /// Whether the node was seen to write at the time of an execution. Samples do not show that.
    pub(super) fn shows_write(&self, execution: &Execution<'_>) -> bool {
        execution.may_have_written && execution.term.is_some_and(|(node, _)| self.tracks[node].is_exact)
    }

    /// Why a term's writes since a time are gone: who took over, and how the term ended.
    pub(super) fn end_of(&self, (node, first): Term<'_>, since: Mono) -> Vec<Step> {
        let track = &self.tracks[node];
        let next = track.turns.iter().copied().find(|turn| *turn > first);
        let id = |version: &Version| version.position.map(|it| it.0);
        let own = id(&track.versions[next.unwrap_or(track.versions.len()) - 1]);
        let promotions = self.tracks.iter().flat_map(|(other, track)| {
            let turns =
                track.turns.iter().skip(1).map(|turn| (track.versions[turn - 1], track.versions[*turn]));
            // A restarted replica counts as a primary until it has read its role from its files.
            turns
                .filter(|(was, is)| was.start == is.start)
                .filter(|(was, is)| !was.is_primary && is.is_primary && id(was) == own)
                .map(|(_, is)| (is.at, *other))
        });
        let promotion = promotions.min_by_key(|(at, _)| at.0.abs_diff(since.0));
        let promotion = promotion.map(|(at, other)| {
            Step::event(at, other, format!("is promoted, and gets no more of {node}'s writes"))
        });
        let end = next.map(|next| track.versions[next]).map(|next| {
            let text = match next.digest {
                _ if next.start == track.versions[first].start => {
                    "becomes a replica, and gives up its own data"
                }
                Some(0) => "restarts without any data",
                _ => "restarts with what is on its disk",
            };
            Step::event(next.at, node, text)
        });
        promotion.into_iter().chain(end).collect()
    }

    /// When a node last restarted or changed its role.
    pub(super) fn last_turn(&self) -> Mono {
        let turns = self.tracks.values().filter_map(|track| Some(track.versions[*track.turns.last()?].at));
        turns.max().unwrap_or_default()
    }
}
