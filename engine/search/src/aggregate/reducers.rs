//! What GROUPBY makes of the rows of a group.

use std::collections::{BTreeMap, BTreeSet};

use foldhash::fast::FixedState;
use hashbrown::HashSet;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::collect::{Collect, CollectedRows};
use super::hyperloglog;
use super::rows::Row;
use super::steps::Pipeline;
use crate::arguments::{SearchArgs, parse_float};
use crate::error::{Result, SearchError};
use crate::meter::{Meter, SLICE_STEPS};
use crate::value::Value;

const SAMPLE_MAX: usize = 1000;
/// The start of the name of a reducer without AS.
const GENERATED_ALIAS: &[u8] = b"__generated_alias";

#[derive(Debug)]
pub struct Reducer {
    kind: Kind,
    /// The column that it reads.
    pub column: usize,
}

#[derive(Debug)]
enum Kind {
    Count,
    CountDistinct,
    Hll,
    HllSum,
    Sum,
    Min,
    Max,
    Average,
    Deviation,
    Quantile(f64),
    ToList,
    /// Sorted by a column, and whether in descending order.
    FirstValue(Option<(usize, bool)>),
    RandomSample(usize),
    Collect(Box<Collect>),
}

/// What a reducer has seen of a group.
#[derive(Serialize, Deserialize)]
pub enum State {
    Count(u64),
    Distinct(#[serde(serialize_with = "write_keys", deserialize_with = "read_keys")] Keys),
    /// Their number, their mean, and the sum of squares of the distances from it.
    Moments {
        count: f64,
        mean: f64,
        squares: f64,
    },
    Sum {
        count: f64,
        sum: f64,
    },
    Extreme(Option<f64>),
    Numbers(Vec<f64>),
    List(Vec<Value>, BTreeSet<Vec<u8>>),
    First(Option<(Value, Value)>),
    /// The values with the lowest hashes.
    Sample(BTreeMap<(u64, u64), Value>, u64),
    Rows(CollectedRows),
}

/// The keys of distinct values. No result depends on their order.
type Keys = HashSet<Vec<u8>, FixedState>;

fn write_keys<S: Serializer>(keys: &Keys, to: S) -> std::result::Result<S::Ok, S::Error> {
    // The order of a hash table depends on the processor, and the bytes of a simulated run must not.
    to.collect_seq(BTreeSet::from_iter(keys))
}

fn read_keys<'d, D: Deserializer<'d>>(from: D) -> std::result::Result<Keys, D::Error> {
    Vec::<Vec<u8>>::deserialize(from).map(Keys::from_iter)
}

impl State {
    /// How many values it keeps.
    fn len(&self) -> usize {
        match self {
            State::Distinct(seen) => seen.len(),
            State::List(_, seen) => seen.len(),
            State::Numbers(numbers) => numbers.len(),
            State::First(first) => usize::from(first.is_some()),
            State::Sample(sample, _) => sample.len(),
            _ => 0,
        }
    }
}

impl Reducer {
    /// The reducer, and what its column is called if nothing else is said.
    pub fn parse(
        name: &[u8],
        arguments: &[&[u8]],
        pipeline: &mut Pipeline<'_>,
    ) -> Result<(Reducer, Vec<u8>)> {
        let upper = name.to_ascii_uppercase();
        let plain: Vec<&[u8]> = arguments.iter().map(|arg| arg.strip_prefix(b"@").unwrap_or(arg)).collect();
        let alias = [GENERATED_ALIAS, name, &plain.join(&b',')].concat().to_ascii_lowercase();
        if upper == b"COUNT" {
            return match arguments.is_empty() {
                true => Ok((Reducer { kind: Kind::Count, column: usize::MAX }, alias)),
                false => Err(SearchError::new("Count accepts 0 values only")),
            };
        }
        if upper == b"COLLECT" {
            let kind = Kind::Collect(Box::new(Collect::parse(arguments, pipeline)?));
            return Ok((Reducer { kind, column: usize::MAX }, alias));
        }
        let mut column_of = |name: &[u8]| pipeline.reduced_column(name.strip_prefix(b"@").unwrap_or(name));
        let mut args = SearchArgs::new(arguments);
        let missing = || SearchError::about("Missing arguments for ", &upper, "");
        let is_known = [
            &b"COUNT_DISTINCT"[..],
            b"COUNT_DISTINCTISH",
            b"HLL",
            b"HLL_SUM",
            b"SUM",
            b"MIN",
            b"MAX",
            b"AVG",
            b"STDDEV",
            b"QUANTILE",
            b"TOLIST",
            b"FIRST_VALUE",
            b"RANDOM_SAMPLE",
        ]
        .contains(&upper.as_slice());
        if !is_known {
            return Err(SearchError::about("No such reducer: ", name, ""));
        }
        let column = column_of(args.next_arg().ok_or_else(missing)?)?;
        let kind = match upper.as_slice() {
            // Counted exactly, too.
            b"COUNT_DISTINCT" | b"COUNT_DISTINCTISH" => Kind::CountDistinct,
            b"HLL" => Kind::Hll,
            b"HLL_SUM" => Kind::HllSum,
            b"SUM" => Kind::Sum,
            b"MIN" => Kind::Min,
            b"MAX" => Kind::Max,
            b"AVG" => Kind::Average,
            b"STDDEV" => Kind::Deviation,
            b"TOLIST" => Kind::ToList,
            b"QUANTILE" => {
                let share = parse_float(args.next_arg().ok_or_else(missing)?);
                let share = share.filter(|share| (0.0..=1.0).contains(share));
                // A resolution for estimates may follow.
                args.next_arg();
                Kind::Quantile(
                    share.ok_or_else(|| SearchError::new("Percentage must be between 0.0 and 1.0"))?,
                )
            }
            b"RANDOM_SAMPLE" => {
                let size = args.count("<sample size>")?;
                if size > SAMPLE_MAX {
                    return Err(SearchError::new("Sample size too large"));
                }
                Kind::RandomSample(size)
            }
            _ => Kind::FirstValue(match args.take("BY") {
                false => None,
                true => {
                    let by = column_of(args.next_arg().ok_or_else(missing)?)?;
                    Some((by, args.is_descending()))
                }
            }),
        };
        match args.is_empty() {
            true => Ok((Reducer { kind, column }, alias)),
            false => Err(SearchError::about("Bad arguments for ", &upper, ": Unknown argument")),
        }
    }

