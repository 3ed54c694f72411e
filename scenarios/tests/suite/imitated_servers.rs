//! Asks the real Redis and Valkey what `compatible` has to imitate: their defaults, the values that they allow, their limits
//! for replicas, and the times of their failovers.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "the servers are real processes with real files")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use squall_analysis::node_config::parsed_config;
use squall_runner::rules::config::{Config, Parameter};
use squall_scenarios::{Scenario, SquallRules};
use squall_testkit::{Address, Server, Value, free_port, parse_command};

use crate::guests::{command, require, squall, text};
use crate::imitation::three_failovers;

/// Each value of `compatible`, with the program that it imitates.
const RELEASES: [(&str, &str); 2] = [("redis", "redis-server-8.10"), ("valkey", "valkey-server")];
const PAIR: &str = "node = [{ name = 'a' }, { name = 'b', replica_of = 'a' }]";

/// The parameters in the rows of the manual's table that are about this release and this kind of difference.
fn named_differences(compatible: &str, kind: &str) -> BTreeSet<String> {
    let page = include_str!("../../../docs/testing/as-redis.md");
    let names_in = |line: &'static str| match Vec::from_iter(line.split(" | "))[..] {
        [names, of, what, _] if what == kind && (of == "both" || of.eq_ignore_ascii_case(compatible)) => {
            names
        }
        _ => "",
    };
    page.lines().flat_map(|line| names_in(line).split('`').skip(1).step_by(2)).map(str::to_owned).collect()
}

/// The configuration of a simulated server whose scenario has no settings.
fn imitated_config(compatible: &str) -> Config {
    let file = format!("compatible = '{compatible}'\nnode = [{{ name = 'a' }}]\n[[clients]]");
    let scenario = Scenario::read("", &file, &SquallRules).unwrap();
    parsed_config(&scenario, scenario.first_primary())
}

/// `CONFIG GET *` of a real server that is only told where to listen.
fn real_defaults(program: &str) -> BTreeMap<String, String> {
    let port = free_port().to_string();
    let mut start = command(program, ".");
    start.args(["--port", &port, "--bind", "127.0.0.1"]);
    let address = Address::Tcp(format!("127.0.0.1:{port}"));
    let pause = |time| {
        std::thread::sleep(time);
        Ok(())
    };
    let server = Server::spawn(start, tempfile::tempdir().unwrap(), address, pause).unwrap();
    let reply = server.connect().unwrap().call(&parse_command("CONFIG GET *")).unwrap();
    let Value::Array(words) = &reply else { panic!("{reply:?}") };
    let word = |value: &Value| match value {
        Value::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        other => panic!("{other:?}"),
    };
    words.as_chunks::<2>().0.iter().map(|[name, value]| (word(name), word(value))).collect()
}

#[test]
#[ignore = "needs Redis 8.10 and Valkey"]
fn the_defaults_are_those_of_the_real_servers() {
    for (compatible, program) in RELEASES {
        let config = imitated_config(compatible);
        let mut missing = BTreeSet::new();
        let mut differing = BTreeMap::new();
        for (name, real) in real_defaults(program) {
            match Parameter::by_name(name.as_bytes()).map(|parameter| parameter.show(&config)) {
                None => missing.extend([name]),
                Some(imitated) if imitated != real => differing.extend([(name, (real, imitated))]),
                Some(_) => {}
            }
        }
        assert_eq!(missing, named_differences(compatible, "missing"), "{program}");
        let names = BTreeSet::from_iter(differing.keys().cloned());
        assert_eq!(names, named_differences(compatible, "default"), "{program}: {differing:#?}");
    }
}

/// Why a real server refuses a value at its start, if it does. It never gets to listen, since its port is refused next.
fn refusal(program: &str, folder: &Path, name: &str, value: &str) -> Option<String> {
    let arguments = [&format!("--{name}"), value, "--port", "none"];
    let said = text(&command(program, folder).args(arguments).output().expect("the server can be run"));
    (!said.contains("'port \"none\"'")).then(|| said.trim().lines().last().unwrap_or_default().to_owned())
}

