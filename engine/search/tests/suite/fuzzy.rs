//! Fuzzy words against the whole table of edit distances, also for words that are not UTF-8.

use std::collections::BTreeSet;
use std::sync::Arc;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_search::text::{Extent, FuzzyWord};

/// Letters of each length, the bytes of `é` as two letters, and bytes that are not UTF-8.
const PIECES: [&[u8]; 12] = [
    b"a",
    b"b",
    b"c",
    "é".as_bytes(),
    "я".as_bytes(),
    "ю".as_bytes(),
    "語".as_bytes(),
    "Ã©".as_bytes(),
    b"\xe9",
    b"\xc3",
    b"\xa9",
    b"\xff",
];

fn letters(word: &[u8]) -> Vec<char> {
    match std::str::from_utf8(word) {
        Ok(text) => text.chars().collect(),
        Err(_) => word.iter().map(|byte| char::from(*byte)).collect(),
    }
}

fn edits(one: &[u8], other: &[u8]) -> usize {
    let other = letters(other);
    let mut row: Vec<usize> = (0..=other.len()).collect();
    for letter in letters(one) {
        let mut next = vec![row[0] + 1];
        for (at, other) in other.iter().enumerate() {
            next.push((row[at] + usize::from(letter != *other)).min(row[at + 1] + 1).min(next[at] + 1));
        }
        row = next;
    }
    row[other.len()]
}

fn word(random: &mut ChaCha8Rng, pieces: &[&[u8]]) -> Vec<u8> {
    let len = random.next_u32() % 7;
    (0..len).flat_map(|_| pieces[random.next_u32() as usize % pieces.len()]).copied().collect()
}

fn blocks(words: &BTreeSet<Vec<u8>>, len: usize) -> Vec<Arc<Vec<Vec<u8>>>> {
    Vec::from_iter(words.iter().cloned()).chunks(len).map(|block| Arc::new(block.to_vec())).collect()
}

#[test]
fn distances_are_the_fewest_edits_and_a_walk_skips_no_near_word() {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    for round in 0..60 {
        let pieces = &PIECES[..[3, 8, 12][round % 3]];
        let words: BTreeSet<Vec<u8>> = (0..150).map(|_| word(&mut random, pieces)).collect();
        let (blocks, sought) = (blocks(&words, 1 + round % 20), word(&mut random, pieces));
        let with_distances = words.iter().map(|word| {
            let of_beginnings = (0..=word.len()).map(|end| edits(&word[..end], &sought)).min();
            (word, edits(word, &sought), of_beginnings.expect("there is an empty one"))
        });
        let with_distances: Vec<_> = with_distances.collect();
        for most in 0..=4 {
            let fuzzy = FuzzyWord::new(&sought, most);
            let [whole, begun] = [Extent::Whole, Extent::AnyBeginning]
                .map(|extent| Vec::from_iter(fuzzy.candidates(extent, &blocks, |word| word)));
            assert!(whole.is_sorted_by(|one, other| one < other));
            for (word, distance, of_beginning) in &with_distances {
                let case = || format!("{word:?} and {sought:?} within {most}");
                assert_eq!(fuzzy.distance(word), (*distance <= most).then_some(*distance), "{}", case());
                assert!(*distance > most || whole.binary_search(word).is_ok(), "{}", case());
                assert!(*of_beginning > most || begun.binary_search(word).is_ok(), "{}", case());
            }
        }
    }
}

#[test]
fn a_walk_visits_few_words_of_a_large_vocabulary() {
    for first in ['a', 'а'] {
        let letter = |number: usize| (first..).nth(number % 26).expect("the alphabet has it");
        let word = |number: usize| String::from_iter([number, number / 26, number / 676, 7].map(letter));
        let blocks = blocks(&(0..17_576).map(|number| word(number).into_bytes()).collect(), 256);
        let fuzzy = FuzzyWord::new(word(9000).as_bytes(), 1);
        let visited = fuzzy.candidates(Extent::Whole, &blocks, |word| word).count();
        assert!(visited < 400, "{visited} words from {first} on");
    }
}
