//! The owner of each hash slot, and the rules by which it changes.
//!
//! - `set`: a set of slots in the format of the bus;
//! - `map`: the owner of each slot;
//! - `claims`: whether the slots that a primary claims become its own;
//! - `slot_transfer`: slots that an operator moves with SETSLOT.

mod claims;
mod map;
mod set;
mod slot_transfer;

pub use map::SlotMap;
pub use set::{SlotRange, SlotSet};
pub use slot_transfer::SetSlot;
pub(crate) use slot_transfer::UnconfirmedOwner;
pub use squall_base::{SLOT_COUNT, Slot};
