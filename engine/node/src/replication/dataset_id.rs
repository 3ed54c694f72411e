//! The dataset id, which keeps a replica from giving up the only copy of the data. Without it:
//!
//! 1. P restarts without its files, before anybody has promoted its replica R.
//! 2. R reconnects. P does not know R's history, and sends its empty dataset.
//! 3. R loads that dataset, and no server has the keys any more.
//!
//! An empty server creates the id, which then travels with the data: in snapshots and full synchronisations,
//! through promotions and restarts. P's empty dataset therefore has another id, and R refuses it unless an
//! operator says otherwise.
//!
//! Between plain servers of Squall the `lineage` decides, whose first id is the dataset id. The [`Guard`]
//! here serves clusters, groups, and primaries that state no lineage.
//!
//! The id is an auxiliary field of RDB files. Redis does not write it. From such a primary a replica refuses
//! only a dataset without keys whose replication id is not the one that it followed.
//!
//! A server that replaced its dataset on an operator's command names both ids to its own replicas, which then
//! follow without another command.
//!
//! That command is REPLICAOF, also to a primary that is being refused. It is valid until the next synchronisation.
//! `replica-keep-dataset no` gives it permanently. In a cluster it is CLUSTER REPLICATE, or a failover.
//!
//! A replica of a cluster that restarts with another dataset than its primary's may have files from a former
//! shard, or its primary may have lost the data. The [`Origin`] of the primary's dataset tells which.
//!
//! ```text
//! <id> [<id of the replaced dataset>] [first-start|restart]
//! ```

use std::fmt;

use squall_commands::{Engine, Role};
use squall_replication::{Position, ReplId};
use squall_store::rdb::{Loaded, crc64};

use super::fresh_id;

/// The identity of a dataset. Its name has the form of a replication id, but survives promotions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct DatasetId {
    pub name: ReplId,
    /// The dataset that this one has replaced.
    instead_of: Option<ReplId>,
    origin: Origin,
}

/// The occasion on which a node of a cluster has created a dataset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Origin {
    /// Outside a cluster, or by an older release.
    Unknown,
    /// The node belonged to no shard yet, so it had no data to lose.
    FirstStart,
    /// The node started in a shard without the shard's data, which it may have lost.
    Restart,
}

const ORIGIN_WORDS: [(Origin, &str); 2] = [(Origin::FirstStart, "first-start"), (Origin::Restart, "restart")];

/// Which other datasets may replace a replica's.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Consent {
    None,
    /// None, and this very history has been refused before. Keys that it has got since then do not make it the lost dataset.
    Withheld,
    /// Only a dataset with [`Origin::FirstStart`], which is not the result of a loss.
    OfFirstStart,
    Any,
}

/// Protects a replica's dataset during one full synchronisation. `None` accepts every dataset.
pub(super) struct Guard(Option<Held>);

/// The dataset that the replica holds, and what is needed to word a refusal.
struct Held {
    dataset_id: Option<DatasetId>,
    history: Option<ReplId>,
    keys: usize,
    consent: Consent,
    /// Members of a group do not choose their primary, so a refusal cannot advise REPLICAOF.
    is_in_group: bool,
    is_in_cluster: bool,
}

/// What to do with a dataset that is being received.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Verdict {
    /// Too little of the dataset has been received to decide.
    Undecided,
    Accepted,
    /// The reason of the refusal.
    Refused(String),
}

/// Whether this replica would refuse another dataset.
fn is_guarded(engine: &Engine, consent: Consent) -> bool {
    // In a cluster, even a node that has never had a slot has the indexes and functions of the others.
    let has_data =
        if engine.config.cluster_enabled { !engine.data.keyspace.is_empty() } else { engine.has_data() };
    has_data && engine.config.replica_keep_dataset && consent != Consent::Any
}

impl Guard {
    pub fn new(
        engine: &Engine,
        dataset_id: Option<DatasetId>,
        held: Option<Position>,
        consent: Consent,
    ) -> Guard {
        let keys = engine.data.keyspace.len();
        let is_guarded = is_guarded(engine, consent);
        let is_in_group = !engine.config.group_members.is_empty();
        let history = held.map(|held| held.id);
        let is_in_cluster = engine.config.cluster_enabled;
        Guard(is_guarded.then_some(Held { dataset_id, history, keys, consent, is_in_group, is_in_cluster }))
    }

