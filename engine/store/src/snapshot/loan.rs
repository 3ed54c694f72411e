//! Long strings that a snapshot shares with their keys. A change in place, such as SETBIT, copies only the pages that it
//! touches: the snapshot keeps them as they were, and lets go of the string for the time of the change.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use bytes::Bytes;

use crate::entry::Entry;

const PAGE_BYTES: usize = 4096;

/// A string as it was when it was captured.
pub(crate) struct Loan(Arc<Mutex<Lent>>);

struct Lent {
    /// The string as it is now. It may have grown.
    string: Bytes,
    len: usize,
    /// The earlier content of changed pages, by their offset.
    pages: BTreeMap<usize, Box<[u8]>>,
}

/// The loans of a database, each after the address of its string.
#[derive(Default)]
pub(crate) struct Loans(Vec<(usize, Weak<Mutex<Lent>>)>);

impl Loan {
    pub fn len(&self) -> usize {
        lock(&self.0).len
    }

    /// A copy of up to `count` bytes from `from` on. Both are multiples of the size of a page.
    pub fn read(&self, from: usize, count: usize) -> Vec<u8> {
        let lent = lock(&self.0);
        let range = from..lent.len.min(from + count);
        let mut bytes = lent.string[range.clone()].to_vec();
        for (at, page) in lent.pages.range(range) {
            bytes[at - from..][..page.len()].copy_from_slice(page);
        }
        bytes
    }
}

impl Loans {
    pub fn lend(&mut self, string: Bytes) -> Loan {
        self.0.retain(|(_, loan)| loan.strong_count() > 0);
        let address = string.as_ptr().addr();
        let lent = Arc::new(Mutex::new(Lent { len: string.len(), string, pages: BTreeMap::new() }));
        self.0.push((address, Arc::downgrade(&lent)));
        Loan(lent)
    }

    /// Changes the entry's string within `ranges`, or behind its end.
    pub fn change<R>(
        &mut self,
        entry: &mut Entry,
        ranges: &[Range<usize>],
        change: impl FnOnce(&mut Entry) -> R,
    ) -> R {
        let string = entry.string().expect("the caller checked the type");
        let address = string.as_bytes(&mut itoa::Buffer::new()).as_ptr().addr();
        let found = self
            .0
            .iter_mut()
            .filter(|(at, _)| *at == address)
            .find_map(|(at, loan)| Some((at, loan.upgrade()?)));
        let Some((address, loan)) = found else { return change(entry) };
        let Lent { string, len, pages } = &mut *lock(&loan);
        for range in ranges {
            for at in (range.start / PAGE_BYTES * PAGE_BYTES..range.end.min(*len)).step_by(PAGE_BYTES) {
                pages.entry(at).or_insert_with(|| string[at..(at + PAGE_BYTES).min(*len)].into());
            }
        }
        *string = Bytes::new();
        let result = change(entry);
        *string = entry.string().expect("it is still a string").to_bytes();
        *address = string.as_ptr().addr();
        result
    }
}

fn lock(lent: &Mutex<Lent>) -> MutexGuard<'_, Lent> {
    lent.lock().expect("a panic ends the process")
}