/// Values for a parameter, each with whether the real server takes it. Its refusals name its words or its range.
fn real_values(program: &str, folder: &Path, name: &str) -> Vec<(String, bool)> {
    let Some(said) = refusal(program, folder, name, "zzz") else { return Vec::new() };
    let words = said.split_once("one of the following: ").map(|(_, words)| words);
    if let Some(words) = words.or(said.contains("'yes' or 'no'").then_some("yes, no")) {
        return words
            .split(", ")
            .map(|word| (word.to_owned(), true))
            .chain([("zzz".to_owned(), false)])
            .collect();
    }
    let range = [i64::MIN, i64::MAX, 0].into_iter().find_map(|number| {
        let said = refusal(program, folder, name, &number.to_string())?;
        let (low, high) = said.split_once("between ")?.1.strip_suffix(" inclusive")?.split_once(" and ")?;
        low.parse::<i128>().ok().zip(high.parse::<i128>().ok())
    });
    let edges = range.map(|(low, high)| [(low - 1, false), (low, true), (high, true), (high + 1, false)]);
    edges.into_iter().flatten().map(|(number, is_taken)| (number.to_string(), is_taken)).collect()
}

#[test]
#[ignore = "slow, and needs Redis 8.10 and Valkey"]
fn the_allowed_values_are_those_of_the_real_servers() {
    let folder = tempfile::tempdir().unwrap();
    for (compatible, program) in RELEASES {
        let mut config = imitated_config(compatible);
        let mut compared = 0;
        let mut differing = BTreeMap::new();
        for name in real_defaults(program).into_keys() {
            let Some(parameter) = Parameter::by_name(name.as_bytes()) else { continue };
            for (value, is_taken) in real_values(program, folder.path(), &name) {
                compared += 1;
                if parameter.set_value(&mut config, value.as_bytes()).is_ok() != is_taken {
                    differing.insert(name.clone(), (value, is_taken));
                }
            }
        }
        assert!(compared > 500, "{program} has named only {compared} values");
        let names = BTreeSet::from_iter(differing.keys().cloned());
        assert_eq!(names, named_differences(compatible, "range"), "{program}: {differing:#?}");
    }
}

/// The mean of a measure in the imitation, and with the real server in the simulator.
fn imitated_and_real(
    (compatible, program): (&str, &str),
    setup: &str,
    measure: &str,
    seeds: u32,
) -> [f64; 2] {
    require(&format!("{program} --version"));
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("setup.toml"), format!("compatible = '{compatible}'\n{setup}"))
        .unwrap();
    // The imitation is cheap, so it plays more seeds.
    [(&[][..], 3 * seeds), (&["--server", program], seeds)].map(|(server, seeds)| {
        let range = format!("1..{seeds}");
        let output =
            squall(folder.path(), &[&["run", "setup.toml", "--json", "--seeds", &range], server].concat());
        let reports = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<serde_json::Value>();
        let values =
            Vec::from_iter(reports.flatten().filter_map(|report| report["measures"][measure].as_f64()));
        assert_eq!(values.len(), seeds as usize, "{}", text(&output));
        values.iter().sum::<f64>() / f64::from(seeds)
    })
}

#[track_caller]
fn assert_fails_over_as_soon(setup: &str) {
    for release in RELEASES {
        let [imitated, real] = imitated_and_real(release, setup, "failover", 10);
        assert!(
            (imitated / real - 1.0).abs() < 0.15,
            "{release:?}: {imitated} s instead of {real} s\n{setup}"
        );
    }
}

#[test]
#[ignore = "slow, and needs ptrace, Redis 8.10 and Valkey"]
fn a_cluster_fails_over_as_soon_as_a_real_one() {
    for replicas in [1, 2] {
        assert_fails_over_as_soon(&format!(
            "cluster = {{ primaries = 3, replicas = {replicas} }}
            server = {{ cluster-node-timeout = 1500, repl-diskless-sync-delay = 0 }}
            clients = [{{ work = {{ rate = 5, slots = [0, 5000], timeout = '100ms' }} }}]
            fault = [{{ at = '1s', for = '4s', fault = 'crash', node = 'a1' }}]"
        ));
    }
}

#[test]
#[ignore = "slow, and needs ptrace, Redis 8.10 and Valkey"]
fn sentinels_fail_over_as_soon_as_real_ones() {
    assert_fails_over_as_soon(&format!(
        "{PAIR}
        sentinel = [{{ config.down-after-milliseconds = 3000 }}]
        server.repl-diskless-sync-delay = 0
        clients = [{{ work = {{ rate = 5, timeout = '100ms' }} }}]
        fault = [{{ at = '1s', for = '6s', fault = 'crash', node = 'a' }}]"
    ));
}

