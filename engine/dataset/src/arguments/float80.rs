//! Arithmetic with 80-bit floating-point numbers of the x87, in which Redis computes INCRBYFLOAT and
//! HINCRBYFLOAT on x86-64.
//!
//! Clients see all digits of the results (1000 + 0.1 is 1000.09999999999999998), so they are computed exactly
//! and equally on every machine: 64 bits of mantissa, 15 bits of exponent, rounding to nearest even. Parsing
//! accepts what C's `strtold` accepts. Formatting is `%.17Lf` without trailing zeros.

use std::cmp::Ordering;
use std::ops::Add;

/// Longer texts are rejected.
const TEXT_BYTES_MAX: usize = 5 * 1_024;
const MANTISSA_BITS: i32 = 64;
/// The exponents of the last bit of the smallest and of the largest numbers.
const EXPONENT_MIN: i32 = -16_445;
const EXPONENT_MAX: i32 = 16_320;
/// Beyond these powers of ten, every number is infinite or zero.
const DECIMAL_EXPONENT_MAX: i64 = 4_940;
const DECIMAL_EXPONENT_MIN: i64 = -4_970;
const FRACTION_DIGITS: usize = 17;
/// So many digits fit into 123 bits.
const SHORT_TEXT_BYTES_MAX: usize = 37;
/// This power of five has 59 bits, which leaves 66 for a quotient.
const SHORT_PLACES_MAX: u32 = 25;

/// `mantissa * 2^exponent`, an infinity, or NaN. No accepted text spells NaN: it is only the sum of opposite infinities.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Float80 {
    negative: bool,
    mantissa: u64,
    exponent: i32,
    finite: bool,
}

impl Float80 {
    pub const ZERO: Float80 = Float80 { negative: false, mantissa: 0, exponent: EXPONENT_MIN, finite: true };
    /// The largest finite number.
    pub const MAX: Float80 =
        Float80 { negative: false, mantissa: u64::MAX, exponent: EXPONENT_MAX, finite: true };
    const INFINITE: Float80 = Float80 { negative: false, mantissa: 0, exponent: 0, finite: false };
    const NAN: Float80 = Float80 { mantissa: 1, ..Float80::INFINITE };

    /// Parses all of `text`. `None` if it is not a number or exceeds the range.
    pub fn parse(text: &[u8]) -> Option<Float80> {
        if text.len() >= TEXT_BYTES_MAX {
            return None;
        }
        let (negative, unsigned) = match text {
            [b'-', rest @ ..] => (true, rest),
            [b'+', rest @ ..] => (false, rest),
            rest => (false, rest),
        };
        if unsigned.eq_ignore_ascii_case(b"inf") || unsigned.eq_ignore_ascii_case(b"infinity") {
            return Some(Float80 { negative, ..Float80::INFINITE });
        }
        let number = match unsigned {
            digits if let Some(number) = parse_short_decimal(digits) => number,
            [b'0', b'x' | b'X', digits @ ..] => parse_hexadecimal(digits)?,
            digits => parse_decimal(digits)?,
        };
        number.finite.then_some(Float80 { negative, ..number })
    }

    /// The nearest double.
    pub fn to_f64(self) -> f64 {
        if self.is_nan() {
            return f64::NAN;
        }
        if !self.finite {
            return if self.negative { f64::NEG_INFINITY } else { f64::INFINITY };
        }
        // In two steps, because the whole factor may exceed the range of a double.
        let half = self.exponent / 2;
        let size = self.mantissa as f64 * 2f64.powi(half) * 2f64.powi(self.exponent - half);
        if self.negative { -size } else { size }
    }

    pub fn is_finite(self) -> bool {
        self.finite
    }

    fn is_nan(self) -> bool {
        !self.finite && self.mantissa != 0
    }

    pub fn negated(self) -> Float80 {
        self.with_sign(!self.negative)
    }

    pub fn is_negative(self) -> bool {
        self.negative
    }

