//! The tests of `squall-suite`.
