//! `REDUCE COLLECT n FIELDS {* | count @field …} [SORTBY count @field [ASC | DESC] …] [LIMIT offset count] [DISTINCT]`: the rows of
//! a group, as a list of maps.

use serde::{Deserialize, Serialize};

use super::rows::Row;
use super::steps::{Pipeline, SORTED_DEFAULT};
use crate::arguments::{SearchArgs, bad};
use crate::error::{Result, SearchError};
use crate::fields::Fields;
use crate::meter::Meter;
use crate::value::Value;

const FIELDS_MAX: usize = 1024;
const SORT_KEYS_MAX: usize = 8;

#[derive(Debug)]
pub struct Collect {
    /// Names, and their columns.
    fields: Vec<(Vec<u8>, usize)>,
    /// `FIELDS *` also takes what `LOAD *` has loaded.
    takes_all: bool,
    order: Vec<(usize, bool)>,
    offset: usize,
    count: usize,
    is_distinct: bool,
}

#[derive(Serialize, Deserialize)]
pub struct Collected {
    sort_keys: Vec<Value>,
    fields: Fields,
}

/// The rows of one group so far.
#[derive(Default, Serialize, Deserialize)]
pub struct CollectedRows {
    rows: Vec<Collected>,
    /// How many were left when the others were last dropped.
    kept: usize,
}

impl Collected {
    fn size(&self) -> isize {
        let fields = self.fields.iter().map(|(name, value)| name.len() + value.size());
        fields.chain(self.sort_keys.iter().map(Value::size)).sum::<usize>() as isize
            + size_of::<Collected>() as isize
    }
}

impl Collect {
    pub fn parse(arguments: &[&[u8]], pipeline: &mut Pipeline<'_>) -> Result<Collect> {
        let mut args = SearchArgs::new(arguments);
        let (mut fields, mut takes_all, mut order, mut limit, mut is_distinct) =
            (Vec::new(), false, Vec::new(), None, false);
        while let Some(arg) = args.next_arg() {
            match arg.to_ascii_uppercase().as_slice() {
                b"FIELDS" if args.take("*") => takes_all = true,
                b"FIELDS" => {
                    if !args.clone().count("FIELDS").is_ok_and(|count| (1..=FIELDS_MAX).contains(&count)) {
                        return Err(SearchError::new(format!("FIELDS count must be in [1, {FIELDS_MAX}]")));
                    }
                    for written in args.list("FIELDS")? {
                        let name = prefixed_name(written, "FIELDS")?;
                        if fields.iter().all(|(known, _)| known != name) {
                            fields.push((name.to_vec(), pipeline.reduced_column(name)?));
                        }
                    }
                }
                b"SORTBY" => order = read_order(args.list("SORTBY")?, pipeline)?,
                b"LIMIT" => limit = Some((args.count("LIMIT")?, args.count("LIMIT")?)),
                b"DISTINCT" => is_distinct = true,
                _ => {
                    return Err(SearchError::about(
                        "Bad arguments for COLLECT: Unknown argument `",
                        arg,
                        "`",
                    ));
                }
            }
        }
        if takes_all {
            fields = pipeline.shown_columns();
        } else if fields.is_empty() {
            return Err(bad("COLLECT", "FIELDS is required"));
        }
        let rows_max = pipeline.bounds.rows_max;
        let (offset, count) =
            limit.unwrap_or((0, if order.is_empty() { rows_max } else { SORTED_DEFAULT.min(rows_max) }));
        if let Some((what, _)) =
            [("count", count), ("offset", offset)].iter().find(|(_, number)| *number > rows_max)
        {
            return Err(SearchError::new(format!("LIMIT {what} exceeds maximum of {rows_max}")));
        }
        Ok(Collect { fields, takes_all, order, offset, count, is_distinct })
    }

    /// Returns by how many bytes the rows have grown.
    pub fn add(&self, all: &mut CollectedRows, row: &Row, meter: &Meter<'_>) -> isize {
        let named = self.fields.iter().map(|(name, column)| (name, row.value(*column)));
        let others = row
            .fields
            .iter()
            .filter(|(name, _)| self.takes_all && self.fields.iter().all(|(known, _)| known != name));
        let fields = named
            .chain(others.map(|(name, value)| (name, value)))
            .filter(|(_, value)| **value != Value::Missing);
        let collected = Collected {
            sort_keys: self.order.iter().map(|(column, _)| row.value(*column).clone()).collect(),
            fields: fields.map(|(name, value)| (name.clone(), value.clone())).collect(),
        };
        let size = collected.size();
        meter.spend(20 + size as usize / 16);
        all.rows.push(collected);
        let may_drop = self.is_distinct || all.rows.len() / 2 >= self.offset.saturating_add(self.count);
        if !may_drop || all.rows.len() < 2 * all.kept + 16 {
            return size;
        }
        let total = |all: &CollectedRows| all.rows.iter().map(Collected::size).sum::<isize>();
        let before = total(all);
        self.keep_first(all, meter);
        size + total(all) - before
    }

    pub fn merge(all: &mut CollectedRows, more: CollectedRows) {
        all.rows.extend(more.rows);
    }

    pub fn finish(&self, mut all: CollectedRows, meter: &Meter<'_>) -> Value {
        self.keep_first(&mut all, meter);
        Value::List(all.rows.into_iter().skip(self.offset).map(|row| Value::Map(row.fields)).collect())
    }

    /// Sorts the rows, and drops those that cannot be in the result.
    fn keep_first(&self, all: &mut CollectedRows, meter: &Meter<'_>) {
        if !self.order.is_empty() {
            meter.sort(&mut all.rows, &|one, other| {
                let keys = one.sort_keys.iter().zip(&other.sort_keys).zip(&self.order);
                let mut orders =
                    keys.map(|((one, other), (_, is_descending))| one.sort_order(other, *is_descending));
                orders.find(|order| order.is_ne()).unwrap_or(std::cmp::Ordering::Equal)
            });
        }
        if self.is_distinct {
            let mut seen = std::collections::BTreeSet::new();
            all.rows.retain(|row| {
                meter.spend(20);
                let mut fields = row.fields.clone();
                fields.sort_by(|one, other| one.0.cmp(&other.0));
                seen.insert(Value::Map(fields).hash_key())
            });
        }
        all.rows.truncate(self.offset.saturating_add(self.count));
        all.kept = all.rows.len();
    }
}

fn read_order(keys: &[&[u8]], pipeline: &mut Pipeline<'_>) -> Result<Vec<(usize, bool)>> {
    let (mut keys, mut order) = (SearchArgs::new(keys), Vec::new());
    while let Some(written) = keys.next_arg() {
        if order.len() == SORT_KEYS_MAX {
            return Err(SearchError::new(format!("SORTBY exceeds maximum of {SORT_KEYS_MAX} fields")));
        }
        order.push((pipeline.reduced_column(prefixed_name(written, "SORTBY")?)?, keys.is_descending()));
    }
    Ok(order)
}

/// The name in `@name`, or a JSON path.
pub(super) fn prefixed_name<'w>(written: &'w [u8], of: &str) -> Result<&'w [u8]> {
    match written {
        [b'@', name @ ..] => Ok(name),
        [b'$', ..] => Ok(written),
        _ => Err(SearchError::about(
            "Missing prefix: name requires '@' prefix, JSON path require '$' prefix, got: ",
            written,
            &format!(" in {of}"),
        )),
    }
}
