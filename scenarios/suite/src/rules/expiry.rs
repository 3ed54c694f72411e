//! A key expires between two requests of an operation, after the first has found it.
//!
//! The outcome has to be one that the operation also has if the key expires before or after it.
//!
//! Three runs are compared: `once` has no fault, `found` has the expiry between the two requests, and `early` has
//! it before the first one. Only the expiring key is compared, since other keys may rightly record that it was
//! found.

use super::evidence::{Harm, event, operation_name, wrong, wrong_data};
use super::{Abort, Judged, Reason, Trial, Verdict};
use crate::data::{Entry, Key};
use crate::fault::Fault;
use crate::finding::{Rule, Severity};
use crate::recording::End;

const EXPIRED_BEFORE: &str = "If the key expires before the call";
const REMEDY: &str = "Check and use the key in one step: a single command such as GET, a MULTI, or a script.";

const IMMORTAL: Harm = Harm {
    rule: Rule::Race,
    severity: Severity::High,
    title: "a key that expires between two requests comes back without a TTL",
    remedy: REMEDY,
};
const INCOMPLETE: Harm = Harm {
    rule: Rule::Race,
    severity: Severity::Medium,
    title: "a key that expires between two requests comes back with a wrong value",
    remedy: REMEDY,
};
const RAISES: Harm = Harm {
    rule: Rule::Race,
    severity: Severity::Low,
    title: "it fails if a key expires between two requests",
    remedy: REMEDY,
};

impl Trial<'_> {
    pub(super) async fn expire_between(&mut self) -> Result<Verdict, Abort> {
        let key = self.key()?;
        let once = self.once(self.point.request)?;
        let id = &once.operation.id;
        let run =
            self.inject(Fault::Expiry { before: self.request().label.clone(), key: key.clone() }).await?;
        let found = Judged::of(run.operation(id))?;
        let is_other = |other: &Key, _: &Entry| other != key;
        let has_new_error = found.operation.end == End::Raised && once.operation.end != End::Raised;
        // If the key is gone, it might as well have expired after the call. If it is as usual, the call has renewed it.
        let is_harmless = !found.after.contains_key(key) || self.difference(found, once, is_other).is_empty();
        if is_harmless && !has_new_error {
            return Ok(Verdict::Passed(Reason::SerialOutcome));
        }

        let first_use = self.neighbour().label.clone();
        let early_run = self.inject(Fault::Expiry { before: first_use, key: key.clone() }).await?;
        let early = Judged::of(early_run.operation(id))?;
        let difference = self.difference(found, early, is_other);
        let lacks_ttl = |call: Judged<'_>| call.after.get(key).is_some_and(|entry| !entry.has_ttl());
        let (harm, wrong_things) = if !is_harmless && !difference.is_empty() {
            // The missing TTL is due to the race only if neither of the other runs leaves the key without one.
            let is_immortal = lacks_ttl(found) && !lacks_ttl(once) && !lacks_ttl(early);
            (if is_immortal { IMMORTAL } else { INCOMPLETE }, wrong_data(&difference, EXPIRED_BEFORE))
        } else if has_new_error && let Some(result) = early.operation.result() {
            let place = format!("the result of {}", operation_name(self.request()));
            (RAISES, vec![wrong(place, "an error", EXPIRED_BEFORE, result)])
        } else {
            // It is what an earlier expiry gives too, which may well be an error that says "not found".
            return Ok(Verdict::Passed(Reason::SerialOutcome));
        };
        let steps = vec![
            self.answered(self.neighbour()),
            event(format!("{} expires", key.shown())),
            self.sent(self.request()),
        ];
        Ok(self.alarm(&harm, self.common_culprit(self.neighbour(), self.request()), steps, wrong_things))
    }
}
