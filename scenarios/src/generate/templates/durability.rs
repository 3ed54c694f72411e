//! A template about durability: power losses and crashes, with disks that are slow, fail or are full.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::Setting;
use squall_sim::random::{below, chance};
use squall_sim::{DiskFault, DiskOp, Size, Span, TornTail, Workload, WorkloadKind};

use super::{Draft, appending_clients, client_group, coin_flip, large_values, text};
use crate::generate::faults::steps::{crash, disk, power_loss, step};
use crate::generate::swarm::{pick, promote_and_repoint};

/// Limits the number of crashes and power losses.
const ENDS_MAX: u64 = 4;

/// The primary repeatedly loses power or crashes, and no other node takes over. Afterwards it has all writes that its
/// fsync policy guarantees. In some families its log is rewritten meanwhile.
pub(super) fn power_losses(
    family: &mut ChaCha8Rng,
    variant: &mut ChaCha8Rng,
    names: &[String],
    lasting: Span,
) -> Draft {
    let primary = &names[0];
    let loses_power = chance(family, 0.7);
    let policy = *pick(
        family,
        if loses_power { &["always", "always", "everysec", "no"] } else { &["always", "everysec"] },
    );
    let rewritten = coin_flip(family).then(|| Setting::Text("2kb".to_owned()));
    let server = vec![
        ("appendonly", Some(Setting::Flag(true))),
        ("appendfsync", text(policy)),
        ("no-appendfsync-on-rewrite", None),
        ("auto-aof-rewrite-min-size", rewritten),
        // After a power loss, any damage behind the last intact record is truncated.
        ("aof-load-corrupt-tail-max-size", Some(Setting::Number(1 << 20))),
        // A primary that waits for replicas would acknowledge few writes.
        ("min-replicas-to-write", None),
    ];
    let pairs = Workload {
        rate: 60.0,
        keys: 4,
        value: Size(0),
        ..Workload::on_nodes(WorkloadKind::Transactions, names.to_vec(), 500)
    };
    let clients = vec![
        client_group("w", 4, appending_clients(names, *pick(family, &[0.2, 20.0, 60.0]), 500)),
        client_group("p", 2, pairs),
        client_group("v", 1, large_values(names, 2.0, 4, *pick(family, &[500, 40_000]))),
    ];
    let torn_tail = *pick(
        family,
        &[
            TornTail::Lost,
            TornTail::Lost,
            TornTail::Any,
            TornTail::Prefix,
            TornTail::Garbage,
            TornTail::Holes,
        ],
    );
    let latency = Some(Span::from_millis(*pick(family, &[1, 4, 40])));
    let usual = DiskFault { latency, torn_tail, ..DiskFault::default() };
    let mut faults = vec![step(0, lasting.0.as_millis(), disk(primary, usual))];
    let ends = 1 + below(variant, ENDS_MAX);
    let interval_ms = lasting.0.as_millis() / (ends + 1);
    for number in 1..=ends {
        let ends_at = number * interval_ms + below(variant, interval_ms / 2);
        if coin_flip(variant) {
            let error = error(variant, policy, torn_tail);
            // The error lasts until just after the process has ended. A disk that fills up needs longer to take effect.
            let error_at = ends_at.saturating_sub(if error.capacity.is_some() { 1_500 } else { 100 });
            faults.push(step(error_at, ends_at + 50 - error_at, disk(primary, error)));
        }
        let end = if loses_power { power_loss(primary) } else { crash(primary) };
        faults.push(step(ends_at, 100 + below(variant, 500), end));
    }
    let mut operator = Vec::new();
    promote_and_repoint(
        &mut operator,
        Span::from_millis(lasting.0.as_millis() + 500),
        primary,
        names.iter().collect(),
    );
    Draft { server, clients, faults, operator, ..Draft::default() }
}

/// The disk fault right before the process ends.
fn error(rng: &mut ChaCha8Rng, policy: &str, torn_tail: TornTail) -> DiskFault {
    let healthy = DiskFault { torn_tail, ..DiskFault::default() };
    match below(rng, 3) {
        0 => DiskFault { fails: vec![DiskOp::Sync], ..healthy },
        1 => DiskFault { fails: vec![DiskOp::Append], short_writes: true, ..healthy },
        // A server with `appendfsync always` exits if its disk is full.
        _ if policy == "always" => DiskFault { fails: vec![DiskOp::Sync], ..healthy },
        _ => DiskFault { capacity: Some(Size(below(rng, 32 << 10))), ..healthy },
    }
}
