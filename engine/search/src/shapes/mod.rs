//! Points and polygons of GEOSHAPE fields: reading them, and the documents that have them.
//!
//! `relation.rs` compares shapes on a plane, and `earth.rs` draws those of SPHERICAL fields on one.

mod earth;
mod relation;

use std::sync::Arc;

use squall_store::Defrag;
use squall_store::allocation::{Buffer, arc_bytes};

use earth::OnEarth;
pub use relation::Relation;

use crate::arguments::parse_float;
use crate::meter::Meter;
use crate::shared::CowVec;

/// With more points, comparing two shapes would take long.
const POINTS_MAX: usize = 4096;

type Point = [f64; 2];

/// A polygon is its rings, the outer one first. Each ring ends where it began. A point is a ring of one point.
#[derive(Clone, PartialEq, Debug)]
pub struct Shape {
    rings: Vec<Vec<Point>>,
    /// The corners of the box around it.
    lowest: Point,
    highest: Point,
    /// In a SPHERICAL field. A shape that is larger than half of the earth is compared as it is on a map.
    on_earth: Option<Box<OnEarth>>,
}

impl Shape {
    /// Reads `POINT(1 2)` or `POLYGON((0 0, 0 2, 2 2, 0 0), (…))`.
    pub fn parse(text: &[u8]) -> Result<Shape, String> {
        let mut reader = Reader { text, at: 0 };
        let mut rings = Vec::new();
        if reader.take(b"POINT") {
            reader.expect(b"(")?;
            rings.push(vec![reader.point()?]);
            // A height is ignored.
            if !reader.is_at_end_of_list() {
                reader.number()?;
            }
        } else if reader.take(b"POLYGON") {
            reader.expect(b"(")?;
            loop {
                rings.push(reader.ring()?);
                if !reader.take(b",") && reader.is_at_end_of_list() {
                    break;
                }
            }
        } else {
            return Err(reader.syntax_error("POINT' or 'POLYGON"));
        }
        reader.expect(b")")?;
        reader.skip_blanks();
        if reader.at < text.len() {
            return Err(reader.syntax_error("end"));
        }
        if rings.iter().flatten().count() > POINTS_MAX {
            return Err(format!("A shape has at most {POINTS_MAX} points"));
        }
        Ok(Shape::of(rings))
    }

    fn of(rings: Vec<Vec<Point>>) -> Shape {
        let points = rings.iter().flatten();
        let corner = |choose: fn(f64, f64) -> f64| {
            let choose = |one: Point, other: &Point| [choose(one[0], other[0]), choose(one[1], other[1])];
            points.clone().fold(rings[0][0], choose)
        };
        let (lowest, highest) = (corner(f64::min), corner(f64::max));
        Shape { rings, lowest, highest, on_earth: None }
    }

    pub fn points(&self) -> usize {
        self.rings.iter().map(Vec::len).sum()
    }

    /// As [`Shape::parse`], and each ring of a polygon has three corners at least.
    pub fn parse_valid(text: &[u8]) -> Result<Shape, String> {
        let shape = Shape::parse(text)?;
        match shape.points() == 1 || shape.rings.iter().all(|ring| ring.len() > 3) {
            true => Ok(shape),
            false => Err("invalid geometry: Geometry has too few points".to_owned()),
        }
    }

    fn heap_bytes(&self) -> usize {
        arc_bytes(size_of::<Shape>())
            + self.rings.buffer_bytes()
            + self.rings.iter().map(Buffer::buffer_bytes).sum::<usize>()
            + self.on_earth.as_ref().map_or(0, |shape| shape.heap_bytes())
    }
}

fn defragment_rings<P>(rings: &mut Vec<Vec<P>>, defrag: &mut Defrag) {
    defrag.vec(rings);
    rings.iter_mut().for_each(|ring| defrag.vec(ring));
}

struct Reader<'t> {
    text: &'t [u8],
    at: usize,
}

