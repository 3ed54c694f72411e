//! Search areas: whether a position lies in the area, and which scores are possible there.
//!
//! An area is covered by squares of the map, found by dividing the map into quarters along the border of the
//! area. The cells of a square have consecutive scores, so each square is one range of scores.
//!
//! Polygons have straight edges in degrees, and must not cross the date line.

use std::ops::RangeInclusive;

use libm::{asin, atan2, cos, sin};

use super::coordinates::{
    Coordinates, EARTH_RADIUS_M, LATITUDE_MAX, LONGITUDE_MAX, column_of, latitude_distance_m, row_of,
    score_of_cell,
};
use super::visit_order::VisitOrder;

/// The map with one additional row and column, as a square whose side is a power of two.
const MAP_BITS: u32 = 27;
/// Squares are divided until this many cover the longer side of the area.
const SQUARES_ALONG: u32 = 4;
/// Tolerance for rounding errors.
const MARGIN: f64 = 1.000_001;

#[derive(Clone, PartialEq, Debug)]
pub enum Shape {
    Circle { radius_m: f64 },
    Box { width_m: f64, height_m: f64 },
    Polygon { corners: Vec<Coordinates> },
}

#[derive(Clone, PartialEq, Debug)]
pub struct Area {
    pub centre: Coordinates,
    pub shape: Shape,
}

/// A rectangle of the map, in its smallest cells.
#[derive(Clone, Debug)]
struct Cells {
    columns: RangeInclusive<u32>,
    rows: RangeInclusive<u32>,
}

impl Area {
    /// The work of testing a position, beyond that for an ordinary polygon.
    pub fn steps(&self) -> usize {
        const FREE_CORNERS: usize = 1024;
        match &self.shape {
            Shape::Polygon { corners } => corners.len().saturating_sub(FREE_CORNERS) / 8,
            _ => 0,
        }
    }

    /// Creates a polygon. Its centre is the mean of its corners on the globe.
    pub fn polygon(corners: Vec<Coordinates>) -> Area {
        let mut sum = [0.0; 3];
        for corner in &corners {
            let (longitude, latitude) = (corner.longitude.to_radians(), corner.latitude.to_radians());
            sum[0] += cos(latitude) * cos(longitude);
            sum[1] += cos(latitude) * sin(longitude);
            sum[2] += sin(latitude);
        }
        let [x, y, z] = sum;
        let centre = Coordinates {
            longitude: atan2(y, x).to_degrees(),
            latitude: atan2(z, (x * x + y * y).sqrt()).to_degrees(),
        };
        Area { centre, shape: Shape::Polygon { corners } }
    }

    /// The distance from the centre in metres. `None` if the position is not in the area.
    pub fn distance_m(&self, position: Coordinates) -> Option<f64> {
        let distance = self.centre.distance_m(position);
        let is_inside = match &self.shape {
            Shape::Circle { radius_m } => distance <= *radius_m,
            Shape::Box { width_m, height_m } => {
                // The width of a box is measured at the latitude of the position.
                let beside = Coordinates { longitude: self.centre.longitude, latitude: position.latitude };
                latitude_distance_m(position.latitude, self.centre.latitude) <= height_m / 2.0
                    && position.distance_m(beside) <= width_m / 2.0
            }
            Shape::Polygon { corners } => is_within(corners, position),
        };
        is_inside.then_some(distance)
    }

    /// Ranges of scores that contain the area, in the order in which Redis visits them. They may contain positions
    /// outside of it.
    pub fn scores(&self) -> Vec<RangeInclusive<u64>> {
        let order = VisitOrder::of(self);
        let mut found = Vec::new();
        for cells in self.cells() {
            let longer =
                (cells.columns.end() - cells.columns.start()).max(cells.rows.end() - cells.rows.start());
            let square_bits = (longer / SQUARES_ALONG).max(1).ilog2();
            let sizes = (square_bits.min(order.cell_bits), order.cell_bits);
            cells.cover((0, 0), MAP_BITS, sizes, &mut |corner, scores| {
                found.push((order.rank(corner), scores));
            });
        }
        found.sort_by_key(|(rank, scores)| (*rank, *scores.start()));
        found.dedup_by(|(next_rank, next), (rank, scores)| {
            let is_next = next_rank == rank && *next.start() <= scores.end() + 1;
            if is_next {
                *scores = *scores.start()..=*next.end().max(scores.end());
            }
            is_next
        });
        found.into_iter().map(|(_, scores)| scores).collect()
    }

