//! Migrations whose other end is a node of Redis or Valkey. The server translates their protocols into the
//! messages of `protocol`, so the states are the same. The differences are who begins, and who tries again:
//!
//! | other end | connects | after a failure |
//! | --- | --- | --- |
//! | Redis 8.4 | the target | the target begins again |
//! | Valkey 9 | the source | the migration has failed |

use squall_clock::Now;

use super::import::AfterDeletion;
use super::{Job, JobState, MigrationLink, MigrationMessage};
use crate::admin::OrderResult;
use crate::cluster::Cluster;
use crate::slots::SlotSet;
use crate::{BusSecret, JobId, NodeId};

/// How a node moves whole slots, as far as its bus messages tell.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MigrationProtocol {
    Squall,
    Redis(BusSecret),
    Valkey,
    /// An older server, or one that this node has not heard yet.
    Unknown,
}

impl Cluster {
    /// Begins an export over a connection that the target has opened, as Redis does. The server has to report
    /// the target's ACCEPTED next.
    pub fn export_over(
        &mut self,
        link: MigrationLink,
        job: JobId,
        target: NodeId,
        slots: SlotSet,
        now: Now,
    ) -> OrderResult {
        self.now = now;
        self.check_export(&slots, target)?;
        let migrations = &self.migrations;
        if migrations.exports.contains_key(&job) || migrations.imports.contains_key(&job) {
            return Err("ERR Another migration has this id".into());
        }
        self.migrations.history.forget(job);
        self.migrations.links.insert(link, Some(job));
        self.begin_export(job, slots, target, Some(link));
        Ok(())
    }

    /// Reports that the connection has ended for this reason. `is_final` says that another attempt would fail
    /// too.
    pub fn migration_failed(&mut self, link: MigrationLink, reason: &str, is_final: bool, now: Now) {
        self.now = now;
        match self.migrations.job_of(link) {
            Some(Job::Export(name)) => self.abort_attempt(name, reason),
            Some(Job::Import(name)) => {
                let import = &self.migrations.imports[&name];
                if !import.has_keys() {
                    self.handle_import_reply(name, link, MigrationMessage::Refused(reason.to_owned()));
                } else if !import.pauses_requests() {
                    let then =
                        if is_final { AfterDeletion::End(JobState::Failed) } else { AfterDeletion::Retry };
                    self.drop_copy(name, then, reason);
                }
            }
            None => {}
        }
        self.migration_closed(link, now);
    }
}
