//! The steps of an aggregation in the order of its words: LOAD, APPLY, FILTER, GROUPBY, SORTBY and LIMIT.

use super::Expression;
use super::reducers::Reducer;
use crate::error::{Result, SearchError};
use crate::index::Index;
use crate::schema::{DocumentKind, FieldKind, Source};
use crate::words::{Words, bad};

/// Without MAX or LIMIT, sorting keeps so many rows.
const SORTED_DEFAULT: usize = 10;
/// Steps and columns of an aggregation. Names are searched one by one, and each GROUPBY can put lists into a list.
const PARTS_MAX: usize = 4096;

#[derive(Debug)]
pub enum Step {
    Load {
        loaded: Loaded,
        into: usize,
    },
    /// Every field of the document.
    LoadAll,
    Apply {
        expression: Expression,
        columns: Vec<usize>,
        into: usize,
    },
    Filter {
        expression: Expression,
        columns: Vec<usize>,
    },
    Group {
        by: Vec<usize>,
        reducers: Vec<Reducer>,
    },
    Sort {
        by: Vec<(usize, bool)>,
        max: usize,
    },
    Limit {
        offset: usize,
        count: usize,
    },
}

#[derive(Debug)]
pub enum Loaded {
    /// As the document has it.
    Field(Source),
    /// A numeric field of the schema.
    Number(Source),
    /// As documents are sorted by it.
    Sorted(usize),
    Key,
    Score,
    /// The distance of a vector, by its name.
    Distance(Vec<u8>),
}

/// The steps, and the columns that rows have after them.
pub struct Steps {
    pub(super) steps: Vec<Step>,
    pub(super) columns: Vec<Vec<u8>>,
    /// Dialect 3 shows all matches of a JSON path.
    pub(super) all_matches: bool,
}

/// Reads steps.
pub struct Pipeline<'i> {
    index: &'i Index,
    distances: Vec<Vec<u8>>,
    steps: Vec<Step>,
    columns: Vec<Vec<u8>>,
    /// Whether rows are still documents, and whether all fields of them are loaded.
    has_documents: bool,
    has_all_fields: bool,
    /// Any name is taken for a column: the steps are only read to see where they end.
    accepts_any: bool,
}

impl<'i> Pipeline<'i> {
    /// `distances`: what the query calls distances of vectors. They are columns from the beginning.
    pub fn new(index: &'i Index, distances: Vec<Vec<u8>>) -> Pipeline<'i> {
        let mut pipeline = Pipeline {
            index,
            distances: Vec::new(),
            steps: Vec::new(),
            columns: Vec::new(),
            has_documents: true,
            has_all_fields: false,
            accepts_any: false,
        };
        for name in &distances {
            pipeline.load(name, Loaded::Distance(name.clone()));
        }
        pipeline.distances = distances;
        pipeline
    }

    /// Reads steps without knowing yet what the query calls distances.
    pub fn preview(index: &'i Index) -> Pipeline<'i> {
        Pipeline { accepts_any: true, ..Pipeline::new(index, Vec::new()) }
    }

    /// Adds a column with the score (ADDSCORES).
    pub fn add_scores(&mut self) {
        self.load(b"__score", Loaded::Score);
    }

    /// Adds the columns that FT.HYBRID shows if nothing else is asked for.
    pub fn add_keys_and_scores(&mut self) {
        self.load(b"__key", Loaded::Key);
        self.add_scores();
    }

    pub fn finish(self, dialect: u8) -> Steps {
        Steps { steps: self.steps, columns: self.columns, all_matches: dialect >= 3 }
    }

    pub fn needs_scores(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, Step::Load { loaded: Loaded::Score, .. }))
    }

    /// Reads a step. Returns false if `word` begins none.
    pub fn read(&mut self, word: &[u8], words: &mut Words<'_>) -> Result<bool> {
        match word.to_ascii_uppercase().as_slice() {
            b"LOAD" => self.read_load(words)?,
            b"APPLY" => self.read_apply(words)?,
            b"FILTER" => {
                let expression = Expression::parse(words.text("APPLY/FILTER")?)?;
                let columns = self.columns_of(&expression)?;
                self.steps.push(Step::Filter { expression, columns });
            }
            b"GROUPBY" => self.read_group(words)?,
            b"SORTBY" => self.read_sort(words)?,
            _ => return Ok(false),
        }
        self.check_size().map(|()| true)
    }

    fn check_size(&self) -> Result<()> {
        match self.steps.len().max(self.columns.len()) > PARTS_MAX {
            true => {
                Err(SearchError::new(format!("An aggregation has at most {PARTS_MAX} steps and properties")))
            }
            false => Ok(()),
        }
    }

    pub fn limit(&mut self, offset: usize, count: usize) {
        // Sorting has to keep what is skipped, too.
        if let Some(Step::Sort { max, .. }) = self.steps.last_mut() {
            *max = offset.saturating_add(count);
        }
        self.steps.push(Step::Limit { offset, count });
    }

    fn column(&mut self, name: &[u8]) -> usize {
        let known = self.columns.iter().position(|column| column == name);
        known.unwrap_or_else(|| {
            self.columns.push(name.to_vec());
            self.columns.len() - 1
        })
    }

    /// Loads a value into a new column.
    fn load(&mut self, name: &[u8], loaded: Loaded) -> usize {
        if let Some(known) = self.columns.iter().position(|column| column == name) {
            return known;
        }
        let into = self.column(name);
        self.steps.push(Step::Load { loaded, into });
        into
    }

