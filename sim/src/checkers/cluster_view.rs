//! What each cluster node reports about all nodes, parsed from CLUSTER NODES and CLUSTER INFO. All checks of a
//! cluster use only this public information.

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::Mono;

/// The first and last slot of a range.
pub type SlotRange = (u16, u16);
/// A node, its primary, its configuration epoch and its slots.
type MemberSummary<'a> = (&'a str, Option<&'a str>, u64, &'a [SlotRange]);

/// The view of one node at one moment.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClusterView {
    /// This node's ID.
    pub myself: String,
    /// Whether the node reports `cluster_state:ok`.
    pub ok: bool,
    /// The current epoch of the cluster.
    pub current_epoch: u64,
    /// By node ID.
    pub members: BTreeMap<String, Member>,
}

/// A member of the cluster as one node sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Member {
    /// `host:port`.
    pub address: String,
    /// Whether the member is a primary.
    pub is_primary: bool,
    /// The node ID of the member's primary.
    pub primary: Option<String>,
    /// Whether the member is flagged `fail?`.
    pub is_suspected: bool,
    /// Whether the member is flagged `fail`.
    pub is_failed: bool,
    /// The handshake is not finished, or the address is unknown.
    pub is_unconfirmed: bool,
    /// The configuration epoch.
    pub epoch: u64,
    /// First and last slot of each range.
    pub slots: Vec<SlotRange>,
    /// Slots that are being imported or migrated. Only a node's own line has them.
    pub open_slots: Vec<u16>,
}

/// A view and the node that reported it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ObservedView {
    /// When the view was read.
    pub at: Mono,
    /// The name of the node.
    pub node: String,
    /// What the node reported.
    pub view: ClusterView,
}

impl ClusterView {
    /// Parses the replies of CLUSTER INFO and CLUSTER NODES.
    pub fn parse(info: &str, nodes: &str) -> Option<ClusterView> {
        let mut view = ClusterView::default();
        for (name, value) in info_fields(info) {
            match name {
                "cluster_state" => view.ok = value == "ok",
                "cluster_current_epoch" => view.current_epoch = value.parse().ok()?,
                _ => {}
            }
        }
        for line in nodes.lines() {
            let mut words = line.split_ascii_whitespace();
            let mut member = Member::default();
            let (id, address, flags) = (words.next()?, words.next()?, words.next()?);
            member.address = address.split('@').next().unwrap_or_default().to_owned();
            for flag in flags.split(',') {
                match flag {
                    "myself" => id.clone_into(&mut view.myself),
                    "master" => member.is_primary = true,
                    "fail?" => member.is_suspected = true,
                    "fail" => member.is_failed = true,
                    "handshake" | "noaddr" => member.is_unconfirmed = true,
                    _ => {}
                }
            }
            member.primary = words.next().filter(|follows| *follows != "-").map(str::to_owned);
            // The ping and pong times and the state of the link differ between nodes, so they are skipped.
            member.epoch = words.nth(2)?.parse().ok()?;
            words.next()?;
            for slots in words {
                match slots.starts_with('[') {
                    true => member.open_slots.push(parse_open_slot(slots)?),
                    false => member.slots.push(parse_range(slots)?),
                }
            }
            view.members.insert(id.to_owned(), member);
        }
        (!view.myself.is_empty()).then_some(view)
    }

    /// The node's own entry.
    pub fn own_member(&self) -> &Member {
        &self.members[&self.myself]
    }

    /// The node ID of the slot's owner.
    pub fn owner(&self, slot: u16) -> Option<&str> {
        let owns =
            |member: &Member| member.slots.iter().any(|(first, last)| (*first..=*last).contains(&slot));
        self.members.iter().find(|(_, member)| owns(member)).map(|(id, _)| id.as_str())
    }

    /// The number of slots that have an owner.
    pub fn slots_owned(&self) -> u64 {
        let all = self.members.values().flat_map(|member| &member.slots);
        all.map(|(first, last)| u64::from(last - first) + 1).sum()
    }

