//! The reachable items that `squall-clock` defines.

use crate::any;

/// `squall_sim::Mono` is exhaustive.
fn fields_of_mono(it: &squall_sim::Mono) {
    let _: squall_sim::Mono = squall_sim::Mono(any::<u64>());
}

fn traits_of_mono(
    it: squall_sim::Mono,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::hash::Hash
+ std::ops::Add<squall_sim::Nanos, Output = squall_sim::Mono>
+ std::ops::Sub<Output = squall_sim::Nanos> {
    it
}

fn mono_since(this: squall_sim::Mono, earlier: squall_sim::Mono) -> squall_sim::Nanos {
    squall_sim::Mono::since(this, earlier)
}

/// `squall_sim::Nanos` is exhaustive.
fn fields_of_nanos(it: &squall_sim::Nanos) {
    let _: squall_sim::Nanos = squall_sim::Nanos(any::<u64>());
}

fn traits_of_nanos(
    it: squall_sim::Nanos,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::hash::Hash
+ std::ops::Add<Output = squall_sim::Nanos> {
    it
}

fn traits_of_nanos_2(
    it: squall_sim::Mono,
) -> impl std::ops::Add<squall_sim::Nanos, Output = squall_sim::Mono> {
    it
}

fn nanos_zero() {
    let _: squall_sim::Nanos = squall_sim::Nanos::ZERO;
}

const fn nanos_from_secs(seconds: u64) -> squall_sim::Nanos {
    squall_sim::Nanos::from_secs(seconds)
}

const fn nanos_from_millis(millis: u64) -> squall_sim::Nanos {
    squall_sim::Nanos::from_millis(millis)
}

const fn nanos_from_micros(micros: u64) -> squall_sim::Nanos {
    squall_sim::Nanos::from_micros(micros)
}

const fn nanos_as_secs(this: squall_sim::Nanos) -> u64 {
    squall_sim::Nanos::as_secs(this)
}

const fn nanos_as_millis(this: squall_sim::Nanos) -> u64 {
    squall_sim::Nanos::as_millis(this)
}

const fn nanos_as_micros(this: squall_sim::Nanos) -> u64 {
    squall_sim::Nanos::as_micros(this)
}

fn fields_of_now(it: &squall_clock::Now) {
    let _: squall_sim::Mono = it.mono;
    let _: u64 = it.unix_us;
}

fn traits_of_now(
    it: squall_clock::Now,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn now_unix_ms(this: squall_clock::Now) -> squall_clock::UnixMs {
    squall_clock::Now::unix_ms(this)
}

fn now_unix_seconds(this: squall_clock::Now) -> u64 {
    squall_clock::Now::unix_seconds(this)
}

fn fields_of_unix_ms(it: &squall_clock::UnixMs) {
    let _: u64 = it.0;
}

fn traits_of_unix_ms(
    it: squall_clock::UnixMs,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::hash::Hash {
    it
}

fn unix_ms_checked_add_signed(this: squall_clock::UnixMs, delta: i64) -> Option<squall_clock::UnixMs> {
    squall_clock::UnixMs::checked_add_signed(this, delta)
}