    pub fn start(&self) -> State {
        match &self.kind {
            Kind::Count => State::Count(0),
            Kind::Hll | Kind::CountDistinct => State::Distinct(Keys::default()),
            Kind::Sum | Kind::Average => State::Sum { count: 0.0, sum: 0.0 },
            Kind::Deviation => State::Moments { count: 0.0, mean: 0.0, squares: 0.0 },
            Kind::Min | Kind::Max => State::Extreme(None),
            Kind::Quantile(_) => State::Numbers(Vec::new()),
            Kind::HllSum | Kind::ToList => State::List(Vec::new(), BTreeSet::new()),
            Kind::FirstValue(_) => State::First(None),
            Kind::RandomSample(_) => State::Sample(BTreeMap::new(), 0),
            Kind::Collect(_) => State::Rows(CollectedRows::default()),
        }
    }

    /// Returns by how many bytes the rows of COLLECT have grown.
    #[inline]
    pub fn add(&self, state: &mut State, row: &Row, meter: &Meter<'_>) -> isize {
        match (&mut *state, row.value(self.column)) {
            (State::Count(count), _) => *count += 1,
            (State::Sum { count, sum }, Value::Number(number)) => {
                (*count, *sum) = (*count + 1.0, *sum + number)
            }
            (State::Rows(rows), _) => {
                if let Kind::Collect(collect) = &self.kind {
                    return collect.add(rows, row, meter);
                }
            }
            (_, value) if value.is_absent() => {}
            (_, value) => {
                meter.spend(20);
                let by =
                    if let Kind::FirstValue(Some((column, _))) = self.kind { column } else { self.column };
                let before = state.len();
                self.add_value(state, value, row.value(by));
                let bytes =
                    if matches!(state, State::Numbers(_)) { size_of::<f64>() } else { 2 * value.size() };
                meter.spend(bytes / 128);
                return ((state.len() - before) * bytes) as isize;
            }
        }
        0
    }

    /// `key`: what FIRST_VALUE sorts by.
    pub fn add_value(&self, state: &mut State, value: &Value, key: &Value) {
        match state {
            State::Sum { count, sum } => {
                let Some(number) = value.number() else { return };
                (*count, *sum) = (*count + 1.0, *sum + number);
            }
            State::Count(_) | State::Rows(_) => {}
            State::Distinct(seen) => drop(seen.insert(value.hash_key())),
            State::Moments { count, mean, squares } => {
                let Some(number) = value.number() else { return };
                *count += 1.0;
                let distance = number - *mean;
                *mean += distance / *count;
                *squares += distance * (number - *mean);
            }
            State::Extreme(extreme) => {
                let Some(number) = value.number() else { return };
                let is_min = matches!(self.kind, Kind::Min);
                *extreme = Some(
                    extreme
                        .map_or(number, |known| if is_min { known.min(number) } else { known.max(number) }),
                );
            }
            State::Numbers(numbers) => numbers.extend(value.number()),
            State::List(values, seen) => {
                if seen.insert(value.hash_key()) {
                    values.push(value.clone());
                }
            }
            State::First(first) => {
                let Kind::FirstValue(by) = &self.kind else { return };
                let is_better = match (&*first, by) {
                    (None, _) => true,
                    (Some(_), None) => false,
                    (Some((known, _)), Some(_)) if known.is_absent() => !key.is_absent(),
                    (Some(_), Some(_)) if key.is_absent() => false,
                    (Some((known, _)), Some((_, is_descending))) => {
                        let order = key.compare(known);
                        if *is_descending { order.is_gt() } else { order.is_lt() }
                    }
                };
                if is_better {
                    *first = Some((key.clone(), value.clone()));
                }
            }
            State::Sample(sample, count) => {
                let Kind::RandomSample(size) = self.kind else { return };
                *count += 1;
                sample.insert((scattered(*count), *count), value.clone());
                if sample.len() > size {
                    sample.pop_last();
                }
            }
        }
    }

