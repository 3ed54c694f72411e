//! The JSON family: the commands of RedisJSON.
//!
//! - `get.rs`: JSON.GET and MGET; `inspect.rs`: types, lengths and keys; `expanded.rs`: values as replies of their own
//!   kinds;
//! - `set.rs`: JSON.SET, MSET and DEL; `merge.rs`: JSON.MERGE; `arrays.rs`, `numbers.rs` and `scalars.rs`: changes of one
//!   kind of value. `edit.rs` has what all changes share;
//! - `command_table.rs`: the commands as data.
//!
//! A path with `$` answers with a result for each match. A legacy path answers with one result, or an error.
//! As in RedisJSON, the commands check the number of their arguments themselves.

mod arrays;
mod command_table;
mod edit;
mod expanded;
mod get;
mod inspect;
mod merge;
mod numbers;
mod scalars;
mod set;

pub use command_table::COMMANDS;
pub use expanded::reply_expanded;

use squall_dataset::arguments::arity::ArityCheck;
use squall_dataset::budgets::SMALL_WRITE_BYTES;
use squall_dataset::{CommandError, DataContext, Dataset};
use squall_store::budget::Budget;
use squall_store::document::path::{Missing, Path, Projection};
use squall_store::document::{Document, JsonError, JsonValue, View, print};

const NO_KEY: CommandError = CommandError::Line(std::borrow::Cow::Borrowed(
    "ERR could not perform this operation on a key that doesn't exist",
));

const NO_PLACE: CommandError = CommandError::Line(std::borrow::Cow::Borrowed(
    "ERR only JSON.GET, JSON.MGET and JSON.RESP accept a path that computes its values",
));

const TOO_COSTLY: CommandError = CommandError::Line(std::borrow::Cow::Borrowed(
    "ERR the path visits or matches too much of this document",
));

const ARITY: ArityCheck = ArityCheck::LowerCaseName;

/// RedisJSON has an error of its own for a key of another type.
fn wrong_type(error: CommandError) -> CommandError {
    match error {
        CommandError::WrongType => CommandError::line("Existing key has wrong Redis type"),
        other => other,
    }
}

/// The document under a key.
fn read<'d>(data: &'d mut Dataset, db: usize, key: &[u8]) -> Result<Option<&'d Document>, CommandError> {
    data.read::<Document>(db, key).map_err(wrong_type)
}

/// Whether a command that changes documents finds one under the key.
fn exists(data: &mut Dataset, db: usize, key: &[u8]) -> Result<bool, CommandError> {
    match data.lookup_no_notify(db, key) {
        Some(entry) if entry.collection::<Document>().is_none() => Err(wrong_type(CommandError::WrongType)),
        entry => Ok(entry.is_some()),
    }
}

fn utf8(bytes: &[u8]) -> Result<&str, CommandError> {
    std::str::from_utf8(bytes).map_err(|_| CommandError::line("Couldn't parse as UTF-8 string"))
}

/// A path as the client wrote it.
struct PathArgument<'a> {
    text: &'a str,
    path: Path,
}

impl<'a> PathArgument<'a> {
    /// The path at this index, which follows a key. Without one it is the root, as an legacy path. That the key has no
    /// document is said before that the path is wrong: the root stands in for such a path.
    fn parse(context: &mut DataContext<'a>, index: usize) -> Result<PathArgument<'a>, CommandError> {
        let added_bytes = context.args.iter().skip(index + 1).map(<[u8]>::len).sum();
        PathArgument::for_key(context, index - 1, context.args.get(index).unwrap_or(b"."), added_bytes)
    }

    /// The same for the key at `key_at`. `added_bytes`: what each match gets.
    fn for_key(
        context: &mut DataContext<'a>,
        key_at: usize,
        text: &'a [u8],
        added_bytes: usize,
    ) -> Result<PathArgument<'a>, CommandError> {
        let key = context.arg(key_at);
        Path::charge_text(text, context.budget)?;
        match PathArgument::of(text) {
            Err(_) if !exists(context.data, context.db, key)? => {
                let root = PathArgument::of(if text.starts_with(b"$") { b"$" } else { b"." })?;
                Ok(PathArgument { text: utf8(text)?, ..root })
            }
            path => path?.checked(context, key, added_bytes),
        }
    }

    /// The path of a change of the document under a key.
    fn for_change(
        context: &mut DataContext<'_>,
        key: &[u8],
        text: &'a str,
        added_bytes: usize,
    ) -> Result<Self, CommandError> {
        Path::charge_text(text.as_bytes(), context.budget)?;
        PathArgument::of(text.as_bytes())?.checked(context, key, added_bytes)
    }

    /// Refuses a path that costs too much in the document under a key. `added_bytes`: what each match gets. A replica does what
    /// its primary has done.
    #[inline]
    fn checked(
        self,
        context: &mut DataContext<'_>,
        key: &[u8],
        added_bytes: usize,
    ) -> Result<Self, CommandError> {
        // Earlier releases have taken such a path for a name.
        if Projection::is_possible(self.text)
            && !context.data.is_replaying()
            && Projection::parse(self.text).is_some()
        {
            return Err(NO_PLACE);
        }
        let may_multiply = self.path.may_be_costly(added_bytes);
        if (may_multiply || added_bytes > 0 && self.path.missing() == Missing::Several)
            && !context.data.is_replaying()
            && let Some(entry) = context.data.lookup_no_notify(context.db, key)
            && let Some(document) = entry.collection::<Document>()
            && (may_multiply || added_bytes * document.value().stored_bytes() > SMALL_WRITE_BYTES)
        {
            let root = document.value();
            let cost = self.path.cost(root, added_bytes).ok_or(TOO_COSTLY)?;
            context.budget.allow_reading(root.stored_bytes() + added_bytes);
            context.budget.spend_steps(cost.steps)?;
            context.budget.spend_bytes(cost.matches * added_bytes)?;
            context.data.check_growth(context.db, key, cost.matches * added_bytes)?;
        }
        Ok(self)
    }

