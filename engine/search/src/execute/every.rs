//! The documents that fit all parts of a query.

use super::matcher::{Matcher, PLACES_STEPS, places};
use super::proximity::are_near;
use crate::geo::Place;
use crate::index::{Cell, Index, Numbers};
use crate::meter::Meter;
use crate::postings::{BLOCK, END};

/// A list is searched, and not gone through, if it is so many times as long as the shortest.
const SEARCHED_RATIO: usize = 16;

pub struct Every<'i> {
    pub index: &'i Index,
    pub meter: &'i Meter<'i>,
    /// The rarest first. All are at the current document.
    pub parts: Vec<Matcher<'i>>,
    /// What is looked up for the documents of the first part.
    pub tests: Vec<Test<'i>>,
    pub document: u32,
    pub weight: f64,
    /// How near the words have to be, and whether in their order. `order` has the parts as the query has them.
    nearness: Option<(usize, bool)>,
    order: Vec<usize>,
    /// Documents that the first parts have at hand, and that pass the tests.
    candidates: Vec<u32>,
    at: usize,
    /// How many parts the candidates fit, and the document before which there are no other candidates.
    sifted_parts: usize,
    sifted_end: u32,
}

/// Whether a document's number or place is in a range.
pub struct Test<'i> {
    pub numbers: &'i Numbers,
    pub from: u64,
    pub to: u64,
    /// For places: the middle, and how far they may be, in metres.
    pub circle: Option<(Place, f64)>,
}

impl Test<'_> {
    pub fn accepts_key(&self, key: u64) -> bool {
        let is_in_circle =
            |(middle, radius): &(Place, f64)| Place::of_key(key).distance_m(*middle) <= *radius;
        (self.from..=self.to).contains(&key) && self.circle.as_ref().is_none_or(is_in_circle)
    }

    /// The work for one document.
    pub fn steps(&self) -> usize {
        if self.circle.is_some() { 10 } else { 1 }
    }

    /// Keeps the accepted ones of at most a block of documents.
    fn retain(&self, documents: &mut Vec<u32>) {
        let (values, mut keys, mut kept) = (&self.numbers.values, [0; BLOCK], 0);
        values.gather(documents, &mut keys);
        for at in 0..documents.len() {
            let (document, key) = (documents[at], keys[at]);
            let is_accepted = match key == u64::MANY || self.circle.is_some() {
                true => values.get(document).iter().any(|key| self.accepts_key(*key)),
                // No branch, since the processor cannot guess it.
                false => (self.from <= key) & (key <= self.to) & (key != u64::NONE),
            };
            documents[kept] = document;
            kept += usize::from(is_accepted);
        }
        documents.truncate(kept);
    }
}

impl<'i> Every<'i> {
    /// There is at least one part.
    pub fn new(
        (index, meter): (&'i Index, &'i Meter<'i>),
        parts: Vec<Matcher<'i>>,
        tests: Vec<Test<'i>>,
        weight: f64,
        nearness: Option<(usize, bool)>,
    ) -> Every<'i> {
        let mut numbered: Vec<(usize, Matcher<'i>)> = parts.into_iter().enumerate().collect();
        numbered.sort_by_cached_key(|(_, part)| part.estimate());
        let mut order = vec![0; numbered.len()];
        numbered.iter().enumerate().for_each(|(place, (number, _))| order[*number] = place);
        let parts: Vec<Matcher<'i>> = numbered.into_iter().map(|(_, part)| part).collect();
        let are_alike = matches!(&parts[..], [one, other, ..]
            if one.has_blocks() && other.has_blocks() && other.estimate() / SEARCHED_RATIO <= one.estimate());
        let mut every = Every {
            index,
            meter,
            parts,
            tests,
            document: 0,
            weight,
            nearness,
            order,
            candidates: Vec::new(),
            at: 0,
            sifted_parts: 1 + usize::from(are_alike),
            sifted_end: 0,
        };
        every.seek(0);
        every
    }

    /// Whether all candidates fit.
    pub fn has_blocks(&self) -> bool {
        self.sifted_parts == self.parts.len() && self.nearness.is_none()
    }

    /// The current document and some that follow.
    #[inline]
    pub fn ahead(&self) -> &[u32] {
        match self.has_blocks() {
            _ if self.document == END => &[],
            true => &self.candidates[self.at..],
            false => std::slice::from_ref(&self.document),
        }
    }

    pub fn seek(&mut self, mut target: u32) {
        'candidates: loop {
            target = self.candidate_from(target);
            if target == END {
                break;
            }
            self.meter.spend(2 * self.parts.len());
            for part in &mut self.parts {
                part.seek(target);
                let reached = part.document();
                if reached != target {
                    target = reached;
                    continue 'candidates;
                }
            }
            if self.is_near(target) {
                break;
            }
            target += 1;
        }
        self.document = target;
    }

