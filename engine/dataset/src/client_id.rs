//! The number of a client. What belongs to keys knows clients by it alone.

/// Assigned in order of arrival and never reused. CLIENT ID returns it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct ClientId(pub u64);
