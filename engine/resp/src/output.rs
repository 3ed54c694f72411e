//! Bytes that wait to be sent to one peer.
//!
//! Replies are copied into a growing tail. Large values are queued without a copy, after the tail so far. A
//! tail that has reached its largest size is queued as well, and a new one begins. So the output for a slow
//! peer is a list of blocks, and is never copied into a larger one.
//!
//! ```text
//! queue: [block][large value][block]   tail: [sent | waiting | room]
//! ```

use std::collections::VecDeque;
use std::io::IoSlice;
use std::num::NonZeroUsize;

use bytes::{Buf, Bytes};

use crate::OutputBatch;
use crate::loans::{Loan, Loans};

/// Longer values are sent without a copy.
pub const OUTPUT_COPY_BYTES_MAX: usize = 16 << 10;
const TAIL_BYTES_MIN: usize = 512;
const TAIL_BYTES_MAX: usize = 256 << 10;
/// Capacity that an idle peer may keep.
const IDLE_BYTES_MAX: usize = 16 << 10;

/// Bytes waiting to be sent, in order.
#[derive(Default)]
pub struct Output {
    /// Blocks before the tail; none of them is empty.
    queue: VecDeque<Bytes>,
    queue_bytes: usize,
    /// How much of the first block was sent.
    front_sent: usize,
    tail: Vec<u8>,
    /// How much of the tail was sent; zero unless the queue is empty.
    tail_sent: usize,
    /// Bytes that were moved to an [`OutputBatch`] and could not be sent yet.
    unsent: usize,
    /// The length from which on bytes are dropped. [`EXCEEDED`] once that has happened.
    limit: Option<NonZeroUsize>,
    loans: Option<Box<Loans>>,
}

/// A limit that nothing fits into.
const EXCEEDED: Option<NonZeroUsize> = NonZeroUsize::new(1);

impl Output {
    pub fn new() -> Output {
        Output::default()
    }

    /// How many bytes wait to be sent.
    #[inline]
    pub fn len(&self) -> usize {
        self.unsent + self.queue_bytes + self.tail.len() - self.tail_sent
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes in memory: those that wait, and those before them in the same block. A block is freed as a whole.
    #[inline]
    pub fn held_bytes(&self) -> usize {
        self.len() + self.front_sent + self.tail_sent
    }

    /// The part of the held bytes that counts somewhere else: see [`Output::lend`].
    #[inline]
    pub fn lent_bytes(&self) -> usize {
        self.loans.as_ref().map_or(0, |loans| loans.saved_bytes.min(self.held_bytes()))
    }

    /// Asks of each loan, the last one first, whether its memory counts somewhere else.
    pub fn review_loans(&mut self, is_free: impl FnMut(&Loan) -> bool) {
        if let Some(loans) = &mut self.loans {
            loans.review(is_free);
        }
    }

    /// Until [`Output::end_limit`], takes only so many more bytes, and drops the rest.
    pub fn begin_limit(&mut self, bytes: usize) {
        self.limit = NonZeroUsize::new(self.len().saturating_add(bytes).max(2));
    }

    /// Whether more was written than the limit allows. A writer may then save itself the rest.
    #[inline]
    pub fn exceeds_limit(&self) -> bool {
        !self.fits(0)
    }

    /// False if the limit was exceeded. What was written under it is then incomplete, and has to be taken back.
    #[must_use = "an incomplete reply breaks the protocol"]
    pub fn end_limit(&mut self) -> bool {
        let fits = self.fits(0);
        self.limit = None;
        fits
    }

    #[inline]
    fn fits(&self, count: usize) -> bool {
        self.limit.is_none_or(|limit| self.limit != EXCEEDED && self.len() + count <= limit.get())
    }

    /// Asked only before an allocation, so short replies cost nothing.
    fn admits(&mut self, count: usize) -> bool {
        let fits = self.fits(count);
        if !fits {
            self.limit = EXCEEDED;
        }
        fits
    }

    #[inline]
    pub fn extend(&mut self, bytes: &[u8]) {
        if self.tail.capacity() - self.tail.len() < bytes.len() && !self.grow(bytes.len()) {
            return;
        }
        self.tail.extend_from_slice(bytes);
    }

    /// Appends a line that begins with the type byte `kind`.
    #[inline]
    pub(crate) fn extend_line(&mut self, kind: u8, text: &[u8]) {
        let len = text.len() + 3;
        if self.tail.capacity() - self.tail.len() < len && !self.grow(len) {
            return;
        }
        self.tail.push(kind);
        self.tail.extend_from_slice(text);
        self.tail.extend_from_slice(b"\r\n");
    }

    /// Appends `bytes`, without a copy if they are long.
    pub fn push_bytes(&mut self, bytes: Bytes) {
        if bytes.len() <= OUTPUT_COPY_BYTES_MAX {
            self.extend(&bytes);
        } else if self.admits(bytes.len()) {
            self.queue_tail();
            self.queue_bytes += bytes.len();
            self.queue.push_back(bytes);
        }
    }

    /// As [`Output::push_bytes`], for the value of `key`, or for a message that other outputs get too.
    pub fn lend(&mut self, bytes: Bytes, key: Option<&[u8]>) {
        let (address, len) = (bytes.as_ptr().addr(), bytes.len());
        self.push_bytes(bytes);
        if len > OUTPUT_COPY_BYTES_MAX && !self.exceeds_limit() {
            let loans = self.loans.get_or_insert_default();
            let end = loans.taken + self.queue_bytes;
            loans.push(Loan { key: key.map(Box::from), address, len, end, is_free: true });
        }
    }

    /// Appends all that waits in `other`. Long blocks are not copied.
    pub fn append(&mut self, mut other: Output) {
        if let Some(loans) = other.loans.take() {
            let at = self.len() - self.unsent;
            self.loans.get_or_insert_default().append(*loans, at);
        }
        other.queue_tail();
        other.queue.into_iter().for_each(|block| self.push_bytes(block));
    }

    /// Whether [`Output::slices`] has something.
    #[inline]
    pub fn has_slices(&self) -> bool {
        self.tail.len() > self.tail_sent || !self.queue.is_empty()
    }

    /// Fills `slices` with the bytes to send next; returns how many slices it used.
    #[inline]
    pub fn slices<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let tail = &self.tail[self.tail_sent..];
        let mut filled = 0;
        while let (Some(block), Some(slice)) = (self.queue.get(filled), slices.get_mut(filled)) {
            *slice = IoSlice::new(block);
            filled += 1;
        }
        if let Some(slice) = slices.get_mut(filled).filter(|_| !tail.is_empty()) {
            *slice = IoSlice::new(tail);
            filled += 1;
        }
        filled
    }

