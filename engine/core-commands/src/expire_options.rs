//! Expiry times as commands spell them: `EX 10`, `PXAT ...`, the argument of EXPIRE.

use squall_clock::UnixMs;
use squall_dataset::CommandError;
use squall_resp::Args;
use squall_store::parse_i64;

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
    /// Parses `EX`, `PX`, `EXAT` or `PXAT` and the following number at `index`. `None` if there is another
    /// argument.
    pub fn parse_at(args: Args<'a>, index: usize) -> Option<ExpireOption<'a>> {
        const WORDS: [(&[u8], TimeUnit, bool); 4] = [
            (b"EX", TimeUnit::Seconds, false),
            (b"PX", TimeUnit::Milliseconds, false),
            (b"EXAT", TimeUnit::Seconds, true),
            (b"PXAT", TimeUnit::Milliseconds, true),
        ];
        let word = args.get(index)?;
        let (_, unit, absolute) = WORDS.into_iter().find(|(name, _, _)| name.eq_ignore_ascii_case(word))?;
        Some(ExpireOption { text: args.get(index + 1)?, unit, absolute })
    }

    /// The Unix time, for commands that reject times that are not positive.
    pub fn resolve_positive(self, now: UnixMs, command: &'static str) -> Result<UnixMs, CommandError> {
        if parse_i64(self.text).ok_or(CommandError::NotAnInteger)? <= 0 {
            return Err(CommandError::InvalidExpire { command });
        }
        let at = self.resolve_ms(now, command)?;
        Ok(UnixMs(u64::try_from(at).expect("the sum of positive times is positive")))
    }

    /// The Unix time in milliseconds. It may be negative, which EXPIRE and its like accept.
    pub fn resolve_ms(self, now: UnixMs, command: &'static str) -> Result<i64, CommandError> {
        let number = parse_i64(self.text).ok_or(CommandError::NotAnInteger)?;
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