    /// Compares two numbers. Zeros are equal, whatever their sign.
    #[inline]
    pub fn compare(self, other: Float80) -> Ordering {
        let size = |number: Float80| (!number.finite, number.exponent, number.mantissa);
        let is_zero = |number: Float80| number.finite && number.mantissa == 0;
        match (self.negative, other.negative) {
            _ if is_zero(self) && is_zero(other) => Ordering::Equal,
            (false, false) => size(self).cmp(&size(other)),
            (true, true) => size(other).cmp(&size(self)),
            (true, false) => Ordering::Less,
            (false, true) => Ordering::Greater,
        }
    }

    /// Formats the number without exponent and with up to 17 decimal places.
    pub fn to_text(self) -> String {
        if !self.finite {
            return self.to_short_text();
        }
        let sign = if self.negative { "-" } else { "" };
        if self.exponent >= 0 {
            return [sign, &Natural::from(self.mantissa).shifted_left(self.exponent as u32).to_decimal()]
                .concat();
        }
        const SCALE: u128 = 10_u128.pow(FRACTION_DIGITS as u32);
        let scaled = round_shift_right(u128::from(self.mantissa) * SCALE, self.exponent.unsigned_abs());
        let (mut whole, mut fraction) = (itoa::Buffer::new(), itoa::Buffer::new());
        // The added one makes the fraction keep the zeros at its beginning.
        let fraction = fraction.format((scaled % SCALE + SCALE) as u64)[1..].trim_end_matches('0');
        let (sign, point) = (if scaled == 0 { "" } else { sign }, if fraction.is_empty() { "" } else { "." });
        [sign, whole.format((scaled / SCALE) as u64), point, fraction].concat()
    }

    /// The number without its fraction; `None` beyond 64 bits.
    #[inline]
    pub fn truncated(self) -> Option<i64> {
        let size = match self.exponent {
            _ if !self.finite => return None,
            0 => self.mantissa,
            1.. => return None,
            _ => self.mantissa.checked_shr(self.exponent.unsigned_abs()).unwrap_or(0),
        };
        let number = if self.negative { -i128::from(size) } else { i128::from(size) };
        i64::try_from(number).ok()
    }

    /// Formats the number with up to 17 digits, and with an exponent if it is very large or small, as `%.17Lg` does.
    pub fn to_short_text(self) -> String {
        const DIGITS: usize = 17;
        if self.is_nan() {
            return "nan".to_owned();
        }
        if !self.finite || self.mantissa == 0 {
            let text = if self.finite { "0" } else { "inf" };
            return if self.negative { format!("-{text}") } else { text.to_owned() };
        }
        // Without the zeros at its end, the number has the fewest decimal places.
        let zeros = self.mantissa.trailing_zeros();
        let (mantissa, exponent) = (self.mantissa >> zeros, self.exponent + zeros as i32);
        let places = exponent.min(0).unsigned_abs();
        let mut number = Natural::from(mantissa).shifted_left(exponent.max(0) as u32);
        (0..places).for_each(|_| number.multiply_add(5, 0));
        let exact = number.to_decimal();
        // The exponent of the first digit.
        let mut magnitude = exact.len() as i32 - 1 - places as i32;
        let mut digits = exact[..exact.len().min(DIGITS)].to_owned();
        if let Some(lost) = exact.get(DIGITS..).filter(|lost| !lost.is_empty()) {
            let is_half = lost.starts_with('5') && lost[1..].bytes().all(|digit| digit == b'0');
            let is_odd = (digits.as_bytes()[DIGITS - 1] - b'0') % 2 == 1;
            if lost.as_bytes()[0] >= b'5' && (!is_half || is_odd) {
                let rounded: u64 = digits.parse().expect("17 digits fit");
                digits = (rounded + 1).to_string();
                magnitude += i32::from(digits.len() > DIGITS);
            }
        }
        let digits = digits.trim_end_matches('0');
        let sign = if self.negative { "-" } else { "" };
        let point = (magnitude + 1) as usize;
        match magnitude {
            0..17 if digits.len() <= point => format!("{sign}{digits:0<point$}"),
            0..17 => format!("{sign}{}.{}", &digits[..point], &digits[point..]),
            -4..0 => format!("{sign}0.{}{digits}", "0".repeat((-1 - magnitude) as usize)),
            _ => {
                let (first, rest) = digits.split_at(1);
                let dot = if rest.is_empty() { "" } else { "." };
                let exponent_sign = if magnitude < 0 { '-' } else { '+' };
                format!("{sign}{first}{dot}{rest}e{exponent_sign}{:02}", magnitude.abs())
            }
        }
    }

