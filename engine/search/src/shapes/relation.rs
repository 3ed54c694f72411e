//! How two shapes lie to each other.

use super::{Point, Shape};
use crate::meter::Meter;

/// Points are the same if their distance is no larger part of their coordinates: less than a millimetre on the earth.
const ROUNDING: f64 = 1e-12;
/// How far from the middle of an edge, as a part of it, a point is beside the edge.
const BESIDE: f64 = 1e-6;

/// What a document's shape is to the shape of a query.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Relation {
    Contains,
    Within,
    Disjoint,
    Intersects,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Inside,
    Edge,
    Outside,
}

type Edge = (Point, Point);

impl Relation {
    pub fn by_name(name: &[u8]) -> Option<Relation> {
        Some(match name.to_ascii_uppercase().as_slice() {
            b"CONTAINS" => Relation::Contains,
            b"WITHIN" => Relation::Within,
            b"DISJOINT" => Relation::Disjoint,
            b"INTERSECTS" => Relation::Intersects,
            _ => return None,
        })
    }

    pub fn holds(self, shape: &Shape, other: &Shape, meter: &Meter<'_>) -> bool {
        match self {
            Relation::Contains => shape.contains(other, meter),
            Relation::Within => other.contains(shape, meter),
            Relation::Disjoint => !shape.intersects(other, meter),
            Relation::Intersects => shape.intersects(other, meter),
        }
    }
}

impl Shape {
    /// The only point, if it is one.
    fn as_point(&self) -> Option<Point> {
        (self.rings[0].len() == 1).then(|| self.rings[0][0])
    }

    fn edges(&self) -> impl Iterator<Item = Edge> {
        self.rings.iter().flat_map(|ring| ring.windows(2).map(|ends| (ends[0], ends[1])))
    }

    /// The work of going through its edges.
    fn pass_steps(&self) -> usize {
        1 + self.points() / 2
    }

    fn is_apart_from(&self, other: &Shape) -> bool {
        (0..2).any(|axis| self.highest[axis] < other.lowest[axis] || other.highest[axis] < self.lowest[axis])
    }

    fn side_of(&self, point: Point, meter: &Meter<'_>) -> Side {
        meter.spend(self.pass_steps());
        let mut is_inside = false;
        for (from, to) in self.edges() {
            if !are_apart((from, to), (point, point)) && is_on((from, to), point) {
                return Side::Edge;
            }
            if (from[1] > point[1]) != (to[1] > point[1]) {
                let part = (point[1] - from[1]) / (to[1] - from[1]);
                is_inside ^= point[0] < from[0] + part * (to[0] - from[0]);
            }
        }
        if is_inside { Side::Inside } else { Side::Outside }
    }

    fn intersects(&self, other: &Shape, meter: &Meter<'_>) -> bool {
        if self.is_apart_from(other) {
            return false;
        }
        match (self.as_point(), other.as_point()) {
            (Some(one), Some(another)) => one == another,
            (Some(point), None) => other.side_of(point, meter) != Side::Outside,
            (None, Some(point)) => self.side_of(point, meter) != Side::Outside,
            (None, None) => {
                let touches = |edge: Edge| other.edges().any(|another| !cuts(edge, another).is_empty());
                self.side_of(other.rings[0][0], meter) != Side::Outside
                    || other.side_of(self.rings[0][0], meter) != Side::Outside
                    || meter.each(other.pass_steps(), self.edges()).any(touches)
            }
        }
    }

    /// Whether no part of the other shape is outside. A point on an edge is not contained.
    fn contains(&self, other: &Shape, meter: &Meter<'_>) -> bool {
        if self.as_point().is_some() || self.is_apart_from(other) {
            return false;
        }
        if let Some(point) = other.as_point() {
            return self.side_of(point, meter) == Side::Inside;
        }
        // Each piece of an edge lies on one side of the other shape, as its middle does.
        let is_within = |piece: Edge| match self.side_of(middle(piece), meter) {
            Side::Inside => true,
            Side::Outside => false,
            Side::Edge => beside(piece).into_iter().all(|point| {
                other.side_of(point, meter) != Side::Inside || self.side_of(point, meter) != Side::Outside
            }),
        };
        other.edges().all(|edge| pieces(edge, self, meter).into_iter().all(is_within))
            && self.edges().all(|edge| {
                pieces(edge, other, meter)
                    .into_iter()
                    .all(|piece| other.side_of(middle(piece), meter) != Side::Inside)
            })
    }
}