    /// Adds what another shard has seen of the group.
    pub fn merge(&self, state: &mut State, other: State, meter: &Meter<'_>) {
        match (&mut *state, other) {
            (State::Count(count), State::Count(more)) => *count = count.saturating_add(more),
            (State::Distinct(seen), State::Distinct(more)) => seen.extend(meter.each(20, more)),
            (State::Sum { count, sum }, State::Sum { count: more, sum: added }) => {
                (*count, *sum) = (*count + more, *sum + added);
            }
            (
                State::Moments { count, mean, squares },
                State::Moments { count: more, mean: theirs, squares: added },
            ) => {
                let (distance, share) = (theirs - *mean, more / (*count + more).max(1.0));
                *squares += added + distance * distance * *count * share;
                *mean += distance * share;
                *count += more;
            }
            (State::Numbers(numbers), State::Numbers(more)) => numbers.extend(more),
            (State::Rows(rows), State::Rows(more)) => Collect::merge(rows, more),
            (State::Sample(sample, count), State::Sample(more, counted)) => {
                let Kind::RandomSample(size) = self.kind else { return };
                let behind =
                    |((hash, number), value): ((u64, u64), _)| ((hash, number.wrapping_add(*count)), value);
                sample.extend(more.into_iter().map(behind));
                *count = count.wrapping_add(counted);
                while sample.len() > size {
                    sample.pop_last();
                }
            }
            (State::Extreme(_), State::Extreme(Some(number))) => {
                self.add_value(state, &Value::Number(number), &Value::Missing)
            }
            (State::List(..), State::List(values, _)) => {
                meter.each(20, values).for_each(|value| self.add_value(state, &value, &Value::Missing));
            }
            (State::First(_), State::First(Some((key, value)))) => self.add_value(state, &value, &key),
            _ => {}
        }
    }

    pub fn finish(&self, state: State, meter: &Meter<'_>) -> Value {
        match state {
            State::Count(count) => Value::Number(count as f64),
            State::Distinct(seen) if matches!(self.kind, Kind::Hll) => {
                Value::Text(hyperloglog::sketch(meter.each(5, seen)))
            }
            State::List(sketches, _) if matches!(self.kind, Kind::HllSum) => {
                Value::Number(hyperloglog::count(meter.each(20, &sketches).map(Value::to_bytes)))
            }
            State::Distinct(seen) => Value::Number(seen.len() as f64),
            State::Sum { sum, .. } if matches!(self.kind, Kind::Sum) => Value::Number(sum),
            State::Sum { count, sum } => Value::Number(sum / count.max(1.0)),
            State::Moments { count, squares, .. } => Value::Number((squares / (count - 1.0).max(1.0)).sqrt()),
            State::Extreme(extreme) => Value::Number(extreme.unwrap_or(0.0)),
            State::Numbers(mut numbers) => {
                let Kind::Quantile(share) = self.kind else { return Value::Null };
                let place = ((share * numbers.len() as f64).ceil() as usize).saturating_sub(1);
                // A selection is faster than a sort, but cannot pause.
                if place < numbers.len() && numbers.len() <= SLICE_STEPS {
                    meter.spend(numbers.len());
                    numbers.select_nth_unstable_by(place, f64::total_cmp);
                } else {
                    meter.sort(&mut numbers, &f64::total_cmp);
                }
                Value::Number(numbers.get(place).copied().unwrap_or(0.0))
            }
            State::List(values, _) => Value::List(values),
            State::Rows(rows) => match &self.kind {
                Kind::Collect(collect) => collect.finish(rows, meter),
                _ => Value::Null,
            },
            State::First(first) => first.map_or(Value::Null, |(_, value)| value),
            State::Sample(sample, _) => Value::List(sample.into_values().collect()),
        }
    }
}

/// A number that looks random, and is the same everywhere (SplitMix64).
fn scattered(number: u64) -> u64 {
    let mut mixed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ mixed >> 31
}
