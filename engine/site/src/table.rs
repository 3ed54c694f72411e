//! A hash table whose pages are copied on write, and which grows page by page (linear hashing). So neither
//! growing, nor a snapshot, nor a pass over all rows has to be done in one piece, which would pause clients.

use std::hint::black_box;
use std::sync::Arc;

use hashbrown::HashTable;

/// The average number of rows in a page of a large table. Pages are small because each write may have to copy
/// one while a snapshot shares them.
const PAGE_ROWS: usize = 128;
/// The average number of rows in a page for the first `FIRST_ROWS` rows, which are few enough to be copied in
/// any case. With few pages, the ends to which inserts append stay in the processor's cache.
const FIRST_PAGE_ROWS: usize = 2_048;
const FIRST_ROWS: usize = 256 << 10;

fn pages_for(rows: usize) -> usize {
    rows.min(FIRST_ROWS).div_ceil(FIRST_PAGE_ROWS) + rows.saturating_sub(FIRST_ROWS) / PAGE_ROWS
}

/// A set of rows, for which the caller supplies the hashes and the comparison. A clone shares all pages.
#[derive(Clone, Debug)]
pub struct Table<T> {
    pages: Vec<Arc<Page<T>>>,
    len: usize,
}

/// One bucket of the linear hashing. The rows lie in a vector and not in the index, because the order of a
/// vector is the same on every machine, as deterministic simulation needs.
#[derive(Clone, Debug)]
struct Page<T> {
    rows: Vec<T>,
    /// The hash of each row, in the same order.
    hashes: Vec<u32>,
    /// Positions in `rows`.
    index: HashTable<u32>,
}

/// The hash for a page's index. All rows of a page have the same low bits, so the other bits are mixed in.
fn spread(hash: u32) -> u64 {
    u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(24)
}

impl<T> Default for Page<T> {
    fn default() -> Page<T> {
        Page { rows: Vec::new(), hashes: Vec::new(), index: HashTable::new() }
    }
}

impl<T> Page<T> {
    #[inline]
    fn position(&self, hash: u32, is_it: impl Fn(&T) -> bool) -> Option<usize> {
        self.index.find(spread(hash), |at| is_it(&self.rows[*at as usize])).map(|at| *at as usize)
    }

    #[inline]
    fn push(&mut self, hash: u32, row: T) {
        // Growing by an eighth wastes less memory than the doubling of a `Vec`.
        if self.rows.len() == self.rows.capacity() {
            self.rows.reserve_exact(self.rows.len() / 8 + 8);
        }
        self.index
            .insert_unique(spread(hash), self.rows.len() as u32, |at| spread(self.hashes[*at as usize]));
        self.rows.push(row);
        self.hashes.push(hash);
    }

    fn remove(&mut self, at: usize) -> T {
        let last = self.rows.len() - 1;
        if let Ok(entry) = self.index.find_entry(spread(self.hashes[at]), |it| *it as usize == at) {
            entry.remove();
        }
        // `swap_remove` is about to move the last row into the gap.
        if let Some(moved) = self.index.find_mut(spread(self.hashes[last]), |it| *it as usize == last) {
            *moved = at as u32;
        }
        self.hashes.swap_remove(at);
        self.rows.swap_remove(at)
    }

    fn retain(&mut self, mut keeps: impl FnMut(&mut T) -> bool) {
        let hashes = &mut self.hashes;
        let mut seen = 0;
        let mut kept = 0;
        self.rows.retain_mut(|row| {
            let is_kept = keeps(row);
            hashes[kept] = hashes[seen];
            seen += 1;
            kept += usize::from(is_kept);
            is_kept
        });
        if kept < seen {
            hashes.truncate(kept);
            self.rows.shrink_to(2 * kept + PAGE_ROWS * usize::from(kept > 0));
            self.index.clear();
            for (at, hash) in (0..).zip(&*hashes) {
                self.index.insert_unique(spread(*hash), at, |at| spread(hashes[*at as usize]));
            }
        }
    }
}

impl<T> Default for Table<T> {
    fn default() -> Table<T> {
        Table { pages: vec![Arc::default()], len: 0 }
    }
}

impl<T: Clone> Table<T> {
    /// The average memory of a row, without its own allocations.
    pub const ROW_BYTES: usize = size_of::<T>() + size_of::<T>() / 16 + 14;

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    #[inline]
    fn page_of(&self, hash: u32) -> usize {
        let mask = self.pages.len().next_power_of_two() - 1;
        let page = hash as usize & mask;
        // A page that does not exist yet has not been split off, so its rows are still in the lower half.
        if page < self.pages.len() { page } else { hash as usize & (mask >> 1) }
    }

    #[inline]
    pub fn get(&self, hash: u64, is_it: impl Fn(&T) -> bool) -> Option<&T> {
        let page = &self.pages[self.page_of(hash as u32)];
        Some(&page.rows[page.position(hash as u32, is_it)?])
    }

