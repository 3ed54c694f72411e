//! Names of server programs, and faults that real processes do not support.

use std::path::Path;

use squall_runner::nodes::binary::name_of;
use squall_scenarios::real::unsupported::unsupported_fault;
use squall_sim::FaultPlan;

#[test]
fn the_name_of_a_program_comes_from_its_output() {
    let redis = "Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64 build=ae4d7c971a948f0";
    assert_eq!(name_of(Path::new("/usr/bin/redis-server"), redis), "redis-server 7.0.15");
    assert_eq!(
        name_of(Path::new("a/squall-server"), "Redis server v=8.10.2 bits=64 build=0 (Squall 0.1.0)\n"),
        "squall-server 0.1.0"
    );
    assert_eq!(name_of(Path::new("mine"), "hello"), "mine");
}

/// Every random fault is either supported or reported.
#[test]
fn power_losses_are_unsupported_and_crashes_are_not() {
    let fault = |text: &str| toml::from_str::<FaultPlan>(text).expect("a plan").steps.remove(0).fault;
    let refused = |kind: &str| {
        let text = format!("[[fault]]\nat = \"1s\"\nnode = \"a\"\nfault = {kind}\n");
        unsupported_fault(&fault(&text)).map(|(_, instead)| instead)
    };
    assert!(refused("\"power-loss\"").expect("refused").contains("crash"));
    assert_eq!(refused("\"power-loss\"\nempty_disk = true"), None);
    assert_eq!(refused("\"crash\""), None);
    assert!(refused("\"clock-jump\"\nby_ms = 5").expect("refused").contains("squall run"));
    assert!(refused("\"disk\"\nstate = { latency = \"5ms\" }").is_some());
}
