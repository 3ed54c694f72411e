//! How long it takes to build an index, and until its queries work again after a restart and at a new replica: for vectors in an
//! HNSW graph and for texts, each at two sizes.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use squall_resp::Value;

use super::search::{self, Products};
use super::vectors::Vectors;
use super::{Comparison, cpu_time_of};
use crate::Failure;
use crate::client::Client;
use crate::figures::{Goal, Row, Table};
use crate::interrupt::Interrupt;
use crate::launch::{Server, ServerProgram, StartOptions};

const DIM: usize = 384;
/// Queries whose results are compared with the nearest vectors.
const CHECKED_QUERIES: usize = 100;
const POLL: Duration = Duration::from_millis(5);

#[derive(Clone, Copy)]
enum Content {
    Vectors(usize),
    Texts(usize),
}

/// What one server has shown in one round. Times are in seconds.
struct Figures {
    build_cpu: f64,
    recall: f64,
    restart: f64,
    full_sync: f64,
}

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (vectors, texts) = (comparison.options.vectors / 2, comparison.options.documents);
    let mut rows = Vec::new();
    for content in [
        Content::Vectors(vectors / 10),
        Content::Vectors(vectors),
        Content::Texts(texts / 10),
        Content::Texts(texts),
    ] {
        let rounds = comparison.take_turns(|at| play(comparison, &comparison.servers[at], content))?;
        let name = content.name();
        eprintln!("{name}: done");
        let mut add = |figure: &str, goal: Option<f64>, of: fn(&Figures) -> f64| {
            let values: Vec<Vec<f64>> = rounds.iter().map(|rounds| rounds.iter().map(of).collect()).collect();
            rows.push(Row::new(&[&name, figure], &values).with_goal(goal.map(Goal::RatioAtMost)));
        };
        let has_vectors = matches!(content, Content::Vectors(_));
        add("building, CPU time, s", has_vectors.then_some(0.6), |figures| figures.build_cpu);
        if has_vectors {
            add("recall of the nearest ten", None, |figures| figures.recall);
        }
        let goal = Some(if has_vectors { 0.1 } else { 0.5 });
        add("restart until queries work, s", goal, |figures| figures.restart);
        add("full synchronisation until queries work, s", goal, |figures| figures.full_sync);
    }
    Ok(vec![Table {
        title: "Building and restoring an index".to_owned(),
        labels: vec!["index", "figure"],
        rows,
    }])
}

fn play(comparison: &Comparison<'_>, program: &ServerProgram, content: Content) -> Result<Figures, Failure> {
    let (options, interrupt) = (comparison.options, &comparison.interrupt);
    let directory = tempfile::tempdir()?;
    let start = |directory: &Path| {
        let arguments = &["--repl-diskless-sync-delay", "0"];
        let setting = StartOptions {
            core: options.server_core,
            second_core: None,
            directory: Some(directory),
            arguments,
        };
        Server::start_with(program, &setting, interrupt)
    };
    let server = start(directory.path())?;
    let mut client = Client::connect(server.port())?;
    client.call(&["FT._LIST"]).map_err(|error| format!("a peer has no query engine: {error}"))?;
    let vectors = content.fill(&mut client, interrupt)?;
    let build = cpu_time_of(&server, || {
        client.call(&content.definition().split('|').collect::<Vec<_>>())?;
        await_index(&mut client, content, interrupt)
    })?;
    let recall = if vectors.is_empty() { 0.0 } else { recall(&mut client, &vectors, interrupt)? };
    client.call(&["SAVE"])?;
    drop(server);

    let began = Instant::now();
    let server = start(directory.path())?;
    await_index(&mut Client::connect(server.port())?, content, interrupt)?;
    let restart = began.elapsed().as_secs_f64();

    let replica = Server::start(program, options.load_core, interrupt)?;
    let (mut client, began) = (Client::connect(replica.port())?, Instant::now());
    client.call(&["REPLICAOF", "127.0.0.1", &server.port().to_string()])?;
    client.await_info("replication", "master_link_status", "up", interrupt)?;
    await_index(&mut client, content, interrupt)?;
    Ok(Figures { build_cpu: build.as_secs_f64(), recall, restart, full_sync: began.elapsed().as_secs_f64() })
}

