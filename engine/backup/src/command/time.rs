//! Seconds as operators write and read them: local time, or RFC 3339.

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{Timestamp, Unit};

/// `2026-12-20 14:03:05`, in local time.
pub fn text(second: u64) -> String {
    let at = i64::try_from(second).ok().and_then(|second| Timestamp::from_second(second).ok());
    let at = at.unwrap_or(Timestamp::MAX).to_zoned_datetime(TimeZone::system());
    at.strftime("%Y-%m-%d %H:%M:%S").to_string()
}

/// The second that a text names: `2026-12-20 14:03:05` in the time zone, with an offset (`...Z`, `...+01:00`), or the
/// number that the log has for it.
pub fn parse(text: &str, zone: &TimeZone) -> Result<u64, String> {
    let text = text.trim();
    let complain = |why: &str| format!("'{text}' is no time: {why}");
    let example =
        "write it like '2026-12-20 14:03:05', or with an offset from UTC like '2026-12-20T14:03:05+01:00'";
    if let Ok(second) = text.parse() {
        return Ok(second);
    }
    let at = match text.parse::<Timestamp>() {
        Ok(at) => at,
        Err(_) => {
            let time: DateTime = text.parse().map_err(|_| complain(example))?;
            if !text.contains(':') {
                return Err(complain(example));
            }
            let found = zone.to_ambiguous_timestamp(time);
            found.unambiguous().map_err(|_| {
                complain(
                    "the clocks were changed then, so it exists twice or not at all. Add the offset from UTC",
                )
            })?
        }
    };
    if at.round(Unit::Second).ok() != Some(at) {
        return Err(complain("a log knows whole seconds only"));
    }
    u64::try_from(at.as_second()).map_err(|_| complain("it is before 1970"))
}
