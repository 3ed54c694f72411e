//! The options of FT.SEARCH, and those that all queries have.

use std::collections::BTreeSet;

use squall_resp::Protocol;
use squall_search::aggregate::Bounds;
use squall_search::execute::{Limits, Request, Scorer, Warnings};
use squall_search::query::{
    DIALECT_MAX, Dialect, Expander, Node, Parameters, Query, Range, ReadOptions, Tree,
};
use squall_search::schema::DocumentKind;
use squall_search::text::Language;
use squall_search::{Index, JsonForm, Marks, Result, SearchArgs, SearchError, Summary, parse_float};

use crate::config::{Choice as _, Config, SearchOnTimeout};

/// What FT.SEARCH, FT.AGGREGATE and FT.HYBRID all take.
pub(super) struct QueryOptions {
    pub parameters: Option<Parameters>,
    pub dialect: Dialect,
    pub reading: ReadOptions,
    pub request: Request,
    pub timeout_ms: u64,
    pub names_timeout: bool,
    pub accepts_partial: bool,
    /// FORMAT EXPAND.
    expands: bool,
    names_dialect: bool,
    /// WITHCOUNT. Documents are always counted exactly, so it matters only to what FILTER drops.
    pub counts_exactly: bool,
}

impl QueryOptions {
    pub fn new(index: &Index, config: &Config) -> QueryOptions {
        let limits = Limits {
            expansions_max: match config.search_expansions_max {
                0 => usize::MAX,
                limit => limit as usize,
            },
            prefix_min: config.search_prefix_bytes_min as usize,
        };
        let scorer = Scorer::by_name(config.search_default_scorer.name().as_bytes()).unwrap_or_default();
        let mut request = Request::new(index.definition.language, scorer, limits);
        request.tanh_factor = f64::from(config.search_bm25std_tanh_factor);
        QueryOptions {
            parameters: None,
            dialect: config.search_default_dialect,
            reading: ReadOptions::default(),
            request,
            timeout_ms: config.search_timeout_ms,
            names_timeout: false,
            accepts_partial: accepts_partial(config),
            expands: false,
            names_dialect: false,
            counts_exactly: false,
        }
    }

