//! Passing rows through the steps.
//!
//! Each shard makes a [`ShardRows`]: it executes the steps that need one row at a time, and its share of the first step that needs all
//! rows. The node that was asked joins the results and executes the rest. A single server is one shard.

use std::cell::OnceCell;
use std::cmp::Ordering;

use serde::{Deserialize, Serialize};
use squall_store::budget::Budget;

use super::columns::ColumnGroups;
use super::groups::{Group, Groups};
use super::rows::{FREE_ROW_BYTES, Loader, Row, Rows};
use super::steps::{Loaded, Step, Steps};
use crate::error::Result;
use crate::execute::{Distances, Match, Matches, Warnings};
use crate::first_items::FirstItems;
use crate::meter::Meter;
use crate::value::Value;
use crate::view::IndexView;

/// The work of computing an expression, or of keeping a row.
const ROW_STEPS: usize = 20;

/// What one shard contributes.
#[derive(Default, Serialize, Deserialize)]
pub struct ShardRows {
    /// How many documents the query has found.
    pub found: usize,
    /// Rows that a sort has dropped already.
    dropped: usize,
    warnings: Warnings,
    /// Each with the distance of its document.
    rows: Vec<(f64, Row)>,
    groups: Vec<Group>,
    /// Whether the groups come from several shards, so that some may be equal.
    #[serde(skip)]
    has_equal_groups: bool,
}

impl ShardRows {
    /// How many rows or groups it has.
    pub fn len(&self) -> usize {
        self.rows.len() + self.groups.len()
    }
}

/// A copy of a row that a sort keeps for the time being. It gives back what it has paid when the sort drops it.
struct Candidate<'b> {
    row: (Match, Row),
    paid: usize,
    budget: &'b Budget,
}

impl Drop for Candidate<'_> {
    fn drop(&mut self) {
        self.budget.add_bytes(self.paid);
    }
}

impl Steps {
    /// The steps before the first one that needs all rows, and the others. `nearest`: how many documents a KNN query asks
    /// for. Only all shards together know which these are.
    fn divided(&self, nearest: Option<usize>) -> (&[Step], &[Step]) {
        let needs_all = |step: &Step| {
            nearest.is_some() || matches!(step, Step::Group { .. } | Step::Sort { .. } | Step::Limit { .. })
        };
        self.steps.split_at(self.steps.iter().position(needs_all).unwrap_or(self.steps.len()))
    }

    pub fn part(
        &self,
        view: &IndexView<'_>,
        mut matches: Matches<'_>,
        nearest: Option<usize>,
    ) -> Result<ShardRows> {
        let (early, late) = self.divided(nearest);
        let (mut part, mut kept) = (ShardRows::default(), Vec::new());
        match late.first().filter(|_| nearest.is_none()) {
            Some(Step::Group { by, reducers }) => {
                let mut groups = Groups::new(by, reducers, self.bounds.groups_max, view.meter);
                part.found = match ColumnGroups::new(*view, early, by, reducers, self.form) {
                    Some(columns) => columns.add_all(&mut matches, &mut groups)?,
                    None => {
                        self.each_row(view, &mut matches, early, usize::MAX, |(_, row)| groups.add(row))?
                    }
                };
                part.groups = groups.all;
            }
            Some(Step::Sort { by, max }) => {
                let order =
                    |one: &Candidate<'_>, other: &Candidate<'_>| compare(by, &one.row.1, &other.row.1);
                let (mut first, mut offered) = (FirstItems::new(*max, view.meter, order), 0);
                let budget = &view.meter.budget;
                part.found = self.each_row(view, &mut matches, early, usize::MAX, |row| {
                    offered += 1;
                    if *max > 0 && first.last().is_none_or(|last| compare(by, &row.1, &last.row.1).is_lt()) {
                        view.meter.spend(ROW_STEPS);
                        let paid = row.1.heap_bytes().saturating_sub(FREE_ROW_BYTES);
                        budget.spend_bytes(paid)?;
                        first.push(Candidate { row: row.clone(), paid, budget });
                    }
                    Ok(())
                })?;
                for mut candidate in first.finish() {
                    candidate.paid = 0;
                    budget.add_bytes(FREE_ROW_BYTES);
                    kept.push((candidate.row.0, std::mem::take(&mut candidate.row.1)));
                }
                part.dropped = offered - kept.len();
            }
            step => {
                let wanted = match step {
                    Some(Step::Limit { offset, count }) => offset.saturating_add(*count),
                    _ => usize::MAX,
                };
                part.found = self.each_row(view, &mut matches, early, wanted, |(found, row)| {
                    view.meter.spend(ROW_STEPS);
                    view.meter.budget.add_bytes(FREE_ROW_BYTES);
                    kept.push((*found, std::mem::take(row)));
                    Ok(())
                })?;
            }
        }
        // A row leaves its document here, so it takes along what later steps load.
        for (found, mut row) in view.meter.each(2, kept) {
            let loader = self.loader(view, &matches.distances, found);
            before_groups(late).try_for_each(|step| loader.load(step, &mut row))?;
            part.rows.push((found.distance, row));
        }
        Ok(ShardRows { warnings: matches.warnings, ..part })
    }