    fn with_sign(self, negative: bool) -> Float80 {
        Float80 { negative, ..self }
    }

    /// The nearest number to `bits * 2^exponent`.
    fn rounded(bits: u128, exponent: i32) -> Float80 {
        if bits == 0 {
            return Float80::ZERO;
        }
        let excess_bits = 128 - bits.leading_zeros() as i32 - MANTISSA_BITS;
        let shift = excess_bits.max(EXPONENT_MIN - exponent);
        let mut exponent = exponent + shift;
        let mut bits = match shift {
            0.. => round_shift_right(bits, shift as u32),
            _ => bits << -shift,
        };
        if bits >> MANTISSA_BITS != 0 {
            bits >>= 1;
            exponent += 1;
        }
        match exponent > EXPONENT_MAX {
            true => Float80::INFINITE,
            false => Float80 { negative: false, mantissa: bits as u64, exponent, finite: true },
        }
    }

    /// The nearest number to `numerator / denominator`.
    fn quotient(numerator: Natural, denominator: Natural) -> Float80 {
        // The numerator is shifted so that the quotient has 66 or 67 bits. That is more than a mantissa, so
        // one additional bit for the remainder suffices.
        let shift = 66 + denominator.bits() as i32 - numerator.bits() as i32;
        let (mut rest, divisor) = match shift {
            0.. => (numerator.shifted_left(shift as u32), denominator),
            _ => (numerator, denominator.shifted_left(shift.unsigned_abs())),
        };
        let mut quotient = 0u128;
        for bit in (0..=66).rev() {
            let part = divisor.shifted_left(bit);
            if rest.cmp(&part) != Ordering::Less {
                rest.subtract(&part);
                quotient |= 1 << bit;
            }
        }
        let lost = u128::from(rest.bits() > 0);
        Float80::rounded(quotient << 1 | lost, -shift - 1)
    }
}

impl From<i64> for Float80 {
    #[inline]
    fn from(number: i64) -> Float80 {
        let size = number.unsigned_abs();
        let Some(mantissa) = size.checked_shl(size.leading_zeros()) else { return Float80::ZERO };
        Float80 { negative: number < 0, mantissa, exponent: -(size.leading_zeros() as i32), finite: true }
    }
}

impl Add for Float80 {
    type Output = Float80;

    fn add(self, other: Float80) -> Float80 {
        match (self.finite, other.finite) {
            (true, true) => {}
            (false, false) if self != other => return Float80::NAN,
            (false, _) => return self,
            (true, false) => return other,
        }
        let (large, small) = if self.exponent >= other.exponent { (self, other) } else { (other, self) };
        // The larger operand is shifted up as far as 128 bits allow. Bits that the smaller one loses are
        // reduced to a single sticky bit, which is sufficient for rounding.
        let distance = large.exponent - small.exponent;
        let up = distance.min(MANTISSA_BITS - 2);
        let large_bits = u128::from(large.mantissa) << up;
        let small_bits = shift_right_keeping_lost(u128::from(small.mantissa), (distance - up) as u32);
        let exponent = large.exponent - up;
        match (large.negative == small.negative, large_bits.cmp(&small_bits)) {
            (true, _) => Float80::rounded(large_bits + small_bits, exponent).with_sign(large.negative),
            (false, Ordering::Equal) => Float80::ZERO,
            (false, Ordering::Greater) => {
                Float80::rounded(large_bits - small_bits, exponent).with_sign(large.negative)
            }
            (false, Ordering::Less) => {
                Float80::rounded(small_bits - large_bits, exponent).with_sign(small.negative)
            }
        }
    }
}

