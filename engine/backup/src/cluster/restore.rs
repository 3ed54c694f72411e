//! Fills a running cluster without keys, or a single server, from the backup of a cluster.

use std::collections::BTreeSet;

use futures_util::StreamExt;
use futures_util::future::try_join_all;
use squall_clock::Nanos;
use squall_net::Host;
use squall_node::check::{CopiedKey, SnapshotReader, slot_in};
use squall_resp::Value;

use super::view::{SLOT_COUNT, View};
use super::{Dialer, Link, Socket};
use crate::catalog::Catalog;
use crate::error::{BackupError, Result};
use crate::index::Shard;
use crate::pace::Pace;
use crate::read::read_pieces;
use crate::target::Target;

/// So much of a snapshot is sent before the replies are read.
const BATCH_BYTES: usize = 256 << 10;
/// How long keys are sent again whose slots are moving, or have no primary.
const RETRY_WAIT: Nanos = Nanos::from_millis(100);
const RETRIES_MAX: usize = 600;
const PASSING_ERRORS: [&str; 6] = ["MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "READONLY"];

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RestoredCluster {
    pub backup: String,
    pub keys: u64,
    /// The shards that were filled.
    pub shards: usize,
}

/// The primaries that are filled.
struct Destination<S> {
    links: Vec<Link<S>>,
    /// For each slot, its place in `links`.
    owners: Vec<usize>,
    /// None for a single server.
    whole_databases: Option<Vec<usize>>,
    /// The database that all links have selected.
    db: usize,
}

struct Restore<'a, H, D: Dialer> {
    host: &'a H,
    dialer: &'a D,
    to: Destination<D::Socket>,
    /// The slots that were moving key by key, and those of their keys that have been sent.
    open_slots: BTreeSet<u16>,
    open_keys: BTreeSet<(usize, Vec<u8>)>,
    /// The commands for libraries and indexes that have been sent.
    definitions: BTreeSet<Vec<Vec<u8>>>,
    keys: u64,
}

/// Restores the newest backup, or the last one up to `second`.
pub async fn restore_cluster<H: Host, T: Target, D: Dialer>(
    dialer: &D,
    target: &T,
    second: Option<u64>,
    pace: &mut Pace<'_, H>,
) -> Result<RestoredCluster> {
    let (name, backup) = Catalog::read(target).await?.choose_cluster(target, second).await?;
    let mut to = Destination::of(dialer).await?;
    to.check(&backup.shards).await?;
    pace.expect(backup.bytes());
    let open_slots = backup.shards.iter().flat_map(|shard| &shard.importing).copied().collect();
    let (open_keys, definitions) = Default::default();
    let mut restore = Restore { host: pace.host(), dialer, to, open_slots, open_keys, definitions, keys: 0 };
    for shard in &backup.shards {
        restore.shard(target, &name, shard, pace).await.map_err(|error| {
            let advice =
                "The cluster has a part of the backup: run FLUSHALL at all primaries before the next attempt";
            match error {
                BackupError::Failed(why) => BackupError::Failed(format!("{why}. {advice}")),
                other => BackupError::Damaged(format!("{other}. {advice}")),
            }
        })?;
    }
    Ok(RestoredCluster { backup: name, keys: restore.keys, shards: restore.to.links.len() })
}

impl<S: Socket> Destination<S> {
    async fn of(dialer: &impl Dialer<Socket = S>) -> Result<Destination<S>> {
        let mut named = Link::open(dialer, None).await?;
        let (info, mut owners) = (named.info().await?, vec![0; SLOT_COUNT]);
        if !info.is_cluster() {
            return Ok(Destination { links: vec![named], owners, whole_databases: None, db: 0 });
        }
        let view = View::of(&mut named).await?;
        if view.unassigned_slots() > 0 {
            return Err(named.failed(&format!("{} slots belong to no node", view.unassigned_slots())));
        }
        for (place, (_, primary)) in view.owners().enumerate() {
            for (first, last) in &primary.slots {
                owners[usize::from(*first)..=usize::from(*last)].fill(place);
            }
        }
        let links =
            try_join_all(view.owners().map(|(_, its)| Link::open(dialer, its.address.as_ref()))).await?;
        Ok(Destination { links, owners, whole_databases: Some(info.whole_databases()), db: 0 })
    }

    /// Finds out what would go wrong, before anything is written.
    async fn check(&mut self, shards: &[Shard]) -> Result<()> {
        for link in &mut self.links {
            if !link.info().await?.databases().is_empty() {
                return Err(link.failed("it has keys. A restore never overwrites anything"));
            }
        }
        for shard in shards {
            let is_spread =
                |db: &&usize| self.whole_databases.as_ref().is_some_and(|whole| !whole.contains(db));
            let mut used = shard.whole_databases.iter().filter(|db| shard.databases.contains(db));
            if let Some(db) = used.find(is_spread) {
                return Err(BackupError::Failed(format!(
                    "database {db} of the backup is a whole one: the nodes need it in cluster-whole-databases"
                )));
            }
        }
        let last = shards.iter().flat_map(|shard| &shard.databases).max();
        self.select(last.copied().unwrap_or(0)).await
    }

