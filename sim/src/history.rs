//! The history of a run: the operations of all clients and their replies. The checkers use nothing else. An operation
//! of unknown outcome may have been applied at any later time, or not at all.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;
use std::ops::Range;
use std::rc::Rc;

use squall_clock::{Mono, Nanos};

/// The number of an operation, in the order of their starts. A write stores its own number as the value.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct OpId(pub u64);

/// The reply to a client that asks for a lock which another client holds.
pub(crate) const LOCK_TAKEN: &str = "the lock is taken";
/// The reply to a request that a rate limiter does not admit.
pub(crate) const LIMIT_REACHED: &str = "the limit is reached";
/// Memcached's replies to a write whose key has changed since it was read.
pub(crate) const CAS_LOST: [&str; 3] = ["EXISTS", "NOT_STORED", "NOT_FOUND"];
/// The outcome of a transaction whose watched key has changed, or of an MSETNX that has found one of its keys.
pub(crate) const CONDITION_FAILED: &str = "its condition has failed";
/// The key of a rate limiter's window ends in this and its limit.
pub(crate) const LIMIT_MARK: &str = ":limit-";
/// The reasons for a missing reply.
pub(crate) const TIMED_OUT: &str = "timeout";
pub(crate) const CONNECTION_CLOSED: &str = "the connection was closed";
/// The server's error follows this text.
pub(crate) const PRECEDING_COMMAND_FAILED: &str = "preceded_by has failed: ";
/// The same for an error that the workload rules out.
pub(crate) const UNEXPECTED_ERROR: &str = "unexpected error: ";

/// An operation of a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Operation {
    /// The operation's number.
    pub id: OpId,
    /// The name of the client.
    pub client: String,
    /// The node that the operation was sent to; the last one, if the client tried several.
    pub node: String,
    /// The key, or the name of a queue, stream, lock or channel.
    pub key: String,
    /// What the operation does.
    pub action: Action,
    /// How often the operation was sent. Each attempt may have been applied.
    pub sends: u32,
    /// When the client started the operation.
    pub invoked: Mono,
    /// When the client got the result.
    pub completed: Option<Mono>,
    /// What the client learnt.
    pub outcome: Outcome,
}

/// An attempt of an operation that a node has not served. The history has only the last attempt of each operation.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct FailedAttempt {
    /// The operation.
    pub operation: OpId,
    /// The node that was asked.
    pub node: String,
    /// From the beginning of the attempt until its failure.
    pub during: Range<Mono>,
    /// The node's error, or why there was no reply.
    pub reason: String,
    /// Whether the client knows that the request has had no effect.
    pub is_refused: bool,
}

impl FailedAttempt {
    /// The first word of the error with which the node has refused the request, such as `MOVED`, if it has.
    pub fn error_code(&self) -> Option<&str> {
        let is_code = |word: &str| word.len() > 1 && word.bytes().all(|byte| byte.is_ascii_uppercase());
        self.reason.split(' ').next().filter(|word| self.is_refused && is_code(word))
    }
}

/// How an impatient client has sent an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Dispatch {
    /// When the operation should have started. Its latency counts from here, but it cannot have taken effect before
    /// it was invoked.
    pub due: Mono,
    /// Which of the client's sessions has run it. Only the operations of one session follow each other.
    pub session: u32,
    /// The place of the attempt that was answered, if the client pipelines its requests.
    pub place: Option<PipelinePlace>,
    /// How long the client has backed off between its attempts.
    pub backed_off: Nanos,
    /// Roughly the size of the reply to the command of `preceded_by`.
    pub extra_bytes: u64,
}

/// The place of an operation among those that were written to one connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct PipelinePlace {
    /// No other connection of the run has this number.
    pub connection: u64,
    /// The number of operations that were written to it earlier.
    pub position: u64,
}