impl Reader<'_> {
    fn skip_blanks(&mut self) {
        while self.text.get(self.at).is_some_and(u8::is_ascii_whitespace) {
            self.at += 1;
        }
    }

    fn take(&mut self, wanted: &[u8]) -> bool {
        self.skip_blanks();
        let is_there = self.text[self.at..].starts_with(wanted);
        if is_there {
            self.at += wanted.len();
        }
        is_there
    }

    /// Commas between points and rings may be missing.
    fn is_at_end_of_list(&mut self) -> bool {
        self.skip_blanks();
        matches!(self.text.get(self.at), None | Some(b')'))
    }

    fn expect(&mut self, wanted: &[u8]) -> Result<(), String> {
        if self.take(wanted) { Ok(()) } else { Err(self.syntax_error(&String::from_utf8_lossy(wanted))) }
    }

    fn syntax_error(&self, wanted: &str) -> String {
        format!("Expected '{wanted}' in '{}'", String::from_utf8_lossy(self.text))
    }

    fn number(&mut self) -> Result<f64, String> {
        self.skip_blanks();
        let rest = &self.text[self.at..];
        let ends = |byte: &u8| byte.is_ascii_whitespace() || b",()".contains(byte);
        let len = rest.iter().position(ends).unwrap_or(rest.len());
        self.at += len;
        if rest.is_empty() {
            return Err(self.syntax_error(")"));
        }
        let number = parse_float(&rest[..len]).filter(|number| number.is_finite());
        number.ok_or_else(|| self.syntax_error("number"))
    }

    fn point(&mut self) -> Result<Point, String> {
        Ok([self.number()?, self.number()?])
    }

    fn ring(&mut self) -> Result<Vec<Point>, String> {
        self.expect(b"(")?;
        let mut points = vec![self.point()?];
        while self.take(b",") || !self.is_at_end_of_list() {
            points.push(self.point()?);
        }
        self.expect(b")")?;
        if points.first() != points.last() {
            points.push(points[0]);
        }
        Ok(points)
    }
}

/// The shapes of a field, by document.
#[derive(Clone)]
pub struct Shapes {
    is_flat: bool,
    by_document: CowVec<Option<Arc<Shape>>>,
    bytes: usize,
}

impl Shapes {
    pub fn new(is_flat: bool) -> Shapes {
        Shapes { is_flat, by_document: CowVec::default(), bytes: 0 }
    }

    /// A shape as this field means it.
    fn placed(&self, shape: &Shape) -> Shape {
        let on_earth = if self.is_flat { None } else { OnEarth::of(shape).map(Box::new) };
        Shape { on_earth, ..shape.clone() }
    }

    pub fn set(&mut self, document: u32, shape: Option<&Shape>) {
        let shape = shape.map(|shape| self.placed(shape));
        let bytes = |shape: Option<&Shape>| shape.map_or(0, Shape::heap_bytes);
        self.bytes = self.bytes + bytes(shape.as_ref()) - bytes(self.get(document));
        *self.by_document.reach(document, None) = shape.map(Arc::new);
    }

    pub fn get(&self, document: u32) -> Option<&Shape> {
        self.by_document.get(document)?.as_deref()
    }

    /// The documents whose shape has this relation to another one, in order.
    pub fn find(&self, relation: Relation, other: &Shape, meter: &Meter<'_>) -> Vec<u32> {
        let other = self.placed(other);
        let holds = |shape: &Shape| {
            meter.spend(shape.points() + other.points());
            match (&shape.on_earth, &other.on_earth) {
                (Some(one), Some(another)) if shape.points() + other.points() > 2 => {
                    one.has(relation, another, meter)
                }
                _ => relation.holds(shape, &other, meter),
            }
        };
        let documents =
            meter.each(4, 0..self.by_document.len() as u32).take_while(|_| !meter.has_timed_out());
        documents.filter(|document| self.get(*document).is_some_and(holds)).collect()
    }

    pub fn heap_bytes(&self) -> usize {
        self.bytes + self.by_document.heap_bytes()
    }

    pub(crate) fn defragment(&mut self, defrag: &mut Defrag) {
        self.by_document.defragment_each(defrag, |shape, defrag| {
            let Some(shape) = shape.as_mut().and_then(|shape| defrag.arc(shape)) else { return };
            defragment_rings(&mut shape.rings, defrag);
            if let Some(on_earth) = &mut shape.on_earth {
                defrag.boxed(on_earth);
                on_earth.defragment(defrag);
            }
        });
    }

    pub(crate) fn free_part(&mut self) -> bool {
        self.by_document.free_part()
    }
}
