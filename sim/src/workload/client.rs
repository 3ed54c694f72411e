//! The client of a workload: chooses operations, runs each one at one node after another, and records it in the
//! history.

use std::cell::Cell;
use std::rc::Rc;

use rand_chacha::ChaCha8Rng;
use squall_clock::{Mono, Nanos};
use squall_resp::Value;

use super::arrivals::Gaps;
use super::items::ItemClient;
use super::keys::Keys;
use super::list_append::ListTransaction;
use super::open_loop::{self, sleep_unless_stopped};
use super::queries::Queries;
use super::replies::{interpret, taken_element};
use super::requests::OperationSpec;
use super::scans::Scan;
use super::subscriber::Subscriber;
use super::values::encode_value;
use super::{Assignment, Workload, WorkloadKind, WriteConfirmation};
use super::{
    cross_slot, members, merged_values, merging, mixed_commands, namesakes, successors, transfers, user,
};
use crate::any_client::AnyClient;
use crate::checkers::LockHold;
use crate::client::{CallError, Client};
use crate::history::{Action, Answer, Dispatch, History, LIMIT_MARK, OpId, Outcome, UNEXPECTED_ERROR};
use crate::host::SimHost;
use crate::random::{below, chance, seeded_rng};
use crate::sentinel_client::{SentinelClient, Wanted};
use crate::session::Session;
use crate::testbed::{Testbed, TestbedHost};

/// The delay before a client tries the next node. Without it, a client would loop while all nodes refuse.
const SWITCH_NODE_DELAY: Nanos = Nanos::from_millis(20);
/// The share of its operations for which a client with `own_user` connects to the next node.
const RECONNECT_SHARE: f64 = 0.5;

/// The client of a workload.
pub struct WorkloadClient<H: TestbedHost = SimHost> {
    host: H,
    name: String,
    assignment: Rc<Assignment>,
    /// With `in_flight`, there is one of these structs for each session of a client.
    session: u32,
    /// With `in_flight`: when the current operation was due.
    due: Option<Mono>,
    workload: Workload,
    history: History,
    rng: ChaCha8Rng,
    letters: ChaCha8Rng,
    writer: AnyClient<H>,
    reader: Option<AnyClient<H>>,
    /// It takes the place of both, for Memcached's protocol.
    items: Option<ItemClient<H>>,
    keys: Keys,
    /// For the workload `queries`: what the client has written.
    queries: Option<Queries>,
    /// For the workload `scans`: the latest scan.
    scan: Option<Scan>,
    /// For the workload `list-append`: the current transaction.
    transaction: ListTransaction,
    /// The receipt of the last claim, and the number of its connection.
    claimed: Option<(Vec<u8>, u64)>,
}

/// The result of one attempt.
enum AttemptResult {
    Completed(Outcome),
    /// The operation was not applied, and another node may serve it.
    TryNextNode(String),
    /// The operation was not applied, and no other node would serve it.
    GiveUp(String),
}

impl<H: TestbedHost> WorkloadClient<H> {
    /// Creates a client.
    pub fn new(
        host: &H,
        assignment: &Assignment,
        workload: &Workload,
        history: &History,
    ) -> WorkloadClient<H> {
        WorkloadClient::beside(None, host, Rc::new(assignment.clone()), workload, history)
    }

    /// Creates a further session of this client, with random numbers of its own.
    pub(super) fn sibling(&self, session: u32) -> WorkloadClient<H> {
        let seed = self.host.world().seed();
        let stream = (u64::from(session) << 32) | self.assignment.number;
        let assignment = Rc::clone(&self.assignment);
        WorkloadClient {
            session,
            rng: seeded_rng(seed, "worker", stream),
            letters: seeded_rng(seed, "letters", stream),
            ..WorkloadClient::beside(Some(self), &self.host, assignment, &self.workload, &self.history)
        }
    }