    /// Reads an option. False if `arg` begins none of these.
    pub fn read(&mut self, arg: &[u8], args: &mut SearchArgs<'_>) -> Result<bool> {
        match arg.to_ascii_uppercase().as_slice() {
            b"VERBATIM" => self.reading.is_verbatim = true,
            b"NOSTOPWORDS" => self.reading.keeps_stop_words = true,
            b"INORDER" => self.request.in_order = true,
            b"WITHCOUNT" => self.counts_exactly = true,
            b"WITHOUTCOUNT" => self.counts_exactly = false,
            b"PARAMS" => {
                if self.parameters.replace(parameters(args)?).is_some() {
                    return Err(SearchError::new(
                        "Multiple PARAMS are not allowed. Parameters can be defined only once",
                    ));
                }
            }
            b"DIALECT" => (self.dialect, self.names_dialect) = (dialect(args)?, true),
            b"LANGUAGE" => {
                let language = Language::by_name(args.text("LANGUAGE")?);
                self.request.language = language.ok_or_else(|| SearchError::new("No such language"))?;
                self.reading.language = language;
            }
            b"SCORER" => self.request.scorer = scorer(args)?,
            b"BM25STD_TANH_FACTOR" => {
                let factor =
                    args.count("BM25STD_TANH_FACTOR").ok().filter(|factor| (1..=10_000).contains(factor));
                let error = || SearchError::new("BM25STD_TANH_FACTOR must be between 1 and 10000 inclusive");
                self.request.tanh_factor = factor.ok_or_else(error)? as f64;
            }
            b"SLOP" => self.request.slop = usize::try_from(args.integer("SLOP")?).ok(),
            b"TIMEOUT" => (self.timeout_ms, self.names_timeout) = (timeout_ms(args)?, true),
            b"FORMAT" => {
                let format =
                    args.next_arg().ok_or_else(|| SearchError::new("Need an argument for FORMAT"))?;
                self.expands = format.eq_ignore_ascii_case(b"EXPAND");
                if !self.expands && !format.eq_ignore_ascii_case(b"STRING") {
                    return Err(SearchError::about("FORMAT ", format, " is not supported"));
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Reads an option of FT.SEARCH and FT.AGGREGATE about what is searched, and where.
    pub fn read_scope(&mut self, arg: &[u8], args: &mut SearchArgs<'_>) -> Result<bool> {
        match arg.to_ascii_uppercase().as_slice() {
            b"INKEYS" => self.request.in_keys = Some(owned(args.list("INKEYS")?)),
            b"INFIELDS" => {
                self.request.in_fields =
                    Some(owned(args.list("INFIELDS")?)).filter(|fields| !fields.is_empty())
            }
            b"EXPANDER" => {
                self.reading.expander = match args.text("EXPANDER")?.to_ascii_uppercase().as_slice() {
                    b"DEFAULT" => Expander::All,
                    b"SBSTEM" => Expander::Stems,
                    b"SYNONYM" => Expander::Synonyms,
                    b"PHONETIC" => Expander::Sounds,
                    // As in RediSearch, any other name turns expansion off.
                    _ => Expander::None,
                };
            }
            b"PAYLOAD" => self.request.payload = args.text("PAYLOAD")?.to_vec(),
            _ => return Ok(false),
        }
        Ok(true)
    }

    pub fn parse_query(&self, index: &Index, text: &[u8]) -> Result<Query> {
        Query::parse(
            index,
            text,
            self.parameters.as_ref().unwrap_or(&Parameters::new()),
            self.dialect,
            self.reading,
        )
    }

    pub fn form(&self) -> JsonForm {
        if self.expands { JsonForm::Expanded } else { JsonForm::of_dialect(self.dialect) }
    }

    /// Whether the client can get the format that it asks for.
    pub fn check_format(&self, index: &Index, protocol: Protocol) -> Result<()> {
        match (self.expands, protocol, index.definition.kind) {
            (true, ..) if self.names_dialect && self.dialect < 3 => {
                Err(SearchError::new("EXPAND format requires dialect 3 or greater"))
            }
            (true, Protocol::Resp2, _) => Err(SearchError::new("EXPAND format is only supported with RESP3")),
            (true, _, DocumentKind::Hash) => {
                Err(SearchError::new("EXPAND format is only supported with JSON"))
            }
            _ => Ok(()),
        }
    }
}

/// How FT.SEARCH is to answer. FT.EXPLAIN takes the same options.
pub(super) struct SearchOptions {
    pub query: Vec<u8>,
    pub common: QueryOptions,
    /// FILTER and GEOFILTER.
    pub filters: Vec<Tree>,
    pub sort_by: Option<(Vec<u8>, bool)>,
    pub offset: usize,
    pub count: usize,
    pub shown: Shown,
}

/// What is shown of each document.
#[derive(Default)]
pub(super) struct Shown {
    /// Names of fields, and what they are called in the reply. `None` for all.
    pub fields: Option<Vec<(Vec<u8>, Vec<u8>)>>,
    pub no_content: bool,
    pub scores: bool,
    pub explanations: bool,
    pub payloads: bool,
    pub sort_keys: bool,
    /// Each HIGHLIGHT: the fields, or none for all, and what stands before and behind a word.
    pub highlight: Vec<(Vec<Vec<u8>>, Marks)>,
    /// Each SUMMARIZE.
    pub summary: Vec<(Vec<Vec<u8>>, Summary)>,
}

impl Shown {
    pub fn marks_words(&self) -> bool {
        !self.highlight.is_empty() || !self.summary.is_empty()
    }
}

impl SearchOptions {
    /// Reads the arguments after the name of the index.
    pub fn parse(index: &Index, arguments: &[&[u8]], config: &Config) -> Result<SearchOptions> {
        let mut args = SearchArgs::new(arguments);
        let Some(query) = args.next_arg() else { return Err(SearchError::new("No query string provided")) };
        let mut options = SearchOptions {
            query: query.to_vec(),
            common: QueryOptions::new(index, config),
            filters: Vec::new(),
            sort_by: None,
            offset: 0,
            count: config.search_results_max.min(10) as usize,
            shown: Shown::default(),
        };
        while let Some(arg) = args.next_arg() {
            let place = args.position() - 1;
            if !options.read_flag(arg)
                && !options.read(arg, &mut args, config)?
                && !options.common.read(arg, &mut args)?
                && !options.common.read_scope(arg, &mut args)?
                && !options.narrow(arg, &mut args)?
            {
                let after = format!("` at position {place} for <main>");
                return Err(SearchError::about("Unknown argument `", arg, &after));
            }
        }
        if options.shown.explanations && !options.shown.scores {
            return Err(SearchError::new("EXPLAINSCORE must be accompanied with WITHSCORES"));
        }
        let results_max = config.search_results_max as usize;
        options.count = options.count.min(results_max.saturating_sub(options.offset));
        options.common.request.needs_scores =
            options.count > 0 && (options.sort_by.is_none() || options.shown.scores);
        Ok(options)
    }

    fn read_flag(&mut self, arg: &[u8]) -> bool {
        match arg.to_ascii_uppercase().as_slice() {
            b"NOCONTENT" => self.shown.no_content = true,
            b"WITHSCORES" => self.shown.scores = true,
            b"EXPLAINSCORE" => self.shown.explanations = true,
            b"WITHPAYLOADS" => self.shown.payloads = true,
            b"WITHSORTKEYS" => self.shown.sort_keys = true,
            _ => return false,
        }
        true
    }

    fn read(&mut self, arg: &[u8], args: &mut SearchArgs<'_>, config: &Config) -> Result<bool> {
        match arg.to_ascii_uppercase().as_slice() {
            b"RETURN" => {
                let fields = args.list("RETURN")?;
                self.shown.no_content |= fields.is_empty();
                self.shown.fields = Some(returned(fields)?);
            }
            b"SORTBY" => {
                let Some(field) = args.next_arg() else {
                    return Err(SearchError::new("Bad SORTBY arguments"));
                };
                if self.sort_by.is_some() {
                    return Err(SearchError::new("Multiple SORTBY steps are not allowed"));
                }
                self.sort_by = Some((field.to_vec(), args.is_descending()));
                if args.take("MAX") {
                    return Err(SearchError::new("SORTBY MAX is not supported by FT.SEARCH"));
                }
            }
            b"HIGHLIGHT" => {
                self.shown.highlight.push(highlight(args).ok_or_else(|| bad_arguments("HIGHLIGHT"))?)
            }
            b"SUMMARIZE" => self.shown.summary.push(summary(args).ok_or_else(|| bad_arguments("SUMMARIZE"))?),
            b"LIMIT" => (self.offset, self.count) = limit(args, config.search_results_max as usize)?,
            b"ADDSCORES" => return Err(SearchError::new("ADDSCORES is not supported on FT.SEARCH")),
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Options that say which documents count.
    fn narrow(&mut self, arg: &[u8], args: &mut SearchArgs<'_>) -> Result<bool> {
        match arg.to_ascii_uppercase().as_slice() {
            b"FILTER" => {
                let [Some(field), Some(from), Some(to)] = [args.next_arg(), args.next_arg(), args.next_arg()]
                else {
                    return Err(SearchError::new("FILTER requires 3 arguments"));
                };
                let ((from, excludes_from), (to, excludes_to)) = (bound(from, "lower")?, bound(to, "upper")?);
                let range = Range { from, to, excludes_from, excludes_to };
                self.filters.push(Tree::new(Node::Numbers { field: field.to_vec(), range }));
            }
            b"GEOFILTER" => {
                if args.len() < 5 {
                    return Err(SearchError::new("GEOFILTER requires 5 arguments"));
                }
                let field = args.text("GEOFILTER")?;
                let (longitude, latitude) = (args.float("<lon>")?, args.float("<lat>")?);
                let (radius, unit) = (args.float("<radius>")?, args.text("<unit>")?);
                self.filters.push(Tree::near(field, (longitude, latitude), radius, unit)?);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// The query together with the filters.
    pub fn query(&self, index: &Index) -> Result<Query> {
        let mut query = self.common.parse_query(index, &self.query)?;
        if !self.filters.is_empty() {
            let root = std::mem::replace(&mut query.root, Tree::new(Node::Empty));
            query.root =
                Tree::new(Node::And(std::iter::once(root).chain(self.filters.iter().cloned()).collect()));
        }
        Ok(query)
    }
}

fn bad_arguments(of: &str) -> SearchError {
    SearchError::new(format!("Bad arguments for {of}"))
}

/// `[FIELDS count field …] [TAGS open close]`.
fn highlight(args: &mut SearchArgs<'_>) -> Option<(Vec<Vec<u8>>, Marks)> {
    let (mut fields, mut marks) = (Vec::new(), (b"<b>".to_vec(), b"</b>".to_vec()));
    if args.take("FIELDS") {
        fields = owned(args.list("FIELDS").ok()?);
    }
    if args.take("TAGS") {
        marks = (mark(args)?, mark(args)?);
    }
    Some((fields, marks))
}

/// `[FIELDS count field …] [FRAGS count] [LEN words] [SEPARATOR text]`.
fn summary(args: &mut SearchArgs<'_>) -> Option<(Vec<Vec<u8>>, Summary)> {
    let (mut fields, mut summary) = (Vec::new(), Summary::default());
    loop {
        if args.take("FIELDS") {
            fields = owned(args.list("FIELDS").ok()?);
        } else if args.take("FRAGS") {
            summary.fragments_max = args.count("FRAGS").ok()?;
        } else if args.take("LEN") {
            summary.len = args.count("LEN").ok()?;
        } else if args.take("SEPARATOR") {
            summary.separator = mark(args)?;
        } else {
            return Some((fields, summary));
        }
    }
}

/// A text that may stand at every word of a document.
fn mark(args: &mut SearchArgs<'_>) -> Option<Vec<u8>> {
    const BYTES_MAX: usize = 1024;
    args.next_arg().filter(|text| text.len() <= BYTES_MAX).map(<[u8]>::to_vec)
}

fn owned(args: &[&[u8]]) -> Vec<Vec<u8>> {
    args.iter().map(|arg| arg.to_vec()).collect()
}

/// `title AS t price`. A field that is named twice comes once.
fn returned(args: &[&[u8]]) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
    let (mut fields, mut names, mut args) = (Vec::new(), BTreeSet::new(), SearchArgs::new(args));
    while let Some(field) = args.next_arg() {
        let name = if args.take("AS") {
            args.next_arg()
                .ok_or_else(|| SearchError::new("RETURN path AS name - must be accompanied with NAME"))?
        } else {
            field
        };
        if name.eq_ignore_ascii_case(b"AS") && name != field {
            return Err(SearchError::new("Alias for RETURN cannot be `AS`"));
        }
        if names.insert(name) {
            fields.push((field.to_vec(), name.to_vec()));
        }
    }
    Ok(fields)
}

/// The limit of results that stands for none.
pub(super) const UNLIMITED_RESULTS: usize = 1 << 31;

pub(super) fn limit(args: &mut SearchArgs<'_>, results_max: usize) -> Result<(usize, usize)> {
    if args.len() < 2 {
        return Err(SearchError::new("LIMIT requires two arguments"));
    }
    let [offset, count] = [args.count("LIMIT"), args.count("LIMIT")];
    let (Ok(offset), Ok(count)) = (offset, count) else {
        return Err(SearchError::new("LIMIT needs two numeric arguments"));
    };
    // Clients ask for everything with the largest number of their language.
    let count = if results_max >= UNLIMITED_RESULTS { count.min(results_max) } else { count };
    if count > results_max {
        return Err(SearchError::new(format!("LIMIT exceeds maximum of {results_max}")));
    }
    if offset > results_max {
        return Err(SearchError::new(format!("OFFSET exceeds maximum of {results_max}")));
    }
    Ok((offset, count))
}

fn parameters(args: &mut SearchArgs<'_>) -> Result<Parameters> {
    let pairs = args.list("PARAMS")?;
    if pairs.len() % 2 == 1 {
        return Err(SearchError::new("Parameters must be specified in PARAM VALUE pairs"));
    }
    let mut parameters = Parameters::new();
    for pair in pairs.chunks(2) {
        if parameters.insert(pair[0].to_vec(), pair[1].to_vec()).is_some() {
            return Err(SearchError::about("Duplicate parameter `", pair[0], "`"));
        }
    }
    Ok(parameters)
}

fn dialect(args: &mut SearchArgs<'_>) -> Result<Dialect> {
    if args.is_empty() {
        return Err(SearchError::new("Need an argument for DIALECT"));
    }
    let dialect = args.count("DIALECT").ok().and_then(|dialect| Dialect::try_from(dialect).ok());
    dialect.filter(|dialect| (1..=DIALECT_MAX).contains(dialect)).ok_or_else(|| {
        SearchError::new(format!("DIALECT requires a non negative integer >=1 and <= {DIALECT_MAX}"))
    })
}

/// A number, or `(` before an excluded one.
fn bound(text: &[u8], which: &str) -> Result<(f64, bool)> {
    let (digits, is_excluded) = match text {
        [b'(', digits @ ..] => (digits, true),
        _ => (text, false),
    };
    match parse_float(digits) {
        Some(number) => Ok((number, is_excluded)),
        None => Err(SearchError::about(&format!("Bad {which} range: "), text, "")),
    }
}

pub(super) fn scorer(args: &mut SearchArgs<'_>) -> Result<Scorer> {
    let name = args.text("SCORER")?;
    Scorer::by_name(name).ok_or_else(|| SearchError::about("No such scorer ", name, ""))
}

fn timeout_ms(args: &mut SearchArgs<'_>) -> Result<u64> {
    if args.is_empty() {
        return Err(SearchError::new("Need argument for TIMEOUT"));
    }
    let timeout = args.count("TIMEOUT").map(|timeout| timeout as u64);
    timeout.map_err(|_| SearchError::new("TIMEOUT requires a non negative integer"))
}

pub(super) fn bounds(config: &Config) -> Bounds {
    Bounds {
        rows_max: config.search_aggregate_results_max as usize,
        groups_max: config.search_aggregate_groups_max as usize,
    }
}

pub(super) fn accepts_partial(config: &Config) -> bool {
    config.search_on_timeout != SearchOnTimeout::Fail
}

/// `search-on-timeout` decides whether a query that was cut short shows what it has.
pub(super) fn fail_if_partial(warnings: Warnings, config: &Config) -> Result<()> {
    match warnings {
        _ if accepts_partial(config) => Ok(()),
        Warnings { has_timed_out: true, .. } => Err(SearchError::timeout()),
        Warnings { has_cut_pattern: true, .. } => Err(SearchError::new(
            "Max prefix expansions limit was reached. Raise search-max-prefix-expansions, or set search-on-timeout to return",
        )),
        _ => Ok(()),
    }
}
