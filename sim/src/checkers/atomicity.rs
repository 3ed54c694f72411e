//! Atomicity of transactions and scripts. A *pair* is two counters, its *halves*, which the clients change only
//! together, in one transaction or script. So the halves must never differ, neither in a read nor at the end of the
//! run. A client that reads different halves records the answer as `Torn`.

use crate::history::{Answer, FinalData, OpId, Operation, Outcome};

/// Transactions or scripts that were seen half applied.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AtomicityViolations {
    /// Operations that read different halves.
    pub observed: Vec<OpId>,
    /// Pairs whose halves differ at the end.
    pub at_end: Vec<String>,
}

impl AtomicityViolations {
    /// The number of violations.
    pub fn count(&self) -> u64 {
        (self.observed.len() + self.at_end.len()) as u64
    }
}

/// Checks that no read and no final value shows a half-applied transaction or script.
pub fn check_atomicity(history: &[Operation], final_data: &FinalData) -> AtomicityViolations {
    let torn_reads =
        history.iter().filter(|operation| matches!(operation.outcome, Outcome::Done(Answer::Torn(..))));
    AtomicityViolations {
        observed: torn_reads.map(|operation| operation.id).collect(),
        at_end: final_data.split_pairs.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::test_histories::{count, history};
    use crate::history::Action;

    #[test]
    fn half_applied_transactions_are_found_in_reads_and_final_data() {
        let whole = [(0, 10, Action::Increment, count(1)), (20, 30, Action::Read, count(1))];
        assert_eq!(check_atomicity(&history(&whole), &FinalData::default()).count(), 0);
        let apart = (40, 50, Action::Read, Outcome::Done(Answer::Torn(2, 1)));
        let broken = history(&[whole[0].clone(), whole[1].clone(), apart]);
        assert_eq!(check_atomicity(&broken, &FinalData::default()).observed, [OpId(3)]);
        let left = FinalData { split_pairs: vec!["pair:1".to_owned()], ..Default::default() };
        assert_eq!(check_atomicity(&history(&whole), &left).at_end, ["pair:1"]);
    }
}
