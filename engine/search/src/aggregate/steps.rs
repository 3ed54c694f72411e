//! The steps of an aggregation in the order of its arguments: LOAD, APPLY, FILTER, GROUPBY, SORTBY and LIMIT.

use super::Expression;
use super::collect::prefixed_name;
use super::expression::MATCHED_TERMS;
use super::reducers::Reducer;
use crate::arguments::{SearchArgs, bad};
use crate::error::{Result, SearchError};
use crate::fields::{JsonForm, Property};
use crate::highlight::SoughtWords;
use crate::index::Index;

/// Without MAX or LIMIT, sorting keeps so many rows.
pub(super) const SORTED_DEFAULT: usize = 10;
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
    Field(Property),
    /// For `matched_terms()`.
    Terms,
    /// As documents are sorted by it.
    Sorted(usize),
    Key,
    Score,
    /// The distance of a vector, by its name.
    Distance(Vec<u8>),
}

/// What the configuration limits.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    pub rows_max: usize,
    pub groups_max: usize,
}

/// The steps, and the columns that rows have after them.
pub struct Steps {
    pub(super) steps: Vec<Step>,
    pub(super) columns: Vec<Vec<u8>>,
    pub(super) form: JsonForm,
    pub(super) bounds: Bounds,
    /// What the query looks for, if a step asks.
    pub(super) sought: Option<SoughtWords>,
    /// The total leaves out what FILTER drops (WITHCOUNT).
    pub is_total_exact: bool,
}

impl Steps {
    /// Whether a step takes the values of this field from the index.
    pub fn read_column(&self, field: usize) -> bool {
        self.steps
            .iter()
            .any(|step| matches!(step, Step::Load { loaded: Loaded::Sorted(own), .. } if *own == field))
    }
}

