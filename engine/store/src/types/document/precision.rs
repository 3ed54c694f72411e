//! Floating-point types for arrays of numbers. Redis stores such an array in its type, and prints each number with the fewest digits
//! that tell it from its neighbours in that type. A document here holds the number with these digits.

use half::{bf16, f16};

use super::Document;
use super::builder::Builder;
use super::value::{JsonValue, Number, View};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Precision {
    Bf16,
    Fp16,
    Fp32,
    Fp64,
}

impl Precision {
    /// The nearest number of this type; infinite beyond its range.
    fn nearest(self, number: f64) -> f64 {
        match self {
            // The portable conversions give the same bits on every processor.
            Precision::Bf16 => bf16::from_f64_const(number).to_f64_const(),
            Precision::Fp16 => f16::from_f64_const(number).to_f64_const(),
            Precision::Fp32 => (number as f32).into(),
            Precision::Fp64 => number,
        }
    }

    /// The shortest decimal number that stands for the nearest one of this type. `None` beyond its range.
    pub(super) fn round(self, number: f64) -> Option<f64> {
        let nearest = Some(self.nearest(number)).filter(|nearest| nearest.is_finite())?;
        let shortest = match self {
            Precision::Fp64 => None,
            Precision::Fp32 => zmij::Buffer::new().format_finite(nearest as f32).parse().ok(),
            Precision::Bf16 | Precision::Fp16 => {
                let mut candidates = (0..5).filter_map(|digits| format!("{nearest:.digits$e}").parse().ok());
                candidates.find(|candidate| self.nearest(*candidate) == nearest)
            }
        };
        Some(shortest.unwrap_or(nearest))
    }

    fn copy(self, value: JsonValue<'_>, builder: &mut Builder) -> Option<()> {
        let (children, is_object) = match value.view() {
            View::Array(children) => (children, false),
            View::Object(children) => (children, true),
            _ => {
                builder.value(value);
                return Some(());
            }
        };
        let mut views = children.map(|(_, child)| child.view());
        let is_of_floats = !is_object
            && views.clone().all(|view| matches!(view, View::Number(_)))
            && views.any(|view| matches!(view, View::Number(Number::Float(_))));
        builder.open(is_object);
        for (key, child) in children {
            if is_object {
                builder.key(key);
            }
            match child.view() {
                View::Number(number) if is_of_floats => {
                    builder.number(Number::Float(self.round(number.to_f64())?))
                }
                _ => self.copy(child, builder)?,
            }
        }
        builder.close();
        Some(())
    }
}

impl Document {
    /// Rounds all arrays that consist of numbers, and not only of integers. `None` if a number is beyond the range of the type.
    pub fn with_precision(&self, precision: Precision) -> Option<Document> {
        let mut builder = Builder::default();
        precision.copy(self.value(), &mut builder)?;
        Some(Document { root: builder.finish() })
    }
}