    /// How many bytes [`Output::slices`] has in all: those that wait and were not moved to a batch.
    #[inline]
    pub fn buffered_len(&self) -> usize {
        self.len() - self.unsent
    }

    /// As [`Output::slices`], but with only the first `count` bytes.
    pub fn first_slices<'a>(&'a self, mut count: usize, slices: &mut [IoSlice<'a>]) -> usize {
        let blocks = self.queue.iter().map(|block| &block[..]).chain([&self.tail[self.tail_sent..]]);
        let mut filled = 0;
        for (block, slice) in blocks.zip(slices) {
            let part = &block[..count.min(block.len())];
            if part.is_empty() {
                break;
            }
            *slice = IoSlice::new(part);
            count -= part.len();
            filled += 1;
        }
        filled
    }

    /// All waiting bytes in one piece. Only a long output is copied for that.
    #[inline]
    pub fn contiguous(&mut self) -> &[u8] {
        if !self.queue.is_empty() {
            let mut bytes = Vec::with_capacity(self.len());
            self.copy_to(&mut bytes);
            self.clear();
            self.tail = bytes;
        }
        &self.tail[self.tail_sent..]
    }

    /// Appends all waiting bytes to `bytes`.
    pub fn copy_to(&self, bytes: &mut Vec<u8>) {
        self.queue.iter().for_each(|block| bytes.extend_from_slice(block));
        bytes.extend_from_slice(&self.tail[self.tail_sent..]);
    }

    /// Moves the bytes to a batch, for another thread to send; returns how many. Long blocks are not copied.
    pub fn move_to(&mut self, batch: &mut OutputBatch) -> usize {
        let count = self.len() - self.unsent;
        self.queue.drain(..).for_each(|block| batch.push(block));
        if self.tail.len() - self.tail_sent > OUTPUT_COPY_BYTES_MAX {
            self.queue_tail();
            self.queue.drain(..).for_each(|block| batch.push(block));
        } else {
            batch.extend(&self.tail[self.tail_sent..]);
        }
        let loans = self.loans.take();
        self.clear();
        if let Some(mut loans) = loans {
            loans.taken += count;
            self.loans = Some(loans);
        }
        count
    }

    /// As [`Output::move_to`], but moves only the first `count` bytes, which must be there.
    #[inline]
    pub fn move_first_to(&mut self, count: usize, batch: &mut OutputBatch) {
        if count == self.buffered_len() {
            self.move_to(batch);
        } else {
            self.move_part_to(count, batch);
        }
    }

    fn move_part_to(&mut self, count: usize, batch: &mut OutputBatch) {
        let mut left = count;
        for block in &self.queue {
            if left == 0 {
                break;
            }
            let part = block.slice(..left.min(block.len()));
            left -= part.len();
            batch.push(part);
        }
        batch.extend(&self.tail[self.tail_sent..][..left]);
        // The loans last until the other thread has sent their blocks, so `advance` must not end them.
        let loans = self.loans.take();
        self.advance(count);
        if let Some(mut loans) = loans {
            loans.taken += count;
            self.loans = Some(loans);
        }
    }

