//! The reachable items that `squall-base` defines.

use crate::any;

/// `squall_server::LogLevel` is exhaustive.
fn match_log_level(it: &squall_server::LogLevel) {
    match *it {
        squall_server::LogLevel::Debug { .. } => {}
        squall_server::LogLevel::Verbose { .. } => {}
        squall_server::LogLevel::Notice { .. } => {}
        squall_server::LogLevel::Warning { .. } => {}
        squall_server::LogLevel::Nothing { .. } => {}
    }
}

fn variants_of_log_level(it: &squall_server::LogLevel) {
    let _: squall_server::LogLevel = squall_server::LogLevel::Debug;
    let _: squall_server::LogLevel = squall_server::LogLevel::Verbose;
    let _: squall_server::LogLevel = squall_server::LogLevel::Notice;
    let _: squall_server::LogLevel = squall_server::LogLevel::Warning;
    let _: squall_server::LogLevel = squall_server::LogLevel::Nothing;
}

fn traits_of_log_level(
    it: squall_server::LogLevel,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_net::Address` is exhaustive.
fn fields_of_address(it: &squall_net::Address) {
    let _: squall_net::Address = squall_net::Address { host: any::<String>(), port: any::<u16>() };
}

fn traits_of_address(
    it: squall_net::Address,
) -> impl Clone
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash
+ std::str::FromStr<Err = ()> {
    it
}

fn address_new(host: impl Into<String>, port: u16) -> squall_net::Address {
    squall_net::Address::new(host, port)
}

fn address_from_words(host: &str, port: &str) -> Option<squall_net::Address> {
    squall_net::Address::from_words(host, port)
}

fn address_words(this: &squall_net::Address) -> impl std::fmt::Display {
    squall_net::Address::words(this)
}

fn alias_checked(it: squall_base::invariants::Checked) -> Result<(), &'static str> {
    it
}

fn traits_of_slot(
    it: squall_base::Slot,
) -> impl Clone
+ Copy
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash {
    it
}

fn slot_checked(number: u64) -> Option<squall_base::Slot> {
    squall_base::Slot::checked(number)
}

fn slot_at(index: usize) -> squall_base::Slot {
    squall_base::Slot::at(index)
}

fn slot_number(this: squall_base::Slot) -> u16 {
    squall_base::Slot::number(this)
}

fn slot_index(this: squall_base::Slot) -> usize {
    squall_base::Slot::index(this)
}
