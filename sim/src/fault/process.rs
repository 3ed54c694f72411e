//! Faults of a single machine: its process, its disk and its clock.

use super::duty_cycle::run_duty_cycle;
use super::{Fault, UndoFault};
use crate::disk::DiskFault;
use crate::machine::MachineId;
use crate::testbed::Testbed;

impl Fault {
    /// Applies the fault to one machine.
    pub(super) fn apply_to_machine<W: Testbed>(
        &self,
        world: &W,
        id: MachineId,
    ) -> Result<Option<UndoFault<W>>, String> {
        match self {
            Fault::Crash { .. } => {
                world.crash(id);
                Ok(Some(Box::new(move |world| world.restart(id))))
            }
            Fault::ChangeAddress { .. } => {
                world.crash(id);
                Ok(Some(Box::new(move |world| {
                    // The end of another fault may have started the process meanwhile.
                    world.crash(id);
                    world.change_address(id);
                    world.restart(id);
                })))
            }
            Fault::CpuStall { work, stall, .. } => {
                let stand_still = move |world: &W| -> UndoFault<W> {
                    world.pause(id);
                    Box::new(move |world| world.resume(id))
                };
                Ok(Some(run_duty_cycle(world, stand_still, stall.0, work.0)))
            }
            Fault::PowerLoss { empty_disk, .. } => {
                world.lose_power(id);
                let empty_disk = *empty_disk;
                Ok(Some(Box::new(move |world| {
                    if empty_disk {
                        world.lose_power(id);
                        world.replace_disk(id);
                    }
                    world.restart(id);
                })))
            }
            Fault::Pause { .. } => {
                world.pause(id);
                Ok(Some(Box::new(move |world| world.resume(id))))
            }
            Fault::Suspend { .. } => {
                world.suspend(id);
                Ok(Some(Box::new(move |world| world.resume(id))))
            }
            Fault::Disk { state, .. } => {
                world.set_disk_fault(id, state.clone());
                Ok(Some(Box::new(move |world| world.set_disk_fault(id, DiskFault::default()))))
            }
            Fault::FlipBit { path, offset, .. } => {
                // A random plan may name a file that does not exist; then there is nothing to flip.
                if let Err(error) = world.flip_bit(id, path, *offset) {
                    world.trace("*", format_args!("no bit flipped: {error}"));
                }
                Ok(None)
            }
            Fault::ClockJump { by_ms, .. } => {
                world.jump_clock(id, by_ms.saturating_mul(1_000));
                Ok(None)
            }
            Fault::ClockDrift { ppm, .. } => {
                world.set_clock_drift(id, *ppm);
                Ok(Some(Box::new(move |world| world.set_clock_drift(id, 0))))
            }
            _ => unreachable!("faults of the network are carried out above"),
        }
    }
}