    fn beside(
        sibling: Option<&WorkloadClient<H>>,
        host: &H,
        assignment: Rc<Assignment>,
        workload: &Workload,
        history: &History,
    ) -> WorkloadClient<H> {
        let seed = host.world().seed();
        let number = assignment.number;
        let client = |names: &[String], wanted: Wanted, sibling: Option<&AnyClient<H>>| {
            let mut client = match (sibling, &assignment.sentinels) {
                (Some(AnyClient::Sentinel(sibling)), _) => AnyClient::Sentinel(sibling.sibling()),
                (_, Some(service)) => {
                    AnyClient::Sentinel(SentinelClient::new(host, number, service, wanted, workload))
                }
                (_, None) => AnyClient::for_workload(host, names, workload),
            };
            if workload.is_impatient() {
                client.set_session(Session::new(
                    host,
                    workload,
                    history,
                    sibling.and_then(AnyClient::session),
                ));
            }
            client
        };
        let has_reader = !workload.read_from.is_empty() || workload.sentinel && workload.replica_reads;
        let reader = has_reader.then(|| {
            // Clients start at different nodes, so reads are spread.
            let mut names = workload.read_from.clone();
            names.rotate_left(number as usize % workload.read_from.len().max(1));
            client(&names, Wanted::Replica, sibling.and_then(|sibling| sibling.reader.as_ref()))
        });
        let mut write_to = workload.write_to.clone();
        if workload.proxy {
            write_to.rotate_left(number as usize % workload.write_to.len().max(1));
        }
        WorkloadClient {
            name: host.name(),
            session: 0,
            due: None,
            workload: workload.clone(),
            history: history.clone(),
            rng: seeded_rng(seed, "worker", number),
            letters: seeded_rng(seed, "letters", number),
            writer: client(&write_to, Wanted::Primary, sibling.map(|sibling| &sibling.writer)),
            reader,
            items: (workload.kind == WorkloadKind::CompareAndSwap)
                .then(|| ItemClient::new(host, &write_to, workload)),
            keys: sibling.map_or_else(|| Keys::new(workload, &assignment), |sibling| sibling.keys.clone()),
            queries: (workload.kind == WorkloadKind::Queries).then(|| Queries::new(host.name())),
            scan: None,
            transaction: ListTransaction::default(),
            claimed: None,
            host: host.clone(),
            assignment,
        }
    }

    /// Runs operations until `stop` returns true.
    pub async fn run(mut self, stop: impl Fn() -> bool + Clone + 'static) {
        if self.workload.kind.is_pubsub() {
            let listener = Subscriber::new(&self.host, &self.assignment, &self.workload, &self.history);
            self.host.spawn(listener.run(stop.clone()));
        }
        let has_new_user = Rc::new(Cell::new(false));
        if self.workload.own_user {
            let nodes = self.workload.addresses_of(&self.host, &self.workload.write_to);
            self.host.spawn(user::share(self.host.clone(), nodes, Rc::clone(&has_new_user)));
        }
        let seed = self.host.world().seed();
        let mut gaps = Gaps::new(&self.workload, self.workload.batch, seed, self.assignment.number);
        let begin = self.host.now().mono;
        let start = begin + self.workload.from.unwrap_or_default().0;
        let end = self.workload.until.map_or(Mono(u64::MAX), |until| begin + until.0);
        sleep_unless_stopped(&self.host, start, &stop).await;
        let mut due = self.host.now().mono + gaps.draw_first(&self.workload, &mut self.rng);
        if self.workload.in_flight > 1 {
            // Otherwise each operation of the first batch would ask for the slot map.
            if let AnyClient::Cluster(client) = &mut self.writer {
                client.reload_map().await;
            }
            return open_loop::run(&self.host, &self.workload, &self, due..end, gaps, stop).await;
        }
        while due < end {
            // A random gap may be many times as long as the mean.
            match self.workload.arrivals.is_regular() {
                true => self.host.sleep_until(due).await,
                false => sleep_unless_stopped(&self.host, due, &stop).await,
            }
            if stop() {
                return;
            }
            if has_new_user.take() {
                self.log_in();
            }
            // As behind a load balancer, new connections reach a node as soon as it is ready.
            if self.workload.own_user && chance(&mut self.rng, RECONNECT_SHARE) {
                self.plain_clients().for_each(Client::switch_node);
            }
            let since = if self.workload.open { due } else { self.host.now().mono };
            self.run_operation(since).await;
            let next = due + gaps.draw();
            due = if self.workload.open { next } else { next.max(self.host.now().mono) };
        }
    }

    /// The history gets the real start of the operation. An earlier one would let the checkers accept a value that had
    /// been overwritten while the operation was still waiting for a session.
    pub(super) async fn run_operation_due_at(&mut self, due: Mono) {
        self.due = Some(due);
        self.plain_clients().for_each(Client::follow_siblings);
        self.run_operation(self.host.now().mono).await;
    }

