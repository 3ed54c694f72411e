//! Takes snapshots of all shards at one moment.
//!
//! All primaries pause their writes, and none goes on before the last one has begun its snapshot. So a write is never in
//! the backup without those that were acknowledged before it began. The primaries have to agree on the owners of all slots
//! before and after that: a slot's keys are those of its owner, and of a node that imports it key by key. Otherwise the
//! attempt is given up, and repeated.
//!
//! Before the pause, the primaries stop storing parts of requests across shards, and finish those that they have. The backup
//! would otherwise have the writes of one shard without those of another.
//!
//! In a migration key by key, the *target* of a slot is the node that imports it. Elsewhere the target is the place
//! where backups are kept.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, Bytes};
use futures_util::StreamExt;
use futures_util::future::{Either, join_all, select, try_join_all};
use futures_util::stream::FuturesUnordered;
use squall_clock::Nanos;
use squall_node::check::{BACKED_UP, BaseHeader, FileCheck, FileKind};

use super::datasets::{ShardDataset, check_no_loss, origin_of};
use super::view::View;
use super::{Dialer, Info, Link};
use crate::catalog::Catalog;
use crate::copy::PIECE_BYTES;
use crate::error::{BackupError, Result};
use crate::host::DynHost;
use crate::index::{Backup, Piece, Shard};
use crate::make::{self, Made, pieces_were_removed};
use crate::origin::Origin;
use crate::pace::Pace;
use crate::repository::Repository;
use crate::source::HEADER_BYTES;
use crate::standing::ShardPosition;
use crate::summary::Summary;
use crate::upload::{Uploader, Uploads};

/// Writes go on by themselves after this time, even if this process is killed.
const PAUSE: Nanos = Nanos::from_secs(1);
/// An attempt ends earlier than that, since the clocks of the nodes may run faster.
const ATTEMPT_MAX: Nanos = Nanos::from_millis(900);
/// How long the primaries get to finish their parts, and how often they are asked meanwhile.
const SETTLING_MAX: Nanos = Nanos::from_secs(5);
const SETTLING_PERIOD: Nanos = Nanos::from_millis(10);
const UNSETTLED: &str = "a request across shards is not finished";
/// The wait after an attempt doubles up to the longest, so that writes are paused for a small part of the time.
const FIRST_WAIT: Nanos = Nanos::from_millis(50);
const LONGEST_WAIT: Nanos = Nanos::from_secs(10);
const ATTEMPTS_MAX: usize = 20;
/// A node that has not taken note of the backup by then is passed over.
const TELLING_MAX: Nanos = Nanos::from_secs(3);

struct Node {
    control: Link,
    snapshot: Link,
    info: Info,
}

/// A snapshot that has begun.
struct Download {
    link: Link,
    shard: Shard,
    position: ShardPosition,
    /// Unknown until the node has written it.
    left_bytes: Option<usize>,
    check: Box<FileCheck>,
    /// The places of its pieces among all uploads.
    uploads: Vec<usize>,
}

/// What an attempt has learnt from a node whose snapshot has begun.
struct Begun {
    view: View,
    position: ShardPosition,
}

/// The reason why an attempt has failed, if a later attempt may succeed.
type Obstacle = String;

pub async fn back_up_cluster(
    repository: &Repository<'_>,
    dialer: &dyn Dialer,
    is_new_dataset: bool,
    pace: &Pace<'_>,
) -> Result<Made> {
    let host = repository.host;
    let uploader = Uploader::new(repository);
    let attempts = Box::pin(copy_and_publish(&uploader, dialer, is_new_dataset, pace));
    let made = uploader.lease.hold_during(repository, attempts).await;
    // After a failure the lease stays, so that the next backup finds what this one has sent.
    if matches!(made, Ok(_) | Err(BackupError::Refused(_))) {
        uploader.lease.release(repository).await;
    }
    if made.is_ok() {
        select(Box::pin(tell_nodes(dialer)), Box::pin(host.sleep_until(host.now().mono + TELLING_MAX))).await;
    }
    made
}

