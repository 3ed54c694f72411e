//! Searches for vectors: `=>[KNN 10 @v $blob EF_RUNTIME 50 AS distance]`, and `@v:[VECTOR_RANGE 0.5 $blob]`.

use super::brackets::invalid_number;
use super::lexer::Kind;
use super::parser::Parser;
use super::{Node, Query};
use crate::arguments::parse_float;
use crate::error::{Result, SearchError};
use crate::index::Index;
use crate::schema::{Algorithm, FieldKind};

const FAULT: &str = "Error parsing vector similarity parameters: ";
const RANGE_FAULT: &str = "Error parsing vector similarity query: ";

#[derive(Clone, PartialEq, Debug)]
pub struct Nearest {
    pub field: Vec<u8>,
    /// The parameter that has the vector, and its bytes.
    pub parameter: Vec<u8>,
    pub vector: Vec<u8>,
    pub wanted: Wanted,
    /// How many vectors a search along the graph remembers (EF_RUNTIME).
    pub kept: Option<usize>,
    pub epsilon: Option<f64>,
    /// HYBRID_POLICY: whether to compare with all vectors that the filter accepts, instead of following the graph.
    pub is_exact: Option<bool>,
    /// What the distance is called in results.
    pub distance_name: Option<Vec<u8>>,
    /// The options as they were written, for FT.EXPLAIN.
    pub options: Vec<(Vec<u8>, Vec<u8>)>,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Wanted {
    /// So many of the nearest.
    Count(usize),
    /// All that are not farther.
    Radius(f64),
}

fn parameter_error(why: &str) -> SearchError {
    SearchError::new(format!("{FAULT}{why}"))
}

impl Query {
    /// Checks that the options of its searches for vectors fit their fields, and that distances have names of their own.
    pub(super) fn check_vector_searches(&self, index: &Index) -> Result<()> {
        let mut names = std::collections::BTreeSet::new();
        for search in self.vector_searches() {
            let field =
                index.definition.field(&search.field).map(|field| &index.definition.fields[field].kind);
            if let Some(FieldKind::Vector(options)) = field {
                search.check(options.algorithm, self.root.node != Node::All)?;
            }
            let Some(name) = &search.distance_name else { continue };
            if index.definition.field(name).is_some() {
                return Err(SearchError::about("Property `", name, "` already exists in schema"));
            }
            if !names.insert(name) {
                return Err(SearchError::about("Property `", name, "` specified more than once"));
            }
        }
        Ok(())
    }
}

impl Nearest {
    /// Sets an option. Returns false if there is none with this name.
    pub fn set_attribute(&mut self, name: &[u8], value: &[u8]) -> Result<bool> {
        let invalid = || parameter_error("Invalid value was given");
        let positive = || {
            squall_store::parse_i64(value)
                .and_then(|number| usize::try_from(number).ok().filter(|number| *number > 0))
        };
        if self.has_option(name) {
            return Err(parameter_error("Parameter was specified twice"));
        }
        match name.to_ascii_lowercase().as_slice() {
            b"yield_distance_as" => return self.name_distance(value).map(|()| true),
            b"ef_runtime" | b"search_window_size" => {
                self.kept = Some(positive().filter(|kept| *kept <= 1 << 20).ok_or_else(invalid)?);
            }
            b"epsilon" => {
                self.epsilon = Some(parse_float(value).filter(|epsilon| *epsilon > 0.0).ok_or_else(invalid)?)
            }
            b"hybrid_policy" => {
                let is_exact = value.eq_ignore_ascii_case(b"ADHOC_BF");
                if !is_exact && !value.eq_ignore_ascii_case(b"BATCHES") {
                    return Err(parameter_error("invalid hybrid policy was given"));
                }
                self.is_exact = Some(is_exact);
            }
            // These trade recall for speed in ways that a search here does not need.
            b"batch_size" | b"search_buffer_capacity" => drop(positive().ok_or_else(invalid)?),
            b"use_search_history"
                if [&b"on"[..], b"off", b"auto"].contains(&value.to_ascii_lowercase().as_slice()) => {}
            b"shard_k_ratio" => {
                let ratio = parse_float(value).filter(|ratio| *ratio > 0.0 && *ratio <= 1.0);
                ratio.ok_or_else(|| SearchError::about("Invalid shard k ratio value '", value, "'"))?;
            }
            _ => return Ok(false),
        }
        self.options.push((name.to_vec(), value.to_vec()));
        Ok(true)
    }

    fn has_option(&self, name: &[u8]) -> bool {
        self.options.iter().any(|(known, _)| known.eq_ignore_ascii_case(name))
    }

    fn name_distance(&mut self, name: &[u8]) -> Result<()> {
        match self.distance_name.replace(name.to_vec()) {
            None => Ok(()),
            Some(known) => {
                let names = [&known[..], b" and ", name].concat();
                Err(SearchError::about("Distance field was specified twice for vector query: ", &names, ""))
            }
        }
    }

