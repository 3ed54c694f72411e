//! Scenarios generated from a seed.

use squall_scenarios::generate::swarm::{VARIANTS_MAX, family_of, with_variant};
use squall_scenarios::generate::{
    cluster_group_swarm, cluster_swarm, group_swarm, managed_swarm, procedure_swarm, sentinel_swarm,
    site_swarm, swarm,
};
use squall_scenarios::{AllMeasures, Scenario};

/// Every generated scenario is valid, and survives being written to a file and read back.
fn a_file_can_hold_each_of(seeds: u64, draw: fn(u64) -> Scenario) {
    for seed in (0..seeds).map(|n| with_variant(n, n % 3)) {
        let text = draw(seed).to_toml(&AllMeasures);
        let again = Scenario::read("swarm.toml", &text, &AllMeasures)
            .unwrap_or_else(|error| panic!("{error}\n{text}"));
        assert_eq!(again.to_toml(&AllMeasures), text);
    }
}

#[test]
fn every_seed_generates_a_scenario_that_can_be_written_to_a_file() {
    a_file_can_hold_each_of(300, swarm::draw);
    a_file_can_hold_each_of(50, procedure_swarm::draw);
}

#[test]
fn seeds_of_a_family_differ_in_their_faults_only() {
    let (first, second) = (swarm::draw(7), swarm::draw(with_variant(7, 5)));
    let nodes = |scenario: &Scenario| {
        scenario.nodes.iter().map(|node| node.get_ref().name.clone()).collect::<Vec<_>>()
    };
    assert_eq!(nodes(&first), nodes(&second));
    assert_eq!(format!("{:?}", first.server), format!("{:?}", second.server));
    assert_ne!(format!("{:?}", first.faults), format!("{:?}", second.faults));
    assert_eq!(family_of(with_variant(7, VARIANTS_MAX)), 7);
}

#[test]
fn every_seed_generates_a_valid_cluster_scenario() {
    a_file_can_hold_each_of(200, cluster_swarm::draw);
}

#[test]
fn every_seed_generates_a_valid_group_scenario() {
    a_file_can_hold_each_of(200, group_swarm::draw);
    a_file_can_hold_each_of(50, cluster_group_swarm::draw);
    a_file_can_hold_each_of(50, managed_swarm::draw);
    a_file_can_hold_each_of(50, sentinel_swarm::draw);
    a_file_can_hold_each_of(50, site_swarm::draw);
}

#[test]
fn seeds_of_a_family_share_their_cluster() {
    let (first, second) = (cluster_swarm::draw(7), cluster_swarm::draw(with_variant(7, 5)));
    assert_eq!(first.cluster, second.cluster);
    assert_eq!(format!("{:?}", first.server), format!("{:?}", second.server));
    assert_ne!(format!("{:?}", first.faults), format!("{:?}", second.faults));
}
