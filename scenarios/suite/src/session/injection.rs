//! Injects the fault of a run, when its moment has come.
//!
//! A second process is a *replay* of recorded requests, and the test's own call is the *real operation*. A *lease*
//! is a lock with a TTL. Its end, like any expiry, is injected by deleting the key. [`Fault`] describes each fault.

use std::cell::{Cell, RefCell};

use squall_clock::{Mono, Nanos};
use tokio::sync::MutexGuard;

use super::consumers::Watch;
use super::inspector::{Checkpoint, Inspector, Scope, words};
use super::replayer::Replayer;
use super::run::Run;
use super::shared::POLL_INTERVAL;
use super::stage::Additions;
use crate::data::Key;
use crate::fault::{Fault, Replay};
use crate::recording::{End, Injection, Label, Request};

/// A replay and the real operation begin this far apart, so that their timestamps differ.
const HEAD_START: Nanos = Nanos::from_millis(3);
/// The streams of entropy from this one on are for operations that run beside a replay. Recordings have the first ones.
const FIRST_FRESH_STREAM: u64 = 100;
const REPAIR_TIME_MAX: Nanos = Nanos::from_secs(600);
/// An operation hangs if, counted from its fault, it has taken this much longer than the whole test did without
/// one.
pub(super) const HANGS_AFTER: Nanos = Nanos::from_secs(60);
/// An operation also hangs if, since its fault, this many more requests have come than in the whole test without
/// one. A loop without a pause would fill the recording long before the time is over.
const HANGS_AFTER_REQUESTS: usize = 3_000;
/// An operation's own leases end at these limits. They are well below those of a hang, so that an operation which
/// waits for such a lease has time to finish.
const LEASES_END_AFTER: Nanos = Nanos::from_secs(10);
const LEASES_END_AFTER_REQUESTS: usize = 1_000;
/// The next holder keeps its lock for as long as a test may take.
const NEXT_LEASE_SECONDS: &[u8] = b"600";
/// These values mark a lock as taken, but not by whom. The next holder would write the same.
const FLAGS: [&str; 10] = ["", "1", "true", "yes", "lock", "locked", "held", "busy", "taken", "running"];

/// Where a connection is reset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Cut {
    BeforeRequest,
    BeforeReply,
}

/// How far the injection has come.
#[derive(Default)]
pub(super) struct Progress {
    has_fired: Cell<bool>,
    /// When the fault was complete, and how many requests the run had by then.
    pub(super) injected: Cell<Option<(Mono, usize)>>,
    has_ended_leases: Cell<bool>,
    checkpoint: RefCell<Option<Checkpoint>>,
    /// The second client, between the two parts of its replay.
    second_client: RefCell<Option<Replayer>>,
    pub(super) consumer: Watch,
}

impl Run {
    fn replayer(&self) -> Replayer {
        Replayer::new(&self.shared.stage.host, self.node())
    }

