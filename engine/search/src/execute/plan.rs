//! From a query's tree to a matcher: which lists to go through, the shortest first, and what is cheaper to look up.

use std::cell::Cell;
use std::collections::BTreeSet;

use super::document_set::DocumentSet;
use super::every::{Every, Test};
use super::matcher::{List, Matcher, PLACES_STEPS, SCANNED_TERMS_MAX};
use super::matches::{Distances, Request};
use super::score::Scoring;
use super::statistics::{Counts, Unit};
use super::word::{Wanted, WordMatcher};
use crate::error::{Result, SearchError};
use crate::index::{FieldValues, Index, PlacedWord, Tag, Weights, key_of};
use crate::meter::Meter;
use crate::postings::{BLOCK, Cursor, END, Postings, put_varint};
use crate::query::{Expander, Nearest, Node, Pattern, Range, Tree, Wanted as WantedVectors};
use crate::schema::FieldKind;
use crate::text::{Sound, tokens};
use crate::vectors::elements_of;

/// What the configuration limits.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// A pattern stands for at most so many words.
    pub expansions_max: usize,
    /// Shorter prefixes find nothing.
    pub prefix_min: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { expansions_max: usize::MAX, prefix_min: 2 }
    }
}

/// More documents are put in order by a set.
const SORTED_MAX: usize = 512;
/// The work of preparing one part of a query.
const PART_STEPS: usize = 200;

pub struct Planner<'i, 'r> {
    pub index: &'i Index,
    pub meter: &'i Meter<'i>,
    pub request: &'r Request,
    pub scoring: Scoring,
    pub counts: Counts<'r>,
    pub distances: Distances,
    /// A pattern stands for more words than the limit.
    pub has_cut_pattern: Cell<bool>,
}

