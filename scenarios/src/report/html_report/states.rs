//! The state of each node over time, for the coloured band of its lane. It follows from the samples of the node, and
//! from the status of its process.

use squall_clock::Mono;
use squall_runner::nodes::node_state::NodeState;
use squall_runner::nodes::sampler::StateSample;
use squall_runner::run::run_record::RunRecord;
use squall_sim::Run;
use squall_sim::page::{StateSpan, TimelineView};

pub(super) fn states_of(node: &str, run: &Run<RunRecord>, view: TimelineView<'_>) -> Vec<StateSpan> {
    let mut changes = Vec::new();
    for sample in run.outcome.samples.iter().filter(|sample| sample.node == node) {
        let (kind, text) = of_sample(sample);
        changes.push((sample.at, kind, text));
    }
    spans_of(node, changes, ("starting", "started, not yet heard of"), run, view)
}

/// The states of sentinels, and their names in the legend.
pub(super) const SENTINEL_LEGEND: [(&str, &str); 3] = [
    ("sentinel", "sentinel"),
    ("suspecting", "sentinel, primary down"),
    ("leading", "sentinel, leads the failover"),
];

/// What a sentinel thinks of the primary follows from its log.
pub(super) fn states_of_sentinel(name: &str, run: &Run<RunRecord>, view: TimelineView<'_>) -> Vec<StateSpan> {
    const WATCHING: (&str, &str) = ("sentinel", "sentinel");
    let own = run.timeline.annotations.iter().filter(|line| line.source == name);
    let changes = own.filter_map(|line| {
        let mut words = line.text.strip_prefix("log X ")?.split(' ');
        let (kind, text) = match (words.next()?, words.next()?) {
            ("+sdown" | "-failover-abort-no-good-slave", "master") => {
                ("suspecting", "takes the primary for down")
            }
            ("+elected-leader", _) => ("leading", "leads the failover"),
            ("+tilt", _) => ("paused", "TILT: only watches"),
            ("-sdown", "master") | ("+switch-master" | "-tilt", _) => WATCHING,
            _ => return None,
        };
        Some((line.at, kind, text.to_owned()))
    });
    let first = (Mono(0), WATCHING.0, WATCHING.1.to_owned());
    spans_of(name, [first].into_iter().chain(changes).collect(), WATCHING, run, view)
}

/// `resumed` is the state of a process that runs again, until its next change.
fn spans_of(
    node: &str,
    mut changes: Vec<(Mono, &'static str, String)>,
    resumed: (&'static str, &str),
    run: &Run<RunRecord>,
    view: TimelineView<'_>,
) -> Vec<StateSpan> {
    let end = Mono(run.simulated.0);
    let processes = view.downtime(node, end);
    // Drops samples from times at which the process did not run.
    changes.retain(|(at, _, _)| !processes.iter().any(|stop| stop.from <= *at && *at < stop.until));
    for stop in &processes {
        changes.push((stop.from, stop.kind, stop.text.clone()));
        changes.push((stop.until, resumed.0, resumed.1.to_owned()));
    }
    changes.sort_by_key(|(at, kind, _)| (*at, *kind != resumed.0));
    let mut spans: Vec<StateSpan> = Vec::new();
    for (at, kind, text) in changes {
        match spans.last_mut() {
            Some(last) if last.kind == kind && last.text == text => {}
            Some(last) => {
                last.until = at;
                spans.push(StateSpan { from: at, until: end, kind, text });
            }
            None => spans.push(StateSpan { from: at, until: end, kind, text }),
        }
    }
    spans.retain(|span| span.from < span.until);
    spans
}

fn of_sample(sample: &StateSample) -> (&'static str, String) {
    let NodeState { is_primary, primary: follows, link_up, syncing, .. } = &sample.state;
    match (is_primary, link_up, syncing) {
        (true, _, _) => ("primary", "primary".to_owned() + &cluster_role_text(sample)),
        (false, true, _) => ("in-step", format!("replica of {follows}")),
        (false, false, true) => ("syncing", format!("receives the dataset of {follows}")),
        (false, false, false) => ("apart", format!("replica of {follows}, link down")),
    }
}

/// The configuration epoch and slots of a cluster's primary.
fn cluster_role_text(sample: &StateSample) -> String {
    let Some(view) = &sample.state.view else { return String::new() };
    let me = view.own_member();
    let slots: Vec<String> = me.slots.iter().map(|(first, last)| format!("{first}-{last}")).collect();
    let state = if view.ok { "" } else { ", the cluster is down" };
    format!(
        ", epoch {}, slots {}{state}",
        me.epoch,
        if slots.is_empty() { "none".into() } else { slots.join(" ") }
    )
}