async fn copy_and_publish(
    uploader: &Uploader<'_>,
    dialer: &dyn Dialer,
    is_new_dataset: bool,
    pace: &Pace<'_>,
) -> Result<Made> {
    let repository = uploader.repository;
    let host = repository.host;
    let mut catalog = Catalog::default();
    let mut failure = pieces_were_removed(repository.name());
    for _ in 0..make::ATTEMPTS_MAX {
        catalog.refresh(repository).await?;
        uploader.prepare().await?;
        let downloads = begin(host, dialer).await?;
        let mut backup =
            Backup::new(host, host.now().unix_seconds(), Origin::default(), repository.key.is_some());
        backup.standing.shards = downloads.iter().map(|download| download.position.clone()).collect();
        let newest = catalog.newest().map(|(_, summary)| &summary.origin);
        let is_other_dataset = Cell::new(false);
        // `--new-dataset` allows both another cluster and a shard that has lost its data. Either begins a new
        // timeline, since its offsets cannot be compared with those of the earlier backups.
        let accept = |origin: &Origin, shards: &[ShardDataset]| {
            let is_other_cluster = origin.replaces(newest, repository.name(), is_new_dataset)?;
            let checked = newest.map_or(Ok(()), |earlier| check_no_loss(shards, earlier, repository.name()));
            is_other_dataset.set(is_other_cluster || checked.is_err());
            if is_new_dataset { Ok(()) } else { checked }
        };
        let received = receive(downloads, &mut backup, uploader, pace, accept).await;
        // While the target stalls, nothing is read from the nodes, and they close their links after `repl-timeout`.
        if let Err(broken) = received? {
            failure = broken;
            continue;
        }
        backup.standing.written = backup.made;
        // A cluster is restored by commands, which leave no branch file and no time in its replication ids.
        backup.standing.timeline = backup.standing.timeline_among(
            &catalog.standings(),
            None,
            is_other_dataset.get(),
            0,
            backup.made,
        );
        if let Some(name) = uploader.publish(&backup, catalog.next_sequence()).await? {
            return Ok(Made::of(
                &name,
                &backup,
                Summary::of(&backup),
                &mut catalog,
                uploader.written_bytes.get(),
            ));
        }
    }
    Err(failure)
}

/// Sends the snapshots to the target, and enters them into `backup`. The inner error means that the link to a node
/// has failed, which is worth another attempt. `accept` checks the datasets as soon as all have begun to arrive, so
/// that a refused backup sends little.
async fn receive(
    downloads: Vec<Download>,
    backup: &mut Backup,
    uploader: &Uploader<'_>,
    pace: &Pace<'_>,
    accept: impl Fn(&Origin, &[ShardDataset]) -> Result<()>,
) -> Result<Result<()>> {
    let shard_count = downloads.len();
    let mut datasets = Vec::new();
    let mut uploads = Uploads::new(uploader);
    let mut upload_count = 0;
    let mut complete = Vec::new();
    let mut running: FuturesUnordered<_> = downloads.into_iter().map(Download::next_piece).collect();
    while let Some(next) = uploads.beside(running.next()).await? {
        let (mut download, piece) = match next {
            Ok(next) => next,
            Err(broken) => return Ok(Err(broken)),
        };
        if download.uploads.is_empty() {
            let header = BaseHeader::read(&piece[..piece.len().min(HEADER_BYTES)], &[]);
            datasets.push(ShardDataset {
                node: download.link.name.clone(),
                first_slot: download.shard.slots.first().map(|(first, _)| *first),
                has_keys: !download.shard.databases.is_empty(),
                header,
            });
            if datasets.len() == shard_count {
                backup.origin = origin_of(&mut datasets);
                accept(&backup.origin, &datasets)?;
            }
            pace.expect((piece.len() + download.left_bytes.unwrap_or(0)) as u64);
        }
        download.check.take(FileKind::Rdb, &piece);
        download.shard.pieces.push(Piece { id: String::new(), bytes: piece.len() as u64, log: None });
        download.uploads.push(upload_count);
        upload_count += 1;
        uploads.beside(pace.passed(piece.len() as u64)).await?;
        uploads.begin(piece).await?;
        if download.left_bytes != Some(0) {
            running.push(download.next_piece());
            continue;
        }
        let bytes = download.shard.pieces.iter().map(|piece| piece.bytes).sum();
        if let Some(fault) = download.check.finish(bytes).fault {
            return Ok(Err(download.link.failed(&format!("its snapshot is damaged: {fault}"))));
        }
        complete.push((download.shard, download.uploads));
    }
    let ids = uploads.end().await?;
    for (mut shard, places) in complete {
        for (piece, place) in shard.pieces.iter_mut().zip(places) {
            piece.id.clone_from(&ids[place]);
        }
        backup.shards.push(shard);
    }
    backup.shards.sort_by(|one, other| one.slots.cmp(&other.slots));
    Ok(Ok(()))
}