    /// Gives `take` the first `wanted` rows that pass the steps. Returns how many documents there are.
    fn each_row(
        &self,
        view: &IndexView<'_>,
        matches: &mut Matches<'_>,
        steps: &[Step],
        mut wanted: usize,
        mut take: impl FnMut(&mut (Match, Row)) -> Result<()>,
    ) -> Result<usize> {
        let (mut count, mut row) = (0, (Match { document: 0, score: 0.0, distance: 0.0 }, Row::default()));
        let counts_filtered =
            self.is_total_exact && steps.iter().any(|step| matches!(step, Step::Filter { .. }));
        'documents: while (wanted > 0 || counts_filtered)
            && let Some(found) = matches.next()
        {
            count += 1;
            row.0 = found;
            let loader = self.loader(view, &matches.distances, found);
            for step in steps {
                loader.load(step, &mut row.1)?;
                if matches!(step, Step::Apply { .. } | Step::Filter { .. })
                    && !compute(step, &mut row.1, view.meter)?
                {
                    count -= usize::from(counts_filtered);
                    continue 'documents;
                }
            }
            if wanted > 0 {
                wanted -= 1;
                take(&mut row)?;
            }
        }
        Ok(count + matches.count_rest())
    }

    fn loader<'l>(&'l self, view: &'l IndexView<'l>, distances: &'l Distances, found: Match) -> Loader<'l> {
        Loader {
            view,
            distances,
            found,
            form: self.form,
            sought: self.sought.as_ref(),
            stored: OnceCell::new(),
        }
    }

    /// Joins the results of all shards, and executes the steps that are left.
    pub fn join(&self, parts: Vec<ShardRows>, nearest: Option<usize>, meter: &Meter<'_>) -> Result<Rows> {
        let mut all = ShardRows::default();
        for part in parts {
            all.found = all.found.saturating_add(part.found);
            all.dropped = all.dropped.saturating_add(part.dropped);
            all.warnings.add(part.warnings);
            all.rows.extend(meter.each(2, part.rows));
            if all.groups.is_empty() {
                all.groups = part.groups;
            } else {
                all.has_equal_groups = true;
                all.groups.extend(meter.each(2, part.groups));
            }
        }
        if let Some(count) = nearest {
            meter.sort(&mut all.rows, &|one, other| one.0.total_cmp(&other.0));
            all.rows.truncate(count);
            all.found = all.rows.len();
        }
        self.run(self.divided(nearest).1, all, meter)
    }

    /// A row with all that the steps load, for a caller that chooses the documents itself.
    pub fn row_of(&self, view: &IndexView<'_>, document: u32) -> Result<Row> {
        let (mut row, distances) = (Row::default(), Distances::default());
        let loader = self.loader(view, &distances, Match { document, score: 0.0, distance: 0.0 });
        view.meter.budget.add_bytes(FREE_ROW_BYTES);
        before_groups(&self.steps).try_for_each(|step| loader.load(step, &mut row))?;
        Ok(row)
    }

    /// Gives such a row its score, and the scores that have names.
    pub fn rate(&self, row: &mut Row, score: f64, named: impl Fn(&[u8]) -> Option<f64>) {
        for step in before_groups(&self.steps) {
            let (value, into) = match step {
                Step::Load { loaded: Loaded::Score, into } => (Some(score), into),
                Step::Load { loaded: Loaded::Distance(name), into } => (named(name), into),
                _ => continue,
            };
            *row.value_mut(*into) = value.map_or(Value::Missing, Value::Number);
        }
    }

