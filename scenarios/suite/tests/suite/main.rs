//! The tests of `squall-suite` that need no simulated world. Those of the rules are in `end-to-end`.

mod comparison;
mod reports;
