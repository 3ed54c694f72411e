//! Many runs in one process, sequential and parallel: no run affects another one, and memory stays constant. Hunts
//! through thousands of seeds depend on this. These tests have a binary of their own and run one at a time, because
//! they measure the memory of their process.

use std::rc::Rc;
use std::sync::{Mutex, MutexGuard, PoisonError};

use squall_clock::{Mono, Nanos};
use squall_scenarios::catalog::{find_source, load};
use squall_scenarios::{RunOptions, play};
use squall_sim::{Process, SimHost, World, WorldOptions, run};

static TURN: Mutex<()> = Mutex::new(());

fn turn() -> MutexGuard<'static, ()> {
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

fn hash_of(name: &str, seed: u64) -> u64 {
    let found = load(name).unwrap_or_else(|error| panic!("{error}"));
    let options = RunOptions { seed, ..RunOptions::default() };
    play(name, &found.scenario, options).unwrap_or_else(|failure| panic!("{failure}")).trace_hash
}

#[test]
fn parallel_runs_do_not_affect_each_other() {
    let _turn = turn();
    let alone = hash_of("chained-replicas", 3);
    let together: Vec<u64> = std::thread::scope(|scope| {
        let threads: Vec<_> =
            (0..4).map(|n| scope.spawn(move || hash_of("chained-replicas", 3 + n % 2))).collect();
        threads.into_iter().map(|thread| thread.join().expect("a run ends")).collect()
    });
    assert_eq!((together[0], together[2]), (alone, alone));
    assert_eq!(together[1], together[3]);
    assert_ne!(together[1], alone);
}

/// Uses worlds of all kinds, with another scenario for each seed.
#[test]
fn a_run_leaks_no_memory() {
    let _turn = turn();
    for name in ["chained-replicas", "cluster-failover", "swarm", "cluster-swarm"] {
        let source = find_source(name).unwrap_or_else(|error| panic!("{error}"));
        does_not_grow(name, &|seed| {
            let found = source.scenario_for(seed);
            play(name, &found.scenario, RunOptions::verdict(seed))
                .unwrap_or_else(|failure| panic!("{failure}"));
        });
    }
}

/// A hunt that finds panics also runs for hours.
#[test]
#[ignore = "slow"]
fn a_panicked_run_leaks_no_memory() {
    let _turn = turn();
    // The test harness would keep the printed panics until the end of the test.
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let is_planned = panic.payload_as_str().is_some_and(|message| message.contains("as planned"));
        if !is_planned {
            usual(panic);
        }
    }));
    does_not_grow("a panic", &|seed| {
        let outcome = run(seed, WorldOptions::default(), async |world: World| {
            let machine = world.add_machine("a");
            let holds_the_world = |host: SimHost| {
                Box::pin(async move {
                    let kept = vec![1_u8; HELD_BYTES];
                    host.world().sleep(Nanos::from_secs(9)).await;
                    drop(kept);
                }) as Process
            };
            world.start(machine, Rc::new(holds_the_world));
            let kept = vec![1_u8; HELD_BYTES];
            let doomed = world.clone();
            world.schedule(Mono(5_000_000), move |_| panic!("as planned, at {:?}", doomed.now()));
            world.sleep(Nanos::from_secs(9)).await;
            drop(kept);
        });
        assert!(outcome.is_err_and(|failure| failure.message.contains("as planned")));
    });
}

const HELD_BYTES: usize = 1 << 20;
const WARM_UP_RUNS: u64 = 5;
const RUNS: u64 = 8;
/// For comparison: a running world occupies at least a megabyte, a single task some kilobytes.
const GROWTH_BYTES_MAX: usize = 8 << 10;

fn does_not_grow(what: &str, one: &(dyn Fn(u64) + Sync)) {
    // Runs on a thread that ends, because the allocator's cache of a thread is no leak.
    let apart = |seed| std::thread::scope(|scope| scope.spawn(move || one(seed)).join().expect("a run ends"));
    (1..=WARM_UP_RUNS).for_each(apart);
    let before = live_bytes();
    (WARM_UP_RUNS + 1..=WARM_UP_RUNS + RUNS).for_each(apart);
    let after = live_bytes();
    println!("{what}: {before} bytes, and {after} after {RUNS} runs");
    assert!(after <= before + GROWTH_BYTES_MAX, "{what}: {before} bytes grew to {after} in {RUNS} runs");
}

/// Bytes that the process has allocated and not freed.
fn live_bytes() -> usize {
    tikv_jemalloc_ctl::epoch::advance().expect("the allocator counts");
    tikv_jemalloc_ctl::stats::allocated::read().expect("the allocator counts")
}