impl<'i> Planner<'i, '_> {
    /// `fields`: the text fields in which words count, one bit each.
    pub fn plan(&mut self, tree: &Tree, fields: u128) -> Result<Matcher<'i>> {
        self.meter.spend(PART_STEPS);
        // After the timeout no document is visited, so an incomplete plan shows no wrong one.
        if self.meter.has_timed_out() {
            return Ok(Matcher::Nothing);
        }
        let fields =
            if tree.fields.is_empty() { fields } else { fields & self.index.text_fields_of(&tree.fields) };
        let weight = tree.attributes.weight;
        let matcher = match &tree.node {
            Node::Empty => Matcher::Nothing,
            Node::All => Matcher::all(self.index),
            Node::Word(word) => {
                let (has_stems, has_synonyms) =
                    (word.expander.includes(Expander::Stems), word.expander.includes(Expander::Synonyms));
                let mut any = vec![self.word(&word.text, has_stems, fields, weight)];
                for synonym in self.index.synonyms.of(&word.text).filter(|_| has_synonyms) {
                    any.push(self.synonym(synonym, fields, weight));
                }
                any.extend(word.sound.map(|sound| self.sounding(sound, fields, weight)));
                if !word.parts.is_empty() {
                    any.push(self.joined(vec![self.phrase(&word.parts, fields)], Vec::new(), weight, None));
                }
                return Ok(if any.len() == 1 { any.remove(0) } else { Matcher::any(any, self.meter) });
            }
            Node::EmptyText => self.empty_texts(fields),
            Node::Pattern(pattern @ Pattern::Fuzzy(..)) if pattern.fits(b"") => {
                Matcher::any(vec![self.pattern(pattern, fields), self.empty_texts(fields)], self.meter)
            }
            Node::Pattern(pattern) => self.pattern(pattern, fields),
            Node::Phrase(words) => self.phrase(words, fields),
            Node::Tags { field, any_of, .. } => self.tags(field, any_of),
            Node::Numbers { .. } | Node::Near { .. } => match self.test(&tree.node) {
                Some(test) => self.list_of(&test),
                None => Matcher::Nothing,
            },
            Node::Shape { field, relation, shape, .. } => match self.index.definition.field(field) {
                Some(field) => match &self.index.fields[field].values {
                    FieldValues::Shape(shapes) => self.list(shapes.find(*relation, shape, self.meter)),
                    _ => Matcher::Nothing,
                },
                None => Matcher::Nothing,
            },
            Node::VectorRange(range) => self.vector_range(range)?,
            Node::Missing(field) => match self.index.definition.field(field) {
                Some(field) => self.documents_on(&self.index.fields[field].missing),
                None => Matcher::Nothing,
            },
            Node::And(parts) => return self.every(parts, tree, fields),
            Node::Or(parts) => Matcher::any(
                parts.iter().map(|part| self.alternative(part, fields)).collect::<Result<_>>()?,
                self.meter,
            ),
            Node::Not(part) => Matcher::not(self.index, self.meter, self.plan(part, fields)?),
            Node::Optional(part) => Matcher::optional(self.index, self.plan(part, fields)?),
        };
        if weight == 1.0 {
            return Ok(matcher);
        }
        Ok(self.joined(vec![matcher], Vec::new(), weight, None))
    }

    /// A range of vectors gives its distance only to the documents that fit the whole alternative.
    fn alternative(&mut self, tree: &Tree, fields: u128) -> Result<Matcher<'i>> {
        let known = self.distances.names().count();
        let mut matcher = self.plan(tree, fields)?;
        if self.distances.names().count() == known || tree.parts().is_empty() {
            return Ok(matcher);
        }
        let (mut documents, mut scores, mut terms, mut own) =
            (Vec::new(), Vec::new(), BTreeSet::new(), Vec::new());
        while matcher.document() != END {
            let document = matcher.document();
            self.meter.spend(5);
            documents.push(document);
            scores.push(matcher.score(document, &self.scoring) as f32);
            matcher.terms(document, &mut own);
            terms.extend(own.drain(..));
            matcher.seek(document + 1);
        }
        self.distances.restrict(known, &documents);
        Ok(Matcher::List(List {
            index: self.index,
            documents,
            scores,
            at: 0,
            terms: terms.into_iter().collect(),
        }))
    }

    fn word(&self, text: &[u8], is_expanded: bool, fields: u128, weight: f64) -> Matcher<'i> {
        let wanted = Wanted { text, is_expanded, language: self.request.language, fields };
        Matcher::Word(
            Box::new(WordMatcher::new(self.index, self.meter, &wanted, &self.scoring, self.counts)),
            weight,
        )
    }

    /// One of several words is found as their phrase.
    fn synonym(&self, text: &[u8], fields: u128, weight: f64) -> Matcher<'i> {
        let word = self.word(text, false, fields, weight);
        let words: Vec<_> =
            tokens(text, self.request.language).map(|token| token.word.into_owned()).collect();
        if words.len() < 2 {
            return word;
        }
        Matcher::any(
            vec![word, self.joined(vec![self.phrase(&words, fields)], Vec::new(), weight, None)],
            self.meter,
        )
    }

    fn empty_texts(&self, fields: u128) -> Matcher<'i> {
        let all = self.index.definition.fields.iter().zip(&self.index.fields);
        let wanted = all.filter(
            |(field, _)| matches!(&field.kind, FieldKind::Text(text) if fields & 1 << text.number != 0),
        );
        // For scores the empty text is a word.
        let documents = self.meter.each(1, wanted.flat_map(|(_, values)| values.empty.iter()));
        let mut found: Vec<_> = documents.map(|(document, _)| (document, 1.0)).collect();
        let having = self.counts.having(Unit::EmptyText, &fields.to_le_bytes(), found.len());
        self.rate(self.scoring.rarity(having), &mut found);
        Matcher::List(self.summed(found, Vec::new(), fields))
    }

    fn every(&mut self, parts: &[Tree], tree: &Tree, fields: u128) -> Result<Matcher<'i>> {
        let attributes = &tree.attributes;
        let slop = attributes.slop.or(self.request.slop);
        let in_order = attributes.in_order.unwrap_or(self.request.in_order);
        let nearness = match (slop, in_order) {
            (None, false) => None,
            (slop, in_order) => Some((slop.unwrap_or(usize::MAX / 2), in_order)),
        };
        // Parentheses matter only to the distance of words.
        let joins_groups = nearness.is_none() && !self.scoring.divides_by_distance();
        let (mut matchers, mut tests, mut waiting) =
            (Vec::new(), Vec::new(), parts.iter().rev().collect::<Vec<_>>());
        while let Some(part) = waiting.pop() {
            if let (Node::And(inner), true) = (&part.node, joins_groups && part.is_plain()) {
                waiting.extend(inner.iter().rev());
                continue;
            }
            match self.test(&part.node).filter(|_| part.attributes.weight == 1.0) {
                Some(test) => tests.push(test),
                None => matchers.push(self.plan(part, fields)?),
            }
        }
        // A range without shorter lists beside it is one itself.
        tests.sort_by_key(|test| test.numbers.estimate(test.from, test.to));
        let shortest = matchers.iter().map(Matcher::estimate).min();
        if let Some(test) = tests.first() {
            let len = test.numbers.estimate(test.from, test.to);
            if shortest.is_none_or(|shortest| len < shortest) {
                matchers.push(self.list_of(&tests.remove(0)));
            }
        }
        Ok(self.joined(matchers, tests, attributes.weight, nearness))
    }

    pub fn joined(
        &self,
        parts: Vec<Matcher<'i>>,
        tests: Vec<Test<'i>>,
        weight: f64,
        nearness: Option<(usize, bool)>,
    ) -> Matcher<'i> {
        Matcher::Every(Box::new(Every::new((self.index, self.meter), parts, tests, weight, nearness)))
    }

    /// The words that a pattern stands for.
    fn pattern(&self, pattern: &Pattern, fields: u128) -> Matcher<'i> {
        let dictionary = &self.index.dictionary;
        let text_of = |term: &u32| &*dictionary.term(*term).text;
        let terms = match pattern {
            Pattern::Exact(word) => dictionary.find(word).into_iter().collect(),
            Pattern::Prefix(prefix) => self.fitting(pattern, dictionary.with_prefix(prefix), text_of),
            Pattern::Fuzzy(word) => self.fitting(pattern, dictionary.maybe_near(word), text_of),
            _ => self.fitting(pattern, dictionary.iter(), text_of),
        };
        let mut found: Vec<(u32, f32)> = Vec::new();
        for term in self.meter.each(10, &terms).take_while(|_| !self.meter.has_timed_out()) {
            let (postings, start) = (&dictionary.term(*term).postings, found.len());
            self.append_frequencies(postings, fields, &mut found);
            let having = self.counts.having(Unit::Word, text_of(term), postings.len());
            self.rate(self.scoring.rarity(having), &mut found[start..]);
        }
        Matcher::List(self.summed(found, terms, fields))
    }

    /// The first words or tags that fit a pattern.
    fn fitting<T>(
        &self,
        pattern: &Pattern,
        all: impl Iterator<Item = T>,
        text_of: impl Fn(&T) -> &'i [u8],
    ) -> Vec<T> {
        let limits = &self.request.limits;
        if let Pattern::Prefix(text) | Pattern::Suffix(text) | Pattern::Infix(text) = pattern
            && text.len() < limits.prefix_min
        {
            return Vec::new();
        }
        let is_paid = |item: &T| {
            self.meter.spend(pattern.steps(text_of(item)));
            !self.meter.has_timed_out()
        };
        let mut fitting = all.take_while(is_paid).filter(|item| pattern.fits(text_of(item)));
        let first: Vec<T> = fitting.by_ref().take(limits.expansions_max).collect();
        if first.len() == limits.expansions_max && fitting.next().is_some() {
            self.has_cut_pattern.set(true);
        }
        first
    }

    /// The words with a sound. For scores they are one word.
    fn sounding(&self, sound: Sound, fields: u128, weight: f64) -> Matcher<'i> {
        let (dictionary, fields) = (&self.index.dictionary, fields & self.index.phonetic_fields());
        let terms: Vec<u32> = self.meter.each(20, dictionary.with_sound(sound)).collect();
        let mut found = Vec::new();
        terms
            .iter()
            .for_each(|term| self.append_frequencies(&dictionary.term(*term).postings, fields, &mut found));
        let mut list = self.summed(found, terms, fields);
        let name = format!("{sound:?} {fields}");
        let rarity =
            self.scoring.rarity(self.counts.having(Unit::Sound, name.as_bytes(), list.documents.len()));
        for (document, value) in self.meter.each(2, &list.documents).zip(&mut list.scores) {
            let weights = self.index.documents.weights(*document);
            *value = (weight * self.scoring.of_word(rarity, f64::from(*value), weights)) as f32;
        }
        Matcher::List(list)
    }

    /// Appends the documents that have a word in these fields, and how often they have it.
    fn append_frequencies(&self, postings: &Postings, fields: u128, found: &mut Vec<(u32, f32)>) {
        let (mut cursor, patterns) = (Cursor::new(postings), &*self.index.patterns);
        while cursor.document() != END {
            let documents = cursor.ahead();
            for (place, document) in documents.iter().enumerate() {
                let pattern = patterns.get(cursor.code_ahead(place));
                if pattern.fields & fields != 0 {
                    found.push((*document, pattern.frequency));
                }
            }
            self.meter.spend(documents.len());
            cursor.pass(documents.len());
        }
    }

    /// Replaces the frequencies of a word by what they add to scores.
    fn rate(&self, rarity: f64, found: &mut [(u32, f32)]) {
        let (mut documents, mut weights) = ([0; BLOCK], [Weights::default(); BLOCK]);
        for block in found.chunks_mut(BLOCK) {
            self.meter.spend(block.len());
            documents.iter_mut().zip(&*block).for_each(|(place, (document, _))| *place = *document);
            self.index.documents.gather_weights(&documents[..block.len()], &mut weights);
            for ((_, value), weights) in block.iter_mut().zip(&weights) {
                *value = self.scoring.of_word(rarity, f64::from(*value), weights) as f32;
            }
        }
    }

    /// Each document once, with the sum of its values as its score.
    fn summed(&self, found: Vec<(u32, f32)>, mut terms: Vec<u32>, fields: u128) -> List<'i> {
        if terms.len() > SCANNED_TERMS_MAX {
            self.meter.sort(&mut terms, &Ord::cmp);
        }
        let all = self.meter.each(1, &found).map(|(document, _)| *document);
        let set = DocumentSet::of(self.index.documents.end(), all);
        let (documents, place_of) = set.in_order(self.meter);
        let mut scores = vec![0.0; documents.len()];
        self.meter.each(1, found).for_each(|(document, score)| scores[place_of(document)] += score);
        let terms = terms.into_iter().map(|term| (term, fields)).collect();
        List { index: self.index, documents, scores, at: 0, terms }
    }

    fn phrase(&self, words: &[Vec<u8>], fields: u128) -> Matcher<'i> {
        if let [word] = words {
            return self.word(word, false, fields, 1.0);
        }
        let terms: Option<Vec<u32>> =
            self.meter.each(20, words).map(|word| self.index.dictionary.find(word)).collect();
        let Some(terms) = terms.filter(|terms| !terms.is_empty()) else { return Matcher::Nothing };
        let with_all_words = || {
            let words = self.meter.each(PART_STEPS, words).take_while(|_| !self.meter.has_timed_out());
            let parts: Vec<_> = words.map(|word| self.word(word, false, fields, 1.0)).collect();
            if parts.is_empty() { Matcher::Nothing } else { self.joined(parts, Vec::new(), 1.0, None) }
        };
        // Most documents with the words do not have them side by side: their bytes tell faster than their places.
        let mut phrase = Vec::new();
        terms.iter().for_each(|term| put_varint(&mut phrase, u64::from(*term)));
        let finder = memchr::memmem::Finder::new(&phrase);
        let has_phrase = |document: &u32| {
            let words = self.index.documents.words(*document);
            self.meter.spend(6 + words.len() / 64);
            finder.find(words).is_some() && self.has_words_in_order(*document, &terms, fields)
        };
        let (mut all, mut documents, mut candidates) = (with_all_words(), Vec::new(), Vec::new());
        while all.document() != END {
            candidates.clear();
            while candidates.len() < BLOCK / 2
                && let Some(last) = all.block_ahead().last()
            {
                candidates.extend_from_slice(all.block_ahead());
                all.seek(last + 1);
            }
            self.index.documents.prefetch_words(&candidates);
            documents.extend(candidates.iter().copied().filter(has_phrase));
        }
        let mut scores = Vec::new();
        if self.request.needs_scores && !documents.is_empty() {
            let mut all = with_all_words();
            for document in &documents {
                all.seek(*document);
                scores.push(all.score(*document, &self.scoring) as f32);
            }
        }
        let mut terms: Vec<_> = terms.into_iter().map(|term| (term, fields)).collect();
        terms.sort_unstable();
        Matcher::List(List { index: self.index, documents, scores, at: 0, terms })
    }

    fn has_words_in_order(&self, document: u32, terms: &[u32], fields: u128) -> bool {
        self.meter.spend(PLACES_STEPS);
        let words = self.index.placed_words(document);
        let fits = |(word, term): (&PlacedWord, &u32)| word.term == *term && fields & 1 << word.field != 0;
        let begins_phrase = |window: &[PlacedWord]| {
            let count = window.iter().zip(terms).take_while(|pair| fits(*pair)).count();
            self.meter.spend(count / 4);
            count == terms.len() && (window[count - 1].position - window[0].position) as usize == count - 1
        };
        words.windows(terms.len()).take_while(|_| !self.meter.has_timed_out()).any(begins_phrase)
    }

    fn tags(&self, field: &[u8], any_of: &[Pattern]) -> Matcher<'i> {
        let Some(number) = self.index.definition.field(field) else { return Matcher::Nothing };
        let field = &self.index.fields[number];
        let mut lists: Vec<&'i Postings> = Vec::new();
        if let FieldValues::Tag(tags) = &field.values {
            let text_of = |tag: &&'i Tag| -> &'i [u8] { &tag.text };
            for pattern in self.meter.each(20, any_of).take_while(|_| !self.meter.has_timed_out()) {
                let found = match pattern {
                    Pattern::Exact(text) => tags.find(text).into_iter().collect(),
                    Pattern::Prefix(prefix) => self.fitting(pattern, tags.with_prefix(prefix), text_of),
                    _ => self.fitting(pattern, tags.iter(), text_of),
                };
                lists.extend(found.into_iter().map(|tag| &tag.postings));
            }
        }
        match lists[..] {
            [] => Matcher::Nothing,
            [list] => self.documents_on(list),
            _ => {
                let lists = self.meter.each(20, lists).take_while(|_| !self.meter.has_timed_out());
                let all = lists.flat_map(Postings::iter).map(|(document, _)| document);
                self.list(self.meter.each(1, all).collect())
            }
        }
    }

    fn documents_on(&self, list: &'i Postings) -> Matcher<'i> {
        Matcher::Tag(Box::new(Cursor::new(list)), self.index, list.len())
    }

    /// Documents in any order, some of them perhaps several times.
    pub fn list(&self, mut documents: Vec<u32>) -> Matcher<'i> {
        if documents.len() <= SORTED_MAX {
            documents.sort_unstable();
            documents.dedup();
        } else {
            documents =
                DocumentSet::of(self.index.documents.end(), documents.into_iter()).in_order(self.meter).0;
        }
        Matcher::List(List { index: self.index, documents, scores: Vec::new(), at: 0, terms: Vec::new() })
    }

    /// What a range asks of a document. `None` if the field has no numbers, or no number is in the range.
    fn test(&self, node: &Node) -> Option<Test<'i>> {
        let numbers_of = |name: &[u8], is_geo: bool| {
            let field = self.index.definition.field(name)?;
            // A field without an index has its numbers only for sorting.
            let is_indexed = !self.index.definition.fields[field].is_unindexed;
            let has_places = matches!(self.index.definition.fields[field].kind, FieldKind::Geo);
            match &self.index.fields[field].values {
                FieldValues::Numbers(numbers) if is_indexed && has_places == is_geo => Some(numbers),
                _ => None,
            }
        };
        match node {
            Node::Numbers { field, range } if !range.is_empty() => {
                let Range { from, to, excludes_from, excludes_to } = *range;
                Some(Test {
                    numbers: numbers_of(field, false)?,
                    from: key_of(from) + u64::from(excludes_from),
                    to: key_of(to) - u64::from(excludes_to),
                    circle: None,
                })
            }
            Node::Near { field, place, radius, unit } => {
                let radius_m = radius * crate::geo::unit_m(unit)?;
                let belt = place.belt(radius_m);
                let numbers = numbers_of(field, true)?;
                Some(Test { numbers, from: *belt.start(), to: *belt.end(), circle: Some((*place, radius_m)) })
            }
            _ => None,
        }
    }

    fn list_of(&self, test: &Test<'i>) -> Matcher<'i> {
        let entries = self.meter.each(test.steps(), test.numbers.range(test.from, test.to));
        let accepted = entries.filter(|(key, _)| test.circle.is_none() || test.accepts_key(*key));
        self.list(accepted.map(|(_, document)| document).collect())
    }

    fn vector_range(&mut self, range: &Nearest) -> Result<Matcher<'i>> {
        let WantedVectors::Radius(radius) = range.wanted else { return Ok(Matcher::Nothing) };
        let Some((vectors, elements)) = query_vector(self.index, range)? else { return Ok(Matcher::Nothing) };
        let found = vectors.within(&elements, radius, self.meter);
        let documents = found.iter().map(|neighbour| neighbour.document).collect();
        if let Some(name) = &range.distance_name {
            self.distances.add(name, &found, self.meter);
        }
        Ok(self.list(documents))
    }
}

/// The vectors of a field, and what to compare them with. `None` if there are none.
pub fn query_vector<'i>(
    index: &'i Index,
    nearest: &Nearest,
) -> Result<Option<(&'i crate::vectors::Vectors, Vec<f64>)>> {
    let Some(field) = index.definition.field(&nearest.field) else { return Ok(None) };
    let FieldValues::Vector(vectors) = &index.fields[field].values else { return Ok(None) };
    let options = &vectors.options;
    let Some(elements) = elements_of(&nearest.vector, options.element, options.dimension) else {
        let expected = options.dimension * options.element.bytes();
        return Err(SearchError::new(format!(
            "Error parsing vector similarity query: query vector blob size ({}) does not match index's expected size \
             ({expected}).",
            nearest.vector.len()
        )));
    };
    Ok(Some((vectors, elements)))
}
