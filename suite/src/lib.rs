//! Turns an existing test suite into tests of crashes, retries and races.
#![forbid(unsafe_code)]