/// Waits until the index is complete, and a query finds all documents.
fn await_index(client: &mut Client, content: Content, interrupt: &Interrupt) -> Result<(), Failure> {
    let (done, began) = ([Value::Simple("indexing".into()), Value::Integer(0)], Instant::now());
    while matches!(client.call(&["FT.INFO", "i"])?, Value::Array(info) if !info.chunks(2).any(|pair| pair == done))
    {
        // Asking takes CPU time, too.
        interrupt.sleep(POLL.max(began.elapsed() / 50))?;
    }
    let (Content::Vectors(count) | Content::Texts(count)) = content;
    match client.call(&["FT.SEARCH", "i", "*", "LIMIT", "0", "0", "TIMEOUT", "0"])? {
        Value::Array(found) if found == [Value::Integer(count as i64)] => Ok(()),
        other => Err(format!("{}: the index finds {other:?}", content.name()).into()),
    }
}

/// Which part of the nearest ten documents a query with the default effort finds. The last vectors are the queries.
fn recall(client: &mut Client, vectors: &[Vec<u8>], interrupt: &Interrupt) -> Result<f64, Failure> {
    let unit = |blob: &Vec<u8>| {
        let numbers: Vec<f32> = blob.as_chunks().0.iter().map(|bytes| f32::from_le_bytes(*bytes)).collect();
        let length = product(&numbers, &numbers).sqrt();
        numbers.into_iter().map(|number| number / length).collect::<Vec<f32>>()
    };
    let (stored, queries) = vectors.split_at(vectors.len() - CHECKED_QUERIES);
    let (stored, mut hits): (Vec<_>, _) = (stored.iter().map(unit).collect(), 0);
    for blob in queries {
        let query = unit(blob);
        let mut all: Vec<(f32, usize)> =
            stored.iter().map(|vector| product(vector, &query)).zip(0..).collect();
        all.sort_unstable_by(|one, other| other.0.total_cmp(&one.0));
        let nearest: BTreeSet<Vec<u8>> =
            all.iter().take(10).map(|(_, number)| format!("d:{number}").into_bytes()).collect();
        let words =
            "FT.SEARCH|i|*=>[KNN 10 @v $v]|NOCONTENT|DIALECT|2|PARAMS|2|v".split('|').map(str::as_bytes);
        if let [Value::Array(found)] = &client.exchange(&[words.chain([&blob[..]]).collect()], interrupt)?[..]
        {
            hits += found
                .iter()
                .filter(|key| matches!(key, Value::Bulk(key) if nearest.contains(&key[..])))
                .count();
        }
    }
    Ok(hits as f64 / (10 * CHECKED_QUERIES) as f64)
}

fn product(one: &[f32], other: &[f32]) -> f32 {
    one.iter().zip(other).map(|(one, other)| one * other).sum()
}

impl Content {
    fn name(self) -> String {
        match self {
            Content::Vectors(count) => format!("{count} vectors"),
            Content::Texts(count) => format!("{count} texts"),
        }
    }

    fn definition(self) -> String {
        match self {
            Content::Vectors(_) => {
                format!("FT.CREATE|i|SCHEMA|v|VECTOR|HNSW|6|TYPE|FLOAT32|DIM|{DIM}|DISTANCE_METRIC|COSINE")
            }
            Content::Texts(_) => search::CREATE.to_owned(),
        }
    }

    /// Writes the documents. Returns their vectors, and then those of queries.
    fn fill(self, client: &mut Client, interrupt: &Interrupt) -> Result<Vec<Vec<u8>>, Failure> {
        match self {
            Content::Vectors(count) => {
                let mut source = Vectors::new(DIM);
                let vectors: Vec<Vec<u8>> = (0..count + CHECKED_QUERIES).map(|_| source.next()).collect();
                let request = |number| {
                    vec![
                        b"HSET".to_vec(),
                        format!("d:{number}").into_bytes(),
                        b"v".to_vec(),
                        Vec::clone(&vectors[number]),
                    ]
                };
                client.exchange(&(0..count).map(request).collect::<Vec<_>>(), interrupt)?;
                Ok(vectors)
            }
            Content::Texts(count) => {
                let mut products = Products(ChaCha8Rng::seed_from_u64(1));
                client.call_all((0..count).map(|number| products.next(number)), interrupt)?;
                Ok(Vec::new())
            }
        }
    }
}
