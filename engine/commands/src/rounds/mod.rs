//! Rounds: heavy requests of several clients run side by side, with the results of running them one by one.
//!
//! # Terms
//!
//! - A **step** is the unit of estimated work, about 10 ns. Estimates come from counts and never from a clock, so
//!   that a simulated run can be repeated.
//! - A request is **heavy** if its estimate reaches `heavy-request-min-us`. It is a command, a script, or a whole
//!   transaction.
//! - A **loan** is such a request together with the entries of its keys, which are out of the dataset meanwhile.
//! - A **borrower** is a private engine of one thread, with its own Lua VM and no keys of its own.
//! - A request that was gathered and does not join a round is **declined**. One that turns out to need more than
//!   its keys is **abandoned**, and its writes are undone. Both kinds run on the command thread after the round.
//!
//! # The normal course
//!
//! 1. **Gather.** The request loop sets a heavy request aside, unless it shares a key with one that is gathered
//!    already. Its client's later requests wait, and those of other clients run (`estimate`).
//! 2. **Choose.** When the driver has no more input, the oldest gathered requests pass admission (`eligibility`).
//! 3. **Lend.** Their entries leave the dataset.
//! 4. **Run.** Each thread takes loans, and runs them in its borrower (`borrower`, `no_node`). The node gets no
//!    input meanwhile, so nothing can see that a key is away.
//! 5. **Commit.** The entries return. Each request is propagated, counted (`tally`) and answered, in the order of
//!    step 1.
//!
//! Since the loans share no key, it does not matter which thread has run which, or when. `comparison` checks that
//! in tests and in the simulator.

mod borrower;
mod comparison;
mod eligibility;
mod estimate;
mod no_node;
mod tally;

use std::collections::{BTreeMap, VecDeque};
use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashSet;
use rand_core::Rng;
use squall_base::work;
use squall_resp::Args;
use squall_store::budget::STEPS_PER_MS;

use self::borrower::{Answer, Terms};
pub use self::borrower::{Borrower, Loan, Repayment};
use self::comparison::SerialRun;
use self::estimate::HeavyRequest;
use crate::{ClientId, Config, Engine, RoundStage, Session};

/// A round needs the work of so many requests that are just heavy. Less does not pay for waking a thread.
const ROUND_WEIGHT_MIN: u64 = 20;
/// A round is full with this much work for each thread. That bounds how far it can exceed `maxmemory`.
const STEPS_PER_THREAD_MAX: u64 = 4 * STEPS_PER_MS as u64;

/// The requests that wait for a round.
#[derive(Default)]
pub struct Rounds {
    /// How many clients have requests at hand. Nothing is gathered while this is zero.
    clients_at_hand: u64,
    /// `heavy-request-min-us`, in steps.
    heavy_steps: u64,
    gathered: VecDeque<HeavyRequest>,
    /// The hashes of the keys of the gathered requests. A collision only makes a request run on the command thread.
    claimed_keys: HashSet<u64, FixedState>,
    /// Whether each round is compared with a serial run, and a difference is a panic.
    pub compares: bool,
}

/// A client whose reply a round has written.
pub struct Answered {
    pub client: ClientId,
    /// Whether its request has added to the replication stream.
    pub has_written: bool,
}

impl Rounds {
    pub fn configure(&mut self, config: &Config) {
        self.heavy_steps = u64::from(config.heavy_request_us_min) * STEPS_PER_MS as u64 / 1_000;
    }

    /// Notes how many clients have requests at hand, before those are offered.
    pub fn expect_clients(&mut self, count: usize) {
        self.clients_at_hand = if self.is_worthwhile(count, u64::MAX) { count as u64 } else { 0 };
    }

    #[inline]
    pub fn is_gathering(&self) -> bool {
        self.clients_at_hand > 0
    }

    pub fn has_gathered(&self) -> bool {
        !self.gathered.is_empty()
    }

    fn is_worthwhile(&self, requests: usize, steps: u64) -> bool {
        let requests_min = if self.heavy_steps == 0 { 1 } else { 2 };
        requests >= requests_min && steps >= ROUND_WEIGHT_MIN * self.heavy_steps
    }

    /// Sets the session's next request aside for a round. Returns false if it has to run now instead.
    /// `request_bytes` is its length in the client's input.
    pub fn gather(
        &mut self,
        engine: &Engine,
        session: &mut Session,
        args: Args<'_>,
        request_bytes: usize,
    ) -> bool {
        if session.round_stage == RoundStage::Declined {
            session.round_stage = RoundStage::Resumed;
            return false;
        }
        let Some(steps) = estimate::steps_of_request(engine, session, args) else { return false };
        // The other clients probably send similar requests. If those would not fill a round, waiting is no use.
        let is_promising = steps >= self.heavy_steps
            && self.is_worthwhile(self.clients_at_hand as usize, steps.saturating_mul(self.clients_at_hand));
        if !is_promising || !eligibility::suits_session(session) || !eligibility::suits_server(engine) {
            return false;
        }
        let Some(request) = HeavyRequest::of(engine, session, args, steps) else { return false };
        let hashes =
            || request.keys.as_args().iter().map(|key| FixedState::default().hash_one((session.db, key)));
        // Only one loan can have a key. The second request would find it missing, and one of the two writes would
        // be lost. It may overtake the first, which has not begun.
        if hashes().any(|hash| self.claimed_keys.contains(&hash)) {
            return false;
        }
        self.claimed_keys.extend(hashes());
        self.gathered.push_back(request);
        session.round_stage = RoundStage::Gathered(request_bytes);
        true
    }

