//! Areas on the map, and the ranges of scores that cover them.

use libm::cos;
use proptest::prelude::*;
use squall_core_commands::geo::area::{Area, Shape};
use squall_core_commands::geo::coordinates::{
    CELLS, Coordinates, EARTH_RADIUS_M, LATITUDE_MAX, every_second_bit, score_of_cell,
};

fn position() -> impl Strategy<Value = Coordinates> {
    let near_edges = prop_oneof![-180.0..180.0f64, 179.9..180.0f64, -180.0..-179.9f64];
    (near_edges, prop_oneof![-85.05..85.05f64, 84.9..85.05f64])
        .prop_map(|(longitude, latitude)| Coordinates { longitude, latitude })
}

fn shape() -> impl Strategy<Value = Shape> {
    let length = || prop_oneof![0.0..1e3f64, 0.0..1e6f64, 0.0..3e7f64];
    prop_oneof![
        length().prop_map(|radius_m| Shape::Circle { radius_m }),
        (length(), length()).prop_map(|(width_m, height_m)| Shape::Box { width_m, height_m }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]
    #[test]
    fn searches_find_all_positions_in_an_area(centre in position(), shape in shape(), step in (-1.0..1.0f64, -1.0..1.0f64)) {
        let area = Area { centre, shape: shape.clone() };
        let scores = area.scores();
        prop_assert!(scores.len() < 200, "{} ranges", scores.len());
        let mut sorted = scores.clone();
        sorted.sort_by_key(|range| *range.start());
        prop_assert!(sorted.windows(2).all(|pair| pair[0].end() < pair[1].start()), "no position is found twice");
        // A position at roughly the radius of the area.
        let reach = match shape {
            Shape::Circle { radius_m } => (radius_m, radius_m),
            Shape::Box { width_m, height_m } => (width_m / 2.0, height_m / 2.0),
            Shape::Polygon { .. } => unreachable!("polygons have a test of their own"),
        };
        let degrees = |metres: f64| (metres / EARTH_RADIUS_M).to_degrees();
        let latitude = (centre.latitude + step.1 * degrees(reach.1)).clamp(-LATITUDE_MAX, LATITUDE_MAX);
        let aside = degrees(reach.0) / cos(latitude.to_radians());
        let longitude = centre.longitude + step.0 * aside;
        let longitude = longitude - 360.0 * ((longitude + 180.0) / 360.0).floor();
        let position = Coordinates::from_score(Coordinates { longitude, latitude }.score());
        if area.distance_m(position).is_some() {
            let score = position.score() as u64;
            prop_assert!(scores.iter().any(|range| range.contains(&score)), "{position:?} is left out");
        }
    }

    #[test]
    fn searches_find_all_positions_in_a_polygon(
        corners in proptest::collection::vec(position(), 3..8),
        weights in proptest::collection::vec(0.0..1.0f64, 8),
    ) {
        // A position between the corners.
        let sum: f64 = weights[..corners.len()].iter().sum::<f64>() + 1e-9;
        let mean = |of: fn(&Coordinates) -> f64| {
            corners.iter().zip(&weights).map(|(corner, weight)| of(corner) * weight).sum::<f64>() / sum
        };
        let position = Coordinates { longitude: mean(|at| at.longitude), latitude: mean(|at| at.latitude) };
        let position = Coordinates::from_score(position.score());
        let area = Area::polygon(corners);
        if area.distance_m(position).is_some() {
            let score = position.score() as u64;
            prop_assert!(area.scores().iter().any(|range| range.contains(&score)), "{position:?} is left out");
        }
    }
}

#[test]
fn polygons_contain_the_positions_inside_their_border() {
    let corner = |longitude, latitude| Coordinates { longitude, latitude };
    // A square with a notch from the top to its centre.
    let notched = [(0.0, 0.0), (4.0, 0.0), (4.0, 4.0), (2.0, 2.0), (0.0, 4.0)];
    let area = Area::polygon(notched.map(|(x, y)| corner(x, y)).to_vec());
    let holds = |x, y| area.distance_m(corner(x, y)).is_some();
    assert!(holds(2.0, 1.0) && holds(0.5, 3.0) && holds(3.5, 3.0));
    assert!(!holds(2.0, 3.0) && !holds(-0.1, 1.0) && !holds(4.1, 1.0) && !holds(2.0, -0.1));
}

proptest! {
    #[test]
    fn scores_and_cells_convert_both_ways(longitude in -180.0..180.0f64, latitude in -85.05..85.05f64) {
        let position = Coordinates::checked(longitude, latitude).expect("within the map");
        let middle = Coordinates::from_score(position.score());
        prop_assert!((middle.longitude - longitude).abs() <= 360.0 / CELLS);
        prop_assert!((middle.latitude - latitude).abs() <= 180.0 / CELLS);
        prop_assert_eq!(middle.score(), position.score());
    }

    #[test]
    fn interleaving_bits_is_reversible(column: u32, row: u32) {
        let score = score_of_cell(column, row);
        prop_assert_eq!((every_second_bit(score >> 1), every_second_bit(score)), (column, row));
    }
}
