//! The memory that a server needs for idle connections, for keys, and for collections of each type.
//!
//! It is the resident set of a newly started server without the pages of its program. So it includes the allocator's
//! overhead, and the one or two megabytes of an empty server. Measuring only the growth would favour a server that
//! allocates much at its start and uses that memory for the first entries.

use std::net::TcpStream;
use std::time::Duration;

use super::Comparison;
use crate::dataset::{
    DataType, SMALL_ENTRIES, fill_appended_strings, fill_compressed_list, fill_expiring_hash, fill_integers,
    fill_large, fill_small, fill_strings,
};
use crate::figures::{Goal, Row, Table};
use crate::interrupt::Interrupt;
use crate::launch::Server;
use crate::{Failure, process};

const IDLE_CONNECTIONS: usize = 1_000;
const ENTRIES: usize = 1_000_000;
/// By then a server has freed the buffers of idle connections, and its allocator has returned unused pages, which
/// takes jemalloc ten seconds.
pub const SETTLING_TIME: Duration = Duration::from_secs(12);

/// Fills a server; returns the connections that must stay open during the measurement.
type Fill = FillWith<Vec<TcpStream>>;
type FillWith<T> = Box<dyn Fn(&Server, &Interrupt) -> Result<T, Failure>>;

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let mut rows = Vec::new();
    let (core, interrupt) = (comparison.options.server_core, &comparison.interrupt);
    for (what, fill, goal) in cases() {
        let start = |program| Server::start(program, core, interrupt);
        let servers: Vec<Server> = comparison.servers.iter().map(start).collect::<Result<_, _>>()?;
        let fill = |server| fill(server, interrupt);
        let kept: Vec<_> = servers.iter().map(fill).collect::<Result<_, _>>()?;
        interrupt.sleep(SETTLING_TIME)?;
        let megabytes = |server: &Server| Ok(vec![process::resident_bytes(server.pid())? as f64 / 1e6]);
        let rounds: Vec<Vec<f64>> = servers.iter().map(megabytes).collect::<Result<_, Failure>>()?;
        drop(kept);
        eprintln!("memory of {what}: {rounds:.1?} MB");
        rows.push(Row::new(&[&what], &rounds).with_goal(goal));
    }
    let title = "Resident set with it, MB".to_owned();
    Ok(vec![Table { title, labels: vec!["what"], rows }])
}

fn cases() -> Vec<(String, Fill, Option<Goal>)> {
    let (not_more, less) = (Some(Goal::RatioAtMost(1.0)), Some(Goal::RatioAtMost(0.95)));
    let connections: Fill = Box::new(|server, _| connect(server));
    let mut cases =
        vec![(format!("{IDLE_CONNECTIONS} idle connections"), connections, Some(Goal::AtMost(20.0)))];
    let mut add = |what, goal, fill: FillWith<()>| {
        cases.push((
            what,
            Box::new(move |server, interrupt| fill(server, interrupt).map(|()| Vec::new())),
            goal,
        ));
    };
    for entries in [ENTRIES, 10 * ENTRIES] {
        let what = format!("{entries} keys of 16 bytes with");
        add(
            format!("{what} values of 32"),
            not_more,
            Box::new(move |server, stop| fill_strings(server, entries, stop)),
        );
        add(
            format!("{what} integers"),
            less,
            Box::new(move |server, stop| fill_integers(server, entries, stop)),
        );
    }
    for kind in DataType::COLLECTIONS {
        let name = kind.name();
        let what = format!("{} keys, each a {name} of {SMALL_ENTRIES} entries", ENTRIES / SMALL_ENTRIES);
        add(what, less, Box::new(move |server, stop| fill_small(server, kind, ENTRIES, stop)));
        let what = format!("one {name} of {ENTRIES} entries");
        add(what, less, Box::new(move |server, stop| fill_large(server, kind, ENTRIES, stop)));
    }
    let about_as_much = Some(Goal::RatioAtMost(1.1));
    let what = format!("one list of {ENTRIES} entries with list-compress-depth 1");
    add(what, about_as_much, Box::new(|server, stop| fill_compressed_list(server, ENTRIES, stop)));
    let what = format!("one hash of {ENTRIES} entries with TTLs");
    add(what, about_as_much, Box::new(|server, stop| fill_expiring_hash(server, ENTRIES, stop)));
    for (keys, parts, bytes) in [(100_000, 10, 32), (50, 300, 4_000)] {
        let what = format!("{keys} strings, each of {parts} APPENDs of {bytes} bytes");
        let fill = move |server: &Server, stop: &Interrupt| {
            fill_appended_strings(server, keys, (parts, bytes), stop)
        };
        add(what, about_as_much, Box::new(fill));
    }
    cases
}

/// Each connection sends a PING, because some servers allocate buffers on first use.
fn connect(server: &Server) -> Result<Vec<TcpStream>, Failure> {
    (0..IDLE_CONNECTIONS).map(|_| server.connect()).collect()
}
