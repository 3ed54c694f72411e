//! Runs every workload against a small group of servers: operations succeed, the checkers evaluate them, and report
//! no violation. Also checks what links, keys, arrivals, sentinels and WAIT mean for the clients.

use std::collections::BTreeSet;

use squall_scenarios::{Amount, Report, RunOptions, Scenario, SquallRules, play};
use squall_sim::{WorkloadKind, slot_of};

/// Two nodes, and clients that run `work` for three seconds.
fn played(work: &str, more: &str) -> Report {
    let text = format!(
        "title = \"clients at work\"\n\
         [[node]]\nname = \"a\"\n[[node]]\nname = \"b\"\nreplica_of = \"a\"\n\
         [[clients]]\nname = \"w\"\ncount = 3\nwork = {{ rate = 50, write_to = [\"a\"], {work} }}\n{more}\n\
         [faults]\nduration = \"3s\"\n[recovery]\nwithin = \"20s\"\n\
         [server]\nrepl-diskless-sync-delay = 0\n"
    );
    let scenario = Scenario::read("workloads.toml", &text, &SquallRules)
        .unwrap_or_else(|error| panic!("{error}\n{text}"));
    let options = RunOptions { seed: 3, ..RunOptions::default() };
    play("workloads", &scenario, options).unwrap_or_else(|failure| panic!("{failure}"))
}

fn counted(report: &Report, measure: &str) -> u64 {
    match report.measures.get(measure) {
        Amount::Count(count) => count,
        other => panic!("{measure} is {other}"),
    }
}

#[test]
fn every_workload_runs_without_violations() {
    for &kind in WorkloadKind::ALL {
        let name = kind.name_and_meaning().0;
        let only_writes = kind.is_append_only()
            || kind.is_pubsub()
            || kind.is_locking()
            || matches!(
                kind,
                WorkloadKind::RateLimits
                    | WorkloadKind::MixedCommands
                    | WorkloadKind::Races
                    | WorkloadKind::EditRaces
                    | WorkloadKind::Promises
                    | WorkloadKind::Caches
                    | WorkloadKind::Sessions
                    | WorkloadKind::Namesakes
                    | WorkloadKind::Successors
                    | WorkloadKind::MergedValues
                    | WorkloadKind::Members
                    | WorkloadKind::Queries
                    | WorkloadKind::Scans
                    | WorkloadKind::CompareAndSwap
            );
        let reads = if only_writes { "0.0" } else { "0.5" };
        let report = played(&format!("kind = \"{name}\", keys = 4, reads = {reads}"), "");
        assert!(report.passed(), "{name}: {report}");
        assert!(report.operations > 100 || kind.is_locking(), "{name}: {report}");
        let never = [
            "lost-writes",
            "resurrected-writes",
            "stale-reads",
            "non-monotonic-reads",
            "read-your-writes-violations",
            "atomicity-violations",
            "mutual-exclusion-violations",
            "fenced-writes",
            "fencing-violations",
            "rate-limit-violations",
            "non-linearizable-keys",
            "undecided-keys",
            "repeated-deliveries",
            "missing-deliveries",
            "repeated-messages",
            "reordered-messages",
            "missed-messages",
            "impossible-offsets",
            "memory-limit-violations",
            "unknown-operations",
            "wrong-query-results",
            "dependency-cycles",
            "transaction-anomalies",
        ];
        for measure in never {
            assert_eq!(counted(&report, measure), 0, "{name}: {measure}\n{report}");
        }
        let deliveries = counted(&report, "deliveries");
        assert_eq!(deliveries > 50, kind.is_consumed(), "{name}: {deliveries} deliveries");
        // Three clients publish fifty messages per second to four channels. Each of three subscribers receives all
        // channels, or one.
        let heard = counted(&report, "received-messages");
        let expected = match kind {
            WorkloadKind::Channels => 1_000..=1_400,
            WorkloadKind::ShardChannels => 250..=350,
            // Each write has three events, but the last keys outlive the run.
            WorkloadKind::KeyspaceEvents => 3_000..=4_200,
            _ => 0..=0,
        };
        assert!(expected.contains(&heard), "{name}: {heard} messages");
    }
}

/// In a closed loop, a client at a distance of fifty milliseconds runs ten operations per second.
#[test]
fn the_latency_between_zones_is_that_of_the_route() {
    let places = "[[zone]]\nname = \"oslo\"\nmachines = [\"w1\", \"w2\", \"w3\"]\n\
                  [[zone]]\nname = \"rome\"\nmachines = [\"a\", \"b\"]\n\
                  [[route]]\nbetween = [\"oslo\", \"rome\"]\nlink = { latency = \"50ms\" }";
    let (near, far) = (played("kind = \"appends\"", ""), played("kind = \"appends\"", places));
    assert!(counted(&near, "acknowledged-writes") > 400);
    let written = counted(&far, "acknowledged-writes");
    assert!((80..=100).contains(&written), "three clients, ten a second, three seconds: {written}");
    let apart =
        "[[fault]]\nat = \"1s\"\nfor = \"10s\"\nfault = \"partition\"\nleft = [\"oslo\"]\nright = [\"rome\"]";
    let cut_off =
        counted(&played("kind = \"appends\"", &format!("{places}\n{apart}")), "acknowledged-writes");
    assert!((20..=60).contains(&cut_off), "a fault may name a zone: {cut_off}");
}

