//! What a path may cost. Lists, `..` and conditions multiply each other, so a short path can mean more than any machine can visit.

use std::cell::Cell;

use super::super::Document;
use super::super::builder::Builder;
use super::super::value::JsonValue;
use super::expression::Scope;
use super::operand::Operand;
use super::select::Selection;
use super::{Path, Projection, Selector, Step};

/// A step is the visit of one value. A large document may take more of them.
const STEPS_MAX: usize = 4 << 20;
/// All matches together, with what a change adds to each.
const BYTES_MAX: usize = 512 << 20;
const LIMITS_PER_BYTE: usize = 4;
/// A change that adds so little to each value keeps within the limits for its document's size.
const SMALL_ADDITION: usize = 64;

/// The steps that a search has left.
pub(super) struct Budget(Cell<usize>);

impl Budget {
    pub fn unlimited() -> Budget {
        Budget(Cell::new(usize::MAX))
    }

    /// The steps and the bytes for one path in this document.
    fn for_document(root: JsonValue<'_>) -> [Budget; 2] {
        [STEPS_MAX, BYTES_MAX].map(|limit| Budget(Cell::new(limit + LIMITS_PER_BYTE * root.stored_bytes())))
    }

    /// False if the search has to stop.
    #[inline]
    pub fn spend(&self, steps: usize) -> bool {
        self.0.set(self.0.get().saturating_sub(steps));
        self.0.get() > 0
    }
}

impl Path {
    /// Whether the matches can be found, and then shown or changed, within the limits. `added_bytes`: what each one gets.
    #[inline]
    pub fn is_affordable(&self, root: JsonValue<'_>, added_bytes: usize) -> bool {
        !self.may_be_costly(added_bytes) || self.keeps_within_limits(root, added_bytes)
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

    fn keeps_within_limits(&self, root: JsonValue<'_>, added_bytes: usize) -> bool {
        let [budget, bytes] = Budget::for_document(root);
        let visit = &mut |location: &[u32], value: JsonValue<'_>| {
            bytes.spend(size_of_val(location) + value.stored_bytes() + added_bytes)
        };
        Selection { root, location: Vec::new(), visit, budget: &budget }.select(root, &self.steps)
            && budget.spend(0)
    }
}

impl Projection {
    /// An array of the values that the expression has in a document. `None` if they cannot be computed within the limits.
    pub fn evaluate(&self, root: JsonValue<'_>) -> Option<Document> {
        let [budget, bytes] = Budget::for_document(root);
        let values = Operand::List(self.0.values(Scope { current: root, root, budget: &budget }));
        if !budget.spend(0) || !bytes.spend(values.stored_bytes()) {
            return None;
        }
        let mut builder = Builder::default();
        values.build(&mut builder);
        Some(Document { root: builder.finish() })
    }
}