#[test]
#[ignore = "slow, and needs ptrace, Redis 8.10 and Valkey"]
fn a_failover_that_sentinels_are_told_to_make_takes_as_long_as_a_real_one() {
    let setup = format!(
        "{PAIR}
        sentinel = [{{}}]
        server = {{ min-replicas-to-write = 1, repl-diskless-sync-delay = 0 }}
        clients = [{{ count = 1, work = {{ sentinel = true, rate = 20 }} }}]
        operator = [{{ at = '2s', do = 'send', node = 's1', words = ['SENTINEL', 'FAILOVER', 'mymaster'] }}]"
    );
    for release in RELEASES {
        let [imitated, real] = imitated_and_real(release, &setup, "failover", 2);
        assert!((imitated / real - 1.0).abs() < 0.15, "{release:?}: {imitated} s instead of {real} s");
    }
}

#[test]
#[ignore = "slow, and needs ptrace, Redis 8.10 and Valkey"]
fn a_primary_resumes_its_writes_after_a_failed_order_as_soon_as_a_real_one() {
    let setup = "cluster = { primaries = 3, replicas = 1 }
        server.repl-diskless-sync-delay = 0
        clients = [{ work = { rate = 10, slots = [0, 99], timeout = '100ms' } }]
        fault = [{ at = '0s', for = '9s', fault = 'bus', from = ['a2', 'a3'], to = ['b1'], messages = ['vote'] }]
        operator = [{ at = '1s', do = 'failover', node = 'b1' }]";
    for release in RELEASES {
        let [imitated, real] = imitated_and_real(release, setup, "longest-outage", 1);
        assert!((imitated / real - 1.0).abs() < 0.15, "{release:?}: {imitated} s instead of {real} s");
    }
}

#[test]
#[ignore = "slow, and needs ptrace and Redis 8.10"]
fn sentinels_that_are_told_to_fail_over_promote_an_empty_replica_as_real_ones_do() {
    let setup = format!(
        "{PAIR}
        sentinel = [{{}}]
        clients = [{{ count = 1, work = {{ sentinel = true, rate = 5 }} }}]
        fault = [{{ at = '1s', for = '100ms', fault = 'power-loss', node = 'b', empty_disk = true }}]
        operator = [{{ at = '4s', do = 'send-once', node = 's1', words = ['SENTINEL', 'FAILOVER', 'mymaster'] }}]"
    );
    assert_eq!(imitated_and_real(RELEASES[0], &setup, "promotions", 1), [1.0, 1.0]);
}

/// The imitation names `remembered-election` in exactly the run in which the real server differs.
#[test]
#[ignore = "slow, and needs ptrace, Redis 8.10 and Valkey"]
fn only_redis_remembers_an_election_and_only_for_four_node_timeouts() {
    let [redis, valkey] = RELEASES;
    for (release, third, agrees) in [(redis, "3s", false), (redis, "8s", true), (valkey, "3s", true)] {
        let [imitated, real] = imitated_and_real(release, &three_failovers(third), "epoch", 1);
        assert_eq!(imitated == real, agrees, "{release:?}, {third}: epoch {imitated} and {real}");
    }
}

#[test]
#[ignore = "slow, and needs ptrace, Redis 8.10 and Valkey"]
fn only_redis_enforces_a_soft_limit_below_the_backlog() {
    let setup = format!(
        "{PAIR}
        links.window = '64kb'
        clients = [{{ work = {{ kind = 'registers', rate = 10, reads = 0, value = '32kb', write_to = ['a'] }} }}]
        fault = [{{ at = '1s', for = '8s', fault = 'pause', node = 'b' }}]
        [server]
        repl-diskless-sync-delay = 0
        repl-backlog-size = '16mb'
        client-output-buffer-limit = 'replica 32mb 256kb 1'"
    );
    let reconnects =
        |release| imitated_and_real(release, &setup, "partial-resyncs", 1).map(|count| count > 0.0);
    assert_eq!(RELEASES.map(reconnects), [[true, true], [false, false]]);
}
