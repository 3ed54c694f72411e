//! A process tells others that it is at work in a target, so that they spare the pieces which no index names yet, or which
//! it is about to read. Leases only save work. They depend on clocks and on processes that may be stopped, so no backup's
//! success rests on them: `garbage` describes what does.

use std::cell::Cell;
use std::collections::BTreeSet;

use squall_clock::{Mono, Nanos};
use squall_net::Host;

use crate::error::Result;
use crate::names::{LEASES, fresh_session, is_session};
use crate::repository::Repository;
use crate::target::Target;

const RENEWAL_PERIOD: Nanos = Nanos::from_secs(300);
/// A lease whose time is further from now belongs to a process that was killed, or has a wrong clock.
const LIFETIME_SECONDS: u64 = 3_600;
const BACKUP: &str = "backup";
const RESTORE: &str = "restore";

pub(crate) struct Lease {
    pub session: String,
    purpose: &'static str,
    renewed: Cell<Option<Mono>>,
}

/// The leases of a target.
#[derive(Default)]
pub(crate) struct Leases {
    /// The sessions of backups that are under way.
    pub backups: BTreeSet<String>,
    pub has_restore: bool,
    pub expired: BTreeSet<String>,
}

impl Lease {
    pub fn for_backup(host: &impl Host) -> Lease {
        Lease { session: fresh_session(host), purpose: BACKUP, renewed: Cell::new(None) }
    }

    pub fn for_restore(host: &impl Host) -> Lease {
        Lease { purpose: RESTORE, ..Lease::for_backup(host) }
    }

    /// Takes the lease, or renews it if that is due.
    pub async fn hold<H: Host, T: Target>(&self, repository: &Repository<'_, H, T>) -> Result<()> {
        let now = repository.host.now();
        if self.renewed.get().is_some_and(|renewed| now.mono.since(renewed) < RENEWAL_PERIOD) {
            return Ok(());
        }
        self.renewed.set(Some(now.mono));
        repository.put(&self.path(), format!("{} {}", self.purpose, now.unix_seconds()).into()).await
    }

    /// The same for a restore, which may have no right to write.
    pub async fn try_to_hold<H: Host, T: Target>(&self, repository: &Repository<'_, H, T>) {
        let _ = self.hold(repository).await;
    }

    /// A lease that cannot be removed expires.
    pub async fn release<H: Host, T: Target>(&self, repository: &Repository<'_, H, T>) {
        if self.renewed.take().is_some() {
            let _ = repository.remove(&self.path()).await;
        }
    }

    fn path(&self) -> String {
        format!("{LEASES}/{}", self.session)
    }
}

impl Leases {
    pub async fn read<H: Host, T: Target>(repository: &Repository<'_, H, T>) -> Result<Leases> {
        let mut leases = Leases::default();
        for session in repository.list(LEASES, is_session).await?.into_keys() {
            let Some(content) = repository.get(&format!("{LEASES}/{session}")).await? else { continue };
            let content = String::from_utf8_lossy(&content);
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
