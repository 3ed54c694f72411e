//! Positions on the earth: conversion to scores and geohashes, and distances.
//!
//! ```text
//! score := the cell of a map of 2^26 by 2^26 cells, as an integer: bit 0 the lowest bit of the row (latitude), bit 1
//!          the lowest of the column (longitude), and so on
//! ```
//! The map has the limits of Web Mercator, 85.05112878 degrees north and south. Neighbouring cells share the
//! upper bits of their scores. Trigonometric functions come from a library instead of the platform, so that
//! every machine computes the same result.

use libm::{asin, cos, sin};

pub const LATITUDE_MAX: f64 = 85.051_128_78;
pub(super) const LONGITUDE_MAX: f64 = 180.0;
/// The radius that Redis uses.
pub const EARTH_RADIUS_M: f64 = 6_372_797.560_856;

pub(super) const CELL_BITS: u32 = 26;
pub const CELLS: f64 = (1u64 << CELL_BITS) as f64;
const GEOHASH_LETTERS: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";
const GEOHASH_LEN: u32 = 11;

#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Coordinates {
    pub longitude: f64,
    pub latitude: f64,
}

impl Coordinates {
    /// `None` if the position is outside the map.
    pub fn checked(longitude: f64, latitude: f64) -> Option<Coordinates> {
        let is_on_map = longitude.abs() <= LONGITUDE_MAX && latitude.abs() <= LATITUDE_MAX;
        is_on_map.then_some(Coordinates { longitude, latitude })
    }

    /// The centre of the cell with this score.
    pub fn from_score(score: f64) -> Coordinates {
        // A negative score is no position. Its bits are defined as on every platform that Redis supports.
        let bits = if score < 0.0 { score as i64 as u64 } else { score as u64 };
        let middle = |cell: u32, end: f64| {
            let low = -end + f64::from(cell) / CELLS * (2.0 * end);
            let high = -end + (f64::from(cell) + 1.0) / CELLS * (2.0 * end);
            ((low + high) / 2.0).clamp(-end, end)
        };
        Coordinates {
            longitude: middle(every_second_bit(bits >> 1), LONGITUDE_MAX),
            latitude: middle(every_second_bit(bits), LATITUDE_MAX),
        }
    }

    pub fn score(self) -> f64 {
        score_of_cell(column_of(self.longitude), row_of(self.latitude)) as f64
    }

    /// The standard geohash, whose map includes the poles.
    pub fn geohash(self) -> String {
        let row = (self.latitude + 90.0) / 180.0 * CELLS;
        let bits = score_of_cell(column_of(self.longitude), row as u32);
        // The eleventh character would need three more bits than the position has.
        let letter = |index: u32| match index {
            10 => 0,
            _ => bits >> (2 * CELL_BITS - (index + 1) * 5) & 0x1f,
        };
        (0..GEOHASH_LEN).map(|index| char::from(GEOHASH_LETTERS[letter(index) as usize])).collect()
    }

    /// The distance along the great circle, in metres.
    pub fn distance_m(self, other: Coordinates) -> f64 {
        let v = sin((other.longitude.to_radians() - self.longitude.to_radians()) / 2.0);
        if v == 0.0 {
            return latitude_distance_m(self.latitude, other.latitude);
        }
        let (one, other) = (self.latitude.to_radians(), other.latitude.to_radians());
        let u = sin((other - one) / 2.0);
        let a = u * u + cos(one) * cos(other) * v * v;
        2.0 * EARTH_RADIUS_M * asin(a.sqrt())
    }
}

/// The distance between two circles of latitude, in metres.
pub(super) fn latitude_distance_m(one: f64, other: f64) -> f64 {
    EARTH_RADIUS_M * (other.to_radians() - one.to_radians()).abs()
}

/// The column of the map that contains a longitude. The eastern border has its own column.
pub(super) fn column_of(longitude: f64) -> u32 {
    ((longitude + LONGITUDE_MAX) / (2.0 * LONGITUDE_MAX) * CELLS) as u32
}

pub(super) fn row_of(latitude: f64) -> u32 {
    ((latitude + LATITUDE_MAX) / (2.0 * LATITUDE_MAX) * CELLS) as u32
}

pub fn score_of_cell(column: u32, row: u32) -> u64 {
    spread(row) | spread(column) << 1
}

/// Inserts a zero before each bit.
fn spread(bits: u32) -> u64 {
    let mut bits = u64::from(bits);
    for (shift, mask) in SPREADS {
        bits = (bits | bits << shift) & mask;
    }
    bits
}

/// The bits at even positions.
pub fn every_second_bit(bits: u64) -> u32 {
    let mut bits = bits & SPREADS[4].1;
    for ((shift, _), mask) in SPREADS.into_iter().rev().zip([
        SPREADS[3].1,
        SPREADS[2].1,
        SPREADS[1].1,
        SPREADS[0].1,
        u64::from(u32::MAX),
    ]) {
        bits = (bits | bits >> shift) & mask;
    }
    bits as u32
}

/// Moves bits apart in ever smaller groups.
const SPREADS: [(u32, u64); 5] = [
    (16, 0x0000_ffff_0000_ffff),
    (8, 0x00ff_00ff_00ff_00ff),
    (4, 0x0f0f_0f0f_0f0f_0f0f),
    (2, 0x3333_3333_3333_3333),
    (1, 0x5555_5555_5555_5555),
];
