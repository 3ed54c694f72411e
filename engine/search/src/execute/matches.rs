//! The documents that fit a query, in batches or one after the other.

use std::cell::RefCell;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::document_set::DocumentSet;
use super::explanation::{Explainer, Explanation};
use super::matcher::{Matcher, PLACES_STEPS};
use super::plan::{Limits, Planner, query_vector};
use super::score::{Scorer, Scoring, hamming};
use super::statistics::{Counts, Statistics};
use crate::error::{Result, SearchError};
use crate::index::Weights;
use crate::meter::Meter;
use crate::postings::{BLOCK, END};
use crate::query::{Nearest, Node, Query, Wanted};
use crate::text::Language;
use crate::vectors::Neighbour;
use crate::view::IndexView;

/// How a query is to be answered.
#[derive(Clone)]
pub struct Request {
    pub language: Language,
    pub scorer: Scorer,
    pub tanh_factor: f64,
    /// What HAMMING compares the payloads of documents with.
    pub payload: Vec<u8>,
    /// Otherwise all scores are zero.
    pub needs_scores: bool,
    pub limits: Limits,
    /// How near the words of the query have to be, and whether in their order.
    pub slop: Option<usize>,
    pub in_order: bool,
    /// The text fields that are searched. `None` for all.
    pub in_fields: Option<Vec<Vec<u8>>>,
    /// The only documents that count.
    pub in_keys: Option<Vec<Vec<u8>>>,
    /// The statistics of all shards, if the index has only the documents of one.
    pub statistics: Option<Arc<Statistics>>,
}

impl Request {
    /// Whether a document's score for this query depends on the other documents.
    pub fn needs_statistics(&self, query: &Query) -> bool {
        let rates_all = query.root.node == Node::All && query.nearest.is_none();
        self.needs_scores
            && !matches!(self.scorer, Scorer::DisMax | Scorer::DocScore | Scorer::Hamming)
            && (rates_all || query.root.has_text())
    }

    pub fn new(language: Language, scorer: Scorer, limits: Limits) -> Request {
        let (slop, in_fields, in_keys) = (None, None, None);
        let (tanh_factor, payload) = (4.0, Vec::new());
        Request {
            language,
            scorer,
            tanh_factor,
            payload,
            needs_scores: true,
            statistics: None,
            limits,
            slop,
            in_order: false,
            in_fields,
            in_keys,
        }
    }
}

/// Why a result may lack documents.
#[derive(Clone, Copy, Default, Debug, Serialize, Deserialize)]
pub struct Warnings {
    pub has_timed_out: bool,
    /// A pattern stands for more words than were searched for.
    pub has_cut_pattern: bool,
}

impl Warnings {
    pub fn add(&mut self, other: Warnings) {
        self.has_timed_out |= other.has_timed_out;
        self.has_cut_pattern |= other.has_cut_pattern;
    }

    pub fn texts(self) -> Vec<&'static str> {
        let all = [
            (self.has_timed_out, "Timeout limit was reached"),
            (self.has_cut_pattern, "Max prefix expansions limit was reached"),
        ];
        all.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
    }
}

/// Distances of vectors, by the names that the query gives them.
#[derive(Default, Debug)]
pub struct Distances(Vec<(Vec<u8>, Vec<Neighbour>)>);

impl Distances {
    pub(super) fn add(&mut self, name: &[u8], found: &[Neighbour], meter: &Meter<'_>) {
        let mut by_document = found.to_vec();
        meter.sort(&mut by_document, &|one, other| one.document.cmp(&other.document));
        self.0.push((name.to_vec(), by_document));
    }

    /// Keeps only these ordered documents, for all names but the first `skipped`.
    pub(super) fn restrict(&mut self, skipped: usize, documents: &[u32]) {
        for (_, found) in &mut self.0[skipped..] {
            found.retain(|one| documents.binary_search(&one.document).is_ok());
        }
    }

    pub fn names(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().map(|(name, _)| name.as_slice())
    }

