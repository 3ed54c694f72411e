//! What nodes say about themselves and their cluster, and when they agree.

use std::slice::from_ref;
use std::sync::Arc;

use squall_clock::Mono;
use squall_runner::measures::cluster_checks::moved_slots;
use squall_runner::nodes::convergence::{agree_on_primary, agree_on_views};
use squall_runner::nodes::node_state::NodeState;
use squall_runner::run::bootstrap::{line, members};
use squall_scenario_format::clients::slots_of_shard;
use squall_scenario_format::file::{ClusterFormation, ClusterSpec};
use squall_scenario_format::roles::{GROUP, Role, RoleKind};
use squall_sim::checkers::{ClusterView, ObservedView};

#[test]
fn info_is_parsed() {
    let text = "# Replication\r\nrole:slave\r\nmaster_host:a\r\nmaster_link_status:up\r\n\
                master_sync_in_progress:0\r\nmaster_replid:f00\r\nmaster_repl_offset:1234\r\n\
                # Stats\r\nsync_full:2\r\nsync_partial_err:1\r\n";
    let state = NodeState::parse_info(text);
    assert!(!state.is_primary && state.link_up && !state.syncing);
    assert_eq!((state.primary.as_str(), state.replid.as_str(), state.offset), ("a", "f00", 1234));
    assert_eq!((state.full_syncs, state.partial_syncs, state.refused_partial_syncs), (2, 0, 1));
}

#[test]
fn slots_that_moved_to_another_shard_are_counted() {
    let observed = |x: &str, y: &str, z: &str| {
        let text =
            format!("x h:1@2 myself,master - 0 0 1 c {x}\ny h:1@2 master - 0 0 2 c {y}\nz h:1@2 {z}\n");
        let view = ClusterView::parse("cluster_state:ok\r\n", &text).unwrap();
        ObservedView { at: Mono(0), node: "a".to_owned(), view }
    };
    let first = observed("0-99", "100-16383", "slave x 0 0 1 c");
    let moved = observed("0-98", "99-16383", "slave x 0 0 1 c");
    let heir = observed("16383", "100-16382", "master - 0 0 3 c 0-99");
    assert_eq!(moved_slots(from_ref(&first), from_ref(&first)), 0);
    assert_eq!(moved_slots(from_ref(&first), &[moved]), 1);
    assert_eq!(moved_slots(&[first], &[heir]), 1, "an heir is of the same shard");
}

#[test]
fn a_generated_nodes_conf_is_parsed_as_a_view() {
    let spec = ClusterSpec {
        primaries: 3,
        replicas: 1,
        spares: 0,
        formed: ClusterFormation::FromFiles,
        groups: false,
    };
    let members = members(7, spec);
    let text: String = members
        .iter()
        .map(|member| line(member, "10.0.0.1:6379@16379", spec, member.machine == "b2"))
        .collect();
    let view = ClusterView::parse("cluster_state:ok\r\n", &text).unwrap();
    assert_eq!(spec.member_names(), ["a1", "a2", "a3", "b1", "b2", "b3"]);
    assert_eq!((view.members.len(), view.slots_owned()), (6, 16_384));
    assert_eq!(view.own_member().primary.as_ref(), Some(&members[1].id));
    assert_eq!(view.own_member().epoch, 2);
}

#[test]
fn nodes_agree_when_one_is_primary_and_all_others_are_linked() {
    let state =
        |is_primary, link_up| (String::new(), NodeState { is_primary, link_up, ..Default::default() });
    let agree = |states: &[(String, NodeState)]| agree_on_primary(&states.iter().collect::<Vec<_>>());
    assert!(agree(&[state(true, false), state(false, true)]));
    assert!(!agree(&[state(true, false), state(false, false)]));
    assert!(!agree(&[state(true, false), state(true, false)]));
    assert!(agree(&[state(true, false)]));
}

#[test]
fn a_cluster_agrees_if_all_views_are_equal_and_all_slots_served() {
    let view = |myself: &str, slots: &str, flags: &str| {
        let line = |id: &str, role: &str, rest: &str| {
            let mine = if id == myself { "myself," } else { "" };
            format!("{id} 10.0.0.1:6379@16379 {mine}{role} {rest}\n")
        };
        let text = line("x", "master", &format!("- 0 0 1 connected {slots}"))
            + &line("y", &format!("slave{flags}"), "x 0 0 1 connected");
        let view = ClusterView::parse("cluster_state:ok\r\n", &text).unwrap();
        let is_primary = view.own_member().is_primary;
        (
            String::new(),
            NodeState { is_primary, link_up: true, view: Some(Arc::new(view)), ..Default::default() },
        )
    };
    let agree = |states: &[(String, NodeState)]| agree_on_views(&states.iter().collect::<Vec<_>>()).is_ok();
    assert!(agree(&[view("x", "0-16383", ""), view("y", "0-16383", "")]));
    assert!(!agree(&[view("x", "0-16383", ""), view("y", "0-16382", "")]), "a slot is missing in one view");
    assert!(!agree(&[view("x", "0-9 11-16383", ""), view("y", "0-9 11-16383", "")]), "nobody serves slot 10");
    assert!(!agree(&[view("x", "0-16383", ",fail"), view("y", "0-16383", "")]), "one is thought dead");
    assert!(!agree(&[view("x", "0-16383 [7->-y]", ""), view("y", "0-16383", "")]), "a slot is on its way");
}

#[test]
fn roles_are_parsed() {
    assert_eq!(Role::parse("primary of shard 2"), Some(Role { role: RoleKind::Primary, shard: 2 }));
    assert_eq!(Role::parse("primary of shard two"), None);
    assert_eq!(Role::parse("primary of shard 0"), None);
    assert_eq!(Role::parse("replicas of the group"), Some(Role { role: RoleKind::Replicas, shard: GROUP }));
    assert_eq!(Role::parse("heir of shard 2"), None);
}

#[test]
fn shards_cover_all_slots() {
    for primaries in [1, 3, 7, 100] {
        let parts: Vec<_> = (1..=primaries).map(|shard| slots_of_shard(primaries, shard)).collect();
        assert_eq!((parts[0].0, parts[parts.len() - 1].1), (0, 16_383));
        assert!(parts.windows(2).all(|pair| pair[0].1 + 1 == pair[1].0));
    }
    assert_eq!(slots_of_shard(3, 2), (5461, 10_921));
}
