//! The owners of slots, as one node sees them.

use std::collections::BTreeMap;

use squall_net::Address;

use super::Link;
use crate::error::Result;

pub(super) const SLOT_COUNT: usize = 16_384;

pub(super) struct View {
    /// The id of the node that was asked.
    pub myself: String,
    /// By id.
    pub primaries: BTreeMap<String, Primary>,
    /// The addresses of all other nodes, replicas included.
    pub others: Vec<Address>,
    /// Slots that the asked node imports key by key.
    pub importing: Vec<u16>,
    /// Such slots that it migrates, each with the id of its target.
    pub targets: Vec<(u16, String)>,
}

pub(super) struct Primary {
    /// None for the node that was asked, which may not know its address.
    pub address: Option<Address>,
    pub slots: Vec<(u16, u16)>,
}

impl View {
    pub async fn of(link: &mut Link) -> Result<View> {
        let text = link.ask(&["CLUSTER", "NODES"]).await?;
        View::parse(&text).ok_or_else(|| link.failed("its reply to CLUSTER NODES can't be read"))
    }

    fn parse(text: &str) -> Option<View> {
        let mut view = View {
            myself: String::new(),
            primaries: BTreeMap::new(),
            others: Vec::new(),
            importing: Vec::new(),
            targets: Vec::new(),
        };
        for line in text.lines() {
            let fields: Vec<&str> = line.split(' ').collect();
            let [id, address, flags, _, _, _, _, _, ref ranges @ ..] = fields[..] else { return None };
            let is_me = flags.contains("myself");
            let mut slots = Vec::new();
            for range in ranges {
                // `[slot-<-source]` is a slot that is imported, and `[slot->-target]` one that is migrated.
                if let Some((slot, _)) = range.split_once("-<-") {
                    view.importing.push(slot.trim_start_matches('[').parse().ok()?);
                } else if let Some((slot, target)) = range.split_once("->-") {
                    view.targets.push((
                        slot.trim_start_matches('[').parse().ok()?,
                        target.trim_end_matches(']').to_owned(),
                    ));
                } else {
                    let (first, last) = range.split_once('-').unwrap_or((range, range));
                    slots.push((first.parse().ok()?, last.parse().ok()?));
                }
            }
            if slots.iter().any(|(first, last)| first > last || usize::from(*last) >= SLOT_COUNT) {
                return None;
            }
            if is_me {
                id.clone_into(&mut view.myself);
            }
            // Such a node is no member yet, and its id is provisional.
            if flags.contains("handshake") {
                continue;
            }
            let (host, port) = address.split('@').next()?.rsplit_once(':')?;
            let address = (!is_me).then_some(Address { host: host.to_owned(), port: port.parse().ok()? });
            view.others.extend(address.clone());
            if flags.contains("master") {
                view.primaries.insert(id.to_owned(), Primary { address, slots });
            }
        }
        Some(view)
    }

    /// The nodes that have slots.
    pub fn owners(&self) -> impl Iterator<Item = (&String, &Primary)> {
        self.primaries.iter().filter(|(_, primary)| !primary.slots.is_empty())
    }

    pub fn has_the_owners_of(&self, other: &View) -> bool {
        self.owners().map(|(id, its)| (id, &its.slots)).eq(other.owners().map(|(id, its)| (id, &its.slots)))
    }

    pub fn unassigned_slots(&self) -> usize {
        let ranges = self.primaries.values().flat_map(|primary| &primary.slots);
        SLOT_COUNT.saturating_sub(ranges.map(|(first, last)| usize::from(last - first) + 1).sum())
    }
}