    fn of(text: &'a [u8]) -> Result<PathArgument<'a>, CommandError> {
        let text = utf8(text)?;
        let path = Path::parse(text).map_err(|fault| match Projection::parse(text) {
            Some(_) => NO_PLACE,
            None => CommandError::line(fault.to_string()),
        })?;
        Ok(PathArgument { text, path })
    }

    /// The path with its `$`, which most errors name.
    fn with_root(&self) -> String {
        match self.text {
            _ if !self.path.is_legacy => self.text.to_owned(),
            "." => "$".to_owned(),
            text if text.starts_with('.') => format!("${text}"),
            text => format!("$.{text}"),
        }
    }

    /// `what` ends the error: "does not exist", and what else could be the matter.
    fn error(&self, what: &str) -> CommandError {
        CommandError::line(format!("ERR Path '{}' {what}", self.with_root()))
    }

    /// The same with the path as it was written.
    fn plain_error(&self, what: &str) -> CommandError {
        CommandError::line(format!("ERR Path '{}' {what}", self.text))
    }
}

/// The path of a command that returns values. It may be a projection.
struct Query<'a> {
    /// For a projection, the path to the elements of its result.
    path: PathArgument<'a>,
    projection: Option<Projection>,
    /// Its work counts even if it visits no value twice.
    is_one_of_many: bool,
}

impl<'a> Query<'a> {
    /// Parses the paths of a command, after all have been paid for.
    fn parse_all(texts: &[&'a [u8]], budget: &Budget) -> Result<Vec<Query<'a>>, CommandError> {
        const FEW: usize = 8;
        texts.iter().try_for_each(|text| Path::charge_text(text, budget))?;
        let query = |text: &&'a [u8]| Ok(Query { is_one_of_many: texts.len() > FEW, ..Query::of(text)? });
        texts.iter().map(query).collect()
    }

    fn parse(text: &'a [u8], budget: &Budget) -> Result<Query<'a>, CommandError> {
        Path::charge_text(text, budget)?;
        Query::of(text)
    }

    fn of(text: &'a [u8]) -> Result<Query<'a>, CommandError> {
        let (path, text) = (PathArgument::of(text), utf8(text)?);
        let may_compute = path.is_err() || Projection::is_possible(text);
        match may_compute.then(|| Projection::parse(text)).flatten() {
            None => Ok(Query { path: path?, projection: None, is_one_of_many: false }),
            projection => Ok(Query {
                path: PathArgument { text, path: Path::children() },
                projection,
                is_one_of_many: false,
            }),
        }
    }

    /// Calls `read` with the value in which the query's path finds the results.
    fn run<R>(
        &self,
        root: JsonValue<'_>,
        budget: &Budget,
        read: impl FnOnce(JsonValue<'_>) -> Result<R, CommandError>,
    ) -> Result<R, CommandError> {
        if let Some(projection) = &self.projection {
            let (values, steps) = projection.evaluate(root).ok_or(TOO_COSTLY)?;
            budget.spend_steps(steps)?;
            return read(values.value());
        }
        if self.is_one_of_many || self.path.path.may_be_costly(0) {
            budget.spend_steps(self.path.path.cost(root, 0).ok_or(TOO_COSTLY)?.steps)?;
        }
        read(root)
    }
}

/// Reads a value of a document from an argument. RedisJSON 2 and earlier releases have ignored what follows the value, and logged it.
fn parse_value(data: &Dataset, text: &[u8]) -> Result<Parsed, CommandError> {
    let (text, error) = (utf8(text)?, |fault: JsonError| CommandError::line(fault.to_string()));
    let parsed = Document::parse(text).map_err(error)?;
    if !parsed.rest.is_empty() && !data.is_replaying() {
        parsed.check_end(text).map_err(error)?;
    }
    Ok(Parsed { value: parsed.document, depth: parsed.depth })
}

struct Parsed {
    value: Document,
    /// How deep its arrays and objects nest.
    depth: usize,
}

/// Reads an argument that is compared with values or added to them. Nothing may follow the value.
fn parse_operand(text: &[u8]) -> Result<Document, CommandError> {
    Document::parse_whole(utf8(text)?).map_err(|fault| CommandError::line(format!("ERR {fault}")))
}

fn text_of(value: JsonValue<'_>) -> Vec<u8> {
    let mut text = Vec::new();
    print(value, &Default::default(), 0, &mut text);
    text
}

/// The name of a value's type in JSON.TYPE and in errors.
fn type_name(value: JsonValue<'_>) -> &'static str {
    use squall_store::document::Number;
    match value.view() {
        View::Null => "null",
        View::Bool(_) => "boolean",
        View::Number(Number::Float(_)) => "number",
        View::Number(_) => "integer",
        View::String(_) => "string",
        View::Array(_) => "array",
        View::Object(_) => "object",
    }
}

fn wrong_value(expected: &str, found: &str) -> CommandError {
    CommandError::line(format!("WRONGTYPE wrong type of path value - expected {expected} but found {found}"))
}
