//! Infers the order of each list's versions from the reads, and from it the dependencies between transactions. It also finds
//! the anomalies that need no cycle.
//!
//! All reads of a list are merged into a tree of prefixes. In a correct history that tree is a single path. After a split
//! brain it has branches, and the dependencies along each of them still hold.

use std::collections::{BTreeMap, BTreeSet};

use super::graph::{Dependency, Graph};
use super::{AnomalyKind, Transaction, TransactionAnomaly};
use crate::history::{ListAccess, OpId};

/// A reader gets anti-dependencies on at most this many branches, which keeps the graph linear in size. Each further branch
/// is still reported as an incompatible order.
const BRANCHES_MAX: usize = 4;
/// The version in which a list is empty.
const EMPTY: usize = 0;

#[derive(Default)]
pub(super) struct Findings {
    pub anomalies: Vec<TransactionAnomaly>,
    /// The acknowledged transactions of which an append is missing at the end.
    pub lost: Vec<OpId>,
}

/// Who has read a list.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reader {
    Transaction(usize),
    /// The read after all clients have stopped.
    Final,
}

/// An append, and the elements that its transaction appends to the same list before and after it.
#[derive(Clone, Copy)]
struct Append {
    transaction: usize,
    previous: Option<u64>,
    next: Option<u64>,
}

/// A prefix of a list that some read has shown.
struct Version {
    /// The last element, and the transaction that has committed it. The empty list has none, nor has a version that ends with
    /// a duplicate, an unknown element, or that of a refused transaction.
    written: Option<(u64, usize)>,
    first_reader: Reader,
    /// The versions that are one element longer, by that element.
    successors: BTreeMap<u64, usize>,
}

/// All that the history says about one list.
#[derive(Default)]
struct ListHistory<'a> {
    appends: BTreeMap<u64, Append>,
    reads: Vec<Read<'a>>,
}

struct Read<'a> {
    reader: Reader,
    elements: &'a [u64],
    /// The number of elements that were there before the reader's transaction. It is `None` if the read proves no dependency,
    /// because it repeats or contradicts an earlier access of its transaction.
    external: Option<usize>,
}

struct Inference<'t, 'a> {
    transactions: &'t [Transaction<'a>],
    graph: &'t mut Graph<'a>,
    /// The transactions of which a read has shown an element.
    observed: BTreeSet<usize>,
    findings: Findings,
}

/// Adds the dependencies of the data to `graph`.
pub(super) fn infer<'a>(
    transactions: &[Transaction<'a>],
    final_lists: &'a BTreeMap<String, Vec<u64>>,
    graph: &mut Graph<'a>,
) -> Findings {
    let mut inference =
        Inference { transactions, graph, observed: BTreeSet::new(), findings: Findings::default() };
    let mut lists: BTreeMap<&str, ListHistory<'a>> = BTreeMap::new();
    for number in 0..transactions.len() {
        inference.collect_accesses(number, &mut lists);
    }
    for (list, elements) in final_lists {
        lists.entry(list).or_default().reads.push(Read { reader: Reader::Final, elements, external: None });
    }
    for (list, history) in &lists {
        inference.order_versions(list, history);
    }
    for (list, elements) in final_lists {
        inference.find_lost_appends(list, &lists[list.as_str()], elements);
    }
    let mut findings = inference.findings;
    findings.lost.sort_unstable();
    findings.lost.dedup();
    findings.anomalies.sort_by_key(|anomaly| (anomaly.kind, anomaly.transactions.first().copied()));
    findings
}

