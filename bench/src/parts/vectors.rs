//! Vector sets of the default precision: the CPU time of VADD and VSIM, how many of the nearest elements a search
//! finds, and memory.
//!
//! The sets grow side by side, a part of the vectors in each round. Then searches take turns on the complete sets.

use std::collections::BTreeSet;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_resp::Value;

use super::{Comparison, cpu_time_of};
use crate::client::Client;
use crate::figures::{Goal, Row, Table};
use crate::launch::Server;
use crate::{Failure, process};

const DIM: usize = 300;
const KEY: &[u8] = b"vectors";
const SEARCHES_PER_ROUND: usize = 1_000;
/// Searches whose results are compared with those of a search that looks at every element.
const CHECKED_SEARCHES: usize = 500;
/// As for the other figures of memory, allocators get time to return unused pages.
const SETTLING_TIME: Duration = Duration::from_secs(12);
const CPU_RATIO_MAX: f64 = 0.8;

/// Vectors resemble those of texts: they form overlapping clusters, and vary in fewer directions than they have
/// dimensions. Uniformly random ones would all be about equally far from each other.
pub(super) struct Vectors {
    rng: ChaCha8Rng,
    directions: Vec<Vec<f32>>,
    centres: Vec<Vec<f32>>,
}

impl Vectors {
    const DIRECTIONS: usize = 24;
    const CLUSTERS: usize = 1_000;
    /// The spread of a cluster, relative to that of the centres.
    const CLUSTER_SPREAD: f32 = 0.5;
    /// The same for what each component has of its own.
    const NOISE: f32 = 0.5;

    pub fn new(dim: usize) -> Vectors {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut random = |count, len| (0..count).map(|_| normal(&mut rng, len)).collect();
        let (directions, centres) =
            (random(Vectors::DIRECTIONS, dim), random(Vectors::CLUSTERS, Vectors::DIRECTIONS));
        Vectors { rng, directions, centres }
    }

    /// The next vector, as the bytes of its components.
    pub fn next(&mut self) -> Vec<u8> {
        let centre = &self.centres[self.rng.next_u32() as usize % Vectors::CLUSTERS];
        let offset = normal(&mut self.rng, Vectors::DIRECTIONS);
        let mut components = normal(&mut self.rng, self.directions[0].len());
        components.iter_mut().for_each(|component| *component *= Vectors::NOISE);
        for ((centre, offset), direction) in centre.iter().zip(offset).zip(&self.directions) {
            let amount = centre + offset * Vectors::CLUSTER_SPREAD;
            components.iter_mut().zip(direction).for_each(|(sum, part)| *sum += amount * part);
        }
        components.iter().flat_map(|component| component.to_le_bytes()).collect()
    }
}

/// Numbers that are about normally distributed, with a variance of one.
fn normal(rng: &mut ChaCha8Rng, len: usize) -> Vec<f32> {
    let uniform = |bits: u32| (bits as f32 / u32::MAX as f32 - 0.5) * 12f32.sqrt();
    (0..len).map(|_| (0..4).map(|_| uniform(rng.next_u32())).sum::<f32>() / 2.0).collect()
}

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (options, interrupt) = (comparison.options, &comparison.interrupt);
    let (servers, mut clients) = comparison.start_all()?;
    let mut vectors = Vectors::new(DIM);

    let (mut adding, mut searching) = (comparison.empty_rounds(), comparison.empty_rounds());
    let mut added = 0;
    for round in 0..options.rounds {
        let end = options.vectors * (round + 1) / options.rounds;
        let requests: Vec<_> = (added..end).map(|number| vadd(&vectors.next(), number)).collect();
        for server in comparison.server_order(round) {
            let time =
                cpu_time_of(&servers[server], || clients[server].exchange(&requests, interrupt).map(drop))?;
            adding[server].push(time.as_secs_f64() * 1e6 / requests.len() as f64);
        }
        added = end;
        eprintln!("{added} vectors added");
    }
    for round in 0..options.rounds {
        let requests: Vec<_> = (0..SEARCHES_PER_ROUND).map(|_| vsim(&vectors.next(), &[])).collect();
        for server in comparison.server_order(round) {
            let time =
                cpu_time_of(&servers[server], || clients[server].exchange(&requests, interrupt).map(drop))?;
            searching[server].push(time.as_secs_f64() * 1e6 / requests.len() as f64);
        }
    }
    let wanted: Vec<_> = (0..CHECKED_SEARCHES).map(|_| vectors.next()).collect();
    let found = clients.iter_mut().map(|client| Ok(vec![found_percent(client, &wanted, comparison)?]));
    let found: Vec<Vec<f64>> = found.collect::<Result<_, Failure>>()?;
    drop(clients);
    interrupt.sleep(SETTLING_TIME)?;
    let megabytes = |server: &Server| Ok(vec![process::resident_bytes(server.pid())? as f64 / 1e6]);
    let memory: Vec<Vec<f64>> = servers.iter().map(megabytes).collect::<Result<_, Failure>>()?;

    let goal = |ratio| Some(Goal::RatioAtMost(ratio));
    let rows = vec![
        Row::new(&["CPU time of a VADD while the set grows, µs"], &adding).with_goal(goal(CPU_RATIO_MAX)),
        Row::new(&["CPU time of a VSIM with 10 results, µs"], &searching).with_goal(goal(CPU_RATIO_MAX)),
        Row::new(&["nearest elements that a VSIM finds, %"], &found),
        Row::new(&["resident set, MB"], &memory).with_goal(goal(1.0)),
    ];
    let title = format!("A set of {} vectors of {DIM} dimensions, 8 bits each", options.vectors);
    Ok(vec![Table { title, labels: vec!["figure"], rows }])
}

fn vadd(vector: &[u8], number: usize) -> Vec<Vec<u8>> {
    let name = format!("element:{number:08}");
    [b"VADD", KEY, b"FP32", vector, name.as_bytes()].map(<[u8]>::to_vec).into()
}

fn vsim(vector: &[u8], options: &[&[u8]]) -> Vec<Vec<u8>> {
    let words: [&[u8]; 6] = [b"VSIM", KEY, b"FP32", vector, b"COUNT", b"10"];
    words.iter().chain(options).map(|word| word.to_vec()).collect()
}

/// How many of the elements that are truly nearest a search finds.
fn found_percent(
    client: &mut Client,
    wanted: &[Vec<u8>],
    comparison: &Comparison<'_>,
) -> Result<f64, Failure> {
    let mut results = |options: &[&[u8]]| {
        let requests: Vec<_> = wanted.iter().map(|vector| vsim(vector, options)).collect();
        client
            .exchange(&requests, &comparison.interrupt)?
            .into_iter()
            .map(names)
            .collect::<Result<Vec<_>, _>>()
    };
    let (found, nearest) = (results(&[])?, results(&[b"TRUTH"])?);
    let hits: usize =
        found.iter().zip(&nearest).map(|(found, nearest)| found.intersection(nearest).count()).sum();
    Ok(100.0 * hits as f64 / nearest.iter().map(BTreeSet::len).sum::<usize>() as f64)
}

fn names(reply: Value) -> Result<BTreeSet<Vec<u8>>, Failure> {
    let Value::Array(names) = reply else { return Err(format!("VSIM was answered with {reply:?}").into()) };
    let name = |value| match value {
        Value::Bulk(name) => Ok(name.to_vec()),
        other => Err(format!("VSIM found {other:?}").into()),
    };
    names.into_iter().map(name).collect()
}