const PAIR: &str = "node = [{ name = 'a' }, { name = 'b', replica_of = 'a' }]";

fn report_of(text: &str) -> Report {
    let scenario = Scenario::read("workloads.toml", text, &SquallRules);
    let scenario = scenario.unwrap_or_else(|error| panic!("{error}\n{text}"));
    let options = RunOptions { seed: 1, history: true, ..RunOptions::default() };
    let report = play("workloads", &scenario, options).unwrap_or_else(|failure| panic!("{failure}"));
    assert!(report.passed(), "{report}\n{text}");
    report
}

fn seconds(report: &Report, measure: &str) -> f64 {
    report.measures.get(measure).as_f64().unwrap_or_else(|| panic!("{measure} has no value in\n{report}"))
}

/// The clients' lines of the exported history that contain `mark`.
fn events<'a>(report: &'a Report, mark: &'a str) -> impl Iterator<Item = &'a str> {
    let history = report.history.as_deref().expect("it was asked for");
    history.lines().filter(move |line| line.contains(mark) && line.contains(":operation"))
}

/// The text between `before` and the next `after`.
fn between<'a>(line: &'a str, before: &str, after: char) -> &'a str {
    let (_, rest) = line.split_once(before).unwrap_or_else(|| panic!("{line} lacks {before}"));
    rest.split(after).next().unwrap_or_default()
}

/// The nodes that have served the operations with this `:f`, in the order in which they first did.
fn serving_nodes<'a>(report: &'a Report, function: &str) -> Vec<&'a str> {
    let mut seen = BTreeSet::new();
    let served = events(report, ":type :ok").filter(|line| line.contains(function));
    served.map(|line| between(line, ":node \"", '"')).filter(|node| seen.insert(*node)).collect()
}

#[test]
fn default_keys_reach_every_shard() {
    for (shards, clients) in [(3, 3), (5, 1), (5, 2), (4, 7)] {
        for work in
            ["", "kind = 'counters'", "kind = 'sets', in_flight = 3", "kind = 'registers', proxy = true"]
        {
            let report = report_of(&format!(
                "cluster.primaries = {shards}\nfaults.duration = '2s'
                 clients = [{{ count = {clients}, work = {{ {work} }} }}]"
            ));
            let slots = events(&report, ":type :ok").map(|line| slot_of(between(line, "\"", '"').as_bytes()));
            let reached: BTreeSet<u32> = slots.map(|slot| u32::from(slot) * shards / 16_384).collect();
            assert_eq!(reached, (0..shards).collect(), "{clients} clients with {work}");
        }
    }
}

#[test]
fn chosen_keys_and_slots_stay_as_they_are() {
    for work in ["kind = 'counters', keys = 1", "kind = 'counters', slots = [0, 99]", "slots = [0, 99]"] {
        let report = report_of(&format!(
            "cluster.primaries = 3\nfaults.duration = '1s'\nclients = [{{ count = 2, work = {{ {work} }} }}]"
        ));
        assert_eq!(serving_nodes(&report, ""), ["a1"], "{work}");
    }
}

/// The gaps of a Poisson process have a standard deviation that equals their mean.
#[test]
fn random_arrivals_are_a_poisson_process_in_closed_and_open_loops() {
    for more in ["", ", open = true", ", in_flight = 50"] {
        let report = report_of(&format!(
            "node = [{{ name = 'a' }}]\nfaults.duration = '40s'
             clients = [{{ work = {{ kind = 'counters', rate = 50, arrivals = 'random'{more} }} }}]"
        ));
        let time = |line| between(line, ":time ", ',').parse::<f64>().expect("nanoseconds") / 1e6;
        let starts: Vec<f64> = events(&report, ":type :invoke").map(time).collect();
        let gaps: Vec<f64> = starts.array_windows().map(|[one, next]| next - one).collect();
        let mean = gaps.iter().sum::<f64>() / gaps.len() as f64;
        let variance = gaps.iter().map(|gap| (gap - mean) * (gap - mean)).sum::<f64>() / gaps.len() as f64;
        assert!((18.5..21.5).contains(&mean), "{mean} ms with {more}");
        assert!((0.9..1.1).contains(&(variance.sqrt() / mean)), "{variance} with {more}");
    }
}

