//! Fills a running cluster without keys, or a single server, from a backup.
//!
//! The backup of a cluster has a snapshot for each shard, whose keys are sent as they are read. That of a single server or of
//! a group has a log too, and only executing a log tells which keys it leaves. So it is restored into a scratch directory
//! first, loaded, and sent as one snapshot with all slots.
//!
//! A slot is *open* if it was moving key by key when the backup was made. Its keys are then in the snapshots of two
//! shards, its owner and its importer.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;

use bytes::Bytes;
use futures_util::future::try_join_all;
use futures_util::{Stream, StreamExt, stream};
use squall_clock::{Nanos, UnixMs};
use squall_node::check::{CopiedKey, ExpiredBetween, SnapshotReader, slot_in};
use squall_node::resharding::Part;
use squall_resp::Value;

use super::view::{SLOT_COUNT, View};
use super::{Dialer, Link};
use crate::choice::{Chosen, RestoreRequest, choose};
use crate::error::{BackupError, Result};
use crate::host::DynHost;
use crate::index::Shard;
use crate::lease::Lease;
use crate::pace::Pace;
use crate::read::PieceReader;
use crate::repository::Repository;
use crate::restore::load_parts;

/// So much of a snapshot is sent before the replies are read.
const BATCH_BYTES: usize = 256 << 10;
/// Keys whose slots are moving or have no primary are sent again for a minute in all, which outlasts a failover.
const RETRY_WAIT: Nanos = Nanos::from_millis(100);
const RETRIES_MAX: usize = 600;
const TRANSIENT_ERRORS: [&str; 6] = ["MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "READONLY"];

/// The clocks of the nodes may be ahead by this much, so a key that expires within this time may rightly be
/// missing.
const CLOCK_MARGIN_MS: u64 = 5_000;
/// Expiry times are counted by steps of this length, so that their number stays small.
const EXPIRY_STEP_MS: u64 = 1_000;
/// Keys that expire later than this after the restore began are not counted, as no restore takes so long.
const EXPIRY_HORIZON_MS: u64 = 24 * 3_600_000;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RestoredCluster {
    pub backup: String,
    /// The keys that the nodes have afterwards.
    pub keys: u64,
    /// Keys of the backup that are missing because they have expired since.
    pub expired_keys: u64,
    /// Keys that had expired in whole or in part, and were kept.
    pub kept_keys: u64,
    /// The shards that were filled.
    pub shards: usize,
}

/// The primaries that are filled.
struct Destination {
    links: Vec<Link>,
    /// For each slot, its place in `links`.
    owners: Vec<usize>,
    /// None for a single server.
    whole_databases: Option<Vec<usize>>,
    /// The database that all links have selected.
    db: usize,
}

struct Restore<'a> {
    host: &'a dyn DynHost,
    dialer: &'a dyn Dialer,
    to: Destination,
    /// How many keys the nodes had evicted when the restore began.
    evicted_before: u64,
    /// The slots that were moving key by key, and those of their keys that have been sent.
    open_slots: BTreeSet<u16>,
    open_keys: BTreeSet<(usize, Vec<u8>)>,
    /// The commands for libraries and indexes that have been sent.
    definitions: BTreeSet<Vec<Vec<u8>>>,
    keys: u64,
    /// How many of these keys expire in each step after `began`.
    expiring: BTreeMap<u64, u64>,
    began: UnixMs,
    keeps_expired: Option<ExpiredBetween>,
    kept_keys: u64,
}

/// Restores the newest backup of a cluster, the one with a name, or the last one up to a second.
pub async fn restore_cluster(
    repository: &Repository<'_>,
    dialer: &dyn Dialer,
    request: &RestoreRequest,
    pace: &Pace<'_>,
) -> Result<RestoredCluster> {
    let lease = Lease::for_restore(repository.host);
    lease.protect(repository, Box::pin(fill_cluster(repository, dialer, request, pace))).await
}

