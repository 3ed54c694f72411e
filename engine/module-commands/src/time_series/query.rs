//! The options of a range of samples: `from to [LATEST] [FILTER_BY_TS time …] [FILTER_BY_VALUE min max] [COUNT n]
//! [[ALIGN time] AGGREGATION aggregation,… duration [BUCKETTIMESTAMP which] [EMPTY]]`, and its samples.

use squall_dataset::CommandError;
use squall_dataset::arguments::float::parse_float;
use squall_resp::{Args, Reply, one_of};
use squall_store::budget::Budget;
use squall_store::parse_i64;
use squall_store::time_series::{
    Aggregated, Aggregation, Buckets, Grouping, Sample, Selection, TimeSeries, row_bytes,
};

use super::options::refuse_unknown;
use super::values::Values;
use super::{ARITY, parse_time, reply_value};

pub(super) struct Query {
    pub from: u64,
    pub to: u64,
    /// Whether the last bucket of a compaction counts before it ends.
    pub with_latest: bool,
    times: Option<Vec<u64>>,
    values: Option<(f64, f64)>,
    pub count: usize,
    pub grouping: Option<GroupingOptions>,
    pub is_reverse: bool,
}

pub(super) struct GroupingOptions {
    buckets: Buckets,
    /// For each series of TS.NRANGE its own, otherwise for all.
    pub aggregations: Vec<Vec<Aggregation>>,
    time: BucketTime,
    with_empty: bool,
}

/// Which time is reported for a bucket.
#[derive(Clone, Copy)]
enum BucketTime {
    Start,
    Middle,
    End,
}

/// A time with its values: one, or one for each aggregation.
pub(super) type Row = (u64, Values);

impl Query {
    /// Parses what follows the key. `series`: how many series have aggregations of their own.
    pub fn parse(args: Args<'_>, is_reverse: bool, series: usize) -> Result<Query, CommandError> {
        let (first, last) = (args.at(0), args.at(1));
        let from = match first {
            b"-" => 0,
            text => parse_time(text).ok_or(CommandError::line("ERR TSDB: wrong fromTimestamp"))?,
        };
        let to = match last {
            b"+" => u64::MAX,
            text => parse_time(text).ok_or(CommandError::line("ERR TSDB: wrong toTimestamp"))?,
        };
        let options = args.skip(2);
        let count = parse_count(options, series)?;
        let grouping = parse_grouping(options, series)?;
        let align = options.position("ALIGN").map(|at| options.get(at + 1).unwrap_or_default());
        let grouping = match (grouping, align) {
            (None, Some(_)) => {
                return Err(CommandError::line(
                    "ERR TSDB: ALIGN parameter can only be used with AGGREGATION",
                ));
            }
            (Some(mut grouping), Some(align)) => {
                grouping.buckets.align = parse_align(align, (first, from), (last, to))?;
                Some(grouping)
            }
            (grouping, None) => grouping,
        };
        let (times, values) = (parse_times(options)?, parse_values(options)?);
        check_names(options, series)?;
        Ok(Query {
            from,
            to,
            with_latest: options.position("LATEST").is_some(),
            times,
            values,
            count,
            grouping,
            is_reverse,
        })
    }

    /// The rows of a series. `latest`: the last bucket of a compaction, which has not ended.
    pub fn rows(
        &self,
        series: &TimeSeries,
        latest: Option<Sample>,
        number: usize,
        budget: &Budget,
    ) -> Result<Vec<Row>, CommandError> {
        let selection =
            Selection { from: self.from, to: self.to, times: self.times.as_deref(), values: self.values };
        let latest = latest.filter(|sample| self.with_latest && (self.from..=self.to).contains(&sample.time));
        let mut with_latest = None;
        if let Some(latest) = latest {
            // The clone shares all samples.
            let mut series = series.clone();
            let _ = series.add(latest, squall_store::time_series::DuplicatePolicy::Last);
            with_latest = Some(series);
        }
        let series = with_latest.as_ref().unwrap_or(series);
        let Some(grouping) = &self.grouping else {
            let row = |sample: Sample| (sample.time, Values::One(sample.value));
            let selected = |sample: &Sample| selection.has(sample);
            return Ok(match self.is_reverse {
                true => series
                    .samples_back(self.from, self.to)
                    .filter(selected)
                    .take(self.count)
                    .map(row)
                    .collect(),
                false => {
                    series.samples(self.from, self.to).filter(selected).take(self.count).map(row).collect()
                }
            });
        };
        let wanted = Grouping {
            buckets: grouping.buckets,
            aggregations: &grouping.aggregations[number.min(grouping.aggregations.len() - 1)],
            with_empty: grouping.with_empty,
            count: self.count,
            budget,
        };
        let (selection, wanted) = match self.is_reverse {
            true => (
                Selection { from: series.start_of_last(&selection, &wanted), ..selection },
                Grouping { count: usize::MAX, ..wanted },
            ),
            false => (selection, wanted),
        };
        let buckets = series.aggregate(&selection, &wanted)?;
        let rows =
            buckets.into_iter().map(|(start, values): Aggregated| (grouping.time_of(start), values.into()));
        Ok(match self.is_reverse {
            true => rows.rev().take(self.count).collect(),
            false => rows.collect(),
        })
    }

