//! The workload `queries`: a client writes documents and time series of its own, and queries them with FT.SEARCH,
//! FT.AGGREGATE and TS.MRANGE.
//!
//! The keys are spread over all slots, so in a cluster each query asks every shard. No other client writes them, so the
//! client knows what a query has to return: each key exactly once, with all that was acknowledged, and nothing that was
//! never sent. A write without a reply may show up at any later time.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_resp::Value;

use crate::history::{Answer, OpId, Outcome};
use crate::random::below;

/// Begins the reason of a query whose result contradicts its client's writes.
pub const WRONG_RESULT: &str = "WRONG";

/// What one client has written, and what it is doing.
pub(super) struct Queries {
    /// The client's name, which is also that of its index and the label of its series.
    owner: String,
    step: Step,
    documents: BTreeMap<String, Written>,
    series: BTreeMap<String, Written>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    CreateIndex,
    WriteDocument,
    AddSample,
    Search,
    Aggregate,
    Range,
}

/// The numbers of the operations that have written a key, in order.
#[derive(Default)]
struct Written {
    acknowledged: Vec<u64>,
    uncertain: Vec<u64>,
}

/// Each key of a result, with the numbers that it holds.
type Found = Vec<(String, Vec<u64>)>;

impl Queries {
    pub fn new(owner: String) -> Queries {
        Queries { owner, step: Step::CreateIndex, documents: BTreeMap::new(), series: BTreeMap::new() }
    }

    /// Chooses the next operation, and returns its key. `name` is a key of the workload, with its hash tag.
    pub fn begin(&mut self, rng: &mut ChaCha8Rng, name: &str) -> String {
        const STEPS: [Step; 5] =
            [Step::WriteDocument, Step::AddSample, Step::Search, Step::Aggregate, Step::Range];
        if self.step != Step::CreateIndex {
            self.step = STEPS[below(rng, STEPS.len() as u64) as usize];
        }
        let kind = if self.step == Step::AddSample { "series" } else { "document" };
        format!("{}:{kind}:{name}", self.owner)
    }

    pub fn request(&self, key: &str, id: OpId) -> Vec<Vec<u8>> {
        let (owner, number) = (&self.owner, id.0);
        let text = match self.step {
            Step::CreateIndex => format!("FT.CREATE {owner} PREFIX 1 {owner}:document: SCHEMA n NUMERIC"),
            Step::WriteDocument => format!("HSET {key} n {number}"),
            Step::AddSample => format!("TS.ADD {key} {number} 1 LABELS owner {owner}"),
            Step::Search => format!("FT.SEARCH {owner} * LIMIT 0 10000"),
            Step::Aggregate => format!("FT.AGGREGATE {owner} * LOAD 2 @__key @n"),
            Step::Range => format!("TS.MRANGE - + FILTER owner={owner}"),
        };
        text.split(' ').map(|word| word.as_bytes().to_vec()).collect()
    }

    /// The outcome of the operation with this reply. None for an error that is handled as in every workload.
    pub fn interpret(&self, reply: &Value) -> Option<Outcome> {
        let verdict = match (self.step, reply) {
            // An earlier attempt had no reply.
            (Step::CreateIndex, Value::Error(error)) if error.contains("already exists") => Ok(()),
            (_, Value::Error(_)) => return None,
            (Step::CreateIndex | Step::WriteDocument | Step::AddSample, _) => Ok(()),
            (Step::Search, _) => check(documents_of_search(reply), &self.documents, Written::may_be_last),
            (Step::Aggregate, _) => check(documents_of_rows(reply), &self.documents, Written::may_be_last),
            (Step::Range, _) => check(samples_of_series(reply), &self.series, Written::may_be_all),
        };
        Some(match verdict {
            Ok(()) => Outcome::Done(Answer::Acknowledged),
            Err(what) => Outcome::Refused(format!("{WRONG_RESULT} {what}")),
        })
    }

    /// The operation has ended.
    pub fn end(&mut self, key: &str, id: OpId, outcome: &Outcome) {
        let is_done = matches!(outcome, Outcome::Done(_));
        let written = match self.step {
            Step::CreateIndex if is_done => return self.step = Step::Search,
            Step::WriteDocument => self.documents.entry(key.to_owned()).or_default(),
            Step::AddSample => self.series.entry(key.to_owned()).or_default(),
            Step::CreateIndex | Step::Search | Step::Aggregate | Step::Range => return,
        };
        match is_done {
            true => written.acknowledged.push(id.0),
            false => written.uncertain.push(id.0),
        }
    }
}

