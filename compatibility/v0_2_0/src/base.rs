//! The reachable items of `squall-base` that are new in this release.

fn alias_checked(it: squall_base::invariants::Checked) -> Result<(), &'static str> {
    it
}
