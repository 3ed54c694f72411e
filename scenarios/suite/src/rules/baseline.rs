//! The runs without faults from which a trial learns what is noise.
//!
//! The two recordings of a test differ in all entropy, also in that of the test's own data. If the test draws an amount at
//! random, the amount looks like noise, although it is the same in every run that a trial compares. A *control* settles
//! that: it repeats one recording, and changes the entropy and the time only from the beginning of one operation on.
//!
//! *Noise* is what differs between runs without faults, and comparisons *mask* it. A *trial* judges one fault in
//! one recording, `self.base`. The test's other recording is `self.other`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use squall_clock::Nanos;

use super::{Abort, Trial};
use crate::compare::{Concealed, Noise};
use crate::fault::{Fault, Replay};
use crate::plan::Kind;
use crate::recording::{Injection, Operation, Recording};
use crate::session::{Interruption, Session};

/// The operation of a control begins this much later. It is over a second and not round, so that a time differs in
/// every unit from seconds to microseconds.
const CONTROL_DELAY: Nanos = Nanos::from_micros(1_137_911);

/// The second recording of a test, and what it tells about the first.
pub(crate) struct SecondTake {
    pub(super) recording: Recording,
    pub(super) noise: Arc<Noise>,
    controls: Mutex<Controls>,
}

/// By the number of the recording and the ID of the operation. `None` if the operation took another path.
type Controls = BTreeMap<(u64, String), Option<Arc<Control>>>;

pub(super) struct Control {
    pub(super) recording: Recording,
    /// What varies both in the control and between the two recordings.
    noise: Arc<Noise>,
}

impl SecondTake {
    pub(crate) async fn record(
        session: &mut Session,
        first: &Recording,
    ) -> Result<Arc<SecondTake>, Interruption> {
        let recording = session.record(&first.test, 1).await?;
        Ok(Arc::new(SecondTake::of(first, recording)))
    }

    pub(super) fn of(first: &Recording, recording: Recording) -> SecondTake {
        let noise = Arc::new(Noise::between(first, &recording));
        SecondTake { recording, noise, controls: Mutex::default() }
    }
}

impl Trial<'_> {
    /// Replaces the noise of the two recordings with that of a control, if the former masks too much or too little.
    pub(super) async fn narrow_noise(&mut self, second: &SecondTake) -> Result<(), Abort> {
        let Some(operation) = self.base.operation_of(self.point.request) else { return Ok(()) };
        if !self.needs_control(operation) {
            return Ok(());
        }
        let controls = || second.controls.lock().unwrap_or_else(PoisonError::into_inner);
        let name = (self.base.take, operation.id.clone());
        let known = controls().get(&name).cloned();
        self.control = match known {
            Some(control) => control,
            None => self.run_control(operation).await?,
        };
        controls().insert(name, self.control.clone());
        if let Some(control) = &self.control {
            self.noise = Arc::clone(&control.noise);
        }
        Ok(())
    }

    /// A control costs a run. It is needed if the masks could hide the harm that this rule looks for, or if the two
    /// recordings differ in spite of them.
    fn needs_control(&self, operation: &Operation) -> bool {
        let least_doubtful = match self.point.kind {
            // These rules compare no stored values.
            Kind::MissingTtl
            | Kind::LockCheck
            | Kind::Unlock
            | Kind::Consumer
            | Kind::TornRead
            | Kind::ReadInGap => {
                return false;
            }
            // What two clients overwrite may be nothing but an identifier that the test has drawn.
            Kind::Race
            | Kind::Pause
            | Kind::RaceWithNext
            | Kind::RaceInPipeline
            | Kind::StaleCheck
            | Kind::StaleFill => Concealed::Identifier,
            // A lost or doubled write shows in the data beside an identifier. Only a mask over more than that can
            // hide it.
            Kind::Crash | Kind::Expiry | Kind::LostReply | Kind::Reset => Concealed::Token,
        };
        let mut changes = self.base.requests_of(operation).flat_map(|request| &request.changes);
        let writes_doubtful_value = changes.any(|change| {
            change.after.iter().any(|entry| self.noise.concealed(&change.key, entry) >= least_doubtful)
        });
        writes_doubtful_value || !self.is_repeated_under(&self.noise, self.other, operation)
    }

    async fn run_control(&mut self, operation: &Operation) -> Result<Option<Arc<Control>>, Abort> {
        // A crash before the first request changes nothing but the time and the entropy.
        let fault = Fault::Crash {
            operation: operation.id.clone(),
            replay: Replay::default(),
            downtime: CONTROL_DELAY,
            leases: Vec::new(),
            repairs: false,
        };
        let recording = self.attempt(fault).await?;
        // On another path, the operation may have left a random value unwritten, which would then look stable.
        let has_same_path = recording.operation(&operation.id).is_some_and(|again| {
            let labels = recording.requests_of(again).map(|request| &request.label);
            again.after.is_some() && labels.eq(self.base.requests_of(operation).map(|request| &request.label))
        });
        if recording.injection != Injection::Done || !has_same_path {
            return Ok(None);
        }
        // The delay also changes what depends on elapsed time, such as the tokens of a bucket. That is no noise.
        let mut noise = Noise::between(self.base, &recording);
        noise.intersect(&self.noise);
        Ok(Some(Arc::new(Control { recording, noise: Arc::new(noise) })))
    }

    /// Whether a run without faults has the same data after the operation as the recording.
    pub(super) fn is_repeated_under(&self, noise: &Noise, run: &Recording, operation: &Operation) -> bool {
        let Some(again) = run.operation(&operation.id) else { return false };
        let is_foreign =
            |key: &_, _: &_| operation.foreign_keys.contains(key) || again.foreign_keys.contains(key);
        let data = again.after.as_ref().zip(operation.after.as_ref());
        data.is_some_and(|(again, after)| noise.compare(again, after, is_foreign).is_empty())
    }
}