    /// What all nodes must agree on: the primary of each replica, the owners of slots, and the configuration epochs.
    fn summary(&self) -> Vec<MemberSummary<'_>> {
        // An entry in a handshake has a provisional ID, and one without an address cannot be reached. Each node has its
        // own such entries, so they are no disagreement.
        let rows = self.members.iter().filter(|(_, member)| !member.is_unconfirmed);
        rows.map(|(id, member)| (id.as_str(), member.primary.as_deref(), member.epoch, &member.slots[..]))
            .collect()
    }

    /// Describes the first difference to another view.
    pub fn difference(&self, others: &ClusterView) -> Option<String> {
        let (own, theirs) = (self.summary(), others.summary());
        let lacks = |rows: &[MemberSummary<'_>], id: &str| rows.iter().all(|row| row.0 != id);
        if let Some((id, ..)) = own.iter().find(|row| lacks(&theirs, row.0)) {
            return Some(format!("it alone knows {}", self.members[*id].address));
        }
        if let Some((id, ..)) = theirs.iter().find(|row| lacks(&own, row.0)) {
            return Some(format!("it does not know {}", others.members[*id].address));
        }
        for (id, ..) in &own {
            let (own, theirs) = (&self.members[*id].address, &others.members[*id].address);
            if own != theirs {
                return Some(format!("it looks for {theirs} at {own}"));
            }
        }
        let (own, theirs) = own.iter().zip(&theirs).find(|(own, theirs)| own != theirs)?;
        let address = &self.members[own.0].address;
        Some(format!(
            "of {address} it says `{}`, they say `{}`",
            self.describe_member(own),
            others.describe_member(theirs)
        ))
    }

    fn describe_member(&self, (_, follows, epoch, slots): &MemberSummary<'_>) -> String {
        let role = match follows {
            Some(primary) => {
                format!("follows {}", self.members.get(*primary).map_or(*primary, |member| &member.address))
            }
            None => "primary".to_owned(),
        };
        let ranges: Vec<String> = slots.iter().map(|(first, last)| format!("{first}-{last}")).collect();
        format!("{role}, epoch {epoch}, slots {}", ranges.join(" "))
    }
}

/// One entry for each pair of views that name different owners of a slot: the names of both nodes, and the first
/// such slot.
pub fn owner_conflicts(views: &[ObservedView]) -> Vec<(String, String, u16)> {
    let mut conflicts = Vec::new();
    for (number, one) in views.iter().enumerate() {
        for other in &views[number + 1..] {
            let differs = |slot: &u16| one.view.owner(*slot) != other.view.owner(*slot);
            if let Some(slot) = boundaries(&[one, other]).into_iter().find(differs) {
                conflicts.push((one.node.clone(), other.node.clone(), slot));
            }
        }
    }
    conflicts
}

/// Pairs of primaries that have claimed one slot under the same configuration epoch: the slot, the epoch, and both
/// node IDs. The higher epoch wins a slot, so other nodes cannot decide between such claims.
pub fn epoch_conflicts(views: &[ObservedView]) -> Vec<(u16, u64, String, String)> {
    let mut claims: BTreeMap<u64, Vec<(&str, SlotRange)>> = BTreeMap::new();
    for observed in views {
        let me = observed.view.own_member();
        for range in me.slots.iter().filter(|_| me.is_primary) {
            let claim = (observed.view.myself.as_str(), *range);
            let known = claims.entry(me.epoch).or_default();
            if !known.contains(&claim) {
                known.push(claim);
            }
        }
    }
    let mut conflicts = Vec::new();
    for (epoch, known) in claims {
        for (number, (one, range)) in known.iter().enumerate() {
            let shared = known[number + 1..].iter().find_map(|(other, theirs)| {
                let first = range.0.max(theirs.0);
                (one != other && first <= range.1.min(theirs.1)).then_some((first, *other))
            });
            if let Some((slot, other)) = shared {
                conflicts.push((slot, epoch, (*one).to_owned(), other.to_owned()));
            }
        }
    }
    conflicts
}

/// Views in which replicas follow each other in a cycle: the name and the ID of the reporting node.
pub fn replication_cycles(views: &[ObservedView]) -> Vec<(String, String)> {
    // A chain with as many links as the cluster has members must pass one of them twice.
    let leads_into_cycle = |view: &ClusterView, start: &str| {
        let mut at = start;
        for _ in 0..view.members.len() {
            match view.members.get(at).and_then(|member| member.primary.as_deref()) {
                None => return false,
                Some(next) => at = next,
            }
        }
        true
    };
    let has_cycle = |observed: &&ObservedView| {
        observed.view.members.keys().any(|id| leads_into_cycle(&observed.view, id))
    };
    let found = views.iter().filter(has_cycle);
    found.map(|observed| (observed.node.clone(), observed.view.myself.clone())).collect()
}

