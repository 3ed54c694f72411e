//! What each kind of work costs at `cpu_speed = 1.0`, where a step takes ten nanoseconds.
//!
//! The costs describe a release build whose data does not fit into the processor's caches. `bench/cpu_fidelity.py`
//! compares their sums with a real server.

use squall_driver::work::{Counts, Work};

/// The time of all counted work, in picoseconds.
pub(super) fn picoseconds(counts: &Counts) -> u64 {
    let times = counts.iter().map(|(kind, units)| picoseconds_per_unit(kind).saturating_mul(units as u64));
    times.fold(0, u64::saturating_add)
}

fn picoseconds_per_unit(kind: Work) -> u64 {
    match kind {
        Work::Turn => 300_000,
        Work::Command => 350_000,
        Work::Argument => 25_000,
        Work::KeyLookup => 80_000,
        Work::KeyCreated => 150_000,
        Work::KeyFreed => 80_000,
        Work::KeyVisited => 100_000,
        Work::MemberLookup => 70_000,
        Work::MemberAdded => 40_000,
        Work::MemberVisited => 20_000,
        Work::PackedElement => 15_000,
        Work::SkippedElement => 4_000,
        Work::TreeSearch => 250_000,
        Work::TreeElement => 30_000,
        Work::Sample => 25_000,
        Work::JsonToken => 20_000,
        Work::JsonValue => 30_000,
        Work::SnapshotString => 30_000,
        Work::Comparison => 25_000,
        Work::TableCell => 2_000,
        Work::ScannedByte => 150,
        Work::MatchedByte => 2_000,
        Work::HashedByte => 800,
        Work::CompressedByte => 3_000,
        Work::DecompressedByte => 2_000,
        Work::FreedByte => 100,
        Work::LuaInstruction => 6_000,
        Work::Step => 10_000,
        Work::SocketRead => 2_000_000,
        Work::SocketWrite => 5_000_000,
        Work::DiskOperation => 3_000_000,
        Work::TransferredByte => 700,
    }
}
