//! Finding series by their labels. A filter is `label=value` or `label=(value,…)`, the same with `!=`, `label=` for series
//! without the label, or `label!=` for those with it.

use squall_dataset::{CommandError, Dataset};
use squall_resp::Args;
use squall_store::time_series::{Labels, TimeSeries};

/// All have to be true of a series. Without any, all series that have labels are found.
#[derive(Default)]
pub(super) struct Filters<'a>(Vec<Filter<'a>>);

struct Filter<'a> {
    label: &'a [u8],
    /// `None`: any.
    values: Option<Vec<&'a [u8]>>,
    is_wanted: bool,
}

impl<'a> Filters<'a> {
    pub fn parse(args: Args<'a>) -> Result<Filters<'a>, CommandError> {
        let filters: Option<Vec<Filter<'_>>> = args.iter().map(Filter::parse).collect();
        let filters = Filters(filters.ok_or(CommandError::line("ERR TSDB: failed parsing labels"))?);
        if filters.matchers().next().is_none() {
            return Err(CommandError::line("ERR TSDB: please provide at least one matcher"));
        }
        Ok(filters)
    }

    /// The filters that series can be looked up by, with their values.
    fn matchers(&self) -> impl Iterator<Item = (&'a [u8], &[&'a [u8]])> {
        let wanted = self.0.iter().filter(|filter| filter.is_wanted);
        wanted.filter_map(|filter| Some((filter.label, filter.values.as_deref()?)))
    }

    /// The most work that finding the keys takes, beyond that for a usual number of filters.
    pub fn steps_max(&self, data: &Dataset, db: usize) -> usize {
        const FREE_FILTERS: usize = 256;
        self.0.len().saturating_sub(FREE_FILTERS).saturating_mul(data.keyspace.db(db).len())
    }

    /// The keys of the series in a database, in order.
    pub fn keys(&self, data: &Dataset, db: usize) -> Vec<Vec<u8>> {
        let now = data.now.unix_ms();
        let series = data.keyspace.db(db);
        let candidates = |(label, values): &(&[u8], &[&[u8]])| -> usize {
            values.iter().map(|value| series.series_with(label, value).len()).sum()
        };
        let is_found = |key: &&[u8]| {
            let entry =
                series.lookup(key).filter(|entry| !entry.is_expired(now) && !data.is_in_hidden_slot(db, key));
            let found = entry.and_then(|entry| entry.collection::<TimeSeries>());
            found.is_some_and(|found| self.0.iter().all(|filter| filter.accepts(found.labels())))
        };
        let mut keys: Vec<Vec<u8>> = match self.matchers().min_by_key(candidates) {
            Some((label, values)) => {
                let found = values.iter().flat_map(|value| series.series_with(label, value));
                found.filter(is_found).map(<[u8]>::to_vec).collect()
            }
            None => series.labelled_series().filter(is_found).map(<[u8]>::to_vec).collect(),
        };
        keys.sort_unstable();
        keys.dedup();
        keys
    }
}

impl<'a> Filter<'a> {
    fn parse(text: &'a [u8]) -> Option<Filter<'a>> {
        let equals = text.iter().position(|byte| *byte == b'=')?;
        let (label, value) = (&text[..equals], &text[equals + 1..]);
        let (label, is_wanted) = label.strip_suffix(b"!").map_or((label, true), |label| (label, false));
        let values = match value.strip_prefix(b"(") {
            Some(list) => Some(parse_list(list.strip_suffix(b")")?)?),
            None => (!value.is_empty()).then(|| vec![value]),
        };
        // Without a value, `=` asks for series that do not have the label.
        let is_wanted = is_wanted != values.is_none();
        (!label.is_empty()).then_some(Filter { label, values, is_wanted })
    }

    fn accepts(&self, labels: &Labels) -> bool {
        let is_value =
            |value: &[u8]| self.values.as_ref().is_none_or(|values| values.binary_search(&value).is_ok());
        labels.get(self.label).is_some_and(is_value) == self.is_wanted
    }
}

/// The values between parentheses, sorted. Spaces before them do not count.
fn parse_list(list: &[u8]) -> Option<Vec<&[u8]>> {
    if list.is_empty() {
        return Some(Vec::new());
    }
    let values = list.split(|byte| *byte == b',').map(<[u8]>::trim_ascii_start);
    let mut values: Vec<&[u8]> =
        values.map(|value| (!value.is_empty()).then_some(value)).collect::<Option<_>>()?;
    values.sort_unstable();
    values.dedup();
    Some(values)
}
