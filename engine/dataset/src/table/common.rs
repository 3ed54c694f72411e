//! Key specs and arguments that several families of commands share.

use super::{Argument, KeyFlag, KeySpec};

/// The first argument is the only key. The command returns some of its value.
pub const READ: &[KeySpec] = &[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])];
/// It changes the value.
pub const UPDATE: &[KeySpec] = &[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])];
/// It does both.
pub const READ_UPDATE: &[KeySpec] = &[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update])];
/// It removes some of the value.
pub const DELETE: &[KeySpec] = &[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Delete])];

pub const KEY: Argument = Argument::key("key", 0);
pub const ORDER: Argument = Argument::one_of("order", &[Argument::keyword("ASC"), Argument::keyword("DESC")]);
pub const NX_OR_XX: &[Argument] = &[Argument::keyword("NX"), Argument::keyword("XX")];
pub const EXPIRY_CONDITION: Argument = Argument::one_of(
    "condition",
    &[Argument::keyword("NX"), Argument::keyword("XX"), Argument::keyword("GT"), Argument::keyword("LT")],
);
pub const EXPIRY_OR_KEEPTTL: Argument = Argument::one_of("expiration", &expiry_or("KEEPTTL")).optional();
pub const EXPIRY_OR_PERSIST: Argument = Argument::one_of("expiration", &expiry_or("PERSIST")).optional();

const fn expiry_or(keyword: &'static str) -> [Argument; 5] {
    [
        Argument::integer("seconds").token("EX"),
        Argument::integer("milliseconds").token("PX"),
        Argument::unix_time("unix-time-seconds").token("EXAT"),
        Argument::unix_time("unix-time-milliseconds").token("PXAT"),
        Argument::keyword(keyword),
    ]
}