/// The kind of an operation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Action {
    /// Reads a register or a counter.
    Read,
    /// Writes the operation's number to a register.
    Write,
    /// Increments a counter.
    Increment,
    /// Appends the operation's number to a string, list, set or stream, which keeps it.
    Append,
    /// Puts the operation's number into a queue.
    Put,
    /// Removes an element from a queue. If the reply is lost, so is the element.
    Pop,
    /// Takes an element that the server keeps until the client confirms it.
    Claim,
    /// Confirms the previous claim.
    Confirm,
    /// Publishes the operation's number to a channel.
    Publish,
    /// Changes data in a way that no checker models.
    Change,
    /// Acquires a lock with a lease, or a permit of a rate limiter. The answer of a fenced lock counts its token.
    Acquire,
    /// Releases the lock.
    Release,
}

/// The outcome of an operation, as its client knows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// Still running.
    Pending,
    /// The operation was applied between invocation and completion.
    Done(Answer),
    /// The operation was not applied. If it was sent several times, that is known only of its last attempt.
    Refused(String),
    /// The operation may have been applied, or may still be applied.
    Unknown(String),
}

/// The content of a reply.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Answer {
    /// A write was acknowledged.
    Acknowledged,
    /// The value of a register: the number of a write, or nothing.
    Value(Option<u64>),
    /// The value of a counter.
    Count(i64),
    /// The two halves of a pair, or the credits and the debts of a ledger, if they differ: a read saw half of a transaction.
    Torn(i64, i64),
    /// The element taken from a queue or stream: the number of the operation that put it there, or nothing.
    Taken(Option<u64>),
}

/// One command of a transaction on lists.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum ListAccess {
    /// Appends an element to a list.
    Append {
        /// The key of the list.
        list: String,
        /// No other access appends this element to this list.
        element: u64,
    },
    /// Reads a whole list.
    Read {
        /// The key of the list.
        list: String,
        /// What the read has returned; `None` without a reply.
        elements: Option<Vec<u64>>,
    },
}

/// An interval in which a client believed that it held a lock.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct LockHold {
    /// The name of the lock.
    pub lock: String,
    /// When the client learnt that it has the lock.
    pub from: Mono,
    /// When the client released the lock, or the lease ended.
    pub until: Mono,
    /// The name of the client.
    pub holder: String,
}

/// A message that a subscriber received.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReceivedMessage {
    /// The operation that published it.
    pub message: OpId,
    /// The channel of the message.
    pub channel: String,
    /// For a keyspace event: its name. The channel is then the key of the operation.
    pub event: Option<String>,
    /// The name of the subscriber.
    pub subscriber: String,
    /// The node that delivered the message.
    pub node: String,
    /// The number of the subscriber's connection.
    pub connection: u64,
    /// When the subscription over this connection began.
    pub subscribed_at: Mono,
    /// When the message arrived.
    pub at: Mono,
}

/// An interval in which a subscriber had a subscription, as far as it could know.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Subscription {
    /// The name of the subscriber.
    pub subscriber: String,
    /// The subscribed channels.
    pub channels: Vec<String>,
    /// The node of the subscription.
    pub node: String,
    /// The number of the subscriber's connection.
    pub connection: u64,
    /// When the subscription began.
    pub since: Mono,
    /// The last time at which the subscriber received anything from the node, or learnt that the subscription had
    /// ended.
    pub until: Mono,
}

/// All operations of a run. The clients of a world share it.
#[derive(Clone, Default)]
pub struct History {
    operations: Rc<RefCell<Vec<Operation>>>,
    dispatches: Rc<RefCell<BTreeMap<OpId, Dispatch>>>,
    /// When the operations really began whose `invoked` is the earlier time at which an open loop had scheduled them.
    late_starts: Rc<RefCell<BTreeMap<OpId, Mono>>>,
    failed_attempts: Rc<RefCell<Vec<FailedAttempt>>>,
    connection_count: Rc<Cell<u64>>,
    transactions: Rc<RefCell<BTreeMap<OpId, Vec<ListAccess>>>>,
    /// The number of transactions that have been drawn for each key of `list-append`.
    transaction_counts: Rc<RefCell<BTreeMap<String, u64>>>,
    lock_holds: Rc<RefCell<Vec<LockHold>>>,
    received_messages: Rc<RefCell<Vec<ReceivedMessage>>>,
    subscriptions: Rc<RefCell<Vec<Subscription>>>,
}

