//! Means with 95 % confidence intervals by Student's t-distribution, as a handful of seeds is a small sample.

/// The estimate from a sample.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Estimate {
    pub runs: usize,
    pub mean: f64,
    /// The half-width of the confidence interval: in 95 of 100 such samples, the true mean is within this distance of
    /// `mean`.
    pub half_width: f64,
    pub least: f64,
    pub most: f64,
}

/// The 97.5 % quantiles of Student's t-distribution for 1, 2, 3 ... degrees of freedom.
const STUDENT: &[f64] = &[
    12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228, 2.201, 2.179, 2.160, 2.145, 2.131,
    2.120, 2.110, 2.101, 2.093, 2.086, 2.080, 2.074, 2.069, 2.064, 2.060, 2.056, 2.052, 2.048, 2.045, 2.042,
];
/// The same quantile of the normal distribution, which stands in for larger samples.
const NORMAL: f64 = 1.960;

impl Estimate {
    pub fn from_samples(sample: &[f64]) -> Option<Estimate> {
        let runs = sample.len();
        let mean = sample.iter().sum::<f64>() / runs as f64;
        let squares: f64 = sample.iter().map(|value| (value - mean).powi(2)).sum();
        let half_width = match runs {
            0 => return None,
            1 => 0.0,
            _ => {
                let deviation = (squares / (runs - 1) as f64).sqrt();
                STUDENT.get(runs - 2).copied().unwrap_or(NORMAL) * deviation / (runs as f64).sqrt()
            }
        };
        let least = sample.iter().copied().fold(f64::INFINITY, f64::min);
        let most = sample.iter().copied().fold(f64::NEG_INFINITY, f64::max);
        Some(Estimate { runs, mean, half_width, least, most })
    }
}

/// The `q`-quantile of a sorted sample.
pub fn quantile<T: Copy>(sorted: &[T], q: f64) -> Option<T> {
    let last = sorted.len().checked_sub(1)?;
    sorted.get((last as f64 * q).round() as usize).copied()
}