/// Replicas of replicas. These may exist for a while, but not after convergence.
pub fn replicas_of_replicas(views: &[ObservedView]) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for observed in views {
        for (id, member) in &observed.view.members {
            let above = member.primary.as_ref().and_then(|above| observed.view.members.get(above));
            if above.is_some_and(|above| !above.is_primary) {
                found.push((observed.node.clone(), id.clone()));
            }
        }
    }
    found
}

/// Votes of one voter for two candidates in one epoch, also across restarts: the voter and the epoch.
pub fn double_votes(votes: &[crate::cluster_bus::Vote]) -> Vec<(String, u64)> {
    let mut cast: BTreeMap<(&str, u64), BTreeSet<&str>> = BTreeMap::new();
    for vote in votes {
        cast.entry((&vote.voter, vote.epoch)).or_default().insert(&vote.candidate);
    }
    let twice = cast.into_iter().filter(|(_, candidates)| candidates.len() > 1);
    twice.map(|((voter, epoch), _)| (voter.to_owned(), epoch)).collect()
}

/// Members of a view that are not in `known`, so they joined without a command of an operator.
pub fn unexpected_members(views: &[ObservedView], known: &BTreeSet<String>) -> BTreeSet<String> {
    // The provisional ID of a node in a handshake is never in `known`.
    let named = |view: &ClusterView| {
        let members = view.members.iter().filter(|(_, member)| !member.is_unconfirmed);
        members.map(|(id, _)| id.clone()).collect::<Vec<_>>()
    };
    views.iter().flat_map(|observed| named(&observed.view)).filter(|id| !known.contains(id)).collect()
}

/// The first slot of each range in these views, the slot after each range, and slot 0. The owner stays the same from
/// one of these slots to the next, so comparing them compares all slots.
fn boundaries(views: &[&ObservedView]) -> BTreeSet<u16> {
    let members = views.iter().flat_map(|observed| observed.view.members.values());
    let ranges = members.flat_map(|member| &member.slots);
    let ends = ranges.flat_map(|(first, last)| {
        [*first, last.saturating_add(1).min(crate::cluster_client::SLOT_COUNT - 1)]
    });
    ends.chain([0]).collect()
}

/// The `name:value` lines of INFO and CLUSTER INFO. This parser runs for every sample, so it does no more than that.
pub fn info_fields(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut begin = 0;
    memchr::memchr_iter(b'\n', text.as_bytes()).chain([text.len()]).filter_map(move |end| {
        let line = &text[begin..end];
        begin = end + 1;
        let colon = memchr::memchr(b':', line.as_bytes())?;
        let value = &line[colon + 1..];
        Some((&line[..colon], value.strip_suffix('\r').unwrap_or(value)))
    })
}

fn parse_range(text: &str) -> Option<SlotRange> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some((first.parse().ok()?, last.parse().ok()?))
}

