//! Places on the earth. A place is one number, the latitude before the longitude, so that an order of such numbers
//! has all places of a belt together. It is exact to a centimetre.

use std::ops::RangeInclusive;

use crate::arguments::parse_float;

const LATITUDE_MAX: f64 = 85.051_128_78;
const LONGITUDE_MAX: f64 = 180.0;
/// The radius that Redis uses.
const EARTH_RADIUS_M: f64 = 6_372_797.560_856;
/// The largest values are kept free.
const STEPS: f64 = 4_294_967_290.0;

#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Place {
    pub longitude: f64,
    pub latitude: f64,
}

impl Place {
    /// `None` if there is no such place on the map.
    pub fn checked(longitude: f64, latitude: f64) -> Option<Place> {
        let is_on_map = longitude.abs() <= LONGITUDE_MAX && latitude.abs() <= LATITUDE_MAX;
        is_on_map.then_some(Place { longitude, latitude })
    }

    /// The middle of a query may also lie nearer to a pole.
    pub fn on_earth(longitude: f64, latitude: f64) -> Option<Place> {
        (longitude.abs() <= LONGITUDE_MAX && latitude.abs() <= 90.0).then_some(Place { longitude, latitude })
    }

    pub fn key(self) -> u64 {
        let step = |degrees: f64, end: f64| ((degrees + end) / (2.0 * end) * STEPS).round() as u64;
        step(self.latitude, 90.0) << 32 | step(self.longitude, LONGITUDE_MAX)
    }

    pub fn of_key(key: u64) -> Place {
        let degrees = |step: u64, end: f64| step as f64 / STEPS * 2.0 * end - end;
        Place { longitude: degrees(key & 0xffff_ffff, LONGITUDE_MAX), latitude: degrees(key >> 32, 90.0) }
    }

    pub fn distance_m(self, other: Place) -> f64 {
        let half = |one: f64, other: f64| libm::sin((other - one).to_radians() / 2.0);
        let (u, v) = (half(self.latitude, other.latitude), half(self.longitude, other.longitude));
        let cosines = libm::cos(self.latitude.to_radians()) * libm::cos(other.latitude.to_radians());
        2.0 * EARTH_RADIUS_M * libm::asin((u * u + cosines * v * v).sqrt().min(1.0))
    }

    /// The keys of the belt that has all places this near.
    pub fn belt(self, radius_m: f64) -> RangeInclusive<u64> {
        let degrees = (radius_m / EARTH_RADIUS_M).to_degrees() + 1e-6;
        let key =
            |latitude: f64| Place { longitude: -LONGITUDE_MAX, latitude: latitude.clamp(-90.0, 90.0) }.key();
        key(self.latitude - degrees)..=key(self.latitude + degrees) | 0xffff_ffff
    }
}

/// Reads `longitude,latitude`.
fn coordinates(text: &[u8]) -> Option<(f64, f64)> {
    let at = text.iter().position(|byte| matches!(byte, b',' | b' '))?;
    Some((parse_float(&text[..at])?, parse_float(text[at + 1..].trim_ascii_start())?))
}

pub fn place_of(text: &[u8]) -> Option<Place> {
    coordinates(text).and_then(|(longitude, latitude)| Place::checked(longitude, latitude))
}

/// The key of a document's place, or why it has none.
pub fn parse_place(text: &[u8]) -> Result<u64, String> {
    let (longitude, latitude) = coordinates(text).ok_or("Invalid geo string")?;
    let place = Place::checked(longitude, latitude);
    place.map(Place::key).ok_or_else(|| format!("Invalid geo coordinates: {longitude:.6}, {latitude:.6}"))
}

/// The length of a unit in metres.
pub fn unit_m(name: &[u8]) -> Option<f64> {
    Some(match name.to_ascii_lowercase().as_slice() {
        b"m" => 1.0,
        b"km" => 1000.0,
        b"ft" => 0.3048,
        b"mi" => 1609.34,
        _ => return None,
    })
}
