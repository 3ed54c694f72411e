//! Runs commands and records at a server whose dataset belongs to a site.

use squall_clock::UnixMs;
use squall_dataset::sites::{RecoveryProgress, Sending, SiteCommand, repeat_late_writes, run_at_site};
use squall_dataset::table::DataHandler;
use squall_resp::{Args, Output};
use squall_site::{Record, Recovery, SlotRange};

use crate::table::{CommandId, CommandLookup, CommandTable, Row};
use crate::{CommandResult, Dataset, Engine, Handler, NodeControl, Session, Writer};

impl AsMut<Dataset> for Engine {
    fn as_mut(&mut self) -> &mut Dataset {
        &mut self.data
    }
}

impl Engine {
    #[inline(never)]
    pub(crate) fn run_at_site(
        &mut self,
        row: &'static Row,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
    ) -> CommandResult {
        let sending = match row.sending {
            _ if session.is_primary_link() => Sending::NotAtAll,
            // Until all sites are upgraded, libraries are each site's own.
            Sending::Libraries if !self.data.is_upgraded_site() => Sending::NotAtAll,
            sending => sending,
        };
        let request =
            SiteCommand { command: row.command, full_name: &row.full_name, sending, db: session.db, args };
        if sending != Sending::Libraries {
            return run_at_site(self, request, |engine| engine.run_handler(row, session, output, args, node));
        }
        run_at_site(self, request, |engine| {
            let (before, result) = (
                engine.scripts.libraries.codes_by_name(),
                engine.run_handler(row, session, output, args, node),
            );
            engine.send_libraries(&before, result.is_ok() && row.command.name == "flush");
            result
        })
    }

    /// Deletes what had expired at `horizon`, examining about `budget` entries in each database.
    pub fn expire_shared(&mut self, horizon: UnixMs, budget: usize) {
        self.data.prepare_eviction();
        self.data.expire_shared(horizon, budget);
        self.deliver_notifications();
    }

    /// Applies a record at the site's primary, and propagates it. After an error the keys are as they were.
    pub fn write_site_record(&mut self, slots: SlotRange, record: &Record) -> Result<(), String> {
        for batch in record.batches() {
            self.data.keep_prolonged_keys(slots, batch);
            self.data.delete_expired_namesakes(slots, batch);
        }
        self.data.seal_batch();
        let orphans = self.data.find_orphans(slots, record);
        let late = self.data.late_batches(slots, record);
        self.apply_site_record(slots, record, &self.config.clone().site_id)?;
        self.data.propagate_record(slots, record);
        repeat_late_writes(self, slots, late, |engine, record| engine.write_site_record(slots, record))?;
        if !orphans.is_empty()
            && let Some(adoption) = self.data.adopt(slots, orphans)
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
        let Some(record) = self.data.recover(slots, (recovery, progress), find_local_command)? else {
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
        self.data.apply_site_record(slots, record, home, find_local_command)?;
        if matches!(record, Record::FullSyncEnd { .. } | Record::Import(_)) && self.data.is_upgraded_site() {
            let shared = self.data.shared_libraries().map(|(name, _)| name.to_vec());
            self.data.changed_libraries =
                shared.chain(self.scripts.libraries.codes_by_name().into_keys()).collect();
        }
        self.follow_libraries();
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
    (row.sending == Sending::WithinSite && row.command.accepts(args.len())).then_some((row.id, run))
}
