//! Replicas that are not Squall. Redis and Valkey skip a command of the stream that they do not understand, and acknowledge it
//! all the same. Some values make them end when they load a snapshot. So this server finds out what such a replica is, and
//! sends it only what it understands. `squall_commands::readers` knows what that is.
//!
//! # The normal course
//!
//! 1. The replica sends PSYNC. It gets neither a dataset nor the stream until it has been asked what it is (`question`).
//! 2. A dataset is written in its dialect. If that has a key which the replica cannot load, the transfer is aborted before
//!    the key is sent. The replica keeps its data, and waits for as long as the key is there.
//! 3. The stream is read before the replica gets it (`screen`). At a write that the replica cannot apply, its connection is
//!    closed, and it needs a full sync.
//!
//! A replica therefore always has the data that its offset stands for. WAIT, Sentinel and a later partial sync can rely on it.
//!
//! # A replica that does not answer
//!
//! It is taken for the oldest release that has its handshake, without modules, unless `compatible-with` names it. A doubt
//! about what it has applied would have to outlast restarts and failovers, so it is never sent anything doubtful. The
//! question stays open, and a late answer counts from then on. Otherwise a slow replica could be excluded for good.

mod question;
mod screen;

use std::collections::BTreeMap;

use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::administration::info::InfoFields;
use squall_commands::readers::{Obstacle, Reader, configured_dialect};
use squall_commands::{Engine, Session};
use squall_replication::{DatasetFormat, ReplicaKey, SyncRequest};
use squall_store::rdb::{Dialect, UnreadableKey};

use self::question::Question;
use self::screen::StreamReader;
use super::Replication;
use crate::effect::Effects;

/// How often a replica that waits for a key to go is looked at.
const REVIEW_PERIOD: Nanos = Nanos::from_millis(100);
/// After each further exclusion, a replica waits one second for this many bytes of the dataset. Otherwise a steady flow of
/// writes that it cannot apply would keep this server busy with full syncs.
const PAUSE_BYTES_PER_SECOND: u64 = 10 << 20;
/// So many exclusions are remembered. A client can announce any number of addresses.
const EXCLUSIONS_MAX: usize = 100;
/// An exclusion is shown in INFO for this long after its replica has gone.
const SHOWN_AFTER_LEAVING: Nanos = Nanos::from_secs(60);

#[derive(Default)]
pub(super) struct ForeignReplicas {
    replicas: BTreeMap<ReplicaKey, ForeignReplica>,
    /// The forms that datasets have been chosen in. `DatasetFormat(n)` is at the index `n - 1`, and zero stands for the
    /// dialect of this server's files.
    formats: Vec<Format>,
    exclusions: BTreeMap<Address, Exclusion>,
    next_review: Option<Mono>,
}

struct ForeignReplica {
    /// The address that it has announced, which stays the same when it reconnects.
    address: Address,
    stage: Stage,
    /// The question what it is, until that is answered or has failed.
    question: Option<Box<Question>>,
    /// Whether it has been without the stream on this connection, so that it starts from a dataset.
    needs_dataset: bool,
}

enum Stage {
    /// Its sync waits for the answer to the question.
    Asked,
    /// It is known, and gets no dataset while its exclusion holds.
    Held(Identity),
    /// It may get a dataset, and does not read the stream yet.
    Admitted(Identity),
    Streaming(Identity, Box<StreamReader>),
}

/// What a replica is taken to be.
#[derive(Clone, Copy)]
struct Identity {
    reader: Reader,
    dialect: Dialect,
}

#[derive(Clone, Copy, PartialEq)]
struct Format {
    dialect: Dialect,
    /// Whether a key that needs what the dialect lacks aborts the transfer. Squall reads every key.
    is_foreign: bool,
}

/// Why a replica does not count.
struct Exclusion {
    obstacle: Obstacle,
    /// The next full sync begins no earlier.
    retry_at: Mono,
    /// When the replica was last connected.
    last_seen: Mono,
    /// Whether the replica has had a full sync since, so that only `retry_at` and `last_seen` still matter.
    is_over: bool,
}

impl ForeignReplicas {
    #[inline(always)]
    pub fn next_timeout(&self) -> Option<Mono> {
        self.next_review
    }

    pub fn dialect_of(&self, engine: &Engine, format: DatasetFormat) -> Dialect {
        self.format(format).map_or_else(|| configured_dialect(&engine.config), |format| format.dialect)
    }

    fn format(&self, format: DatasetFormat) -> Option<Format> {
        format.0.checked_sub(1).map(|index| self.formats[index])
    }

    fn number_of(&mut self, format: Format) -> DatasetFormat {
        if !self.formats.contains(&format) {
            self.formats.push(format);
        }
        DatasetFormat(1 + self.formats.iter().position(|known| *known == format).expect("it is there now"))
    }

    fn exclusion_of(&self, address: &Address) -> Option<&Exclusion> {
        self.exclusions.get(address).filter(|exclusion| !exclusion.is_over)
    }