/// Tells all nodes of the backup, which they show as their last one. A node that does not hear of it raises an alert.
async fn tell_nodes(dialer: &dyn Dialer) -> Result<()> {
    let view = View::of(&mut Link::open(dialer, None).await?).await?;
    let addresses = view.others.iter().map(Some).chain([None]);
    let tell = async |address| Link::open(dialer, address).await?.ask(&["REPLCONF", BACKED_UP, "1"]).await;
    join_all(addresses.map(&tell)).await;
    Ok(())
}

/// Repeats the attempt to begin all snapshots at one moment, until it meets no obstacle.
async fn begin(host: &dyn DynHost, dialer: &dyn Dialer) -> Result<Vec<Download>> {
    let mut wait = FIRST_WAIT;
    let mut attempts = 0;
    loop {
        attempts += 1;
        match attempt(host, dialer).await? {
            Ok(downloads) => return Ok(downloads),
            Err(obstacle) if attempts == ATTEMPTS_MAX => {
                return Err(BackupError::Failed(format!(
                    "no moment for a backup in {attempts} attempts: {obstacle}"
                )));
            }
            Err(_) => host.sleep_until(host.now().mono + wait).await,
        }
        wait = (wait + wait).min(LONGEST_WAIT);
    }
}

async fn attempt(
    host: &dyn DynHost,
    dialer: &dyn Dialer,
) -> Result<std::result::Result<Vec<Download>, Obstacle>> {
    let mut nodes = connect(dialer).await?;
    if let Some(obstacle) = nodes.values().find_map(Node::obstacle) {
        return Ok(Err(obstacle));
    }
    let settled_by = host.now().mono + SETTLING_MAX;
    while has_parts(&mut nodes, PAUSE).await? {
        if host.now().mono >= settled_by {
            return Ok(Err(UNSETTLED.to_owned()));
        }
        host.sleep_until(host.now().mono + SETTLING_PERIOD).await;
    }
    let end = host.now().mono + ATTEMPT_MAX;
    // After `end`, one node's pause may have run out before another node began its snapshot.
    let begun = match select(Box::pin(pause_and_begin(&mut nodes)), Box::pin(host.sleep_until(end))).await {
        Either::Left((begun, _)) if host.now().mono < end => begun,
        _ => Ok(Err("a primary has not begun its snapshot in time".to_owned())),
    };
    // A node that does not get this goes on by itself. Replies to earlier requests may still be under way.
    join_all(nodes.values_mut().map(|node| node.control.ask(&["CLIENT", "UNPAUSE"]))).await;
    let begun = match begun? {
        Ok(begun) => begun,
        Err(obstacle) => return Ok(Err(obstacle)),
    };
    let download = |((id, node), Begun { view, position }): ((String, Node), &Begun)| {
        // A target may have forgotten that it imports a slot, and still have its keys.
        let sent = begun.iter().flat_map(|it| &it.view.targets).filter(|(_, target)| *target == id);
        let importing: BTreeSet<u16> = sent.map(|(slot, _)| slot).chain(&view.importing).copied().collect();
        let shard = Shard {
            slots: view.primaries[&id].slots.clone(),
            importing: importing.into_iter().collect(),
            databases: node.info.databases(),
            whole_databases: node.info.whole_databases(),
            pieces: Vec::new(),
        };
        let check = Box::new(FileCheck::begin(FileKind::Rdb));
        let position = position.clone();
        Download { link: node.snapshot, shard, position, left_bytes: None, check, uploads: Vec::new() }
    };
    Ok(Ok(nodes.into_iter().zip(&begun).map(download).collect()))
}

