//! Reading a time as strptime(3) and timegm(3) do on Linux, in the POSIX locale.

use super::calendar::{Conversion, DAY_S, MONTHS, Time, WEEKDAYS, days_until, spelled_out, take_while};

/// Seconds since 1970. What follows the pattern is ignored. Unlike timegm(3), this applies the offset of a time zone.
pub fn strptime(text: &[u8], pattern: &[u8]) -> Option<i64> {
    let mut reader = Reader { text, ..Reader::default() };
    reader.read(pattern)?;
    let hour = reader.hour + if reader.has_12_hours && reader.is_afternoon { 12 } else { 0 };
    Some(reader.days() * DAY_S + hour * 3600 + reader.minute * 60 + reader.second - reader.offset_seconds)
}

/// The rest of the text, and what it has said so far.
#[derive(Default)]
struct Reader<'t> {
    text: &'t [u8],
    century: Option<i64>,
    year: Option<i64>,
    is_year_short: bool,
    month: Option<i64>,
    day: Option<i64>,
    day_of_year: Option<i64>,
    weekday: Option<i64>,
    /// With the weekday on which weeks begin.
    week: Option<(i64, i64)>,
    iso_year: Option<i64>,
    iso_week: Option<i64>,
    hour: i64,
    has_12_hours: bool,
    is_afternoon: bool,
    minute: i64,
    second: i64,
    /// How far the text's time zone is ahead of UTC.
    offset_seconds: i64,
}

