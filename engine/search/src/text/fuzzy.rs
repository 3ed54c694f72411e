//! Fuzzy words: a Levenshtein automaton that compares words, and that skips those of a sorted list which cannot be near.
//!
//! The letters of a word are its characters, or its bytes if it is not UTF-8. A state of the automaton is a row of the table of
//! edit distances. Only the cells near the table's diagonal can be small enough, so a row has a fixed size.

use std::sync::Arc;

/// The work of comparing two words.
pub const DISTANCE_STEPS: usize = 20;

/// FT.SPELLCHECK allows the largest distance.
const DISTANCE_MAX: usize = 4;

/// A word, which stands for all words that differ from it in few letters.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FuzzyWord {
    text: Box<[u8]>,
    letters: Box<[char]>,
    distance_max: u8,
    is_ascii: bool,
}

/// The part of a word that has to be near to the fuzzy one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Extent {
    Whole,
    AnyBeginning,
}

/// The distances between the letters that were read and the beginnings of the fuzzy word.
#[derive(Clone, Copy)]
struct Row {
    read: usize,
    /// The cell at `distance_max` is for the beginning of equal length. A cell above `distance_max` only means "too far".
    cells: [u8; 2 * DISTANCE_MAX + 2],
}

/// The place at which a word stops being near, whatever follows.
struct DeadEnd {
    /// How many letters precede the one that is too much.
    letters: usize,
    /// The next larger letter that could stand there.
    next_letter: Option<char>,
}

impl FuzzyWord {
    /// `distance_max` is at most four.
    pub fn new(text: &[u8], distance_max: usize) -> FuzzyWord {
        assert!(distance_max <= DISTANCE_MAX, "commands refuse larger distances");
        let letters = match std::str::from_utf8(text) {
            Ok(text) => text.chars().collect(),
            Err(_) => bytes_as_letters(text).collect(),
        };
        FuzzyWord { text: text.into(), letters, distance_max: distance_max as u8, is_ascii: text.is_ascii() }
    }

    pub fn text(&self) -> &[u8] {
        &self.text
    }

    /// In how many letters a word differs from this one, if they are few enough.
    pub fn distance(&self, word: &[u8]) -> Option<usize> {
        match (!word.is_ascii()).then(|| std::str::from_utf8(word)) {
            Some(Ok(text)) => self.distance_of_letters(text.chars()),
            _ => self.distance_of_letters(bytes_as_letters(word)),
        }
    }

