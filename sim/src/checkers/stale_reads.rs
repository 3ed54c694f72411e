//! Stale reads and their age. A read is stale if an acknowledged write had overwritten the returned value before the
//! read began. Its age is the time since that write was acknowledged.

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos};

use crate::history::{Action, Answer, OpId, Operation, Outcome};

/// Stale reads of registers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StaleReads {
    /// Reads with a reply.
    pub reads: u64,
    /// Stale reads and their age, in the order of their starts.
    pub stale: Vec<(OpId, Nanos)>,
}

impl StaleReads {
    /// The age of the stalest read.
    pub fn oldest(&self) -> Nanos {
        self.stale.iter().map(|(_, age)| *age).max().unwrap_or_default()
    }
}

/// The acknowledged writes of one key.
#[derive(Default)]
struct Writes {
    /// Sorted by start: the start of each write, and the earliest completion among this write and all later ones.
    by_start: Vec<(Mono, Mono)>,
}

/// Finds stale reads of registers.
pub fn stale_reads(history: &[Operation]) -> StaleReads {
    let mut keys: BTreeMap<&str, Writes> = BTreeMap::new();
    for operation in history.iter().filter(|operation| operation.action == Action::Write) {
        if let (Outcome::Done(_), Some(completed)) = (&operation.outcome, operation.completed) {
            keys.entry(&operation.key).or_default().by_start.push((operation.invoked, completed));
        }
    }
    keys.values_mut().for_each(Writes::prepare_lookups);
    let mut report = StaleReads::default();
    for read in history {
        let Outcome::Done(Answer::Value(value)) = read.outcome else { continue };
        report.reads += 1;
        // A write of unknown outcome, or one sent again, may have been applied after all others, so reads of its
        // value never count as stale.
        let write_of_value =
            value.and_then(|number| history.get(usize::try_from(number).ok()?.checked_sub(1)?));
        let written_at_latest = match (value, write_of_value) {
            // A missing key counts as a value that was written before all others.
            (None, _) => Some(Mono(0)),
            (Some(_), Some(write)) if write.is_acknowledged() && write.sends == 1 => write.completed,
            _ => None,
        };
        let overwritten = written_at_latest
            .zip(keys.get(read.key.as_str()))
            .and_then(|(written_at_latest, key)| key.overwritten(written_at_latest));
        if let Some(overwritten) = overwritten.filter(|overwritten| *overwritten < read.invoked) {
            report.stale.push((read.id, read.invoked.since(overwritten)));
        }
    }
    report
}

impl Writes {
    /// Brings `by_start` into its documented form. Until then, it has each write's own completion.
    fn prepare_lookups(&mut self) {
        self.by_start.sort();
        let mut earliest = Mono(u64::MAX);
        for (_, completed) in self.by_start.iter_mut().rev() {
            earliest = earliest.min(*completed);
            *completed = earliest;
        }
    }

    /// The earliest acknowledgement among writes that began after `after`.
    fn overwritten(&self, after: Mono) -> Option<Mono> {
        let later = self.by_start.partition_point(|(invoked, _)| *invoked <= after);
        self.by_start.get(later).map(|(_, completed)| *completed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::test_histories::{ACKNOWLEDGED, history, read, unknown};

    #[test]
    fn a_read_of_an_overwritten_value_is_stale_and_has_an_age() {
        let history = history(&[
            (10, 20, Action::Write, ACKNOWLEDGED),
            (30, 50, Action::Write, ACKNOWLEDGED),
            (40, 60, Action::Read, read(1)),
            (70, 80, Action::Read, read(2)),
            (90, 95, Action::Read, read(1)),
            (96, 99, Action::Read, read(0)),
        ]);
        let report = stale_reads(&history);
        assert_eq!(report.reads, 4);
        // The first read began during the second write, so it is not stale; the other reads are.
        assert_eq!(report.stale, [(OpId(5), Nanos(40)), (OpId(6), Nanos(76))]);
        assert_eq!(report.oldest(), Nanos(76));
    }

    #[test]
    fn concurrent_and_unknown_writes_make_no_read_stale() {
        let concurrent = history(&[
            (10, 40, Action::Write, ACKNOWLEDGED),
            (20, 30, Action::Write, ACKNOWLEDGED),
            (50, 60, Action::Read, read(1)),
            (50, 60, Action::Read, read(2)),
        ]);
        assert_eq!(stale_reads(&concurrent).stale, []);
        let late = history(&[
            (10, 20, Action::Write, unknown()),
            (30, 40, Action::Write, ACKNOWLEDGED),
            (50, 60, Action::Read, read(1)),
        ]);
        assert_eq!(stale_reads(&late).stale, []);
    }
}
