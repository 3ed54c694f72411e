//! Latency against the rate of a client that does not wait for its replies, and the time of a mass load.
//!
//! A client that waits slows down with the server, and so hides its delays. This one sends over one connection at a fixed
//! rate, as an application does whose threads share a connection. With three servers, Squall is a group, whose replies wait
//! for a majority. A peer is a primary with two replicas, for which its replies do not wait.

use std::time::Duration;

use super::Comparison;
use super::groups::{self, SYNCED_LOG};
use crate::Failure;
use crate::client::Client;
use crate::figures::{Goal, Row, Table};
use crate::launch::Server;
use crate::open_loop::{Phase, WriterControl, mass_load, write_strings_over};

const KEYS: u64 = 100_000;
const WARM_UP_TIME: Duration = Duration::from_millis(200);
const MEASURED_TIME: Duration = Duration::from_secs(2);
/// At this rate, the median is at most twice that of the first peer, plus the time for a round trip to a replica's disk.
const GOAL_RATE: u32 = 10_000;
const GOAL_RATIO: f64 = 2.0;
const GOAL_EXTRA_MS: f64 = 2.0;

struct Setup {
    name: &'static str,
    is_replicated: bool,
    settings: &'static [&'static str],
}

const SETUPS: [Setup; 3] = [
    Setup { name: "one server", is_replicated: false, settings: &[] },
    Setup { name: "one server, `appendfsync always`", is_replicated: false, settings: SYNCED_LOG },
    Setup { name: "three servers, `appendfsync always`", is_replicated: true, settings: SYNCED_LOG },
];

struct Latency {
    p50_ms: f64,
    p99_ms: f64,
}

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let keys = comparison.options.requests;
    let mut medians = Vec::new();
    let mut tails = Vec::new();
    let mut loads = Vec::new();
    for setup in &SETUPS {
        let sides: Vec<Vec<Server>> = (0..comparison.servers.len())
            .map(|side| setup.start(comparison, side))
            .collect::<Result<_, _>>()?;
        for &rate in &comparison.options.rates {
            let rounds = comparison.take_turns(|side| setup.latency(comparison, &sides[side][0], rate))?;
            let row = |figure: fn(&Latency) -> f64| {
                let figures: Vec<Vec<f64>> =
                    rounds.iter().map(|side| side.iter().map(figure).collect()).collect();
                Row::new(&[setup.name, &rate.to_string()], &figures)
            };
            let median = row(|latency| latency.p50_ms);
            let goal =
                median.values.get(1).filter(|_| rate == GOAL_RATE).map(|peer_ms| median_goal(*peer_ms));
            medians.push(median.with_goal(goal));
            tails.push(row(|latency| latency.p99_ms));
        }
        let rounds = comparison.take_turns(|side| setup.mass_load_seconds(&sides[side][0], keys))?;
        loads.push(Row::new(&[setup.name], &rounds).with_goal(Some(Goal::RatioAtMost(GOAL_RATIO))));
        eprintln!("{}: done", setup.name);
    }
    let by_rate =
        |title: &str, rows| Table { title: title.to_owned(), labels: vec!["set-up", "SETs a second"], rows };
    Ok(vec![
        by_rate("Latency p50, ms", medians),
        by_rate("Latency p99, ms", tails),
        Table { title: format!("Mass load of {keys} keys, seconds"), labels: vec!["set-up"], rows: loads },
    ])
}

/// The limit is rounded down to two decimals, since the table shows it.
fn median_goal(peer_ms: f64) -> Goal {
    Goal::AtMost(((GOAL_RATIO * peer_ms + GOAL_EXTRA_MS) * 100.0).floor() / 100.0)
}

impl Setup {
    /// Starts the servers of one program. The first one takes the writes.
    fn start(&self, comparison: &Comparison<'_>, side: usize) -> Result<Vec<Server>, Failure> {
        let program = &comparison.servers[side];
        let is_squall = side == 0;
        if !self.is_replicated {
            Ok(vec![comparison.start_on_both_cores(program, self.settings)?])
        } else if is_squall {
            groups::group(comparison, self.settings)
        } else {
            groups::asynchronous(comparison, program, self.settings)
        }
    }

    fn latency(&self, comparison: &Comparison<'_>, primary: &Server, rate: u32) -> Result<Latency, Failure> {
        let control = WriterControl::default();
        let mut latencies = std::thread::scope(|scope| {
            let writer = scope.spawn(|| write_strings_over(1, primary.port(), rate, KEYS, &control));
            let waited = comparison.interrupt.sleep(WARM_UP_TIME).and_then(|()| {
                control.set_phase(Phase::Baseline);
                comparison.interrupt.sleep(MEASURED_TIME)
            });
            control.stop();
            waited?;
            writer.join().expect("the writer does not panic")
        })?;
        self.clean_up(primary)?;
        let mut quantile_ms = |share| latencies.quantile(Phase::Baseline, share).as_secs_f64() * 1e3;
        Ok(Latency { p50_ms: quantile_ms(0.5), p99_ms: quantile_ms(0.99) })
    }

    fn mass_load_seconds(&self, primary: &Server, keys: u64) -> Result<f64, Failure> {
        let time = mass_load(primary.port(), keys)?;
        self.clean_up(primary)?;
        Ok(time.as_secs_f64())
    }

    /// Empties the servers. Replicas that were still catching up would take the cores from the next measurement.
    fn clean_up(&self, primary: &Server) -> Result<(), Failure> {
        Client::connect(primary.port())?.call(&["FLUSHALL"])?;
        if self.is_replicated { groups::await_replicas(primary) } else { Ok(()) }
    }
}