    fn check(&self, algorithm: Algorithm, has_filter: bool) -> Result<()> {
        let (is_range, has_batches) =
            (matches!(self.wanted, Wanted::Radius(_)), self.has_option(b"batch_size"));
        let is_flat = algorithm == Algorithm::Flat;
        Err(parameter_error(match self.is_exact {
            _ if self.kept.is_some() && (is_flat || is_range) || self.epsilon.is_some() && is_flat => {
                "Invalid option"
            }
            _ if self.epsilon.is_some() && !is_range => {
                "range query attributes were sent for a non-range query"
            }
            policy if (policy.is_some() || has_batches) && (is_range || !has_filter) => {
                "hybrid query attributes were sent for a non-hybrid query"
            }
            Some(true) if has_batches => "'batch size' is irrelevant for 'ADHOC_BF' policy",
            Some(true) if self.kept.is_some() => "'EF_RUNTIME' is irrelevant for 'ADHOC_BF' policy",
            _ => return Ok(()),
        }))
    }

    /// What the distance is called if the query does not name it.
    pub fn default_name(&self) -> Vec<u8> {
        [b"__", self.field.as_slice(), b"_score"].concat()
    }
}

impl Parser<'_> {
    /// Reads the brackets behind `=>`.
    pub fn nearest(&mut self) -> Result<Nearest> {
        self.next();
        self.expect(b'[')?;
        if !self.peek().text.eq_ignore_ascii_case(b"KNN") {
            return Err(self.syntax_error());
        }
        self.next();
        let count = match self.kind() {
            Kind::Parameter => {
                // The name of the vector is checked first.
                let name = self.next().text;
                let mut nearest = self.vector_of(Wanted::Count(0))?;
                let value = self.parameter(&name)?;
                let count = squall_store::parse_i64(&value).and_then(|count| usize::try_from(count).ok());
                nearest.wanted = Wanted::Count(count.ok_or_else(|| invalid_number(&value, &name))?);
                return self.nearest_options(nearest);
            }
            _ => {
                let count = std::str::from_utf8(&self.peek().text).ok().and_then(|count| count.parse().ok());
                let Some(count) = count.filter(|_| self.kind() == Kind::Number) else {
                    return Err(self.syntax_error());
                };
                self.next();
                count
            }
        };
        let nearest = self.vector_of(Wanted::Count(count))?;
        self.nearest_options(nearest)
    }

    /// Reads what follows the vector.
    fn nearest_options(&mut self, mut nearest: Nearest) -> Result<Nearest> {
        while !self.take(b']') {
            if self.kind() != Kind::Word {
                return Err(self.syntax_error());
            }
            let name = self.next().text;
            let value = match self.kind() {
                Kind::Parameter => {
                    let name = self.next().text;
                    self.parameter(&name)?
                }
                Kind::Word | Kind::Number => self.next().text,
                _ => return Err(self.syntax_error()),
            };
            if name.eq_ignore_ascii_case(b"AS") {
                nearest.name_distance(&value)?;
            } else if !nearest.set_attribute(&name, &value)? {
                return Err(parameter_error("Invalid option"));
            }
        }
        if self.kind() == Kind::Arrow {
            self.next();
            for (name, value) in self.attributes()? {
                if !nearest.set_attribute(&name, &value)? {
                    return Err(SearchError::about("Invalid attribute ", &name, ""));
                }
            }
        }
        if nearest.distance_name.is_none() {
            nearest.distance_name = Some(nearest.default_name());
        }

        Ok(nearest)
    }

    /// Reads `@field $vector`.
    fn vector_of(&mut self, wanted: Wanted) -> Result<Nearest> {
        if self.kind() != Kind::Field {
            return Err(self.syntax_error());
        }
        let field = self.next().text;
        self.vector_in(field, wanted)
    }

    pub fn vector_in(&mut self, field: Vec<u8>, wanted: Wanted) -> Result<Nearest> {
        if self.kind() != Kind::Parameter {
            return Err(self.syntax_error());
        }
        let parameter = self.next().text;
        let vector = self.parameter(&parameter)?;
        Ok(Nearest {
            field,
            parameter,
            vector,
            wanted,
            kept: None,
            epsilon: None,
            is_exact: None,
            distance_name: None,
            options: Vec::new(),
        })
    }
}

/// The radius of a VECTOR_RANGE.
pub fn checked_radius(radius: f64) -> Result<Wanted> {
    match radius >= 0.0 {
        true => Ok(Wanted::Radius(radius)),
        false => {
            Err(SearchError::new(format!("{RANGE_FAULT}negative radius ({radius}) given in a range query")))
        }
    }
}
