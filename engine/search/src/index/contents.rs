//! Everything that an index knows, as text: two indexes that know the same give the same lines, whatever numbers their
//! documents and words have.

use std::fmt::Write as _;

use super::{FieldValues, Index, number_of};
use crate::postings::Postings;

impl Index {
    pub fn contents(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let key = |document: u32| String::from_utf8_lossy(self.documents.key(document)).into_owned();
        let keys = |postings: &Postings| {
            let mut keys: Vec<String> = postings.iter().map(|(document, _)| key(document)).collect();
            keys.sort();
            keys.join(" ")
        };
        for term in self.dictionary.iter() {
            let term = self.dictionary.term(term);
            let mut found: Vec<String> = term
                .postings
                .iter()
                .map(|(document, code)| format!("{}{:?}", key(document), self.patterns.get(code).counts))
                .collect();
            found.sort();
            let stem = self.dictionary.stem(term.stem);
            let (word, stem_text) =
                (String::from_utf8_lossy(&term.text), String::from_utf8_lossy(&stem.text));
            lines.push(format!(
                "word {word} of {stem_text} ({} inflected; foreign {}): {}",
                stem.documents,
                stem.foreign.as_deref().map(keys).unwrap_or_default(),
                found.join(" ")
            ));
        }
        for (field, index) in self.definition.fields.iter().zip(&self.fields) {
            let name = String::from_utf8_lossy(&field.name);
            lines.push(format!("{name}: missing {}; empty {}", keys(&index.missing), keys(&index.empty)));
            if let FieldValues::Tag(tags) = &index.values {
                for tag in tags.iter() {
                    lines.push(format!(
                        "{name} {}: {}",
                        String::from_utf8_lossy(&tag.text),
                        keys(&tag.postings)
                    ));
                }
            }
        }
        let mut documents: Vec<String> = (0..self.documents.end())
            .filter(|document| self.documents.is_live(*document))
            .map(|document| format!("{}: {}", key(document), self.described(document)))
            .collect();
        documents.sort();
        lines.extend(documents);
        let average = self.documents.average_length();
        lines.push(format!("{} documents of {average:.6} words", self.documents.len()));
        lines
    }

    fn described(&self, document: u32) -> String {
        let mut text = format!("{:?}", self.documents.weights(document));
        for word in self.placed_words(document) {
            let term = self.dictionary.term(word.term);
            let _ = write!(text, " {}@{}", String::from_utf8_lossy(&term.text), word.field);
        }
        for index in &self.fields {
            match &index.values {
                FieldValues::Numbers(numbers) => {
                    let values = numbers.values.get(document);
                    let ordered =
                        |key: &u64| numbers.range(*key, *key).filter(|entry| entry.1 == document).count();
                    let numbers: Vec<(f64, usize)> =
                        values.iter().map(|key| (number_of(*key), ordered(key))).collect();
                    let _ = write!(text, " {numbers:?}");
                }
                FieldValues::Vector(vectors) => {
                    let _ = write!(text, " {:?}", vectors.of(document));
                }
                FieldValues::Shape(shapes) => {
                    let _ = write!(text, " {:?}", shapes.get(document));
                }
                FieldValues::Text | FieldValues::Tag(_) => {}
            }
            if let Some(sorted) = &index.sorted {
                let _ = write!(text, " {:?}", sorted.get(document).map(String::from_utf8_lossy));
            }
        }
        text
    }
}
