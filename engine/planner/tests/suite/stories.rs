//! One rule at a time.

use squall_planner::{Presence, Shard, Step, plan};

use crate::model::Model;

fn primaries_in(model: &Model, zone: &str) -> usize {
    model.serving().filter(|shard| model.view.nodes[shard.primary].zone == zone).count()
}

fn says(lines: &[String], words: &str) -> bool {
    lines.iter().any(|line| line.contains(words))
}

#[test]
fn primaries_return_to_a_zone_that_was_away() {
    let mut model = Model::formed(2, "aabbcc");
    for zone in ["a", "b", "c"] {
        let nodes: Vec<usize> = (0..6).filter(|node| model.view.nodes[*node].zone == zone).collect();
        nodes.iter().for_each(|node| model.lose(*node, Presence::Silent));
        assert_eq!(primaries_in(&model, zone), 0);
        nodes.iter().for_each(|node| model.view.nodes[*node].presence = Presence::Present);
        model.settle();
        assert_eq!(["a", "b", "c"].map(|zone| primaries_in(&model, zone)), [1, 1, 1]);
    }
}

#[test]
fn nothing_is_copied_while_a_zone_or_a_third_is_silent() {
    for (zones, reason) in [("aabbbcccddd", "the zone a is silent"), ("abcdef", "2 of 6 nodes are silent")] {
        let mut model = Model::formed(2, zones);
        (0..2).for_each(|node| model.lose(node, Presence::Overdue));
        let plan = plan(&model.view);
        assert!(plan.steps.is_empty() && says(&plan.waits, reason), "{plan:?}");
    }
}

#[test]
fn no_shard_is_dissolved_for_lack_of_a_node_that_is_becoming_free() {
    let mut model = Model::formed(2, "aabbccdd");
    model.start_node("e");
    let spare = model.view.shards.iter().position(|shard| shard.slots.is_empty()).expect("one is left over");
    let released = model.view.shards.remove(spare).primary;
    model.view.shards[0].members.push(released);
    model.view.nodes[released].is_unlisted = true;
    let drained = model.view.shards[1].members[1];
    model.view.nodes[drained].is_draining = true;
    let moves_slots =
        |model: &Model| plan(&model.view).steps.iter().any(|step| matches!(step, Step::Move { .. }));
    assert!(!moves_slots(&model));
    model.view.nodes[released].is_draining = true;
    assert!(moves_slots(&model), "seven nodes allow only three shards");
}

#[test]
fn a_silent_node_keeps_its_place() {
    let mut model = Model::formed(2, "aabbccd");
    model.lose(0, Presence::Silent);
    assert_eq!(plan(&model.view).steps, []);
    model.lose(0, Presence::Overdue);
    assert!(plan(&model.view).steps.contains(&Step::Forget { node: 0 }));
}

#[test]
fn a_shard_whose_silent_primary_has_no_successor_is_named_with_the_way_out() {
    let mut model = Model::formed(2, "aabbcc");
    let shard = model.view.shards[0].clone();
    let is_down = format!("the shard of {} is down", model.view.nodes[shard.primary].name);
    model.view.nodes[shard.primary].presence = Presence::Silent;
    let waits = plan(&model.view).waits;
    assert!(waits[0].starts_with(&is_down) && waits[0].contains("CLUSTER FAILOVER FORCE"), "{waits:?}");
    shard.members.iter().for_each(|node| model.view.nodes[*node].presence = Presence::Silent);
    let waits = plan(&model.view).waits;
    assert!(waits[0].starts_with(&is_down) && !says(&waits, "FORCE"), "{waits:?}");
    model.view.nodes[shard.primary].presence = Presence::Present;
    assert!(!says(&plan(&model.view).waits, "is down"));
}

#[test]
fn a_failed_node_is_forgotten_only_when_its_shard_has_a_replica_again() {
    let mut model = Model::formed(2, "aabbcc");
    model.lose(0, Presence::Overdue);
    assert!(says(&model.settle().warnings, "n0 has failed, and stays a member"));
    model.start_node("a");
    assert!(!plan(&model.view).steps.contains(&Step::Forget { node: 0 }));
    model.settle();
    assert!(model.view.nodes.iter().all(|node| node.name != "n0"));
}