/// Whether the request leads to the backup of a single server or of a group, for which [`spread_over_cluster`] is.
pub(crate) async fn is_of_one_server(repository: &Repository<'_>, request: &RestoreRequest) -> Result<bool> {
    Ok(choose(repository, request, true).await?.backup.shards.is_empty())
}

/// Restores the backup of a single server or of a group. `scratch` is an empty directory for its files.
pub(crate) async fn spread_over_cluster(
    repository: &Repository<'_>,
    dialer: &dyn Dialer,
    request: &RestoreRequest,
    scratch: &str,
    pace: &Pace<'_>,
) -> Result<RestoredCluster> {
    // A cluster that has keys is refused before the backup is fetched, which may take long.
    Destination::of(dialer).await?.check(&[]).await?;
    let files = crate::restore::restore(repository, scratch, request, pace).await?;
    let parts = load_parts(repository.host, scratch, &files).await;
    let parts = parts
        .map_err(|why| BackupError::Failed(format!("backup {} can't be loaded: {why}", files.backup)))?;
    let shards = [Shard {
        slots: vec![(0, SLOT_COUNT as u16 - 1)],
        importing: Vec::new(),
        databases: parts.iter().flat_map(Part::used_databases).collect(),
        whole_databases: Vec::new(),
        pieces: Vec::new(),
    }];
    let mut restore = Restore::begin(repository.host, dialer, &shards).await?;
    if let Some(whole) = &restore.to.whole_databases
        && let Some((source, target)) = parts.iter().find_map(|part| part.rule_across_slots(whole))
    {
        return Err(BackupError::Failed(format!(
            "the time series \"{}\" fills \"{}\", which is in another slot, so the cluster would lose that rule. Rename them \
             to have one hash tag or delete the rule, and back up again. Or give the nodes cluster-whole-databases",
            source.escape_ascii(),
            target.escape_ascii()
        )));
    }
    restore.kept_keys = files.kept_keys;
    pace.expect(files.bytes);
    let sent = async {
        for part in parts {
            restore.shard(&files.backup, pin!(snapshot_of(part)), &shards[0], pace).await?;
        }
        Ok(())
    };
    let sent = sent.await;
    restore.finish(sent, files.backup).await
}

/// A snapshot of a loaded dataset, piece by piece.
fn snapshot_of(part: Part) -> impl Stream<Item = Result<Bytes>> {
    let slices = stream::unfold(Some(part), async |part: Option<Part>| {
        let mut part = part?;
        let (pieces, is_last) = part.snapshot_slice();
        Some((stream::iter(pieces), (!is_last).then_some(part)))
    });
    slices.flatten().map(Ok)
}

async fn fill_cluster(
    repository: &Repository<'_>,
    dialer: &dyn Dialer,
    request: &RestoreRequest,
    pace: &Pace<'_>,
) -> Result<RestoredCluster> {
    let Chosen { name, backup, inventory, .. } = choose(repository, request, true).await?;
    // A backup of one server may have become the newest one since the caller has looked.
    if backup.shards.is_empty() {
        return Err(BackupError::Failed(format!("backup {} is not of a cluster", name.text)));
    }
    let mut restore = Restore::begin(repository.host, dialer, &backup.shards).await?;
    pace.expect(backup.bytes());
    let since_backup = ExpiredBetween { after: UnixMs(backup.made * 1_000), until: restore.began };
    restore.keeps_expired = request.keeps_expired.then_some(since_backup);
    let key = repository.key_of(&backup);
    let reader = PieceReader { repository, inventory: &inventory, backup: &name.text, key };
    let sent = async {
        for shard in &backup.shards {
            restore.shard(&name.text, reader.read_all(&shard.pieces), shard, pace).await?;
        }
        Ok(())
    };
    let sent = sent.await;
    restore.finish(sent, name.text.clone()).await
}