    pub fn get(&self, name: &[u8], document: u32) -> Option<f64> {
        let (_, found) = self.0.iter().find(|(known, _)| known == name)?;
        let place = found.binary_search_by_key(&document, |neighbour| neighbour.document).ok()?;
        Some(found[place].distance)
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Match {
    pub document: u32,
    pub score: f64,
    /// From the vector of a KNN query; otherwise zero.
    pub distance: f64,
}

/// Some documents that fit, with their scores and distances side by side.
pub struct Batch {
    len: usize,
    documents: [u32; BLOCK],
    scores: [f64; BLOCK],
    distances: [f64; BLOCK],
    /// Room for what scores are made of.
    weights: [Weights; BLOCK],
}

impl Batch {
    fn new() -> Box<Batch> {
        let (zeros, weights) = ([0.0; BLOCK], [Weights::default(); BLOCK]);
        Box::new(Batch { len: 0, documents: [0; BLOCK], scores: zeros, distances: zeros, weights })
    }

    pub fn documents(&self) -> &[u32] {
        &self.documents[..self.len]
    }

    pub fn scores(&self) -> &[f64] {
        &self.scores[..self.len]
    }

    #[inline]
    pub fn get(&self, at: usize) -> Match {
        Match { document: self.documents[at], score: self.scores[at], distance: self.distances[at] }
    }

    fn push(&mut self, found: Match) {
        let at = self.len;
        (self.documents[at], self.scores[at], self.distances[at]) =
            (found.document, found.score, found.distance);
        self.len += 1;
    }
}

/// All documents that fit, in the order of their numbers, or the nearest first.
pub struct Matches<'v> {
    view: IndexView<'v>,
    matcher: Matcher<'v>,
    /// What a KNN query has found.
    nearest: Option<std::vec::IntoIter<Match>>,
    scoring: Scoring,
    needs_scores: bool,
    batch: Box<Batch>,
    /// How many documents of the batch the caller has.
    taken: usize,
    pub distances: Distances,
    pub warnings: Warnings,
    /// The payload of the query, if the scorer is HAMMING.
    payload: Option<Vec<u8>>,
    /// All scores are divided by it.
    pub score_divisor: Option<f64>,
}

impl<'v> IndexView<'v> {
    pub fn matches(&self, query: &Query, request: &Request) -> Result<Matches<'v>> {
        let mut matches = self.matches_of_tree(query, request)?;
        let Some(nearest) = &query.nearest else { return Ok(matches) };
        let is_filtered = query.root.node != Node::All || request.in_keys.is_some() || self.filter.is_some();
        matches.needs_scores = false;
        let accepted = is_filtered
            .then(|| DocumentSet::of(self.index.documents.end(), matches.by_ref().map(|one| one.document)));
        let neighbours = self.nearest(nearest, accepted.as_ref())?;
        if let Some(name) = &nearest.distance_name {
            matches.distances.add(name, &neighbours, self.meter);
            // Replies have it before the distances of ranges.
            matches.distances.0.rotate_right(1);
        }
        let unrated = |Neighbour { document, distance }| Match { document, score: 0.0, distance };
        let mut found: Vec<Match> = neighbours.into_iter().map(unrated).collect();
        if request.needs_scores && query.root.has_words() {
            let documents = found.iter().map(|one| one.document).collect();
            self.matches_of_tree(query, request)?
                .visit(documents, |at, place, document| found[place].score = at.score(document));
        }
        matches.nearest = Some(found.into_iter());
        matches.warnings.has_timed_out |= self.meter.has_timed_out();
        Ok(matches)
    }

