//! EXPLAINSCORE: how a document's score comes about, as the tree of formulas that RediSearch prints.

use super::matcher::Matcher;
use super::score::{Scorer, Scoring};
use crate::index::Weights;
use crate::view::IndexView;

/// The lines of a tree, each with its depth and before those below it.
pub type Explanation = Vec<(u16, String)>;

pub(super) struct Explainer<'e> {
    view: &'e IndexView<'e>,
    scoring: &'e Scoring,
    document: u32,
    weights: Weights,
    /// The scorer's name in the formulas.
    name: &'static str,
    /// What TFIDF divides by at the end. The parts are shown before that.
    norm: f64,
    lines: Explanation,
}

impl<'e> Explainer<'e> {
    /// `matcher` is at the document.
    pub fn explain(
        view: &'e IndexView<'e>,
        matcher: &Matcher<'_>,
        scoring: &'e Scoring,
        document: u32,
    ) -> Explanation {
        let weights = *view.index.documents.weights(document);
        let (name, norm) = match scoring.scorer {
            Scorer::Tfidf => ("TFIDF", weights.frequency_max.max(1.0)),
            Scorer::TfidfDocNorm => ("TFIDF", weights.length.max(1.0)),
            Scorer::DisMax => ("DISMAX", 1.0),
            Scorer::DocScore => return vec![(0, format!("Document's score is {:.2}", weights.score))],
            Scorer::Hamming => return vec![(0, "The payloads are compared bit by bit".to_owned())],
            _ => ("BM25", 1.0),
        };
        let mut all =
            Explainer { view, scoring, document, weights, name, norm: f64::from(norm), lines: Vec::new() };
        let (sum, own) = (all.score(matcher), weights.score);
        let mut head = format!("Final {name} : words {name} {sum:.2} * document score {own:.2}");
        if name == "TFIDF" {
            head += &format!(" / norm {norm}");
        }
        if scoring.divides_by_distance() {
            head += &format!(" / slop {}", matcher.distance(view.index, view.meter, document));
        }
        all.lines.extend((scoring.scorer != Scorer::DisMax).then_some((0, head)));
        all.part(matcher, all.lines.len() as u16);
        all.lines
    }

    fn score(&self, matcher: &Matcher<'_>) -> f64 {
        matcher.score(self.document, self.scoring) * self.norm
    }

    fn part(&mut self, matcher: &Matcher<'_>, depth: u16) {
        self.view.meter.spend(100);
        let (weight, parts) = match matcher {
            Matcher::Every(every) => (every.weight, &every.parts),
            Matcher::Any { parts, .. } => (1.0, parts),
            Matcher::Optional { part, .. } if part.document() == self.document => {
                return self.part(part, depth);
            }
            Matcher::Word(word, weight) => {
                let terms: Vec<_> = word.current_terms().collect();
                if terms.len() > 1 {
                    self.group(1.0, self.score(matcher), depth);
                }
                let depth = depth + u16::from(terms.len() > 1);
                return terms.into_iter().for_each(|term| self.term(term, *weight, depth));
            }
            _ => return self.other(matcher, depth),
        };
        self.group(weight, if weight > 0.0 { self.score(matcher) / weight } else { 0.0 }, depth);
        let mut parts: Vec<_> = parts.iter().filter(|part| part.document() == self.document).collect();
        parts.sort_by_key(|part| !matches!(part, Matcher::Every(_)));
        for part in parts.into_iter().take_while(|_| !self.view.meter.has_timed_out()) {
            self.part(part, depth + 1);
        }
    }

    fn group(&mut self, weight: f64, sum: f64, depth: u16) {
        let line = match self.name {
            "TFIDF" => format!("(Weight {weight:.2} * total children TFIDF {sum:.2})"),
            "DISMAX" => format!("{:.2} = Weight {weight:.2} * children DISMAX {sum:.2}", weight * sum),
            _ => format!("(Weight {weight:.2} * children BM25 {sum:.2})"),
        };
        self.lines.push((depth, line));
    }

    fn term(&mut self, (text, frequency, rarity): (&[u8], f64, f64), weight: f64, depth: u16) {
        let score = weight * self.scoring.of_word(rarity, frequency, &self.weights) * self.norm;
        let average = self.scoring.average_length;
        let line = match self.scoring.scorer {
            Scorer::Tfidf | Scorer::TfidfDocNorm => {
                format!("(TFIDF {score:.2} = Weight {weight:.2} * TF {frequency} * IDF {rarity:.2})")
            }
            Scorer::DisMax => format!("DISMAX {score:.2} = Weight {weight:.2} * Frequency {frequency}"),
            Scorer::Bm25 => format!(
                "({score:.2} = Weight {weight:.2} * IDF {rarity:.2} * F {frequency} / (F {frequency} + k1 1.2 * (1 - b 0.5 + b 0.5 \
                 * Average Len {average:.2})))"
            ),
            _ => format!(
                "{}: ({score:.2} = Weight {weight:.2} * IDF {rarity:.2} * (F {frequency:.2} * (k1 1.2 + 1)) / (F {frequency:.2} + k1 \
                 1.2 * (1 - b 0.75 + b 0.75 * Doc Len {} / Average Doc Len {average:.2})))",
                String::from_utf8_lossy(text),
                self.weights.length,
            ),
        };
        self.lines.push((depth, line));
    }

    /// A part that is no single word.
    fn other(&mut self, matcher: &Matcher<'_>, depth: u16) {
        let (name, score) = (self.name, self.score(matcher));
        let line = match matcher {
            Matcher::List(list) if !list.terms.is_empty() => {
                format!("({name} {score:.2} = the words of a phrase or a pattern)")
            }
            Matcher::All { .. } if name == "BM25" => return self.term((b"*", 1.0, 1.0), 1.0, depth),
            _ => format!("({name} {score:.2} = Weight 1.00 * Frequency {})", u8::from(score > 0.0)),
        };
        self.lines.push((depth, line));
    }
}