#[test]
fn lost_slots_are_served_again_only_in_a_cache() {
    let mut model = Model::formed(1, "abcd");
    model.lose(0, Presence::Overdue);
    assert!(says(&model.settle().waits, "60 slots have lost all copies"));
    model.view.policy.discards_lost_slots = true;
    assert!(model.settle().is_settled());
    assert_eq!(model.serving().map(|shard| shard.slots.len()).collect::<Vec<_>>(), [80, 80, 80]);
}

/// The first drain has moved a third of a shard's slots when it is cancelled. The second one is at the shard that has got them.
#[test]
fn a_shard_that_has_begun_to_leave_goes_on_for_another_drain() {
    let mut model = Model::formed(2, "aabbccdd");
    let serving: Vec<usize> =
        (0..model.view.shards.len()).filter(|shard| !model.view.shards[*shard].slots.is_empty()).collect();
    let given = model.view.shards[serving[0]].slots.split_off(40);
    let taker = &mut model.view.shards[serving[1]];
    taker.slots.extend(given);
    taker.slots.sort_unstable();
    let drained = taker.members[1];
    model.view.nodes[drained].is_draining = true;
    let givers: Vec<usize> = (plan(&model.view).steps.iter())
        .filter_map(|step| if let Step::Move { from, .. } = step { Some(*from) } else { None })
        .collect();
    assert!(!givers.is_empty() && givers.iter().all(|giver| *giver == serving[0]), "{givers:?}");
    model.settle();
    assert_eq!((model.serving().count(), model.view.nodes.len()), (3, 7));
}

#[test]
fn a_drain_stops_where_the_others_have_no_room() {
    let mut model = Model::formed(1, "abcd");
    model.view.shards.iter_mut().flat_map(|shard| &mut shard.slots).for_each(|(_, bytes)| *bytes = 1_000);
    model.view.nodes.iter_mut().for_each(|node| node.memory_bytes_max = Some(80_000));
    model.view.nodes[0].is_draining = true;
    assert!(says(&model.settle().waits, "no room under its maxmemory"));
    model.view.nodes[1].memory_bytes_max = None;
    model.settle();
    assert_eq!(model.view.nodes.len(), 3);
}

#[test]
fn full_shards_that_evict_take_slots_for_a_drain_only() {
    let mut model = Model::formed(1, "abcd");
    model.view.policy.evicts = true;
    model.view.shards[0].slots.iter_mut().for_each(|(_, bytes)| *bytes = 1_000);
    model.view.nodes.iter_mut().for_each(|node| node.memory_bytes_max = Some(4_000));
    assert!(says(&model.settle().warnings, "no room under its maxmemory"));
    let fullest = model.view.shards[0].primary;
    model.view.nodes[fullest].is_draining = true;
    model.settle();
    assert_eq!(model.view.nodes.len(), 3);
}

#[test]
fn the_plan_of_a_full_cache_does_not_change_with_each_eviction() {
    let mut model = Model::formed(1, "abc");
    model.view.shards[0].slots.iter_mut().for_each(|(_, bytes)| *bytes = 1_000);
    for (used, is_settled) in [(99_000, true), (85_000, true), (70_000, false)] {
        for node in &mut model.view.nodes {
            (node.memory_bytes, node.memory_bytes_max) = (used, Some(100_000));
        }
        assert_eq!(plan(&model.view).is_settled(), is_settled, "{used}");
    }
}

#[test]
fn a_node_with_the_maxmemory_of_a_full_primary_can_hold_its_copy() {
    let mut model = Model::formed(2, "aabbcc");
    model.start_node("a");
    model.view.shards.iter_mut().flat_map(|shard| &mut shard.slots).for_each(|(_, bytes)| *bytes = 1_000);
    model.view.nodes.iter_mut().for_each(|node| node.memory_bytes_max = Some(75_000));
    model.lose(0, Presence::Overdue);
    assert!(plan(&model.view).steps.iter().any(|step| matches!(step, Step::Add { node: 6, .. })));
}