impl<'a> Inference<'_, 'a> {
    /// Sorts the accesses of a transaction by list, and checks that its reads agree with its own earlier accesses.
    fn collect_accesses(&mut self, number: usize, lists: &mut BTreeMap<&'a str, ListHistory<'a>>) {
        let transaction = &self.transactions[number];
        let mut appended: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        let mut found_at_start: BTreeMap<&str, &[u64]> = BTreeMap::new();
        for access in transaction.accesses {
            let list = access.list();
            let history = lists.entry(list).or_default();
            let own = appended.entry(list).or_default();
            match access {
                ListAccess::Append { element, .. } => {
                    let previous = own.last().copied();
                    if let Some(earlier) = previous.and_then(|previous| history.appends.get_mut(&previous)) {
                        earlier.next = Some(*element);
                    }
                    history.appends.insert(*element, Append { transaction: number, previous, next: None });
                    own.push(*element);
                }
                ListAccess::Read { elements: Some(elements), .. }
                    if transaction.operation.is_acknowledged() =>
                {
                    let reader = Reader::Transaction(number);
                    // An isolated transaction reads the list as it found it at its start, followed by its own appends.
                    let mut external = None;
                    let contradiction =
                        match (elements.strip_suffix(own.as_slice()), found_at_start.get(list)) {
                            (None, _) => Some(format!("it does not end with its own appends {own:?}")),
                            (Some(found), Some(earlier)) => (found != *earlier)
                                .then(|| "others had changed it since its earlier read".to_owned()),
                            (Some(found), None) => {
                                found_at_start.insert(list, found);
                                external = Some(found.len());
                                let future =
                                    own_elements(transaction, list).find(|element| found.contains(element));
                                future.map(|element| {
                                    format!("it had {element} before the transaction appended that")
                                })
                            }
                        };
                    if let Some(contradiction) = contradiction {
                        let reason = format!("when {transaction} read {list}, {contradiction}");
                        self.report(AnomalyKind::Internal, &[reader], reason);
                    }
                    history.reads.push(Read { reader, elements, external });
                }
                ListAccess::Read { .. } => {}
            }
        }
    }

    /// Builds the tree of a list's versions, and adds the dependencies that follow from it.
    fn order_versions(&mut self, list: &'a str, history: &ListHistory<'a>) {
        let empty = Version { written: None, first_reader: Reader::Final, successors: BTreeMap::new() };
        let mut versions = vec![empty];
        // Each transaction that has read the list, with the version that it found at its start.
        let mut versions_found = Vec::new();
        for read in &history.reads {
            let path = self.add_versions(list, history, read, &mut versions);
            if let (Reader::Transaction(reader), Some(length)) = (read.reader, read.external) {
                versions_found.push((reader, path[length]));
            }
        }
        for (reader, version) in versions_found {
            let version = &versions[version];
            if let Some((element, writer)) = version.written.filter(|(_, writer)| *writer != reader) {
                self.graph.add(writer, reader, Dependency::Read { list, element });
                if let Some(next) = history.appends[&element].next {
                    let reason = format!(
                        "{} read {list} up to {element}, without the {next} that {} appended with it",
                        self.transactions[reader], self.transactions[writer]
                    );
                    let both = [Reader::Transaction(reader), Reader::Transaction(writer)];
                    self.report(AnomalyKind::IntermediateRead, &both, reason);
                }
            }
            // The reader has not seen the next element, so it comes before that element's writer.
            for successor in version.successors.values().take(BRANCHES_MAX) {
                if let Some((element, writer)) = versions[*successor].written {
                    self.graph.add(reader, writer, Dependency::Anti { list, element });
                }
            }
        }
    }

    /// Adds the prefixes of a read that are new to the tree. Returns the version of each prefix, by its length.
    fn add_versions(
        &mut self,
        list: &'a str,
        history: &ListHistory<'a>,
        read: &Read<'a>,
        versions: &mut Vec<Version>,
    ) -> Vec<usize> {
        let mut path = vec![EMPTY];
        // Most reads show nothing new, so this set is filled only when it is needed.
        let mut earlier_elements = BTreeSet::new();
        for (position, &element) in read.elements.iter().enumerate() {
            let parent = path[position];
            if let Some(known) = versions[parent].successors.get(&element) {
                path.push(*known);
                continue;
            }
            if earlier_elements.is_empty() {
                earlier_elements.extend(&read.elements[..position]);
            }
            if let Some((other, rival)) = versions[parent].successors.first_key_value() {
                let other_reader = versions[*rival].first_reader;
                let reason = format!(
                    "at index {position} of {list}, {} found {other}, but {} found {element}",
                    self.name_of(other_reader),
                    self.name_of(read.reader)
                );
                self.report(AnomalyKind::IncompatibleOrder, &[other_reader, read.reader], reason);
            }
            let writer = self.writer_of(list, history, read.reader, element, &earlier_elements);
            if let (Some((earlier, earlier_writer)), Some(writer)) = (versions[parent].written, writer) {
                self.graph.add(earlier_writer, writer, Dependency::Write { list, earlier, later: element });
            }
            earlier_elements.insert(element);
            let version = versions.len();
            versions[parent].successors.insert(element, version);
            let written = writer.map(|writer| (element, writer));
            versions.push(Version { written, first_reader: read.reader, successors: BTreeMap::new() });
            path.push(version);
        }
        path
    }

    /// The transaction that has committed an element of a read. If there is none, that is reported as an anomaly.
    fn writer_of(
        &mut self,
        list: &str,
        history: &ListHistory<'_>,
        reader: Reader,
        element: u64,
        earlier_elements: &BTreeSet<u64>,
    ) -> Option<usize> {
        let found = |inference: &Self| format!("{} found {element} in {list}", inference.name_of(reader));
        let Some(append) = history.appends.get(&element) else {
            let reason = format!("{}, but no transaction has appended it there", found(self));
            self.report(AnomalyKind::UnknownElement, &[reader], reason);
            return None;
        };
        let writer = &self.transactions[append.transaction];
        let both = [reader, Reader::Transaction(append.transaction)];
        if earlier_elements.contains(&element) {
            let reason = format!("{} twice, but {writer} has appended it once", found(self));
            self.report(AnomalyKind::DuplicateElement, &both, reason);
            return None;
        }
        if writer.is_refused() {
            let reason = format!("{}, but {writer}, which appended it, was refused", found(self));
            self.report(AnomalyKind::AbortedRead, &both, reason);
            return None;
        }
        if let Some(previous) = append.previous.filter(|previous| !earlier_elements.contains(previous)) {
            let reason =
                format!("{} without {previous} before it, which {writer} appended first", found(self));
            self.report(AnomalyKind::Internal, &both, reason);
        }
        self.observed.insert(append.transaction);
        Some(append.transaction)
    }

    /// Reports the appends of committed transactions that the final read lacks.
    fn find_lost_appends(&mut self, list: &str, history: &ListHistory<'_>, final_elements: &[u64]) {
        let kept: BTreeSet<u64> = final_elements.iter().copied().collect();
        for (element, append) in history.appends.iter().filter(|(element, _)| !kept.contains(element)) {
            let writer = &self.transactions[append.transaction];
            let evidence = if writer.operation.is_acknowledged() {
                self.findings.lost.push(writer.operation.id);
                "was acknowledged"
            } else if self.observed.contains(&append.transaction) {
                "was seen by a read"
            } else {
                // Nothing shows that this transaction has committed.
                continue;
            };
            let reason = format!("{writer} {evidence}, but its {element} is not in {list} at the end");
            self.report(AnomalyKind::LostAppend, &[Reader::Transaction(append.transaction)], reason);
        }
    }

    fn name_of(&self, reader: Reader) -> String {
        match reader {
            Reader::Transaction(number) => self.transactions[number].to_string(),
            Reader::Final => "the final read".to_owned(),
        }
    }

    fn report(&mut self, kind: AnomalyKind, involved: &[Reader], reason: String) {
        let ids = involved.iter().filter_map(|reader| match reader {
            Reader::Transaction(number) => Some(self.transactions[*number].operation.id),
            Reader::Final => None,
        });
        let mut transactions: Vec<OpId> = ids.collect();
        transactions.dedup();
        self.findings.anomalies.push(TransactionAnomaly {
            kind,
            order: None,
            transactions,
            reasons: vec![reason],
        });
    }
}

/// The elements that a transaction appends to a list.
fn own_elements<'a>(transaction: &Transaction<'a>, to: &'a str) -> impl Iterator<Item = u64> + use<'a> {
    transaction.accesses.iter().filter_map(move |access| match access {
        ListAccess::Append { list, element } if list == to => Some(*element),
        _ => None,
    })
}