/// Whether any node has a stored part. None stores a new one for the given time, and zero ends that.
async fn has_parts(nodes: &mut BTreeMap<String, Node>, time: Nanos) -> Result<bool> {
    let answers = try_join_all(nodes.values_mut().map(|node| node.control.settle_parts(time))).await?;
    Ok(answers.contains(&true))
}

/// The owners of slots and the nodes to which they move keys, by id.
async fn connect(dialer: &dyn Dialer) -> Result<BTreeMap<String, Node>> {
    let mut named = Link::open(dialer, None).await?;
    if !named.info().await?.is_cluster() {
        return Err(named.failed("it is no node of a cluster, or this is its proxy-port"));
    }
    let view = View::of(&mut named).await?;
    if view.unassigned_slots() > 0 {
        return Err(named.failed(&format!("{} slots belong to no node", view.unassigned_slots())));
    }
    let open = async |id: &String| {
        let address = view.primaries[id].address.as_ref();
        let mut control = Link::open(dialer, address).await?;
        let mut snapshot = Link::open(dialer, address).await?;
        snapshot.ask(&["REPLCONF", "rdb-only", "1"]).await?;
        let info = control.info().await?;
        let targets = View::of(&mut control).await?.targets;
        Ok::<_, BackupError>((id.clone(), Node { control, snapshot, info }, targets))
    };
    let mut nodes = BTreeMap::new();
    let mut targets = Vec::new();
    for (id, node, its_targets) in try_join_all(view.owners().map(|(id, _)| open(id))).await? {
        nodes.insert(id, node);
        targets.extend(its_targets.into_iter().map(|(_, target)| target));
    }
    for target in targets.iter().filter(|target| view.primaries.contains_key(*target)) {
        if !nodes.contains_key(target) {
            nodes.insert(target.clone(), open(target).await?.1);
        }
    }
    Ok(nodes)
}

impl Node {
    /// Why this node should not be paused now. A busy node could not begin its snapshot before the pause runs out.
    fn obstacle(&self) -> Option<Obstacle> {
        let is_set = |field| self.info.get(field) == "1";
        let why = if is_set("rdb_bgsave_in_progress") || is_set("aof_rewrite_in_progress") {
            "is writing another snapshot"
        } else if is_set("loading") {
            "is loading its dataset"
        } else if self.info.get("paused_reason") == "client_pause" {
            // The end of the attempt would end that pause.
            "is paused by CLIENT PAUSE"
        } else {
            return None;
        };
        Some(format!("{} {why}", self.control.name))
    }
}

