//! Expressions for APPLY: dates in many patterns, and the functions of texts and numbers.

use crate::random::Random;

/// Parts of a pattern, each with texts that fit it or nearly do.
type Pieces = &'static [(&'static str, &'static [&'static str])];

const DATES: Pieces = &[
    ("%F", &["2024-03-05", "1969-2-31", " 33-12-1", "2024-13-01"]),
    ("%Y%m%d", &["20240305", "202435", "19000229"]),
    ("%D", &["03/05/68", "3/5/69", "03-05-24"]),
    ("%a, %d %b %Y", &["Tue, 05 Mar 2024", "friday,5   MARCH 2024", "Tu, 05 Mar 2024"]),
    ("%B %-e %C%y", &["Sep 5 1824", "Sept 5 2024", "may 31 2100"]),
    ("%Y-%j", &["2024-366", "2023-60", "2024-0"]),
    ("%Y %U %w", &["2024 09 2", "2023 1 0", "2021 51 6"]),
    ("%Y %W %u", &["2024 10 7", "2023 1 1", "2021 30 8"]),
    ("%Y-%m", &["2024-03", "2024-03-05"]),
    ("%c", &["Tue Mar  5 10:00:00 2024"]),
    ("%s", &["1709632800", "1709632800000", "x"]),
    ("", &[""]),
];
const TIMES: Pieces = &[
    ("T%T", &["T10:00:00", "T23:59:60", "T24:00:00", "T1:2:3.456", "t10:00:00"]),
    (" %r", &[" 12:30:00 AM", " 12:30:00pm", " 1:00:00 PM", " 13:00:00 PM"]),
    ("%n%R %p", &[" 10:15 PM", " 10:15"]),
    ("%%%k", &["% 7", "7"]),
    ("", &["", " 10:00"]),
];
/// docs/search-reference.md: RediSearch applies no offset, and takes any name for that of a zone.
const ZONES: Pieces = &[("%z", &["Z", "+00", " -0000", "+00:00", "+2", "+0260", ""]), ("", &["", "Z"])];
const SECONDS: &[&str] =
    &["0", "1709632800", "1609459199", "1609718400", "951825600.9", "1735516800", "'86399'", "'x'"];
const TEXTS: &[&str] = &["'banana'", "'ana'", "'aaaaaaa'", "'aa'", "'abababxabab'", "'abab'", "''", "'A, b'"];
const NUMBERS: &[&str] = &["0", "-3", "2", "0.5", "-0.25", "7"];

pub fn expression(random: &mut Random) -> String {
    let (text, part) = (random.pick(TEXTS), random.pick(TEXTS));
    let (number, other, seconds) = (random.pick(NUMBERS), random.pick(NUMBERS), random.pick(SECONDS));
    match random.below(10) {
        0..4 => {
            let pieces = [DATES, TIMES, ZONES].map(|pieces| pieces[random.below(pieces.len())]);
            let text = pieces.map(|(_, texts)| random.pick(texts)).concat();
            format!("parsetime('{text}', '{}')", pieces.map(|(pattern, _)| pattern).concat())
        }
        4..7 => {
            let pattern = [(); 4].map(|()| conversion(random)).join("|") + random.pick(&["", "", "%"]);
            format!("timefmt({}, '{pattern}')", random.pick(&[seconds, seconds, "1709632800000", "-1"]))
        }
        7 => {
            let names = [
                "minute",
                "hour",
                "day",
                "month",
                "dayofweek",
                "dayofmonth",
                "dayofyear",
                "monthofyear",
                "year",
            ];
            format!("{}({seconds})", random.pick(&names))
        }
        8 => format!("{}({text}, {part})", random.pick(&["contains", "contains", "startswith"])),
        _ => format!(
            "{}({number} {} {other})",
            random.pick(&["", "ceil", "abs"]),
            random.pick(&["*", "+", "-"])
        ),
    }
}

fn conversion(random: &mut Random) -> String {
    const LETTERS: &[u8] = b"aAbBcCdDeFgGhHIjklmMnpPrRsStTuUVwWxXyYzZ%fq+";
    let before = random.pick(&["", "", "", "-", "_", "0", "^", "#", "6", "_6", "012", "-4", "E", "O"]);
    format!("%{before}{}", char::from(LETTERS[random.below(LETTERS.len())]))
}
