//! Shapes on the earth, whose edges are the shortest arcs between their ends.
//!
//! Seen from the middle of the earth, such an edge is straight on any plane (the gnomonic projection). So two shapes are drawn on
//! the plane that touches the earth at one of them, and compared there.

use squall_store::Defrag;
use squall_store::allocation::{Buffer, box_bytes};

use super::{Relation, Shape};

/// From the middle of the earth.
type Direction = [f64; 3];

/// A shape keeps this far from the rim of its half of the earth: the cosine of 89 degrees.
const RIM: f64 = 0.0175;
const MIDDLE_ROUNDS_MAX: usize = 256;
/// Near the middle of a drawing, its unit is a degree. The tolerances of `relation.rs` are made for that.
const SCALE: f64 = 180.0 / std::f64::consts::PI;

#[derive(Clone, PartialEq, Debug)]
pub struct OnEarth {
    rings: Vec<Vec<Direction>>,
    /// The circle around it: its middle, and the cosine of its radius.
    middle: Direction,
    reach: f64,
}

impl OnEarth {
    /// `None` if the shape does not fit into one half of the earth.
    pub fn of(shape: &Shape) -> Option<OnEarth> {
        let direction = |point: &[f64; 2]| {
            let [(east, front), (up, level)] = point.map(|degrees| libm::sincos(degrees.to_radians()));
            [front * level, east * level, up]
        };
        let rings: Vec<Vec<Direction>> =
            shape.rings.iter().map(|ring| ring.iter().map(direction).collect()).collect();
        let mut sum = unit(rings.iter().flatten().fold([0.0; 3], |sum, point| plus(sum, *point)));
        for _ in 0..MIDDLE_ROUNDS_MAX {
            let middle = unit(sum);
            let farthest = rings
                .iter()
                .flatten()
                .min_by(|one, other| dot(middle, **one).total_cmp(&dot(middle, **other)))?;
            let reach = dot(middle, *farthest);
            if reach >= RIM {
                return Some(OnEarth { rings, middle, reach: reach.min(1.0) });
            }
            sum = plus(sum, *farthest);
        }
        None
    }

    pub fn heap_bytes(&self) -> usize {
        box_bytes::<OnEarth>()
            + self.rings.buffer_bytes()
            + self.rings.iter().map(Buffer::buffer_bytes).sum::<usize>()
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        super::defragment_rings(&mut self.rings, defrag);
    }

    /// Whether this shape has the relation to the other. One of them is a polygon.
    pub fn has(&self, relation: Relation, other: &OnEarth, meter: &crate::Meter<'_>) -> bool {
        let sine = |shape: &OnEarth| (1.0 - shape.reach * shape.reach).sqrt();
        let are_apart =
            dot(self.middle, other.middle) < self.reach * other.reach - sine(self) * sine(other) - 1e-9;
        let drawn = match other.rings[0].len() {
            _ if are_apart => None,
            1 => self.drawn_with(other),
            _ => other.drawn_with(self).map(|(other, own)| (own, other)),
        };
        drawn.map_or(relation == Relation::Disjoint, |(own, other)| relation.holds(&own, &other, meter))
    }

    /// This polygon on its plane, and what the other shape has in a box around it. `None` if it has nothing there.
    fn drawn_with(&self, other: &OnEarth) -> Option<(Shape, Shape)> {
        let pole = if self.middle[2].abs() < 0.5 { [0.0, 0.0, 1.0] } else { [1.0, 0.0, 0.0] };
        let right = unit(cross(pole, self.middle));
        let axes = [right, cross(self.middle, right), self.middle];
        let turned =
            |ring: &Vec<Direction>| ring.iter().map(|point| axes.map(|axis| dot(axis, *point))).collect();
        let drawn =
            |ring: Vec<Direction>| ring.iter().map(|[x, y, z]| [x / z * SCALE, y / z * SCALE]).collect();
        let own = Shape::of(self.rings.iter().map(turned).map(drawn).collect());
        let mut rings: Vec<Vec<Direction>> = other.rings.iter().map(turned).collect();
        for axis in 0..2 {
            let margin = own.highest[axis] - own.lowest[axis] + 1e-6;
            let (lowest, highest) = (own.lowest[axis] - margin, own.highest[axis] + margin);
            for ring in &mut rings {
                *ring = clipped(ring, |point| point[axis] * SCALE - lowest * point[2]);
                *ring = clipped(ring, |point| highest * point[2] - point[axis] * SCALE);
            }
        }
        if rings[0].is_empty() {
            return None;
        }
        Some((own, Shape::of(rings.into_iter().filter(|ring| !ring.is_empty()).map(drawn).collect())))
    }
}

/// The part of a ring on which `height` is not negative.
fn clipped(ring: &[Direction], height: impl Fn(&Direction) -> f64) -> Vec<Direction> {
    let mut kept: Vec<Direction> =
        ring.first().copied().filter(|first| height(first) >= 0.0).into_iter().collect();
    for ends in ring.windows(2) {
        let (from, to) = (height(&ends[0]), height(&ends[1]));
        if (from < 0.0) != (to < 0.0) {
            let part = from / (from - to);
            kept.push(plus(ends[0].map(|one| one * (1.0 - part)), ends[1].map(|one| one * part)));
        }
        if to >= 0.0 {
            kept.push(ends[1]);
        }
    }
    if kept.first() != kept.last() {
        kept.push(kept[0]);
    }
    kept
}

fn plus(one: Direction, other: Direction) -> Direction {
    [0, 1, 2].map(|axis| one[axis] + other[axis])
}

fn dot(one: Direction, other: Direction) -> f64 {
    one[0] * other[0] + one[1] * other[1] + one[2] * other[2]
}

fn cross(one: Direction, other: Direction) -> Direction {
    [(1, 2), (2, 0), (0, 1)].map(|(first, second)| one[first] * other[second] - one[second] * other[first])
}

fn unit(direction: Direction) -> Direction {
    let length = dot(direction, direction).sqrt().max(f64::MIN_POSITIVE);
    direction.map(|part| part / length)
}
