//! The parts of a scenario that shrinking keeps, because they promise what the failure breaks.
//!
//! A run that loses writes in spite of WAIT loses some without it, too, and fails in the same words. But that smaller
//! scenario would show only what everybody knows.

use squall_scenario_format::file::Order;

/// The directives that decide what a server promises: when it accepts a write, how long it keeps it, and which keys a
/// transaction may combine.
const DIRECTIVES: [&str; 13] = [
    "appendfsync",
    "appendonly",
    "cluster-require-full-coverage",
    "cluster-whole-databases",
    "group-members",
    "min-replicas-max-lag",
    "min-replicas-to-write",
    "min-slaves-max-lag",
    "min-slaves-to-write",
    "no-appendfsync-on-rewrite",
    "proxy-split-transactions",
    "save",
    "site-refuse-writes-at-risk",
];
const SAVING_COMMANDS: [&str; 3] = ["SAVE", "BGSAVE", "BGREWRITEAOF"];

pub(super) fn is_protecting_directive(name: &str) -> bool {
    DIRECTIVES.iter().any(|directive| directive.eq_ignore_ascii_case(name))
}

/// Whether the order sets such a directive, or saves the writes of a run whose failure is about `lost_writes`.
pub(super) fn is_protecting_order(order: &Order, lost_writes: bool) -> bool {
    match order {
        Order::Send { words, .. } | Order::SendOnce { words, .. } | Order::SendToProxy { words, .. } => {
            let is = |command: &str| words.first().is_some_and(|word| word.eq_ignore_ascii_case(command));
            is("CONFIG") && words.iter().any(|word| is_protecting_directive(word))
                || lost_writes && SAVING_COMMANDS.into_iter().any(is)
        }
        _ => {
            order.added_config().is_some_and(|config| config.keys().any(|name| is_protecting_directive(name)))
        }
    }
}
