//! `epoll_wait`, `poll` and `select`. The tracer polls duplicates of the descriptors, and the kernel executes the call
//! once one is ready.

use std::os::fd::{AsFd, OwnedFd};

use rustix::event::{PollFd, PollFlags};
use rustix::io::Errno;
use syscalls::Sysno;

use super::time::{MICROSECOND, NANOSECOND};
use super::{Caller, OK, Outcome, Reply, Waited};
use crate::linux::kernel::{NEVER, poll_now};
use crate::linux::vdso::SCRATCH_AT;

const DESCRIPTORS_MAX: u64 = 1 << 16;

fn from_millis(timeout: u64) -> u64 {
    u64::try_from(timeout as i32).map_or(NEVER, |millis| millis * 1_000_000)
}

pub(in crate::linux) fn events_of(file: &impl AsFd, events: PollFlags) -> PollFlags {
    let mut files = [PollFd::new(file, events)];
    poll_now(&mut files);
    files[0].revents()
}

impl Caller<'_> {
    pub(super) fn epoll(&mut self, mask_at: u64) -> Outcome {
        self.show_signals();
        let timeout = from_millis(self.call.arguments[3]);
        if timeout == 0 || self.call.arguments[2] as i32 <= 0 {
            return Ok(Reply::Pass);
        }
        let (file, mask) = (self.borrow(self.call.arguments[0])?, self.read_optional(mask_at)?);
        if !events_of(&file, PollFlags::IN).is_empty() {
            return Ok(Reply::Pass);
        }
        match self.wait(vec![(file, PollFlags::IN)], timeout, mask) {
            Waited::Blocked(reply) => Ok(reply),
            // The kernel returns at once, and runs the handler under the call's mask.
            Waited::Interrupted => Ok(Reply::Pass),
            Waited::TimedOut => OK,
        }
    }

    pub(super) fn poll(&mut self) -> Outcome {
        self.show_signals();
        let [list, count, timeout, mask_at, ..] = self.call.arguments;
        let count = u64::from(count as u32);
        if count > DESCRIPTORS_MAX {
            return Err(Errno::INVAL.into());
        }
        let (mut files, mut is_ready) = (Vec::new(), false);
        for &[a, b, c, d, low, high, ..] in
            self.thread.tracee.read(list, count as usize * 8)?.as_chunks::<8>().0
        {
            let Ok(descriptor) = u64::try_from(i32::from_ne_bytes([a, b, c, d])) else { continue };
            match self.borrow(descriptor) {
                Ok(file) => files.push((file, PollFlags::from_bits_retain(u16::from_ne_bytes([low, high])))),
                Err(_) => is_ready = true,
            }
        }
        is_ready |=
            poll_now(&mut files.iter().map(|(file, events)| PollFd::new(file, *events)).collect::<Vec<_>>());
        if self.call.number == Sysno::ppoll {
            return self.finish_polling(
                (!is_ready).then_some(files),
                (2, NANOSECOND),
                self.read_optional(mask_at)?,
            );
        }
        if is_ready {
            return Ok(Reply::Pass);
        }
        match self.wait(files, from_millis(timeout), None) {
            Waited::Blocked(reply) => Ok(reply),
            Waited::Interrupted => Err(Errno::INTR.into()),
            Waited::TimedOut => Ok(Reply::Value(self.execute_with(&[(2, 0)]))),
        }
    }

    pub(super) fn select(&mut self) -> Outcome {
        self.show_signals();
        let [count, reading, writing, exceptional, _, mask_pair] = self.call.arguments;
        let count = u64::try_from(count as i32).map_err(|_| Errno::INVAL)?.min(DESCRIPTORS_MAX) as usize;
        let (mut files, mut is_ready) = (Vec::new(), false);
        let sets = [
            (reading, PollFlags::IN, PollFlags::HUP | PollFlags::ERR),
            (writing, PollFlags::OUT, PollFlags::ERR),
            (exceptional, PollFlags::PRI, PollFlags::empty()),
        ];
        for (address, wanted, also) in sets.into_iter().filter(|(address, ..)| *address != 0) {
            let set = self.thread.tracee.read(address, count.div_ceil(8))?;
            for descriptor in (0..count).filter(|at| set[at / 8] >> (at % 8) & 1 == 1) {
                let file = self.borrow(descriptor as u64)?;
                let events = events_of(&file, wanted);
                is_ready |= events.intersects(wanted | also);
                files.extend(events.is_empty().then_some((file, wanted)));
            }
        }
        let (unit, mask) = match self.call.number {
            Sysno::select => (MICROSECOND, None),
            // The last argument points to the mask's address and its length.
            _ => (NANOSECOND, self.read_optional(self.read_optional(mask_pair)?.unwrap_or(0))?),
        };
        self.finish_polling((!is_ready).then_some(files), (4, unit), mask)
    }

    /// For calls that write back the time that is left. The kernel would write the real one.
    fn finish_polling(
        &mut self,
        unready: Option<Vec<(OwnedFd, PollFlags)>>,
        (position, unit): (usize, u64),
        mask: Option<u64>,
    ) -> Outcome {
        let timeout_at = self.call.arguments[position];
        if let Some(files) = unready
            && let Waited::Blocked(reply) = self.wait(files, self.read_time(timeout_at, unit)?, mask)
        {
            return Ok(reply);
        }
        self.thread.tracee.write_words(SCRATCH_AT, &[0, 0])?;
        let result = self.execute_with(&[(position, SCRATCH_AT)]);
        // The timeout may lie in read-only memory.
        let _ = self.write_time_left(timeout_at, unit);
        Ok(Reply::Value(result))
    }
}