/// `[100->-name]` or `[100-<-name]`.
fn parse_open_slot(text: &str) -> Option<u16> {
    text.trim_start_matches('[').split('-').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster_bus::Vote;

    fn observed(node: &str, myself: &str, lines: &[(&str, &str, u64, &str)]) -> ObservedView {
        let nodes: String = lines
            .iter()
            .map(|(id, follows, epoch, slots)| {
                let mine = if *id == myself { "myself," } else { "" };
                let role = if *follows == "-" { "master" } else { "slave" };
                format!("{id} 10.0.0.1:6379@16379 {mine}{role} {follows} 0 0 {epoch} connected {slots}")
                    .trim_end()
                    .to_owned()
                    + "\n"
            })
            .collect();
        let view = ClusterView::parse("cluster_state:ok\r\ncluster_current_epoch:7\r\n", &nodes).unwrap();
        ObservedView { at: Mono(0), node: node.to_owned(), view }
    }

    #[test]
    fn cluster_nodes_is_parsed() {
        let nodes = "x 10.0.0.1:6379@16379 myself,master - 0 0 3 connected 0-99 101 [7->-y]\n\
                     y 10.0.0.2:6379@16379,name slave,fail? x 0 5 3 disconnected\n";
        let view = ClusterView::parse("cluster_state:fail\r\ncluster_current_epoch:9\r\n", nodes).unwrap();
        assert!(!view.ok && view.current_epoch == 9 && view.own_member().is_primary);
        assert_eq!(
            (view.slots_owned(), view.owner(99), view.owner(100), view.own_member().open_slots[0]),
            (101, Some("x"), None, 7)
        );
        let replica = &view.members["y"];
        assert!(replica.is_suspected && !replica.is_failed && replica.primary.as_deref() == Some("x"));
    }

    #[test]
    fn two_owners_of_one_slot_are_found() {
        let lines = [("x", "-", 1, "0-99"), ("y", "-", 2, "100-16383")];
        let moved = [("x", "-", 1, "0-98"), ("y", "-", 2, "99-16383")];
        let alike = [observed("a", "x", &lines), observed("b", "y", &lines)];
        assert_eq!(owner_conflicts(&alike), []);
        let apart = [observed("a", "x", &lines), observed("b", "y", &moved)];
        assert_eq!(owner_conflicts(&apart), [("a".to_owned(), "b".to_owned(), 99)]);
    }

    #[test]
    fn the_first_difference_of_two_views_is_described() {
        let view = |lines: &[(&str, &str, u64, &str)]| observed("a", "x", lines).view;
        let one = view(&[("x", "-", 1, "0-99"), ("y", "x", 1, "")]);
        assert_eq!(one.difference(&one), None);
        assert_eq!(
            view(&[("x", "-", 1, "0-98"), ("y", "x", 1, "")]).difference(&one).unwrap(),
            "of 10.0.0.1:6379 it says `primary, epoch 1, slots 0-98`, they say `primary, epoch 1, slots 0-99`"
        );
        let alone = view(&[("x", "-", 1, "0-99")]);
        assert_eq!(alone.difference(&one).unwrap(), "it does not know 10.0.0.1:6379");
        assert_eq!(one.difference(&alone).unwrap(), "it alone knows 10.0.0.1:6379");
        let mut astray = one.clone();
        astray.members.get_mut("y").unwrap().address = "10.0.0.2:6379".to_owned();
        assert_eq!(astray.difference(&one).unwrap(), "it looks for 10.0.0.1:6379 at 10.0.0.2:6379");
    }

    #[test]
    fn two_claims_of_a_slot_under_one_epoch_are_found() {
        let first = observed("a", "x", &[("x", "-", 5, "0-99")]);
        let other_slots = observed("b", "y", &[("y", "-", 5, "100-199")]);
        let same_slots = observed("b", "y", &[("y", "-", 5, "99-199")]);
        let later = observed("b", "y", &[("y", "-", 6, "0-199")]);
        assert_eq!(epoch_conflicts(&[first.clone(), other_slots, later]), []);
        assert_eq!(epoch_conflicts(&[first, same_slots]), [(99, 5, "x".to_owned(), "y".to_owned())]);
    }

    #[test]
    fn cycles_and_chains_of_replicas_are_found() {
        let fine = observed("a", "x", &[("x", "-", 1, "0-9"), ("y", "x", 1, "")]);
        assert!(
            replication_cycles(std::slice::from_ref(&fine)).is_empty()
                && replicas_of_replicas(&[fine]).is_empty()
        );
        let chain = observed("a", "x", &[("x", "-", 1, "0-9"), ("y", "x", 1, ""), ("z", "y", 1, "")]);
        assert!(
            replication_cycles(std::slice::from_ref(&chain)).is_empty()
                && replicas_of_replicas(&[chain]).len() == 1
        );
        // Neither node is part of the cycle that its chain leads into.
        let cycle = observed("a", "x", &[("x", "y", 1, ""), ("y", "z", 1, ""), ("z", "y", 1, "")]);
        assert_eq!(replication_cycles(&[cycle]).len(), 1);
    }

    #[test]
    fn a_second_vote_in_an_epoch_is_found() {
        let vote = |voter: &str, epoch, candidate: &str| Vote {
            at: Mono(0),
            voter: voter.to_owned(),
            epoch,
            candidate: candidate.to_owned(),
        };
        let fine = [vote("x", 1, "a"), vote("y", 1, "a"), vote("x", 2, "b"), vote("x", 1, "a")];
        assert_eq!(double_votes(&fine), []);
        assert_eq!(double_votes(&[vote("x", 1, "a"), vote("x", 1, "b")]), [("x".to_owned(), 1)]);
    }

    #[test]
    fn an_unexpected_member_is_found() {
        let known: BTreeSet<String> = ["x".to_owned(), "y".to_owned()].into();
        let views = [observed("a", "x", &[("x", "-", 1, "0-9"), ("y", "x", 1, "")])];
        assert!(unexpected_members(&views, &known).is_empty());
        let mixed = [observed("a", "x", &[("x", "-", 1, "0-9"), ("q", "-", 1, "")])];
        assert_eq!(unexpected_members(&mixed, &known).into_iter().collect::<Vec<_>>(), ["q"]);
    }
}
