//! The natural logarithm, rounded to the nearest number. C libraries come that close, so this has the digits of RedisBloom on
//! every machine; `libm::log` sometimes misses the last one.

/// A sum of two numbers, of which the second is too small to change the first.
#[derive(Clone, Copy)]
struct Pair(f64, f64);

const LN_2: Pair = Pair(std::f64::consts::LN_2, 2.319_046_813_846_299_6e-17);

/// The logarithm of a positive finite number.
pub fn ln(number: f64) -> f64 {
    let (mut mantissa, mut exponent) = libm::frexp(number);
    if mantissa < std::f64::consts::FRAC_1_SQRT_2 {
        (mantissa, exponent) = (2.0 * mantissa, exponent - 1);
    }
    // ln m = 2 (z + z³/3 + z⁵/5 + …) with z = (m - 1) / (m + 1), which is at most 0.18.
    let z = Pair(mantissa - 1.0, 0.0).over(Pair::sum(mantissa, 1.0));
    let square = z.times(z);
    let mut series = Pair(0.0, 0.0);
    for term in (0..24).rev() {
        series = series.times(square).plus(Pair(1.0, 0.0).over(Pair(f64::from(2 * term + 1), 0.0)));
    }
    let series = series.times(z).times(Pair(2.0, 0.0));
    LN_2.times(Pair(exponent.into(), 0.0)).plus(series).0
}

impl Pair {
    fn sum(one: f64, other: f64) -> Pair {
        let sum = one + other;
        let rounded = sum - one;
        Pair(sum, (one - (sum - rounded)) + (other - rounded))
    }

    fn plus(self, other: Pair) -> Pair {
        let Pair(sum, rest) = Pair::sum(self.0, other.0);
        Pair::sum(sum, rest + self.1 + other.1)
    }

    fn times(self, other: Pair) -> Pair {
        let product = self.0 * other.0;
        let rest = libm::fma(self.0, other.0, -product) + (self.0 * other.1 + self.1 * other.0);
        Pair::sum(product, rest)
    }

    fn over(self, other: Pair) -> Pair {
        let quotient = self.0 / other.0;
        let rest = self.plus(other.times(Pair(-quotient, 0.0)));
        Pair::sum(quotient, (rest.0 + rest.1) / other.0)
    }
}