    /// Judges a dataset from what has been received of it. Its id precedes the first key.
    pub fn judge(&self, position: Position, read: &Loaded, is_complete: bool) -> Verdict {
        let Some(held) = &self.0 else { return Verdict::Accepted };
        let theirs = dataset_id_of(read);
        match (held.dataset_id, theirs) {
            (Some(own), Some(theirs)) if theirs.includes(own) => Verdict::Accepted,
            // The primary has lost nothing, so this replica's files must come from a former shard.
            (_, Some(DatasetId { origin: Origin::FirstStart, .. }))
                if held.consent == Consent::OfFirstStart =>
            {
                Verdict::Accepted
            }
            (Some(own), Some(theirs)) => {
                let why = format!("it is {}, mine is {}", theirs.name, own.name);
                Verdict::Refused(held.refusal(&why))
            }
            // One side has no dataset id, as with Redis. A primary with keys gets the benefit of the doubt.
            // An empty one with this replica's replication id has not restarted: its keys were deleted.
            _ if held.consent == Consent::Withheld => {
                Verdict::Refused(held.refusal("it has begun without keys"))
            }
            _ if read.keys > 0 || held.history == Some(position.id) => Verdict::Accepted,
            _ if !is_complete => Verdict::Undecided,
            _ if held.keys == 0
                && !(read.aux.attachments.functions.is_empty()
                    && read.aux.attachments.indexes.is_empty()) =>
            {
                Verdict::Accepted
            }
            _ => Verdict::Refused(held.refusal("it has no key, and a history of its own")),
        }
    }
}

impl DatasetId {
    /// A dataset that is created here.
    pub fn new(name: ReplId) -> DatasetId {
        DatasetId { name, instead_of: None, origin: Origin::Unknown }
    }

    pub fn created_at(self, origin: Origin) -> DatasetId {
        DatasetId { origin, ..self }
    }

    /// Returns this id with the note that it has replaced `old`. Loading the same dataset again keeps the
    /// earlier note, which this server's replicas may still need.
    pub fn replacing(self, old: Option<DatasetId>) -> DatasetId {
        let given_up = old.map(|old| old.name).filter(|old| *old != self.name);
        DatasetId { instead_of: given_up.or(self.instead_of), ..self }
    }

    /// Whether this dataset is `other`, or has replaced it.
    fn includes(self, other: DatasetId) -> bool {
        self.name == other.name || self.instead_of == Some(other.name)
    }

    fn parse(text: &str) -> Option<DatasetId> {
        let mut names = text.split(' ').map(|name| ReplId::parse(name.as_bytes()));
        let origin = ORIGIN_WORDS.iter().find(|(_, word)| text.ends_with(word));
        let origin = origin.map_or(Origin::Unknown, |(origin, _)| *origin);
        Some(DatasetId { name: names.next()??, instead_of: names.next().flatten(), origin })
    }
}

impl fmt::Display for DatasetId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.name)?;
        if let Some(old) = self.instead_of {
            write!(f, " {old}")?;
        }
        let origin = ORIGIN_WORDS.iter().find(|(origin, _)| *origin == self.origin);
        origin.map_or(Ok(()), |(_, word)| write!(f, " {word}"))
    }
}

impl Held {
    fn refusal(&self, why: &str) -> String {
        if self.is_in_group {
            return format!(
                "its dataset is another one than mine ({why}). I keep my {} keys. To take the group's data, stop this \
                 server and empty its directory",
                self.keys
            );
        }
        let choices = if self.is_in_cluster {
            "To give them up for its dataset, send CLUSTER REPLICATE with its id again; to lead with mine and give up \
             its writes, CLUSTER FAILOVER FORCE"
        } else {
            "To give them up for its dataset, send REPLICAOF with its address again; to lead with mine and give up its \
             writes, REPLICAOF NO ONE"
        };
        format!(
            "its dataset is another one than mine ({why}), as after a restart without data. I keep my {} keys. \
             {choices}; 'replica-keep-dataset no' never asks",
            self.keys
        )
    }
}

/// The id of the dataset that a server starts with. For a file that Redis wrote, a primary derives the id
/// from the file's own fields, so that every start from it gives the same id. A replica gets its primary's
/// id.
pub(super) fn of_start(engine: &mut Engine, loaded: Option<&Loaded>, origin: Origin) -> Option<DatasetId> {
    let is_primary = engine.config.replicaof.is_none();
    // In a cluster, nodes.conf makes a replica. With an id from its own file, it would refuse its primary's.
    let is_cluster_replica = engine.config.cluster_enabled && engine.data.role == Role::Replica;
    let derives_id = is_primary && !is_cluster_replica;
    match loaded {
        Some(loaded) => dataset_id_of(loaded).or_else(|| derives_id.then(|| derived(loaded)).flatten()),
        None => is_primary.then(|| DatasetId::new(fresh_id(engine)).created_at(origin)),
    }
}