    /// Whether it shows all empty buckets between the samples.
    pub fn fills_gaps(&self) -> bool {
        self.times.is_none()
            && self.values.is_none()
            && self.grouping.as_ref().is_some_and(|grouping| grouping.with_empty)
    }

    /// What the empty buckets of such a query take at least.
    pub fn empty_bytes_min(&self, series: &TimeSeries) -> usize {
        let Some(grouping) = &self.grouping else { return 0 };
        let all = series.empty_buckets_min(self.from, self.to, grouping.buckets);
        let len = if all <= self.count { all } else { self.count.saturating_sub(series.visible_len()) };
        len.saturating_mul(row_bytes(grouping.aggregations[0].len()))
    }

    /// The names of the aggregations.
    pub fn aggregation_names(&self) -> impl ExactSizeIterator<Item = &'static str> {
        let aggregations =
            self.grouping.as_ref().map(|grouping| &grouping.aggregations[0][..]).unwrap_or_default();
        aggregations.iter().map(|aggregation| aggregation.name())
    }
}

pub(super) fn reply_rows(reply: &mut Reply<'_>, rows: &[Row]) {
    reply.array(rows.len());
    for (time, values) in rows {
        reply.array(1 + values.len());
        reply.integer(*time as i64);
        values.iter().for_each(|value| reply_value(reply, *value));
    }
}

impl GroupingOptions {
    fn time_of(&self, start: u64) -> u64 {
        let offset = match self.time {
            BucketTime::Start => 0,
            BucketTime::Middle => self.buckets.duration / 2,
            BucketTime::End => self.buckets.duration,
        };
        start.saturating_add(offset).min(i64::MAX as u64)
    }
}

/// Refuses a mistyped option, without which the reply would have other samples than the client wants.
fn check_names(options: Args<'_>, series: usize) -> Result<(), CommandError> {
    let mut known = [
        ("FILTER_BY_TS", 0),
        ("SELECTED_LABELS", 0),
        ("LATEST", 0),
        ("FILTER_BY_VALUE", 2),
        ("COUNT", 1),
        ("ALIGN", 1),
        ("AGGREGATION", series + 1),
        ("BUCKETTIMESTAMP", 1),
        ("EMPTY", 0),
        ("WITHLABELS", 0),
        ("EXCLUDEEMPTY", 0),
    ];
    // The first two take a list, which ends at the next option.
    let behind = |name| options.skip(options.position(name).map_or(options.len(), |at| at + 1));
    let times = behind("FILTER_BY_TS").iter().map_while(parse_time).count();
    let labels = behind("SELECTED_LABELS").iter().take_while(|word| one_of(word, &known).is_none()).count();
    (known[0].1, known[1].1) = (times, labels);
    refuse_unknown(options, &known)
}

fn parse_count(options: Args<'_>, series: usize) -> Result<usize, CommandError> {
    // COUNT may also be the name of an aggregation.
    let names = options.position("AGGREGATION").map_or(0..0, |at| at + 1..at + 1 + series);
    let is_count = |(at, arg): &(usize, &[u8])| arg.eq_ignore_ascii_case(b"COUNT") && !names.contains(at);
    let Some((at, _)) = options.iter().enumerate().find(is_count) else { return Ok(usize::MAX) };
    let count = options.get(at + 1).ok_or(CommandError::line("ERR TSDB: COUNT argument is missing"))?;
    let count = parse_i64(count).ok_or(CommandError::line("ERR TSDB: Couldn't parse COUNT"))?;
    let count = usize::try_from(count).ok().filter(|count| *count > 0);
    count.ok_or(CommandError::line("ERR TSDB: Invalid COUNT value"))
}

fn parse_times(options: Args<'_>) -> Result<Option<Vec<u64>>, CommandError> {
    let Some(at) = options.position("FILTER_BY_TS") else { return Ok(None) };
    let mut times: Vec<u64> = options.skip(at + 1).iter().map_while(parse_time).collect();
    if times.is_empty() {
        return Err(CommandError::line("ERR TSDB: FILTER_BY_TS one or more arguments are missing"));
    }
    times.sort_unstable();
    Ok(Some(times))
}