/// The primary is not the first node, so a client with a list of nodes would begin by reading at a replica.
#[test]
fn clients_follow_the_sentinels_through_a_failover() {
    for more in ["", ", in_flight = 20", ", in_flight = 20, pool = true, database = 2"] {
        let report = report_of(&format!(
            "node = [{{ name = 'b', replica_of = 'a' }}, {{ name = 'a' }}]
             sentinel = [{{ config.down-after-milliseconds = 1000 }}]
             fault = [{{ at = '2s', for = '6s', fault = 'crash', node = 'a' }},
                      {{ at = '1s', for = '7s', fault = 'crash', node = 's1' }}]
             clients = [{{ work = {{ kind = 'counters', reads = 0.5, rate = 300, sentinel = true{more} }} }}]"
        ));
        assert_eq!(serving_nodes(&report, ":f :read"), ["a", "b"], "{more}");
        assert_eq!(serving_nodes(&report, ":f :add"), ["a", "b"], "{more}");
        // Reads would go on at the replica at once if the client had not waited for the sentinels.
        assert!((1.0..4.0).contains(&seconds(&report, "longest-outage")), "{more}: {report}");
    }
}

#[test]
fn reads_go_to_a_replica_that_the_sentinels_name_or_else_to_the_primary() {
    let report = report_of(&format!(
        "{PAIR}\nsentinel = [{{ config.down-after-milliseconds = 1000 }}]\ncpu_speed = 1.0
         fault = [{{ at = '2s', for = '4s', fault = 'crash', node = 'b' }}]
         clients = [{{ work = {{ kind = 'counters', reads = 0.5, sentinel = true, replica_reads = true }} }}]"
    ));
    assert_eq!(serving_nodes(&report, ":f :read"), ["b", "a"]);
    assert_eq!(serving_nodes(&report, ":f :add"), ["a"]);
}

#[test]
fn the_members_of_a_group_answer_in_place_of_sentinels() {
    let report = report_of(
        "group = true\nnode = [{ name = 'a' }, { name = 'b' }, { name = 'c' }]\nfaults.duration = '1s'
         clients = [{ work = { kind = 'counters', reads = 0.5, sentinel = true, replica_reads = true } }]",
    );
    let (writes, reads) = (serving_nodes(&report, ":f :add"), serving_nodes(&report, ":f :read"));
    assert!(writes.len() == 1 && reads.len() == 1 && writes != reads, "{writes:?} and {reads:?}");
}

/// All links take 10 ms. The write takes one round trip, and the WAIT behind it one to the replica and one of its own.
#[test]
fn a_pipelined_wait_saves_a_round_trip() {
    let latency = |pipelined: bool| {
        let report = report_of(&format!(
            "{PAIR}\nlinks.latency = '10ms'\nfaults.duration = '2s'
             clients = [{{ work = {{ rate = 5, wait = {{ replicas = 1, within = '500ms', pipelined = {pipelined} }} }} }}]"
        ));
        seconds(&report, "latency-p50-before")
    };
    let (apart, together) = (latency(false), latency(true));
    assert!((0.059..0.063).contains(&apart) && (0.039..0.043).contains(&together), "{apart} and {together}");
}

#[test]
fn each_write_of_a_pipeline_needs_its_own_confirmation() {
    for more in ["", ", proxy = true", ", kind = 'list-append'"] {
        let report = report_of(&format!(
            "{PAIR}\nlinks.latency = '10ms'\nfaults.duration = '4s'
             fault = [{{ at = '3s', for = '1s', fault = 'pause', node = 'b' }}]
             [[clients]]
             work = {{ rate = 30, in_flight = 30, batch = 30, timeout = '9s', \
                       wait = {{ replicas = 1, within = '50ms', pipelined = true }}{more} }}"
        ));
        // A WAIT times out after 50 to 150 ms, so some of the batch in the pause fail, and the rest outlast it.
        assert!((5..=20).contains(&counted(&report, "unknown-operations")), "{more}: {report}");
        assert_eq!(counted(&report, "late-replies"), 0, "{more}: {report}");
    }
}

/// The link carries 50 kB of the 200 kB a second. A window of 4 MB would take in the rest, and release it that slowly.
#[test]
fn the_lag_behind_a_narrow_link_ends_soon_after_it() {
    let report = report_of(&format!(
        "{PAIR}\nfault = [{{ at = '0s', for = '10s', fault = 'link', from = ['a'], to = ['b'], change.bandwidth = '400kbit' }}]
         clients = [{{ work = {{ kind = 'registers', rate = 20, value = '10kb' }} }}]"
    ));
    assert!((7.0..13.0).contains(&seconds(&report, "peak-lag")), "{report}");
}

/// With a window of 256 kB, a round trip of 90 ms would carry less than 3 MB a second.
#[test]
fn the_default_window_lets_a_distant_replica_keep_up() {
    let report = report_of(&format!(
        "{PAIR}\nfaults.duration = '3s'
         zone = [{{ name = 'eu', machines = ['a', 'c'] }}, {{ name = 'us', machines = ['b'] }}]
         route = [{{ between = ['eu', 'us'], link.latency = '45ms' }}]
         clients = [{{ work = {{ kind = 'registers', rate = 400, value = '10kb' }} }}]"
    ));
    assert!(seconds(&report, "peak-lag") < 0.1, "{report}");
}