    fn log_in(&mut self) {
        let name = self.name.clone();
        self.plain_clients().for_each(|client| client.use_user(&name));
    }

    fn plain_clients(&mut self) -> impl Iterator<Item = &mut Client<H>> {
        [&mut self.writer].into_iter().chain(&mut self.reader).filter_map(|client| match client {
            AnyClient::NodeList(client) => Some(client),
            _ => None,
        })
    }

    async fn run_operation(&mut self, since: Mono) {
        let reads = chance(&mut self.rng, self.workload.reads);
        let action = self.workload.kind.action(reads);
        let mut key = self.keys.choose(&mut self.rng);
        if let Some(items) = &mut self.items {
            let ((action, key), node) = (items.next_operation(key), items.current_node());
            let id = self.invoke(&node, &key, action, since);
            let outcome = self.items.as_mut().expect("it was found above").run(&key).await;
            return self.complete(id, &outcome);
        }
        if self.workload.kind == WorkloadKind::RateLimits {
            let window = self.host.now().unix_us / self.workload.lease.0.as_micros();
            key = format!("{key}:{window}{LIMIT_MARK}{}", self.workload.limit);
        }
        if let Some(queries) = &mut self.queries {
            key = queries.begin(&mut self.rng, &key);
        }
        if self.workload.kind == WorkloadKind::Scans {
            self.scan.take_if(|scan| scan.has_ended);
            key = self.scan.get_or_insert_with(|| Scan::begin(&mut self.rng, &key, &self.name)).key.clone();
        }
        let sent = self.host.now().mono;
        let (id, outcome) = self.execute(action, &key, since).await;
        if let Some(queries) = &mut self.queries {
            queries.end(&key, id, &outcome);
        }
        match (action, outcome) {
            (Action::Acquire, Outcome::Done(_)) if self.workload.kind.is_locking() => {
                self.hold_lock(key, sent).await
            }
            (Action::Claim, Outcome::Done(Answer::Taken(Some(_)))) => self.process_claimed(key).await,
            _ => {}
        }
    }

    /// Processes the claimed element for up to the timeout, then confirms it over the connection that delivered it.
    /// The same receipt may mean another element to another process.
    async fn process_claimed(&mut self, key: String) {
        let period = Nanos((1e9 / self.workload.rate) as u64);
        let pause = Nanos(below(&mut self.rng, period.0));
        self.host.sleep_until(self.host.now().mono + pause).await;
        let Some((_, connection)) = &self.claimed else { return };
        if self.writer.connection_number() == Some(*connection) {
            self.execute(Action::Confirm, &key, self.host.now().mono).await;
        }
        self.claimed = None;
    }

    /// Holds a lock that was requested at `sent`, then releases it.
    async fn hold_lock(&mut self, key: String, sent: Mono) {
        let lease = self.workload.lease.0;
        let (from, ends) = (self.host.now().mono, sent + lease);
        let release = from + Nanos(lease.0 / 2);
        if release >= ends {
            // Granting took so long that the lease has almost expired, so the client does not release it.
            self.history.record_lock_hold(LockHold {
                lock: key,
                from,
                until: ends,
                holder: self.name.clone(),
            });
            return;
        }
        self.host.sleep_until(release).await;
        self.history.record_lock_hold(LockHold {
            lock: key.clone(),
            from,
            until: release,
            holder: self.name.clone(),
        });
        // A holder that was paused writes to the resource late, which is what its token is for.
        let is_fenced = self.workload.kind == WorkloadKind::FencedLocks;
        let since = if is_fenced { self.host.now().mono } else { release };
        self.execute(Action::Release, &key, since).await;
    }