/// Pauses the writes of all nodes, and begins their snapshots. Returns an entry for each node, in the order of
/// `nodes`.
async fn pause_and_begin(
    nodes: &mut BTreeMap<String, Node>,
) -> Result<std::result::Result<Vec<Begun>, Obstacle>> {
    let ended_pauses = count_ended_pauses(nodes).await?;
    let pause = ["CLIENT", "PAUSE", &PAUSE.as_millis().to_string(), "WRITE"];
    try_join_all(nodes.values_mut().map(|node| node.control.ask(&pause))).await?;
    // Only this answer counts, since no part is stored or finished during the pause.
    if has_parts(nodes, Nanos::ZERO).await? {
        return Ok(Err(UNSETTLED.to_owned()));
    }
    let before = try_join_all(nodes.values_mut().map(|node| View::of(&mut node.control))).await?;
    let is_stable = |views: &[View], nodes: &BTreeMap<String, Node>| {
        let is_right = |((id, view), before): ((&String, &View), &View)| {
            // The address may lead to another node by now, or the node may have become a replica.
            let is_same_primary = view.myself == *id && view.primaries.contains_key(id);
            // The keys that have already moved would be missing without a snapshot of their target. A target that
            // is no longer a known primary cannot be asked for one, and must not prevent all backups.
            let has_all_targets =
                view.targets.iter().all(|(_, id)| nodes.contains_key(id) || !view.primaries.contains_key(id));
            // The index notes the imported slots, so they have to be those that the snapshot was begun with.
            let has_same_imports = view.importing == before.importing;
            is_same_primary && has_same_imports && has_all_targets
        };
        // Each slot needs one undisputed owner among these nodes, because a restore takes a slot's keys from its
        // owner.
        before[0].unassigned_slots() == 0
            && before[0].owners().all(|(id, _)| nodes.contains_key(id))
            && views.iter().all(|view| view.has_the_owners_of(&before[0]))
            && nodes.keys().zip(views).zip(&before).all(is_right)
    };
    let unstable = || Ok(Err("the primaries do not agree on the owners of slots".to_owned()));
    if !is_stable(&before, nodes) {
        return unstable();
    }
    let positions = try_join_all(nodes.values_mut().map(begin_snapshot)).await?;
    let after = try_join_all(nodes.values_mut().map(|node| View::of(&mut node.control))).await?;
    if !is_stable(&after, nodes) {
        return unstable();
    }
    // Another backup that has begun at the same time ends the pause when it is done. Writes could then have come between
    // these snapshots, even if a third backup has paused the nodes again.
    if count_ended_pauses(nodes).await? != ended_pauses {
        return Ok(Err("another client has ended the pause".to_owned()));
    }
    Ok(Ok(after.into_iter().zip(positions).map(|(view, position)| Begun { view, position }).collect()))
}

/// How often each node has run CLIENT UNPAUSE, in the words of its statistics.
async fn count_ended_pauses(nodes: &mut BTreeMap<String, Node>) -> Result<Vec<String>> {
    let answers =
        try_join_all(nodes.values_mut().map(|node| node.control.ask(&["INFO", "commandstats"]))).await?;
    Ok(answers.into_iter().map(|text| Info(text).get("cmdstat_client|unpause").to_owned()).collect())
}

/// Requests a snapshot as a replica that needs its length in advance. For a replica that accepts a stream of
/// unknown length, the primary would first wait for further replicas, and the pause would run out.
async fn begin_snapshot(node: &mut Node) -> Result<ShardPosition> {
    let link = &mut node.snapshot;
    link.send(&["PSYNC", "?", "-1"]).await?;
    let line = next_line(link).await?;
    let refused = || link.failed(&format!("PSYNC: {line}"));
    let words: Vec<&str> = line.split(' ').collect();
    let ["+FULLRESYNC", id, offset, ..] = words[..] else { return Err(refused()) };
    Ok(ShardPosition {
        id: id.to_owned(),
        offset: offset.parse().map_err(|_| refused())?,
        earlier_id: node.info.get("master_replid2").to_owned(),
    })
}

/// The next line that is not empty. A primary sends empty lines as keepalives while it writes the snapshot.
async fn next_line(link: &mut Link) -> Result<String> {
    loop {
        match link.input.iter().position(|byte| *byte == b'\n') {
            Some(0) => link.input.advance(1),
            Some(end) => {
                return Ok(String::from_utf8_lossy(&link.input.split_to(end + 1)).trim_end().to_owned());
            }
            None if link.input.len() > HEADER_BYTES => return Err(link.failed("it sends no snapshot")),
            None => link.read().await?,
        }
    }
}

impl Download {
    async fn next_piece(mut self) -> Result<(Download, Bytes)> {
        let left_bytes = match self.left_bytes {
            Some(bytes) => bytes,
            None => {
                let line = next_line(&mut self.link).await?;
                let length = line.strip_prefix('$').and_then(|length| length.parse().ok());
                length.ok_or_else(|| self.link.failed(&format!("it sends no snapshot: {line}")))?
            }
        };
        let length = left_bytes.min(PIECE_BYTES);
        self.link.input.reserve(length);
        while self.link.input.len() < length {
            self.link.read().await?;
        }
        self.left_bytes = Some(left_bytes - length);
        let piece = self.link.input.split_to(length).freeze();
        Ok((self, piece))
    }
}