fn minus(one: Point, other: Point) -> Point {
    [one[0] - other[0], one[1] - other[1]]
}

fn cross(one: Point, other: Point) -> f64 {
    one[0] * other[1] - one[1] * other[0]
}

fn dot(one: Point, other: Point) -> f64 {
    one[0] * other[0] + one[1] * other[1]
}

fn at((from, to): Edge, part: f64) -> Point {
    let direction = minus(to, from);
    [from[0] + part * direction[0], from[1] + part * direction[1]]
}

fn middle(edge: Edge) -> Point {
    at(edge, 0.5)
}

/// A point on either side of an edge.
fn beside(edge: Edge) -> [Point; 2] {
    let (middle, direction) = (middle(edge), minus(edge.1, edge.0));
    let aside = [-direction[1] * BESIDE, direction[0] * BESIDE];
    [[middle[0] + aside[0], middle[1] + aside[1]], minus(middle, aside)]
}

/// Whether the boxes around two edges are clearly apart, as most are. It is much quicker than the exact tests.
#[inline]
fn are_apart(one: Edge, other: Edge) -> bool {
    let largest = [other.0[0], other.0[1], other.1[0], other.1[1]]
        .into_iter()
        .fold(1.0, |most: f64, at| most.max(at.abs()));
    let gap = 1e3 * ROUNDING * largest;
    (0..2).any(|axis| {
        one.0[axis].max(one.1[axis]) + gap < other.0[axis].min(other.1[axis])
            || other.0[axis].max(other.1[axis]) + gap < one.0[axis].min(one.1[axis])
    })
}

fn is_on((from, to): Edge, point: Point) -> bool {
    let (direction, there) = (minus(to, from), minus(point, from));
    let (length, largest) = (dot(direction, direction).sqrt(), point[0].abs().max(point[1].abs()).max(1.0));
    let near = ROUNDING * largest;
    let along = dot(direction, there);
    cross(direction, there).abs() <= near * length
        && (-near * length..=(length + near) * length).contains(&along)
        || dot(there, there).sqrt() <= near
}

/// Where another edge meets an edge, as fractions of its length.
fn cuts(edge: Edge, other: Edge) -> Vec<f64> {
    if are_apart(edge, other) {
        return Vec::new();
    }
    let (direction, other_direction) = (minus(edge.1, edge.0), minus(other.1, other.0));
    let mut parts = Vec::new();
    let length = dot(direction, direction);
    if length > 0.0 {
        for end in [other.0, other.1] {
            if is_on(edge, end) {
                parts.push((dot(minus(end, edge.0), direction) / length).clamp(0.0, 1.0));
            }
        }
    }
    for (end, part) in [(edge.0, 0.0), (edge.1, 1.0)] {
        if is_on(other, end) {
            parts.push(part);
        }
    }
    let turn = cross(direction, other_direction);
    if parts.is_empty() && turn != 0.0 {
        let between = minus(other.0, edge.0);
        let (part, other_part) = (cross(between, other_direction) / turn, cross(between, direction) / turn);
        if (0.0..=1.0).contains(&part) && (0.0..=1.0).contains(&other_part) {
            parts.push(part);
        }
    }
    parts
}

/// The pieces into which the edges of a shape cut another edge.
fn pieces(edge: Edge, shape: &Shape, meter: &Meter<'_>) -> Vec<Edge> {
    meter.spend(shape.pass_steps());
    let mut parts = vec![0.0, 1.0];
    shape.edges().for_each(|other| parts.extend(cuts(edge, other)));
    parts.sort_unstable_by(f64::total_cmp);
    let pairs = parts.windows(2).filter(|pair| pair[1] - pair[0] > 1e-9);
    pairs.map(|pair| (at(edge, pair[0]), at(edge, pair[1]))).collect()
}