    /// Runs one operation at one node after another, and records it in the history.
    async fn execute(&mut self, action: Action, key: &str, since: Mono) -> (OpId, Outcome) {
        let node = self.client(action).current_node();
        let id = self.invoke(&node, key, action, since);
        let mut requests = self.requests(action, key, id);
        requests.extend(self.pipelined_wait(action).map(WriteConfirmation::request));
        let mut dispatch =
            Dispatch { due: self.due.unwrap_or(since), session: self.session, ..Dispatch::default() };
        self.record_dispatch(id, action, dispatch);
        let mut retries = self.workload.retries;
        let mut turns = self.attempts_max(action);
        let mut sent_before = false;
        let outcome = loop {
            match self.recorded_attempt(id, action, key, &requests).await {
                AttemptResult::Completed(Outcome::Unknown(_)) if retries > 0 && action != Action::Confirm => {
                    if let Some(backoff) = self.workload.backoff {
                        let wait = backoff.draw(&mut self.rng, self.workload.retries - retries);
                        dispatch.backed_off = dispatch.backed_off + wait;
                        self.record_dispatch(id, action, dispatch);
                        self.host.sleep_until(self.host.now().mono + wait).await;
                    }
                    retries -= 1;
                    sent_before = true;
                    self.history.count_resend(id);
                }
                // A refusal in this place is the server's answer, such as a taken lock, or a finding. It has to
                // stand after a resend, too. The checkers learn of the earlier attempts from `Operation::sends`.
                AttemptResult::Completed(outcome) => break outcome,
                AttemptResult::TryNextNode(_) if turns > 1 => turns -= 1,
                AttemptResult::TryNextNode(reason) | AttemptResult::GiveUp(reason) => {
                    // The last attempt was not applied, but an earlier one may have been.
                    break if sent_before { Outcome::Unknown(reason) } else { Outcome::Refused(reason) };
                }
            }
            self.host.sleep_until(self.host.now().mono + SWITCH_NODE_DELAY).await;
            let node = self.client(action).current_node();
            self.history.set_node(id, &node);
        };
        if let Some(node) = self.client(action).redirected_to() {
            self.history.set_node(id, &node);
        }
        if self.workload.kind == WorkloadKind::ListAppend && matches!(outcome, Outcome::Done(_)) {
            self.record_transaction(id);
        }
        self.record_dispatch(id, action, dispatch);
        self.complete(id, &outcome);
        (id, outcome)
    }

    /// Adds what the session knows of the last attempt, and records it all. Patient clients have nothing to record.
    fn record_dispatch(&mut self, id: OpId, action: Action, mut dispatch: Dispatch) {
        let Some(session) = self.client(action).session() else { return };
        dispatch.place = session.last_place.take();
        dispatch.extra_bytes = session.extra_bytes.get();
        self.history.record_dispatch(id, dispatch);
    }

    fn record_transaction(&self, id: OpId) {
        for access in &self.transaction.accesses {
            self.host.world().trace(&self.name, format_args!("op {} {access}", id.0));
        }
        self.history.record_transaction(id, self.transaction.accesses.clone());
    }

    /// Records the start of an operation that counts from `since`.
    fn invoke(&self, node: &str, key: &str, action: Action, since: Mono) -> OpId {
        let id = self.history.invoke(&self.name, node, key, action, since);
        let now = self.host.now().mono;
        if since < now {
            self.history.record_late_start(id, now);
        }
        self.host.world().trace(&self.name, format_args!("op {} {action:?} {key} at {node}", id.0));
        id
    }

    fn complete(&self, id: OpId, outcome: &Outcome) {
        self.host.world().trace(&self.name, format_args!("op {} {outcome}", id.0));
        self.history.complete(id, outcome.clone(), self.host.now().mono);
    }

