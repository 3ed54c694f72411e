//! Injects the faults of a plan: starts each fault at its time, and ends it at its time or when everything is healed.

use std::cell::RefCell;
use std::rc::Rc;

use squall_clock::{Mono, Nanos};

use super::{Fault, FaultPlan, FaultStep, RoleResolver};
use crate::testbed::Testbed;
use crate::world::World;

/// A fault that was injected, and the machines that it affected.
#[derive(Clone, PartialEq, Debug)]
pub struct InjectedFault {
    /// The fault, with machines in place of roles.
    pub fault: Fault,
    /// The names of the affected machines.
    pub machines: Vec<String>,
    /// When the fault began.
    pub from: Mono,
    /// Equal to `from` for faults without duration; `None` while the fault is active.
    pub until: Option<Mono>,
}

/// Undoes a fault.
pub type UndoFault<W = World> = Box<dyn FnOnce(&W)>;

/// The active faults by number, and the functions that undo them.
type ActiveFaults<W> = Vec<(usize, UndoFault<W>)>;

/// Injects faults into one world and tracks the active ones.
#[derive(Clone)]
pub struct FaultInjector<W = World> {
    world: W,
    active: Rc<RefCell<ActiveFaults<W>>>,
    injected: Rc<RefCell<Vec<InjectedFault>>>,
    roles: RoleResolver,
}

impl<W: Testbed> FaultInjector<W> {
    /// Creates an injector for a testbed.
    pub fn new(world: &W) -> FaultInjector<W> {
        let roles: RoleResolver = Rc::new(|_| Vec::new());
        FaultInjector { world: world.clone(), active: Rc::default(), injected: Rc::default(), roles }
    }

    /// Lets faults name roles such as `primary`; `roles` maps them to machines when the fault begins.
    pub fn with_roles(self, roles: RoleResolver) -> FaultInjector<W> {
        FaultInjector { roles, ..self }
    }

    /// Schedules all steps of a plan. Their times count from now.
    pub fn schedule(&self, plan: &FaultPlan) -> Result<(), String> {
        for step in &plan.steps {
            step.fault.check(&self.world)?;
        }
        let start = self.world.now();
        for FaultStep { at, lasting, fault } in plan.steps.clone() {
            let faults = self.clone();
            self.world.schedule(start + at.0, move |_| {
                faults.begin(&fault, lasting.map(|span| span.0)).expect("the plan has been checked");
            });
        }
        Ok(())
    }

    /// Starts a fault now, and ends it after `lasting`.
    pub fn begin(&self, fault: &Fault, lasting: Option<Nanos>) -> Result<(), String> {
        fault.check(&self.world)?;
        let Some(fault) = fault.resolve_roles(&self.roles) else {
            self.world.trace("*", format_args!("befalls nobody: {fault:?}"));
            return Ok(());
        };
        self.world.trace("*", format_args!("begin {fault:?}"));
        let undo = fault.apply(&self.world)?;
        let (now, number) = (self.world.now(), self.injected.borrow().len());
        let until = undo.is_none().then_some(now);
        let machines = fault.affected_machines(&self.world);
        self.injected.borrow_mut().push(InjectedFault { fault: fault.clone(), machines, from: now, until });
        let Some(undo) = undo else { return Ok(()) };
        self.active.borrow_mut().push((number, undo));
        if let Some(lasting) = lasting {
            let faults = self.clone();
            self.world.schedule(now + lasting, move |_| faults.end(number));
        }
        Ok(())
    }

    /// Ends all active faults, the latest first.
    pub fn heal_all(&self) {
        let active = std::mem::take(&mut *self.active.borrow_mut());
        if !active.is_empty() {
            self.world.trace("*", format_args!("heal all"));
        }
        for (number, undo) in active.into_iter().rev() {
            self.record_end(number);
            undo(&self.world);
        }
    }

    /// All faults so far, in the order of their starts.
    pub fn injected(&self) -> Vec<InjectedFault> {
        self.injected.borrow().clone()
    }

    /// How many faults have begun so far.
    pub fn injected_count(&self) -> usize {
        self.injected.borrow().len()
    }

    /// Whether no fault is active.
    pub fn is_idle(&self) -> bool {
        self.active.borrow().is_empty()
    }

    fn record_end(&self, number: usize) {
        self.injected.borrow_mut()[number].until = Some(self.world.now());
    }

    fn end(&self, number: usize) {
        let place = self.active.borrow().iter().position(|(other, _)| *other == number);
        if let Some(place) = place {
            let (_, undo) = self.active.borrow_mut().remove(place);
            self.record_end(number);
            match self.remaining_fault_of_same_device(number) {
                // That fault already has a function that undoes it.
                Some(remaining) => drop(remaining.apply(&self.world).expect("it has been applied before")),
                None => undo(&self.world),
            }
        }
    }

    /// The latest active fault of the same disk or clock as the fault that has `ended`. A disk has only one state and a
    /// clock only one drift, so undoing the ended fault would heal the remaining one too.
    fn remaining_fault_of_same_device(&self, ended: usize) -> Option<Fault> {
        let injected = self.injected.borrow();
        let is_of_same_device = |other: &&Fault| match (&injected[ended].fault, *other) {
            (Fault::Disk { node, .. }, Fault::Disk { node: other, .. })
            | (Fault::ClockDrift { node, .. }, Fault::ClockDrift { node: other, .. }) => node == other,
            _ => false,
        };
        let active = self.active.borrow();
        active.iter().rev().map(|(number, _)| &injected[*number].fault).find(is_of_same_device).cloned()
    }
}