    /// How many of the bytes that were moved to a batch still wait to be sent.
    #[inline]
    pub fn set_unsent(&mut self, count: usize) {
        self.unsent = count;
        if self.loans.is_some() {
            self.end_sent_loans(0);
        }
    }

    /// So many more bytes have left the output.
    #[cold]
    fn end_sent_loans(&mut self, count: usize) {
        self.loans.take_if(|loans| {
            loans.taken += count;
            !loans.end_sent(self.unsent)
        });
    }

    #[inline]
    pub fn has_unsent(&self) -> bool {
        self.unsent > 0
    }

    /// The first `count` bytes were sent.
    pub fn advance(&mut self, mut count: usize) {
        assert!(count <= self.len(), "no more bytes were sent than waited");
        if !self.queue.is_empty() {
            self.end_sent_loans(count);
        }
        while let Some(first) = self.queue.front_mut() {
            let sent = count.min(first.len());
            first.advance(sent);
            self.queue_bytes -= sent;
            self.front_sent += sent;
            count -= sent;
            if !first.is_empty() {
                return;
            }
            self.queue.pop_front();
            self.front_sent = 0;
        }
        self.tail_sent += count;
        if self.tail_sent == self.tail.len() {
            self.clear();
        }
    }

    /// Drops all waiting bytes, and capacity that an idle peer should not keep.
    pub fn clear(&mut self) {
        if !self.queue.is_empty() || self.queue.capacity() > 0 {
            self.queue = VecDeque::new();
            self.loans = None;
        }
        self.queue_bytes = 0;
        self.front_sent = 0;
        self.tail_sent = 0;
        self.tail.clear();
        if self.tail.capacity() > IDLE_BYTES_MAX {
            self.tail = Vec::new();
        }
    }

    /// Keeps the first `len` waiting bytes: takes back a reply that could not be finished.
    pub fn truncate(&mut self, len: usize) {
        assert!((self.unsent..=self.len()).contains(&len), "only waiting bytes are taken back");
        if let Some(loans) = &mut self.loans {
            loans.truncate(len - self.unsent);
        }
        self.queue_tail();
        while let excess @ 1.. = self.len() - len {
            let last = self.queue.back_mut().expect("the bytes are in blocks");
            let dropped = excess.min(last.len());
            last.truncate(last.len() - dropped);
            self.queue_bytes -= dropped;
            if last.is_empty() {
                self.queue.pop_back();
            }
        }
        if self.queue.is_empty() {
            self.clear();
        }
    }

    /// Inserts `bytes` after the first `at` waiting bytes.
    pub(crate) fn insert(&mut self, at: usize, bytes: &[u8]) {
        assert!(at <= self.len(), "the position is within the waiting bytes");
        let at = at - self.unsent;
        if let Some(in_tail) = at.checked_sub(self.queue_bytes) {
            let from = self.tail_sent + in_tail;
            self.insert_in_tail(from, bytes);
            return;
        }
        if let Some(loans) = &mut self.loans {
            loans.shift(at, bytes.len());
        }
        let mut before = at;
        let mut index = 0;
        while before >= self.queue[index].len() {
            before -= self.queue[index].len();
            index += 1;
        }
        if before > 0 {
            let rest = self.queue[index].split_off(before);
            index += 1;
            self.queue.insert(index, rest);
        }
        self.queue.insert(index, Bytes::copy_from_slice(bytes));
        self.queue_bytes += bytes.len();
    }

    /// Inserts `bytes` at index `from` of the tail.
    fn insert_in_tail(&mut self, from: usize, bytes: &[u8]) {
        let old_len = self.tail.len();
        self.tail.extend_from_slice(bytes);
        self.tail.copy_within(from..old_len, from + bytes.len());
        self.tail[from..from + bytes.len()].copy_from_slice(bytes);
    }

    /// Makes room for `count` more bytes in the tail, or in a new one. False if they exceed the limit.
    #[cold]
    fn grow(&mut self, count: usize) -> bool {
        if !self.admits(count) {
            return false;
        }
        if self.tail_sent > 0 && self.queue.is_empty() {
            self.tail.drain(..self.tail_sent);
            self.tail_sent = 0;
        }
        if self.tail.len() + count > TAIL_BYTES_MAX {
            self.queue_tail();
        }
        let needed = self.tail.len() + count;
        let wanted = needed.next_power_of_two().clamp(TAIL_BYTES_MIN, TAIL_BYTES_MAX).max(needed);
        self.tail.reserve_exact(wanted - self.tail.len());
        true
    }

    fn queue_tail(&mut self) {
        if self.tail.len() > self.tail_sent {
            let mut block = Bytes::from(std::mem::take(&mut self.tail));
            block.advance(self.tail_sent);
            self.front_sent += self.tail_sent;
            self.queue_bytes += block.len();
            self.queue.push_back(block);
        }
        self.tail.clear();
        self.tail_sent = 0;
    }
}
