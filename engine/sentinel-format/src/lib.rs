//! How Sentinel describes servers to clients: in the replies of SENTINEL, and in the messages of its events.
//!
//! Client libraries parse these texts, and each relies on other parts of them. Sentinels and the members of a group
//! therefore both write them with this crate. It has no state, and does not decide who is down.
#![forbid(unsafe_code)]

use std::fmt;

use squall_base::Address;
use squall_clock::Nanos;
use squall_resp::Reply;

/// What a reply says about an instance: pairs of names and values, all of them text.
pub type Fields = Vec<(&'static str, String)>;

/// A primary, a replica or a sentinel, with the name and the address by which clients know it.
pub struct Instance {
    kind: &'static str,
    name: String,
    address: Address,
}

/// Whether clients should pass an instance over.
#[derive(Clone, Copy)]
pub struct Condition {
    /// For how long the instance has counted as down, if it does.
    pub down_for: Option<Nanos>,
    /// Whether there is no connection to it.
    pub is_disconnected: bool,
}

impl Instance {
    /// The primary that clients look up under `name`.
    pub fn primary(name: &str, address: Address) -> Instance {
        Instance { kind: "master", name: name.to_owned(), address }
    }

    /// A replica, whose name is its address.
    pub fn replica(address: Address) -> Instance {
        Instance { kind: "slave", name: format!("{}:{}", address.host, address.port), address }
    }

    /// A sentinel, whose name is its id.
    pub fn sentinel(id: &str, address: Address) -> Instance {
        Instance { kind: "sentinel", name: id.to_owned(), address }
    }

    /// The fields with which each description begins. `more_flags` follow the flags for the kind and the condition.
    pub fn fields(&self, run_id: &str, condition: Condition, more_flags: &[&str]) -> Fields {
        // Some libraries look for `s_down` only at the beginning, and others know only the field `s-down-time`.
        let flags = [
            condition.down_for.map(|_| "s_down"),
            Some(self.kind),
            condition.is_disconnected.then_some("disconnected"),
        ];
        let flags: Vec<&str> = flags.into_iter().flatten().chain(more_flags.iter().copied()).collect();
        let mut fields = vec![
            ("name", self.name.clone()),
            ("ip", self.address.host.clone()),
            ("port", self.address.port.to_string()),
            ("runid", run_id.to_owned()),
            ("flags", flags.join(",")),
        ];
        fields.extend(condition.down_for.map(|time| ("s-down-time", time.as_millis().to_string())));
        fields
    }

    /// The message of an event about this replica or sentinel, which belongs to `primary`.
    pub fn message_under(&self, primary: &Instance) -> String {
        format!("{self} @ {} {}", primary.name, primary.address.words())
    }
}

impl fmt::Display for Instance {
    /// The kind, the name, the host and the port. For a primary, that is the message of an event.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.kind, self.name, self.address.words())
    }
}

/// The message of `+switch-master`.
pub fn switch_message(name: &str, from: &Address, to: &Address) -> String {
    format!("{name} {} {}", from.words(), to.words())
}

/// The fields that say whom a replica follows, and whether it is fit to be used.
pub fn replication_fields(primary: Option<&Address>, is_linked: bool, priority: u32) -> Fields {
    let (host, port) = primary.map_or(("?", 0), |primary| (&primary.host, primary.port));
    vec![
        ("master-link-status", if is_linked { "ok" } else { "err" }.to_owned()),
        ("master-host", host.to_owned()),
        ("master-port", port.to_string()),
        ("slave-priority", priority.to_string()),
    ]
}

/// Writes the description of one instance.
pub fn write_fields(reply: &mut Reply<'_>, fields: &Fields) {
    reply.map(fields.len());
    for (name, value) in fields {
        reply.bulk_str(name);
        reply.bulk_str(value);
    }
}
