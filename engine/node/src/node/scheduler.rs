//! The scheduler of long work. A timer's turn runs one slice of one [`Job`], round robin, so several jobs
//! together pause clients no longer than one does. Work that needs the one snapshot cursor waits for it in a
//! queue.

use std::collections::VecDeque;

use squall_clock::Mono;
use squall_commands::Engine;

use super::subsystems::Subsystems;
use super::timers::{at_once_if, deadlines};
use super::turn::Phase;
use crate::site::{RangeWriter, SitePrimary};

#[derive(Default)]
pub(crate) struct Scheduler {
    /// The index in `Job::ALL` at which the search for a due job begins.
    next: usize,
    /// Whether a job has used this turn's slice. The merge phase of a site then adds no slice of its own.
    pub is_spent: bool,
    cursor_queue: VecDeque<CursorUser>,
}

/// Work that waits for the snapshot cursor. When its turn comes, it checks whether it still needs the cursor.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CursorUser {
    /// A save point, or `BGSAVE SCHEDULE`.
    Save,
    /// The base of the append-only file or of a backup.
    Base,
    /// The copy of a dataset that a sync would replace.
    Copy,
    Replicas,
    /// The dataset that a replica gives back to its primary.
    Gift,
    Sites,
    LogReload,
}

deadlines! { Job(engine, node)
    /// A slice can delete nothing during a script, so it stays due until the script's end. Clients that repeat slow
    /// scripts would otherwise keep all expired keys in memory.
    Expiry: at_once_if(node.cron.is_expiry_due && !engine.scripts.is_suspended()) => node.cron.expire_slice(engine),
    LazyFree: engine.has_lazy_free_work().then_some(node.cron.next_free_slice) => node.cron.free_slice(engine),
    Indexing: at_once_if(engine.data.has_index_work()) => node.index_slice(engine),
    /// Queries, and other commands that take several turns.
    Task: engine.tasks.next_timeout() => {
        node.proxy.send_calls(engine, &mut node.effects);
        if let Some(id) = engine.run_task_slice() {
            node.release_late_reply(engine, id);
        }
    },
    Save: node.persistence.next_slice(engine) => node.persistence.write_slice(engine, &mut node.effects),
    FullSync: node.replication.next_full_sync_slice(engine, || node.scheduler.is_queued(CursorUser::Replicas)) => {
        if node.replication.advance_full_sync(engine, &mut node.effects) {
            node.queue_for_cursor(CursorUser::Replicas);
        }
    },
    Rewind: at_once_if(node.replication.has_rewinds()) => node.replication.advance_rewinds(engine, &mut node.effects),
    /// The two sides of a primary's catch-up.
    Fetch: at_once_if(node.replication.has_fetched()) => node.apply_fetched(engine),
    Gift: at_once_if(node.replication.has_gift_to_send(&node.effects, || node.scheduler.is_queued(CursorUser::Gift))) => {
        if node.replication.advance_gift(engine, &mut node.effects) {
            node.queue_for_cursor(CursorUser::Gift);
        }
    },
    Comparison: at_once_if(node.replication.is_comparing())
        => node.replication.compare_slice(engine, &mut node.persistence, &mut node.effects),
    /// Deletes the keys of slots that this node does not own.
    Purge: at_once_if(node.cluster_state.is_configured() && node.may_purge(engine)) => node.purge_slice(engine),
    Migration: at_once_if(node.cluster_state.is_configured() && node.may_migrate(engine)) => node.migrate_slice(engine),
    Merge: node.site_job(|it| it.has_records) => node.site_slice(|it| it.has_records, |it| it.may_merge = true),
    /// Deletes expired keys at a site.
    SiteExpiry: at_once_if(node.site.as_ref().is_some_and(|site| site.has_expiry_work()) && node.may_change_dataset(engine))
        => {
            if let Some(site) = &mut node.site {
                site.expire_slice(engine);
            }
        },
    SiteFullSync: node.site_job(RangeWriter::wants_sync_slice) => {
        if let Some(site) = &mut node.site {
            for writer in &mut site.writers {
                writer.send_sync_slice(engine, &mut node.effects);
            }
        }
    },
    SiteCheck: node.site_job(|it| it.checks.is_paused) => node.site_slice(|it| it.checks.is_paused, |it| it.checks.is_paused = false),
    /// Replaces the data of slots at this site with that of another site.
    Install: at_once_if(node.site.is_some() && SitePrimary::is_installing(engine) && node.may_change_dataset(engine))
        => {
            if let Some(site) = &mut node.site {
                site.install_slots(engine, &mut node.effects);
            }
        },
}

impl Scheduler {
    fn is_queued(&self, user: CursorUser) -> bool {
        self.cursor_queue.contains(&user)
    }
}

impl Subsystems {
    pub(super) fn run_next_job(&mut self, engine: &mut Engine) {
        let (served, waiting) = Job::ALL.split_at(self.scheduler.next);
        if let Some(job) = waiting.iter().chain(served).find(|job| job.is_due(engine, self)) {
            self.scheduler.next = *job as usize + 1;
            self.scheduler.is_spent = true;
            job.run(engine, self);
        }
    }

    /// The deadline of a job that is due as soon as any range of the site `wants` a slice.
    #[inline(always)]
    fn site_job(&self, wants: impl Fn(&RangeWriter) -> bool) -> Option<Mono> {
        at_once_if(self.site.as_ref()?.writers.iter().any(wants))
    }

    /// Gives the slice to the range that has waited longest. The range uses it in the phases that end the
    /// turn.
    fn site_slice(&mut self, wants: fn(&RangeWriter) -> bool, grant: fn(&mut RangeWriter)) {
        let Some(site) = &mut self.site else { return };
        let newest = site.writers.iter().map(|it| it.last_slice).max().unwrap_or(0);
        if let Some(writer) = site.writers.iter_mut().filter(|it| wants(it)).min_by_key(|it| it.last_slice) {
            writer.last_slice = newest + 1;
            grant(writer);
        }
    }

    pub(super) fn queue_for_cursor(&mut self, user: CursorUser) {
        if !self.scheduler.is_queued(user) {
            self.scheduler.cursor_queue.push_back(user);
        }
        self.due.mark(Phase::Snapshot);
    }

    /// Offers the snapshot cursor to the queued users in order, until one of them begins a snapshot.
    ///
    /// No snapshot begins during a suspended script. It would contain the script's first writes, and a
    /// replica would apply them a second time when they reach the stream.
    pub(super) fn grant_cursor(&mut self, engine: &mut Engine) {
        while !engine.data.keyspace.snapshot_running()
            && !engine.scripts.is_suspended()
            && let Some(user) = self.scheduler.cursor_queue.pop_front()
        {
            let Subsystems { persistence, replication, effects, .. } = self;
            let aux = |engine: &Engine| replication.snapshot_aux(engine);
            match user {
                // The shutdown would only abort this save.
                CursorUser::Save | CursorUser::Copy if self.shutdown.is_some() => {}
                CursorUser::Save => persistence.start_due_saves(engine, effects, aux),
                CursorUser::Copy => persistence.begin_copy(engine, effects, aux),
                CursorUser::Base => {
                    persistence.begin_base(engine, effects, aux);
                    self.due.mark(Phase::Persist);
                }
                CursorUser::Replicas => replication.begin_full_sync(engine, effects),
                CursorUser::Gift => replication.begin_gift_of_dataset(engine, effects),
                CursorUser::Sites => self.begin_site_sync(engine),
                CursorUser::LogReload => self.advance_log_reload(engine),
            }
        }
    }
}