    async fn select(&mut self, db: usize) -> Result<()> {
        if self.db != db {
            let request = ["SELECT", &db.to_string()];
            let selected = try_join_all(self.links.iter_mut().map(|link| link.ask(&request))).await;
            selected
                .map_err(|error| BackupError::Failed(format!("the backup has database {db}. {error}")))?;
            self.db = db;
        }
        Ok(())
    }

    /// Sends keys of one database. Returns those that have to be sent again, each with its error.
    async fn send<'k>(&mut self, keys: &[&'k CopiedKey]) -> Result<Vec<(&'k CopiedKey, BackupError)>> {
        let Some(first) = keys.first() else { return Ok(Vec::new()) };
        self.select(first.db).await?;
        let mut shares = vec![Vec::new(); self.links.len()];
        for key in keys {
            let slot = slot_in(self.whole_databases.as_deref().unwrap_or_default(), key.db, &key.name);
            shares[self.owners[usize::from(slot)]].push(*key);
        }
        let sent = self.links.iter_mut().zip(shares).map(|(link, keys)| send_to(link, keys));
        Ok(try_join_all(sent).await?.into_iter().flatten().collect())
    }
}

async fn send_to<'k, S: Socket>(
    link: &mut Link<S>,
    keys: Vec<&'k CopiedKey>,
) -> Result<Vec<(&'k CopiedKey, BackupError)>> {
    let commands: Vec<&[u8]> = keys.iter().map(|key| &key.commands[..]).collect();
    link.write(&commands.concat()).await?;
    let mut again = Vec::new();
    for key in keys {
        let mut first_error = None;
        for _ in 0..key.command_count {
            if let Value::Error(error) = link.reply().await? {
                first_error.get_or_insert(error);
            }
        }
        let Some(error) = first_error else { continue };
        let failure = link.failed(&format!("key {}: {error}", key.name.escape_ascii()));
        if !PASSING_ERRORS.iter().any(|code| error.starts_with(code)) {
            return Err(failure);
        }
        again.push((key, failure));
    }
    Ok(again)
}

impl<H: Host, D: Dialer> Restore<'_, H, D> {
    async fn shard<T: Target>(
        &mut self,
        target: &T,
        name: &str,
        shard: &Shard,
        pace: &mut Pace<'_, H>,
    ) -> Result<()> {
        let damaged = |why: String| BackupError::Damaged(format!("backup {name}: {why}"));
        let (mut reader, mut is_defined) = (SnapshotReader::default(), false);
        let mut pieces = read_pieces(self.host, target, name, &shard.pieces);
        while let Some((_, piece)) = pieces.next().await {
            for bytes in piece?.chunks(BATCH_BYTES) {
                let mut keys = reader.take(bytes).map_err(damaged)?;
                if (!keys.is_empty() || reader.is_done()) && !std::mem::replace(&mut is_defined, true) {
                    self.define(reader.definitions()).await?;
                }
                keys.retain(|key| self.is_wanted(shard, key));
                for keys in keys.chunk_by(|one, other| one.db == other.db) {
                    self.send(keys.iter().collect()).await?;
                }
                pace.passed(bytes.len() as u64).await;
            }
        }
        if reader.is_done() { Ok(()) } else { Err(damaged("a snapshot is incomplete".to_owned())) }
    }

    /// A shard may have had keys of slots that it was about to get, or had given away. If both nodes of an open slot had a
    /// key, clients saw that of the owner.
    fn is_wanted(&mut self, shard: &Shard, key: &CopiedKey) -> bool {
        let slot = slot_in(&shard.whole_databases, key.db, &key.name);
        let is_owner = shard.slots.iter().any(|(first, last)| (*first..=*last).contains(&slot));
        if !is_owner && !shard.importing.contains(&slot) {
            return false;
        }
        let is_new = !self.open_slots.contains(&slot) || self.open_keys.insert((key.db, key.name.clone()));
        self.keys += u64::from(is_new);
        is_owner || is_new
    }

    async fn define(&mut self, commands: Vec<Vec<Vec<u8>>>) -> Result<()> {
        self.to.select(0).await?;
        for command in commands.into_iter().filter(|command| self.definitions.insert(command.clone())) {
            // A node passes indexes on to the others.
            let count = if command[0] == b"FUNCTION" { self.to.links.len() } else { 1 };
            try_join_all(self.to.links[..count].iter_mut().map(|link| link.ask(&command))).await?;
        }
        Ok(())
    }

    async fn send(&mut self, mut keys: Vec<&CopiedKey>) -> Result<()> {
        for retries in 0.. {
            let again = self.to.send(&keys).await?;
            match again.first() {
                None => break,
                Some((_, error)) if retries == RETRIES_MAX => return Err(error.clone()),
                Some(_) => keys = again.into_iter().map(|(key, _)| key).collect(),
            }
            self.host.sleep_until(self.host.now().mono + RETRY_WAIT).await;
            self.to = Destination::of(self.dialer).await?;
        }
        Ok(())
    }
}
