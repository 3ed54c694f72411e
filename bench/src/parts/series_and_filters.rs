//! Time series and Bloom filters: the CPU time of their commands in a pipeline, and the memory of a regular series.

use squall_resp::Value;

use super::{Comparison, cpu_time_of};
use crate::Failure;
use crate::figures::{Goal, Row, Table};

const CPU_RATIO_MAX: f64 = 0.7;
const SAMPLE_BYTES_MAX: f64 = 2.5;
const REQUESTS_PER_ROUND: usize = 200_000;

/// The request with this number, which counts on over the rounds.
type Request = fn(usize) -> String;

const TESTS: [(&str, Request); 3] = [
    ("TS.ADD, µs", |n| format!("TS.ADD series {} {}", 1_700_000_000_000 + 1_000 * n, temperature(n))),
    ("BF.ADD, µs", |n| format!("BF.ADD filter https://example.org/page/{n}")),
    ("BF.EXISTS, half of the items known, µs", |n| {
        format!("BF.EXISTS filter https://example.org/page/{}", 2 * n)
    }),
];

/// Whole degrees that rise and fall, and change with each sample.
fn temperature(n: usize) -> usize {
    15 + (n % 20).abs_diff(10)
}

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (servers, mut clients) = comparison.start_all()?;
    let total = REQUESTS_PER_ROUND * comparison.options.rounds;
    for client in &mut clients {
        let reserved = client.call(&["BF.RESERVE", "filter", "0.01", &total.to_string()]);
        reserved.map_err(|error| format!("a peer has no Bloom filters: {error}"))?;
    }
    let mut rows = Vec::new();
    for (name, request) in TESTS {
        let mut sent = vec![0; servers.len()];
        let rounds = comparison.take_turns(|at| {
            let words = |n| request(n).split(' ').map(str::to_owned).collect::<Vec<_>>();
            let requests: Vec<_> = (sent[at]..sent[at] + REQUESTS_PER_ROUND).map(words).collect();
            sent[at] += REQUESTS_PER_ROUND;
            let time = cpu_time_of(&servers[at], || {
                clients[at].exchange(&requests, &comparison.interrupt).map(drop)
            })?;
            Ok(time.as_secs_f64() * 1e6 / REQUESTS_PER_ROUND as f64)
        })?;
        rows.push(Row::new(&[name], &rounds).with_goal(Some(Goal::RatioAtMost(CPU_RATIO_MAX))));
    }
    let bytes = clients.iter_mut().map(|client| match client.call(&["MEMORY", "USAGE", "series"])? {
        Value::Integer(bytes) => Ok(vec![bytes as f64 / total as f64]),
        other => Err(format!("MEMORY USAGE was answered with {other:?}").into()),
    });
    let bytes: Vec<_> = bytes.collect::<Result<_, Failure>>()?;
    rows.push(
        Row::new(&["MEMORY USAGE of the series, bytes a sample"], &bytes)
            .with_goal(Some(Goal::AtMost(SAMPLE_BYTES_MAX))),
    );
    Ok(vec![Table {
        title: "Microseconds are the server's CPU time".to_owned(),
        labels: vec!["figure"],
        rows,
    }])
}
