//! Takes snapshots of all shards at one moment.
//!
//! All primaries pause their writes, and none goes on before the last one has begun its snapshot. So a write is never in
//! the backup without those that were acknowledged before it began. The primaries have to agree on the owners of all slots
//! before and after that: a slot's keys are those of its owner, and of a node that imports it key by key. Otherwise the
//! attempt is given up, and repeated.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, Bytes};
use futures_util::StreamExt;
use futures_util::future::{Either, join_all, select, try_join_all};
use futures_util::stream::FuturesUnordered;
use squall_clock::Nanos;
use squall_net::Host;
use squall_node::check::dataset_ids_in;

use super::view::View;
use super::{Dialer, Info, Link, Socket};
use crate::catalog::Catalog;
use crate::copy::{Copier, PIECE_BYTES};
use crate::error::{BackupError, Result};
use crate::index::{Backup, Shard};
use crate::make::{Made, publish};
use crate::origin::{HEADER_BYTES, Origin};
use crate::pace::Pace;
use crate::target::Target;

/// Writes go on by themselves after this time, even if this process is killed.
const PAUSE: Nanos = Nanos::from_secs(1);
/// An attempt ends earlier than that, since the clocks of the nodes may run faster.
const ATTEMPT_MAX: Nanos = Nanos::from_millis(900);
/// The wait after an attempt doubles up to the longest, so that writes are paused for a small part of the time.
const FIRST_WAIT: Nanos = Nanos::from_millis(50);
const LONGEST_WAIT: Nanos = Nanos::from_secs(10);
const ATTEMPTS_MAX: usize = 20;

struct Node<S> {
    control: Link<S>,
    snapshot: Link<S>,
    info: Info,
}

/// A snapshot that has begun.
struct Download<S> {
    link: Link<S>,
    shard: Shard,
    /// Unknown until the node has written it.
    left_bytes: Option<usize>,
}

/// Why an attempt has failed that another one may not.
type Obstacle = String;

pub async fn back_up_cluster<H: Host, T: Target, D: Dialer>(
    dialer: &D,
    target: &T,
    is_new_dataset: bool,
    pace: &mut Pace<'_, H>,
) -> Result<Made> {
    let host = pace.host();
    let previous = Catalog::read(target).await?.newest(target).await;
    let mut copier = Copier::new(target, pace).await?;
    let downloads = begin(host, dialer).await?;
    let made = previous.as_ref().map_or(0, |previous| previous.made + 1).max(host.now().unix_seconds());
    let mut origin = Origin { shards: downloads.len(), ..Origin::default() };
    let mut shards = Vec::new();
    let mut running: FuturesUnordered<_> = downloads.into_iter().map(Download::next_piece).collect();
    while let Some(next) = running.next().await {
        let (mut download, piece) = next?;
        if download.shard.pieces.is_empty() {
            origin.dataset_ids.extend(dataset_ids_in(&piece[..piece.len().min(HEADER_BYTES)]));
            copier.expect(piece.len() + download.left_bytes.unwrap_or(0));
        }
        download.shard.pieces.push(copier.put_received(piece).await?);
        match download.left_bytes {
            Some(0) => shards.push(download.shard),
            _ => running.push(download.next_piece()),
        }
    }
    origin.dataset_ids.sort();
    shards.sort_by(|one, other| one.slots.cmp(&other.slots));
    origin.check_target(target, previous.as_ref(), is_new_dataset)?;
    let backup = Backup::of_cluster(made, shards, origin);
    Ok(Made {
        name: publish(target, &backup).await?,
        bytes: backup.bytes(),
        written_bytes: copier.written_bytes,
        spans: Vec::new(),
        has_log: false,
        begins: None,
        gap: None,
    })
}