/// Derives an id from the header of a file that has none. Returns `None` if the file has no creation time.
fn derived(loaded: &Loaded) -> Option<DatasetId> {
    let created = loaded.aux.created_s;
    let memory = loaded.aux.used_memory_bytes;
    let mut bytes = [0; 20];
    bytes[..8].copy_from_slice(&created.to_be_bytes());
    bytes[8..16].copy_from_slice(&memory.to_be_bytes());
    (created > 0).then(|| DatasetId::new(ReplId::from_random(bytes)))
}

/// An id for loaded data whose file has no header to derive one from. It follows from the names of the keys, so
/// that a restart from the same file is the same dataset.
pub(super) fn named_after_keys(engine: &mut Engine) -> ReplId {
    let keyspace = &engine.data.keyspace;
    if keyspace.is_empty() {
        return fresh_id(engine);
    }
    let entries = (0..keyspace.databases()).flat_map(|db| keyspace.db(db).iter());
    let sum = entries.fold(0, |sum: u64, entry| sum.wrapping_add(crc64(0, entry.key())));
    let mut bytes = [0; 20];
    bytes[..8].copy_from_slice(&sum.to_be_bytes());
    bytes[8..16].copy_from_slice(&(keyspace.len() as u64).to_be_bytes());
    ReplId::from_random(bytes)
}

/// The dataset id of a file, if it has one.
pub(super) fn dataset_id_of(read: &Loaded) -> Option<DatasetId> {
    read.aux.dataset_id.as_deref().and_then(DatasetId::parse)
}

#[cfg(test)]
mod tests {
    use squall_replication::ReplOffset;
    use squall_store::rdb::Aux;

    use super::*;

    fn id(digit: u8) -> ReplId {
        ReplId::from_random([digit; 20])
    }

    fn judge(own: Option<u8>, theirs: Option<u8>, same_history: bool, keys: u64, complete: bool) -> Verdict {
        let guard = Guard(Some(Held {
            dataset_id: own.map(|own| DatasetId::new(id(own))),
            history: Some(id(100)),
            keys: 3,
            consent: Consent::None,
            is_in_group: false,
            is_in_cluster: false,
        }));
        let position = Position { id: id(if same_history { 100 } else { 101 }), offset: ReplOffset(0) };
        let aux = Aux { dataset_id: theirs.map(|digit| id(digit).to_string()), ..Aux::default() };
        guard.judge(position, &Loaded { aux, keys, ..Loaded::default() }, complete)
    }

    fn refused(verdict: Verdict) -> bool {
        matches!(verdict, Verdict::Refused(_))
    }

    #[test]
    fn a_known_dataset_id_decides_before_the_first_key() {
        assert_eq!(judge(Some(1), Some(1), false, 0, false), Verdict::Accepted);
        assert!(refused(judge(Some(1), Some(2), false, 0, false)));
        assert!(refused(judge(Some(1), Some(2), false, 5, true)), "a few keys do not make it the same");
    }

    #[test]
    fn who_gave_up_the_same_dataset_is_followed() {
        let one = DatasetId::new(id(1));
        let other = DatasetId::new(id(2));
        let replaced = other.replacing(Some(one));
        assert_eq!(DatasetId::parse(&replaced.to_string()), Some(replaced));
        assert_eq!(DatasetId::parse(&one.to_string()), Some(one));
        assert!(replaced.includes(one) && replaced.includes(other) && !other.includes(one));
        assert_eq!(replaced.replacing(Some(other)), replaced, "the same dataset again");
        assert_eq!(DatasetId::parse("no name"), None);
        for id in [one.created_at(Origin::FirstStart), replaced.created_at(Origin::Restart)] {
            assert_eq!(DatasetId::parse(&id.to_string()), Some(id));
        }
    }

    #[test]
    fn without_a_dataset_id_only_an_empty_unknown_primary_is_refused() {
        for (own, theirs) in [(None, Some(2)), (Some(1), None), (None, None)] {
            assert_eq!(judge(own, theirs, false, 0, false), Verdict::Undecided);
            assert!(refused(judge(own, theirs, false, 0, true)));
            assert_eq!(judge(own, theirs, false, 1, false), Verdict::Accepted);
            assert_eq!(judge(own, theirs, true, 0, true), Verdict::Accepted, "it was flushed");
        }
    }
}
