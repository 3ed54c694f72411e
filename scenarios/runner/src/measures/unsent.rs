//! The operations that were due, but that their client never sent, because its earlier ones were still in progress.
//!
//! The history does not have them. They follow from the schedule, which goes on from each client's last operation. An
//! overloaded client may leave millions behind, so they are counted and never listed.

use std::collections::BTreeMap;
use std::ops::Range;

use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::Scenario;

use crate::measures::subject::Subject;
use crate::run::run_record::RunRecord;

/// A client that keeps up may still miss an operation that is due this shortly before it is told to stop.
const LAST_MOMENT: Nanos = Nanos::from_millis(10);

#[derive(Clone, Debug, Default)]
pub(crate) struct Unsent(Vec<Schedule>);

/// The rest of one client's schedule.
#[derive(Clone, Debug)]
struct Schedule {
    /// When the last batch that the client has begun was due, and how many of its operations were sent.
    last_due: Mono,
    sent_of_last: u64,
    batch: u64,
    period: Nanos,
    end: Mono,
}

impl Unsent {
    pub(crate) fn of(scenario: &Scenario, record: &RunRecord) -> Unsent {
        let mut last_batches: BTreeMap<&str, (Mono, u64)> = BTreeMap::new();
        for operation in &record.history {
            let due = record.due_at(operation);
            let (last_due, sent) = last_batches.entry(&operation.client).or_default();
            if due > *last_due {
                (*last_due, *sent) = (due, 0);
            }
            *sent += u64::from(due == *last_due);
        }
        let stop = Mono(record.told_to_stop.0.saturating_sub(LAST_MOMENT.0));
        let mut schedules = Vec::new();
        let groups = scenario.clients.iter().map(toml::Spanned::get_ref);
        for group in groups.filter(|group| Subject::OpenLoops.is_about(&group.work)) {
            let work = &group.work;
            let period = Nanos(((1e9 * f64::from(work.batch) / work.rate) as u64).max(1));
            let end = work.until.map_or(stop, |until| stop.min(record.begin + until.0));
            for name in group.machine_names() {
                let Some(&(last_due, sent_of_last)) = last_batches.get(name.as_str()) else { continue };
                schedules.push(Schedule { last_due, sent_of_last, batch: work.batch.into(), period, end });
            }
        }
        Unsent(schedules)
    }

    pub(crate) fn count(&self) -> u64 {
        self.due_before(Mono(u64::MAX))
    }

    /// How many of them were due in this time.
    pub(crate) fn due_within(&self, time: Range<Mono>) -> u64 {
        self.due_before(time.end).saturating_sub(self.due_before(time.start))
    }

    fn due_before(&self, at: Mono) -> u64 {
        let of_client = |schedule: &Schedule| {
            let batches = at.min(schedule.end).since(schedule.last_due).0.div_ceil(schedule.period.0);
            (batches * schedule.batch).saturating_sub(schedule.sent_of_last)
        };
        self.0.iter().map(of_client).sum()
    }
}