/// The data at the end of a run, as the numbers of the operations that wrote it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct FinalData {
    /// The entries of append-only keys, queues and streams.
    pub appended: BTreeMap<String, Vec<u64>>,
    /// The values of counters.
    pub counters: BTreeMap<String, i64>,
    /// Pairs whose halves differ, and the first account of each ledger whose credits and debts do.
    pub split_pairs: Vec<String>,
    /// For each queue or stream, the elements that were not delivered, or claimed but not confirmed.
    pub undelivered: BTreeMap<String, Vec<u64>>,
}

impl History {
    /// Records the start of an operation.
    pub fn invoke(&self, client: &str, node: &str, key: &str, action: Action, now: Mono) -> OpId {
        let mut operations = self.operations.borrow_mut();
        let id = OpId(operations.len() as u64 + 1);
        operations.push(Operation {
            id,
            client: client.to_owned(),
            node: node.to_owned(),
            key: key.to_owned(),
            action,
            sends: 1,
            invoked: now,
            completed: None,
            outcome: Outcome::Pending,
        });
        id
    }

    /// Records that an operation begins only `now`, later than it counts as invoked.
    pub(crate) fn record_late_start(&self, id: OpId, now: Mono) {
        self.late_starts.borrow_mut().insert(id, now);
    }

    /// Records that the client sends the operation to another node.
    pub fn set_node(&self, id: OpId, node: &str) {
        node.clone_into(&mut self.operations.borrow_mut()[id.0 as usize - 1].node);
    }

    /// Records that the client sends an operation again that may have been applied.
    pub fn count_resend(&self, id: OpId) {
        self.operations.borrow_mut()[id.0 as usize - 1].sends += 1;
    }

    /// Records the outcome of an operation.
    pub fn complete(&self, id: OpId, outcome: Outcome, now: Mono) {
        let operation = &mut self.operations.borrow_mut()[id.0 as usize - 1];
        assert_eq!(operation.outcome, Outcome::Pending, "an operation completes once");
        operation.completed = Some(now);
        operation.outcome = outcome;
    }

    /// Records how an operation is sent. A later call replaces the record.
    pub(crate) fn record_dispatch(&self, id: OpId, dispatch: Dispatch) {
        self.dispatches.borrow_mut().insert(id, dispatch);
    }

    /// How each operation of an impatient client was sent.
    pub fn dispatches(&self) -> BTreeMap<OpId, Dispatch> {
        self.dispatches.borrow().clone()
    }

    /// Counts a pipelined connection, and returns how many there were before it.
    pub(crate) fn count_connection(&self) -> u64 {
        self.connection_count.replace(self.connection_count.get() + 1)
    }

    /// Records the commands of an operation that is a transaction. A later call replaces them, to add what the reads returned.
    pub fn record_transaction(&self, id: OpId, accesses: Vec<ListAccess>) {
        self.transactions.borrow_mut().insert(id, accesses);
    }

    /// The commands of all operations that are transactions.
    pub fn transactions(&self) -> BTreeMap<OpId, Vec<ListAccess>> {
        self.transactions.borrow().clone()
    }

    /// Counts a transaction on `key`, and returns how many there were before it.
    pub(crate) fn count_transaction(&self, key: &str) -> u64 {
        let mut counts = self.transaction_counts.borrow_mut();
        let count = counts.entry(key.to_owned()).or_default();
        *count += 1;
        *count - 1
    }

    pub(crate) fn record_failed_attempt(&self, attempt: FailedAttempt) {
        self.failed_attempts.borrow_mut().push(attempt);
    }