    /// The words that may be near, in order; the caller compares them. `blocks` has all words in the order of their bytes, and no
    /// block is empty. After each word that it yields, the walk skips all those that fail for the same reason.
    pub fn candidates<'w, T>(
        &self,
        extent: Extent,
        mut blocks: &'w [Arc<Vec<T>>],
        text_of: impl Fn(&'w T) -> &'w [u8],
    ) -> impl Iterator<Item = &'w T> {
        let (mut block, mut bound): (&[T], _) = (&[], Vec::new());
        std::iter::from_fn(move || {
            let is_skipped = |item: &'w T| !bound.is_empty() && *text_of(item) < *bound;
            block = skip_while(block, is_skipped);
            if block.is_empty() {
                let (first, rest) =
                    skip_while(blocks, |block| block.last().is_none_or(is_skipped)).split_first()?;
                (block, blocks) = (skip_while(first, is_skipped), rest);
            }
            let item = block.split_off_first()?;
            self.find_bound(extent, text_of(item), &mut bound);
            Some(item)
        })
    }

    /// Sets `bound` so that no word between this one and the bound is near. It is empty if the next word may be.
    fn find_bound(&self, extent: Extent, word: &[u8], bound: &mut Vec<u8>) {
        bound.clear();
        let Some(end) = self.dead_end(extent, bytes_as_letters(word)) else { return };
        let next_byte = end.next_letter.and_then(|letter| u8::try_from(letter).ok());
        bound.extend_from_slice(&word[..end.letters]);
        bound.push(next_byte.unwrap_or(u8::MAX));
        if self.is_ascii && word[..=end.letters].is_ascii() {
            return;
        }
        // That bound holds for the words that are not UTF-8. The others have one of their own, and the lower one holds for all.
        let text = word.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        let Some(end) = self.dead_end(extent, text.chars()) else { return bound.clear() };
        let start = &word[..text.chars().take(end.letters).map(char::len_utf8).sum()];
        let mut buffer = [0; 4];
        let next =
            end.next_letter.map_or(&[u8::MAX][..], |letter| letter.encode_utf8(&mut buffer).as_bytes());
        if start.iter().chain(next).lt(bound.iter()) {
            bound.clear();
            bound.extend(start.iter().chain(next));
        }
    }

    fn distance_of_letters(&self, mut letters: impl Iterator<Item = char>) -> Option<usize> {
        let last = letters.try_fold(self.first_row(), |row, letter| self.next_row(&row, letter))?;
        self.distance_in(&last)
    }

    /// `None` if these letters begin a near word.
    fn dead_end(&self, extent: Extent, letters: impl Iterator<Item = char>) -> Option<DeadEnd> {
        let mut row = self.first_row();
        for letter in letters {
            if extent == Extent::AnyBeginning && self.distance_in(&row).is_some() {
                break;
            }
            let Some(next) = self.next_row(&row, letter) else {
                // No edit is left, so only a letter that continues one of the near beginnings can follow.
                let near = self.band().filter(|cell| row.cells[*cell] <= self.distance_max);
                let allowed = near.filter_map(|cell| self.letter_behind(&row, cell));
                let next_letter = allowed.filter(|allowed| *allowed > letter).min();
                return Some(DeadEnd { letters: row.read, next_letter });
            };
            row = next;
        }
        None
    }

    /// The cells of a row that are in use.
    #[inline]
    fn band(&self) -> std::ops::Range<usize> {
        0..2 * usize::from(self.distance_max).min(DISTANCE_MAX) + 1
    }

    #[inline]
    fn first_row(&self) -> Row {
        let too_far = self.distance_max + 1;
        let cells = std::array::from_fn(|cell| (cell as u8).wrapping_sub(self.distance_max).min(too_far));
        Row { read: 0, cells }
    }

    /// `None` if no beginning is near any more.
    #[inline]
    fn next_row(&self, row: &Row, letter: char) -> Option<Row> {
        let too_far = self.distance_max + 1;
        let (mut cells, mut left, mut least) = (row.cells, too_far, too_far);
        for cell in self.band() {
            let changed = row.cells[cell] + u8::from(self.letter_behind(row, cell) != Some(letter));
            left = changed.min(row.cells[cell + 1].min(left) + 1).min(too_far);
            cells[cell] = left;
            least = least.min(left);
        }
        (least < too_far).then_some(Row { read: row.read + 1, cells })
    }

    /// The letter of the fuzzy word that follows the beginning of a cell.
    #[inline]
    fn letter_behind(&self, row: &Row, cell: usize) -> Option<char> {
        self.letters.get((row.read + cell).wrapping_sub(self.distance_max.into())).copied()
    }

    /// The distance between the letters that were read and the whole fuzzy word, if it is small enough.
    #[inline]
    fn distance_in(&self, row: &Row) -> Option<usize> {
        let cell = (self.letters.len() + usize::from(self.distance_max)).checked_sub(row.read)?;
        row.cells
            .get(cell)
            .filter(|distance| **distance <= self.distance_max)
            .map(|distance| usize::from(*distance))
    }
}

#[inline]
fn bytes_as_letters(word: &[u8]) -> impl Iterator<Item = char> {
    word.iter().map(|byte| char::from(*byte))
}

/// The items behind those that are skipped, which come first. Most skips are short, so the search doubles its stride (galloping).
fn skip_while<'w, T>(mut items: &'w [T], is_skipped: impl Fn(&'w T) -> bool) -> &'w [T] {
    let mut stride = 1;
    while items.get(stride - 1).is_some_and(&is_skipped) {
        items = &items[stride..];
        stride *= 2;
    }
    while stride > 1 {
        stride /= 2;
        if items.get(stride - 1).is_some_and(&is_skipped) {
            items = &items[stride..];
        }
    }
    items
}
