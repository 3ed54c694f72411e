//! A process tells others that it is at work in a target, so that they spare the pieces which no index names yet, or which
//! it is about to read. Leases only save work. They depend on clocks and on processes that may be stopped, so no backup's
//! success rests on them: `garbage` describes what does. So a lease that cannot be written or removed is no error, and no
//! work waits for one.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::pin::pin;

use futures_util::future::{Either, LocalBoxFuture, select};
use futures_util::{StreamExt, stream};
use squall_clock::{Mono, Nanos};

use crate::catalog::names_in;
use crate::error::{Result, StorageFault};
use crate::host::DynHost;
use crate::names::{LEASES, UNFINISHED, fresh_session, is_session_or_unfinished};
use crate::repository::{REQUESTS_AT_A_TIME, Repository};

const RENEWAL_PERIOD: Nanos = Nanos::from_secs(300);
/// A lease whose time differs from now by more than this belongs to a process that was killed, or has a wrong
/// clock. It spans many renewals, so that a few failed ones do no harm.
const LIFETIME_SECONDS: u64 = 3_600;
/// The time that a process spends on tidying up after its work. A lease that stays behind keeps collectors waiting for a
/// whole lifetime.
const PATIENCE: Nanos = Nanos::from_secs(1);
const BACKUP: &str = "backup";
const RESTORE: &str = "restore";

pub(crate) struct Lease {
    pub session: String,
    purpose: &'static str,
    /// When the last request was sent that the store has answered.
    renewed: Cell<Option<Mono>>,
}

/// The leases of a target.
#[derive(Default)]
pub(crate) struct Leases {
    /// The sessions of backups that are under way.
    pub backups: BTreeSet<String>,
    pub has_restore: bool,
    /// The objects that protect nothing any more.
    pub expired: BTreeSet<String>,
}

impl Lease {
    pub fn for_backup(host: &dyn DynHost) -> Lease {
        Lease { session: fresh_session(host), purpose: BACKUP, renewed: Cell::new(None) }
    }

    pub fn for_restore(host: &dyn DynHost) -> Lease {
        Lease { purpose: RESTORE, ..Lease::for_backup(host) }
    }

    /// Does `work`, and beside it takes the lease and renews it whenever that is due.
    pub async fn hold_during<R>(
        &self,
        repository: &Repository<'_>,
        mut work: LocalBoxFuture<'_, Result<R>>,
    ) -> Result<R> {
        let host = repository.host;
        loop {
            if let Some(renewed) = self.renewed.get() {
                let is_due = pin!(host.sleep_until(renewed + RENEWAL_PERIOD));
                if let Either::Right((result, _)) = select(is_due, &mut work).await {
                    return result;
                }
            }
            let deadline = host.now().mono + PATIENCE;
            let renewal = pin!(self.renew(repository));
            if let Either::Right((result, renewal)) = select(renewal, &mut work).await {
                // The work has ended before the store has accepted the lease. Successful work takes many round
                // trips, so such a store does not answer, and waiting is useless. But work can fail sooner than a
                // healthy store answers. It then waits briefly, so that the lease can be released.
                if result.is_err() {
                    select(renewal, pin!(host.sleep_until(deadline))).await;
                }
                return result;
            }
        }
    }

    /// Holds the lease during a whole restore, and then releases it.
    pub async fn protect<R>(
        &self,
        repository: &Repository<'_>,
        restore: LocalBoxFuture<'_, Result<R>>,
    ) -> Result<R> {
        // The lease must not create a target whose name was mistyped.
        if names_in(repository).await?.is_empty() {
            return restore.await;
        }
        let result = self.hold_during(repository, restore).await;
        self.release(repository).await;
        result
    }

    async fn renew(&self, repository: &Repository<'_>) {
        let now = repository.host.now();
        let content = format!("{} {}", self.purpose, now.unix_seconds());
        // A request that has failed may have taken effect, so it is released like any other.
        let _ = repository.put(&self.path(), content.into()).await;
        self.renewed.set(Some(now.mono));
    }

    /// A store that has never answered is not asked again. A lease that is not removed expires.
    pub async fn release(&self, repository: &Repository<'_>) {
        if self.renewed.take().is_some() {
            repository.best_effort(PATIENCE, repository.remove(&self.path())).await;
        }
    }

    fn path(&self) -> String {
        format!("{LEASES}/{}", self.session)
    }
}

impl Leases {
    pub async fn read(repository: &Repository<'_>) -> Result<Leases> {
        let mut leases = Leases::default();
        let mut sessions = Vec::new();
        for name in repository.list(LEASES, is_session_or_unfinished).await?.into_keys() {
            // A half-written lease may be removed. If its process lives, `Folder::put` writes it again.
            if name.ends_with(UNFINISHED) {
                leases.expired.insert(name);
            } else {
                sessions.push(name);
            }
        }
        let reads = stream::iter(sessions)
            .map(async |session| (repository.get(&format!("{LEASES}/{session}")).await, session));
        let mut reads = reads.buffered(REQUESTS_AT_A_TIME);
        while let Some((content, session)) = reads.next().await {
            // A bucket archives only old objects, so this lease has long expired.
            if content.as_ref().is_err_and(|error| error.is(StorageFault::Archived)) {
                leases.expired.insert(session);
                continue;
            }
            let Some(content) = content? else { continue };
            let content = String::from_utf8_lossy(&content);
            // An object with other content is not Squall's, so it is neither obeyed nor removed.
            let Some((purpose @ (BACKUP | RESTORE), time)) = content.split_once(' ') else { continue };
            let Ok(time) = time.parse::<u64>() else { continue };
            if repository.host.now().unix_seconds().abs_diff(time) > LIFETIME_SECONDS {
                leases.expired.insert(session);
            } else if purpose == RESTORE {
                leases.has_restore = true;
            } else {
                leases.backups.insert(session);
            }
        }
        Ok(leases)
    }
}
