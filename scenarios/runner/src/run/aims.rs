//! Carries out the entries of `[[aim]]`: waits for the moment of each, and then begins its faults and moves. Its backup
//! is a job of `backups`.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_net::Host;
use squall_scenario_format::aims::{Aim, Party};
use squall_scenario_format::file::Scenario;
use squall_sim::{Fault, FaultInjector, Process, Testbed, TestbedHost, slot_of};

use crate::nodes::node_client::send_until_accepted;
use crate::nodes::round_log::{Hit, primary_of};
use crate::nodes::sampler::Samples;
use crate::run::run_record::AimRecord;

/// What the tasks of all aims share.
struct Aims<W: Testbed> {
    scenario: Rc<Scenario>,
    samples: Samples,
    faults: FaultInjector<W>,
    /// The time of faults. Nothing begins after it.
    phase: Range<Mono>,
    record: Rc<RefCell<AimRecord>>,
}

/// Starts a machine that carries out the scenario's aims within `phase`, and notes in `record` what it has done.
pub(crate) fn start_aims<W: Testbed>(
    world: &W,
    scenario: &Rc<Scenario>,
    samples: &Samples,
    faults: &FaultInjector<W>,
    phase: Range<Mono>,
    record: &Rc<RefCell<AimRecord>>,
) {
    let Some(machine) = world.machine_by_name(MACHINE).filter(|_| !scenario.aims.is_empty()) else { return };
    let aims = Rc::new(Aims {
        scenario: Rc::clone(scenario),
        samples: samples.clone(),
        faults: faults.clone(),
        phase,
        record: Rc::clone(record),
    });
    let program = move |host: W::Host| {
        for number in 0..aims.scenario.aims.len() {
            host.spawn(Rc::clone(&aims).carry_out(host.clone(), number));
        }
        Box::pin(std::future::pending()) as Process
    };
    world.start(machine, Rc::new(program));
}

/// The name of that machine.
pub(crate) const MACHINE: &str = "aim-jobs";

impl<W: Testbed> Aims<W> {
    async fn carry_out(self: Rc<Self>, host: W::Host, number: usize) {
        let aim: &Aim = self.scenario.aims[number].get_ref();
        let moment = self.samples.invariants.rounds.borrow_mut().await_moment(aim, self.phase.start);
        let Some(hit) = moment.await.ok().filter(|hit| hit.at < self.phase.end) else { return };
        let parties =
            Vec::from_iter(hit.parties.iter().map(|(party, node)| format!("{node} is the {}", party.name())));
        let what = format_args!(
            "aims after `{}` of {}, where {}",
            aim.after.name(),
            hit.attempt,
            parties.join(", ")
        );
        host.world().annotate(MACHINE, what);
        self.record.borrow_mut().hits.insert(number);
        let is_in_time = |delay: Nanos| hit.at + delay < self.phase.end;
        for step in aim.faults.iter().filter(|step| is_in_time(step.at.0)) {
            let Some(fault) = self.with_machines(&step.fault, &hit) else { continue };
            let (faults, lasting) = (self.faults.clone(), step.lasting.map(|span| span.0));
            host.world().schedule(hit.at + step.at.0, move |_| {
                faults.begin(&fault, lasting).expect("the scenario has been validated");
            });
        }
        for step in aim.moves.iter().filter(|step| is_in_time(step.at.0)) {
            let source = Party::parse(&step.from).and_then(|party| hit.parties.get(&party));
            let source = source.expect("the aim has waited for this role").clone();
            host.spawn(Rc::clone(&self).move_slots(host.clone(), hit.at + step.at.0, source));
        }
    }

    /// The fault with machines in place of the roles in the request. `None` if it names one machine, and there is none.
    fn with_machines(&self, fault: &Fault, hit: &Hit) -> Option<Fault> {
        let machines = |name: &str| {
            let party = Party::parse(name)?;
            Some(match primary_of(party) {
                Some(primary) => self.samples.roles.replicas_of(&hit.parties[&primary]),
                None => vec![hit.parties[&party].clone()],
            })
        };
        if let Some(holders) = fault.machine().and_then(machines) {
            return fault.of_machine(holders.first()?);
        }
        let mut fault = fault.clone();
        fault.expand(machines);
        // Without replicas, a side of the fault may have become empty.
        fault.check_fields().is_ok().then_some(fault)
    }

    /// Tells `source` once to give its slots with the clients' keys to the shard that has the fewest of them.
    async fn move_slots(self: Rc<Self>, host: W::Host, at: Mono, source: String) {
        host.sleep_until(at).await;
        let Some(view) = self.samples.roles.views().remove(&source) else { return };
        let mut used = BTreeSet::new();
        for (_, work, assignment) in self.scenario.client_assignments() {
            if work.spans_slots() {
                used.extend(work.shared_keys(&assignment).iter().map(|key| slot_of(key.as_bytes())));
            }
        }
        let slots_of = |id: &str| Vec::from_iter(used.iter().filter(|slot| view.owner(**slot) == Some(id)));
        let others =
            view.members.iter().filter(|(id, member)| **id != view.myself && !member.slots.is_empty());
        let slots = slots_of(&view.myself);
        let target = others.map(|(id, _)| id).min_by_key(|id| slots_of(id).len());
        let Some(target) = target.filter(|_| !slots.is_empty()) else { return };
        let mut words = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"].map(str::to_owned).to_vec();
        words.extend(slots.iter().flat_map(|slot| [slot.to_string(), slot.to_string()]));
        words.extend(["NODE".to_owned(), target.clone()]);
        self.record.borrow_mut().disturbances.push(at..self.phase.end);
        // The deadline of the command is over after its first attempt.
        send_until_accepted(&host, &source, &[&words], host.now().mono + Nanos(1)).await;
    }
}
