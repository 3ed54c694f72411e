//! The process dies between two writes: partial operations, and missing TTLs.

use std::collections::BTreeSet;

use super::evidence::{
    Harm, answered, common_culprit, ending, event, operation_name, sent, wrong, wrong_data,
};
use super::{Abort, Judged, Trial, Verdict};
use crate::compare::Difference;
use crate::data::{Data, Entry, Key};
use crate::fault::Fault;
use crate::finding::Rule;
use crate::mask::masked;
use crate::patterns::{id_counters, leases};
use crate::recording::{Operation, Recording};

const PARTIAL: Harm = Harm {
    rule: Rule::PartialOperation,
    title: "a crash leaves it half done, and running it again does not mend that",
    remedy: "Send the writes in one MULTI or script. Work that is taken from a queue has to stay in Redis until it is \
             done (LMOVE, XAUTOCLAIM), and a lock needs a TTL. If a periodic job cleans this up, pass it as --repair.",
};
const NO_TTL: Harm = Harm {
    rule: Rule::MissingTtl,
    title: "a crash leaves a key that never expires",
    remedy: "Set the TTL together with the value: SET with EX, or both commands in one MULTI or script.",
};
const DIES: &str = "the process dies before it sends";

impl Trial<'_> {
    /// The recording has the data after each request, so this needs a run only to try the repair.
    pub(super) async fn missing_ttl(&mut self) -> Result<Verdict, Abort> {
        let Some(key) = &self.point.key else { return Ok(Verdict::Passed) };
        if let Some(operation) = self.base.operation_of(self.point.request).filter(|_| self.repairs) {
            let last = self.point.request;
            let run = self.inject(self.crash_of(operation, |position| position <= last)).await?;
            if run.repaired.is_some_and(|data| data.get(key).is_none_or(|entry| entry.has_ttl())) {
                return Ok(Verdict::Passed);
            }
        }
        let steps = vec![answered(self.request()), event(DIES), sent(self.neighbour())];
        let wrong = vec![wrong(key.shown(), "without a TTL", "Without the crash", "set to expire")];
        Ok(self.alarm(&NO_TTL, common_culprit(self.request(), self.neighbour()), steps, wrong))
    }

    fn crash_of(&self, operation: &Operation, is_executed: impl Fn(usize) -> bool) -> Fault {
        Fault::Crash {
            operation: operation.id.clone(),
            replay: self.replay(operation, is_executed),
            leases: leases(self.base, operation),
            repairs: self.repairs,
        }
    }

    pub(super) async fn crash(&mut self) -> Result<Verdict, Abort> {
        let recorded = self.once(self.point.request)?;
        let operation = recorded.operation;
        let counters = id_counters(self.base, operation);
        let last = self.point.request;
        let run = self.inject(self.crash_of(operation, |position| position <= last)).await?;
        let restart = Judged::of(run.operation(&operation.id))?;
        if self.agrees(&run, self.base, &operation.id, &counters) {
            return Ok(Verdict::Passed);
        }
        // The repair has undone the operation, or has completed it.
        let is_repaired = |expected: &Data| {
            let compare = |data| self.noise.compare(data, expected, |key, _| counters.contains(key));
            run.repaired.as_ref().is_some_and(|data| compare(data).is_empty())
        };
        if is_repaired(recorded.before) || is_repaired(recorded.after) {
            return Ok(Verdict::Passed);
        }
        // The time that passes and the repair change data too, so both references get them as well.
        let twice = self.inject(self.crash_of(operation, |_| true)).await?;
        if self.agrees(&run, &twice, &operation.id, &counters) {
            return Ok(Verdict::Passed);
        }
        let once = self.inject(self.crash_of(operation, |_| false)).await?;
        if self.agrees(&run, &once, &operation.id, &counters) {
            return Ok(Verdict::Passed);
        }
        let against = |reference: &Recording| {
            let expected = Judged::of(reference.operation(&operation.id))?;
            Ok(self.lasting_difference(restart.after, expected.after, &counters))
        };
        let mut wrong = wrong_data(&against(&once)?, "After one whole call");
        let mut of_twice = wrong_data(&against(&twice)?, "After two whole calls").into_iter();
        wrong.extend(of_twice.find(|it| wrong.iter().all(|known| known.mismatch != it.mismatch)));
        let name = operation_name(self.request());
        let steps = vec![
            answered(self.request()),
            event(DIES),
            sent(self.neighbour()),
            event(format!("ten minutes later, {name} runs again and {}", ending(restart.operation))),
        ];
        Ok(self.alarm(&PARTIAL, common_culprit(self.request(), self.neighbour()), steps, wrong))
    }

    /// Whether the two runs have the same data after this operation, or after a later one. The rest of the test may be
    /// what repairs the damage, as a worker does that takes back the jobs of a dead one.
    fn agrees(&self, run: &Recording, reference: &Recording, id: &str, counters: &BTreeSet<Key>) -> bool {
        run.operations.iter().skip_while(|operation| operation.id != id).any(|operation| {
            let expected = reference.operation(&operation.id).and_then(|it| it.after.as_ref());
            let (Some(found), Some(expected)) = (&operation.after, expected) else { return false };
            // An empty database agrees with any other, but a test that ends by clearing all has repaired nothing.
            let is_cleared = operation.id != id && found.is_empty();
            !is_cleared && self.lasting_difference(found, expected, counters).is_empty()
        })
    }

    /// Keys with a TTL go by themselves, and applications expect references to them to dangle. A gap in a counter of IDs
    /// does no harm either.
    fn lasting_difference(&self, found: &Data, expected: &Data, counters: &BTreeSet<Key>) -> Difference {
        let ignores = |key: &Key, entry: &Entry| entry.has_ttl() || counters.contains(key);
        let mut difference = self.noise.compare(found, expected, ignores);
        let mut references = BTreeSet::new();
        let writes =
            self.base.operation_of(self.point.request).into_iter().flat_map(|it| self.base.requests_of(it));
        let given_ttl = writes.flat_map(|it| &it.changes).filter(|change| change.leaves_ttl());
        for name in given_ttl.map(|change| masked(&change.key.name)) {
            // A short name such as `order1` is also data in its own right, so only a random ID counts without its prefix.
            let first_id = name.windows(4).position(|part| part == b"<id>");
            references.extend(first_id.map(|position| name[position..].to_vec()));
            references.insert(name);
        }
        difference.excuse_surplus(&references);
        difference
    }
}