    /// Fails if the time is up before the patterns are expanded. That is no partial result, since no document was looked at.
    pub fn matches_in_time(&self, query: &Query, request: &Request) -> Result<Matches<'v>> {
        let matches = self.matches(query, request)?;
        match self.meter.has_timed_out() && query.nearest.is_none() && query.root.has_patterns() {
            true => Err(SearchError::timeout()),
            false => Ok(matches),
        }
    }

    /// Says of each document how its score comes about.
    pub fn explain_scores(
        &self,
        query: &Query,
        request: &Request,
        documents: Vec<u32>,
    ) -> Result<Vec<Explanation>> {
        let mut all = vec![Vec::new(); documents.len()];
        self.matches_of_tree(query, request)?.visit(documents, |at, place, document| {
            all[place] = Explainer::explain(self, &at.matcher, &at.scoring, document);
        });
        Ok(all)
    }

    /// What this index adds to the statistics of a query.
    pub fn statistics(&self, query: &Query, request: &Request) -> Result<Statistics> {
        let noted = RefCell::new(Statistics::of(self.index));
        self.planned(query, request, Counts::Noting(&noted))?;
        Ok(noted.into_inner())
    }

    /// What the query finds without its KNN.
    fn matches_of_tree(&self, query: &Query, request: &Request) -> Result<Matches<'v>> {
        self.planned(query, request, request.statistics.as_deref().map_or(Counts::Own, Counts::OfAllShards))
    }

    fn planned<'r>(&self, query: &Query, request: &'r Request, counts: Counts<'r>) -> Result<Matches<'v>> {
        let (index, meter) = (self.index, self.meter);
        let scoring = Scoring::new(request, index);
        let (distances, has_cut_pattern) = Default::default();
        let mut planner = Planner { index, meter, request, scoring, counts, distances, has_cut_pattern };
        let fields = request.in_fields.as_ref().map_or(u128::MAX, |names| index.text_fields_of(names));
        let mut matcher = planner.plan(&query.root, fields)?;
        if let Some(keys) = &request.in_keys {
            let documents = meter.each(20, keys).filter_map(|key| index.documents.find(key)).collect();
            matcher = planner.joined(vec![matcher, planner.list(documents)], Vec::new(), 1.0, None);
        }
        let (needs_scores, distances) = (request.needs_scores, planner.distances);
        Ok(Matches {
            view: *self,
            matcher,
            nearest: None,
            scoring,
            needs_scores,
            batch: Batch::new(),
            taken: 0,
            distances,
            warnings: Warnings { has_timed_out: false, has_cut_pattern: planner.has_cut_pattern.get() },
            payload: (request.scorer == Scorer::Hamming && needs_scores).then(|| request.payload.clone()),
            score_divisor: None,
        })
    }

    fn nearest(&self, nearest: &Nearest, accepted: Option<&DocumentSet>) -> Result<Vec<Neighbour>> {
        let (Some((vectors, elements)), Wanted::Count(count)) =
            (query_vector(self.index, nearest)?, nearest.wanted)
        else {
            return Ok(Vec::new());
        };
        let kept = nearest.kept.unwrap_or(vectors.options.kept);
        let Some(accepted) = accepted else {
            return Ok(vectors.nearest(&elements, count, kept, None, self.meter));
        };
        let is_exact = nearest.is_exact.unwrap_or_else(|| vectors.should_compare_all(accepted.len()));
        if is_exact {
            return Ok(vectors.nearest_among(&elements, count, &accepted.in_order(self.meter).0, self.meter));
        }
        let accepts = |document| {
            self.meter.spend(1);
            accepted.contains(document)
        };
        Ok(vectors.nearest(&elements, count, kept, Some(&accepts), self.meter))
    }
}

impl Iterator for Matches<'_> {
    type Item = Match;

    #[inline]
    fn next(&mut self) -> Option<Match> {
        // What the caller does with each document counts, too.
        if self.view.meter.has_timed_out() && self.nearest.is_none() {
            self.taken = self.batch.len;
        }
        if self.taken == self.batch.len {
            self.next_batch()?;
            self.taken = 0;
        }
        self.taken += 1;
        Some(self.batch.get(self.taken - 1))
    }
}

