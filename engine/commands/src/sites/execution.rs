//! Runs commands and records at a server whose dataset belongs to a site.

use squall_clock::UnixMs;
use squall_dataset::table::{DataHandler, Footprint};
use squall_resp::{Args, Output};
use squall_site::{Key, Record, Recovery, SlotRange, VersionVector};
use squall_site_data::{
    ExpirySlice, RecoveryProgress, SiteCommand, SiteData, apply_record, propagate_record,
};

use super::conditions::only_creates;
use super::merge_unit::MergeUnit;
use crate::table::{CommandId, CommandLookup, CommandTable, Row};
use crate::{CommandResult, Engine, Handler, NodeControl, Session, Writer};

impl Engine {
    /// The dataset with its site. The caller has to know that the server is one.
    #[inline]
    pub fn own_site(&mut self) -> SiteData<'_> {
        let site = self.site.as_deref_mut().expect("the dataset belongs to a site");
        SiteData { site, data: &mut self.data }
    }

    #[inline(never)]
    pub(crate) fn run_at_site(
        &mut self,
        row: &'static Row,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
    ) -> CommandResult {
        let is_offered = self.tasks.is_offered;
        let mut own = self.own_site();
        let footprint = match row.command.footprint_finder {
            _ if session.is_primary_link() => Footprint::Nothing,
            Some(find) => find(args).unwrap_or(row.footprint),
            // Until all sites are upgraded, libraries are each site's own.
            None if row.footprint.has_libraries() && !own.site.is_upgraded() => Footprint::Nothing,
            None => row.footprint,
        };
        let only_creates = footprint != Footprint::Nothing && only_creates(&row.full_name, args);
        let request = &SiteCommand {
            command: row.command,
            full_name: &row.full_name,
            footprint,
            db: session.db,
            args,
            only_creates,
            is_offered,
        };
        if !own.admit(request)? {
            if row.command.name == "xread" {
                for found in row.command.find_keys(args).unwrap_or_default() {
                    own.release_entries(Key { db: session.db, name: args.at(found.index) });
                }
            }
            return self.run_handler(row, session, output, args, node);
        }
        let capture = own.begin_write(request)?;
        let libraries = footprint.has_libraries().then(|| self.scripts.libraries.codes_by_name());
        let result = self.run_handler(row, session, output, args, node);
        if let (Some(before), Some(site)) = (libraries, &mut self.site) {
            let is_flush = result.is_ok() && footprint == Footprint::FlushLibraries;
            self.scripts.libraries.send_changes(SiteData { site, data: &mut self.data }, &before, is_flush);
        }
        self.own_site().end_write(request, capture, result.is_ok());
        result
    }

    #[inline(always)]
    pub fn seal_batch(&mut self) {
        if self.site.is_some() {
            self.own_site().seal_batch();
        }
    }

    /// Deletes what had expired at `horizon`, examining about `budget` entries in each database.
    pub fn expire_shared(&mut self, horizon: UnixMs, budget: usize) -> ExpirySlice {
        self.own_site().prepare_eviction();
        let slice = self.own_site().expire_shared(horizon, budget);
        self.deliver_notifications();
        slice
    }

    /// Expires the generations that merges have brought together with living namesakes, and unites living ones. The primary
    /// has to call this in the turn of the merge. Other sites may have dropped the versions of `stable_elsewhere`.
    pub fn resolve_contests(
        &mut self,
        slots: SlotRange,
        stable_elsewhere: &VersionVector,
    ) -> Result<(), String> {
        while self.own_site().has_contests(slots) {
            self.seal_batch();
            if let Some(record) = self.own_site().take_resolutions(slots, stable_elsewhere) {
                self.write_site_record(slots, &record)?;
            }
        }
        Ok(())
    }

    /// Applies a record at the site's primary, and propagates it. A batch with an error changes no key.
    pub fn write_site_record(&mut self, slots: SlotRange, record: &Record) -> Result<(), String> {
        self.write_site_record_in(None, slots, record)
    }

    /// Does what [`Engine::write_site_record`] does, for a record that may have batches of other sites. If the
    /// primary has to answer it with effects of its own, the record and all that follows become a part of `unit`.
    pub fn write_site_record_in(
        &mut self,
        unit: Option<&mut MergeUnit>,
        slots: SlotRange,
        record: &Record,
    ) -> Result<(), String> {
        let mut own = self.own_site();
        for batch in record.batches() {
            own.count_prolonged_keys(slots, batch);
            own.delete_expired_namesakes(slots, batch);
        }
        own.seal_batch();
        let orphans = own.find_orphans(slots, record);
        self.apply_site_record(slots, record, &self.config.clone().site_id)?;
        if let Some(unit) = unit
            && (!orphans.is_empty() || self.own_site().has_contests(slots))
        {
            unit.begin(&mut self.data);
        }
        // The gaps go first, so that no log can end with a late entry and without its gap.
        if !self.data.stream_readers.new_gaps.is_empty()
            && let Some(gaps) = self.own_site().take_new_gaps(slots)
        {
            propagate_record(&mut self.data, slots, &gaps);
        }
        propagate_record(&mut self.data, slots, record);
        if !orphans.is_empty()
            && let Some(adoption) = self.own_site().adopt(slots, orphans)
        {
            return self.write_site_record(slots, &adoption);
        }
        if self.data.has_notifications() {
            self.deliver_notifications();
        }
        Ok(())
    }

    /// Adds a slice of this site's writes to a dataset that has arrived. True once that has begun to replace this one.
    pub fn recover_site(
        &mut self,
        slots: SlotRange,
        recovery: &Recovery,
        progress: &mut RecoveryProgress,
    ) -> Result<bool, String> {
        let Some(record) = self.own_site().recover(slots, (recovery, progress), find_local_command)? else {
            return Ok(false);
        };
        self.write_site_record(slots, &record).map(|()| true)
    }

    /// `home` is the site of the primary that has written the record.
    pub(super) fn apply_site_record(
        &mut self,
        slots: SlotRange,
        record: &Record,
        home: &str,
    ) -> Result<(), String> {
        apply_record(&mut self.data, &mut self.site, slots, record, home, find_local_command)?;
        let Some(site) = &mut self.site else { return Ok(()) };
        if matches!(record, Record::FullSyncEnd { .. } | Record::Import(_)) && site.is_upgraded() {
            let shared = site.shared_libraries().map(|(name, _)| name.to_vec());
            site.changed_libraries =
                shared.chain(self.scripts.libraries.codes_by_name().into_keys()).collect();
        }
        self.scripts.libraries.follow(site);
        Ok(())
    }

    /// Gives a message of another site to the subscribers of this server and of its replicas.
    pub fn publish_from_site(&mut self, channel: &[u8], message: &[u8]) {
        self.publish(channel, message);
        if self.config.cluster_enabled {
            // The cluster bus takes it to the replicas.
            return;
        }
        let is_held = self.may_change(Writer::Stream).is_err();
        let propagation = &mut self.data.propagation;
        propagation.set_muted(is_held);
        propagation.replace_for_replicas(&[b"PUBLISH", channel, message]);
        propagation.finish_request();
    }
}

fn find_local_command(args: Args<'_>) -> Option<(CommandId, DataHandler)> {
    let CommandLookup::Row(row) = CommandTable::shared().find(args) else { return None };
    let Handler::Data(run) = row.command.handler else { return None };
    (row.footprint == Footprint::StreamClients && row.command.accepts(args.len())).then_some((row.id, run))
}
