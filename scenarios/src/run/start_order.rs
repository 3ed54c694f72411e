//! Starts the programs of a scenario, each when those in its `after` are ready.

use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::Scenario;
use squall_sim::Testbed;

use crate::run::program::Guest;

const POLL_INTERVAL: Nanos = Nanos::from_millis(10);

/// Completes when all have started, and all with `ready` are so. `guests` begins with the scenario's own programs, in
/// their order.
pub(crate) async fn start_in_order(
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
        let is_waiting = started.contains(&None);
        let mut is_done = !is_waiting;
        for (((machine, spec), guest), since) in specs.iter().zip(guests).zip(&started) {
            let is_awaited = spec.ready.is_some() && !scenario.fault_phase.from_start
                || is_waiting && specs.iter().any(|(_, other)| other.after.contains(&spec.name));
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
