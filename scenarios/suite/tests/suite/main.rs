//! The tests of `squall-suite` that need no simulated world. Those of the rules are in `scenarios/tests`.

mod comparison;
mod reports;
