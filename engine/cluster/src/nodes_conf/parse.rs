//! Parses nodes.conf. Any error stops the start, because a node that guessed its role could claim slots that
//! it has lost.

use std::collections::BTreeMap;
use std::sync::Arc;

use squall_clock::Now;

use super::NodesConfError;
use crate::login::{Logins, Standing};
use crate::management::Membership;
use crate::member::{Health, JoinState, Member};
use crate::members::Members;
use crate::slots::{Slot, SlotRange, SlotSet};
use crate::wire::Ports;
use crate::{Epoch, NodeId, ShardId};

/// The content of a nodes.conf.
pub struct ParsedConf {
    pub nodes: Members,
    pub current_epoch: Epoch,
    pub last_vote_epoch: Epoch,
    pub migrating: BTreeMap<Slot, NodeId>,
    pub importing: BTreeMap<Slot, NodeId>,
    pub(crate) management: Membership,
    /// The hashes of the passwords that the node had.
    pub(crate) passwords: Vec<String>,
}

pub fn parse(text: &str, now: Now) -> Result<ParsedConf, NodesConfError> {
    if text.trim().is_empty() {
        return Err(NodesConfError::Empty);
    }
    // A line that was cut off may still parse, with a lower epoch than was written.
    if !text.ends_with('\n') {
        return Err(NodesConfError::Truncated);
    }
    let mut lines = Vec::new();
    let mut vars = None;
    for (index, line) in text.lines().enumerate() {
        let wrong = |what| NodesConfError::Line(index + 1, what);
        if let Some(words) = line.strip_prefix("vars ") {
            vars = Some(parse_vars(words).ok_or(wrong("these are no epochs"))?);
        } else if !line.is_empty() {
            lines.push((index + 1, parse_line(line, now).map_err(wrong)?));
        }
    }
    let (current_epoch, last_vote_epoch) = vars.ok_or(NodesConfError::Truncated)?;
    let mut mine = lines.iter().filter(|(_, line)| line.is_myself).map(|(_, line)| line.node.clone());
    let (Some(me), None) = (mine.next(), mine.next()) else { return Err(NodesConfError::NoMyself) };
    let mut saved = ParsedConf {
        nodes: Members::new(me),
        current_epoch,
        last_vote_epoch,
        migrating: BTreeMap::new(),
        importing: BTreeMap::new(),
        management: Membership::default(),
        passwords: Vec::new(),
    };
    for (number, line) in &lines {
        if !line.is_myself && saved.nodes.get(line.node.id).is_some() {
            return Err(NodesConfError::Line(*number, "the same node stands there twice"));
        }
        if !line.is_myself {
            saved.nodes.insert(line.node.clone());
        }
    }
    for (number, line) in lines {
        saved.apply_line(line).map_err(|what| NodesConfError::Line(number, what))?;
    }
    Ok(saved)
}

impl ParsedConf {
    /// Applies the parts of a line that refer to slots, and to nodes of other lines.
    fn apply_line(&mut self, line: Line) -> Result<(), &'static str> {
        let id = line.node.id;
        let known = |other: &NodeId| self.nodes.get(*other).is_some();
        // This node has to know its own primary, to replicate it. Another node may follow one that this node
        // has not met yet.
        if id == self.nodes.me().id && !line.node.primary.iter().all(known) {
            return Err("its primary is not in the file");
        }
        for (slot, other, is_migrating) in line.open_slots {
            if !known(&other) {
                return Err("a slot moves between nodes that are not in the file");
            }
            if is_migrating {
                self.migrating.insert(slot, other);
            } else {
                self.importing.insert(slot, other);
            }
        }
        if let Some(management) = line.management {
            self.management = management;
            self.passwords = line.passwords;
        }
        let slots: SlotSet = line.ranges.into_iter().collect();
        if self.nodes.owner_ranges(&slots).any(|(_, owner)| owner.is_some()) {
            return Err("a slot has two owners");
        }
        self.nodes.assign(&slots, Some(id));
        Ok(())
    }
}

struct Line {
    node: Member,
    is_myself: bool,
    /// The fields of a managed cluster, which only this node's own line has.
    management: Option<Membership>,
    passwords: Vec<String>,
    ranges: Vec<SlotRange>,
    /// The slot, the node at the other end, and whether the slot is migrating (else importing).
    open_slots: Vec<(Slot, NodeId, bool)>,
}

