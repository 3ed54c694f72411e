//! The state of each node over time, for the coloured band of its lane. The times at which its process stops and at
//! which it takes a role are exact where the run has recorded them. All else follows from its samples.

use squall_clock::Mono;
use squall_runner::nodes::node_state::NodeState;
use squall_runner::nodes::sampler::StateSample;
use squall_runner::run::run_record::RunRecord;
use squall_sim::Run;
use squall_sim::page::{StateSpan, TimelineView};

/// The kinds of states, and their names in the legend.
pub(super) const LEGEND: [(&str, &str); 10] = [
    ("primary", "primary"),
    ("in-step", "replica, link up"),
    ("syncing", "receives a dataset"),
    ("apart", "replica, link down"),
    ("paused", "paused"),
    ("off", "stopped"),
    ("starting", "role not known"),
    ("sentinel", "sentinel"),
    ("suspecting", "sentinel, primary down"),
    ("leading", "sentinel, leads the failover"),
];

/// The address that a replica names while it knows no primary.
const NO_PRIMARY: &str = "?";

/// From this time on, a node is in a state of this kind and with this text.
type Change = (Mono, &'static str, String);

/// What the record says about the role of a node at one time.
enum Observation<'a> {
    Sample(&'a StateSample),
    TakesRole { is_primary: bool },
    ProcessEnds,
}

pub(super) fn states_of(node: &str, run: &Run<RunRecord>, view: TimelineView<'_>) -> Vec<StateSpan> {
    let end = Mono(run.simulated.0);
    let stops = view.downtime(node, end);
    let mut changes: Vec<Change> = Vec::new();
    // When the role of the running process was last known, and whether it was the primary's.
    let mut known: Option<(Mono, bool)> = None;
    for (at, observation) in observations(node, &run.outcome, &stops) {
        let was_primary = known.is_some_and(|(_, was_primary)| was_primary);
        known = match observation {
            Observation::Sample(sample) => {
                // Without the exact time of a change, the band must not claim either role between two samples.
                if let Some((since, _)) = known.filter(|_| was_primary != sample.state.is_primary) {
                    changes.push((since, "starting", "changes its role within this period".to_owned()));
                }
                let (kind, text) = of_sample(sample);
                changes.push((at, kind, text));
                Some((at, sample.state.is_primary))
            }
            Observation::TakesRole { is_primary } => {
                if is_primary != was_primary {
                    let (kind, text) = if is_primary { ("primary", "primary") } else { ("apart", "replica") };
                    changes.push((at, kind, text.to_owned()));
                }
                Some((at, is_primary))
            }
            Observation::ProcessEnds => None,
        };
    }
    spans_of(changes, &stops, ("starting", "started, not yet heard of"), end)
}

/// All observations of a node, in the order of time.
fn observations<'a>(node: &str, record: &'a RunRecord, stops: &[StateSpan]) -> Vec<(Mono, Observation<'a>)> {
    let samples = record.samples.iter().filter(|sample| sample.node == node);
    let mut all = Vec::from_iter(samples.map(|sample| (sample.at, Observation::Sample(sample))));
    let ends = stops.iter().filter(|stop| stop.kind == "off");
    all.extend(ends.map(|stop| (stop.from, Observation::ProcessEnds)));
    let roles = record.roles_taken(node).into_iter();
    all.extend(roles.map(|(at, is_primary)| (at, Observation::TakesRole { is_primary })));
    all.sort_by_key(|(at, _)| *at);
    all
}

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
    let end = Mono(run.simulated.0);
    spans_of([first].into_iter().chain(changes).collect(), &view.downtime(name, end), WATCHING, end)
}

/// `restarted` is the state of a new process until its first change. One that was only paused goes on as it was.
fn spans_of(
    mut observed: Vec<Change>,
    stops: &[StateSpan],
    restarted: (&'static str, &str),
    end: Mono,
) -> Vec<StateSpan> {
    // Drops samples from times at which the process did not run.
    observed.retain(|(at, _, _)| !stops.iter().any(|stop| stop.from <= *at && *at < stop.until));
    let mut changes: Vec<Change> = Vec::new();
    for stop in stops {
        let earlier = changes.iter().chain(&observed).filter(|(at, _, _)| *at <= stop.from);
        let resumed = earlier.max_by_key(|(at, _, _)| *at).filter(|_| stop.kind == "paused");
        let (kind, text) = resumed.map_or(restarted, |(_, kind, text)| (*kind, text.as_str()));
        let after = (stop.until, kind, text.to_owned());
        changes.extend([(stop.from, stop.kind, stop.text.clone()), after]);
    }
    changes.extend(observed);
    changes.sort_by_key(|(at, _, _)| *at);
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
        _ if follows == NO_PRIMARY => ("apart", "replica that knows no primary".to_owned()),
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
