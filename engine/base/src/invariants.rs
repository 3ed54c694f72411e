//! What the checks of invariants share.

/// The error states the invariant that is violated.
pub type Checked = Result<(), &'static str>;

#[inline]
pub fn ensure(holds: bool, invariant: &'static str) -> Checked {
    if holds { Ok(()) } else { Err(invariant) }
}
