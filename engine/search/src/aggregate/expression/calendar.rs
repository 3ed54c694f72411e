//! The Gregorian calendar in UTC, for all years that C's `struct tm` holds, and the names of the POSIX locale.

pub const DAY_S: i64 = 86_400;
pub const WEEKDAYS: [&str; 7] =
    ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];
pub const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];

/// The calendar repeats after 400 years, weekdays included.
const CYCLE_S: i64 = 146_097 * DAY_S;

#[derive(Clone, Copy)]
pub struct Time {
    /// Since 1970.
    pub seconds: i64,
    pub year: i64,
    /// From zero.
    pub month: i64,
    pub day: i64,
    /// From zero.
    pub day_of_year: i64,
    /// Sunday is zero.
    pub weekday: i64,
    pub iso_year: i64,
    pub iso_week: i64,
    pub hour: i64,
    pub minute: i64,
    pub second: i64,
}

impl Time {
    pub fn at(seconds: i64) -> Option<Time> {
        let years = i64::from(i32::try_from(400 * seconds.div_euclid(CYCLE_S)).ok()?);
        let time = jiff::tz::Offset::UTC
            .to_datetime(jiff::Timestamp::from_second(seconds.rem_euclid(CYCLE_S)).ok()?);
        let iso = time.iso_week_date();
        Some(Time {
            seconds,
            year: years + i64::from(time.year()),
            month: i64::from(time.month()) - 1,
            day: time.day().into(),
            day_of_year: i64::from(time.day_of_year()) - 1,
            weekday: time.weekday().to_sunday_zero_offset().into(),
            iso_year: years + i64::from(iso.year()),
            iso_week: iso.week().into(),
            hour: time.hour().into(),
            minute: time.minute().into(),
            second: time.second().into(),
        })
    }
}

/// Days from 1970 to the first of a month, which counts from zero.
pub fn days_until(year: i64, month: i64) -> i64 {
    const BEFORE: [i64; 12] = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334];
    let leap_days = |year: i64| year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    365 * (year - 1970) + leap_days(year - i64::from(month < 2)) - leap_days(1969) + BEFORE[month as usize]
}

/// The pattern that a conversion such as `%F` is short for.
pub fn spelled_out(conversion: u8) -> Option<&'static [u8]> {
    Some(match conversion {
        b'c' => b"%a %b %e %H:%M:%S %Y",
        b'D' | b'x' => b"%m/%d/%y",
        b'F' => b"%Y-%m-%d",
        b'r' => b"%I:%M:%S %p",
        b'R' => b"%H:%M",
        b'T' | b'X' => b"%H:%M:%S",
        _ => return None,
    })
}

/// What follows a `%` in a pattern.
pub struct Conversion<'p> {
    pub flags: &'p [u8],
    pub width: usize,
    /// `E` or `O`. The POSIX locale has no other forms for them.
    pub modifier: Option<u8>,
    /// Zero at the end of the pattern.
    pub letter: u8,
}

impl<'p> Conversion<'p> {
    pub fn take(pattern: &mut &'p [u8]) -> Conversion<'p> {
        let flags = take_while(pattern, |byte| b"_-0^#".contains(byte));
        let digits = take_while(pattern, u8::is_ascii_digit).iter();
        let width = digits
            .fold(0_usize, |width, digit| width.saturating_mul(10).saturating_add(usize::from(digit - b'0')));
        let mut next = || pattern.split_off_first().copied().unwrap_or(0);
        match next() {
            modifier @ (b'E' | b'O') => Conversion { flags, width, modifier: Some(modifier), letter: next() },
            letter => Conversion { flags, width, modifier: None, letter },
        }
    }

    /// Whether it has no modifier, or one that its letter takes.
    pub fn fits_modifier(&self, after_e: &[u8], after_o: &[u8]) -> bool {
        self.modifier
            .is_none_or(|modifier| if modifier == b'E' { after_e } else { after_o }.contains(&self.letter))
    }
}

pub fn take_while<'t>(text: &mut &'t [u8], accepts: impl Fn(&u8) -> bool) -> &'t [u8] {
    let taken;
    (taken, *text) = text.split_at(text.iter().take_while(|byte| accepts(byte)).count());
    taken
}