    /// Executes all steps for such rows.
    pub fn run_on(&self, rows: Vec<Row>, meter: &Meter<'_>) -> Result<Rows> {
        let (found, rows) = (rows.len(), rows.into_iter().map(|row| (0.0, row)).collect());
        self.run(&self.steps, ShardRows { found, rows, ..ShardRows::default() }, meter)
    }

    fn run(&self, steps: &[Step], mut all: ShardRows, meter: &Meter<'_>) -> Result<Rows> {
        let mut rows: Vec<Row> = meter.each(1, all.rows).map(|(_, row)| row).collect();
        let mut total = all.found;
        if steps.iter().any(|step| matches!(step, Step::Apply { .. } | Step::Group { .. })) {
            // The shards have paid for their rows, and the steps may make as much again of them.
            let rows = meter.each(2, &rows).map(|row| FREE_ROW_BYTES + row.heap_bytes());
            meter.budget.add_bytes(rows.sum::<usize>() + all.groups.len() * FREE_ROW_BYTES);
        }
        for step in steps {
            match step {
                Step::Load { .. } | Step::LoadAll => {}
                Step::Group { by, reducers } => {
                    let mut groups = Groups::new(by, reducers, self.bounds.groups_max, meter);
                    match std::mem::take(&mut all.groups) {
                        of_shards if all.has_equal_groups => groups.merge(of_shards),
                        // A shard sends either groups or rows, so no row will look for these.
                        of_one_shard => groups.all = of_one_shard,
                    }
                    groups.check_size()?;
                    meter.each(ROW_STEPS, rows).try_for_each(|row| groups.add(&row))?;
                    rows = groups.finish();
                    total = rows.len();
                }
                Step::Sort { by, max } => {
                    total = rows.len().saturating_add(std::mem::take(&mut all.dropped));
                    let mut first =
                        FirstItems::new(*max, meter, |one: &Row, other: &Row| compare(by, one, other));
                    meter.each(ROW_STEPS, rows).for_each(|row| first.push(row));
                    rows = first.finish();
                }
                Step::Limit { offset, count } => {
                    rows = meter.each(5, rows).skip(*offset).take(*count).collect()
                }
                Step::Apply { .. } | Step::Filter { .. } => {
                    for mut row in std::mem::take(&mut rows) {
                        if compute(step, &mut row, meter)? {
                            rows.push(row);
                        } else if self.is_total_exact {
                            total = total.saturating_sub(1);
                        }
                    }
                }
            }
        }
        rows.truncate(self.bounds.rows_max);
        // The reply has the names of the columns in each row.
        let names: usize = self.columns.iter().map(Vec::len).sum();
        meter.budget.spend_bytes(rows.len().saturating_mul(names.saturating_sub(FREE_ROW_BYTES)))?;
        Ok(Rows {
            total,
            warnings: all.warnings,
            form: self.form,
            sort_column: None,
            columns: self.columns.clone(),
            rows: rows.into_iter(),
        })
    }
}

/// The steps whose rows are documents.
fn before_groups(steps: &[Step]) -> impl Iterator<Item = &Step> {
    steps.iter().take_while(|step| !matches!(step, Step::Group { .. }))
}

/// Executes APPLY or FILTER. False if the row is dropped.
fn compute(step: &Step, row: &mut Row, meter: &Meter<'_>) -> Result<bool> {
    let (Step::Apply { expression, columns, .. } | Step::Filter { expression, columns }) = step else {
        return Ok(true);
    };
    meter.spend(ROW_STEPS);
    let value = expression.evaluate(&|place| row.value(columns[place]).clone(), meter)?;
    let Step::Apply { into, .. } = step else { return Ok(value.is_true()) };
    row.change(*into, &meter.budget, |old| {
        *old = value;
        Ok(())
    })?;
    Ok(true)
}

fn compare(by: &[(usize, bool)], one: &Row, other: &Row) -> Ordering {
    let order = |(column, is_descending): &(usize, bool)| {
        one.value(*column).sort_order(other.value(*column), *is_descending)
    };
    by.iter().map(order).find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}
