//! What the parts of a query find and cost, for FT.PROFILE. Each part runs by itself, so other queries count nothing.

use serde::{Deserialize, Serialize};

use super::matches::Request;
use crate::error::Result;
use crate::query::{Query, Tree};
use crate::view::IndexView;

/// How many documents or rows some work has given, and its steps.
#[derive(Clone, Copy, Default, Debug, Serialize, Deserialize)]
pub struct Measured {
    pub count: usize,
    pub steps: usize,
}

impl IndexView<'_> {
    /// Goes through all documents that a query finds, and rates them if that is said.
    pub fn measure(&self, query: &Query, request: &Request, rates: bool) -> Result<Measured> {
        let before = self.meter.spent();
        let mut matches = self.matches(query, request)?;
        let count = if rates { matches.count() } else { matches.count_rest() };
        Ok(Measured { count, steps: self.meter.spent() - before })
    }

    /// Appends the measures of a tree and then those of its parts. `fields` are those of the trees around it.
    pub fn measure_parts(
        &self,
        (tree, fields): (&Tree, &[Vec<u8>]),
        request: &Request,
        all: &mut Vec<Measured>,
    ) -> Result<()> {
        if self.meter.has_timed_out() {
            return Ok(());
        }
        let fields = if tree.fields.is_empty() { fields } else { &tree.fields };
        let root = Tree { fields: fields.to_vec(), ..tree.clone() };
        all.push(self.measure(&Query { root, nearest: None }, request, false)?);
        tree.parts().iter().try_for_each(|part| self.measure_parts((part, fields), request, all))
    }
}