/// Parses the digits of an everyday number, with an optional point, in the arithmetic of 128 bits. `None` for any other text.
fn parse_short_decimal(text: &[u8]) -> Option<Float80> {
    if text.len() > SHORT_TEXT_BYTES_MAX {
        return None;
    }
    let (mut number, mut point) = (0_u128, None);
    for (index, byte) in text.iter().enumerate() {
        match byte {
            b'0'..=b'9' => number = number.wrapping_mul(10) + u128::from(byte - b'0'),
            b'.' if point.is_none() => point = Some(index),
            _ => return None,
        }
    }
    let places = point.map_or(0, |point| text.len() - point - 1) as u32;
    if text.len() == usize::from(point.is_some()) || places > SHORT_PLACES_MAX {
        return None;
    }
    if places == 0 || number == 0 {
        return Some(Float80::rounded(number, 0));
    }
    // A power of ten is a power of five with an exponent. The quotient has more bits than a mantissa, so one additional
    // bit for the remainder suffices.
    let (shift, divisor) = (number.leading_zeros() - 2, u128::from(5_u64.pow(places)));
    let quotient = (number << shift) / divisor;
    let lost = u128::from(quotient * divisor != number << shift);
    Some(Float80::rounded(quotient << 1 | lost, -((shift + places + 1) as i32)))
}

/// Parses decimal digits with an optional point and an exponent after `e`.
fn parse_decimal(text: &[u8]) -> Option<Float80> {
    let (digits, exponent) = match text.iter().position(|byte| matches!(byte, b'e' | b'E')) {
        Some(at) => (&text[..at], parse_exponent(&text[at + 1..])?),
        None => (text, 0),
    };
    let (number, fraction_digits) = parse_digits(digits, 10)?;
    if number.bits() == 0 {
        return Some(Float80::ZERO);
    }
    let power = exponent - fraction_digits as i64;
    let magnitude = power + digits.len() as i64;
    if power > DECIMAL_EXPONENT_MAX || magnitude < DECIMAL_EXPONENT_MIN {
        return None;
    }
    let mut scale = Natural::from(1);
    (0..power.unsigned_abs()).for_each(|_| scale.multiply_add(10, 0));
    let number = match power {
        0.. => Float80::quotient(number.multiplied(&scale), Natural::from(1)),
        _ => Float80::quotient(number, scale),
    };
    (number.mantissa != 0).then_some(number)
}

/// Parses hexadecimal digits with an optional point and a binary exponent after `p`.
fn parse_hexadecimal(text: &[u8]) -> Option<Float80> {
    let (digits, exponent) = match text.iter().position(|byte| matches!(byte, b'p' | b'P')) {
        Some(at) => (&text[..at], parse_exponent(&text[at + 1..])?),
        None => (text, 0),
    };
    let (number, fraction_digits) = parse_digits(digits, 16)?;
    if number.bits() == 0 {
        return Some(Float80::ZERO);
    }
    let power = exponent - 4 * fraction_digits as i64;
    if power.abs() > 40_000 {
        return None;
    }
    let number = match power {
        0.. => Float80::quotient(number.shifted_left(power as u32), Natural::from(1)),
        _ => Float80::quotient(number, Natural::from(1).shifted_left(power.unsigned_abs() as u32)),
    };
    (number.mantissa != 0).then_some(number)
}

/// The digits as one integer, and the number of digits after the point.
fn parse_digits(text: &[u8], radix: u32) -> Option<(Natural, usize)> {
    let mut number = Natural::from(0);
    let (mut digits, mut point) = (0, None);
    for byte in text {
        match (char::from(*byte).to_digit(radix), byte) {
            (Some(digit), _) => {
                number.multiply_add(radix, digit);
                digits += 1;
            }
            (None, b'.') if point.is_none() => point = Some(digits),
            _ => return None,
        }
    }
    (digits > 0).then(|| (number, point.map_or(0, |point| digits - point)))
}

/// Parses a signed decimal integer. The result is clamped to a range beyond which every number is infinite or
/// zero.
fn parse_exponent(text: &[u8]) -> Option<i64> {
    let digits = match text {
        [b'+' | b'-', digits @ ..] => digits,
        digits => digits,
    };
    if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let size = digits.iter().fold(0i64, |size, digit| (size * 10 + i64::from(digit - b'0')).min(1_000_000));
    Some(if text[0] == b'-' { -size } else { size })
}

