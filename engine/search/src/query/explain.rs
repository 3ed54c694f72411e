//! A query's tree as FT.EXPLAIN prints it.

use std::fmt::Write as _;

use super::nearest::Wanted;
use super::{Attributes, Expander, Nearest, Node, Pattern, Query, Range, Tree, Word};
use crate::index::Index;
use crate::shapes::Relation;
use crate::text::Language;

struct Printer<'a> {
    index: &'a Index,
    language: Language,
    text: String,
    depth: usize,
}

impl Query {
    pub fn explain(&self, index: &Index, language: Language) -> String {
        let mut printer = Printer { index, language, text: String::new(), depth: 0 };
        match &self.nearest {
            None => printer.tree(&self.root, ""),
            Some(nearest) if self.root.node == Node::All => {
                printer.line(&format!("VECTOR {{{}}}", nearest.described()));
            }
            Some(nearest) => {
                printer.line("VECTOR {");
                printer.depth += 1;
                printer.tree(&self.root, "");
                printer.depth -= 1;
                printer.line(&format!("}} => {{{}}}", nearest.described()));
            }
        }
        printer.text
    }
}

impl Printer<'_> {
    fn line(&mut self, line: &str) {
        let _ = writeln!(self.text, "{:1$}{line}", "", 2 * self.depth);
    }

    fn group(&mut self, head: &str, end: &str, print: impl FnOnce(&mut Self)) {
        self.line(head);
        self.depth += 1;
        print(self);
        self.depth -= 1;
        self.line(&format!("}}{end}"));
    }

    /// `fields` are those of the group that the tree is a part of.
    fn tree(&mut self, tree: &Tree, fields: &str) {
        let own = || {
            let known = |name: &Vec<u8>| match self.index.definition.field(name) {
                Some(_) => String::from_utf8_lossy(name).into_owned(),
                None => "NULL".to_owned(),
            };
            format!("@{}:", tree.fields.iter().map(known).collect::<Vec<_>>().join("|"))
        };
        let fields = &if tree.fields.is_empty() { fields.to_owned() } else { own() };
        let end = &tree.attributes.described();
        let parts =
            |printer: &mut Self, parts: &[Tree]| parts.iter().for_each(|part| printer.tree(part, fields));
        match &tree.node {
            Node::Empty => self.line("<empty>"),
            Node::All => self.line("<WILDCARD>"),
            Node::EmptyText => self.line(&format!("{fields}\"\"")),
            Node::Word(word) => self.word(word, fields, tree.attributes.weight),
            Node::Pattern(pattern) => self.line(&format!("{fields}{}{end}", pattern.described())),
            Node::Phrase(words) => self.group(&format!("{fields}EXACT {{"), end, |printer| {
                for word in words {
                    printer.line(&format!("{fields}{}", String::from_utf8_lossy(word)));
                }
            }),
            Node::Tags { field, any_of, escapes_blanks, word_lists } => {
                let blank = if *escapes_blanks { "\\ " } else { " " };
                self.group(&format!("TAG:@{} {{", String::from_utf8_lossy(field)), end, |printer| {
                    for (place, tag) in any_of.iter().map(Pattern::described).enumerate() {
                        match word_lists.binary_search(&place) {
                            Ok(_) => printer.group("INTERSECT {", "", |printer| {
                                tag.split(' ').for_each(|word| {
                                    printer.line(if word.is_empty() { "\"\"" } else { word })
                                })
                            }),
                            Err(_) => printer.line(&tag.replace(' ', blank)),
                        }
                    }
                });
            }
            Node::Numbers { field, range } => self.line(&(range.described(field) + end)),
            Node::Near { field, place, radius, unit } => self.line(&format!(
                "GEO {}:{{{:.6},{:.6} --> {radius:.6} {}}}{end}",
                String::from_utf8_lossy(field),
                place.longitude,
                place.latitude,
                String::from_utf8_lossy(unit)
            )),
            Node::Shape { relation, text, .. } => {
                let number = match relation {
                    Relation::Contains => 1,
                    Relation::Within => 2,
                    Relation::Disjoint => 3,
                    Relation::Intersects => 4,
                };
                self.line(&format!("GEOSHAPE{{{number} {}}}{end}", String::from_utf8_lossy(text)));
            }
            Node::VectorRange(range) => self.line(&format!("VECTOR {{{}}}", range.described())),
            Node::Missing(field) => {
                self.line(&format!("ISMISSING{{{}}}{end}", String::from_utf8_lossy(field)))
            }
            Node::And(all) => {
                self.group(&format!("{fields}INTERSECT {{"), end, |printer| parts(printer, all))
            }
            Node::Or(any) => self.group(&format!("{fields}UNION {{"), end, |printer| parts(printer, any)),
            Node::Not(part) => {
                self.group(&format!("{fields}NOT{{"), end, |printer| printer.tree(part, fields))
            }
            Node::Optional(part) => {
                self.group(&format!("{fields}OPTIONAL{{"), end, |printer| printer.tree(part, fields));
            }
        }
    }

    fn word(&mut self, word: &Word, fields: &str, weight: f64) {
        let mut text = String::from_utf8_lossy(&word.text).into_owned();
        if weight != 1.0 {
            let _ = write!(text, " => {{$weight: {weight};}}");
        }
        if word.expander == Expander::None {
            return self.line(&format!("{fields}{text}"));
        }
        let stem = self.index.stem(&word.text, self.language);
        let stem_text = String::from_utf8_lossy(&stem).into_owned();
        self.group(&format!("{fields}UNION {{"), "", |printer| {
            printer.line(&format!("{fields}{text}"));
            let has_synonyms = word.expander.includes(Expander::Synonyms);
            for (group, _) in printer
                .index
                .synonyms
                .groups()
                .filter(|(_, words)| has_synonyms && words.contains(&word.text))
            {
                printer.line(&format!("{fields}~{}(expanded)", String::from_utf8_lossy(group)));
            }
            if let Some(sound) = word.sound {
                printer.line(&format!("{fields}<{}(expanded)", sound.code()));
            }
            if !word.expander.includes(Expander::Stems) {
                return;
            }
            printer.line(&format!("{fields}+{stem_text}(expanded)"));
            if stem != word.text {
                printer.line(&format!("{fields}{stem_text}(expanded)"));
            }
        });
    }
}