/// `--dry-run`: makes the checks of [`restore_cluster`], and writes nothing. No keys are counted.
pub async fn plan_cluster_restore(
    repository: &Repository<'_>,
    dialer: &dyn Dialer,
    request: &RestoreRequest,
) -> Result<RestoredCluster> {
    let is_of_cluster = !is_of_one_server(repository, request).await?;
    let Chosen { name, backup, .. } = choose(repository, request, is_of_cluster).await?;
    let mut to = Destination::of(dialer).await?;
    to.check(&backup.shards).await?;
    Ok(RestoredCluster { backup: name.text, keys: 0, expired_keys: 0, kept_keys: 0, shards: to.links.len() })
}

/// What the primaries have in all.
#[derive(Default)]
struct Census {
    keys: u64,
    evicted: u64,
}

impl Destination {
    async fn of(dialer: &dyn Dialer) -> Result<Destination> {
        let mut named = Link::open(dialer, None).await?;
        let info = named.info().await?;
        let mut owners = vec![0; SLOT_COUNT];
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
            // A whole database has all its keys in one slot. If they were spread over the shards, the application's
            // commands with several keys would fail.
            let is_spread =
                |db: &&usize| self.whole_databases.as_ref().is_some_and(|whole| !whole.contains(db));
            let mut used = shard.whole_databases.iter().filter(|db| shard.databases.contains(db));
            if let Some(db) = used.find(is_spread) {
                return Err(BackupError::Failed(format!(
                    "database {db} of the backup is a whole one: the nodes need it in cluster-whole-databases"
                )));
            }
        }
        // Selecting the highest database shows whether the nodes have enough of them.
        let last = shards.iter().flat_map(|shard| &shard.databases).max();
        self.select(last.copied().unwrap_or(0)).await
    }

    async fn census(&mut self) -> Result<Census> {
        let mut census = Census::default();
        for info in try_join_all(self.links.iter_mut().map(Link::info)).await? {
            census.keys += info.keys();
            census.evicted += info.get("evicted_keys").parse().unwrap_or(0);
        }
        Ok(census)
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

async fn send_to<'k>(link: &mut Link, keys: Vec<&'k CopiedKey>) -> Result<Vec<(&'k CopiedKey, BackupError)>> {
    let commands: Vec<&[u8]> = keys.iter().map(|key| &key.commands[..]).collect();
    link.write(&commands.concat()).await?;
    let mut again = Vec::new();
    for key in keys {
        let mut first_error = None;
        for _ in 0..key.command_count {
            // Redis and Valkey take only the values of Memcached's items.
            if let Value::Error(error) = link.reply().await?
                && !error.starts_with("ERR unknown command 'mc.flags'")
            {
                first_error.get_or_insert(error);
            }
        }
        let Some(error) = first_error else { continue };
        let failure = link.failed(&format!("key {}: {error}", key.name.escape_ascii()));
        if !TRANSIENT_ERRORS.iter().any(|code| error.starts_with(code)) {
            return Err(failure);
        }
        again.push((key, failure));
    }
    Ok(again)
}