    /// Loads into the processor's cache what inserts with these hashes will read. Each step is done for all
    /// hashes before the next one, so that the cache misses overlap.
    pub fn prefetch(&self, hashes: &[u64]) {
        let pages = || hashes.iter().map(|hash| (&self.pages[self.page_of(*hash as u32)], *hash as u32));
        black_box(pages().map(|(page, _)| page.rows.len() + page.index.len()).sum::<usize>());
        black_box(
            pages().filter(|(page, hash)| page.index.iter_hash(spread(*hash)).next().is_some()).count(),
        );
        black_box(pages().fold(0, |seen, (page, _)| seen ^ page.hashes.last().unwrap_or(&0)));
    }

    /// The rows with this hash, and maybe others. Their order differs between machines.
    pub fn candidates(&self, hash: u64) -> impl Iterator<Item = &T> {
        let page = &self.pages[self.page_of(hash as u32)];
        page.index.iter_hash(spread(hash as u32)).map(|at| &page.rows[*at as usize])
    }

    #[inline]
    pub fn get_mut(&mut self, hash: u64, is_it: impl Fn(&T) -> bool) -> Option<&mut T> {
        let page = self.page_of(hash as u32);
        let at = self.pages[page].position(hash as u32, is_it)?;
        Some(&mut Arc::make_mut(&mut self.pages[page]).rows[at])
    }

    /// Adds a row, which must not be in the table yet.
    #[inline]
    pub fn insert(&mut self, hash: u64, row: T) {
        self.len += 1;
        if self.pages.len() < pages_for(self.len) {
            self.pages.push(Arc::default());
            // The new page takes its rows from the one page whose number differs in the highest bit.
            let divided = self.pages.len() - 1 - self.pages.len().next_power_of_two() / 2;
            let old = std::mem::take(&mut self.pages[divided]);
            self.put_back(old);
        }
        self.push(hash as u32, row);
    }

    #[inline]
    fn push(&mut self, hash: u32, row: T) {
        let page = self.page_of(hash);
        Arc::make_mut(&mut self.pages[page]).push(hash, row);
    }

    /// Moves the rows of a page that was taken out into the pages to which they belong now.
    fn put_back(&mut self, page: Arc<Page<T>>) {
        let Page { rows, hashes, .. } = Arc::unwrap_or_clone(page);
        hashes.into_iter().zip(rows).for_each(|(hash, row)| self.push(hash, row));
    }

    #[inline]
    pub fn remove(&mut self, hash: u64, is_it: impl Fn(&T) -> bool) -> Option<T> {
        let page = self.page_of(hash as u32);
        let at = self.pages[page].position(hash as u32, is_it)?;
        self.len -= 1;
        Some(Arc::make_mut(&mut self.pages[page]).remove(at))
    }

    /// Does one slice of a pass that removes rows. It visits the pages before `end`, last first, until it has
    /// looked at about `budget` bytes. `keeps` returns whether a row stays, and the size that the row had.
    ///
    /// Returns the `end` for the next slice. A pass begins with `usize::MAX` and is over at zero. It may miss
    /// rows if pages are added between its slices.
    pub fn retain_some(
        &mut self,
        end: usize,
        budget: usize,
        mut keeps: impl FnMut(&mut T) -> (bool, usize),
    ) -> usize {
        let mut end = end.min(self.pages.len());
        let mut looked_at = 0;
        while end > 0 && looked_at < budget {
            end -= 1;
            let page = Arc::make_mut(&mut self.pages[end]);
            let before = page.rows.len();
            page.retain(|row| {
                let (is_kept, bytes) = keeps(row);
                looked_at += bytes;
                is_kept
            });
            self.len -= before - page.rows.len();
            looked_at += Self::ROW_BYTES;
            // A table that has become far too large gives up the pages that the pass has visited.
            while self.pages.len() > end.max(1) && self.pages.len() > 8 * pages_for(self.len) {
                let last = self.pages.pop().expect("there are several");
                looked_at += (last.rows.len() + 1) * Self::ROW_BYTES;
                self.put_back(last);
            }
        }
        end
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&mut T) -> bool) {
        self.retain_some(usize::MAX, usize::MAX, |row| (keeps(row), 0));
    }

    pub fn pages_len(&self) -> usize {
        self.pages.len()
    }

    /// The rows of one page. `None` beyond the last page.
    pub fn page(&self, number: usize) -> Option<&[T]> {
        Some(&self.pages.get(number)?.rows)
    }

    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.pages.iter().flat_map(|page| &page.rows)
    }

    /// Encodes the rows with `write`, one piece for each page. A page is released as soon as it is encoded,
    /// so the table of which this one is a clone need not copy it any more.
    pub fn into_pieces(self, write: impl Fn(&mut Vec<u8>, &T)) -> impl Iterator<Item = Vec<u8>> {
        self.pages.into_iter().map(move |page| {
            let mut piece = Vec::new();
            page.rows.iter().for_each(|row| write(&mut piece, row));
            piece
        })
    }
}
