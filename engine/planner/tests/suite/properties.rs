//! Random clusters that grow, shrink and lose nodes. The model checks each step; these tests check the end.

use std::collections::BTreeSet;

use squall_planner::{Presence, Shard, plan};

use crate::model::Model;

const SLOTS: usize = 480;

/// A settled cluster with data, and the number of its zones.
fn random_cluster(seed: u64, slot_bytes: fn(&mut Model) -> u64) -> (Model, usize) {
    let (copies, has_groups) =
        [(1, false), (2, false), (2, false), (3, false), (3, true), (5, true)][seed as usize % 6];
    let mut model = Model::new(seed, copies, has_groups, SLOTS);
    let zones = 1 + model.below(5);
    for _ in 0..copies * 3 + model.below(copies * 3) {
        let zone = model.below(zones);
        model.start_node(zone);
    }
    model.mishaps = [0, 30][model.below(2)];
    model.view.policy.move_bytes_max = [u64::MAX, 100_000][model.below(2)];
    assert!(model.settle().is_settled(), "seed {seed}");
    for shard in 0..model.view.shards.len() {
        for slot in 0..model.view.shards[shard].slots.len() {
            model.view.shards[shard].slots[slot].1 = slot_bytes(&mut model);
        }
    }
    (model, zones)
}

fn present(model: &Model, nodes: impl IntoIterator<Item = usize>) -> Vec<usize> {
    nodes.into_iter().filter(|node| model.view.nodes[*node].presence == Presence::Present).collect()
}

fn has_replica(model: &Model, shard: &Shard) -> bool {
    present(model, shard.members.iter().copied()).len() > 1
}

fn change(model: &mut Model, zones: usize) {
    let (nodes, copies) = (present(model, 0..model.view.nodes.len()), model.view.policy.copies);
    match model.below(3) {
        0 if nodes.len() > copies * 3 => {
            for _ in 0..=model.below(copies * 2) {
                let node = nodes[model.below(nodes.len())];
                model.view.nodes[node].is_draining = true;
            }
        }
        1 if nodes.len() > 3 && copies > 1 && model.serving().all(|shard| has_replica(model, shard)) => {
            let node = nodes[model.below(nodes.len())];
            model.lose(node, Presence::Overdue);
        }
        _ => (0..=model.below(copies * 2)).for_each(|_| {
            let zone = model.below(zones);
            model.start_node(zone);
        }),
    }
}

fn check_end(model: &mut Model, seed: u64) {
    let last = model.settle();
    let (view, copies) = (&model.view, model.view.policy.copies);
    let what = format!("seed {seed}: {last:?}\n{}", model.describe());
    assert!(last.is_settled() && plan(view).is_settled(), "{what}");
    assert!(view.nodes.iter().all(|node| !node.is_draining), "{what}");
    // A failed node stays only beside a primary that is alone.
    let alone = model.serving().filter(|shard| !view.policy.has_groups && !has_replica(model, shard));
    let nodes = present(model, 0..view.nodes.len()).len();
    assert_eq!(nodes + alone.map(|shard| shard.members.len() - 1).sum::<usize>(), view.nodes.len(), "{what}");
    assert_eq!(model.serving().map(|shard| shard.slots.len()).sum::<usize>(), SLOTS, "{what}");
    let shards = model.serving().count();
    if nodes >= copies * 3 || view.policy.has_groups {
        assert_eq!((shards, nodes), (nodes / copies, view.nodes.len()), "{what}");
        assert!(model.serving().all(|shard| shard.members.len() >= copies), "{what}");
    }
    assert!(!view.policy.has_groups || model.serving().all(|shard| shard.members.len() == copies), "{what}");
}

#[test]
#[ignore = "slow"]
fn every_plan_ends_with_complete_shards_whatever_the_slots_weigh() {
    let lumpy = |model: &mut Model| if model.below(100) == 0 { model.below(5_000_000) } else { model.below(3_000) } as u64;
    for seed in 0..600 {
        let (mut model, zones) = random_cluster(seed, lumpy);
        for _ in 0..4 {
            change(&mut model, zones);
            // Nodes come while others go.
            (0..model.below(3)).for_each(|zone| model.start_node(zone % zones));
            check_end(&mut model, seed);
        }
    }
}

#[test]
fn shards_become_even_with_at_most_half_as_much_again_as_the_least_that_has_to_move() {
    for seed in 0..1_200 {
        let (mut model, zones) = random_cluster(seed, |model| 1_000 + model.below(2_000) as u64);
        model.settle();
        let mut before: Vec<u64> = model.serving().map(Shard::weight).collect();
        model.moved_weight = 0;
        change(&mut model, zones);
        check_end(&mut model, seed);
        let after: Vec<u64> = model.serving().map(Shard::weight).collect();
        let (least, most) = (after.iter().min().unwrap(), after.iter().max().unwrap());
        assert!(*most <= least + least / 5, "seed {seed}: {after:?}");
        // At best the fullest shards stay, and each keeps up to the mean.
        let total: u64 = before.iter().sum();
        before.sort_unstable();
        let kept: u64 = before
            .iter()
            .rev()
            .take(after.len())
            .map(|weight| (total / after.len() as u64).min(*weight))
            .sum();
        assert!(
            model.moved_weight * 2 <= (total - kept) * 3,
            "seed {seed}: {} for {}",
            model.moved_weight,
            total - kept
        );
    }
}

