//! Starts the programs of a scenario, each when those in its `after` are ready.

use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::Scenario;
use squall_sim::Testbed;

use crate::run::program::Guest;

const POLL_INTERVAL: Nanos = Nanos::from_millis(10);

/// Completes when all programs have started and the faults need not wait for any. Fails if a program that something
/// waits for ends, or does not get ready in time. `guests` begins with the scenario's own programs, in their order.
pub async fn start_in_order(
    world: &impl Testbed,
    scenario: &Scenario,
    guests: &[Rc<dyn Guest>],
) -> Result<(), String> {
    let specs: Vec<_> = scenario.program_machines().collect();
    let mut started: Vec<Option<Mono>> = vec![None; guests.len()];
    loop {
        for (number, guest) in guests.iter().enumerate() {
            let after = specs.get(number).map_or(&[][..], |(_, spec)| &spec.after);
            let mut earlier = specs.iter().zip(guests).filter(|((_, spec), _)| after.contains(&spec.name));
            if started[number].is_none() && earlier.all(|(_, other)| other.is_ready()) {
                started[number] = Some(world.now());
                guest.start();
            }
        }
        let has_unstarted = started.contains(&None);
        let mut is_done = !has_unstarted;
        for (((machine, spec), guest), since) in specs.iter().zip(guests).zip(&started) {
            // With `from_start`, the faults are meant to hit programs that are not ready yet.
            let delays_faults = spec.ready.is_some() && !scenario.fault_phase.from_start;
            let delays_programs =
                has_unstarted && specs.iter().any(|(_, other)| other.after.contains(&spec.name));
            let is_awaited = delays_faults || delays_programs;
            let Some(since) = since.filter(|_| is_awaited && !guest.is_ready()) else { continue };
            if guest.has_ended() || world.now().since(since) >= scenario.recovery.within.0 {
                guest.stop();
                return Err(format!("the faults never began, because {machine} did not get ready"));
            }
            is_done = false;
        }
        if is_done {
            return Ok(());
        }
        world.sleep(POLL_INTERVAL).await;
    }
}