impl<'a> Restore<'a> {
    /// Connects to the primaries, and checks that they can take these shards.
    async fn begin(host: &'a dyn DynHost, dialer: &'a dyn Dialer, shards: &[Shard]) -> Result<Restore<'a>> {
        let mut to = Destination::of(dialer).await?;
        to.check(shards).await?;
        let evicted_before = to.census().await?.evicted;
        Ok(Restore {
            host,
            dialer,
            to,
            evicted_before,
            open_slots: shards.iter().flat_map(|shard| &shard.importing).copied().collect(),
            open_keys: BTreeSet::new(),
            definitions: BTreeSet::new(),
            keys: 0,
            expiring: BTreeMap::new(),
            began: host.now().unix_ms(),
            keeps_expired: None,
            kept_keys: 0,
        })
    }

    /// Checks what the nodes have, unless the sending has failed already.
    async fn finish(mut self, sent: Result<()>, backup: String) -> Result<RestoredCluster> {
        let filled = match sent {
            Ok(()) => self.check_result().await,
            Err(error) => Err(error),
        };
        let advice =
            "The cluster has a part of the backup: run FLUSHALL at all primaries before the next attempt";
        let keys = filled.map_err(|error| match error {
            BackupError::Damaged(why) => BackupError::Damaged(format!("{why}. {advice}")),
            other => BackupError::Failed(format!("{other}. {advice}")),
        })?;
        Ok(RestoredCluster {
            backup,
            keys,
            expired_keys: self.keys.saturating_sub(keys),
            kept_keys: self.kept_keys,
            shards: self.to.links.len(),
        })
    }

    /// Sends the keys of one shard, whose snapshot is `contents`.
    async fn shard(
        &mut self,
        backup: &str,
        mut contents: impl Stream<Item = Result<Bytes>> + Unpin,
        shard: &Shard,
        pace: &Pace<'_>,
    ) -> Result<()> {
        let damaged = |why: String| BackupError::Damaged(format!("backup {backup}: {why}"));
        let mut reader = SnapshotReader::default();
        reader.keeps_expired = self.keeps_expired;
        let mut is_defined = false;
        while let Some(content) = contents.next().await {
            for bytes in content?.chunks(BATCH_BYTES) {
                let mut keys = reader.take(bytes).map_err(damaged)?;
                // Functions and search indexes precede the keys in a snapshot. So all of them are known at the
                // first key, or at the end of a snapshot without keys.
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
        self.kept_keys += reader.kept_keys;
        if reader.is_done() { Ok(()) } else { Err(damaged("a snapshot is incomplete".to_owned())) }
    }

    /// Counts the keys of the nodes. A node that has accepted a key may have evicted it, or lost it in a failover.
    async fn check_result(&mut self) -> Result<u64> {
        self.to = Destination::of(self.dialer).await?;
        let census = self.to.census().await?;
        let latest = self.expiry_step(UnixMs(self.host.now().unix_ms().0 + CLOCK_MARGIN_MS));
        let expired: u64 = self.expiring.range(..=latest).map(|(_, count)| count).sum();
        let evicted = census.evicted.saturating_sub(self.evicted_before);
        // Only expiry excuses a missing key. `expired` is an upper bound and could hide evicted keys, so any
        // eviction fails the restore. Surplus keys are no fault, since clients may already be writing.
        if evicted == 0 && census.keys + expired >= self.keys {
            return Ok(census.keys);
        }
        let cause = match evicted {
            0 => "The others were lost in a failover, or deleted".to_owned(),
            _ => format!("The nodes have evicted {evicted} keys, so they need a higher 'maxmemory'"),
        };
        Err(BackupError::Failed(format!(
            "only {} of the backup's {} keys are there. {cause}",
            census.keys, self.keys
        )))
    }

    fn expiry_step(&self, at: UnixMs) -> u64 {
        at.0.saturating_sub(self.began.0) / EXPIRY_STEP_MS
    }

    /// Whether a key of this shard's snapshot is sent. It also counts the key for `check_result`.
    ///
    /// A shard may have had keys of slots that it was about to get, or had given away, and those are left out. If
    /// both nodes of an open slot had a key, clients saw the owner's value. So the owner's copy is always sent, and
    /// the importer's only if it comes first.
    fn is_wanted(&mut self, shard: &Shard, key: &CopiedKey) -> bool {
        let slot = slot_in(&shard.whole_databases, key.db, &key.name);
        let is_owner = shard.slots.iter().any(|(first, last)| (*first..=*last).contains(&slot));
        if !is_owner && !shard.importing.contains(&slot) {
            return false;
        }
        let is_new = !self.open_slots.contains(&slot) || self.open_keys.insert((key.db, key.name.clone()));
        self.keys += u64::from(is_new);
        if let Some(at) = key.first_expiry.filter(|at| is_new && at.0 < self.began.0 + EXPIRY_HORIZON_MS) {
            *self.expiring.entry(self.expiry_step(at)).or_default() += 1;
        }
        is_owner || is_new
    }

    async fn define(&mut self, commands: Vec<Vec<Vec<u8>>>) -> Result<()> {
        self.to.select(0).await?;
        for command in commands.into_iter().filter(|command| self.definitions.insert(command.clone())) {
            // Each primary needs its own copy of a function, whereas a node passes search indexes on to the others.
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
