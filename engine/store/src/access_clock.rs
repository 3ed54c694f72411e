//! The access word of an entry, for eviction: the time of its last use (LRU), or how often it was used (LFU).
//! The eviction policy decides which form a use writes. A word tells its form, so that any policy can read what another one
//! has left. RDB files contain it.
//!
//! ```text
//! LRU       | 1 | 31 bits: seconds of the wall clock, wrapping around                     |
//! LFU       | 8 bits: 0 | 16 bits: minutes of the last use | 8 bits: a logarithmic counter |
//! adaptive  | 0 1 | 9 bits: its state  | 21 bits: seconds of the wall clock                |
//! ```

/// LFU counter of a new key. It is above zero so that a new key is not the first one evicted.
pub const LFU_COUNTER_START: u8 = 5;

const LRU: u32 = 1 << 31;
/// A greater age means that the wall clock was set back.
const LRU_IDLE_MAX: u32 = LRU / 2 - 1;
const ADAPTIVE: u32 = 1 << 30;
const ADAPTIVE_SECONDS_BITS: u32 = 21;
const ADAPTIVE_SECONDS: u32 = (1 << ADAPTIVE_SECONDS_BITS) - 1;
const ADAPTIVE_IDLE_MAX: u32 = 24 * 24 * 3600;

/// The format of access words, and the current time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum AccessClock {
    /// No eviction policy needs access words.
    #[default]
    Off,
    Lru {
        clock_seconds: u32,
    },
    Lfu {
        clock_seconds: u32,
        /// Minutes until the counter loses one; zero: never.
        decay_minutes: u32,
    },
}

/// The content of an access word without reference to a clock, as RDB files have it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AccessInfo {
    IdleSeconds(u64),
    Frequency(u8),
}

impl AccessClock {
    /// Decodes an access word.
    pub fn info(self, access: u32) -> Option<AccessInfo> {
        match self {
            AccessClock::Off => None,
            AccessClock::Lru { clock_seconds } => {
                Some(AccessInfo::IdleSeconds(idle_seconds(access, clock_seconds)))
            }
            AccessClock::Lfu { clock_seconds, decay_minutes } => {
                Some(AccessInfo::Frequency(lfu_counter(access, clock_seconds, decay_minutes)))
            }
        }
    }

    /// Encodes an access word; `None` if the information belongs to the other policy.
    pub fn access_word(self, info: AccessInfo) -> Option<u32> {
        match (self, info) {
            (AccessClock::Lru { clock_seconds }, AccessInfo::IdleSeconds(idle)) => {
                Some(lru_access_word(clock_seconds.wrapping_sub(idle.min(LRU_IDLE_MAX.into()) as u32)))
            }
            (AccessClock::Lfu { clock_seconds, .. }, AccessInfo::Frequency(counter)) => {
                Some(lfu_access_word(counter, clock_seconds))
            }
            _ => None,
        }
    }
}

/// Seconds since the last use of an entry. An LFU word knows only whole minutes.
#[inline]
pub fn idle_seconds(access: u32, clock_seconds: u32) -> u64 {
    let elapsed = clock_seconds.wrapping_sub(access);
    let (idle, idle_max) = match access {
        LRU.. => (elapsed & !LRU, LRU_IDLE_MAX),
        ADAPTIVE.. => (elapsed & ADAPTIVE_SECONDS, ADAPTIVE_IDLE_MAX),
        _ => (60 * u32::from(minutes(clock_seconds).wrapping_sub((access >> 8) as u16)), u32::MAX),
    };
    if idle > idle_max { 0 } else { u64::from(idle) }
}

/// The counter, decayed up to now. A word of another form counts as a key that was new at its last use.
#[inline]
pub fn lfu_counter(access: u32, clock_seconds: u32, decay_minutes: u32) -> u8 {
    let counter = if access < ADAPTIVE { access as u8 } else { LFU_COUNTER_START };
    let periods = (idle_seconds(access, clock_seconds) / 60).checked_div(decay_minutes.into()).unwrap_or(0);
    counter.saturating_sub(u8::try_from(periods).unwrap_or(u8::MAX))
}

/// The nine bits of an adaptive word.
#[inline]
pub fn adaptive_state(access: u32) -> Option<u16> {
    (ADAPTIVE..LRU).contains(&access).then_some(((access & !ADAPTIVE) >> ADAPTIVE_SECONDS_BITS) as u16)
}

#[inline]
pub fn lru_access_word(clock_seconds: u32) -> u32 {
    LRU | clock_seconds
}

#[inline]
pub fn lfu_access_word(counter: u8, clock_seconds: u32) -> u32 {
    u32::from(minutes(clock_seconds)) << 8 | u32::from(counter)
}

#[inline]
pub fn adaptive_access_word(state: u16, clock_seconds: u32) -> u32 {
    ADAPTIVE | u32::from(state) << ADAPTIVE_SECONDS_BITS | clock_seconds & ADAPTIVE_SECONDS
}

/// An adaptive word with another state, and the same idle time.
#[inline]
pub fn with_adaptive_state(access: u32, state: u16) -> u32 {
    adaptive_access_word(state, access & ADAPTIVE_SECONDS)
}

#[inline]
fn minutes(clock_seconds: u32) -> u16 {
    (clock_seconds / 60) as u16
}
