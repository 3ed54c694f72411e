//! What will go wrong if nobody acts: certificates that expire, a `maxmemory` that does not fit into the memory limit, a
//! disk that is too small, and a replica that slows writes down.

use super::{Info, Page, duration, mebibytes};

/// The alert rule for Prometheus has the same time.
const EXPIRY_WARNING_SECONDS: u64 = 7 * 86_400;

/// What the process needs without any data, by the sizing rule of `docs/operations.md`.
const BASE_BYTES: u64 = 50_000_000;

/// A disk with less is nearly full, however little data the server has.
const FREE_BYTES_MIN: u64 = 1 << 20;

impl Page {
    pub(super) fn certificates(&mut self, info: Info<'_>) {
        let mut shown = Vec::new();
        for (role, name) in [("server", "server"), ("client", "client"), ("ca", "CA")] {
            let field = info.get(&format!("tls_{role}_cert_expires_in_seconds"));
            let Ok(seconds) = field.parse::<i64>() else { continue };
            let time = duration(seconds.unsigned_abs());
            if seconds <= 0 {
                shown.push(format!("{name} expired"));
                self.fault(format!(
                    "the {name} certificate expired {time} ago, so peers refuse new connections"
                ));
                continue;
            }
            shown.push(format!("{name} valid for {time}"));
            if seconds.unsigned_abs() < EXPIRY_WARNING_SECONDS {
                self.warnings.push(format!("the {name} certificate expires in {time}"));
            }
        }
        if !shown.is_empty() {
            self.line("certificates", &shown.join(", "));
        }
    }

    pub(super) fn disk(&mut self, info: Info<'_>) {
        let Ok(free) = info.get("squall_disk_free_bytes").parse::<u64>() else { return };
        let needed = info.number("squall_disk_needed_bytes");
        self.line(
            "disk",
            &format!("{} free, of which the server may need {}", mebibytes(free), mebibytes(needed)),
        );
        if free < needed.max(FREE_BYTES_MIN) {
            self.warnings.push(format!(
                "the disk has only {} free, and writes stop when it is full: give it three times the size of the data, and {} to spare",
                mebibytes(free),
                mebibytes(FREE_BYTES_MIN)
            ));
        }
    }

    pub(super) fn throttle(&mut self, info: Info<'_>) {
        let replica = info.get("writes_throttled_for");
        if !replica.is_empty() {
            self.warnings.push(format!("writes are slowed down until the replica {replica} has caught up"));
        }
    }

    /// Applies the sizing rule. Whether clients can refill the server in seconds is not known here.
    pub(super) fn sizing(&mut self, info: Info<'_>, has_save_points: bool) {
        let maxmemory = info.number("maxmemory");
        let limit = info.number("squall_memory_limit");
        let replicates = info.get("role") == "slave" || info.number("connected_slaves") > 0;
        // A rewrite of the append-only file is a snapshot too.
        let takes_snapshots = has_save_points || info.get("aof_enabled") == "1";
        let percent = if replicates || takes_snapshots { 225 } else { 125 };
        let fitting = limit.saturating_sub(BASE_BYTES).saturating_mul(100) / percent;
        if limit == 0 || maxmemory <= fitting {
            return;
        }
        let reason = if percent > 125 { "with snapshots or replication " } else { "" };
        self.warnings.push(format!(
            "maxmemory is {}, but {reason}only {} fit into the memory limit of {}: the server may be killed under load",
            mebibytes(maxmemory),
            mebibytes(fitting),
            mebibytes(limit)
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maxmemory_has_to_fit_by_the_sizing_rule() {
        for (limit_mb, more, has_save_points, fits) in [
            (175, "", false, true),
            (174, "", false, false),
            (275, "", true, true),
            (274, "", true, false),
            (274, "aof_enabled:1", false, false),
            (274, "role:slave", false, false),
            (274, "connected_slaves:1", false, false),
            (0, "", true, true),
        ] {
            let info = format!("maxmemory:100000000\nsquall_memory_limit:{}\n{more}", limit_mb * 1_000_000);
            let mut page = Page::default();
            page.sizing(Info(&info), has_save_points);
            assert_eq!(page.warnings.is_empty(), fits, "{info}: {:?}", page.warnings);
        }
    }

    #[test]
    fn a_disk_is_a_warning_before_it_is_full() {
        for (free_mb, needed_mb, warns) in [(200, 200, false), (199, 200, true), (0, 0, true), (2, 0, false)]
        {
            let info = format!(
                "squall_disk_free_bytes:{}\nsquall_disk_needed_bytes:{}\n",
                free_mb << 20,
                needed_mb << 20
            );
            let mut page = Page::default();
            page.disk(Info(&info));
            assert_eq!((page.warnings.len(), page.faults.len()), (usize::from(warns), 0), "{info}");
        }
    }

    #[test]
    fn a_certificate_is_a_warning_before_it_is_a_fault() {
        let info = "tls_server_cert_expires_in_seconds:259200\ntls_client_cert_expires_in_seconds:-7200\n\
                    tls_ca_cert_expires_in_seconds:8640000\n";
        let mut page = Page::default();
        page.certificates(Info(info));
        assert_eq!(
            page.text,
            "certificates   server valid for 3 days, client expired, CA valid for 100 days\n"
        );
        assert_eq!(page.warnings, ["the server certificate expires in 3 days"]);
        assert_eq!(page.faults, ["the client certificate expired 2 h ago, so peers refuse new connections"]);
    }
}
