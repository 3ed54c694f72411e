//! The dataset of a site: the glue between the keyspace and the CRDTs of [`squall_site`].
//!
//! Commands run as on a plain server. This crate turns what they did into effects, which replicas, the
//! append-only file and the other sites get in place of the commands. It also applies the effects of other
//! sites to the keyspace. `squall-site` decides how effects merge and when they are sent.
//! `engine/site/README.md` describes the whole protocol.
//!
//! # Terms
//!
//! [`squall_site`] defines writer, effect, edit, batch, version vector, stable, fork, tentative expiry,
//! generation, namesake and contest. This crate adds the following terms, and its examples call the sites
//! fra, nyc and sgp.
//!
//! | term | meaning |
//! | --- | --- |
//! | range | slots that replicate as one dataset. Outside a cluster, one range has all slots |
//! | element | the unit that merges: a string, a field, a member, or an entry of a list or a stream |
//! | footprint | what a command may change, as its row in the command table declares |
//! | author | the writer of an effect. Its *causal context* is the set of batches that it had seen |
//! | open batch | the batch that collects the effects of the current turn, until it is *sealed* |
//! | record | an entry of the replication stream: a batch, or another change of a range's state |
//! | step | an increment or a set bit, which commutes with other steps |
//! | definition | a search index, an alias, a dictionary or a library of functions |
//! | horizon | a time that the clocks of all other sites had reached when they sent what is here |
//! | cache | a site with `maxmemory` and an eviction policy |
//! | copy | the dataset of another site, which a full sync loads beside the live one |
//! | slice | a bounded part of a long job, after which clients are served again |
//! | upgraded | said of a dataset whose sites all know at least the second protocol |
//!
//! # A write
//!
//! 1. [`SiteData::admit`] selects the range of the command's keys, and refuses what sites cannot merge.
//! 2. [`SiteData::begin_write`] remembers as much of the keys as the footprint requires.
//! 3. The handler changes the keyspace, and the dataset's observer notes which keys it has changed.
//! 4. [`SiteData::end_write`] compares the two states, and adds effects to the open batch. If no finer effect
//!    describes a change, the key is sent whole: as a delete, followed by its new content.
//! 5. At the end of the turn, [`SiteData::seal_batch`] puts the batch into the log and the replication
//!    stream.
//!
//! # A merge
//!
//! 1. A batch of another site waits in `squall-site` until its causal context has arrived.
//! 2. The primary seals its open batch, and passes the other one to [`apply_record`]. The versions decide
//!    what each key shows now, and change the keyspace accordingly. Clients are notified as for a local
//!    write.
//! 3. [`propagate_record`] hands the record to the replicas and the append-only file, which apply it in the
//!    same way.
//! 4. In the same turn, the primary writes the effects that the merge calls for: [`SiteData::adopt`] adds
//!    orphaned members again, and [`SiteData::take_resolutions`] resolves contests.
//!
//! # An expiry
//!
//! 1. A key is hidden as soon as its time has come by the local clock.
//! 2. The key stays stored until the horizon has passed that time, because another site may have prolonged
//!    it.
//! 3. [`SiteData::expire_shared`] deletes the key, and writes a tentative expiry with a checkpoint of its
//!    value. A write that needs the name does so earlier, and so does a site that is short of memory.
//! 4. Usually the expiry becomes stable, and the checkpoint is freed. If a concurrent longer time arrives
//!    first, every site restores the checkpoint and replays the key's effects without the expiry.
//!
//! # A reconciliation
//!
//! 1. A site that cannot catch up from the logs of the others takes a copy, while its clients go on with the
//!    live dataset.
//! 2. [`SiteData::recover`] adds the site's own writes to the copy, in slices. It merges their batches if the
//!    copy still has the versions of all concurrent writes. Otherwise it reconciles: it rebases the batches,
//!    or compares the two datasets key by key if the batches have left the log.
//! 3. A reconciliation can lose writes. [`Losses`] counts their keys, and the losing values go to a file.
//! 4. The copy replaces the live dataset.
//!
//! # Modules
//!
//! | subject | modules |
//! | --- | --- |
//! | the state beside the keys | `site`, `stored` (its form in snapshots), `list_ids`, `sorted_ids` |
//! | writes | `refusals`, `capture`, `author`, `births`, `elements`, `definitions` |
//! | effects by type | `numbers`, `patches`, `deletes`, `list_effects`, `stream_effects`, `edits` |
//! | merges | `records`, `keys`, `orphans`, `contests`, `settled_entries`, `stream_gaps` |
//! | expiry and eviction | `expiry`, `field_expiry`, `expired_keys`, `pacing`, `checkpoints`, `eviction` |
//! | full syncs | `copy`, `recovery`, `reconciliation` |
//! | lost writes | `losses`, `prolonged_keys` |
//! | inspection | `check` (SITES CHECK), `values` (SITES VALUES), `invariants` (for tests) |
#![forbid(unsafe_code)]

mod author;
mod births;
mod capture;
mod check;
mod checkpoints;
mod contests;
mod copy;
mod definitions;
mod deletes;
mod edits;
mod elements;
mod eviction;
mod expired_keys;
mod expiry;
mod field_expiry;
mod invariants;
mod keys;
mod list_effects;
mod list_ids;
mod losses;
mod numbers;
mod orphans;
mod pacing;
mod patches;
mod prolonged_keys;
mod reconciliation;
mod records;
mod recovery;
mod refusals;
mod settled_entries;
mod site;
mod sorted_ids;
mod stored;
mod stream_effects;
mod stream_gaps;
mod values;

pub use capture::SiteCommand;
pub use check::{SlotScan, different_keys};
pub use expiry::ExpirySlice;
pub use invariants::{Histories, ObservedKeys};
pub use losses::{LOST_NAMES_BYTES, LOST_VALUES_BYTES_MAX, Losses};
pub use records::{adopt_site, apply_record, parse_record, propagate_record, record_name};
pub use recovery::RecoveryProgress;
pub use site::{Site, SiteData, SiteRange, site_slot};
pub use stream_gaps::{adopt_gaps, encode_gaps};
