//! Counts what the server does, so that the simulator can turn its work into time.
//!
//! Work is counted and never timed, because a clock would keep a seed from replaying. The counts are raw
//! quantities, which come from a few places that all commands share, such as the store's lookups and iterators.
//! The simulator knows what each costs. Nothing in the server may depend on them.
//!
//! A real server never calls [`measure`], and then pays only a load and a branch at each of those places.

use std::cell::RefCell;
use std::sync::atomic::{AtomicBool, Ordering};

/// Declares the enum together with the list of its variants.
macro_rules! kinds_of_work {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A kind of work whose units all take about the same time.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Work {
            $($(#[$doc])* $name,)*
        }

        const KINDS: &[Work] = &[$(Work::$name),*];
    };
}

kinds_of_work! {
    /// A call into the node with one input.
    Turn,
    /// A command is parsed, admitted and recorded.
    Command,
    /// An argument of a command.
    Argument,
    /// A key is looked up.
    KeyLookup,
    /// The entry of a key is allocated.
    KeyCreated,
    /// The entry of a key is freed.
    KeyFreed,
    /// A walk through the keyspace reaches a key.
    KeyVisited,
    /// A member is looked up in the hash table of a large collection.
    MemberLookup,
    /// A member is added to such a table, or moved within it.
    MemberAdded,
    /// A walk through such a table reaches a member.
    MemberVisited,
    /// An element of a listpack, an intset or a stream is read or written.
    PackedElement,
    /// A search passes over an element of a listpack.
    SkippedElement,
    /// A path is followed from the root of a large sorted set.
    TreeSearch,
    /// A walk through a large sorted set reaches a member.
    TreeElement,
    /// A sample of a time series is decoded.
    Sample,
    /// A token of JSON text is read.
    JsonToken,
    /// A walk through a JSON document reaches a value.
    JsonValue,
    /// A string is written to a snapshot or read from one.
    SnapshotString,
    /// A sort compares two elements.
    Comparison,
    /// A cell of a table is computed, such as a register of a HyperLogLog.
    TableCell,
    /// A byte goes through a loop that takes a word at a time.
    ScannedByte,
    /// A byte is matched against a glob pattern.
    MatchedByte,
    /// A byte goes into a checksum or a hash.
    HashedByte,
    /// A byte is compressed.
    CompressedByte,
    /// A compressed byte is expanded.
    DecompressedByte,
    /// A byte of a collection or a long string is freed.
    FreedByte,
    /// An instruction of a script.
    LuaInstruction,
    /// A step that a budget or a slice has estimated already.
    Step,
    /// A read from a socket.
    SocketRead,
    /// A write to a socket.
    SocketWrite,
    /// An operation on a file.
    DiskOperation,
    /// A byte moves to or from a socket or a file.
    TransferredByte,
}

/// The units of each kind of work.
#[derive(Clone, Debug)]
pub struct Counts([usize; KINDS.len()]);

impl Counts {
    const NONE: Counts = Counts([0; KINDS.len()]);

    /// The kinds that have occurred, each with its number of units.
    pub fn iter(&self) -> impl Iterator<Item = (Work, usize)> {
        let all = KINDS.iter().copied().zip(self.0.iter().copied());
        all.filter(|(_, units)| *units > 0)
    }
}

/// Whether any thread has ever measured. Other threads then count in vain, which changes none of their results.
static IS_COUNTING: AtomicBool = AtomicBool::new(false);

thread_local! {
    static COUNTS: RefCell<Counts> = const { RefCell::new(Counts::NONE) };
}

/// Whether it is worth computing an amount for [`count`].
#[inline(always)]
pub fn is_counting() -> bool {
    IS_COUNTING.load(Ordering::Relaxed)
}

/// Notes that this thread does `units` of a kind of work.
#[inline(always)]
pub fn count(kind: Work, units: usize) {
    if is_counting() {
        add(kind, units);
    }
}

/// Notes the comparisons that a sort of `len` elements is expected to make.
#[inline]
pub fn count_sort(len: usize) {
    count(Work::Comparison, len * len.max(1).ilog2() as usize);
}

#[cold]
#[inline(never)]
fn add(kind: Work, units: usize) {
    COUNTS.with_borrow_mut(|counts| {
        let sum = &mut counts.0[kind as usize];
        *sum = sum.saturating_add(units);
    });
}

/// Runs `act`, and returns its work too. An enclosing measurement does not see that work.
pub fn measure<R>(act: impl FnOnce() -> R) -> (R, Counts) {
    // A store in each call would make parallel simulations contend for the cache line.
    if !is_counting() {
        IS_COUNTING.store(true, Ordering::Relaxed);
    }
    let outer = COUNTS.replace(Counts::NONE);
    let outcome = act();
    (outcome, COUNTS.replace(outer))
}

/// Runs a check that only the simulator makes, and that therefore must take no simulated time.
pub fn uncounted<R>(act: impl FnOnce() -> R) -> R {
    if is_counting() { measure(act).0 } else { act() }
}

/// Runs work that a real server spreads evenly over `threads` threads, and counts one thread's share.
pub fn shared_among<R>(threads: usize, act: impl FnOnce() -> R) -> R {
    if !is_counting() {
        return act();
    }
    let (outcome, counts) = measure(act);
    counts.iter().for_each(|(kind, units)| add(kind, units.div_ceil(threads.max(1))));
    outcome
}
