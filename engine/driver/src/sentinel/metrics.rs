//! The metrics of a sentinel. Names that begin with `redis_` are those of redis_exporter, with its labels.
//!
//! redis_exporter labels a primary's metrics with its address too, so their series end at each failover, and the timer of
//! an alert would start again. Squall's own metrics have only the primary's name.

use squall_clock::Now;
use squall_net::CertificateExpiry;
use squall_node::metrics::Kind::{Counter, Gauge};
use squall_node::metrics::{Exposition, Kind, expose_certificates};
use squall_node::{Config, REDIS_VERSION, SQUALL_VERSION};
use squall_sentinel::{Figures, PrimaryFigures};

/// The name, the kind and the help of a metric, and how to find its value.
type Metric<Of> = (&'static str, Kind, &'static str, fn(&Of) -> u64);

const OF_SENTINEL: &[Metric<Figures>] = &[
    ("redis_up", Gauge, "Whether the sentinel answers.", |_| 1),
    ("redis_uptime_in_seconds", Gauge, "For how long it has run.", |it| it.uptime.as_secs()),
    ("redis_start_time_seconds", Gauge, "When it was started.", |it| it.started_at),
    ("redis_connected_clients", Gauge, "Its clients, including other sentinels.", |it| it.clients as u64),
    ("redis_connections_received_total", Counter, "Connections of clients.", |it| it.accepted_connections),
    ("redis_commands_processed_total", Counter, "Commands of clients.", |it| it.commands),
    ("redis_sentinel_masters", Gauge, "The primaries that it watches.", |it| it.primaries.len() as u64),
    ("redis_sentinel_tilt", Gauge, "Whether it is in TILT mode, and takes no action.", |it| {
        it.is_tilted.into()
    }),
    ("redis_sentinel_running_scripts", Gauge, "Scripts that run.", |it| it.running_scripts as u64),
    ("redis_sentinel_scripts_queue_length", Gauge, "Scripts that run or wait.", |it| {
        it.queued_scripts as u64
    }),
    ("squall_sentinel_current_epoch", Gauge, "The latest epoch that it knows.", |it| it.epoch),
    (
        "squall_sentinel_config_saved",
        Gauge,
        "Whether its file is up to date. Votes wait while it is not.",
        |it| it.is_saved.into(),
    ),
];

const BY_NAME_AND_ADDRESS: &[Metric<PrimaryFigures>] = &[
    ("redis_sentinel_master_slaves", Gauge, "The known replicas of a primary.", |it| it.replicas as u64),
    ("redis_sentinel_master_ok_slaves", Gauge, "The replicas that answer.", |it| it.usable_replicas as u64),
    ("redis_sentinel_master_sentinels", Gauge, "The known sentinels, including this one.", |it| {
        it.quorum.known as u64
    }),
    ("redis_sentinel_master_ok_sentinels", Gauge, "The sentinels that answer.", |it| it.quorum.usable as u64),
    ("redis_sentinel_master_setting_ckquorum", Gauge, "The configured quorum.", |it| it.quorum.needed as u64),
    ("redis_sentinel_master_config_epoch", Gauge, "The epoch of the last failover.", |it| it.config_epoch),
];

const BY_NAME: &[Metric<PrimaryFigures>] = &[
    ("squall_sentinel_primary_down", Gauge, "Whether this sentinel finds the primary down.", |it| {
        it.is_down.into()
    }),
    (
        "squall_sentinel_primary_objectively_down",
        Gauge,
        "Whether a quorum agrees that the primary is down.",
        |it| it.is_objectively_down.into(),
    ),
    ("squall_sentinel_has_quorum", Gauge, "Whether enough sentinels answer to agree on a failure.", |it| {
        it.quorum.is_reached().into()
    }),
    ("squall_sentinel_has_majority", Gauge, "Whether enough sentinels answer to elect a leader.", |it| {
        it.quorum.has_majority().into()
    }),
    (
        "squall_sentinel_promotable_replicas",
        Gauge,
        "The replicas that a failover could promote without an operator.",
        |it| it.promotable_replicas as u64,
    ),
    (
        "squall_sentinel_failover_in_progress",
        Gauge,
        "Whether this sentinel stands for election or leads a failover.",
        |it| it.is_failing_over.into(),
    ),
    (
        "squall_sentinel_failovers_total",
        Counter,
        "How often this sentinel has switched to another primary.",
        |it| it.failovers,
    ),
];

/// The page for Prometheus.
pub(super) fn expose(
    figures: &Figures,
    config: &Config,
    expiry: Option<CertificateExpiry>,
    now: Now,
) -> String {
    let mut page = Exposition::default();
    for &(name, kind, help, value_of) in OF_SENTINEL {
        page.family(name, kind, help).sample(&[], value_of(figures));
    }
    let instance = [
        ("redis_mode", "sentinel"),
        ("redis_version", REDIS_VERSION),
        ("run_id", figures.id.as_str()),
        ("squall_version", SQUALL_VERSION),
    ];
    page.family("redis_instance_info", Gauge, "What this process is.").sample(&instance, 1);
    page.family("redis_max_clients", Gauge, "The directive maxclients.").sample(&[], config.maxclients);
    if let Some(expiry) = expiry {
        let roles = [("server", Some(expiry.server)), ("client", expiry.client), ("ca", expiry.authority)];
        let seconds_until = |at: i64| at.saturating_sub_unsigned(now.unix_seconds());
        expose_certificates(roles.map(|(role, at)| (role, at.map(seconds_until))), &mut page);
    }
    expose_primaries(&figures.primaries, &mut page);
    page.into_text()
}

fn expose_primaries(primaries: &[PrimaryFigures], page: &mut Exposition) {
    let mut family =
        page.family("redis_sentinel_master_status", Gauge, "Whether the status of a primary is ok.");
    for primary in primaries {
        let address = primary.address.to_string();
        let labels = [
            ("master_name", primary.name.as_str()),
            ("master_address", &address),
            ("master_status", primary.status),
        ];
        family.sample(&labels, u8::from(primary.status == "ok"));
    }
    for &(name, kind, help, value_of) in BY_NAME_AND_ADDRESS {
        let mut family = page.family(name, kind, help);
        for primary in primaries {
            let address = primary.address.to_string();
            family.sample(&[("master_name", &primary.name), ("master_address", &address)], value_of(primary));
        }
    }
    for &(name, kind, help, value_of) in BY_NAME {
        let mut family = page.family(name, kind, help);
        for primary in primaries {
            family.sample(&[("master_name", &primary.name)], value_of(primary));
        }
    }
    let help = "Conflicts that only an operator can end. A kind without any has no sample.";
    let mut family = page.family("squall_sentinel_conflicts", Gauge, help);
    for primary in primaries {
        for (kind, count) in &primary.conflicts {
            family.sample(&[("master_name", &primary.name), ("kind", kind)], count);
        }
    }
}
