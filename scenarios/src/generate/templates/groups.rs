//! Templates for groups. Each brings about the situation in which one rule of the protocol decides whether a write is
//! lost or a read is wrong. The first member leads at the beginning, because it founds the group.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{ClientGroup, Setting};
use squall_sim::random::{below, seeded_rng};
use squall_sim::{Fault, FaultStep, Latency, LinkChange, Size, Span, Workload, WorkloadKind};

use super::{Draft, Template, client_group, coin_flip, text};
use crate::generate::faults::steps::{crash, partition, send_once, slow_disk, step};
use crate::generate::swarm::{family_of, pick};

const TEMPLATES: [Template; 6] = [
    lost_data,
    reads_of_the_past,
    longest_log,
    forgotten_votes,
    removals_without_a_majority,
    replicas_on_the_losing_side,
];
/// Each template is used by one of this many families.
const FAMILIES_EACH: u64 = 10;
/// `group-timeout` in all templates.
const TIMEOUT_MS: u64 = 400;

/// The draft for this seed, if its family uses a template; the variant decides the details.
pub(in super::super) fn draw(seed: u64, names: &[String], lasting: &mut Span) -> Option<Draft> {
    let mut family = seeded_rng(family_of(seed), "group ordeal", 0);
    let mut variant = seeded_rng(seed, "group ordeal's course", 0);
    let draft = TEMPLATES.get(below(&mut family, FAMILIES_EACH) as usize)?;
    *lasting = Span::from_millis(LASTING_MS);
    Some(draft(&mut family, &mut variant, names, *lasting))
}

/// The members besides the first primary, in any order: one of them, and the rest.
fn others(rng: &mut ChaCha8Rng, names: &[String]) -> (String, Vec<String>) {
    let mut others = names[1..].to_vec();
    let one = others.remove(below(rng, others.len() as u64) as usize);
    (one, others)
}

fn apart(at_ms: u64, lasting_ms: u64, left: &[String], right: &[String]) -> FaultStep {
    step(at_ms, lasting_ms, partition(left, right))
}

fn slow(at_ms: u64, lasting_ms: u64, from: &[String], to: &[String], latency_ms: u64) -> FaultStep {
    let latency = Some(Latency::Fixed(Span::from_millis(latency_ms)));
    let change = LinkChange { latency, ..LinkChange::default() };
    step(at_ms, lasting_ms, Fault::Link { from: from.to_vec(), to: to.to_vec(), change })
}

fn persistence(appendfsync: &str) -> Vec<(&'static str, Option<Setting>)> {
    vec![
        ("group-timeout", Some(Setting::Number(TIMEOUT_MS as i64))),
        ("appendonly", Some(Setting::Flag(true))),
        ("appendfsync", text(appendfsync)),
    ]
}

/// Appends of one length, so that two histories that differ can still fit together.
const VALUE_BYTES: u64 = 64;
/// All templates are done by then.
const LASTING_MS: u64 = 9_000;

fn appends(to: &[String], rate: f64, value: u64, timeout_ms: u64) -> Workload {
    Workload {
        rate,
        value: Size(value),
        ..Workload::on_nodes(WorkloadKind::Appends, to.to_vec(), timeout_ms)
    }
}

/// Writes are acknowledged while some members are away. Then these go on with a member that has just lost the writes.
fn lost_data(_family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng, names: &[String], _lasting: Span) -> Draft {
    let (loser, mut away) = others(variant, names);
    let mut staying = away.split_off(names.len() / 2);
    staying.push(names[0].clone());
    let cut_at = 1_000 + below(variant, 1_000);
    let second_cut_ms = 1_000 + below(variant, 2_000);
    let loss_at = cut_at + 500 + below(variant, 2_000);
    let appendfsync = *pick(variant, &["everysec", "always"]);
    let empty_disk = coin_flip(variant);
    let loss = Fault::PowerLoss { node: loser.clone(), empty_disk };
    // The first partition lets the loser complete the majority that commits writes. The second begins at the moment of
    // its loss, and joins it with those that were away. They are a majority too, but none of them has the writes.
    let with = |others: &[String]| [others, std::slice::from_ref(&loser)].concat();
    let mut faults = vec![
        apart(cut_at, loss_at - cut_at, &away, &with(&staying)),
        apart(loss_at, second_cut_ms, &staying, &with(&away)),
        step(loss_at, 1 + below(variant, 300), loss),
    ];
    if !empty_disk {
        // A slow disk leaves writes unsynced when the power fails.
        faults.push(step(cut_at, loss_at - cut_at, slow_disk(&loser, 20 + below(variant, 60))));
    }
    let clients = vec![client_group("w", 8, appends(names, 60.0, 0, 500))];
    Draft { server: persistence(appendfsync), clients, faults, ..Draft::default() }
}

