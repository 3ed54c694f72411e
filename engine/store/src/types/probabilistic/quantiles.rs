//! What a t-digest says of the numbers: quantiles, ranks and trimmed means. Between two centroids, numbers are taken to lie
//! evenly; a centroid of a single number is that number.

use super::t_digest::{Centroid, TDigest};

/// A t-digest with all numbers merged.
pub struct Quantiles<'d> {
    centroids: &'d [Centroid],
    min: f64,
    max: f64,
    total: f64,
}

impl TDigest {
    /// `None` if there are no numbers.
    pub fn quantiles(&self) -> Option<Quantiles<'_>> {
        let (min, max) = self.extremes()?;
        Some(Quantiles { centroids: self.centroids(), min, max, total: self.weight() })
    }
}

impl Quantiles<'_> {
    /// The number below which this share of all numbers lies.
    pub fn quantile(&self, share: f64) -> f64 {
        let Quantiles { centroids, min, max, .. } = *self;
        let rank = share * self.total;
        let [first, .., last] = centroids else { return centroids[0].mean };
        if rank < 1.0 {
            return min;
        }
        if first.weight > 1.0 && rank < first.weight / 2.0 {
            return min + (rank - 1.0) / (first.weight / 2.0 - 1.0) * (first.mean - min);
        }
        if rank > self.total - 1.0 {
            return max;
        }
        if last.weight > 1.0 && self.total - rank <= last.weight / 2.0 {
            return max - (self.total - rank - 1.0) / (last.weight / 2.0 - 1.0) * (max - last.mean);
        }
        let mut before = first.weight / 2.0;
        for (left, right) in pairs(centroids) {
            let distance = (left.weight + right.weight) / 2.0;
            if before + distance > rank {
                let (mut from_left, mut from_right) = (rank - before, before + distance - rank);
                if left.weight == 1.0 {
                    if from_left < 0.5 {
                        return left.mean;
                    }
                    from_left -= 0.5;
                }
                if right.weight == 1.0 {
                    if from_right <= 0.5 {
                        return right.mean;
                    }
                    from_right -= 0.5;
                }
                let mean = (left.mean * from_right + right.mean * from_left) / (from_left + from_right);
                return mean.max(left.mean).min(right.mean);
            }
            before += distance;
        }
        max
    }

    /// The share of the numbers that are smaller, with half of those that are equal.
    pub fn share_below(&self, number: f64) -> f64 {
        let Quantiles { centroids, min, max, total } = *self;
        if number < min || number > max {
            return if number < min { 0.0 } else { 1.0 };
        }
        let [first, .., last] = centroids else { return 0.5 };
        if number < first.mean {
            if number == min {
                return 0.5 / total;
            }
            return (1.0 + (number - min) / (first.mean - min) * (first.weight / 2.0 - 1.0)) / total;
        }
        if number > last.mean {
            if number == max {
                return 1.0 - 0.5 / total;
            }
            return 1.0 - (1.0 + (max - number) / (max - last.mean) * (last.weight / 2.0 - 1.0)) / total;
        }
        let mut before = 0.0;
        for (index, (left, right)) in pairs(centroids).enumerate() {
            if left.mean == number {
                let equal = centroids[index..].iter().take_while(|centroid| centroid.mean == number);
                return (before + equal.map(|centroid| centroid.weight).sum::<f64>() / 2.0) / total;
            }
            if left.mean <= number && number < right.mean {
                return weight_below(before, left, right, number) / total;
            }
            before += left.weight;
        }
        1.0 - 0.5 / total
    }

    /// How many numbers are smaller, with half of those that are equal, rounded down; -1 below all numbers.
    pub fn rank(&self, number: f64) -> i64 {
        if number < self.min {
            return -1;
        }
        if number > self.max {
            return self.total as i64;
        }
        libm::ceil(self.share_below(number) * self.total - 0.5) as i64
    }

    /// The same for the numbers that are larger; -1 above all numbers.
    pub fn reverse_rank(&self, number: f64) -> i64 {
        if number > self.max {
            return -1;
        }
        if number < self.min {
            return self.total as i64;
        }
        libm::ceil(self.total - self.share_below(number) * self.total - 0.5) as i64
    }

    /// The number with this rank; infinite behind the last one.
    pub fn by_rank(&self, rank: u64) -> f64 {
        match rank {
            0 => self.min,
            rank if rank as f64 >= self.total => f64::INFINITY,
            rank => self.quantile(rank as f64 / self.total),
        }
    }

    /// The number with this rank from the largest one on.
    pub fn by_reverse_rank(&self, rank: u64) -> f64 {
        match rank {
            0 => self.max,
            rank if rank as f64 >= self.total => f64::NEG_INFINITY,
            rank => self.quantile((self.total - rank as f64 - 1.0) / self.total),
        }
    }

    /// The mean of the numbers between two quantiles.
    pub fn trimmed_mean(&self, low: f64, high: f64) -> f64 {
        let (low, high) = (libm::floor(low * self.total), libm::ceil(high * self.total));
        let (mut before, mut sum, mut count) = (0.0, 0.0, 0.0);
        for Centroid { mean, weight } in self.centroids {
            if before >= high {
                break;
            }
            if before + weight > low {
                // RedisBloom does not cut both ends off one centroid. That only shows in the last digits.
                let within = (weight - (low - before).max(0.0)).min(high - before);
                sum += mean * within;
                count += within;
            }
            before += weight;
        }
        sum / count
    }
}

fn pairs(centroids: &[Centroid]) -> impl Iterator<Item = (&Centroid, &Centroid)> {
    centroids.iter().zip(&centroids[1..])
}

/// The weight up to a number between the two means, with `before` up to the start of `left`.
fn weight_below(before: f64, left: &Centroid, right: &Centroid, number: f64) -> f64 {
    let (left_is_single, right_is_single) = (left.weight == 1.0, right.weight == 1.0);
    if left_is_single && right_is_single {
        return before + 1.0;
    }
    let left_half = if left_is_single { 0.5 } else { 0.0 };
    let right_half = if right_is_single && !left_is_single { 0.5 } else { 0.0 };
    let between = (left.weight + right.weight) / 2.0 - left_half - right_half;
    before + left.weight / 2.0 + left_half + between * (number - left.mean) / (right.mean - left.mean)
}