    /// The failed attempts of the workloads' clients, in the order of their ends.
    pub fn failed_attempts(&self) -> Vec<FailedAttempt> {
        self.failed_attempts.borrow().clone()
    }

    /// Records that a client held a lock.
    pub fn record_lock_hold(&self, hold: LockHold) {
        self.lock_holds.borrow_mut().push(hold);
    }

    /// All recorded holds of locks.
    pub fn lock_holds(&self) -> Vec<LockHold> {
        self.lock_holds.borrow().clone()
    }

    /// Records that a subscriber received a message.
    pub fn record_received(&self, received: ReceivedMessage) {
        self.received_messages.borrow_mut().push(received);
    }

    /// In the order of their arrival.
    pub fn received_messages(&self) -> Vec<ReceivedMessage> {
        self.received_messages.borrow().clone()
    }

    /// Records a new subscription; returns its number.
    pub fn record_subscription(&self, subscription: Subscription) -> usize {
        let mut subscriptions = self.subscriptions.borrow_mut();
        subscriptions.push(subscription);
        subscriptions.len() - 1
    }

    /// Records that the subscriber received something over this subscription.
    pub fn extend_subscription(&self, subscription: usize, now: Mono) {
        self.subscriptions.borrow_mut()[subscription].until = now;
    }

    /// In the order of their starts.
    pub fn subscriptions(&self) -> Vec<Subscription> {
        self.subscriptions.borrow().clone()
    }

    /// The number of operations.
    pub fn len(&self) -> usize {
        self.operations.borrow().len()
    }

    /// Whether there are no operations.
    pub fn is_empty(&self) -> bool {
        self.operations.borrow().is_empty()
    }

    /// Whether an operation that a replica cannot serve began after `since` and was acknowledged. A message counts only
    /// where nobody writes, since a node needs no primary to publish it.
    pub fn has_write_since(&self, since: Mono) -> bool {
        let stores = |operation: &Operation| !matches!(operation.action, Action::Read | Action::Publish);
        let is_served =
            |operation: &&Operation| operation.action != Action::Read && operation.is_acknowledged();
        let has_writers = self.inspect(|operations| operations.iter().any(stores));
        self.inspect_since(since, |later| later.iter().filter(is_served).any(|it| stores(it) || !has_writers))
    }

    /// Shows the operations that began after `since` to `look`. They include those that a client which is behind its
    /// schedule should have begun earlier.
    pub fn inspect_since<R>(&self, since: Mono, look: impl FnOnce(&[Operation]) -> R) -> R {
        let operations = self.operations.borrow();
        let late_starts = self.late_starts.borrow();
        let start = |operation: &Operation| *late_starts.get(&operation.id).unwrap_or(&operation.invoked);
        let count = operations.iter().rev().take_while(|operation| start(operation) > since).count();
        look(&operations[operations.len() - count..])
    }

    /// Shows all operations to `look`, in the order of their starts, without a copy.
    pub fn inspect<R>(&self, look: impl FnOnce(&[Operation]) -> R) -> R {
        look(&self.operations.borrow())
    }

    /// Takes all operations out, in the order of their starts. All clients must have ended.
    pub fn take_operations(&self) -> Vec<Operation> {
        self.operations.take()
    }

    /// All operations in the order of their starts.
    pub fn operations(&self) -> Vec<Operation> {
        self.operations.borrow().clone()
    }
}

impl ListAccess {
    /// The key of the list.
    pub fn list(&self) -> &str {
        match self {
            ListAccess::Append { list, .. } | ListAccess::Read { list, .. } => list,
        }
    }
}

impl fmt::Display for ListAccess {
    /// The access in words. Of a long list, only the end is shown.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN_MAX: usize = 3;
        match self {
            ListAccess::Append { list, element } => write!(f, "append {element} to {list}"),
            ListAccess::Read { list, elements: None } => write!(f, "read {list}"),
            ListAccess::Read { list, elements: Some(elements) } => {
                let omitted = elements.len().saturating_sub(SHOWN_MAX);
                let shown: Vec<String> = elements[omitted..].iter().map(u64::to_string).collect();
                write!(f, "read {list} = [{}{}]", if omitted > 0 { "… " } else { "" }, shown.join(" "))
            }
        }
    }
}

