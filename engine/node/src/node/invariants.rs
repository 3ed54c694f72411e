//! What holds for a node between two turns. The simulator and the tests check it; a server in production does not.

use squall_clock::Now;

use super::Node;

/// What the checks remember of one machine.
#[derive(Default)]
pub struct Observed {
    proxy: crate::proxy::Observed,
}

impl Node {
    /// The error states the invariant that is violated.
    pub fn check_invariants(&self, observed: &mut Observed, _now: Now) -> Result<(), String> {
        self.subsystems.proxy.check_invariants(&self.engine, &mut observed.proxy)
    }
}