/// Clients read at the first primary, and others can write elsewhere as soon as there is another one.
fn reads_of_the_past(
    _family: &mut ChaCha8Rng,
    variant: &mut ChaCha8Rng,
    names: &[String],
    _lasting: Span,
) -> Draft {
    let (candidate, voters) = others(variant, names);
    let primary = &names[..1];
    let candidate = std::slice::from_ref(&candidate);
    let all = &names[1..];
    let work = |names: &[String], reads, timeout_ms| Workload {
        rate: 80.0,
        reads,
        ..Workload::on_nodes(WorkloadKind::Registers, names.to_vec(), timeout_ms)
    };
    let elsewhere = [candidate, &voters[..], primary].concat();
    let clients =
        vec![client_group("r", 4, work(names, 1.0, 500)), client_group("w", 3, work(&elsewhere, 0.0, 40))];
    let writers: Vec<String> = clients[1].machine_names().collect();
    let at = 2_500 + below(variant, 1_000);
    // The writers are kept from the first primary during all faults below. So they write at its successor at once, and
    // each read that the first primary still serves is stale.
    let mut faults = vec![apart(1_000, 6_000, primary, &writers)];
    let mut operator = Vec::new();
    match below(variant, 4) {
        // The voters hear the primary, and the candidate does not.
        0 => {
            let latency = TIMEOUT_MS / 2 + below(variant, TIMEOUT_MS / 3);
            faults.push(slow(1_500, 5_000, &voters, primary, latency));
            faults.push(apart(at, 3_000, primary, candidate));
        }
        // The voters restart just as the candidate's timeout ends. They must not forget the lease that they have granted.
        1 => {
            let restart = at + TIMEOUT_MS + below(variant, TIMEOUT_MS / 2);
            faults.push(apart(at, 3_000, primary, candidate));
            faults.push(apart(restart, 2_500, primary, &voters));
            let restarts = |node: &String| step(restart, 5, crash(node));
            faults.extend(voters.iter().map(restarts));
        }
        // The primary learns late that another one has taken over.
        2 => {
            faults.push(slow(1_500, 4_000, all, primary, 50 + below(variant, 150)));
            operator.push(send_once(at, &names[0], &["FAILOVER"]));
        }
        // The answers to the primary's last heartbeats come late. Its lease must count from when it sent them.
        _ => {
            faults.push(slow(1_500, 5_000, all, primary, TIMEOUT_MS * 3 / 4));
            faults.push(apart(at, 3_000, primary, all));
        }
    }
    Draft { server: persistence("always"), clients, faults, operator, ..Draft::default() }
}

/// A primary that was cut off has more data than the others, and none of it was committed. When it is back, another
/// member fails.
fn longest_log(
    _family: &mut ChaCha8Rng,
    variant: &mut ChaCha8Rng,
    names: &[String],
    _lasting: Span,
) -> Draft {
    let (failing, _) = others(variant, names);
    let (rate, value) = *pick(variant, &[(4.0, 4_000), (50.0, VALUE_BYTES)]);
    let timeout_ms = *pick(variant, &[500, 20_000]);
    let clients = vec![
        client_group("h", 8, appends(names, 50.0, value, timeout_ms)),
        client_group("w", 2, appends(&names[1..], rate, VALUE_BYTES, 500)),
    ];
    let machines = |group: &ClientGroup| group.machine_names().collect::<Vec<String>>();
    let near = [&names[..1], &machines(&clients[0])].concat();
    let far = [&names[1..], &machines(&clients[1])].concat();
    let cut_at = 1_500 + below(variant, 1_000);
    let cut_ms = 1_500 + below(variant, 2_000);
    // The member fails as the partition heals or just after, so the old primary takes part in the next election.
    let crash_at = cut_at + cut_ms + *pick(variant, &[0, 500]);
    let faults = vec![
        apart(cut_at, cut_ms, &near, &far),
        step(crash_at, 500 + below(variant, 1_500), crash(&failing)),
    ];
    Draft { server: persistence("always"), clients, faults, ..Draft::default() }
}