    fn requests(&mut self, action: Action, key: &str, id: OpId) -> Vec<Vec<Vec<u8>>> {
        if let Some(queries) = &self.queries {
            return vec![queries.request(key, id)];
        }
        if let Some(scan) = &self.scan {
            return scan.requests(&mut self.rng);
        }
        if self.workload.kind == WorkloadKind::ListAppend {
            let WorkloadClient { rng, workload, keys, history, .. } = self;
            self.transaction = match workload.across_shards {
                true => ListTransaction::across_shards(rng, workload, action, (key, keys), id, history),
                false => ListTransaction::within_slot(rng, action, key, id, history),
            };
            self.record_transaction(id);
            return self.transaction.requests(&self.workload, &mut self.letters);
        }
        let value = match (&self.claimed, action) {
            (Some((receipt, _)), Action::Confirm) => receipt.clone(),
            _ => encode_value(id.0, &self.workload, &mut self.letters),
        };
        if let Some(wait) = self.workload.script_wait() {
            return vec![wait.script(key.as_bytes(), &value)];
        }
        let Workload { kind, lease, timeout, cluster, .. } = self.workload;
        if kind == WorkloadKind::MixedCommands {
            return mixed_commands::requests(&mut self.rng, key, cluster == Some(true), &value);
        }
        match kind {
            WorkloadKind::Races | WorkloadKind::EditRaces => {
                let races = if kind == WorkloadKind::Races { merging::RACES } else { merging::EDIT_RACES };
                return vec![merging::race(&mut self.rng, races, key, id.0, self.host.world().now())];
            }
            WorkloadKind::Caches => return vec![merging::cache(&self.workload, key, id.0, &self.name)],
            WorkloadKind::Sessions => {
                return vec![merging::session(&mut self.rng, &self.workload, key, id.0)];
            }
            WorkloadKind::Namesakes => {
                return vec![namesakes::request(&mut self.rng, &self.workload, key, id.0)];
            }
            WorkloadKind::MergedValues => return vec![merged_values::request(&mut self.rng, key, id.0)],
            WorkloadKind::Successors => {
                return vec![successors::request(&mut self.rng, &self.workload, key, id.0)];
            }
            WorkloadKind::Members if self.workload.proxy => {
                return vec![
                    members::plain_command(&mut self.rng, key),
                    members::request(&mut self.rng, key),
                ];
            }
            WorkloadKind::Members => return vec![members::request(&mut self.rng, key)],
            WorkloadKind::CrossSlotTransactions if action == Action::Increment => {
                return cross_slot::requests(key, id.0, &self.workload);
            }
            WorkloadKind::Queues if action == Action::Put && self.workload.across_shards => {
                return cross_slot::push_requests(key, id.0, &value);
            }
            WorkloadKind::Transfers => {
                return transfers::requests(&mut self.rng, action, key, &self.keys.all());
            }
            WorkloadKind::Promises => {
                return vec![merging::promise(&mut self.rng, &self.workload, key, id.0, &self.name)];
            }
            _ => {}
        }
        let rarely = chance(&mut self.rng, kind.rare_request_share());
        let block = Nanos(timeout.0.0 / 2);
        let spec = OperationSpec {
            kind,
            action,
            key,
            client: &self.name,
            value: &value,
            lease: lease.0,
            limit: self.workload.limit,
            block,
            is_rare_form: rarely,
        };
        spec.requests()
    }

    /// Sends the requests once. After an error the client has switched to the next node.
    /// Makes an attempt, and records it if it fails.
    async fn recorded_attempt(
        &mut self,
        operation: OpId,
        action: Action,
        key: &str,
        requests: &[Vec<Vec<u8>>],
    ) -> AttemptResult {
        let began = self.host.now().mono;
        let first_node = self.client(action).current_node();
        let result = self.attempt(action, key, requests).await;
        if let AttemptResult::Completed(Outcome::Unknown(reason))
        | AttemptResult::TryNextNode(reason)
        | AttemptResult::GiveUp(reason) = &result
        {
            let node = self.client(action).redirected_to().unwrap_or(first_node);
            let during = began..self.host.now().mono;
            let is_refused = !matches!(result, AttemptResult::Completed(_));
            let attempt =
                crate::FailedAttempt { operation, node, during, reason: reason.clone(), is_refused };
            self.history.record_failed_attempt(attempt);
        }
        result
    }