    /// Records why a replica does not count, and returns the text for the log.
    fn exclude(&mut self, engine: &Engine, address: &Address, obstacle: Obstacle) -> String {
        let now = engine.data.now.mono;
        let is_repeated = self.exclusions.contains_key(address);
        let seconds = engine.data.keyspace.memory_bytes() as u64 / PAUSE_BYTES_PER_SECOND;
        let retry_at = if is_repeated { now + Nanos::from_secs(seconds) } else { now };
        if !is_repeated && self.exclusions.len() >= EXCLUSIONS_MAX {
            let oldest = self.exclusions.iter().min_by_key(|(_, exclusion)| exclusion.last_seen);
            let oldest = oldest.map(|(address, _)| address.clone()).expect("there are many");
            self.exclusions.remove(&oldest);
        }
        // The key stays out of the log and INFO, because names such as those of sessions can be secrets.
        let text = format!("database {}: {}", obstacle.db, obstacle.cause);
        self.exclusions
            .insert(address.clone(), Exclusion { obstacle, retry_at, last_seen: now, is_over: false });
        text
    }

    /// Excludes a replica that cannot load the dataset, and returns the reason for the log.
    fn withhold_dataset(&mut self, engine: &Engine, address: &Address, obstacle: Obstacle) -> String {
        let what = self.exclude(engine, address, obstacle);
        format!(
            "it cannot load {what}. It keeps its data, and gets no dataset while that is so. COMPATIBILITY lists the keys"
        )
    }

    /// Adds a field for each replica that does not count.
    pub fn info(&self, now: Mono, fields: &mut InfoFields<'_>) {
        let is_shown = |(address, exclusion): &(&Address, &Exclusion)| {
            let is_connected = self.replicas.values().any(|replica| replica.address == **address);
            !exclusion.is_over && (is_connected || now.since(exclusion.last_seen) < SHOWN_AFTER_LEAVING)
        };
        for (number, (address, exclusion)) in self.exclusions.iter().filter(is_shown).enumerate() {
            let Address { host, port } = address;
            let Obstacle { db, cause, .. } = &exclusion.obstacle;
            let value = format!("ip={host},port={port},state=lacks_key,db={db},cause={cause}");
            fields.add(&format!("excluded_replica{number}"), value);
        }
    }
}

impl Replication {
    /// Prepares for a connection that has sent PSYNC, before the protocol handles that. Returns the request to handle.
    pub(super) fn receive_replica(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        session: &Session,
        request: SyncRequest,
    ) -> SyncRequest {
        let key = ReplicaKey(session.id.0);
        let Some(introduction) = self.primary.introduction(key) else { return request };
        if introduction.can_rewind {
            self.admit_squall(key);
            return request;
        }
        // A tool names neither. It gets the dialect of files, and the stream as it is.
        if introduction.address.port == 0 && introduction.version.is_none() {
            return request;
        }
        self.forget_foreign_replica(engine, effects, key);
        let address = introduction.address.clone();
        let lacks_key = self.foreign.exclusion_of(&address).is_some();
        let question = Some(Box::new(Question::ask(engine, effects, session, introduction)));
        self.primary.set_format(key, None);
        self.primary.set_screened(key, true);
        let replica = ForeignReplica { address, stage: Stage::Asked, question, needs_dataset: false };
        self.foreign.replicas.insert(key, replica);
        match request {
            // The stream would stop at the same write again.
            SyncRequest::Psync(_) if lacks_key => SyncRequest::Psync(None),
            request => request,
        }
    }

    fn admit_squall(&mut self, key: ReplicaKey) {
        let format = self.foreign.number_of(Format { dialect: Dialect::COMMON, is_foreign: false });
        self.primary.set_format(key, Some(format));
        self.primary.set_screened(key, false);
    }

    pub(super) fn forget_foreign_replica(&mut self, engine: &Engine, effects: &mut Effects, key: ReplicaKey) {
        let Some(replica) = self.foreign.replicas.remove(&key) else { return };
        if let Some(question) = replica.question {
            question.close(effects);
        }
        if let Some(exclusion) = self.foreign.exclusions.get_mut(&replica.address) {
            exclusion.last_seen = engine.data.now.mono;
        }
    }

    /// Takes each such replica as far through the stages as it can go now.
    #[inline]
    pub(super) fn advance_foreign_replicas(&mut self, engine: &Engine, effects: &mut Effects) {
        self.foreign.next_review = None;
        let mut next = self.foreign.replicas.keys().next().copied();
        while let Some(key) = next {
            let due = self.advance_foreign_replica(engine, effects, key);
            self.foreign.next_review = self.foreign.next_review.into_iter().chain(due).min();
            next = self.foreign.replicas.range(ReplicaKey(key.0 + 1)..).next().map(|(key, _)| *key);
        }
    }

