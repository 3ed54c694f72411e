//! An index over products with a title, a text, a brand, a price and a place: its memory, the CPU time of queries, and how long
//! other clients wait meanwhile.
//!
//! Words are made of syllables, and are as unequally frequent as those of a language (Zipf's law).

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_resp::Value;

use super::{Comparison, cpu_time_of};
use crate::client::Client;
use crate::dataset::word;
use crate::figures::{Goal, Row, Table};
use crate::launch::Server;
use crate::{Failure, process};

const HALF: Option<Goal> = Some(Goal::RatioAtMost(0.5));
pub(super) const CREATE: &str =
    "FT.CREATE|i|PREFIX|1|d:|SCHEMA|title|TEXT|body|TEXT|tag|TAG|SORTABLE|price|NUMERIC|SORTABLE|place|GEO";
const GROUP_BY: &str = "FT.AGGREGATE|i|*|GROUPBY|1|@tag|REDUCE|COUNT|0|REDUCE|AVG|1|@price|TIMEOUT|0";
/// The most frequent words of a language are not indexed.
const RANKS: (f64, f64) = (10.0, 30_000.0);
const QUERIES: usize = 50;

pub(super) struct Products(pub ChaCha8Rng);

fn request(line: &str) -> Vec<String> {
    line.split('|').map(str::to_owned).collect()
}

impl Products {
    /// A number is the likelier the smaller it is.
    fn between(&mut self, (from, to): (f64, f64)) -> f64 {
        from * (to / from).powf(f64::from(self.0.next_u32()) / f64::from(u32::MAX))
    }

    fn text(&mut self, words: usize) -> String {
        (0..words).map(|_| word(self.between(RANKS) as usize)).collect::<Vec<_>>().join(" ")
    }

    pub fn next(&mut self, number: usize) -> Vec<String> {
        let (title, body) = (self.text(4 + number % 5), self.text(16 + number % 21));
        let [brand, price, east, north] =
            [(1.0, 200.0), (5.0, 500.0), (1.0, 30.0), (36.0, 60.0)].map(|range| self.between(range));
        request(&format!(
            "HSET|d:{number}|title|{title}|body|{body}|tag|brand{brand:.0}|price|{price:.2}|place|{east:.5},{north:.5}"
        ))
    }
}

/// Each word is in 1 to 10 per cent of the documents.
fn queries() -> Vec<(&'static str, Vec<Vec<String>>)> {
    let each = |query: &dyn Fn(usize, String, String) -> String| {
        let query = |n| query(n, word(40 + 5 * n), word(41 + 2 * n));
        (0..QUERIES)
            .map(|n| request(&format!("FT.SEARCH|i|{}|SCORER|BM25STD|DIALECT|2|TIMEOUT|0", query(n))))
            .collect()
    };
    let filter = |n, _, _| {
        format!("@tag:{{brand{}}} @price:[{} {}]|SORTBY|price|NOCONTENT", 1 + n % 10, 10 + n, 20 + 2 * n)
    };
    vec![
        ("one word, µs", each(&|_, one, _| format!("{one}|NOCONTENT"))),
        ("one word, with ten documents, µs", each(&|_, one, _| one)),
        ("two words, µs", each(&|_, one, other| format!("{one} {other}|NOCONTENT"))),
        ("a prefix, µs", each(&|_, one, _| format!("{}*|NOCONTENT", &one[..4]))),
        ("a phrase, µs", each(&|_, one, other| format!("\"{one} {other}\"|NOCONTENT"))),
        ("a tag and a range of prices, by price, µs", each(&filter)),
        ("all documents grouped by tag, µs", vec![request(GROUP_BY); 5]),
    ]
}

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (documents, interrupt) = (comparison.options.documents, &comparison.interrupt);
    let mut running = comparison.start_all()?;
    let built =
        running.0.iter().zip(&mut running.1).map(|(server, client)| build_index(comparison, server, client));
    let (bytes, times): (Vec<_>, Vec<_>) = built.collect::<Result<_, _>>()?;
    let mut rows = vec![
        Row::new(&["resident memory of the index, bytes a document"], &bytes).with_goal(HALF),
        Row::new(&["indexing a document, µs"], &times),
    ];
    let queries = queries();
    for (name, requests) in &queries {
        let count = |reply| if let Value::Array(parts) = reply { parts.into_iter().next() } else { None };
        let counts = running
            .1
            .iter_mut()
            .map(|client| Ok(client.exchange(requests, interrupt)?.into_iter().map(count).collect()));
        if !counts.collect::<Result<Vec<Vec<_>>, Failure>>()?.is_sorted_by(PartialEq::eq) {
            return Err(format!("{name}: the servers find different numbers of documents").into());
        }
        rows.push(comparison.row_of_cpu_time(name, &mut running, requests, requests.len())?.with_goal(HALF));
    }
    let all: Vec<_> = queries.into_iter().flat_map(|(_, requests)| requests).collect();
    let waits =
        comparison.take_turns(|at| p99_ms_beside(comparison, &running.0[at], &mut running.1[at], &all))?;
    rows.push(
        Row::new(&["p99 of another client's GET while these run, ms"], &waits)
            .with_goal(Some(Goal::AtMost(1.0))),
    );
    let title = format!("{documents} documents. Microseconds are the server's CPU time");
    Ok(vec![Table { title, labels: vec!["figure"], rows }])
}

/// The bytes and the microseconds for each document, as the figures of one round.
fn build_index(
    comparison: &Comparison<'_>,
    server: &Server,
    client: &mut Client,
) -> Result<(Vec<f64>, Vec<f64>), Failure> {
    let (documents, interrupt) = (comparison.options.documents, &comparison.interrupt);
    client.call(&["FT._LIST"]).map_err(|error| format!("a peer has no query engine: {error}"))?;
    let mut products = Products(ChaCha8Rng::seed_from_u64(1));
    client.call_all((0..documents).map(|number| products.next(number)), interrupt)?;
    let before = process::resident_bytes(server.pid())?;
    let time = cpu_time_of(server, || {
        client.exchange(&[request(CREATE)], interrupt)?;
        let done = [Value::Simple("indexing".into()), Value::Integer(0)];
        while matches!(client.call(&["FT.INFO", "i"])?, Value::Array(info) if !info.chunks(2).any(|pair| pair == done))
        {
            interrupt.sleep(Duration::from_millis(200))?;
        }
        Ok(())
    })?;
    eprintln!("{documents} documents indexed");
    let bytes = process::resident_bytes(server.pid())?.saturating_sub(before);
    Ok((vec![bytes as f64 / documents as f64], vec![time.as_secs_f64() * 1e6 / documents as f64]))
}

/// One client sends the queries, one after the other. Another one sends a GET each millisecond.
fn p99_ms_beside(
    comparison: &Comparison<'_>,
    server: &Server,
    client: &mut Client,
    queries: &[Vec<String>],
) -> Result<f64, Failure> {
    let (port, interrupt) = (server.port(), &comparison.interrupt);
    std::thread::scope(|scope| {
        let asking = scope.spawn(|| {
            let mut client = Client::connect(port)?;
            (0..4)
                .flat_map(|_| queries.chunks(1))
                .try_for_each(|query| client.exchange(query, interrupt).map(drop))
        });
        let p99 = client.p99_ms_of(&["GET", "other"], || asking.is_finished());
        asking.join().expect("the queries do not panic").and(p99)
    })
}
