//! The content of `decisions-PORT.conf`. Words are quoted as in redis.conf.
//!
//! ```text
//! server "/data/dump.rdb"        whose file this is
//! role "10.0.0.2" 6379           the decided primary, or `no one`
//! overrides no one               a configured `replicaof` that is older than that decision
//! decided-at <Unix ms>           when that role was decided
//! synced <id>                    the server was promoted before its files had the sync that brought this id
//! abandoned <id> <offset>        the files may still have this history, which a sync has discarded from this offset on
//! restore "<id>" led|followed    what this server has done with the files of a restore
//! restore-epoch <Unix ms>        when it has first led with them
//! role-unknown                   a demotion may be missing here, so the server must not start as a primary
//! name <id>                      how other servers know this one
//! peer <id>                      the name of a server that may have writes which the files lack
//! source "10.0.0.2" 6379 <id>    where this replica has last synced from, and the id of that dataset
//! ordered "10.0.0.2" 6379        an order has named this primary, and no sync has followed yet
//! member "10.0.0.3" 6379         a member of the group that this replica follows from outside
//! predecessor "10.0.0.2" 6379    sentinels have promoted this server in place of that one, which has not answered since
//! bringer "10.0.0.2" 6379 <id>   a former replica has offered this dataset, which this primary has lost
//! confirmed <id>                 REPLICAOF NO ONE has decided for this new dataset, which gives way to no other
//! guards-foreign-replica         this primary has started empty, and refuses replicas of other makes that have a past
//! led <id>                       a replication id under which this server has led
//! configured no one              `replicaof` at the last start, and then as the server has written it
//! stopped-with <lineage>         the data that this primary had when it was asked to stop
//! ```
//!
//! An empty file means `role-unknown`, because a full disk has room for nothing else.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use squall_base::Address;
use squall_clock::UnixMs;
use squall_replication::{Position, ReplId, ReplOffset};
use squall_resp::{ArgRange, split_line};

use crate::lineage::Lineage;

/// A value of `replicaof`. `None` makes a server a primary.
pub type ReplicaOf = Option<Address>;

/// What a server keeps through a restart beside its data. `Display` gives the text of the file.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Record {
    pub(crate) server: String,
    /// The decided role. It counts only at a start with one of the values in `overrides`.
    pub(crate) role: ReplicaOf,
    pub(crate) overrides: Vec<ReplicaOf>,
    /// `None` in the record of an earlier release.
    pub(crate) decided_at: Option<UnixMs>,
    pub(crate) is_role_unknown: bool,
    pub(crate) synced: Option<ReplId>,
    pub(crate) abandoned: Vec<Position>,
    pub(crate) restore: Option<(String, RestoreUse)>,
    pub(crate) restore_epoch: Option<UnixMs>,
    pub(crate) past: Past,
}

/// What a restart has to know about other servers, and about the previous process. The module's text explains the fields.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(crate) struct Past {
    pub name: Option<String>,
    pub peers: BTreeSet<String>,
    pub source: Option<(Address, ReplId)>,
    pub ordered: Option<Address>,
    pub members: Vec<Address>,
    pub predecessor: Option<Address>,
    pub bringers: BTreeMap<Address, ReplId>,
    pub confirmed: Option<ReplId>,
    pub guards_foreign_replica: bool,
    pub led: Vec<ReplId>,
    pub configured: Vec<ReplicaOf>,
    pub stopped_with: Option<Lineage>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RestoreUse {
    /// The server has become a primary with the restored data.
    Led,
    /// The server has taken a primary's data, so the restored files were only a head start.
    Followed,
}

