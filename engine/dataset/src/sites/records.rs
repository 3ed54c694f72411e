//! The records of a site in the replication stream: `SITES RECORD <name> <content> [<site>]`. The primary, its replicas
//! and the reader of the append-only file apply them in the same way.

use bytes::{Bytes, BytesMut};
use squall_resp::{Args, Output, Protocol, Reply};
use squall_site::{Batch, Change, Fit, Rebase, Rebaser, Record, State};
use squall_store::rdb::{LoadOptions, Loader, Loading};

use super::capture::for_each_command;
use super::definitions::DEFINITIONS_DB;
use super::keys::Keys;
use super::list_ids::ListIds;
use super::site::{BesideKeys, DecodedCopy, IncomingCopy, Shared, Site};
use crate::table::{CommandId, DataHandler};
use crate::{Blocking, Caller, DataContext, Dataset, access_clock};

const NO_DATASET: &str = "this server has no dataset of a site";
const UNREADABLE: &str = "what it holds for sites is damaged, or of a newer version";

/// Finds the handler of a request that is sent as [`super::Sending::WithinSite`].
pub type FindLocalCommand = fn(Args<'_>) -> Option<(CommandId, DataHandler)>;

impl Dataset {
    /// Ends the batch that is being written and propagates it, unless a request has written only a part of its own.
    pub fn seal_batch(&mut self) {
        let Some(site) = &self.site else { return };
        if !site.changed.is_empty() {
            self.send_changes();
        }
        if !self.propagation.has_unfinished_request()
            && let Some(batch) = self.site_mut().shared.as_mut().and_then(|shared| shared.state.seal())
        {
            self.propagation.append_record(&[b"SITES", b"RECORD", b"unit", &batch.bytes]);
        }
    }

    pub fn propagate_record(&mut self, record: &Record) {
        let (name, content) = record.to_words();
        let words = [b"SITES", &b"RECORD"[..], name, &content, self.config.site_id.as_bytes()];
        let names_site = matches!(record, Record::Found(_) | Record::FullSyncEnd { .. });
        self.propagation.append_record(&words[..4 + usize::from(names_site)]);
    }

    /// Takes over what came with the keys of another dataset.
    pub fn adopt_site(&mut self, fields: &[Bytes]) -> Result<(), String> {
        if fields.is_empty() && self.config.site_id.is_empty() {
            self.site = None;
            return Ok(());
        }
        let Site { shared, copy, .. } =
            Site::from_fields(fields, self.keyspace.hash_seed()).ok_or(UNREADABLE)?;
        let site = self.site_mut();
        (site.shared, site.copy) = (shared, copy);
        Ok(())
    }

    /// `home` is the site of the primary that has written the record.
    pub fn apply_site_record(
        &mut self,
        record: &Record,
        home: &str,
        find: FindLocalCommand,
    ) -> Result<(), String> {
        // Without the site, changes of keys do not count as this server's writes.
        let mut site = self.site.take().unwrap_or_default();
        let of_primary = Caller { is_primary_link: true, sees_expired: true, ..Caller::default() };
        let (caller, muted) =
            (std::mem::replace(&mut self.caller, of_primary), self.propagation.pause_recording(true));
        let result = self.apply_to(&mut site, record, home, find);
        self.caller = caller;
        self.propagation.resume_recording(muted);
        self.site = Some(site).filter(|_| *record != Record::Leave || !self.config.site_id.is_empty());
        result
    }

    fn apply_to(
        &mut self,
        site: &mut Site,
        record: &Record,
        home: &str,
        find: FindLocalCommand,
    ) -> Result<(), String> {
        match record {
            Record::Found(origin) => {
                let beside = BesideKeys {
                    lists: ListIds::of(&self.keyspace),
                    definitions: self.definitions(),
                    evictions: Default::default(),
                };
                let state = State::new(*origin, self.keyspace.hash_seed());
                site.shared = Some(Shared { state, beside, home: home.to_owned() });
            }
            Record::Upgrade => site.shared.as_mut().ok_or(NO_DATASET)?.state.ledger.is_upgraded = true,
            Record::Batch(batch) => self.merge(site.shared.as_mut().ok_or(NO_DATASET)?, batch, find)?,
            Record::Stable { stable, dropped } => {
                let Shared { state, beside, .. } = site.shared.as_mut().ok_or(NO_DATASET)?;
                if !state.mark_stable(stable, dropped) {
                    return Err("batches are missing that every site should have".to_owned());
                }
                beside.evictions.forget_stable(&state.ledger);
            }
            Record::FullSyncPart(part) => {
                site.copy.parts.push(part.clone());
                self.decode_copy(&mut site.copy)?;
            }
            Record::FullSyncBroken => {
                if let Some(mut decoded) = std::mem::take(&mut site.copy).decoded {
                    self.free_later(decoded.keyspace.flush_all());
                }
            }
            Record::FullSyncEnd { keeps_own, rebase } => {
                self.install_copy(site, *keeps_own, rebase.as_ref(), home, find)?
            }
            Record::Leave => *site = Site::default(),
        }
        Ok(())
    }

    fn merge(&mut self, shared: &mut Shared, batch: &Batch, find: FindLocalCommand) -> Result<(), String> {
        let Shared { state, beside, home } = shared;
        if state.ledger.fit(batch) != Fit::Next {
            return Err("a batch does not follow those that are here".to_owned());
        }
        if batch.effects().any(|it| it.key.db >= self.keyspace.databases() && it.key.db != DEFINITIONS_DB) {
            return Err("a batch writes to a database that does not exist here".to_owned());
        }
        // A site may have begun with another one's backup.
        if !self.config.site_id.is_empty() {
            home.clone_from(&self.config.site_id);
        }
        let is_own = state.ledger.site_of_batch(batch) == home;
        let (mut dirty, mut defines) = (self.dirty, false);
        let keys = &mut Keys { data: self, beside, list_event: "rpush" };
        let missing = keys.find_missing(batch);
        state.merge(batch, keys, |keys, effect| {
            match effect.change {
                _ if keys.follow_eviction(effect, is_own) => {}
                _ if effect.key.db == DEFINITIONS_DB => defines = true,
                Change::WithinSite(commands) if is_own => {
                    keys.data.run_within_site(effect.key.db, commands, find)
                }
                _ if keys.data.dirty != dirty => keys.announce(effect),
                _ => {}
            }
            dirty = keys.data.dirty;
        });
        keys.evict_incomplete(missing, batch, state);
        if defines {
            self.follow_definitions(&beside.definitions);
        }
        Ok(())
    }

    /// Moves consumer groups as the site's primary did. A group may be gone if the batch comes back from another site.
    fn run_within_site(&mut self, db: usize, commands: &[u8], find: FindLocalCommand) {
        let mut discarded = Output::new();
        for_each_command(commands, |args| {
            if let Some((command, run)) = find(args) {
                let reply = Reply::new(&mut discarded, Protocol::Resp2);
                _ = run(&mut DataContext {
                    budget: &squall_store::budget::Budget::unlimited(),
                    data: self,
                    db,
                    args,
                    reply,
                    command,
                    blocking: Blocking::Denied,
                });
            }
        });
    }

    fn decode_copy(&mut self, copy: &mut IncomingCopy) -> Result<(), String> {
        let decoded = copy.decoded.get_or_insert_with(|| {
            let access_clock = access_clock::stored_recency(&self.config, self.now);
            let loader =
                Loader::new(LoadOptions { drop_expired_at: None, verify_checksum: true, access_clock });
            DecodedCopy {
                parts: 0,
                keyspace: self.create_keyspace(),
                loader,
                input: BytesMut::new(),
                loaded: None,
            }
        });
        while let Some(part) = copy.parts.get(decoded.parts).filter(|_| decoded.loaded.is_none()) {
            decoded.parts += 1;
            decoded.input.extend_from_slice(part);
            let fed = decoded.loader.feed(&mut decoded.input, &mut decoded.keyspace);
            if let Loading::Done(loaded) = fed.map_err(|error| error.to_string())? {
                decoded.loaded = Some(loaded);
            }
        }
        Ok(())
    }

    fn install_copy(
        &mut self,
        site: &mut Site,
        keeps_own: bool,
        rebase: Option<&Rebase>,
        home: &str,
        find: FindLocalCommand,
    ) -> Result<(), String> {
        let mut copy = std::mem::take(&mut site.copy);
        self.decode_copy(&mut copy)?;
        let Some(DecodedCopy { keyspace, loaded: Some(loaded), .. }) = copy.decoded else {
            return Err("it is not complete".to_owned());
        };
        let given = Site::from_fields(&loaded.aux.attachments.site, keyspace.hash_seed());
        let mut shared =
            Shared { home: home.to_owned(), ..given.and_then(|site| site.shared).ok_or(UNREADABLE)? };
        let batches = match site.ledger().filter(|_| keeps_own) {
            Some(own) => own
                .batches_for(&shared.state.ledger, rebase)
                .ok_or("it lacks writes that cannot be added to it")?,
            None => Vec::new(),
        };
        let old = self.keyspace.take_keys_of(keyspace);
        self.free_later(old);
        self.dirty += loaded.keys;
        self.note_replaced_keys();
        self.follow_definitions(&shared.beside.definitions);
        let mut rebaser = rebase.map(|rebase| Rebaser::new(rebase, &shared.state));
        let merged = batches.into_iter().try_for_each(|mut batch| {
            if let Some(rebaser) = &mut rebaser {
                let keys = Keys { data: self, beside: &mut shared.beside, list_event: "rpush" };
                batch = rebaser.rebase(&batch, &shared.state, &keys);
            }
            self.merge(&mut shared, &batch, find)
        });
        site.copies += u64::from(site.shared.replace(shared).is_some());
        merged
    }
}