/// A voter fails just after its vote. It meets the old primary again, which does not know of the election.
fn forgotten_votes(
    _family: &mut ChaCha8Rng,
    variant: &mut ChaCha8Rng,
    names: &[String],
    _lasting: Span,
) -> Draft {
    let (candidate, voters) = others(variant, names);
    let primary = &names[..1];
    let winner = std::slice::from_ref(&candidate);
    let order = [winner, &voters[..], primary].concat();
    let cut_at = 2_000 + below(variant, 500);
    // The election takes place about one and a half timeouts after the cut. The voters crash around that time, and from
    // then on reach the old primary instead of the winner.
    let crash_at = cut_at + TIMEOUT_MS * 3 / 2 + below(variant, TIMEOUT_MS / 2);
    let mut faults = vec![
        slow(1_000, 6_000, &voters, winner, 20),
        slow(1_000, 6_000, winner, &voters, 20),
        apart(cut_at, crash_at - cut_at, primary, &names[1..]),
        apart(crash_at, 3_000, winner, &[primary, &voters[..]].concat()),
    ];
    let has_slow_disks = coin_flip(variant);
    for node in &voters {
        faults.push(step(crash_at, 1, crash(node)));
        if has_slow_disks {
            faults.push(step(cut_at, 2_000, slow_disk(node, 60)));
        }
    }
    let clients = vec![client_group("w", 8, appends(&order, 50.0, VALUE_BYTES, 500))];
    Draft { server: persistence("always"), clients, faults, ..Draft::default() }
}

/// The first primary is cut off with some clients, and an operator there removes the members that it has lost.
/// Afterwards all of them are invited again.
fn removals_without_a_majority(
    _family: &mut ChaCha8Rng,
    variant: &mut ChaCha8Rng,
    names: &[String],
    lasting: Span,
) -> Draft {
    let clients = vec![
        client_group("h", 3, appends(&names[..1], 40.0, 0, 500)),
        client_group("w", 6, appends(names, 20.0, 0, 500)),
    ];
    let machines = |group: &ClientGroup| group.machine_names().collect::<Vec<String>>();
    let near = [&names[..1], &machines(&clients[0])].concat();
    let far = [&names[1..], &machines(&clients[1])].concat();
    let at = 2_000 + below(variant, 1_000);
    let faults = vec![apart(at, 1_000 + below(variant, 3_000), &near, &far)];
    let address = |name: &String| format!("{name}:6379");
    let mut operator = Vec::new();
    for (number, name) in names[1..].iter().enumerate() {
        // The removals come just after the cut, while the primary still has its lease and accepts them.
        operator.push(send_once(
            at + 20 + 10 * number as u64,
            &names[0],
            &["GROUP", "REMOVE", &address(name)],
        ));
    }
    for (number, name) in names.iter().enumerate() {
        let at = lasting.0.as_millis() + 1_000 * (1 + number as u64);
        operator.push(send_once(at, "primary of the group", &["GROUP", "ADD", &address(name)]));
    }
    Draft { server: persistence("always"), clients, faults, operator, ..Draft::default() }
}

/// A primary and its replicas are cut off together and are fewer than the others. Clients read at the replicas.
fn replicas_on_the_losing_side(
    _family: &mut ChaCha8Rng,
    variant: &mut ChaCha8Rng,
    names: &[String],
    _lasting: Span,
) -> Draft {
    let few = names.len() / 2;
    let work = |names: &[String], rate| Workload {
        rate,
        reads: 0.5,
        ..Workload::on_nodes(WorkloadKind::Counters, names.to_vec(), 2_000)
    };
    let at_replicas = Workload {
        read_from: names[1.min(few - 1)..few].to_vec(),
        replica_reads: true,
        ..work(&names[..1], 60.0)
    };
    let clients = vec![client_group("i", 8, at_replicas), client_group("j", 1, work(&names[few..], 4.0))];
    let machines = |group: &ClientGroup| group.machine_names().collect::<Vec<String>>();
    let near = [&names[..few], &machines(&clients[0])].concat();
    let far = [&names[few..], &machines(&clients[1])].concat();
    let at = 2_000 + below(variant, 1_000);
    let faults = vec![apart(at, 1_000 + below(variant, 3_000), &near, &far)];
    Draft { server: persistence("always"), clients, faults, ..Draft::default() }
}
