//! Mutual exclusion: a lock has at most one holder at any time. A hold lasts from the moment at which the client was
//! told that it has the lock until it released the lock, or until its lease expired by the client's own clock.

use std::collections::BTreeMap;

use squall_clock::Nanos;

use crate::history::LockHold;

/// Two clients that held one lock at the same time, and for how long.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LockOverlap {
    /// The hold that began first.
    pub one: LockHold,
    /// The hold that began during the first one.
    pub other: LockHold,
    /// How long both clients held the lock.
    pub length: Nanos,
}

/// Returns a pair for each hold that began during another client's hold.
pub fn lock_overlaps(holds: &[LockHold]) -> Vec<LockOverlap> {
    // A hold is empty if its lease was over when the reply arrived. That client never believed that it had the lock.
    let mut ordered: Vec<&LockHold> = holds.iter().filter(|hold| hold.from < hold.until).collect();
    ordered.sort_by_key(|hold| (hold.from, &hold.holder));
    // For each lock, the hold with the latest end so far.
    let mut furthest: BTreeMap<&str, &LockHold> = BTreeMap::new();
    let mut found = Vec::new();
    for hold in ordered {
        let current = furthest.entry(&hold.lock).or_insert(hold);
        if current.holder != hold.holder && hold.from < current.until {
            let length = current.until.min(hold.until).since(hold.from);
            found.push(LockOverlap { one: (*current).clone(), other: hold.clone(), length });
        }
        if hold.until > current.until {
            *current = hold;
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use squall_clock::Mono;

    use super::*;

    fn hold(holder: &str, lock: &str, from: u64, until: u64) -> LockHold {
        LockHold { lock: lock.to_owned(), from: Mono(from), until: Mono(until), holder: holder.to_owned() }
    }

    #[test]
    fn overlapping_holds_are_found_and_successive_ones_are_not() {
        let healthy = [
            hold("x", "l", 0, 10),
            hold("y", "l", 10, 20),
            hold("x", "other", 5, 25),
            hold("x", "l", 21, 30),
            hold("x", "l", 25, 40),
        ];
        assert_eq!(lock_overlaps(&healthy), []);
        let mut broken = healthy.to_vec();
        broken.push(hold("z", "l", 28, 50));
        let found = lock_overlaps(&broken);
        assert_eq!(found.len(), 1);
        assert_eq!((found[0].one.holder.as_str(), found[0].other.holder.as_str()), ("x", "z"));
        assert_eq!(found[0].length, Nanos(12), "from 28 until x gave it back at 40");
    }
}