    fn candidate_from(&mut self, target: u32) -> u32 {
        self.at += super::count_before(&self.candidates[self.at..], target);
        while self.at == self.candidates.len() {
            // After the timeout no document is visited, so that an early end shows no wrong one.
            if target.max(self.sifted_end) == END || self.meter.has_timed_out() {
                return END;
            }
            self.sift(target.max(self.sifted_end));
        }
        self.candidates[self.at]
    }

    /// Takes the next candidates from what the first parts have at hand.
    fn sift(&mut self, mut target: u32) {
        let parts = &mut self.parts[..self.sifted_parts];
        for part in parts.iter_mut() {
            part.seek(target);
            target = part.document();
        }
        parts[0].seek(target);
        self.candidates.clear();
        self.at = 0;
        let [one, other] = [&parts[0], &parts[parts.len() - 1]].map(Matcher::block_ahead);
        let (Some(one_last), Some(other_last)) = (one.last(), other.last()) else {
            self.sifted_end = END;
            return;
        };
        self.sifted_end = one_last.min(other_last) + 1;
        match parts.len() {
            1 => self.candidates.extend_from_slice(one),
            _ => intersect(one, other, &mut self.candidates),
        }
        self.meter.spend(4 + (one.len() + other.len()) / 3);
        for test in &self.tests {
            self.meter.spend(test.steps() * self.candidates.len());
            test.retain(&mut self.candidates);
        }
    }

    fn is_near(&self, document: u32) -> bool {
        match self.nearness {
            None => true,
            Some((slop, in_order)) => {
                self.meter.spend(PLACES_STEPS);
                let places = places(self.index, self.meter, document, self.parts_in_order());
                !self.meter.has_timed_out()
                    && (places.len() < 2 || are_near(&places, slop, in_order, self.meter))
            }
        }
    }

    /// As the query has them.
    pub fn parts_in_order(&self) -> impl Iterator<Item = &Matcher<'i>> {
        self.order.iter().map(|part| &self.parts[*part])
    }
}

/// Appends the documents that two ordered lists have in common. It compares four with four, which the processor does at once.
fn intersect(mut one: &[u32], mut other: &[u32], common: &mut Vec<u32>) {
    while let (Some(ones), Some(others)) = (one.first_chunk::<4>(), other.first_chunk::<4>()) {
        let mut equals = [0_u32; 4];
        for other in others {
            for at in 0..4 {
                equals[at] |= u32::from(ones[at] == *other);
            }
        }
        if equals[0] | equals[1] | equals[2] | equals[3] != 0 {
            common.extend(ones.iter().zip(&equals).filter(|(_, equal)| **equal != 0).map(|(one, _)| *one));
        }
        one = &one[4 * usize::from(ones[3] <= others[3])..];
        other = &other[4 * usize::from(others[3] <= ones[3])..];
    }
    let (few, many) = if one.len() < other.len() { (one, other) } else { (other, one) };
    common.extend(few.iter().filter(|document| many.binary_search(document).is_ok()));
}