impl Matches<'_> {
    /// How many documents are left. They are skipped.
    pub fn count_rest(&mut self) -> usize {
        self.needs_scores = false;
        self.batch.len - self.taken
            + std::iter::from_fn(|| self.next_batch().map(|batch| batch.len)).sum::<usize>()
    }

    /// The next documents, at least one. It is not to be mixed with [`Matches::next`].
    pub fn next_batch(&mut self) -> Option<&Batch> {
        (self.batch.len, self.taken) = (0, 0);
        if let Some(nearest) = &mut self.nearest {
            nearest.take(BLOCK).for_each(|found| self.batch.push(found));
        }
        while self.batch.len == 0 && self.nearest.is_none() {
            self.warnings.has_timed_out = self.view.meter.has_timed_out();
            if self.warnings.has_timed_out || self.matcher.document() == END {
                break;
            }
            self.fill();
            if self.view.filter.is_some() {
                for at in 0..std::mem::take(&mut self.batch.len) {
                    let found = self.batch.get(at);
                    if self.view.counts(found.document) {
                        self.batch.push(found);
                    }
                }
            }
        }
        if self.payload.is_some() || self.score_divisor.is_some() {
            self.rescore();
        }
        self.taken = self.batch.len;
        (self.batch.len > 0).then_some(&self.batch)
    }

    #[cold]
    fn rescore(&mut self) {
        let (view, batch) = (&self.view, &mut *self.batch);
        for (document, score) in batch.documents[..batch.len].iter().zip(&mut batch.scores) {
            if let Some(payload) = &self.payload {
                let own = view
                    .stored(*document)
                    .and_then(|stored| view.read(&stored).payload(&view.index.definition));
                *score = own.map_or(0.0, |own| hamming(&own, payload));
            }
            *score /= self.score_divisor.unwrap_or(1.0);
        }
    }

    fn fill(&mut self) {
        let (documents, batch) = (&self.view.index.documents, &mut *self.batch);
        let is_taken_at_once = match &self.matcher {
            Matcher::All { .. } => true,
            Matcher::Every(_) if self.needs_scores => false,
            matcher => matcher.has_blocks(),
        };
        if !is_taken_at_once {
            return self.fill_one_by_one();
        }
        batch.len = match &self.matcher {
            Matcher::All { document, .. } => documents.live_from(*document, &mut batch.documents),
            matcher => {
                let ahead = matcher.block_ahead();
                batch.documents[..ahead.len()].copy_from_slice(ahead);
                ahead.len()
            }
        };
        let (found, scores) = (&batch.documents[..batch.len], &mut batch.scores[..batch.len]);
        self.view.meter.spend(if self.needs_scores { 2 + 3 * found.len() / 2 } else { 2 + found.len() / 8 });
        if self.needs_scores {
            documents.gather_weights(found, &mut batch.weights);
            self.matcher.score_ahead(&self.scoring, &batch.weights, scores);
            for (score, weights) in scores.iter_mut().zip(&batch.weights) {
                *score = self.scoring.total(*score, 1, weights);
            }
        }
        self.matcher.seek(found[found.len() - 1] + 1);
    }

    fn fill_one_by_one(&mut self) {
        let mut fetched_end = if self.needs_scores { 0 } else { END };
        while self.batch.len < BLOCK && self.matcher.document() != END && !self.view.meter.has_timed_out() {
            let document = self.matcher.document();
            if document >= fetched_end {
                fetched_end = self.matcher.prefetch_weights(self.view.index, &mut self.batch.weights);
            }
            self.view.meter.spend(1);
            let score = if self.needs_scores { self.score(document) } else { 0.0 };
            self.batch.push(Match { document, score, distance: 0.0 });
            self.matcher.seek(document + 1);
        }
    }

    /// Stops at each of these documents that fits. `visit` gets its place among them, too.
    fn visit(mut self, documents: Vec<u32>, mut visit: impl FnMut(&Self, usize, u32)) {
        let mut in_order: Vec<(u32, usize)> = documents.into_iter().zip(0..).collect();
        self.view.meter.sort(&mut in_order, &Ord::cmp);
        for (document, place) in self.view.meter.each(PLACES_STEPS, in_order) {
            self.matcher.seek(document);
            if self.matcher.document() == document {
                visit(&self, place, document);
            }
        }
    }

    #[inline]
    fn score(&self, document: u32) -> f64 {
        let index = self.view.index;
        let (distance, steps) = match self.scoring.divides_by_distance() {
            true => (self.matcher.distance(index, self.view.meter, document), PLACES_STEPS),
            false => (1, 2),
        };
        self.view.meter.spend(steps);
        self.scoring.total(
            self.matcher.score(document, &self.scoring),
            distance,
            index.documents.weights(document),
        )
    }
}