fn is_space(byte: &u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

impl Reader<'_> {
    fn read(&mut self, mut pattern: &[u8]) -> Option<()> {
        while let Some(byte) = pattern.split_off_first() {
            match byte {
                b'%' => {
                    let conversion = Conversion::take(&mut pattern);
                    conversion.fits_modifier(b"cCxXyY", b"bBdehHImMSUVwWy").then_some(())?;
                    match conversion.letter {
                        b'.' | b':' | b'f' | b'N' => self.extension(conversion.letter, &mut pattern)?,
                        letter => self.convert(letter)?,
                    }
                }
                _ if is_space(byte) => self.skip_spaces(),
                _ => self.take(*byte)?,
            }
        }
        Some(())
    }

    fn convert(&mut self, letter: u8) -> Option<()> {
        match letter {
            b'%' => self.take(b'%')?,
            b'a' | b'A' => self.weekday = Some(self.name(&WEEKDAYS)?),
            b'b' | b'B' | b'h' => self.month = Some(self.name(&MONTHS)?),
            b'C' => self.century = Some(self.number(0, 99)?),
            b'd' | b'e' => self.day = Some(self.number(1, 31)?),
            b'g' => self.iso_year = Some(self.short_year()?),
            b'G' => self.iso_year = Some(self.number(0, 9999)?),
            b'H' | b'k' => (self.hour, self.has_12_hours) = (self.number(0, 23)?, false),
            b'I' | b'l' => (self.hour, self.has_12_hours) = (self.number(1, 12)? % 12, true),
            b'j' => self.day_of_year = Some(self.number(1, 366)? - 1),
            b'm' => self.month = Some(self.number(1, 12)? - 1),
            b'M' => self.minute = self.number(0, 59)?,
            b'n' | b't' => self.skip_spaces(),
            b'p' | b'P' => self.is_afternoon = self.name(&["AM", "PM"])? == 1,
            b's' => {
                let sign = self.take(b'-').map_or(1, |()| -1);
                let digits = std::str::from_utf8(take_while(&mut self.text, u8::is_ascii_digit)).ok()?;
                let time = Time::at(sign * digits.parse::<i64>().ok()?)?;
                (self.year, self.month, self.day) = (Some(time.year), Some(time.month), Some(time.day));
                (self.hour, self.minute, self.second) = (time.hour, time.minute, time.second);
            }
            b'S' => self.second = self.number(0, 61)?,
            b'u' => self.weekday = Some(self.number(1, 7)? % 7),
            b'U' | b'W' => self.week = Some((self.number(0, 53)?, i64::from(letter == b'W'))),
            b'V' => self.iso_week = Some(self.number(0, 53)?),
            b'w' => self.weekday = Some(self.number(0, 6)?),
            b'y' => (self.year, self.is_year_short) = (Some(self.short_year()?), true),
            b'Y' => (self.year, self.is_year_short) = (Some(self.number(0, 9999)?), false),
            b'z' => self.offset()?,
            b'Z' => {
                self.skip_spaces();
                // Other names are ambiguous: CST is in America and in China.
                let name = take_while(&mut self.text, |byte| !is_space(byte));
                matches!(name, b"" | b"Z" | b"UT" | b"UTC" | b"GMT").then_some(())?;
            }
            _ => self.read(spelled_out(letter)?)?,
        }
        Some(())
    }

    /// `%:z`, and fractions of a second: `%f`, `%N`, `%.f`. C has none of them, but timestamps of RFC 3339 need them.
    fn extension(&mut self, letter: u8, pattern: &mut &[u8]) -> Option<()> {
        match letter {
            b':' => {
                take_while(pattern, |byte| *byte == b':');
                *pattern = pattern.strip_prefix(b"z")?;
                self.offset()
            }
            b'.' if Conversion::take(pattern).letter != b'f' => None,
            b'.' if self.take(b'.').is_none() => Some(()),
            _ => take_while(&mut self.text, u8::is_ascii_digit).first().map(|_| ()),
        }
    }

    fn take(&mut self, byte: u8) -> Option<()> {
        self.text = self.text.strip_prefix(&[byte])?;
        Some(())
    }

    fn skip_spaces(&mut self) {
        take_while(&mut self.text, is_space);
    }

    fn digit(&mut self) -> Option<i64> {
        self.text.first().filter(|byte| byte.is_ascii_digit())?;
        self.text.split_off_first().map(|digit| i64::from(digit - b'0'))
    }

    /// A number ends where no further digit could fit, so `%m%d` reads `35` as 5 March.
    fn number(&mut self, min: i64, max: i64) -> Option<i64> {
        self.skip_spaces();
        let mut number = self.digit()?;
        for _ in 0..max.ilog10() {
            let Some(digit) = (number * 10 <= max).then(|| self.digit()).flatten() else { break };
            number = number * 10 + digit;
        }
        (min..=max).contains(&number).then_some(number)
    }

    fn short_year(&mut self) -> Option<i64> {
        self.number(0, 99).map(|year| year + if year < 69 { 2000 } else { 1900 })
    }

    /// The place of a name, which is whole or has its first three letters, in any case.
    fn name(&mut self, names: &[&str]) -> Option<i64> {
        let mut forms = names
            .iter()
            .zip(0..)
            .flat_map(|(name, place)| [(*name, place), (&name[..name.len().min(3)], place)]);
        let begins_with = |name: &str| {
            self.text.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name.as_bytes()))
        };
        let (name, place) = forms.find(|(name, _)| begins_with(name))?;
        self.text = &self.text[name.len()..];
        Some(place)
    }

    /// `Z`, `+02`, `+0230` or `+02:30`.
    fn offset(&mut self) -> Option<()> {
        self.skip_spaces();
        if self.take(b'Z').is_some() {
            return Some(());
        }
        let sign = self.take(b'+').map(|()| 1).or_else(|| self.take(b'-').map(|()| -1))?;
        let hours = 10 * self.digit()? + self.digit()?;
        if let [b':', b'0'..=b'9', ..] = self.text {
            self.take(b':')?;
        }
        let minutes = match self.digit() {
            Some(tens) => 10 * tens + self.digit()?,
            None => 0,
        };
        self.offset_seconds = sign * (hours * 3600 + minutes * 60);
        (minutes < 60).then_some(())
    }

    /// Days since 1970. As in a `struct tm` of zeros, the year is 1900 by default, and the day is the one before the first.
    fn days(&self) -> i64 {
        let year = match (self.century, self.year) {
            (Some(century), Some(year)) if self.is_year_short => century * 100 + year % 100,
            (Some(century), _) => century * 100,
            (None, year) => year.unwrap_or(1900),
        };
        // 1970 began on a Thursday.
        let next_weekday = |from: i64, weekday: i64| from + (weekday - 4 - from).rem_euclid(7);
        let new_year = days_until(year, 0);
        let has_year = self.year.or(self.century).is_some();
        match (self.day_of_year, self.week, self.iso_year.zip(self.iso_week), self.weekday) {
            _ if self.month.and(self.day).is_some() => None,
            (Some(day), ..) if has_year => Some(new_year + day),
            (_, Some((week, first)), _, Some(weekday)) => {
                Some(next_weekday(next_weekday(new_year, first), weekday) + 7 * (week - 1))
            }
            (.., Some((year, week)), Some(weekday)) => {
                Some(next_weekday(next_weekday(days_until(year, 0) - 3, 1), weekday) + 7 * (week - 1))
            }
            _ => None,
        }
        .unwrap_or_else(|| days_until(year, self.month.unwrap_or(0)) + self.day.unwrap_or(0) - 1)
    }
}
