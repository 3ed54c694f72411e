//! Requests across shards: their workloads, the faults that are aimed at their rounds, and what the swarms draw of both.

use squall_runner::run::run_record::RunRecord;
use squall_runner::run::simulation::record;
use squall_scenario_format::aims::Moment;
use squall_scenarios::catalog::find_source;
use squall_scenarios::{Amount, Report, RunOptions, Scenario, SquallRules, play};
use squall_sim::checkers::{check_transactions, torn_transactions};
use squall_sim::{Fault, ListAccess, Outcome, is_text_list};

const GROUPS: &str = "cluster = { primaries = 2, replicas = 2, groups = true }\nfaults.duration = '2s'\n";
const LEDGER: &str = "clients = [{ count = 2, work = { kind = 'transfers', proxy = true, reads = 0.3 } }]\n";

fn read(text: &str) -> Scenario {
    Scenario::read("across.toml", text, &SquallRules).unwrap_or_else(|error| panic!("{error}"))
}

fn played(text: &str) -> Report {
    play("across", &read(text), RunOptions::default()).unwrap_or_else(|failure| panic!("{failure}"))
}

fn recorded(text: &str) -> RunRecord {
    record(&read(text), RunOptions::verdict(1)).expect("nothing panics").outcome
}

fn contending_lists() -> RunRecord {
    let work = "kind = 'list-append', proxy = true, across_shards = true, rate = 60, reads = 0.3, arrivals = 'random'";
    recorded(&format!("{GROUPS}clients = [{{ count = 4, work = {{ {work} }} }}]"))
}

#[test]
fn a_ledger_notices_an_amount_that_came_from_nowhere() {
    let text = "node = [{ name = 'a' }]
        clients = [{ work = { kind = 'transfers', keys = 3, reads = 0.5 } }]
        faults.duration = '2s'
        operator = [{ at = '1s', do = 'send', node = 'a', words = ['INCR', 'account:2'] }]";
    let found = recorded(text);
    assert_eq!(found.final_data.expect("the data was read").split_pairs, ["account:0"]);
    let report = played(text);
    assert!(!report.passed(), "{report}");
    assert!(matches!(report.measures.get("atomicity-violations"), Amount::Count(5..)), "{report}");
}

/// A server that always refused a condition would show no anomaly either.
#[test]
fn conditions_across_shards_both_hold_and_fail() {
    let found = contending_lists();
    let is_creation = |accesses: &[ListAccess]| {
        let (reads, appends) = accesses.split_at(accesses.len() / 2);
        let is_fresh =
            |read: &ListAccess| matches!(read, ListAccess::Read { elements: Some(it), .. } if it.is_empty());
        reads.len() > 1
            && reads.iter().all(|read| is_fresh(read) && is_text_list(read.list()))
            && reads.iter().map(ListAccess::list).eq(appends.iter().map(ListAccess::list))
    };
    assert!(found.transactions.values().any(|accesses| is_creation(accesses)));
    let failed =
        found.history.iter().filter(|it| it.is_served() && matches!(it.outcome, Outcome::Refused(_)));
    assert!((5..found.history.len() / 5).contains(&failed.count()));
    let checked = check_transactions(&found.history, &found.transactions, &found.final_lists);
    assert_eq!((checked.cycles, checked.anomalies), (vec![], vec![]));
}

#[test]
fn a_copy_that_lacks_one_append_of_a_transaction_is_torn() {
    let mut found = contending_lists();
    assert_eq!(torn_transactions(&found.transactions, &found.final_lists), []);
    let is_append = |access: &&ListAccess| matches!(access, ListAccess::Append { .. });
    let mut acknowledged = found.history.iter().filter(|operation| operation.is_acknowledged());
    let (id, second) = acknowledged
        .find_map(|it| Some((it.id, found.transactions[&it.id].iter().filter(is_append).nth(1)?)))
        .expect("some transaction appends twice");
    let ListAccess::Append { list, element } = second else { unreachable!("it was chosen as an append") };
    found.final_lists.get_mut(list).expect("the list was read").retain(|other| other != element);
    assert_eq!(torn_transactions(&found.transactions, &found.final_lists), [id]);
}