async fn begin<H: Host, D: Dialer>(host: &H, dialer: &D) -> Result<Vec<Download<D::Socket>>> {
    let (mut wait, mut attempts) = (FIRST_WAIT, 0);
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

async fn attempt<H: Host, D: Dialer>(
    host: &H,
    dialer: &D,
) -> Result<std::result::Result<Vec<Download<D::Socket>>, Obstacle>> {
    let mut nodes = connect(dialer).await?;
    if let Some(obstacle) = nodes.values().find_map(Node::obstacle) {
        return Ok(Err(obstacle));
    }
    let end = host.now().mono + ATTEMPT_MAX;
    let views = match select(Box::pin(pause_and_begin(&mut nodes)), Box::pin(host.sleep_until(end))).await {
        Either::Left((views, _)) if host.now().mono < end => views,
        _ => Ok(Err("a primary has not begun its snapshot in time".to_owned())),
    };
    // A node that does not get this goes on by itself. Replies to earlier requests may still be under way.
    join_all(nodes.values_mut().map(|node| node.control.ask(&["CLIENT", "UNPAUSE"]))).await;
    let views = match views? {
        Ok(views) => views,
        Err(obstacle) => return Ok(Err(obstacle)),
    };
    let download = |((id, node), view): ((String, Node<_>), &View)| {
        // A target may have forgotten that it imports a slot, and still have its keys.
        let sent = views.iter().flat_map(|view| &view.targets).filter(|(_, target)| *target == id);
        let importing: BTreeSet<u16> = sent.map(|(slot, _)| slot).chain(&view.importing).copied().collect();
        let shard = Shard {
            slots: view.primaries[&id].slots.clone(),
            importing: importing.into_iter().collect(),
            databases: node.info.databases(),
            whole_databases: node.info.whole_databases(),
            pieces: Vec::new(),
        };
        Download { link: node.snapshot, shard, left_bytes: None }
    };
    Ok(Ok(nodes.into_iter().zip(&views).map(download).collect()))
}

/// The owners of slots and the nodes to which they move keys, by id.
async fn connect<D: Dialer>(dialer: &D) -> Result<BTreeMap<String, Node<D::Socket>>> {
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
        let (mut control, mut snapshot) =
            (Link::open(dialer, address).await?, Link::open(dialer, address).await?);
        snapshot.ask(&["REPLCONF", "rdb-only", "1"]).await?;
        let (info, targets) = (control.info().await?, View::of(&mut control).await?.targets);
        Ok::<_, BackupError>((id.clone(), Node { control, snapshot, info }, targets))
    };
    let (mut nodes, mut targets) = (BTreeMap::new(), Vec::new());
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

impl<S> Node<S> {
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

/// Returns what each node sees.
async fn pause_and_begin<S: Socket>(
    nodes: &mut BTreeMap<String, Node<S>>,
) -> Result<std::result::Result<Vec<View>, Obstacle>> {
    let pause = ["CLIENT", "PAUSE", &PAUSE.as_millis().to_string(), "WRITE"];
    try_join_all(nodes.values_mut().map(|node| node.control.ask(&pause))).await?;
    let before = try_join_all(nodes.values_mut().map(|node| View::of(&mut node.control))).await?;
    let is_stable = |views: &[View], nodes: &BTreeMap<String, Node<S>>| {
        let is_right = |((id, view), before): ((&String, &View), &View)| {
            view.myself == *id
                && view.primaries.contains_key(id)
                && view.importing == before.importing
                && view
                    .targets
                    .iter()
                    .all(|(_, id)| nodes.contains_key(id) || !view.primaries.contains_key(id))
        };
        before[0].unassigned_slots() == 0
            && before[0].owners().all(|(id, _)| nodes.contains_key(id))
            && views.iter().all(|view| view.has_the_owners_of(&before[0]))
            && nodes.keys().zip(views).zip(&before).all(is_right)
    };
    let unstable = || Ok(Err("the primaries do not agree on the owners of slots".to_owned()));
    if !is_stable(&before, nodes) {
        return unstable();
    }
    try_join_all(nodes.values_mut().map(|node| begin_snapshot(&mut node.snapshot))).await?;
    let after = try_join_all(nodes.values_mut().map(|node| View::of(&mut node.control))).await?;
    if is_stable(&after, nodes) { Ok(Ok(after)) } else { unstable() }
}

/// Asks as a replica that needs the length first. Unlike the others, such a one waits for no further replicas.
async fn begin_snapshot<S: Socket>(link: &mut Link<S>) -> Result<()> {
    link.send(&["PSYNC", "?", "-1"]).await?;
    let line = next_line(link).await?;
    if line.starts_with("+FULLRESYNC") { Ok(()) } else { Err(link.failed(&format!("PSYNC: {line}"))) }
}

/// The next line that is not empty.
async fn next_line<S: Socket>(link: &mut Link<S>) -> Result<String> {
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

impl<S: Socket> Download<S> {
    async fn next_piece(mut self) -> Result<(Download<S>, Bytes)> {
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
