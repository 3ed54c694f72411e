//! Expiry times as commands spell them: `EX 10`, `PXAT ...`, the argument of EXPIRE.

use squall_clock::UnixMs;
use squall_dataset::CommandError;
use squall_dataset::arguments::counts::integer;
use squall_resp::ArgReader;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TimeUnit {
    Seconds,
    Milliseconds,
}

/// An expiry time as the client wrote it. The number is parsed late, because some commands check their key
/// first.
#[derive(Clone, Copy, Debug)]
pub struct ExpireOption<'a> {
    pub text: &'a [u8],
    pub unit: TimeUnit,
    /// Whether the time is a Unix time, not relative to now.
    pub absolute: bool,
}

/// What happens to the expiry time of a key whose value is replaced.
#[derive(Clone, Copy, Default, Debug)]
pub enum ExpiryChange<'a> {
    #[default]
    Clear,
    /// `KEEPTTL`.
    Keep,
    At(ExpireOption<'a>),
}

impl ExpiryChange<'_> {
    /// Whether `deadline` may follow the options so far: an option may be repeated, but not contradicted.
    pub fn may_be_followed_by(self, deadline: ExpireOption<'_>) -> bool {
        match self {
            ExpiryChange::Clear => true,
            ExpiryChange::Keep => false,
            ExpiryChange::At(earlier) => deadline.is_same_option(earlier),
        }
    }
}

impl<'a> ExpireOption<'a> {
    /// Reads `EX`, `PX`, `EXAT` or `PXAT` and its number, if both come next.
    pub fn take(args: &mut ArgReader<'a>) -> Option<ExpireOption<'a>> {
        const KEYWORDS: &[(&str, (TimeUnit, bool))] = &[
            ("EX", (TimeUnit::Seconds, false)),
            ("PX", (TimeUnit::Milliseconds, false)),
            ("EXAT", (TimeUnit::Seconds, true)),
            ("PXAT", (TimeUnit::Milliseconds, true)),
        ];
        let (unit, absolute) = if args.len() > 1 { args.take_one_of(KEYWORDS)? } else { return None };
        Some(ExpireOption { text: args.next_arg()?, unit, absolute })
    }

    /// The Unix time, for commands that reject times that are not positive.
    pub fn resolve_positive(self, now: UnixMs, command: &'static str) -> Result<UnixMs, CommandError> {
        if integer(self.text)? <= 0 {
            return Err(CommandError::InvalidExpire { command });
        }
        let at = self.resolve_ms(now, command)?;
        Ok(UnixMs(u64::try_from(at).expect("the sum of positive times is positive")))
    }

    /// The Unix time in milliseconds. It may be negative, which EXPIRE and its like accept.
    pub fn resolve_ms(self, now: UnixMs, command: &'static str) -> Result<i64, CommandError> {
        let number = integer(self.text)?;
        let scale = if self.unit == TimeUnit::Seconds { 1_000 } else { 1 };
        let base = if self.absolute { 0 } else { now.0 as i64 };
        number
            .checked_mul(scale)
            .and_then(|scaled| scaled.checked_add(base))
            .ok_or(CommandError::InvalidExpire { command })
    }

    /// Whether both are the same option. Commands accept a repeated option, but not two different ones.
    pub fn is_same_option(self, other: ExpireOption<'_>) -> bool {
        self.unit == other.unit && self.absolute == other.absolute
    }
}
