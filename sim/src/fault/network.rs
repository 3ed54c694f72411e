//! Faults of paths and connections between machines.

use super::duty_cycle::run_duty_cycle;
use super::{Fault, UndoFault};
use crate::cluster_bus::BusFault;
use crate::machine::MachineId;
use crate::testbed::Testbed;

impl Fault {
    /// Applies the fault; returns the function that undoes it, if it can be undone.
    pub(super) fn apply<W: Testbed>(&self, world: &W) -> Result<Option<UndoFault<W>>, String> {
        let (left, right) = self.sides();
        match self {
            Fault::Cut { .. } => Ok(Some(cut_paths(world, machine_pairs(world, &left, &right)))),
            Fault::Partition { .. } => {
                Ok(Some(cut_paths(world, both_ways(machine_pairs(world, &left, &right)))))
            }
            Fault::Isolate { .. } => {
                let all = world.machine_ids();
                let paths_from =
                    |id: MachineId| all.iter().filter(move |other| **other != id).map(move |o| (id, *o));
                let mut paths: Vec<_> =
                    resolve_side(world, &left, &[]).into_iter().flat_map(paths_from).collect();
                paths = both_ways(paths);
                paths.sort();
                paths.dedup();
                Ok(Some(cut_paths(world, paths)))
            }
            Fault::Bridge { .. } | Fault::Ring { .. } => {
                let nodes = resolve_side(world, &left, &right);
                // In a ring, only neighbours stay connected. With a bridge, none of the nodes do.
                let is_cut = |one: usize, other: usize| match self {
                    Fault::Ring { .. } => {
                        let distance = one.abs_diff(other);
                        distance > 1 && distance < nodes.len() - 1
                    }
                    _ => one != other,
                };
                let count = nodes.len();
                let all = (0..count).flat_map(|one| (0..count).map(move |other| (one, other)));
                let paths = all.filter(|(one, other)| is_cut(*one, *other));
                Ok(Some(cut_paths(world, paths.map(|(one, other)| (nodes[one], nodes[other])).collect())))
            }
            Fault::Flapping { down, up, .. } => {
                let paths = both_ways(machine_pairs(world, &left, &right));
                let apart = move |world: &W| cut_paths(world, paths.clone());
                Ok(Some(run_duty_cycle(world, apart, down.0, up.0)))
            }
            Fault::Link { change, .. } => {
                let changes: Vec<_> = machine_pairs(world, &left, &right)
                    .into_iter()
                    .map(|(from, to)| (from, to, world.change_link(from, to, change)))
                    .collect();
                Ok(Some(Box::new(move |world| {
                    changes
                        .into_iter()
                        .for_each(|(from, to, number)| world.undo_link_change(from, to, number));
                })))
            }
            Fault::Reset { .. } => {
                for (from, to) in machine_pairs(world, &left, &right) {
                    world.connections(from, to).into_iter().for_each(|id| world.reset_connection(id));
                }
                Ok(None)
            }
            Fault::SourceNat { .. } => {
                let paths = machine_pairs(world, &left, &right);
                paths.iter().for_each(|(from, to)| world.add_source_nat(*from, *to));
                Ok(Some(Box::new(move |world| {
                    paths.into_iter().for_each(|(from, to)| world.remove_source_nat(from, to));
                })))
            }
            Fault::Bus { messages, delay, garbled, .. } => {
                let bus_fault = BusFault::from_options(delay.map(|span| span.0), *garbled);
                let rules: Vec<u64> = machine_pairs(world, &left, &right)
                    .into_iter()
                    .map(|(from, to)| world.add_bus_fault(from, to, messages, bus_fault))
                    .collect();
                Ok(Some(Box::new(move |world| {
                    rules.into_iter().for_each(|rule| world.remove_bus_fault(rule))
                })))
            }
            Fault::Blackhole { answers, .. } => {
                for (from, to) in machine_pairs(world, &left, &right) {
                    world
                        .connections(from, to)
                        .into_iter()
                        .for_each(|id| world.blackhole_connection(id, *answers));
                }
                Ok(None)
            }
            _ => self.apply_to_machine(world, resolve_side(world, &left, &[])[0]),
        }
    }
}

/// The machines that `names` stand for; `*` means all that are not in `others`.
fn resolve_side(world: &impl Testbed, names: &[&str], others: &[&str]) -> Vec<MachineId> {
    if names.contains(&"*") {
        let named = |id: &MachineId| others.contains(&world.machine_name(*id).as_str());
        return world.machine_ids().into_iter().filter(|id| !named(id)).collect();
    }
    names.iter().filter_map(|name| world.machine_by_name(name)).collect()
}

fn machine_pairs(world: &impl Testbed, left: &[&str], right: &[&str]) -> Vec<(MachineId, MachineId)> {
    let targets = resolve_side(world, right, left);
    let sources = resolve_side(world, left, right);
    sources.into_iter().flat_map(|from| targets.iter().map(move |to| (from, *to))).collect()
}

fn both_ways(paths: Vec<(MachineId, MachineId)>) -> Vec<(MachineId, MachineId)> {
    paths.into_iter().flat_map(|(from, to)| [(from, to), (to, from)]).collect()
}

fn cut_paths<W: Testbed>(world: &W, paths: Vec<(MachineId, MachineId)>) -> UndoFault<W> {
    let paths: Vec<_> = paths.into_iter().filter(|(from, to)| from != to).collect();
    paths.iter().for_each(|(from, to)| world.cut(*from, *to));
    Box::new(move |world| paths.into_iter().for_each(|(from, to)| world.heal(from, to)))
}
