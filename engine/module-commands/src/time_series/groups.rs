//! GROUPBY label REDUCE reducer: one series for each value of a label, with an aggregation of the samples of the same time.

use std::collections::BTreeMap;

use squall_dataset::CommandError;
use squall_resp::Args;
use squall_store::time_series::{Aggregation, Aggregator, Sample};

use super::query::Row;
use super::values::Values;

pub(super) struct Groups<'a> {
    pub label: &'a [u8],
    pub reducer: Aggregation,
}

impl<'a> Groups<'a> {
    /// Parses what follows the filters.
    pub fn parse(args: Args<'a>, whole: Args<'_>) -> Result<Groups<'a>, CommandError> {
        if args.len() != 4 || !args.at(2).eq_ignore_ascii_case(b"REDUCE") {
            return Err(super::ARITY.error(whole));
        }
        use Aggregation::{First, Last, Twa};
        let reducer =
            Aggregation::by_name(args.at(3)).filter(|reducer| !matches!(reducer, First | Last | Twa));
        let reducer = reducer.ok_or(CommandError::line("ERR TSDB: Invalid reducer type"))?;
        Ok(Groups { label: args.at(1), reducer })
    }

    /// One series of several ones, in order of time.
    pub fn reduce(&self, series: impl Iterator<Item = Vec<Row>>) -> Vec<Row> {
        let mut times: BTreeMap<u64, Aggregator> = BTreeMap::new();
        for (time, values) in series.flatten() {
            let state = times.entry(time).or_insert_with(|| Aggregator::new(self.reducer));
            state.push(Sample { time, value: values[0] });
        }
        times.into_iter().map(|(time, state)| (time, Values::One(state.result()))).collect()
    }
}