    /// Leaves all gathered requests to the command thread.
    pub fn decline_all(&mut self) {
        self.gathered.clear();
        self.claimed_keys.clear();
    }

    /// Runs one round with the oldest gathered requests. `run_loans` has to give each loan to some [`Borrower`],
    /// and may return the repayments in any order.
    pub fn run(
        &mut self,
        engine: &mut Engine,
        run_loans: &mut dyn FnMut(Vec<Loan>) -> Vec<Repayment>,
    ) -> Vec<Answered> {
        let chosen = self.choose(engine);
        if chosen.is_empty() {
            return Vec::new();
        }
        let mut serial_run = self.compares.then(|| work::uncounted(|| SerialRun::before(engine, &chosen)));
        let mut repayments = run_loans(lend(engine, chosen));
        // Otherwise the replication stream would depend on which thread was faster.
        repayments.sort_unstable_by_key(|repayment| repayment.place);
        let mut answered = Vec::new();
        for repayment in repayments {
            if let Some(serial_run) = &mut serial_run {
                serial_run.note(&repayment);
            }
            answered.extend(commit(engine, repayment));
        }
        engine.stats.rounds += 1;
        engine.deliver_notifications();
        if let Some(serial_run) = serial_run {
            work::uncounted(|| serial_run.assert_same_as(engine));
        }
        answered
    }

    /// Takes the requests of the next round. They are checked only now, because other requests have run since
    /// they were gathered, and may have paused the server or changed a user.
    fn choose(&mut self, engine: &mut Engine) -> Vec<HeavyRequest> {
        if !eligibility::suits_server(engine) || !eligibility::make_room(engine) {
            self.decline_all();
        }
        let threads = engine.config.io_threads;
        let mut chosen = Vec::new();
        let mut steps = 0;
        while (steps < u64::from(threads) * STEPS_PER_THREAD_MAX || chosen.len() < threads as usize)
            && let Some(request) = self.gathered.pop_front()
        {
            if eligibility::admit(engine, &request) {
                steps += request.steps;
                chosen.push(request);
            }
        }
        if self.gathered.is_empty() {
            self.claimed_keys.clear();
        }
        if self.is_worthwhile(chosen.len(), steps) { chosen } else { Vec::new() }
    }
}

fn lend(engine: &mut Engine, chosen: Vec<HeavyRequest>) -> Vec<Loan> {
    let terms = Arc::new(Terms::of(engine));
    let mut users = BTreeMap::new();
    let mut loans = Vec::with_capacity(chosen.len());
    for (place, request) in chosen.into_iter().enumerate() {
        let session = &mut engine.clients.get_mut(request.client).expect("it was admitted").session;
        // The borrower knows nothing of the append-only file or of the group.
        let latest_change = engine.data.observer.unwritten.latest_change(request.keys.as_args().iter());
        session.shown_until = session.shown_until.max(latest_change);
        let has_scripts = !request.scripts.is_empty();
        // Admission has checked all commands but those of scripts.
        let user = engine.acl.user(&session.user).filter(|_| has_scripts && engine.acl.has_restrictions());
        let user = user.map(|user| {
            Arc::clone(users.entry(session.user.clone()).or_insert_with(|| Arc::new(user.clone())))
        });
        loans.push(Loan {
            place,
            terms: Arc::clone(&terms),
            seed: engine.data.rng.next_u64(),
            protocol: session.protocol,
            no_touch: session.no_touch,
            user,
            // A transaction with a script may be abandoned, and the session then needs it again.
            transaction: if has_scripts { session.transaction.clone() } else { session.transaction.take() },
            script_texts: request
                .scripts
                .iter()
                .map(|digest| engine.scripts.cached[digest].text.clone())
                .collect(),
            entries: engine.data.take_entries(request.db, &request.keys),
            request,
        });
    }
    loans
}

/// Takes the keys of a request back, and gives the request its effects. Returns `None` if it was abandoned.
fn commit(engine: &mut Engine, repayment: Repayment) -> Option<Answered> {
    let Repayment { request, entries, answer, .. } = repayment;
    engine.data.put_entries(request.db, entries);
    let Some(Answer { reply, side_effects, tally }) = answer else {
        engine.stats.round_requests_abandoned += 1;
        for digest in &request.scripts {
            engine.scripts.cached.get_mut(digest).expect("it was admitted").track_record.note_abandonment();
        }
        return None;
    };
    let mut client = engine.clients.take(request.client).expect("it was admitted");
    let replies = engine.data.begin_replies(|| client.output_end());
    let session = &mut client.session;
    let RoundStage::Gathered(request_bytes) = session.round_stage else { unreachable!("it was admitted") };
    session.round_stage = RoundStage::Answered(request_bytes);
    session.last_command = Some(request.row.id);
    session.transaction = None;
    engine.set_caller(session);
    let stream_bytes = engine.data.propagation.len();
    engine.data.apply_side_effects(request.db, side_effects);
    tally.add_to(engine, session);
    client.output.append(reply);
    engine.data.end_replies(replies, Some(request.client));
    engine.clients.put_back(client);
    Some(Answered { client: request.client, has_written: engine.data.propagation.len() > stream_bytes })
}
