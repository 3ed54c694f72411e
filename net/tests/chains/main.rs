//! Squall and Debian's OpenSSL judge the same generated chains of certificates, as those of a client and as those of a
//! server. Squall must accept no chain that OpenSSL refuses. It may refuse one that OpenSSL accepts only for a cause that
//! the generator has put there, that its message names, and that `docs/differences.md` lists.
//!
//! `SQUALL_CHAINS=20000` sets the number of chains, and `SQUALL_SEED=n` the seed of the first. With `--nocapture` the test
//! prints how often each verdict was given.
#![allow(clippy::disallowed_methods, reason = "OpenSSL is a real program that reads real files")]

mod batch;
mod certificate;
mod dice;
mod extensions;
mod generator;
mod keys;
mod names;

use std::collections::BTreeMap;
use std::process::Command;

use squall_net::real::PeerRole;

use batch::Batch;
use generator::{Chain, EXCEPTIONS};
use keys::Keys;

/// One process of OpenSSL judges this many chains.
const BATCH_CHAINS: usize = 100;

const BOTH_ACCEPT: &str = "both accept";
const BOTH_REFUSE: &str = "both refuse";

#[test]
#[ignore = "slow"]
fn no_chain_is_accepted_that_openssl_refuses() {
    if Command::new("openssl").arg("version").output().is_err() {
        return squall_testkit::skip("openssl is not installed");
    }
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().expect("a number"));
    let first: u64 = number("SQUALL_SEED", 1);
    let seeds: Vec<u64> = (first..first + number("SQUALL_CHAINS", 800)).collect();
    let keys = Keys::generate();
    let batches = seeds.chunks(BATCH_CHAINS).collect();
    let outcomes = squall_testkit::in_parallel(batches, |seeds| compare(seeds, &keys)).concat();

    let mut counts = BTreeMap::new();
    for agreement in outcomes.iter().flatten() {
        *counts.entry(*agreement).or_insert(0) += 1;
    }
    println!("{} chains from the seed {first}, each in two roles: {counts:#?}", seeds.len());
    let faults: Vec<String> = outcomes.into_iter().filter_map(Result::err).collect();
    assert!(faults.is_empty(), "{} wrong verdicts:\n{}", faults.len(), faults.join("\n"));
    // If nearly all chains had a fault, one condition would hide the absence of another.
    if seeds.len() >= BATCH_CHAINS {
        assert!(counts[BOTH_ACCEPT] > seeds.len() / 2 && counts[BOTH_REFUSE] > seeds.len() / 2, "{counts:?}");
    }
}

#[test]
fn the_differences_list_every_exception() {
    let page = include_str!("../../../docs/differences.md");
    for exception in EXCEPTIONS {
        assert!(page.contains(&format!("`{exception}`")), "{exception}");
    }
}

/// For each chain and role, the kind of agreement or the fault.
fn compare(seeds: &[u64], keys: &Keys) -> Vec<Result<&'static str, String>> {
    let chains: Vec<Chain> = seeds.iter().map(|seed| Chain::generate(*seed, keys)).collect();
    let mut batch = Batch::write(&chains, keys);
    let mut outcomes = Vec::new();
    for role in [PeerRole::Client, PeerRole::Server] {
        let accepted_by_openssl = batch.accepted_by_openssl(role);
        for (chain, verdict) in chains.iter().zip(batch.verdicts_of_squall(role)) {
            let outcome = match (verdict, accepted_by_openssl.contains(&chain.seed)) {
                (Ok(()), true) => Ok(BOTH_ACCEPT),
                (Err(_), false) => Ok(BOTH_REFUSE),
                (Ok(()), false) => Err("ONLY SQUALL ACCEPTS IT".to_owned()),
                (Err(reason), true) => {
                    let exception = chain.exceptions.iter().find(|exception| reason.contains(**exception));
                    exception.copied().ok_or(format!("only Squall refuses it: {reason}"))
                }
            };
            let describe = |fault| format!("seed {} as {role:?}, in {}: {fault}", chain.seed, batch.keep());
            outcomes.push(outcome.map_err(describe));
        }
    }
    outcomes
}