    /// Locks the inspector for a fault that is about to change the data.
    async fn inspector_for_fault(&self) -> MutexGuard<'_, Inspector> {
        let mut inspector = self.inspector().lock().await;
        self.note_writes_of_services(Scope::AllKeys, &mut inspector).await;
        inspector
    }

    pub(super) fn note_injection(&self) {
        self.progress.has_fired.set(true);
        self.progress.injected.set(Some((self.world().now(), self.requests_seen.get())));
        self.recording.borrow_mut().injection = Injection::Done;
    }

    /// Returns whether all replies were as recorded.
    async fn replay(&self, replayer: &mut Replayer, replay: &Replay, inspector: &mut Inspector) -> bool {
        let result = match self.repetition.as_ref().and_then(|it| it.writes_of_second_client.as_ref()) {
            Some(writes) if replay.call.is_some() => {
                self.shared.checked(inspector.write(writes).await);
                Ok(())
            }
            _ => replayer.play(replay).await,
        };
        inspector.forget();
        match result {
            Ok(()) => self.note_injection(),
            Err(position) => self.recording.borrow_mut().injection = Injection::Diverged(position),
        }
        result.is_ok()
    }

    /// The real operation waits before its first instruction, while the replay that precedes it runs.
    pub(super) async fn begin_target(&self) {
        let Some(fault) = self.fault.as_ref().filter(|fault| fault.has_replay()) else { return };
        let _activity = self.activity(true);
        self.is_watching.set(true);
        let mut inspector = self.inspector_for_fault().await;
        match fault {
            Fault::Crash { replay, downtime, leases, repairs, .. } => {
                self.crash(replay, *downtime, leases, &mut inspector).await;
                if *repairs && self.recording.borrow().injection == Injection::Done {
                    drop(inspector);
                    self.repair().await;
                    inspector = self.inspector().lock().await;
                    inspector.forget();
                    let repaired = self.watch(&mut inspector).await;
                    self.recording.borrow_mut().repaired = repaired;
                }
            }
            Fault::Around { head, .. } => {
                let mut replayer = self.replayer();
                if self.replay(&mut replayer, head, &mut inspector).await {
                    self.progress.second_client.replace(Some(replayer));
                }
            }
            _ => {
                // This is a race, whose replay comes later. It has a checkpoint if it begins with an earlier
                // operation's data.
                if let Some(checkpoint) = self.progress.checkpoint.take() {
                    self.shared.checked(inspector.restore(&checkpoint).await);
                }
            }
        }
        self.open_operation(fault.operation().unwrap_or_default(), &mut inspector).await;
        drop(inspector);
        self.world().sleep(HEAD_START).await;
        self.shared.stage.suite.reseed(FIRST_FRESH_STREAM + self.recording.borrow().take);
    }

    /// Runs the replay as the process that dies, and moves the clocks past its downtime.
    ///
    /// Only keys that the dead process has created may expire: its leases, and those whose TTL ends within the
    /// downtime. All other TTLs are extended by the downtime, or the restart would find other data than the
    /// recording did.
    async fn crash(&self, replay: &Replay, downtime: Nanos, leases: &[Key], inspector: &mut Inspector) {
        let Some(before) = self.watch(inspector).await else { return };
        if !self.replay(&mut self.replayer(), replay, inspector).await {
            return;
        }
        let Some(after) = self.watch(inspector).await else { return };
        let now = self.world().now();
        let mut commands = Vec::new();
        for (key, entry) in after.iter() {
            let Some(left) = entry.expires.map(|at| at.since(now)) else { continue };
            if leases.contains(key) {
                commands.push((key.database, words(&[b"DEL", &key.name])));
            } else if before.contains_key(key) || left > downtime {
                let millis = (left + downtime).as_millis().to_string();
                commands.push((key.database, words(&[b"PEXPIRE", &key.name, millis.as_bytes()])));
            }
        }
        self.shared.checked(inspector.write(&commands).await);
        self.shared.move_clocks(downtime.as_micros().cast_signed());
    }

    async fn repair(&self) {
        let Some(machine) = &self.shared.stage.repair else { return };
        machine.reseed(FIRST_FRESH_STREAM);
        machine.start(Additions::default());
        let deadline = self.world().now() + REPAIR_TIME_MAX;
        while machine.exit_status().is_none() && self.world().now() < deadline && !self.is_over.get() {
            self.world().sleep(POLL_INTERVAL).await;
        }
        if machine.exit_status().is_some_and(|status| status.success()) {
            self.note_injection();
        } else {
            self.recording.borrow_mut().injection = Injection::RepairFailed;
        }
        machine.stop();
    }

    /// Called before the data is read for the beginning of an operation.
    pub(super) async fn before_operation(&self, id: &str, inspector: &mut Inspector) {
        self.keep_beginning(id, inspector).await;
        let Some(fault) = &self.fault else { return };
        if fault.operation() == Some(id) {
            self.is_watching.set(true);
        }
        if matches!(fault, Fault::Race { rewind_to: Some(earlier), .. } if earlier == id) {
            let checkpoint = self.shared.checked(inspector.checkpoint().await);
            self.progress.checkpoint.replace(checkpoint);
        }
    }

    /// Called before the data is read for the end of an operation.
    pub(super) async fn after_operation(&self, id: &str, inspector: &mut Inspector) {
        if let Some(Fault::Around { operation, tail, .. }) = &self.fault
            && operation == id
            && let Some(mut replayer) = self.progress.second_client.take()
        {
            self.replay(&mut replayer, tail, inspector).await;
        }
    }

    /// If the fault comes inside this request: the number of its commands that the server executes before that.
    pub(super) fn gap_in(&self, request: &Request) -> Option<usize> {
        let Some(Fault::RaceInPipeline { hold, gap, .. }) = &self.fault else { return None };
        let is_due = *hold == request.label && !self.progress.has_fired.get();
        (is_due && *gap < request.commands.len()).then_some(*gap)
    }

    /// Injects the fault if this request triggers it, and returns where to cut the connection. The request waits
    /// meanwhile.
    pub(super) async fn before_request(&self, request: &mut Request) -> Option<Cut> {
        if self.progress.consumer.cuts_poll(request) {
            return Some(Cut::BeforeRequest);
        }
        let fault = self.fault.as_ref()?;
        if fault.trigger() != Some(&request.label) || self.progress.has_fired.get() || self.is_over.get() {
            return None;
        }
        self.is_watching.set(true);
        request.is_hit = true;
        // The proxy notes this injection after the reply. If the server lacks a script, the request has had no
        // effect, and the fault has to hit its repetition instead.
        if matches!(fault, Fault::LostReply(_)) {
            return Some(Cut::BeforeReply);
        }
        self.progress.has_fired.set(true);
        let _activity = self.activity(true);
        match fault {
            Fault::Race { replay, lease, .. } => {
                let mut inspector = self.inspector_for_fault().await;
                if let Some(lease) = lease {
                    self.shared
                        .checked(inspector.write(&[(lease.database, words(&[b"DEL", &lease.name]))]).await);
                }
                self.replay(&mut self.replayer(), replay, &mut inspector).await;
            }
            Fault::RaceInPipeline { replay, .. } => {
                let mut inspector = self.inspector_for_fault().await;
                self.replay(&mut self.replayer(), replay, &mut inspector).await;
            }
            Fault::Expiry { key, .. } => {
                let mut inspector = self.inspector_for_fault().await;
                self.shared.checked(inspector.write(&[(key.database, words(&[b"DEL", &key.name]))]).await);
                self.note_injection();
            }
            Fault::NextHolder { lock, .. } => self.hand_over(lock).await,
            Fault::Disconnect { consumer, .. } => self.disconnect(consumer).await,
            _ => {
                self.note_injection();
                return Some(Cut::BeforeRequest);
            }
        }
        None
    }

    /// Holds back the reply to a write until the fate of its disconnected consumer is known.
    pub(super) async fn after_request(&self, label: &Label) {
        if let Some(Fault::Disconnect { write, consumer }) = &self.fault
            && write == label
        {
            self.await_consumer(consumer).await;
        }
    }

    /// Ends the lease of a lock, and lets another client take it.
    async fn hand_over(&self, lock: &Key) {
        let mut inspector = self.inspector_for_fault().await;
        let data = self.watch(&mut inspector).await.unwrap_or_default();
        // Without the lock there is nothing to hand over. The fault then counts as not reached, and gets no
        // verdict.
        let Some(token) = data.get(lock).and_then(|entry| entry.text()) else { return };
        let mut next_token = token.to_vec();
        if !FLAGS.iter().any(|flag| token.eq_ignore_ascii_case(flag.as_bytes())) {
            // The token keeps its form, in case the application parses it.
            let last = next_token.iter_mut().rfind(|byte| byte.is_ascii_digit());
            match last {
                Some(digit) => *digit = if *digit == b'1' { b'2' } else { b'1' },
                None => next_token.push(b'2'),
            }
        }
        let taking = words(&[b"SET", &lock.name, &next_token, b"EX", NEXT_LEASE_SECONDS]);
        self.shared.checked(inspector.write(&[(lock.database, taking)]).await);
        self.note_injection();
    }

    /// Gives up on the operation that the fault has hit, once it has run for too long. `usual` is the duration of the test
    /// without a fault, and the number of its requests. Returns whether it hangs.
    pub(super) async fn check_for_hang(&self, usual: (Nanos, usize)) -> bool {
        let Some((since, requests_before)) = self.progress.injected.get() else { return false };
        let Some(id) = self.fault.as_ref().and_then(Fault::operation).filter(|id| self.is_open(id)) else {
            return false;
        };
        let (usual_duration, usual_requests) = usual;
        let delay = self.world().now().since(since + usual_duration);
        let extra_requests = (self.requests_seen.get() - requests_before).saturating_sub(usual_requests);
        let is_slow = delay > LEASES_END_AFTER || extra_requests > LEASES_END_AFTER_REQUESTS;
        if is_slow && !self.progress.has_ended_leases.replace(true) {
            self.end_own_leases(id).await;
        }
        let hangs = delay > HANGS_AFTER || extra_requests > HANGS_AFTER_REQUESTS;
        if hangs {
            self.end_operation(id, End::Hung).await;
        }
        hangs
    }

    /// A client that has lost the reply to its SET NX waits for its own lock. That ends with the lease, so it is no hang.
    async fn end_own_leases(&self, id: &str) {
        let mut deletions = Vec::new();
        for request in &self.recording.borrow().requests {
            if request.is_hit && request.label.operation.as_deref() == Some(id) {
                let leases = request.changes.iter().filter(|change| change.creates() && change.leaves_ttl());
                deletions.extend(leases.map(|it| (it.key.database, words(&[b"DEL", &it.key.name]))));
            }
        }
        let mut inspector = self.inspector_for_fault().await;
        self.shared.checked(inspector.write(&deletions).await);
    }

    /// The process would have died, so whoever has called an open operation learns of its failure.
    pub(super) async fn note_uncaught(&self) {
        // An exception before the fault is not its consequence.
        if self.progress.injected.get().is_some() {
            self.progress.consumer.has_crashed.set(true);
            for id in self.open_operation_ids() {
                self.end_operation(&id, End::Raised).await;
            }
        }
    }
}