impl Written {
    /// Whether a document may hold this number: that of the last acknowledged write, or of any uncertain one.
    /// `held` is empty for a missing document, which is right only if no write was acknowledged.
    fn may_be_last(&self, held: &[u64]) -> bool {
        held.first() == self.acknowledged.last() || held.first().is_some_and(|it| self.uncertain.contains(it))
    }

    /// Whether a series may have these samples: all acknowledged ones in their order, and otherwise only uncertain
    /// ones.
    fn may_be_all(&self, held: &[u64]) -> bool {
        held.iter().filter(|sample| !self.uncertain.contains(sample)).eq(&self.acknowledged)
    }
}

fn check(
    found: Option<Found>,
    written: &BTreeMap<String, Written>,
    is_possible: fn(&Written, &[u64]) -> bool,
) -> Result<(), String> {
    let mut results = BTreeMap::new();
    for (key, numbers) in found.ok_or("the reply is malformed, or its total is not that of its documents")? {
        if !written.contains_key(&key) {
            return Err(format!("{key} was never written"));
        }
        if results.insert(key.clone(), numbers).is_some() {
            return Err(format!("{key} is found twice"));
        }
    }
    for (key, writes) in written {
        let held = results.remove(key).unwrap_or_default();
        if !is_possible(writes, &held) {
            return Err(format!("{key} is found with {held:?} after the writes {:?}", writes.acknowledged));
        }
    }
    Ok(())
}

fn items(value: &Value) -> Option<&[Value]> {
    if let Value::Array(items) = value { Some(items) } else { None }
}

fn text(value: &Value) -> Option<String> {
    if let Value::Bulk(bytes) = value { String::from_utf8(bytes.to_vec()).ok() } else { None }
}

/// The value of a field, in a list of names and values.
fn field(fields: &Value, name: &str) -> Option<String> {
    let pair = items(fields)?
        .as_chunks::<2>()
        .0
        .iter()
        .find(|pair| text(&pair[0]).is_some_and(|known| known == name))?;
    text(&pair[1])
}

fn documents_of_search(reply: &Value) -> Option<Found> {
    let (total, rest) = items(reply)?.split_first()?;
    let document = |pair: &[Value; 2]| Some((text(&pair[0])?, vec![field(&pair[1], "n")?.parse().ok()?]));
    let documents: Found = rest.as_chunks().0.iter().map(document).collect::<Option<_>>()?;
    (*total == Value::Integer(documents.len() as i64)).then_some(documents)
}

fn documents_of_rows(reply: &Value) -> Option<Found> {
    let document = |row: &Value| Some((field(row, "__key")?, vec![field(row, "n")?.parse().ok()?]));
    items(reply)?.iter().skip(1).map(document).collect()
}

fn samples_of_series(reply: &Value) -> Option<Found> {
    let timestamp = |sample: &Value| match items(sample)?.first()? {
        Value::Integer(timestamp) => u64::try_from(*timestamp).ok(),
        _ => None,
    };
    let series = |entry: &Value| {
        let [key, _labels, samples] = items(entry)? else { return None };
        Some((text(key)?, items(samples)?.iter().map(timestamp).collect::<Option<_>>()?))
    };
    items(reply)?.iter().map(series).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_has_each_key_once_with_what_was_acknowledged() {
        let written =
            BTreeMap::from([("k".to_owned(), Written { acknowledged: vec![1, 3], uncertain: vec![2] })]);
        let passes = |found: &[(&str, &[u64])], rule| {
            let found = found.iter().map(|(key, numbers)| ((*key).to_owned(), numbers.to_vec())).collect();
            check(Some(found), &written, rule).is_ok()
        };
        assert!(passes(&[("k", &[3])], Written::may_be_last));
        assert!(passes(&[("k", &[2])], Written::may_be_last), "a write without a reply may come late");
        assert!(!passes(&[("k", &[1])], Written::may_be_last));
        assert!(!passes(&[], Written::may_be_last));
        assert!(!passes(&[("k", &[3]), ("k", &[3])], Written::may_be_last));
        assert!(!passes(&[("k", &[3]), ("other", &[3])], Written::may_be_last));
        assert!(passes(&[("k", &[1, 2, 3])], Written::may_be_all));
        assert!(passes(&[("k", &[1, 3])], Written::may_be_all));
        assert!(!passes(&[("k", &[1, 2])], Written::may_be_all));
    }
}
