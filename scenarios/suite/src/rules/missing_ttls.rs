//! The process dies between the write of a key and the request that sets its TTL.
//!
//! The point's `request` is that write, and its `neighbour` sets the TTL. The *restart* is the same call again
//! after the crash, and the *repair* is the project's clean-up, which `--repair` names.

use super::crashes::DIES;
use super::evidence::{Harm, event, wrong};
use super::{Abort, Reason, Trial, Verdict};
use crate::data::{Key, has_ttl};
use crate::finding::{Rule, Severity};
use crate::recording::{Injection, Operation, Recording};

const NO_TTL: Harm = Harm {
    rule: Rule::MissingTtl,
    severity: Severity::Medium,
    title: "a crash leaves a key that never expires",
    remedy: "Set the TTL together with the value: SET with EX, or both commands in one MULTI or script.",
};
const TTL_AT_NEXT_CALL: Harm = Harm {
    severity: Severity::Low,
    title: "a crash leaves a key without a TTL, until the next call for that key",
    ..NO_TTL
};

impl Trial<'_> {
    /// The recording has the data after each request, so it shows the key without its TTL. A run shows whether the repair
    /// or the next call mends that.
    pub(super) async fn missing_ttl(&mut self) -> Result<Verdict, Abort> {
        let key = self.key()?;
        let blamed = self.common_culprit(self.request(), self.neighbour());
        let mut harm = NO_TTL;
        // The recording alone proves the alarm, and the run can only excuse it. So the alarm stands if there is no
        // operation to restart, as without a plugin, or if the crash cannot be replayed.
        if let Some(operation) = self.base.operation_of(self.point.request) {
            let last = self.point.request;
            let run = self.attempt(self.crash_of(operation, |position| position <= last)).await?;
            // The project's clean-up has deleted the key, or has given it a TTL.
            if run.repaired.as_ref().is_some_and(|data| data.get(key).is_none_or(|entry| entry.has_ttl())) {
                return Ok(Verdict::Passed(Reason::Repaired));
            }
            let restart = run.operation(&operation.id).filter(|_| run.injection == Injection::Done);
            if let Some(restart) = restart.filter(|it| it.after.iter().any(|data| has_ttl(data, key))) {
                // Checking for a missing TTL is the usual defence, so the author has allowed for this crash.
                if asks_for_ttl(&run, restart, key) {
                    return Ok(Verdict::Remark(format!(
                        "a crash in {} leaves a key without a TTL, which the next call for that key notices and mends.",
                        blamed.function
                    )));
                }
                // The next call sets the TTL anyway. That lessens the harm for a counter or a collection, which
                // gets further calls. A key that one call writes whole may never get another.
                if self.builds_up(key, operation, restart) {
                    harm = TTL_AT_NEXT_CALL;
                }
            }
        }
        let steps = vec![self.answered(self.request()), event(DIES), self.sent(self.neighbour())];
        let wrong = vec![wrong(key.shown(), "without a TTL", "Without the crash", "set to expire")];
        Ok(self.alarm(&harm, blamed, steps, wrong))
    }

    /// Whether the restart has added to what the dead process had written to the key.
    fn builds_up(&self, key: &Key, once: &Operation, restart: &Operation) -> bool {
        let data = restart.after.as_ref().zip(once.after.as_ref());
        data.is_some_and(|(found, expected)| {
            !self.noise.compare(found, expected, |other, _| other != key).is_empty()
        })
    }
}

/// Whether the operation sets the TTL because it finds none: it asks for the TTL, or sends EXPIRE with NX.
fn asks_for_ttl(run: &Recording, operation: &Operation, key: &Key) -> bool {
    let commands = run.requests_of(operation).flat_map(|request| &request.commands);
    commands.filter(|command| command.keys.contains(key)).any(|command| {
        matches!(command.name, "ttl" | "pttl") || command.name.contains("expire") && command.has_option("NX")
    })
}
