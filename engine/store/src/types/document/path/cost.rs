//! What a path may cost. Lists, `..` and conditions multiply each other, so a short path can mean more than any machine can visit.

use super::super::Document;
use super::super::builder::Builder;
use super::super::value::JsonValue;
use super::expression::Scope;
use super::operand::Operand;
use super::select::Selection;
use super::{Path, Projection, Selector, Step};
use crate::budget::{Budget, OverBudget};

/// A step is the visit of one value. A large document may take more of them.
const STEPS_MAX: usize = 4 << 20;
/// All matches together, with what a change adds to each.
const BYTES_MAX: usize = 512 << 20;
const LIMITS_PER_BYTE: usize = 4;
/// A change that adds so little to each value keeps within the limits for its document's size.
const SMALL_ADDITION: usize = 64;

/// The visit of a value takes so many steps of a request.
const VISIT_STEPS: usize = 2;

/// The limits of one path in this document. They are fixed, so that an index takes the same documents on every server.
fn limits(root: JsonValue<'_>) -> Budget {
    let more = LIMITS_PER_BYTE * root.stored_bytes();
    Budget::new(BYTES_MAX + more, STEPS_MAX + more)
}

/// What it takes to find the matches of a path.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    /// In steps of a request.
    pub steps: usize,
    pub matches: usize,
}

impl Path {
    /// Pays for the regular expressions that a text may have, before it is parsed.
    #[inline]
    pub fn charge_text(text: &[u8], budget: &Budget) -> Result<(), OverBudget> {
        const COMPILE_STEPS: usize = 50_000;
        if !text.iter().any(|byte| matches!(byte, b'~' | b'(')) {
            return Ok(());
        }
        let begins_one =
            |at: &usize| [&b"=~"[..], b"match", b"search"].iter().any(|word| text[*at..].starts_with(word));
        budget.spend_steps((0..text.len()).filter(begins_one).count() * COMPILE_STEPS)
    }

    /// Whether the matches can be found, and then shown or changed, within the limits. `added_bytes`: what each one gets.
    #[inline]
    pub fn is_affordable(&self, root: JsonValue<'_>, added_bytes: usize) -> bool {
        !self.may_be_costly(added_bytes) || self.cost(root, added_bytes).is_some()
    }

    /// False if the path is affordable in every document.
    #[inline]
    pub fn may_be_costly(&self, added_bytes: usize) -> bool {
        let multiplies = |step: &Step| match &step.selector {
            _ if step.is_deep => true,
            Selector::Name(_) => false,
            Selector::Indexes(indexes) => indexes.len() > 1,
            Selector::All | Selector::Slice { .. } => added_bytes > SMALL_ADDITION,
            Selector::Names(_) | Selector::Filter(_) => true,
        };
        self.steps.iter().any(multiplies)
    }

    /// `None` beyond the limits.
    pub fn cost(&self, root: JsonValue<'_>, added_bytes: usize) -> Option<Cost> {
        let (budget, mut matches) = (&limits(root), 0);
        let steps = budget.steps_left();
        let visit = &mut |location: &[u32], value: JsonValue<'_>| {
            matches += 1;
            budget.spend_bytes(size_of_val(location) + value.stored_bytes() + added_bytes).is_ok()
        };
        let is_complete = Selection { root, location: Vec::new(), visit, budget }.select(root, &self.steps);
        (is_complete && budget.work(0))
            .then(|| Cost { steps: VISIT_STEPS * (steps - budget.steps_left()), matches })
    }
}

impl Projection {
    /// An array of the values that the expression has in a document, and the steps of a request that this took. `None` if they
    /// cannot be computed within the limits.
    pub fn evaluate(&self, root: JsonValue<'_>) -> Option<(Document, usize)> {
        let budget = &limits(root);
        let steps = budget.steps_left();
        let values = Operand::List(self.0.values(Scope { current: root, root, budget }));
        if !budget.work(0) || budget.check_bytes(values.stored_bytes()).is_err() {
            return None;
        }
        let mut builder = Builder::default();
        values.build(&mut builder);
        Some((Document { root: builder.finish() }, VISIT_STEPS * (steps - budget.steps_left())))
    }
}