#[test]
fn the_emptiest_of_the_leaving_shards_gives_its_slots_first() {
    let mut model = Model::formed(1, "abc");
    let half = model.view.shards[1].slots.split_off(40);
    model.view.shards[2].slots.extend(half);
    model.view.shards[2].slots.sort_unstable();
    for shard in [0, 1] {
        model.view.nodes[model.view.shards[shard].primary].is_draining = true;
    }
    assert!(matches!(plan(&model.view).steps[..], [Step::Move { from: 1, .. }]));
}

#[test]
fn a_node_that_fails_during_a_drain_costs_the_cluster_no_third_shard() {
    let mut model = Model::formed(2, "aabbccdd");
    let shards: Vec<_> = model.serving().cloned().collect();
    shards[0].members.iter().for_each(|node| model.view.nodes[*node].is_draining = true);
    model.lose(shards[1].primary, Presence::Overdue);
    assert!(says(&model.settle().warnings, "Add nodes"));
    assert_eq!(model.serving().count(), 3);
}

#[test]
fn a_node_that_its_group_has_let_go_keeps_its_copy_while_the_group_lacks_one() {
    for is_draining in [true, false] {
        let mut model = Model::new(1, 3, true, 240);
        "abc".chars().for_each(|zone| model.start_node(zone));
        model.settle();
        model.start_node("d");
        model.view.shards.pop();
        model.view.shards[0].members.push(3);
        let removed = &mut model.view.nodes[3];
        (removed.is_draining, removed.is_unlisted, removed.has_copy) = (is_draining, true, true);
        let leaves = |model: &Model| plan(&model.view).steps.contains(&Step::Leave { node: 3 });
        assert!(leaves(&model));
        model.lose(2, Presence::Silent);
        assert!(!leaves(&model));
        model.lose(2, Presence::Overdue);
        assert_eq!(leaves(&model), !is_draining, "a node that stays has to replace the lost one");
    }
}

#[test]
fn a_drain_that_gives_up_failovers_can_be_cancelled_before_slots_move() {
    for (zones, waits) in [("aabbcc", true), ("aabbccdd", false)] {
        let mut model = Model::formed(2, zones);
        (model.view.delays_giving_up_failovers, model.view.nodes[0].is_draining) = (true, true);
        assert_eq!(says(&model.settle().waits, "unless a drain is cancelled"), waits);
        assert_eq!(model.serving().count(), 3);
    }
}

#[test]
fn the_last_replica_is_not_drained() {
    let mut model = Model::formed(2, "ab");
    model.view.nodes[1].is_draining = true;
    assert!(says(&model.settle().warnings, "Add nodes, or lower cluster-replicas"));
    assert_eq!(model.view.nodes.len(), 2);
}

#[test]
fn a_node_with_keys_gets_no_work() {
    let mut model = Model::formed(2, "aabbcc");
    model.start_node("a");
    model.view.nodes[6].has_keys = true;
    assert!(says(&model.settle().warnings, "n6 has keys of its own"));
}

#[test]
fn a_huge_key_gets_a_shard_to_itself() {
    let mut model = Model::formed(1, "abc");
    model.view.shards[0].slots[7].1 = 1 << 30;
    model.settle();
    assert_eq!(model.serving().map(|shard| shard.slots.len()).min(), Some(1));
    assert!(model.moved_weight < 1 << 20 && model.serving().map(Shard::bytes).max() == Some(1 << 30));
}

#[test]
fn a_founder_that_has_lost_its_shard_still_takes_the_first_slots() {
    // Node 0 is the founder. It is left over, or would complete another shard, or has become a replica.
    let layouts: [&[&[usize]]; 3] =
        [&[&[0], &[1, 2, 3], &[4, 5, 6]], &[&[0], &[1, 2], &[3, 4, 5]], &[&[1, 2, 0], &[3, 4, 5]]];
    for layout in layouts {
        let mut model = Model::new(1, 3, false, 240);
        (0..layout.concat().len()).for_each(|node| model.start_node(node % 3));
        let shard =
            |members: &&[usize]| Shard { primary: members[0], members: members.to_vec(), ..Shard::default() };
        model.view.shards = layout.iter().map(shard).collect();
        model.settle();
        assert_eq!(model.serving().count(), 2, "{}", model.describe());
    }
}