    async fn attempt(&mut self, action: Action, key: &str, requests: &[Vec<Vec<u8>>]) -> AttemptResult {
        let (kind, asks) = (self.workload.kind, self.workload.script_wait());
        let at_replicas = self.workload.replica_reads && action == Action::Read;
        let client = self.client(action);
        let requests: Vec<Vec<&[u8]>> =
            requests.iter().map(|request| request.iter().map(Vec::as_slice).collect()).collect();
        let requests: Vec<&[&[u8]]> = requests.iter().map(Vec::as_slice).collect();
        let mut replies = client.pipeline(key.as_bytes(), &requests, at_replicas).await;
        let confirmation = self.pipelined_wait(action).and_then(|_| replies.as_mut().ok()?.pop());
        if let (WorkloadKind::ListAppend, Ok(replies)) = (kind, &replies) {
            if self.transaction.ran_without_multi(replies) {
                return AttemptResult::Completed(Outcome::Unknown(
                    "the commands ran without MULTI".to_owned(),
                ));
            }
            self.transaction.note_watched_reads(replies);
        }
        if let (Some(scan), Ok(replies)) = (&mut self.scan, &mut replies) {
            // After an error in either request, the next attempt asks for the same page again.
            match replies.iter().position(|reply| matches!(reply, Value::Error(_))) {
                Some(failed) => replies.truncate(failed + 1),
                None => return AttemptResult::Completed(scan.take_page(&replies[0])),
            }
        }
        let reply = replies.map(|mut replies| replies.pop().expect("there is a reply to each request"));
        if let (Some(queries), Ok(reply)) = (&self.queries, &reply)
            && let Some(outcome) = queries.interpret(reply)
        {
            return AttemptResult::Completed(outcome);
        }
        let (spans_slots, across_shards) = (self.workload.spans_slots(), self.workload.across_shards);
        let client = self.client(action);
        match reply {
            Ok(Value::Error(message))
                if matches!(kind, WorkloadKind::Races | WorkloadKind::EditRaces)
                    && merging::is_lost_race(&message) =>
            {
                AttemptResult::Completed(Outcome::Done(Answer::Acknowledged))
            }
            Ok(Value::Error(message)) if spans_slots && cross_slot::rejects_keys(&message) => {
                // After a resend, `GiveUp` would make the outcome unknown, and so hide the error.
                AttemptResult::Completed(Outcome::Refused(format!("{UNEXPECTED_ERROR}{message}")))
            }
            Ok(Value::Error(message)) => {
                client.switch_node();
                // Behind one address there is no other node to ask.
                match self.workload.proxy || message.starts_with("CLUSTERDOWN") {
                    true => AttemptResult::GiveUp(message),
                    false => AttemptResult::TryNextNode(message),
                }
            }
            Ok(reply) => {
                if let Some(wait) = asks {
                    return AttemptResult::Completed(wait.outcome(reply, Answer::Acknowledged));
                }
                if action == Action::Claim {
                    let given = taken_element(kind, action, &reply).ok().flatten();
                    self.claimed = given.map(|given| given.receipt).zip(client.connection_number());
                }
                let outcome = match (kind, &reply) {
                    (WorkloadKind::ListAppend, _) => self.transaction.interpret(&reply),
                    (WorkloadKind::CrossSlotTransactions, Value::Array(replies))
                        if across_shards && action == Action::Increment =>
                    {
                        cross_slot::atomic_outcome(replies)
                    }
                    _ => interpret(kind, action, &reply),
                };
                match outcome {
                    Outcome::Done(answer) if action != Action::Read => {
                        self.wait_for_replicas(action, answer, confirmation).await
                    }
                    outcome => AttemptResult::Completed(outcome),
                }
            }
            Err(CallError::NotSent(reason)) => {
                client.switch_node();
                if user::is_denial(&reason) {
                    AttemptResult::GiveUp(reason)
                } else {
                    AttemptResult::TryNextNode(reason)
                }
            }
            Err(CallError::Unanswered(reason)) => {
                client.switch_node();
                AttemptResult::Completed(Outcome::Unknown(reason))
            }
        }
    }

    /// The WAIT that is sent together with an operation's own requests.
    fn pipelined_wait(&self, action: Action) -> Option<WriteConfirmation> {
        self.workload.wait.filter(|wait| wait.pipelined && action != Action::Read)
    }

    /// Asks over the same connection how many replicas have the write, unless the reply to a pipelined WAIT says so.
    async fn wait_for_replicas(
        &mut self,
        action: Action,
        answer: Answer,
        reply: Option<Value>,
    ) -> AttemptResult {
        let Some(wait) = self.workload.wait else { return AttemptResult::Completed(Outcome::Done(answer)) };
        if let Some(reply) = reply {
            return AttemptResult::Completed(wait.outcome(reply, answer));
        }
        let request = wait.request();
        let request: Vec<&[u8]> = request.iter().map(Vec::as_slice).collect();
        let client = self.client(action);
        match client.call_same_connection(&request).await {
            Ok(reply) => AttemptResult::Completed(wait.outcome(reply, answer)),
            Err(error) => {
                client.switch_node();
                AttemptResult::Completed(Outcome::Unknown(error.to_string()))
            }
        }
    }

    fn client(&mut self, action: Action) -> &mut AnyClient<H> {
        match &mut self.reader {
            Some(reader) if action == Action::Read => reader,
            _ => &mut self.writer,
        }
    }

    fn attempts_max(&self, action: Action) -> usize {
        match (&self.reader, action) {
            // Only the node that delivered the element can confirm it.
            (_, Action::Confirm) => 1,
            (Some(reader), Action::Read) => reader.attempts_max(self.workload.read_from.len()),
            _ => self.writer.attempts_max(self.workload.write_to.len()),
        }
    }
}
