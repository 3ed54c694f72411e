//! What can be wrong with a server, in the terms that READY, INFO, `status` and the metrics share.

/// Why a server is not healthy.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Trouble {
    pub impact: Impact,
    /// A sentence for the operator.
    pub cause: &'static str,
}

/// What a trouble means for clients, from the mildest to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Impact {
    /// The server serves its clients, but a rolling update has to wait for it. READY fails.
    Unsettled = 1,
    /// Some requests are refused or wait, and others are served. READY succeeds, because a load balancer that dropped
    /// the server would cut those off too.
    Limited = 2,
    /// The server cannot serve its clients. READY fails.
    Outage = 3,
}

impl Trouble {
    /// The cause at a node that has left its cluster on an order.
    pub const DRAINED: &str = "this node is drained";

    pub fn unsettled(cause: &'static str) -> Trouble {
        Trouble { impact: Impact::Unsettled, cause }
    }

    pub fn limited(cause: &'static str) -> Trouble {
        Trouble { impact: Impact::Limited, cause }
    }

    pub fn outage(cause: &'static str) -> Trouble {
        Trouble { impact: Impact::Outage, cause }
    }
}

impl Impact {
    /// The value of INFO's field `squall_health`.
    pub fn name(self) -> &'static str {
        match self {
            Impact::Unsettled => "unsettled",
            Impact::Limited => "limited",
            Impact::Outage => "outage",
        }
    }

    /// The inverse of [`Impact::name`]. `None` for `ok`.
    pub fn by_name(name: &str) -> Option<Impact> {
        [Impact::Unsettled, Impact::Limited, Impact::Outage].into_iter().find(|impact| impact.name() == name)
    }
}
