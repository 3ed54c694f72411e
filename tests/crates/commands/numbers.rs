//! Numbers with a fraction as text: for INCRBYFLOAT, for scores, and for Lua.

use proptest::prelude::*;
use squall_base::number_format::{append_g, format_g};
use squall_dataset::arguments::float::{parse_bound, parse_float};
use squall_dataset::arguments::float80::Float80;

/// Results of Redis on x86-64 for a missing key and this increment.
#[test]
fn sums_are_formatted_as_in_redis() {
    for (text, expected) in [
        ("1000.1", "1000.09999999999999998"),
        ("123456.7", "123456.70000000000000284"),
        ("1e20", "100000000000000000000"),
        ("0.1", "0.1"),
        ("-5e-18", "0"),
        ("1.5e-17", "0.00000000000000002"),
        ("123456789012345678901234567890", "123456789012345678899921813504"),
        ("0.333333333333333333333", "0.33333333333333333"),
        ("1e-4950", "0"),
        ("0x1.8p-1", "0.75"),
        ("5.", "5"),
        ("+.5E+1", "5"),
        ("-0.0", "0"),
        ("-12.25", "-12.25"),
    ] {
        assert_eq!((Float80::ZERO + Float80::parse(text.as_bytes()).unwrap()).to_text(), expected, "{text}");
    }
    for text in
        ["", ".", "1e", "1e5000", "1e-5000", " 1", "1 ", "nan", "1_0", "0x", "--1", "1.2.3", "e5", "1e+"]
    {
        assert_eq!(Float80::parse(text.as_bytes()), None, "{text}");
    }
    assert!(!Float80::parse(b"-Infinity").unwrap().is_finite());
    let largest = Float80::parse(b"1e4932").unwrap();
    assert!(!(largest + largest).is_finite());
}

#[test]
fn sums() {
    for (left, right, sum) in [
        ("10.5", "0.1", "10.6"),
        ("3.0e3", "200", "3200"),
        ("0.1", "0.2", "0.3"),
        ("1e30", "-1e30", "0"),
        ("1", "-1e-19", "1"),
        ("1e18", "0.5", "1000000000000000000.5"),
        ("-1e18", "1", "-999999999999999999"),
    ] {
        let (left, right) =
            (Float80::parse(left.as_bytes()).unwrap(), Float80::parse(right.as_bytes()).unwrap());
        assert_eq!((left + right).to_text(), sum);
        assert_eq!((right + left).to_text(), sum);
    }
}

#[test]
fn accepted_spellings() {
    for (text, number) in [
        ("1", 1.0),
        ("+.5", 0.5),
        ("5.", 5.0),
        ("-1e3", -1000.0),
        ("0x1p3", 8.0),
        ("-INF", f64::NEG_INFINITY),
        ("infinity", f64::INFINITY),
        ("0e9", 0.0),
        ("1e-320", 1e-320),
    ] {
        assert_eq!(parse_float(text.as_bytes()), Some(number), "{text}");
    }
    for text in ["", " 1", "1 ", ".", "1_0", "nan", "1e400", "1e-400", "0x", "--1", "1e", "1\0"] {
        assert_eq!(parse_float(text.as_bytes()), None, "{text:?}");
    }
    for (text, number) in
        [("", 0.0), ("1e400", f64::INFINITY), ("2\0x", 2.0), ("1e-400", 0.0), (" 1", 1.0), ("0x1", 1.0)]
    {
        assert_eq!(parse_bound(text.as_bytes()), Some(number), "{text:?}");
    }
    for text in ["1x", "nan"] {
        assert_eq!(parse_bound(text.as_bytes()), None, "{text}");
    }
}

#[test]
fn numbers_are_formatted_as_in_c() {
    let cases = [
        (0.1, 17, "0.10000000000000001"),
        (0.1, 14, "0.1"),
        (1e20, 17, "1e+20"),
        (-0.0, 17, "-0"),
        (1e-5, 14, "1e-05"),
        (0.0001, 14, "0.0001"),
        (123456789012345.0, 14, "1.2345678901234e+14"),
        (99999999999999.9, 14, "1e+14"),
        (3.0, 14, "3"),
        (1e300, 14, "1e+300"),
    ];
    for (number, precision, text) in cases {
        assert_eq!(format_g(number, precision), text);
    }
}

/// `%g` by its definition: so many digits, without the zeros at the end.
fn slow_g(number: f64, precision: usize) -> String {
    let trimmed = |digits: &str| match digits.contains('.') {
        true => digits.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => digits.to_owned(),
    };
    let scientific = format!("{number:.*e}", precision - 1);
    let (digits, exponent) = scientific.split_once('e').expect("an exponent");
    let exponent: i32 = exponent.parse().expect("a number");
    if exponent < -4 || exponent >= precision as i32 {
        let sign = if exponent < 0 { '-' } else { '+' };
        return format!("{}e{sign}{:02}", trimmed(digits), exponent.abs());
    }
    trimmed(&format!("{number:.*}", (precision as i32 - 1 - exponent) as usize))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20_000))]

    #[test]
    fn numbers_of_any_length_have_the_digits_of_c(
        digits in 0..10_u64.pow(17),
        exponent in -25..8,
        is_negative in any::<bool>(),
        precision in 1..18_usize,
    ) {
        let number = digits as f64 * 10_f64.powi(exponent) * if is_negative { -1.0 } else { 1.0 };
        prop_assert_eq!(format_g(number, precision), slow_g(number, precision));
        let short = (digits % 100_000) as f64 * 10_f64.powi(exponent);
        prop_assert_eq!(format_g(short, precision), slow_g(short, precision));
for number in [number, short] { let mut text = Vec::new(); append_g(&mut text, number, precision);
prop_assert_eq!(text, slow_g(number, precision).into_bytes()); }
    }
}

proptest! {
    /// A number with an exponent always takes the algorithm for long integers.
    #[test]
    fn short_decimals_are_rounded_like_long_ones(text in "-?[0-9]{0,20}(\\.[0-9]{0,28})?") {
        prop_assert_eq!(Float80::parse(text.as_bytes()), Float80::parse(format!("{text}e0").as_bytes()));
    }

    #[test]
    fn integers_convert_like_their_text(number in any::<i64>(), shift in 0..64u32) {
        let number: i64 = number >> shift;
        prop_assert_eq!(Some(Float80::from(number)), Float80::parse(format!("{number}e0").as_bytes()));
        prop_assert_eq!(Float80::from(number).to_text(), number.to_string());
    }
}

proptest! {
    /// Redis writes an exponent from seven places on, unless the number is between 0.001 and 10,000.
    #[test]
    fn scores_have_the_layout_of_redis(digits in 1..1_000_000_000_000_u64, places in 1..16_i32, sign in "-?") {
        let number: f64 = format!("{sign}{digits}e-{places}").parse().expect("a number");
        let plain = number.to_string();
        let places = plain.split_once('.').map_or(0, |(_, fraction)| fraction.len());
        let expected = match number.abs() {
            size if places < 7 || (0.001..1e4).contains(&size) => plain,
            ..1.0 => format!("{number:e}"),
            _ => format!("{number:e}").replace('e', "e+"),
        };
        prop_assert_eq!(squall_resp::DoubleText::of(number).as_str().to_owned(), expected);
    }
}