    /// Returns when the replica has to be looked at again, if no event will say so.
    fn advance_foreign_replica(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        key: ReplicaKey,
    ) -> Option<Mono> {
        let now = engine.data.now.mono;
        loop {
            let replica = self.foreign.replicas.get_mut(&key)?;
            let sent = self.primary.sent_up_to(key);
            replica.needs_dataset |= sent.is_none();
            match &replica.stage {
                Stage::Asked => match replica.question.as_ref().and_then(|question| question.deadline()) {
                    Some(deadline) if deadline > now => return Some(deadline),
                    _ => self.identify(engine, effects, key, Err("it has not answered".to_owned())),
                },
                &Stage::Held(identity) => {
                    if sent.is_none() && self.must_wait(engine, effects, key, identity) {
                        return Some(now + REVIEW_PERIOD);
                    }
                    let format =
                        self.foreign.number_of(Format { dialect: identity.dialect, is_foreign: true });
                    self.primary.set_format(key, Some(format));
                    self.foreign.replicas.get_mut(&key)?.stage = Stage::Admitted(identity);
                }
                &Stage::Admitted(identity) => {
                    // It may have come while the replica waited for the snapshot to begin.
                    if let Some(obstacle) = sent.is_none().then(|| identity.obstacle(engine)).flatten() {
                        let address = replica.address.clone();
                        let reason = self.foreign.withhold_dataset(engine, &address, obstacle);
                        self.primary.disconnect(key, &reason);
                        self.forget_foreign_replica(engine, effects, key);
                        return None;
                    }
                    let reader = StreamReader::starting_at(sent?, self.selected_database(engine));
                    self.foreign.replicas.get_mut(&key)?.stage = Stage::Streaming(identity, Box::new(reader));
                    self.begin_stream(engine, effects, key);
                }
                Stage::Streaming(..) => return self.screen_stream(engine, effects, key).then_some(now),
            }
        }
    }

    /// Whether a full sync of this replica would fail again, or come too soon.
    fn must_wait(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        key: ReplicaKey,
        identity: Identity,
    ) -> bool {
        let address = self.foreign.replicas[&key].address.clone();
        if let Some(obstacle) = identity.obstacle(engine) {
            let is_known =
                self.foreign.exclusion_of(&address).is_some_and(|it| it.obstacle.cause == obstacle.cause);
            if !is_known {
                let reason = self.foreign.withhold_dataset(engine, &address, obstacle);
                effects.warning(format!("replica {address} waits: {reason}"));
            }
            return true;
        }
        let Some(exclusion) = self.foreign.exclusion_of(&address) else { return false };
        let entry = engine.data.keyspace.db(exclusion.obstacle.db).lookup(&exclusion.obstacle.key);
        let is_unreadable =
            entry.is_some_and(|entry| identity.dialect.lacks.first_needed_by(entry).is_some());
        is_unreadable || engine.data.now.mono < exclusion.retry_at
    }

    /// Settles the exclusion of a replica that begins to read the stream.
    fn begin_stream(&mut self, engine: &Engine, effects: &mut Effects, key: ReplicaKey) {
        let replica = &self.foreign.replicas[&key];
        let Some(exclusion) = self.foreign.exclusions.get_mut(&replica.address).filter(|it| !it.is_over)
        else {
            return;
        };
        if replica.needs_dataset {
            exclusion.is_over = true;
            effects.notice(format!("replica {} has all keys again, and counts", replica.address));
        } else {
            self.primary.disconnect(key, "it lacks a write, so it needs a full sync");
            self.forget_foreign_replica(engine, effects, key);
        }
    }

    /// Aborts the running transfer if its snapshot has come to a key that the replicas cannot load. Returns whether it has.
    pub(super) fn abort_unreadable_transfer(&mut self, engine: &Engine, format: DatasetFormat) -> bool {
        let Some(UnreadableKey { db, key, feature }) = engine.data.keyspace.unreadable_key() else {
            return false;
        };
        if !self.foreign.format(format).is_some_and(|format| format.is_foreign) {
            return false;
        }
        for receiver in self.primary.receiving_replicas().collect::<Vec<_>>() {
            let Some(ForeignReplica { address, stage: Stage::Admitted(identity), .. }) =
                self.foreign.replicas.get(&receiver)
            else {
                continue;
            };
            let address = address.clone();
            let obstacle = Obstacle { db: *db, key: key.clone(), cause: identity.reader.cause(*feature) };
            let reason = self.foreign.withhold_dataset(engine, &address, obstacle);
            self.primary.disconnect(receiver, &reason);
        }
        self.primary.abort_transfer("the dataset has a key that another of its receivers cannot load");
        true
    }
}

impl Identity {
    fn known(reader: Reader) -> Identity {
        Identity { reader, dialect: reader.dialect() }
    }

    /// What keeps the replica from loading the dataset, apart from the values of keys.
    fn obstacle(self, engine: &Engine) -> Option<Obstacle> {
        self.reader.obstacles_beside_values(engine).into_iter().next()
    }
}