#[test]
fn with_a_spare_node_copies_lie_in_different_zones_wherever_the_zones_allow_it() {
    for seed in 0..600 {
        let mut model = Model::new(seed, 2, false, 96);
        // They come one zone after the other, which is the worst order.
        let per_zone = 2 + model.below(3);
        for zone in ["a", "b", "c"] {
            for _ in 0..per_zone + usize::from(zone == "c" && per_zone.is_multiple_of(2)) {
                model.start_node(zone);
                if model.view.nodes.len() > 1 && model.below(2) == 0 {
                    model.settle();
                }
            }
        }
        model.settle();
        let zones = |shard: &Shard| {
            shard.members.iter().map(|node| &model.view.nodes[*node].zone).collect::<BTreeSet<_>>()
        };
        assert!(model.serving().all(|shard| zones(shard).len() >= 2), "seed {seed}\n{}", model.describe());
    }
}

#[test]
#[ignore = "slow"]
fn servers_with_several_nodes_give_each_shard_at_most_one_and_are_used_fully() {
    for seed in 0..600 {
        let copies = 2 + seed as usize % 2;
        let mut model = Model::new(seed, copies, false, SLOTS);
        let (zones, size, is_even) = (1 + model.below(4), 3 + model.below(4), model.below(2) == 0);
        model.mishaps = [0, 30][model.below(2)];
        let (mut servers, founders) = (Vec::new(), copies + model.below(2));
        for number in 0..founders + 4 {
            if number >= founders && servers.len() > copies && model.below(2) == 0 {
                let is_lost = servers.len() > 3 && is_even && model.below(2) == 0;
                let (gone, _) = servers.remove(model.below(servers.len()));
                for node in 0..model.view.nodes.len() {
                    match model.view.nodes[node].process == Some(format!("p{gone}")) {
                        true if is_lost => {
                            model.view.nodes[node].is_zone_named = false;
                            model.lose(node, Presence::Overdue)
                        }
                        is_gone => model.view.nodes[node].is_draining = is_gone,
                    }
                }
            } else {
                let shards = if is_even { size } else { 3 + model.below(6) };
                model.start_server(number, number % zones, shards);
                servers.push((number, shards));
            }
            if number + 1 < founders {
                continue;
            }
            let last = model.settle();
            let what = format!("seed {seed}: {last:?}\n{}", model.describe());
            let usable = |most: usize| servers.iter().map(|(_, shards)| most.min(*shards)).sum::<usize>();
            assert!(last.is_settled() && model.view.nodes.len() == usable(usize::MAX), "{what}");
            for Shard { members, .. } in model.serving() {
                let processes =
                    BTreeSet::from_iter(members.iter().map(|node| &model.view.nodes[*node].process));
                assert!(processes.len() == members.len() && members.len() >= copies, "{what}");
            }
            let one_more = model.serving().count() + 1;
            assert!(
                usable(one_more) < one_more * copies || one_more == 4 && (servers.len() == 3 || zones >= 3),
                "{what}"
            );
            let has_no_failover = last.warnings.iter().any(|line| line.contains("half of the primaries"));
            assert!(!is_even || has_no_failover == (servers.len() < 3), "{what}");
        }
    }
}

#[test]
fn four_thousand_nodes_form_in_few_rounds() {
    let mut model = Model::new(1, 2, false, 16_384);
    (0..4_000).for_each(|node| model.start_node(node % 3));
    assert_eq!(model.settle(), squall_planner::Plan::default());
    assert_eq!(model.serving().count(), 2_000);
    assert!(model.rounds < 60, "{} rounds", model.rounds);
}

#[test]
fn six_new_nodes_convert_any_asynchronous_cluster() {
    for seed in (0..120).filter(|seed| seed % 6 < 4) {
        let (mut model, zones) = random_cluster(seed, |model| model.below(2_000) as u64);
        model.settle();
        model.convert();
        for _ in 0..6 {
            let last = model.settle();
            let is_converting = model.serving().any(|shard| !shard.is_group);
            assert_eq!(last.is_settled(), !is_converting, "seed {seed}: {last:?}");
            let zone = model.below(zones);
            model.start_node(zone);
        }
        check_end(&mut model, seed);
        assert!(model.serving().all(|shard| shard.is_group), "seed {seed}\n{}", model.describe());
    }
}