fn parse_values(options: Args<'_>) -> Result<Option<(f64, f64)>, CommandError> {
    let Some(at) = options.position("FILTER_BY_VALUE") else { return Ok(None) };
    let missing = CommandError::line("ERR TSDB: FILTER_BY_VALUE one or more arguments are missing");
    let (Some(min), Some(max)) = (options.get(at + 1), options.get(at + 2)) else { return Err(missing) };
    let min = parse_float(min).ok_or(CommandError::line("ERR TSDB: Couldn't parse MIN"))?;
    let max = parse_float(max).ok_or(CommandError::line("ERR TSDB: Couldn't parse MAX"))?;
    Ok(Some((min, max)))
}

fn parse_align(
    align: &[u8],
    (first, from): (&[u8], u64),
    (last, to): (&[u8], u64),
) -> Result<u64, CommandError> {
    let refused = |which: &str| {
        CommandError::line(format!(
            "ERR TSDB: {which} alignment can only be used with explicit {which} timestamp"
        ))
    };
    match align.to_ascii_lowercase().as_slice() {
        b"-" | b"start" if first == b"-" => Err(refused("start")),
        b"-" | b"start" => Ok(from),
        b"+" | b"end" if last == b"+" => Err(refused("end")),
        b"+" | b"end" => Ok(to),
        text => parse_time(text).ok_or(CommandError::line("ERR TSDB: unknown ALIGN parameter")),
    }
}

/// What AGGREGATION and the arguments after it say. With several `series` each has an argument for its aggregations.
fn parse_grouping(options: Args<'_>, series: usize) -> Result<Option<GroupingOptions>, CommandError> {
    let Some(at) = options.position("AGGREGATION") else { return Ok(None) };
    let unreadable = || CommandError::line("ERR TSDB: Couldn't parse AGGREGATION");
    let behind = options.skip((at + 1).min(options.len()));
    let lists = behind.iter().position(|argument| parse_i64(argument).is_some());
    if series > 1 && lists.is_some_and(|lists| lists != series) {
        return Err(CommandError::line(
            "ERR TSDB: the number of AGGREGATION arguments must be equal to numkeys",
        ));
    }
    if behind.len() <= series {
        return Err(unreadable());
    }
    let duration = parse_i64(behind.at(series)).ok_or_else(unreadable)?;
    let names = |args: &[u8]| args.split(|byte| *byte == b',').map(Aggregation::by_name).collect();
    if behind
        .first(series)
        .iter()
        .any(|list| list.contains(&b',') && list.split(|byte| *byte == b',').any(<[u8]>::is_empty))
    {
        return Err(CommandError::line("ERR TSDB: Empty aggregation type in list"));
    }
    let aggregations: Option<Vec<Vec<Aggregation>>> = behind.first(series).iter().map(names).collect();
    let aggregations = aggregations.ok_or(CommandError::line("ERR TSDB: Unknown aggregation type"))?;
    if duration <= 0 {
        return Err(CommandError::line("ERR TSDB: bucketDuration must be greater than zero"));
    }
    // What has a place behind AGGREGATION must have that place.
    let rest = behind.skip(series + 1);
    let with_empty = match (options.position("EMPTY"), rest.position("EMPTY")) {
        (None, _) => false,
        (Some(_), Some(0 | 2)) => true,
        _ => {
            return Err(CommandError::line(
                "ERR TSDB: EMPTY flag should be the 3rd or 5th flag after AGGREGATION flag",
            ));
        }
    };
    let time = match (options.position("BUCKETTIMESTAMP"), rest.position("BUCKETTIMESTAMP")) {
        (None, _) => BucketTime::Start,
        (Some(_), Some(at @ (0 | 1))) => {
            match rest.get(at + 1).ok_or_else(|| ARITY.error(options))?.to_ascii_lowercase().as_slice() {
                b"-" | b"start" => BucketTime::Start,
                b"+" | b"end" => BucketTime::End,
                b"~" | b"mid" => BucketTime::Middle,
                _ => return Err(CommandError::line("ERR TSDB: unknown BUCKETTIMESTAMP parameter")),
            }
        }
        _ => {
            return Err(CommandError::line(
                "ERR TSDB: BUCKETTIMESTAMP flag should be the 3rd or 4th flag after AGGREGATION flag",
            ));
        }
    };
    let buckets = Buckets { duration: duration as u64, align: 0 };
    Ok(Some(GroupingOptions { buckets, aggregations, time, with_empty }))
}
