//! Formats numbers as C's `%g` does, for messages and for encoded values.

/// `%.{precision}g`
pub fn format_g(number: f64, precision: usize) -> String {
    if number.is_nan() {
        return if number.is_sign_negative() { "-nan".into() } else { "nan".into() };
    }
    if number.is_infinite() {
        return if number > 0.0 { "inf".into() } else { "-inf".into() };
    }
    let precision = precision.max(1);
    let whole = number as i64;
    if whole as f64 == number && whole != 0 && whole.unsigned_abs() < 10_u64.pow(precision.min(15) as u32) {
        return whole.to_string();
    }
    // With up to 15 digits, the shortest text for the number is the rounded one, if it is short enough. It is found in a
    // fraction of the time.
    let is_short = |text: &String| text.find('e').is_some_and(|end| end <= precision);
    let shortest = if precision <= 15 { Some(format!("{number:e}")).filter(is_short) } else { None };
    let scientific = shortest.unwrap_or_else(|| format!("{number:.*e}", precision - 1));
    let (digits, exponent) = scientific.split_once('e').expect("scientific notation has an exponent");
    let exponent: i32 = exponent.parse().expect("an exponent is a number");
    let digits = trimmed(digits);
    if exponent < -4 || exponent >= precision as i32 {
        let sign = if exponent < 0 { '-' } else { '+' };
        return format!("{digits}e{sign}{:02}", exponent.abs());
    }
    plain(digits, exponent)
}

/// Appends [`format_g`]. Most numbers need no allocation.
pub fn append_g(out: &mut Vec<u8>, number: f64, precision: usize) {
    let (mut integers, mut floats) = (itoa::Buffer::new(), zmij::Buffer::new());
    let short = match number.abs() {
        0.001..1e15 if number as i64 as f64 == number => Some(integers.format(number as i64)),
        0.001..1e15 => Some(floats.format_finite(number)),
        _ => None,
    };
    match short.filter(|text| text.len() <= precision && precision <= 15) {
        Some(text) => out.extend_from_slice(text.as_bytes()),
        None => out.extend_from_slice(format_g(number, precision).as_bytes()),
    }
}

/// `-1.25` and an exponent as a plain number.
fn plain(digits: &str, exponent: i32) -> String {
    let (sign, digits) = digits.strip_prefix('-').map_or(("", digits), |digits| ("-", digits));
    let digits: String = digits.chars().filter(|digit| *digit != '.').collect();
    let Ok(whole_len) = usize::try_from(exponent + 1) else {
        return format!("{sign}0.{}{digits}", "0".repeat(exponent.unsigned_abs() as usize - 1));
    };
    match digits.split_at_checked(whole_len) {
        Some(("", fraction)) => format!("{sign}0.{fraction}"),
        Some((whole, "")) => format!("{sign}{whole}"),
        Some((whole, fraction)) => format!("{sign}{whole}.{fraction}"),
        None => format!("{sign}{digits}{}", "0".repeat(whole_len - digits.len())),
    }
}

/// Removes trailing zeros after the decimal point.
fn trimmed(digits: &str) -> &str {
    if digits.contains('.') { digits.trim_end_matches('0').trim_end_matches('.') } else { digits }
}
