//! Writing a time as strftime(3) does on Linux, in the POSIX locale.

use super::calendar::{Conversion, MONTHS, Time, WEEKDAYS, spelled_out};

/// A width may ask for any length.
const WIDTH_MAX: usize = 1023;
const BYTES_MAX: usize = 16 << 20;

/// `None` if the text is too long.
pub fn strftime(time: &Time, mut pattern: &[u8]) -> Option<Vec<u8>> {
    let mut text = Vec::new();
    while let whole @ [first, rest @ ..] = pattern {
        pattern = rest;
        if *first != b'%' {
            text.push(*first);
            continue;
        }
        let conversion = Conversion::take(&mut pattern);
        if conversion.width > WIDTH_MAX || text.len() > BYTES_MAX {
            return None;
        }
        let is_known = conversion.fits_modifier(b"cCnpPrRstTuxXyYzZ%", b"bBCdegGhHIjklmMnpPrRsStTuUVwWyzZ%");
        let converted = is_known.then(|| conversion.convert(time)).flatten();
        // An unknown conversion stands for itself.
        text.extend(converted.unwrap_or_else(|| conversion.padded(&whole[..whole.len() - pattern.len()])));
    }
    Some(text)
}

impl Conversion<'_> {
    fn convert(&self, time: &Time) -> Option<Vec<u8>> {
        let (since_monday, hour_of_12) = ((time.weekday + 6) % 7, (time.hour + 11) % 12 + 1);
        let (number, digits, padding) = match self.letter {
            b'C' => (time.year.div_euclid(100), 1, b'0'),
            b'd' => (time.day, 2, b'0'),
            b'e' => (time.day, 2, b'_'),
            b'g' => (time.iso_year.rem_euclid(100), 2, b'0'),
            b'G' => (time.iso_year, 1, b'0'),
            b'H' => (time.hour, 2, b'0'),
            b'I' => (hour_of_12, 2, b'0'),
            b'j' => (time.day_of_year + 1, 3, b'0'),
            b'k' => (time.hour, 2, b'_'),
            b'l' => (hour_of_12, 2, b'_'),
            b'm' => (time.month + 1, 2, b'0'),
            b'M' => (time.minute, 2, b'0'),
            b's' => return Some(self.padded(time.seconds.to_string().as_bytes())),
            b'S' => (time.second, 2, b'0'),
            b'u' => (since_monday + 1, 1, b'0'),
            b'U' => ((time.day_of_year + 7 - time.weekday) / 7, 2, b'0'),
            b'V' => (time.iso_week, 2, b'0'),
            b'w' => (time.weekday, 1, b'0'),
            b'W' => ((time.day_of_year + 7 - since_monday) / 7, 2, b'0'),
            b'y' => (time.year.rem_euclid(100), 2, b'0'),
            b'Y' => (time.year, 1, b'0'),
            b'z' => return Some([self.padded(b"+"), self.number(0, 4, b'0')].concat()),
            _ => return self.words(time),
        };
        Some(self.number(number, digits, padding))
    }

    fn words(&self, time: &Time) -> Option<Vec<u8>> {
        let (weekday, month) = (WEEKDAYS[time.weekday as usize], MONTHS[time.month as usize]);
        let word = match self.letter {
            b'a' => &weekday[..3],
            b'A' => weekday,
            b'b' | b'h' => &month[..3],
            b'B' => month,
            b'p' | b'P' => ["AM", "PM"][usize::from(time.hour >= 12)],
            b'Z' => "GMT",
            b'n' => "\n",
            b't' => "\t",
            b'%' => "%",
            letter => return Some(self.padded(&strftime(time, spelled_out(letter)?)?)),
        };
        let text = self.padded(word.as_bytes());
        Some(match (self.letter, self.flags.contains(&b'#')) {
            (b'P', _) | (b'p' | b'Z', true) => text.to_ascii_lowercase(),
            (_, true) => text.to_ascii_uppercase(),
            _ => text,
        })
    }

    fn padding(&self) -> Option<u8> {
        self.flags.iter().copied().rfind(|flag| b"_-0".contains(flag))
    }

    fn number(&self, number: i64, digits: usize, padding: u8) -> Vec<u8> {
        let width = self.width.max(digits);
        match self.padding().unwrap_or(padding) {
            b'0' => format!("{number:0width$}"),
            b'_' => format!("{number:width$}"),
            _ => format!("{number:0$}", self.width),
        }
        .into_bytes()
    }

    fn padded(&self, text: &[u8]) -> Vec<u8> {
        let filler = if self.padding() == Some(b'0') { b'0' } else { b' ' };
        let mut padded = vec![filler; self.width.saturating_sub(text.len())];
        padded.extend(text);
        if self.flags.contains(&b'^') {
            padded.make_ascii_uppercase();
        }
        padded
    }
}
