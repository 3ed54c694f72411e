//! The workload for profile-guided optimisation: small parts of the comparison, without peers, and the server's other modes.
//!
//! Functions that it does not reach are compiled as they are without a profile.

use std::path::Path;

use clap::Parser;
use squall_testkit::free_port;

use crate::interrupt::Interrupt;
use crate::launch::{Server, ServerProgram};
use crate::load::{self, Load, TextLoad};
use crate::parts::sites::Sites;
use crate::parts::{Comparison, proxy};
use crate::{CompareOptions, Failure};

/// Options of `compare`.
const WORKLOAD: &str = "compare --rounds 1 --requests 30000 --vectors 1000 --documents 10000 --row-milliseconds 5 --keys 250000 \
    --parts commands,command-table,io-threads-tls,groups,transfers,search,vectors";
const STRING_COMMANDS: [&[&str]; 3] = [
    &["SET", "key:__rand_int__", "value:__rand_int__", "EX", "60"],
    &["GET", "key:__rand_int__"],
    &["DEL", "key:__rand_int__"],
];
const MEMCACHED_EXCHANGES: [(&str, &str); 2] =
    [("set key 1 60 5\r\nvalue\r\n", "STORED\r\n"), ("get key\r\n", "VALUE key 1 5\r\nvalue\r\nEND\r\n")];

pub fn train(server: &Path) -> Result<(), Failure> {
    let options = CompareOptions::parse_from(WORKLOAD.split_whitespace());
    let server = ServerProgram { is_instrumented: true, ..ServerProgram::squall(Some(server))? };
    let comparison = Comparison { servers: vec![server], options: &options, interrupt: Interrupt::watch()? };
    options.parts.iter().try_for_each(|part| part.measure(&comparison).map(drop))?;
    eprintln!("a cluster, sites and a cache");
    use_strings(&comparison, &proxy::cluster(&comparison)?[0])?;
    use_strings(&comparison, &Sites::start(&comparison)?.servers[0])?;
    use_cache(&comparison)
}

fn use_strings(comparison: &Comparison<'_>, server: &Server) -> Result<(), Failure> {
    let CompareOptions { clients, requests, ref pipelines, .. } = *comparison.options;
    for &pipeline in pipelines {
        for command in STRING_COMMANDS {
            load::run(
                &Load { command, pipeline, clients, requests, tls: None },
                server,
                &comparison.interrupt,
            )?;
        }
    }
    Ok(())
}

/// A server that evicts, with clients of both protocols.
fn use_cache(comparison: &Comparison<'_>) -> Result<(), Failure> {
    let ([port, text_port], interrupt) = ([(); 2].map(|()| free_port()), &comparison.interrupt);
    let arguments = format!("--maxmemory 4mb --maxmemory-policy allkeys-lru --memcached-port {text_port}");
    let server = comparison.start_squall_at(port, &arguments.split(' ').collect::<Vec<_>>())?;
    use_strings(comparison, &server)?;
    let CompareOptions { clients, requests, .. } = *comparison.options;
    for (request, reply) in MEMCACHED_EXCHANGES {
        let load = TextLoad { request, reply_bytes: reply.len(), pipeline: 1, clients, requests };
        load::run_text(&load, server.pid(), text_port, interrupt)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{CompareOptions, Parser, WORKLOAD};

    #[test]
    fn the_workload_names_only_parts_and_options_that_exist() {
        CompareOptions::try_parse_from(WORKLOAD.split_whitespace()).expect("it is valid");
    }
}