    /// The column with this name. One that a document can be sorted by is loaded.
    fn known_column(&mut self, name: &[u8], loads_any: bool) -> Option<usize> {
        if let Some(known) = self.columns.iter().position(|column| column == name) {
            return Some(known);
        }
        if self.accepts_any {
            return Some(self.column(name));
        }
        if !self.has_documents {
            return None;
        }
        match name {
            b"__key" => return Some(self.load(name, Loaded::Key)),
            b"__score" => return Some(self.load(name, Loaded::Score)),
            _ => {}
        }
        let Some(number) = self.index.definition.field(name) else {
            return self.has_all_fields.then(|| self.load(name, self.field(name)));
        };
        let field = &self.index.definition.fields[number];
        match field.is_sortable {
            true => Some(self.load(name, Loaded::Sorted(number))),
            false if loads_any || self.has_all_fields => Some(self.load(name, self.field(name))),
            false => None,
        }
    }

    fn columns_of(&mut self, expression: &Expression) -> Result<Vec<usize>> {
        let column = |name: &Vec<u8>| {
            self.known_column(name, false)
                .ok_or_else(|| SearchError::about("Property `", name, "` not loaded nor in pipeline"))
        };
        expression.properties.iter().map(column).collect()
    }

    /// Where a document has a field: the schema says it, or it is the name itself.
    fn field(&self, name: &[u8]) -> Loaded {
        let definition = &self.index.definition;
        match definition.field(name).map(|known| &definition.fields[known]) {
            Some(known) if matches!(known.kind, FieldKind::Numeric) => Loaded::Number(known.source.clone()),
            Some(known) => Loaded::Field(known.source.clone()),
            None if definition.kind == DocumentKind::Json => Loaded::Field(Source::of_json(name)),
            None => Loaded::Field(Source::of_hash(name)),
        }
    }

    fn read_load(&mut self, words: &mut Words<'_>) -> Result<()> {
        if words.take("*") {
            self.steps.push(Step::LoadAll);
            self.has_all_fields = true;
            return Ok(());
        }
        let fields =
            words.list("LOAD").map_err(|_| bad("LOAD", "Expected the number of fields, and the fields"))?;
        let mut fields = Words::new(fields);
        while let Some(written) = fields.word() {
            let field = written.strip_prefix(b"@").unwrap_or(written);
            let name = if fields.take("AS") { fields.text("LOAD")? } else { field };
            let loaded = match field {
                b"__key" => Loaded::Key,
                b"__score" => Loaded::Score,
                _ if self.distances.iter().any(|distance| distance == field) => {
                    Loaded::Distance(field.to_vec())
                }
                _ => self.field(field),
            };
            self.load(name, loaded);
            self.check_size()?;
        }
        Ok(())
    }

    fn read_apply(&mut self, words: &mut Words<'_>) -> Result<()> {
        let text = words.text("APPLY/FILTER")?;
        let expression = Expression::parse(text)?;
        let name = match words.take("AS") {
            true => words.word().ok_or_else(|| SearchError::new("AS needs argument"))?,
            false => text,
        };
        let columns = self.columns_of(&expression)?;
        let into = self.column(name);
        self.steps.push(Step::Apply { expression, columns, into });
        Ok(())
    }

    fn read_group(&mut self, words: &mut Words<'_>) -> Result<()> {
        let mut by = Vec::new();
        let mut names = Vec::new();
        for written in words.list("GROUPBY")? {
            let Some(name) = written.strip_prefix(b"@") else {
                let parts: [&[u8]; 5] =
                    [b"Unknown property `", written, b"`. Did you mean `@", written, b"`?"];
                return Err(SearchError::about("Bad arguments for GROUPBY: ", &parts.concat(), ""));
            };
            let column = self.known_column(name, true);
            by.push(column.ok_or_else(|| SearchError::about("No such property `", name, "`"))?);
            names.push(name.to_vec());
            self.check_size()?;
        }
        let mut reducers = Vec::new();
        while words.take("REDUCE") {
            let name = words.text("REDUCE")?;
            let arguments = words.list(&String::from_utf8_lossy(name))?;
            let (kind, alias) = Reducer::parse(name, arguments, &mut |name| {
                let name = name.strip_prefix(b"@").unwrap_or(name);
                let column = self.known_column(name, true);
                column.ok_or_else(|| {
                    SearchError::about("Property `", name, "` not present in document or pipeline")
                })
            })?;
            names.push(if words.take("AS") { words.text("AS")?.to_vec() } else { alias });
            reducers.push(kind);
            self.check_size()?;
        }
        self.steps.push(Step::Group { by, reducers });
        self.columns = names;
        self.has_documents = false;
        Ok(())
    }

    fn read_sort(&mut self, words: &mut Words<'_>) -> Result<()> {
        let mut by = Vec::new();
        let mut fields = Words::new(words.list("SORTBY")?);
        while let Some(written) = fields.word() {
            let Some(name) = written.strip_prefix(b"@") else {
                return Err(SearchError::about("MISSING ASC or DESC after sort field (", written, ")"));
            };
            let column = self.known_column(name, true);
            let column =
                column.ok_or_else(|| SearchError::about("Property `", name, "` not loaded nor in schema"))?;
            let is_descending = fields.take("DESC");
            if !is_descending {
                fields.take("ASC");
            }
            by.push((column, is_descending));
            self.check_size()?;
        }
        let max = if words.take("MAX") { words.count("MAX")? } else { SORTED_DEFAULT };
        self.steps.push(Step::Sort { by, max });
        Ok(())
    }
}