impl Record {
    /// Returns `None` if the text is damaged. Unknown lines are skipped, so that later releases can add some.
    pub(crate) fn parse(text: &str) -> Option<Record> {
        let mut record = Record::default();
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let words = words_of(line)?;
            let words: Vec<&str> = words.iter().map(String::as_str).collect();
            match words[..] {
                ["server", name] => name.clone_into(&mut record.server),
                ["role", host, port] => record.role = parse_role(host, port)?,
                ["role-unknown"] => record.is_role_unknown = true,
                ["overrides", host, port] => record.overrides.push(parse_role(host, port)?),
                ["decided-at", at] => record.decided_at = Some(UnixMs(at.parse().ok()?)),
                ["synced", id] => record.synced = Some(ReplId::parse(id.as_bytes())?),
                ["restore-epoch", at] => record.restore_epoch = Some(UnixMs(at.parse().ok()?)),
                ["name", name] => record.past.name = Some(ReplId::parse(name.as_bytes())?.to_string()),
                ["peer", name] => _ = record.past.peers.insert(name.to_owned()),
                ["source", host, port, id] => {
                    record.past.source =
                        Some((Address::new(host, port.parse().ok()?), ReplId::parse(id.as_bytes())?));
                }
                ["ordered", host, port] => record.past.ordered = Some(Address::new(host, port.parse().ok()?)),
                ["member", host, port] => record.past.members.push(Address::new(host, port.parse().ok()?)),
                ["predecessor", host, port] => {
                    record.past.predecessor = Some(Address::new(host, port.parse().ok()?));
                }
                ["bringer", host, port, id] => {
                    let address = Address::new(host, port.parse().ok()?);
                    record.past.bringers.insert(address, ReplId::parse(id.as_bytes())?);
                }
                ["confirmed", id] => record.past.confirmed = Some(ReplId::parse(id.as_bytes())?),
                ["guards-foreign-replica"] => record.past.guards_foreign_replica = true,
                ["led", id] => record.past.led.push(ReplId::parse(id.as_bytes())?),
                ["configured", host, port] => record.past.configured.push(parse_role(host, port)?),
                ["stopped-with", lineage] => record.past.stopped_with = Some(Lineage::parse(lineage)?),
                ["abandoned", id, offset] => {
                    let id = ReplId::parse(id.as_bytes())?;
                    record.abandoned.push(Position { id, offset: ReplOffset(offset.parse().ok()?) });
                }
                ["restore", id, "led"] => record.restore = Some((id.to_owned(), RestoreUse::Led)),
                ["restore", id, "followed"] => record.restore = Some((id.to_owned(), RestoreUse::Followed)),
                ["server" | "role" | "overrides" | "abandoned" | "restore", ..] => return None,
                _ => {}
            }
        }
        (!record.server.is_empty()).then_some(record)
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# Written by Squall. Without this file, the server starts in its configured role.")?;
        writeln!(f, "server {}", quoted(&self.server))?;
        if !self.overrides.is_empty() {
            writeln!(f, "role {}", role_words(&self.role))?;
        }
        for configured in &self.overrides {
            writeln!(f, "overrides {}", role_words(configured))?;
        }
        if let Some(at) = self.decided_at {
            writeln!(f, "decided-at {}", at.0)?;
        }
        if self.is_role_unknown {
            writeln!(f, "role-unknown")?;
        }
        if let Some(id) = self.synced {
            writeln!(f, "synced {id}")?;
        }
        write!(f, "{}", self.past)?;
        if let Some(at) = self.restore_epoch {
            writeln!(f, "restore-epoch {}", at.0)?;
        }
        for Position { id, offset } in &self.abandoned {
            writeln!(f, "abandoned {id} {}", offset.0)?;
        }
        match &self.restore {
            Some((id, RestoreUse::Led)) => writeln!(f, "restore {} led", quoted(id)),
            Some((id, RestoreUse::Followed)) => writeln!(f, "restore {} followed", quoted(id)),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Past {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name.iter().try_for_each(|name| writeln!(f, "name {name}"))?;
        self.peers.iter().try_for_each(|name| writeln!(f, "peer {name}"))?;
        self.source
            .iter()
            .try_for_each(|(from, id)| writeln!(f, "source {} {} {id}", quoted(&from.host), from.port))?;
        self.ordered.iter().try_for_each(|to| writeln!(f, "ordered {} {}", quoted(&to.host), to.port))?;
        self.members.iter().try_for_each(|at| writeln!(f, "member {} {}", quoted(&at.host), at.port))?;
        self.predecessor
            .iter()
            .try_for_each(|at| writeln!(f, "predecessor {} {}", quoted(&at.host), at.port))?;
        for (at, id) in &self.bringers {
            writeln!(f, "bringer {} {} {id}", quoted(&at.host), at.port)?;
        }
        self.confirmed.iter().try_for_each(|id| writeln!(f, "confirmed {id}"))?;
        if self.guards_foreign_replica {
            writeln!(f, "guards-foreign-replica")?;
        }
        self.led.iter().try_for_each(|id| writeln!(f, "led {id}"))?;
        self.configured.iter().try_for_each(|role| writeln!(f, "configured {}", role_words(role)))?;
        self.stopped_with.iter().try_for_each(|lineage| writeln!(f, "stopped-with {lineage}"))
    }
}

fn words_of(line: &str) -> Option<Vec<String>> {
    let mut text = Vec::new();
    let mut ranges = Vec::new();
    split_line(line.as_bytes(), &mut text, &mut ranges).ok()?;
    let word =
        |range: &ArgRange| String::from_utf8(text[range.start as usize..][..range.len as usize].to_vec());
    ranges.iter().map(|range| word(range).ok()).collect()
}

fn parse_role(host: &str, port: &str) -> Option<ReplicaOf> {
    match (host, port) {
        ("no", "one") => Some(None),
        _ => Some(Some(Address::new(host, port.parse().ok()?))),
    }
}

fn role_words(role: &ReplicaOf) -> String {
    role.as_ref().map_or("no one".to_owned(), |Address { host, port }| format!("{} {port}", quoted(host)))
}

fn quoted(word: &str) -> String {
    format!("\"{}\"", word.as_bytes().escape_ascii())
}