/// `bits / 2^shift`, rounded to nearest even.
fn round_shift_right(bits: u128, shift: u32) -> u128 {
    if shift == 0 {
        return bits;
    }
    // The result is below one half, because both callers leave the highest bit clear.
    if shift > 127 {
        return 0;
    }
    let (kept, lost, half) = (bits >> shift, bits & ((1 << shift) - 1), 1 << (shift - 1));
    kept + u128::from(lost > half || (lost == half && kept & 1 == 1))
}

/// `bits / 2^shift`. The last bit is set if any lost bit was set.
fn shift_right_keeping_lost(bits: u128, shift: u32) -> u128 {
    match bits.checked_shr(shift) {
        Some(kept) => kept | u128::from(kept << shift != bits),
        None => u128::from(bits != 0),
    }
}

/// An unsigned integer of any size: 32-bit digits, the least significant first, without leading zeros.
#[derive(Clone)]
struct Natural(Vec<u32>);

impl Natural {
    fn bits(&self) -> u32 {
        self.0.last().map_or(0, |last| self.0.len() as u32 * 32 - last.leading_zeros())
    }

    fn multiply_add(&mut self, factor: u32, addend: u32) {
        let mut carry = u64::from(addend);
        for digit in &mut self.0 {
            carry += u64::from(*digit) * u64::from(factor);
            *digit = carry as u32;
            carry >>= 32;
        }
        if carry > 0 {
            self.0.push(carry as u32);
        }
    }

    fn multiplied(&self, other: &Natural) -> Natural {
        let mut product = vec![0u32; self.0.len() + other.0.len()];
        for (place, factor) in self.0.iter().enumerate() {
            let mut carry = 0u64;
            for (digit, other) in product[place..].iter_mut().zip(other.0.iter().chain([&0])) {
                carry += u64::from(*digit) + u64::from(*factor) * u64::from(*other);
                *digit = carry as u32;
                carry >>= 32;
            }
        }
        Natural(product).trimmed()
    }

    fn shifted_left(&self, bits: u32) -> Natural {
        let mut shifted = vec![0; (bits / 32) as usize];
        let mut carry = 0u64;
        for digit in &self.0 {
            carry |= u64::from(*digit) << (bits % 32);
            shifted.push(carry as u32);
            carry >>= 32;
        }
        shifted.push(carry as u32);
        Natural(shifted).trimmed()
    }

    fn subtract(&mut self, other: &Natural) {
        let mut borrow = false;
        for (digit, other) in self.0.iter_mut().zip(other.0.iter().chain(std::iter::repeat(&0))) {
            let (less, first) = digit.overflowing_sub(*other);
            let (less, second) = less.overflowing_sub(u32::from(borrow));
            (*digit, borrow) = (less, first || second);
        }
        assert!(!borrow, "the subtrahend is the larger");
        while self.0.last() == Some(&0) {
            self.0.pop();
        }
    }

    fn cmp(&self, other: &Natural) -> Ordering {
        self.0.len().cmp(&other.0.len()).then_with(|| self.0.iter().rev().cmp(other.0.iter().rev()))
    }

    fn to_decimal(&self) -> String {
        let (mut rest, mut groups) = (self.clone(), Vec::new());
        while !rest.0.is_empty() {
            let mut remainder = 0u64;
            for digit in rest.0.iter_mut().rev() {
                remainder = remainder << 32 | u64::from(*digit);
                *digit = (remainder / 1_000_000_000) as u32;
                remainder %= 1_000_000_000;
            }
            groups.push(format!("{remainder:09}"));
            rest = rest.trimmed();
        }
        groups.reverse();
        let digits = groups.concat();
        let digits = digits.trim_start_matches('0');
        if digits.is_empty() { "0".to_owned() } else { digits.to_owned() }
    }

    fn trimmed(mut self) -> Natural {
        while self.0.last() == Some(&0) {
            self.0.pop();
        }
        self
    }
}

impl From<u64> for Natural {
    fn from(number: u64) -> Natural {
        Natural(vec![number as u32, (number >> 32) as u32]).trimmed()
    }
}
