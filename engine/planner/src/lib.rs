//! What the manager of a cluster does next: [`plan`] is a pure function from a [`View`] of the cluster to a [`Plan`].
//! It keeps no memory, so any node can go on where another stopped. Steps of one plan do not depend on each
//! other, and may be taken in any order or not at all.
//!
//! - `view`, `step`: input and output;
//! - `layout`: how many shards there should be, and which of them stay;
//! - `failures`: silent nodes, and slots without a copy;
//! - `placement`: which node belongs to which shard; `zones`: how well a shard is spread; `processes`: nodes that
//!   fail together;
//! - `primaries`: which member leads; `balance`: which shard has which slots;
//! - `conversion`: in which order groups replace the shards of an asynchronous cluster.
//!
//! Invariants:
//! - **Copies are added before copies are removed**, and slots move only to a shard with as many copies.
//! - **A node with data of its own is never used.**
//! - **Each move makes the cluster more even**, or empties a shard that leaves. So a plan ends.
#![forbid(unsafe_code)]

mod balance;
mod conversion;
mod failures;
mod invariants;
mod layout;
mod placement;
mod primaries;
mod processes;
mod step;
mod view;
mod zones;

pub use step::{Plan, Step};
pub use view::{Node, Policy, Presence, SLOT_WEIGHT, Shard, View};

use layout::Layout;

/// The steps that can be taken now, and the reasons against others.
pub fn plan(view: &View) -> Plan {
    let mut layout = Layout::new(view);
    layout.name_shards_that_are_down();
    if layout.awaits_founders() || layout.stands_still_in_outage() {
        return layout.plan;
    }
    layout.handle_silent_nodes();
    layout.handle_lost_slots();
    layout.place_nodes();
    layout.claim_first_slots();
    layout.move_slots();
    layout.explain_stalled_conversion();
    layout.spread_primaries();
    layout.warn_of_process_with_half_the_votes();
    layout.plan
}