fn parse_line(line: &str, now: Now) -> Result<Line, &'static str> {
    let mut words = line.split(' ');
    let mut word = || words.next().filter(|word| !word.is_empty()).ok_or("too few words");
    let id = NodeId::parse(word()?.as_bytes()).ok_or("this is no node's name")?;
    let mut node = Member::new(id, JoinState::Joined);
    node.is_from_file = true;
    node.standing = Standing::Unproven;
    let address = word()?;
    parse_address(address, &mut node)?;
    let mut is_myself = false;
    let mut is_replica = false;
    for flag in word()?.split(',') {
        match flag {
            "myself" => is_myself = true,
            "slave" => is_replica = true,
            "fail?" => node.health = Health::Suspected,
            "fail" => node.health = Health::Failed { since: now.mono },
            "nofailover" => node.no_failover = true,
            "noaddr" => node.host.clear(),
            "master" | "handshake" | "noflags" => {}
            _ => return Err("unknown flag"),
        }
    }
    match word()? {
        "-" => {}
        text => node.primary = Some(NodeId::parse(text.as_bytes()).ok_or("this is no primary's name")?),
    }
    if node.primary.is_some() && !is_replica || node.primary == Some(id) {
        return Err("a primary that replicates another node");
    }
    for _ in 0..2 {
        word()?.parse::<u64>().map_err(|_| "this is no time")?;
    }
    node.config_epoch = Epoch(word()?.parse().map_err(|_| "this is no epoch")?);
    word()?;
    if is_myself {
        node.health = Health::Ok;
    }
    let mut ranges = Vec::new();
    let mut open_slots = Vec::new();
    for word in words.filter(|word| !word.is_empty()) {
        match word.strip_prefix('[').and_then(|word| word.strip_suffix(']')) {
            Some(transfer) if is_myself => open_slots.push(parse_open_slot(transfer)?),
            Some(_) => return Err("a slot on its way in another node's line"),
            None => ranges.push(parse_range(word)?),
        }
    }
    let management = if is_myself {
        Some(Membership::parse(address).ok_or("a field of the cluster is damaged")?)
    } else {
        None
    };
    Ok(Line { node, is_myself, management, passwords: Logins::parse_field(address), ranges, open_slots })
}

/// `host:port@bus,hostname,key=value,...`; the host may be an IPv6 address.
fn parse_address(word: &str, node: &mut Member) -> Result<(), &'static str> {
    let mut parts = word.split(',');
    let address = parts.next().unwrap_or_default();
    let (host, ports) = address.rsplit_once(':').ok_or("an address without a port")?;
    let (client, bus) = match ports.split_once('@') {
        Some((client, bus)) => (client, bus.parse().map_err(|_| "this is no port")?),
        None => (ports, 0),
    };
    let client: u16 = client.parse().map_err(|_| "this is no port")?;
    let bus = if bus == 0 { client.saturating_add(10_000) } else { bus };
    node.host = host.to_owned();
    node.ports = Ports { client, bus, other_client: 0 };
    let announced = Arc::make_mut(&mut node.announced);
    announced.hostname = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once('=').ok_or("a field without a value")? {
            ("shard-id", text) => {
                node.shard = Some(ShardId::parse(text.as_bytes()).ok_or("this is no shard's name")?);
            }
            ("replaced-by", text) => {
                node.replaced_by = Some(NodeId::parse(text.as_bytes()).ok_or("this is no node's name")?);
            }
            ("proven", _) => node.standing = Standing::Current,
            ("left-behind", _) => node.is_left_behind = true,
            (name, value) => announced.parse_field(name, value)?,
        }
    }
    Ok(())
}

fn parse_range(word: &str) -> Result<SlotRange, &'static str> {
    let (first, last) = word.split_once('-').unwrap_or((word, word));
    let slot = |text: &str| text.parse().ok().and_then(Slot::checked);
    match (slot(first), slot(last)) {
        (Some(first), Some(last)) if first <= last => Ok((first, last)),
        _ => Err("this is no slot"),
    }
}

fn parse_open_slot(word: &str) -> Result<(Slot, NodeId, bool), &'static str> {
    let wrong = "this is no slot on its way";
    let (slot, node, is_migrating) = match (word.split_once("->-"), word.split_once("-<-")) {
        (Some((slot, node)), None) => (slot, node, true),
        (None, Some((slot, node))) => (slot, node, false),
        _ => return Err(wrong),
    };
    let slot = slot.parse().ok().and_then(Slot::checked).ok_or(wrong)?;
    Ok((slot, NodeId::parse(node.as_bytes()).ok_or(wrong)?, is_migrating))
}

fn parse_vars(words: &str) -> Option<(Epoch, Epoch)> {
    let mut current_epoch = None;
    let mut last_vote_epoch = None;
    let mut words = words.split(' ');
    while let Some(name) = words.next() {
        let value = Epoch(words.next()?.parse().ok()?);
        match name {
            "currentEpoch" => current_epoch = Some(value),
            "lastVoteEpoch" => last_vote_epoch = Some(value),
            _ => return None,
        }
    }
    Some((current_epoch?, last_vote_epoch?))
}
