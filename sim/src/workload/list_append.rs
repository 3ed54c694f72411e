//! The workload `list-append`: transactions that append unique numbers to lists, and read whole lists.
//!
//! Each key of the workload is a hash tag with a few lists, so that a transaction stays within one slot of a cluster.
//! Lists are retired after some dozens of transactions. Otherwise each read would be longer than the one before.
//!
//! With `across_shards`, each access draws its own hash tag, and a transaction takes any [`Form`]. Every second list is
//! then kept as a string, because only strings have commands for several keys.

use rand_chacha::ChaCha8Rng;
use squall_resp::Value;

use super::Workload;
use super::keys::Keys;
use super::requests::{Request, words};
use super::values::{encode_value, leading_number, parse_appended};
use crate::history::{Action, Answer, CONDITION_FAILED, History, ListAccess, OpId, Outcome};
use crate::random::{below, chance};

const ACCESSES_MAX: u64 = 4;
/// The number of lists of one hash tag that are in use at a time.
const LISTS_IN_USE: u64 = 4;
/// The same across shards, where transactions have to meet although they spread over several hash tags.
const LISTS_IN_USE_ACROSS_SHARDS: u64 = 2;
/// After this many transactions of a hash tag, a new list takes the place of its oldest one.
const TRANSACTIONS_PER_NEW_LIST: u64 = 16;
/// An element is the number of its operation times this, plus its position in the transaction. So 1232 is the third
/// access of operation 123.
const ELEMENTS_PER_OPERATION: u64 = 10;
/// The name of a list that is kept as a string ends in this.
const TEXT_SUFFIX: &str = ":text";

/// How the accesses of a transaction are sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Form {
    /// All between MULTI and EXEC.
    #[default]
    Multi,
    /// One access, as a command of its own.
    Single,
    /// Reads of strings, as one MGET.
    MultiGet,
    /// WATCH and the reads, and then the appends between MULTI and EXEC. Only the watch keeps these reads valid.
    Watched,
    /// One MSETNX. If it succeeds, it has found each string empty and has appended to it.
    Creation,
}

/// The current transaction of a client.
#[derive(Default)]
pub(super) struct ListTransaction {
    pub accesses: Vec<ListAccess>,
    form: Form,
}

/// Whether a list of `list-append` is kept as a string, whose elements end in spaces.
pub fn is_text_list(list: &str) -> bool {
    list.ends_with(TEXT_SUFFIX)
}

impl ListTransaction {
    /// Draws the accesses of the operation `id` to the lists of the hash tag `key`.
    pub(super) fn within_slot(
        rng: &mut ChaCha8Rng,
        action: Action,
        key: &str,
        id: OpId,
        history: &History,
    ) -> ListTransaction {
        let count = 1 + below(rng, ACCESSES_MAX);
        // An operation that counts as a write has to append at least once.
        let certain_append = below(rng, count);
        let oldest_list = history.count_transaction(key) / TRANSACTIONS_PER_NEW_LIST;
        let access = |position| {
            let list = list_name(key, oldest_list + below(rng, LISTS_IN_USE));
            if action != Action::Read && (position == certain_append || chance(rng, 1.0 / 3.0)) {
                append(list, id, position)
            } else {
                read(list)
            }
        };
        ListTransaction { accesses: (0..count).map(access).collect(), form: Form::Multi }
    }

    /// The same for the lists of all `keys`, beginning with one of `key`.
    pub(super) fn across_shards(
        rng: &mut ChaCha8Rng,
        workload: &Workload,
        action: Action,
        (key, keys): (&str, &Keys),
        id: OpId,
        history: &History,
    ) -> ListTransaction {
        let form = match (action, below(rng, 10)) {
            // A transaction within a batch would cut its pipeline short.
            _ if workload.batch > 1 => Form::Single,
            (Action::Read, 0..3) | (Action::Change, 0..2) => Form::Single,
            (Action::Read, 3..7) => Form::MultiGet,
            (Action::Change, 2..4) => Form::Watched,
            (Action::Change, 4) => Form::Creation,
            _ => Form::Multi,
        };
        let count = if form == Form::Single { 1 } else { 2 + below(rng, ACCESSES_MAX - 1) };
        let mut lists = Vec::new();
        for position in 0..count {
            let key = if position == 0 { key.to_owned() } else { keys.choose(rng) };
            let oldest = history.count_transaction(&key) / TRANSACTIONS_PER_NEW_LIST;
            // The lists with odd numbers are the strings. MSETNX takes the next one that will come into use.
            let number = match form {
                Form::MultiGet => oldest | 1,
                Form::Creation => (oldest + LISTS_IN_USE_ACROSS_SHARDS) | 1,
                _ => oldest + below(rng, LISTS_IN_USE_ACROSS_SHARDS),
            };
            let list = list_name(&key, number) + if number % 2 == 1 { TEXT_SUFFIX } else { "" };
            if form != Form::Creation || !lists.contains(&list) {
                lists.push(list);
            }
        }
        let mut accesses = Vec::new();
        if form == Form::Creation {
            accesses.extend(lists.iter().cloned().map(read));
        }
        let certain_append = below(rng, count);
        for (position, list) in (0..).zip(lists) {
            let appends = match form {
                Form::Watched => position >= count.div_ceil(2),
                Form::Creation => true,
                _ => action != Action::Read && (position == certain_append || chance(rng, 0.6)),
            };
            accesses.push(if appends { append(list, id, position) } else { read(list) });
        }
        ListTransaction { accesses, form }
    }