impl Operation {
    /// Whether the client got a successful reply.
    pub fn is_acknowledged(&self) -> bool {
        matches!(self.outcome, Outcome::Done(_))
    }

    /// Whether a node served the operation. That a lock is taken, a limit reached, or a CAS or a watch lost, is an
    /// answer, too.
    pub fn is_served(&self) -> bool {
        let is_regular_answer = |reason: &String| {
            self.action == Action::Acquire && [LOCK_TAKEN, LIMIT_REACHED].contains(&reason.as_str())
                || self.action == Action::Increment && CAS_LOST.contains(&reason.as_str())
                || self.action == Action::Change && reason == CONDITION_FAILED
        };
        self.is_acknowledged()
            || matches!(&self.outcome, Outcome::Refused(reason) if is_regular_answer(reason))
    }

    /// Whether the client gave up waiting for the reply.
    pub fn has_timed_out(&self) -> bool {
        matches!(&self.outcome, Outcome::Unknown(reason) | Outcome::Refused(reason) if reason == TIMED_OUT)
    }

    /// The error with which the server has answered the command of `preceded_by`, if it has.
    pub fn error_of_preceding_command(&self) -> Option<&str> {
        let (Outcome::Unknown(reason) | Outcome::Refused(reason)) = &self.outcome else { return None };
        reason.strip_prefix(PRECEDING_COMMAND_FAILED)
    }

    /// The error with which the server has refused the operation, if the workload rules that error out.
    pub fn unexpected_error(&self) -> Option<&str> {
        let Outcome::Refused(reason) = &self.outcome else { return None };
        reason.strip_prefix(UNEXPECTED_ERROR)
    }

    /// Whether the server closed or reset a simulated connection in place of a reply.
    pub fn was_disconnected(&self) -> bool {
        let Outcome::Unknown(reason) = &self.outcome else { return false };
        let resets = [ErrorKind::ConnectionReset, ErrorKind::BrokenPipe];
        reason == CONNECTION_CLOSED || resets.iter().any(|kind| *reason == kind.to_string())
    }

    /// The time from invocation to completion.
    pub fn latency(&self) -> Option<Nanos> {
        self.completed.map(|completed| completed.since(self.invoked))
    }

    /// Whether the operation changes stored data.
    pub fn is_write(&self) -> bool {
        !matches!(self.action, Action::Read | Action::Publish)
            && self.outcome != Outcome::Done(Answer::Taken(None))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Outcome::Pending => f.write_str("pending"),
            Outcome::Done(Answer::Acknowledged) => f.write_str("ok"),
            Outcome::Done(Answer::Value(None)) => f.write_str("ok nil"),
            Outcome::Done(Answer::Value(Some(value))) => write!(f, "ok {value}"),
            Outcome::Done(Answer::Count(count)) => write!(f, "ok {count}"),
            Outcome::Done(Answer::Torn(one, other)) => write!(f, "torn {one} {other}"),
            Outcome::Done(Answer::Taken(None)) => f.write_str("ok nothing"),
            Outcome::Done(Answer::Taken(Some(value))) => write!(f, "ok took {value}"),
            Outcome::Refused(reason) => write!(f, "refused: {reason}"),
            Outcome::Unknown(reason) => write!(f, "unknown: {reason}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_is_behind_its_schedule_counts_from_its_real_start() {
        let history = History::default();
        let id = history.invoke("client", "node", "key", Action::Append, Mono(10));
        history.record_late_start(id, Mono(30));
        history.complete(id, Outcome::Done(Answer::Acknowledged), Mono(40));
        assert!(history.has_write_since(Mono(20)));
        assert!(!history.has_write_since(Mono(30)));
    }
}
