//! Aggregations of the samples of a bucket. Values that are no number count for `countNaN` and `countAll` only.

use super::chunk::Sample;

/// In the order of RedisTimeSeries's numbers, which begin with one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Aggregation {
    Min = 1,
    Max,
    Sum,
    Avg,
    Count,
    First,
    Last,
    Range,
    StdP,
    StdS,
    VarP,
    VarS,
    Twa,
    CountNan,
    CountAll,
}

impl Aggregation {
    pub const ALL: [(Aggregation, &str); 15] = [
        (Aggregation::Min, "min"),
        (Aggregation::Max, "max"),
        (Aggregation::Sum, "sum"),
        (Aggregation::Avg, "avg"),
        (Aggregation::Count, "count"),
        (Aggregation::First, "first"),
        (Aggregation::Last, "last"),
        (Aggregation::Range, "range"),
        (Aggregation::StdP, "std.p"),
        (Aggregation::StdS, "std.s"),
        (Aggregation::VarP, "var.p"),
        (Aggregation::VarS, "var.s"),
        (Aggregation::Twa, "twa"),
        (Aggregation::CountNan, "countnan"),
        (Aggregation::CountAll, "countall"),
    ];

    pub fn name(self) -> &'static str {
        Aggregation::ALL[self as usize - 1].1
    }

    /// Whether a value counts for this aggregation.
    pub fn counts(self, value: f64) -> bool {
        match self {
            Aggregation::CountAll => true,
            Aggregation::CountNan => value.is_nan(),
            _ => !value.is_nan(),
        }
    }

    pub fn by_name(name: &[u8]) -> Option<Aggregation> {
        let found = Aggregation::ALL.iter().find(|(_, own)| own.as_bytes().eq_ignore_ascii_case(name));
        found.map(|(aggregation, _)| *aggregation)
    }
}

/// The state of an aggregation.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Aggregator {
    pub(super) aggregation: Aggregation,
    /// How many values are numbers, and how many are not.
    pub(super) numbers: u64,
    pub(super) others: u64,
    pub(super) sum: f64,
    /// The sum of an average has overflowed, so `sum` holds the average itself.
    pub(super) sum_is_average: bool,
    pub(super) squares: f64,
    pub(super) min: f64,
    pub(super) max: f64,
    pub(super) first: f64,
    pub(super) last: f64,
    pub(super) area: Area,
}

/// The area below the line through samples, for time-weighted averages.
#[derive(Clone, Copy, PartialEq, Default, Debug)]
pub(super) struct Area {
    pub size: f64,
    pub start: u64,
    /// The end of the line.
    pub last: Option<Sample>,
}

impl Area {
    pub fn push(&mut self, sample: Sample) {
        match self.last {
            None => self.start = sample.time,
            Some(last) => {
                self.size += (last.value + sample.value) * sample.time.saturating_sub(last.time) as f64 / 2.0;
            }
        }
        self.last = Some(sample);
    }

    /// The value of a line that is a point is its height.
    fn average(&self) -> f64 {
        match self.last {
            None => f64::NAN,
            Some(last) if last.time <= self.start => last.value,
            Some(last) => self.size / (last.time - self.start) as f64,
        }
    }
}

impl Aggregator {
    pub fn new(aggregation: Aggregation) -> Aggregator {
        Aggregator {
            aggregation,
            numbers: 0,
            others: 0,
            sum: 0.0,
            sum_is_average: false,
            squares: 0.0,
            min: f64::MAX,
            max: -f64::MAX,
            first: 0.0,
            last: 0.0,
            area: Area::default(),
        }
    }

    /// Whether there was a value that [counts](Aggregation::counts).
    pub fn has_result(&self) -> bool {
        match self.aggregation {
            Aggregation::CountAll => self.numbers > 0 || self.others > 0,
            Aggregation::CountNan => self.others > 0,
            _ => self.numbers > 0,
        }
    }

    #[inline]
    pub fn push(&mut self, sample: Sample) {
        let value = sample.value;
        if value.is_nan() {
            self.others = self.others.saturating_add(1);
            return;
        }
        if self.numbers == 0 {
            self.first = value;
        }
        self.numbers = self.numbers.saturating_add(1);
        self.last = value;
        match self.aggregation {
            Aggregation::Min | Aggregation::Max | Aggregation::Range => {
                (self.min, self.max) = (self.min.min(value), self.max.max(value));
            }
            Aggregation::Twa => self.area.push(sample),
            Aggregation::Avg if self.sum_is_average || (self.sum + value).is_infinite() => {
                self.push_huge(value)
            }
            _ => {
                self.sum += value;
                self.squares += value * value;
            }
        }
    }

    #[cold]
    fn push_huge(&mut self, value: f64) {
        let numbers = self.numbers as f64;
        let before = if self.sum_is_average { self.sum } else { self.sum / (numbers - 1.0).max(1.0) };
        let is_finite = before.is_finite() && value.is_finite();
        self.sum = if is_finite { before + (value / numbers - before / numbers) } else { before + value };
        self.sum_is_average = true;
    }

    /// The result; no number without a value.
    pub fn result(&self) -> f64 {
        match self.aggregation {
            Aggregation::Count => self.numbers as f64,
            Aggregation::CountNan => self.others as f64,
            Aggregation::CountAll => self.numbers.saturating_add(self.others) as f64,
            Aggregation::Twa => self.area.average(),
            _ if self.numbers == 0 => f64::NAN,
            Aggregation::Min => self.min,
            Aggregation::Max => self.max,
            Aggregation::Range => self.max - self.min,
            Aggregation::Sum => self.sum,
            Aggregation::Avg if self.sum_is_average => self.sum,
            Aggregation::Avg => self.sum / self.numbers as f64,
            Aggregation::First => self.first,
            Aggregation::Last => self.last,
            Aggregation::VarP => self.variance(),
            Aggregation::VarS => self.sample_variance(),
            Aggregation::StdP => self.variance().sqrt(),
            Aggregation::StdS => self.sample_variance().sqrt(),
        }
    }

    /// The result of a bucket without samples, behind one whose last value was `before`.
    pub fn of_empty(aggregation: Aggregation, before: f64) -> f64 {
        match aggregation {
            Aggregation::Sum | Aggregation::Count | Aggregation::CountNan | Aggregation::CountAll => 0.0,
            Aggregation::Last => before,
            _ => f64::NAN,
        }
    }

    /// In an order of operations that has RedisTimeSeries's digits.
    fn variance(&self) -> f64 {
        let (sum, numbers) = (self.sum, self.numbers as f64);
        let average = sum / numbers;
        let variance = (self.squares - 2.0 * sum * sum / numbers + average * average * numbers) / numbers;
        if variance < 0.0 { 0.0 } else { variance }
    }

    fn sample_variance(&self) -> f64 {
        match self.numbers {
            1 => 0.0,
            numbers => self.variance() * numbers as f64 / (numbers - 1) as f64,
        }
    }
}

/// The value at a time on the line through two samples.
pub(super) fn between(one: Sample, other: Sample, time: u64) -> Sample {
    let (distance, all) = (time.saturating_sub(one.time) as f64, other.time.saturating_sub(one.time) as f64);
    Sample { time, value: one.value + distance * (other.value - one.value) / all }
}