/// Reads steps.
pub struct Pipeline<'i> {
    index: &'i Index,
    pub(super) bounds: Bounds,
    /// LOAD takes no name without `@` or `$` before it.
    pub needs_prefixes: bool,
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
    pub fn new(index: &'i Index, distances: Vec<Vec<u8>>, bounds: Bounds) -> Pipeline<'i> {
        let mut pipeline = Pipeline {
            index,
            bounds,
            needs_prefixes: false,
            distances: Vec::new(),
            steps: Vec::new(),
            columns: Vec::new(),
            has_documents: true,
            has_all_fields: false,
            accepts_any: false,
        };
        pipeline.add_distances(distances);
        pipeline
    }

    pub fn add_distances(&mut self, names: Vec<Vec<u8>>) {
        for name in &names {
            self.load(name, Loaded::Distance(name.clone()));
        }
        self.distances.extend(names);
    }

    /// Reads steps without knowing yet what the query calls distances.
    pub fn preview(index: &'i Index, bounds: Bounds) -> Pipeline<'i> {
        Pipeline { accepts_any: true, ..Pipeline::new(index, Vec::new(), bounds) }
    }

    /// Adds a column with the score (ADDSCORES).
    pub fn add_scores(&mut self) {
        self.load(b"__score", Loaded::Score);
    }

    pub fn add_keys(&mut self) {
        self.load(b"__key", Loaded::Key);
    }

    /// `sought` is called if a step needs the words of the query.
    pub fn finish(self, form: JsonForm, sought: impl FnOnce() -> SoughtWords) -> Steps {
        let sought = self
            .steps
            .iter()
            .any(|step| matches!(step, Step::Load { loaded: Loaded::Terms, .. }))
            .then(sought);
        Steps {
            steps: self.steps,
            columns: self.columns,
            form,
            bounds: self.bounds,
            sought,
            is_total_exact: false,
        }
    }

    /// Whether the first row of the result depends on all documents.
    pub fn needs_all_rows(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, Step::Group { .. } | Step::Sort { .. }))
    }

    pub fn needs_scores(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, Step::Load { loaded: Loaded::Score, .. }))
    }

    /// Reads a step. Returns false if `arg` begins none.
    pub fn read(&mut self, arg: &[u8], args: &mut SearchArgs<'_>) -> Result<bool> {
        match arg.to_ascii_uppercase().as_slice() {
            b"LOAD" => self.read_load(args)?,
            b"APPLY" => self.read_apply(args)?,
            b"FILTER" => {
                let expression = Expression::parse(args.text("APPLY/FILTER")?)?;
                let columns = self.columns_of(&expression)?;
                self.steps.push(Step::Filter { expression, columns });
            }
            b"GROUPBY" => self.read_group(args)?,
            b"SORTBY" => self.read_sort(args)?,
            _ => return Ok(false),
        }
        self.check_size().map(|()| true)
    }

    fn check_size(&self) -> Result<()> {
        match self.steps.len().max(self.columns.len()) > PARTS_MAX {
            true => Err(too_many_parts()),
            false => Ok(()),
        }
    }

    /// The places of the last SORTBY and of its LIMIT, behind the last GROUPBY. They are one step, wherever each of them is written.
    fn arrangement(&self) -> (Option<usize>, Option<usize>) {
        let start =
            self.steps.iter().rposition(|step| matches!(step, Step::Group { .. } | Step::Sort { .. }));
        let limit = self.steps.iter().rposition(|step| matches!(step, Step::Limit { .. }));
        (
            start.filter(|start| matches!(self.steps[*start], Step::Sort { .. })),
            limit.filter(|_| limit > start),
        )
    }

    pub fn has_limit(&self) -> bool {
        self.arrangement().1.is_some()
    }

    pub fn limit(&mut self, offset: usize, count: usize) {
        let (limit, (sort, earlier)) = (Step::Limit { offset, count }, self.arrangement());
        if let Some(Step::Sort { max, .. }) = sort.map(|place| &mut self.steps[place]) {
            // Sorting has to keep what is skipped, too.
            *max = offset.saturating_add(count);
        }
        match earlier {
            Some(earlier) => self.steps[earlier] = limit,
            None => self.steps.insert(sort.map_or(self.steps.len(), |sort| sort + 1), limit),
        }
    }

    /// The first column that the last SORTBY sorts by.
    pub fn sort_column(&self) -> Option<usize> {
        match &self.steps[self.arrangement().0?] {
            Step::Sort { by, .. } => by.first().map(|(column, _)| *column),
            _ => None,
        }
    }

    /// Keeps the first rows behind all steps.
    pub fn limit_result(&mut self, count: usize) {
        self.steps.push(Step::Limit { offset: 0, count });
    }

    /// The columns so far, with their names.
    pub(super) fn shown_columns(&self) -> Vec<(Vec<u8>, usize)> {
        self.columns.iter().cloned().zip(0..).filter(|(name, _)| name != MATCHED_TERMS).collect()
    }

    /// The column that a reducer reads.
    pub(super) fn reduced_column(&mut self, name: &[u8]) -> Result<usize> {
        self.check_size()?;
        self.known_column(name, true)
            .ok_or_else(|| SearchError::about("Property `", name, "` not present in document or pipeline"))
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

    /// The column with this name. A sortable field is loaded, and with `loads_any` every field of the schema.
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
            MATCHED_TERMS => return Some(self.load(name, Loaded::Terms)),
            _ => {}
        }
        let Some(number) = self.index.definition.field(name) else {
            return self.has_all_fields.then(|| self.load(name, self.field(name)));
        };
        match self.index.definition.fields[number].is_sortable {
            true if !self.has_all_fields => Some(self.load(name, Loaded::Sorted(number))),
            _ if loads_any || self.has_all_fields => Some(self.load(name, self.field(name))),
            _ => None,
        }
    }

    fn columns_of(&mut self, expression: &Expression) -> Result<Vec<usize>> {
        let column = |name: &Vec<u8>| {
            self.known_column(name, false)
                .ok_or_else(|| SearchError::about("Property `", name, "` not loaded nor in pipeline"))
        };
        expression.properties.iter().map(column).collect()
    }

    fn field(&self, name: &[u8]) -> Loaded {
        Loaded::Field(self.index.definition.property(name))
    }

    fn read_load(&mut self, args: &mut SearchArgs<'_>) -> Result<()> {
        if !self.has_documents {
            return Err(SearchError::new("LOAD cannot be applied after projectors or reducers"));
        }
        if args.take("*") {
            self.steps.push(Step::LoadAll);
            self.has_all_fields = true;
            return Ok(());
        }
        let fields =
            args.list("LOAD").map_err(|_| bad("LOAD", "Expected the number of fields, and the fields"))?;
        let mut fields = SearchArgs::new(fields);
        while let Some(written) = fields.next_arg() {
            let field = match self.needs_prefixes {
                true => prefixed_name(written, "LOAD")?,
                false => written.strip_prefix(b"@").unwrap_or(written),
            };
            let name = if fields.take("AS") { fields.next_arg() } else { Some(field) };
            let name =
                name.ok_or_else(|| SearchError::new("LOAD path AS name - must be accompanied with NAME"))?;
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

    fn read_apply(&mut self, args: &mut SearchArgs<'_>) -> Result<()> {
        let text = args.text("APPLY/FILTER")?;
        let expression = Expression::parse(text)?;
        let name = match args.take("AS") {
            true => args.next_arg().ok_or_else(|| SearchError::new("AS needs argument"))?,
            false => text,
        };
        let columns = self.columns_of(&expression)?;
        let into = self.column(name);
        self.steps.push(Step::Apply { expression, columns, into });
        Ok(())
    }

    fn read_group(&mut self, args: &mut SearchArgs<'_>) -> Result<()> {
        let mut by = Vec::new();
        let mut names = Vec::new();
        for written in args.list("GROUPBY")? {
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
        while args.take("REDUCE") {
            let name = args.text("REDUCE")?;
            let arguments = args.list(&String::from_utf8_lossy(name))?;
            let (kind, alias) = Reducer::parse(name, arguments, self)?;
            let name = if args.take("AS") { args.text("AS")?.to_vec() } else { alias };
            if names.contains(&name) {
                return Err(SearchError::about("Property `", &name, "` specified more than once"));
            }
            names.push(name);
            if names.len() > PARTS_MAX {
                return Err(too_many_parts());
            }
            reducers.push(kind);
            self.check_size()?;
        }
        self.steps.push(Step::Group { by, reducers });
        self.columns = names;
        self.has_documents = false;
        Ok(())
    }

    fn read_sort(&mut self, args: &mut SearchArgs<'_>) -> Result<()> {
        if matches!(self.steps.last(), Some(Step::Sort { .. })) {
            return Err(SearchError::new(
                "Multiple SORTBY steps are not allowed. Sort multiple fields in a single step",
            ));
        }
        let mut by = Vec::new();
        let mut fields = SearchArgs::new(args.list("SORTBY")?);
        while let Some(written) = fields.next_arg() {
            let Some(name) = written.strip_prefix(b"@") else {
                return Err(SearchError::about("MISSING ASC or DESC after sort field (", written, ")"));
            };
            let column = self.known_column(name, true);
            let column =
                column.ok_or_else(|| SearchError::about("Property `", name, "` not loaded nor in schema"))?;
            by.push((column, fields.is_descending()));
            self.check_size()?;
        }
        let max = args.take("MAX").then(|| args.count("MAX")).transpose()?;
        let max = max.map(|max| if max == 0 { SORTED_DEFAULT } else { max });
        let earlier =
            if let (None, Some(limit)) = self.arrangement() { Some(self.steps.remove(limit)) } else { None };
        self.steps.push(Step::Sort { by, max: max.unwrap_or(SORTED_DEFAULT) });
        if let Some(Step::Limit { offset, count }) = earlier {
            // The later of LIMIT and MAX counts. `LIMIT 0 0` asks only for the total.
            self.limit(offset, max.filter(|_| count > 0).unwrap_or(count));
        }
        Ok(())
    }
}

fn too_many_parts() -> SearchError {
    SearchError::new(format!("An aggregation has at most {PARTS_MAX} steps and properties"))
}
