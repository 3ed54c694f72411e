//! The order in which Redis looks through an area, which a search without ASC or DESC shows: first the cell of the map
//! around the centre, then its eight neighbours. With COUNT and ANY it decides which members are found.
//!
//! The cells are as small as they can be while these nine cover the area.

use super::area::{Area, Shape};
use super::coordinates::{CELL_BITS, CELLS, Coordinates, LATITUDE_MAX, LONGITUDE_MAX, column_of, row_of};

/// Half of the map's width at the equator, in metres.
const MAP_REACH_M: f64 = 20_037_726.37;
/// Near the poles, the cells are narrower.
const LATITUDES_OF_NARROW_CELLS: [f64; 2] = [66.0, 80.0];

/// Steps to the east and to the north, in the order of the visits.
const NEIGHBOURS: [(i32, i32); 9] =
    [(0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)];

pub(super) struct VisitOrder {
    /// A cell has `2^cell_bits` columns and rows of the map.
    pub cell_bits: u32,
    centre: (u32, u32),
}

impl VisitOrder {
    pub fn of(area: &Area) -> VisitOrder {
        let reach_m = match &area.shape {
            Shape::Circle { radius_m } => *radius_m,
            Shape::Box { width_m, height_m } => (width_m / 2.0).hypot(height_m / 2.0),
            Shape::Polygon { corners } => {
                corners.iter().map(|corner| area.centre.distance_m(*corner)).fold(0.0, f64::max)
            }
        };
        let centre = (column_of(area.centre.longitude), row_of(area.centre.latitude));
        let mut cell_bits = cell_bits_for(reach_m, area.centre.latitude);
        if cell_bits + 1 < CELL_BITS && !neighbours_reach(area.centre, centre, cell_bits, reach_m) {
            cell_bits += 1;
        }
        VisitOrder { cell_bits, centre }
    }

    /// When the cell that contains this corner of a square is visited.
    pub fn rank(&self, (column, row): (u32, u32)) -> usize {
        let cells = 1i32 << (CELL_BITS - self.cell_bits);
        let steps = |own: u32, centre: u32| {
            let steps = (own >> self.cell_bits) as i32 - (centre >> self.cell_bits) as i32;
            // The map is a globe.
            (steps + cells / 2).rem_euclid(cells) - cells / 2
        };
        let away = (steps(column, self.centre.0), steps(row, self.centre.1));
        NEIGHBOURS.iter().position(|neighbour| *neighbour == away).unwrap_or(NEIGHBOURS.len())
    }
}

fn cell_bits_for(reach_m: f64, latitude: f64) -> u32 {
    if reach_m == 0.0 {
        return 0;
    }
    let (mut divisions, mut reach_m) = (1, reach_m);
    while reach_m < MAP_REACH_M {
        reach_m *= 2.0;
        divisions += 1;
    }
    let narrower = LATITUDES_OF_NARROW_CELLS.iter().filter(|bound| latitude.abs() > **bound).count();
    CELL_BITS - (divisions - 2 - narrower as i32).clamp(1, CELL_BITS as i32) as u32
}

/// Whether the cells around that of the centre reach as far as the area does.
fn neighbours_reach(position: Coordinates, centre: (u32, u32), cell_bits: u32, reach_m: f64) -> bool {
    let edge = |cell: u32, steps: i64, end: f64| {
        let cells = (i64::from(cell >> cell_bits) + steps) << cell_bits;
        (cells as f64 / CELLS * 2.0 * end - end).clamp(-end, end)
    };
    let at = |longitude, latitude| position.distance_m(Coordinates { longitude, latitude }) >= reach_m;
    at(position.longitude, edge(centre.1, 2, LATITUDE_MAX))
        && at(position.longitude, edge(centre.1, -1, LATITUDE_MAX))
        && at(edge(centre.0, 2, LONGITUDE_MAX), position.latitude)
        && at(edge(centre.0, -1, LONGITUDE_MAX), position.latitude)
}