impl Attributes {
    fn described(&self) -> String {
        if *self == (Attributes { phonetic: self.phonetic, ..Attributes::default() }) {
            return String::new();
        }
        let mut text = " => {".to_owned();
        if self.weight != 1.0 {
            let _ = write!(text, " $weight: {};", self.weight);
        }
        if let Some(slop) = self.slop {
            let _ = write!(text, " $slop: {slop};");
        }
        if self.slop.is_some() || self.in_order.is_some() {
            let _ = write!(text, " $inorder: {};", self.in_order.unwrap_or(false));
        }
        text + " }"
    }
}

impl Pattern {
    fn described(&self) -> String {
        let text = |text: &[u8]| String::from_utf8_lossy(text).into_owned();
        match self {
            Pattern::Exact(tag) if tag.is_empty() => "\"\"".to_owned(),
            Pattern::Exact(tag) => text(tag),
            Pattern::Prefix(prefix) => format!("PREFIX{{{}*}}", text(prefix)),
            Pattern::Suffix(suffix) => format!("SUFFIX{{*{}}}", text(suffix)),
            Pattern::Infix(infix) => format!("INFIX{{*{}*}}", text(infix)),
            Pattern::Wildcard(pattern) => format!("WILDCARD{{{}}}", text(&crate::text::unescape(pattern))),
            Pattern::Fuzzy(word) => format!("FUZZY{{{}}}", text(word.text())),
        }
    }
}

impl Range {
    fn described(&self, field: &[u8]) -> String {
        let sign = |is_excluded| if is_excluded { "<" } else { "<=" };
        let (from, to) = (sign(self.excludes_from), sign(self.excludes_to));
        let field = String::from_utf8_lossy(field);
        format!("NUMERIC {{{:.6} {from} @{field} {to} {:.6}}}", self.from, self.to)
    }
}

impl Nearest {
    fn described(&self) -> String {
        let (vector, field) =
            (String::from_utf8_lossy(&self.parameter), String::from_utf8_lossy(&self.field));
        let place = format!("`${vector}` in vector index associated with field @{field}");
        let mut text = match self.wanted {
            Wanted::Count(count) => format!("K={count} nearest vectors to {place}"),
            Wanted::Radius(radius) => {
                format!("Vectors that are within {radius} distance radius from {place}")
            }
        };
        for (name, value) in &self.options {
            let _ = write!(text, ", {} = {}", String::from_utf8_lossy(name), String::from_utf8_lossy(value));
        }
        if let Some(name) = &self.distance_name {
            let _ = write!(text, ", yields distance as `{}`", String::from_utf8_lossy(name));
        }
        text
    }
}