    /// The rectangles that contain the area. An area across the date line has two.
    fn cells(&self) -> Vec<Cells> {
        let (half_width_m, half_height_m) = match &self.shape {
            Shape::Circle { radius_m } => (*radius_m, *radius_m),
            Shape::Box { width_m, height_m } => (width_m / 2.0, height_m / 2.0),
            Shape::Polygon { corners } => return vec![Cells::around(corners)],
        };
        let up = (half_height_m / EARTH_RADIUS_M * MARGIN).to_degrees();
        let (south, north) = (self.centre.latitude - up, self.centre.latitude + up);
        // Meridians are closest at the latitude nearest to a pole. There the area spans the most degrees of
        // longitude.
        let narrowest = cos(south.abs().max(north.abs()).min(90.0).to_radians());
        let angle = half_width_m / (2.0 * EARTH_RADIUS_M) * MARGIN;
        let ratio = if angle < std::f64::consts::FRAC_PI_2 { sin(angle) / narrowest } else { f64::INFINITY };
        let half_width = if ratio < 1.0 { (2.0 * asin(ratio) * MARGIN).to_degrees() } else { LONGITUDE_MAX };
        let rows = row_of(south.max(-LATITUDE_MAX))..=row_of(north.min(LATITUDE_MAX));
        let rectangle = |west: f64, east: f64| Cells {
            columns: column_of(west.max(-LONGITUDE_MAX))..=column_of(east.min(LONGITUDE_MAX)),
            rows: rows.clone(),
        };
        let (west, east) = (self.centre.longitude - half_width, self.centre.longitude + half_width);
        if half_width >= LONGITUDE_MAX {
            vec![rectangle(-LONGITUDE_MAX, LONGITUDE_MAX)]
        } else if west < -LONGITUDE_MAX {
            vec![rectangle(-LONGITUDE_MAX, east), rectangle(west + 2.0 * LONGITUDE_MAX, LONGITUDE_MAX)]
        } else if east > LONGITUDE_MAX {
            vec![rectangle(west, LONGITUDE_MAX), rectangle(-LONGITUDE_MAX, east - 2.0 * LONGITUDE_MAX)]
        } else {
            vec![rectangle(west, east)]
        }
    }
}

impl Cells {
    fn around(corners: &[Coordinates]) -> Cells {
        let bounds = |of: fn(&Coordinates) -> f64| {
            let of_all = corners.iter().map(of);
            (of_all.clone().fold(f64::INFINITY, f64::min), of_all.fold(f64::NEG_INFINITY, f64::max))
        };
        let (west, east) = bounds(|corner| corner.longitude);
        let (south, north) = bounds(|corner| corner.latitude);
        Cells { columns: column_of(west)..=column_of(east), rows: row_of(south)..=row_of(north) }
    }

    /// Passes on the scores of the square at `corner` with sides of `2^bits` cells if it overlaps these cells, or
    /// those of its quarters. `sizes`: the smallest and the largest square, in bits.
    fn cover(
        &self,
        corner: (u32, u32),
        bits: u32,
        sizes: (u32, u32),
        found: &mut impl FnMut((u32, u32), RangeInclusive<u64>),
    ) {
        let last = (corner.0 + (1 << bits) - 1, corner.1 + (1 << bits) - 1);
        let overlaps =
            |own: &RangeInclusive<u32>, first: u32, last: u32| *own.start() <= last && first <= *own.end();
        if !overlaps(&self.columns, corner.0, last.0) || !overlaps(&self.rows, corner.1, last.1) {
            return;
        }
        let holds =
            |own: &RangeInclusive<u32>, first: u32, last: u32| *own.start() <= first && last <= *own.end();
        let is_within = holds(&self.columns, corner.0, last.0) && holds(&self.rows, corner.1, last.1);
        let (smallest, largest) = sizes;
        if bits <= smallest || is_within && bits <= largest {
            return found(corner, score_of_cell(corner.0, corner.1)..=score_of_cell(last.0, last.1));
        }
        let half = 1 << (bits - 1);
        for (right, up) in [(0, 0), (0, half), (half, 0), (half, half)] {
            self.cover((corner.0 + right, corner.1 + up), bits - 1, sizes, found);
        }
    }
}

/// Whether a line from the position to the east crosses the border an odd number of times.
fn is_within(corners: &[Coordinates], position: Coordinates) -> bool {
    let ends = corners.iter().cycle().skip(1);
    let crossings = corners.iter().zip(ends).filter(|(start, end)| {
        let spans_latitude = (start.latitude > position.latitude) != (end.latitude > position.latitude);
        let along = (position.latitude - start.latitude) / (end.latitude - start.latitude);
        spans_latitude && position.longitude < start.longitude + along * (end.longitude - start.longitude)
    });
    crossings.count() % 2 == 1
}