    /// The commands of the transaction. The reply to the last one tells its outcome.
    pub(super) fn requests(&self, workload: &Workload, letters: &mut ChaCha8Rng) -> Vec<Request> {
        let command = |access: &ListAccess| match access {
            ListAccess::Append { list, element } => {
                let mut request = words(&[if is_text_list(list) { "APPEND" } else { "RPUSH" }, list]);
                let mut value = encode_value(*element, workload, letters);
                value.extend(is_text_list(list).then_some(b' '));
                request.push(value);
                request
            }
            ListAccess::Read { list, .. } if is_text_list(list) => words(&["GET", list]),
            ListAccess::Read { list, .. } => words(&["LRANGE", list, "0", "-1"]),
        };
        let mut requests: Vec<Request> = self.accesses.iter().map(command).collect();
        let reads = self.leading_reads();
        let with_read_lists = |name| {
            let lists = self.accesses[..reads].iter().map(ListAccess::list);
            words(&Vec::from_iter([name].into_iter().chain(lists)))
        };
        match self.form {
            Form::Single => {}
            Form::Multi => {
                requests.insert(0, words(&["MULTI"]));
                requests.push(words(&["EXEC"]));
            }
            Form::Watched => {
                requests.insert(reads, words(&["MULTI"]));
                requests.insert(0, with_read_lists("WATCH"));
                requests.push(words(&["EXEC"]));
            }
            Form::MultiGet => requests = vec![with_read_lists("MGET")],
            Form::Creation => {
                let pairs = requests.into_iter().skip(reads).flat_map(|append| append.into_iter().skip(1));
                requests = vec![words(&["MSETNX"]).into_iter().chain(pairs).collect()];
            }
        }
        requests
    }

    /// Whether a server has refused MULTI, and has then run the appends one by one. The error of EXEC does not mean then
    /// that nothing was applied.
    pub(super) fn ran_without_multi(&self, replies: &[Value]) -> bool {
        matches!(self.form, Form::Multi | Form::Watched)
            && replies.iter().any(|reply| matches!(reply, Value::Integer(_)))
    }

    /// Fills in what the reads in front of MULTI have returned. They prove nothing if their WATCH has failed.
    pub(super) fn note_watched_reads(&mut self, replies: &[Value]) {
        if self.form != Form::Watched {
            return;
        }
        let is_watched = matches!(replies[0], Value::Simple(_));
        for (access, reply) in self.accesses.iter_mut().zip(&replies[1..]) {
            if let ListAccess::Read { list, elements } = access {
                *elements = elements_in(list, reply).filter(|_| is_watched);
            }
        }
    }

    /// Interprets the last reply, and fills in what the reads have returned.
    pub(super) fn interpret(&mut self, reply: &Value) -> Outcome {
        let odd = || Outcome::Unknown(format!("an odd transaction: {reply:?}"));
        let reads = self.leading_reads();
        let (accesses, results) = match (self.form, reply) {
            (Form::Watched, Value::Null) | (Form::Creation, Value::Integer(0)) => {
                return Outcome::Refused(CONDITION_FAILED.to_owned());
            }
            (Form::Creation, Value::Integer(1)) => {
                (&mut self.accesses[..reads], &vec![Value::Null; reads][..])
            }
            (Form::Single, _) => (&mut self.accesses[..], std::slice::from_ref(reply)),
            (Form::Watched, Value::Array(results)) => (&mut self.accesses[reads..], &results[..]),
            (Form::Multi | Form::MultiGet, Value::Array(results)) => (&mut self.accesses[..], &results[..]),
            _ => return odd(),
        };
        if results.len() != accesses.len() {
            return odd();
        }
        for (access, result) in accesses.iter_mut().zip(results) {
            match (access, result) {
                (_, Value::Error(reason)) => return Outcome::Unknown(reason.clone()),
                (ListAccess::Append { .. }, Value::Integer(_)) => {}
                (ListAccess::Read { list, elements }, _) if let Some(found) = elements_in(list, result) => {
                    *elements = Some(found);
                }
                _ => return odd(),
            }
        }
        Outcome::Done(Answer::Acknowledged)
    }

    /// The number of reads before the first append.
    fn leading_reads(&self) -> usize {
        self.accesses.iter().take_while(|access| matches!(access, ListAccess::Read { .. })).count()
    }
}

fn read(list: String) -> ListAccess {
    ListAccess::Read { list, elements: None }
}

fn append(list: String, id: OpId, position: u64) -> ListAccess {
    ListAccess::Append { list, element: id.0 * ELEMENTS_PER_OPERATION + position }
}

/// The name of a list, which is in the slot of `key`.
fn list_name(key: &str, number: u64) -> String {
    if key.contains('{') { format!("{key}:{number}") } else { format!("{{{key}}}:{number}") }
}

/// The elements in the reply to a read of `list`, unless that reply is of another type.
fn elements_in(list: &str, reply: &Value) -> Option<Vec<u64>> {
    match (is_text_list(list), reply) {
        (false, Value::Array(values)) => Some(values.iter().map(element_number).collect()),
        (true, Value::Bulk(text)) => Some(parse_appended(text)),
        (true, Value::Null) => Some(Vec::new()),
        _ => None,
    }
}

/// The number in an element. Anything else becomes 0, which no transaction appends.
fn element_number(value: &Value) -> u64 {
    match value {
        Value::Bulk(text) => leading_number(text).unwrap_or(0),
        _ => 0,
    }
}