#[test]
fn an_aimed_fault_meets_its_node_at_its_moment() {
    for (after, victim, shown_by) in [
        (Moment::Stored, "participant", Moment::Stored),
        (Moment::Decided, "home", Moment::Decided),
        (Moment::Decided, "participant", Moment::Stored),
        (Moment::PrepareRound, "proxy", Moment::HoldRound),
    ] {
        let fault = format!("at = '0s', for = '200ms', fault = 'pause', node = '{victim} of the request'");
        let aim = format!("aim = [{{ at = '1s', after = '{}', faults = [{{ {fault} }}] }}]", after.name());
        let found = recorded(&format!("{GROUPS}{LEDGER}{aim}"));
        let [injected] = &found.injected_faults[..] else { panic!("{:?}", found.injected_faults) };
        let Fault::Pause { node } = &injected.fault else { panic!("{injected:?}") };
        let was_aimed_at = found.attempts.values().any(|events| {
            events.iter().any(|it| {
                it.moment == after && injected.from.since(it.at).as_micros() < 300 && it.at <= injected.from
            }) && events.iter().any(|it| it.moment == shown_by && it.node == *node)
        });
        assert!(was_aimed_at, "{aim}: {injected:?}");
    }
}

#[test]
fn an_aim_moves_slots_or_makes_a_backup() {
    let aim = |what| format!("{GROUPS}{LEDGER}aim = [{{ at = '500ms', after = 'decided', {what} }}]");
    let report = played(&aim("moves = [{ at = '0s', from = 'home of the request' }]"));
    assert!(report.passed(), "{report}");
    assert_eq!(report.measures.get("moved-slots"), Amount::Count(1), "{report}");
    let backups = recorded(&aim("backup = '0s'")).backups;
    assert_eq!((backups.successes, backups.violations), (1, vec![]));
}

#[test]
fn an_aim_whose_moment_never_comes_fails_the_run() {
    let clients = "clients = [{ work.proxy = true }]\n";
    let report =
        played(&format!("{GROUPS}{clients}aim = [{{ at = '1s', after = 'stored', backup = '0s' }}]"));
    assert!(!report.passed() && report.to_string().contains("has reached `stored`"), "{report}");
}

#[test]
fn mistakes_in_aims_and_ledgers_are_refused() {
    let aim = |after, node| {
        format!(
            "{GROUPS}aim = [{{ at = '1s', after = '{after}', faults = [{{ at = '0s', fault = 'crash', node = '{node}' }}] }}]"
        )
    };
    let ledger = |keys| {
        format!("{{ name = 'l{keys}x', work = {{ kind = 'transfers', proxy = true, keys = {keys} }} }}")
    };
    for (text, complaint) in [
        (aim("held", "home of the request"), "is not known yet after `held`"),
        (aim("stored", "hme of the request"), "home of the request"),
        (format!("{GROUPS}aim = [{{ at = '1s', after = 'read' }}]"), "needs `faults`, `moves` or `backup`"),
        (aim("stored", "a").replace(GROUPS, "node = [{ name = 'a' }]\n"), "needs a [cluster]"),
        (format!("{GROUPS}clients = [{{ work.kind = 'transfers' }}]"), "need `proxy = true`"),
        (format!("{GROUPS}clients = [{}, {}]", ledger(2), ledger(3)), "share one ledger"),
        (
            format!("{GROUPS}clients = [{{ work = {{ proxy = true, across_shards = true }} }}]"),
            "is for list-append",
        ),
    ] {
        let error = Scenario::read("wrong.toml", &text, &SquallRules).expect_err(&text).to_string();
        assert!(error.contains(complaint), "{error}");
    }
}

#[test]
fn most_clusters_of_groups_in_the_swarms_have_transactions_across_shards() {
    for name in ["cluster-group-swarm", "proxy-swarm"] {
        let swarm = find_source(name).expect("it is built in");
        let mut drawn = Vec::from_iter((1..=200).map(|seed| swarm.scenario_for(seed)));
        drawn.retain(|it| it.scenario.cluster.is_some_and(|spec| spec.groups));
        let judged = drawn.iter().filter(|it| it.scenario.expects("dependency-cycles")).count();
        assert!(judged * 4 > drawn.len() * 3, "{name}: {judged} of {}", drawn.len());
        for word in ["replicas of the home", "aim.moves", "backup = ", "transfers", "batch = 12", "queues"] {
            assert!(drawn.iter().any(|it| it.text.contains(word)), "{name} never draws {word}");
        }
        drawn.iter().for_each(|it| drop(read(&it.text)));
    }
}
