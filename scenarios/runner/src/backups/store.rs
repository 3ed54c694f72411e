//! A simulated object store. A request takes effect at some time between its sending and its answer, also if its sender is
//! dead by then. The store can be slow, fail requests, and damage what it holds. `bucket` has the rules by which it
//! refuses requests.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::rc::Rc;

use async_trait::async_trait;
use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use squall_backup::{Listing, NameFilter, Target};
use squall_clock::{Mono, Nanos};
use squall_scenario_format::backups::StoreRequest;
use squall_sim::World;
use squall_sim::random::{below, chance, seeded_rng};

use super::bucket::Bucket;

/// The longest time that a request to a healthy store, or its answer, is in transit.
const HEALTHY_LATENCY: Nanos = Nanos::from_millis(4);
/// The delay of the request that `stalls_at` names. It is also the longest time by which a request can take effect
/// after its sender was told that it failed.
const STALL: Nanos = Nanos::from_secs(2);
/// The library of a real store repeats a write that was answered with 503 after this time, for minutes.
const RETRY_PAUSE: Nanos = Nanos::from_secs(1);
/// A slow listing has a page for each of these ranges of names. Each page shows the store at another time.
const PAGES: [Range<&str>; 4] = ["".."4", "4".."8", "8".."c", "c".."~"];
const FOREIGN_NAMES: [&str; 9] = [
    "backups/",
    "backups/2025-11-30-redis.rdb",
    "backups/20251201T000000Z-postgres",
    "backups/zookeeper.tar.part",
    "pieces/readme.txt",
    "pieces/0123456789abcdef",
    "damaged/report",
    "leases/office.pdf",
    "removals/plan",
];

#[derive(Clone)]
pub(super) struct ObjectStore {
    world: World,
    state: Rc<RefCell<State>>,
}

struct State {
    bucket: Bucket,
    random: ChaCha8Rng,
    /// Each fault holds until its time.
    slow: (Mono, Nanos),
    failing: (Mono, f64),
    slow_listings: (Mono, Nanos),
    read_only_until: Mono,
    has_archived: bool,
    has_rotted: bool,
    has_foreign_objects: bool,
    /// For each backup that was removed, the store as it was just before.
    before_removals: BTreeMap<String, FrozenStore>,
}

impl State {
    fn freeze(&self, at: Mono) -> FrozenStore {
        FrozenStore {
            at,
            bucket: Rc::new(self.bucket.clone()),
            archived_before: Mono(0),
            has_archived: self.has_archived,
            has_rotted: self.has_rotted,
        }
    }

    fn remove(&mut self, name: &str, now: Mono) -> io::Result<()> {
        if let Some(backup) = name.strip_prefix("backups/").filter(|_| self.bucket.objects.contains_key(name))
        {
            self.before_removals.insert(backup.to_owned(), self.freeze(now));
        }
        self.bucket.remove(name, now)
    }
}

/// One process's client of the store. It can kill or delay its process at the first request of a given kind.
pub(super) struct StoreClient {
    store: ObjectStore,
    killed_at: Option<StoreRequest>,
    stalls_at: Cell<Option<StoreRequest>>,
    pub(super) is_killed: Cell<bool>,
    pub(super) trouble: Rc<Cell<Trouble>>,
    /// When the last request that is not about a lease is answered or repeated.
    busy_until: Cell<Mono>,
}

/// What the store has done to one process. A failure to write or remove a lease is not recorded, as it excuses nothing.
#[derive(Clone, Copy, Default)]
pub(super) struct Trouble {
    pub(super) has_failed_read: bool,
    pub(super) has_failed_write: bool,
    /// The bytes that were free when the quota last refused a write.
    pub(super) room_at_refusal: Option<u64>,
    /// The longest time in which the process has done nothing but repeat a request about its lease.
    pub(super) lease_wait: Nanos,
    /// The longest time for which the process has repeated another write to a read-only store.
    pub(super) write_wait: Nanos,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    Read,
    Write,
    /// Writes or removes a lease.
    Lease,
}

/// The objects of one moment. It answers at once, and forgets what is written to it. Archived objects can be read,
/// except in the copy that `with_archive_of` makes.
#[derive(Clone)]
pub(super) struct FrozenStore {
    pub(super) at: Mono,
    pub(super) bucket: Rc<Bucket>,
    /// The objects that were archived before this time cannot be read.
    pub(super) archived_before: Mono,
    pub(super) has_archived: bool,
    pub(super) has_rotted: bool,
}

/// When a request takes effect and when it is answered, both from its sending.
struct Fate {
    effect: Option<Nanos>,
    answer: Nanos,
    fails: bool,
}

impl ObjectStore {
    pub(super) fn new(world: &World) -> ObjectStore {
        let state = State {
            bucket: Bucket::default(),
            random: seeded_rng(world.seed(), "object store", 0),
            slow: (Mono(0), Nanos::ZERO),
            failing: (Mono(0), 0.0),
            slow_listings: (Mono(0), Nanos::ZERO),
            read_only_until: Mono(0),
            has_archived: false,
            has_rotted: false,
            has_foreign_objects: false,
            before_removals: BTreeMap::new(),
        };
        ObjectStore { world: world.clone(), state: Rc::new(RefCell::new(state)) }
    }

    pub(super) fn client(
        &self,
        killed_at: Option<StoreRequest>,
        stalls_at: Option<StoreRequest>,
    ) -> StoreClient {
        StoreClient {
            store: self.clone(),
            killed_at,
            stalls_at: Cell::new(stalls_at),
            is_killed: Cell::new(false),
            trouble: Rc::default(),
            busy_until: Cell::new(Mono(0)),
        }
    }

    pub(super) fn freeze(&self) -> FrozenStore {
        self.state.borrow().freeze(self.world.now())
    }

    /// The store at the last moment at which it had a backup that has since been removed.
    pub(super) fn before_removal_of(&self, backup: &str) -> Option<FrozenStore> {
        self.state.borrow().before_removals.get(backup).cloned()
    }

    pub(super) fn slow_down(&self, latency: Nanos, lasting: Nanos) {
        self.state.borrow_mut().slow = (self.world.now() + lasting, latency);
    }

    pub(super) fn fail(&self, share: f64, lasting: Nanos) {
        self.state.borrow_mut().failing = (self.world.now() + lasting, share);
    }

    pub(super) fn slow_down_listings(&self, latency: Nanos, lasting: Nanos) {
        self.state.borrow_mut().slow_listings = (self.world.now() + lasting, latency);
    }

    pub(super) fn lock_objects(&self, lasting: Nanos) {
        self.state.borrow_mut().bucket.write_once_until = self.world.now() + lasting;
    }

    pub(super) fn refuse_writes(&self, lasting: Nanos) {
        self.state.borrow_mut().read_only_until = self.world.now() + lasting;
    }

    pub(super) fn limit_room(&self, room_bytes: u64, lasting: Nanos) {
        let bucket = &mut self.state.borrow_mut().bucket;
        bucket.quota_bytes = bucket.used_bytes().saturating_add(room_bytes);
        bucket.quota_until = self.world.now() + lasting;
    }

    /// Archives the pieces that have at least `min_bytes`.
    pub(super) fn archive(&self, min_bytes: u64, with_oldest_index: bool) {
        let frozen = self.freeze();
        let large = frozen.bucket.objects.iter().filter(|(_, content)| content.len() as u64 >= min_bytes);
        let pieces = large.map(|(name, _)| name.clone()).filter(|name| name.starts_with("pieces/"));
        let oldest = frozen.indexes().min_by_key(|name| sequence_of(name)).filter(|_| with_oldest_index);
        let mut state = self.state.borrow_mut();
        for name in pieces.chain(oldest.map(|name| format!("backups/{name}"))) {
            self.world.annotate("store", format_args!("{name} is archived"));
            state.bucket.archived.entry(name).or_insert(frozen.at);
            state.has_archived = true;
        }
    }

    /// Ends the faults that last for a time. What has rotted or was archived stays so.
    pub(super) fn heal(&self) {
        self.slow_down_listings(Nanos::ZERO, Nanos::ZERO);
        self.lock_objects(Nanos::ZERO);
        self.refuse_writes(Nanos::ZERO);
        self.limit_room(0, Nanos::ZERO);
        self.slow_down(Nanos::ZERO, Nanos::ZERO);
        self.fail(0.0, Nanos::ZERO);
    }

    /// Damages one piece or index: it removes a piece, truncates the object, or flips one of its bits.
    pub(super) fn rot(&self) {
        let State { bucket: Bucket { objects, .. }, random, has_rotted, .. } = &mut *self.state.borrow_mut();
        let is_data = |name: &&String| name.starts_with("pieces/") || name.starts_with("backups/");
        let names: Vec<&String> = objects.keys().filter(is_data).filter(|name| !is_foreign(name)).collect();
        if names.is_empty() {
            return;
        }
        let name = names[below(random, names.len() as u64) as usize].clone();
        let mut content = objects[&name].to_vec();
        let place = below(random, content.len().max(1) as u64) as usize;
        let kind = below(random, 4);
        *has_rotted = true;
        self.world.annotate("store", format_args!("{name} rots"));
        if kind == 0 && name.starts_with("pieces/") {
            objects.remove(&name);
            return;
        }
        match content.get_mut(place) {
            Some(byte) if kind != 1 => *byte ^= 1,
            _ => content.truncate(place),
        }
        objects.insert(name, content.into());
    }

    pub(super) fn add_foreign_objects(&self) {
        let mut state = self.state.borrow_mut();
        state.has_foreign_objects = true;
        state.bucket.objects.extend(FOREIGN_NAMES.map(|name| (name.to_owned(), Bytes::from(name))));
    }

    /// The first foreign object that was changed or removed.
    pub(super) fn harmed_foreign_object(&self) -> Option<&'static str> {
        let state = self.state.borrow();
        let is_harmed = |name: &&str| state.bucket.objects.get(*name).is_none_or(|content| content != name);
        FOREIGN_NAMES.into_iter().filter(|_| state.has_foreign_objects).find(is_harmed)
    }

    fn draw_fate(&self) -> Fate {
        let now = self.world.now();
        let State { random, slow, failing, .. } = &mut *self.state.borrow_mut();
        let latency = if now < slow.0 { Nanos(slow.1.0 / 2) } else { HEALTHY_LATENCY };
        let arrival = Nanos(1 + below(random, latency.0.max(1)));
        let answer = arrival + Nanos(1 + below(random, latency.0.max(1)));
        let fails = now < failing.0 && chance(random, failing.1);
        // An error does not mean that nothing has happened. A quarter of the failed requests take effect on
        // arrival, and another quarter only after their sender has got the error.
        let effect = match below(random, 4) {
            _ if !fails => Some(arrival),
            0 => Some(arrival),
            1 => Some(answer + Nanos(below(random, STALL.0))),
            _ => None,
        };
        Fate { effect, answer, fails }
    }
}

pub(super) fn is_foreign(name: &str) -> bool {
    FOREIGN_NAMES.contains(&name)
}

/// The sequence number in the name of a backup.
pub(super) fn sequence_of(backup: &str) -> Option<u64> {
    backup.split('-').nth(1)?.parse().ok()
}

impl Access {
    fn to_change(name: &str) -> Access {
        if name.starts_with("leases/") { Access::Lease } else { Access::Write }
    }
}

impl StoreClient {
    async fn request<R: 'static>(
        &self,
        access: Access,
        kind: Option<StoreRequest>,
        apply: impl FnOnce(&mut State, Mono) -> io::Result<R> + 'static,
    ) -> io::Result<R> {
        let world = &self.store.world;
        if access != Access::Read {
            self.repeat_while_read_only(access).await;
        }
        let Fate { effect, answer, fails } = self.store.draw_fate();
        let mut sent = world.now();
        if kind.is_some() && kind == self.stalls_at.get() {
            self.stalls_at.set(None);
            sent = sent + STALL;
        }
        if access != Access::Lease {
            self.busy_until.update(|until| until.max(sent + answer));
        }
        self.trouble.update(|trouble| Trouble {
            has_failed_read: trouble.has_failed_read || fails && access == Access::Read,
            has_failed_write: trouble.has_failed_write || fails && access == Access::Write,
            ..trouble
        });
        let outcome = Rc::new(Cell::new(None));
        if let Some(effect) = effect {
            let state = Rc::clone(&self.store.state);
            let outcome = Rc::clone(&outcome);
            world.schedule(sent + effect, move |world| {
                outcome.set(Some(apply(&mut state.borrow_mut(), world.now())))
            });
        }
        if kind.is_some() && kind == self.killed_at {
            self.is_killed.set(true);
            return std::future::pending().await;
        }
        world.sleep_until(sent + answer).await;
        outcome.take().filter(|_| !fails).unwrap_or_else(|| Err(io::Error::other("503 Service Unavailable")))
    }

    async fn repeat_while_read_only(&self, access: Access) {
        let world = &self.store.world;
        let began = world.now();
        while world.now() < self.store.state.borrow().read_only_until {
            if access == Access::Write {
                self.busy_until.update(|until| until.max(world.now() + RETRY_PAUSE));
            }
            world.sleep(RETRY_PAUSE).await;
            if access == Access::Write {
                let waited = world.now().since(began);
                self.trouble
                    .update(|trouble| Trouble { write_wait: trouble.write_wait.max(waited), ..trouble });
            } else {
                let idle = world.now().since(self.busy_until.get().clamp(began, world.now()));
                self.trouble
                    .update(|trouble| Trouble { lease_wait: trouble.lease_wait.max(idle), ..trouble });
            }
        }
    }

    /// The time that a page of a listing of pieces takes. None while listings are not slow.
    fn page_latency(&self) -> Option<Nanos> {
        let (until, latency) = self.store.state.borrow().slow_listings;
        (self.store.world.now() < until).then_some(Nanos(latency.0 / PAGES.len() as u64))
    }

    fn trace(&self, verb: &str, name: &str) {
        self.store.world.trace("store", format_args!("is sent {verb} {name}"));
    }
}

#[async_trait(?Send)]
impl Target for StoreClient {
    fn name(&self) -> &str {
        "the store"
    }

    async fn put(&self, name: &str, data: Bytes) -> io::Result<()> {
        self.trace("PUT", name);
        let kind = match name.split_once('/') {
            Some(("pieces", _)) => Some(StoreRequest::Piece),
            Some(("backups", _)) => Some(StoreRequest::Index),
            Some(("removals", _)) => Some(StoreRequest::Announcement),
            _ => None,
        };
        let name = name.to_owned();
        let access = Access::to_change(&name);
        let trouble = Rc::clone(&self.trouble);
        self.request(access, kind, move |state, now| {
            let room_at_refusal = state.bucket.free_bytes(now).filter(|free| *free < data.len() as u64);
            if room_at_refusal.is_some() && access == Access::Write {
                trouble.update(|trouble| Trouble { room_at_refusal, ..trouble });
            }
            state.bucket.put(name, data, now)
        })
        .await
    }

    async fn get(&self, name: &str, bytes_max: u64) -> io::Result<Bytes> {
        let kind = name.starts_with("pieces/").then_some(StoreRequest::PieceRead);
        let name = name.to_owned();
        self.request(Access::Read, kind, move |state, now| state.bucket.get(&name, bytes_max, now)).await
    }

    async fn probe(&self, name: &str) -> io::Result<()> {
        self.get(name, u64::MAX).await.map(drop)
    }

    async fn list(&self, folder: &str, is_wanted: NameFilter) -> io::Result<Listing> {
        let list_all = || {
            let folder = folder.to_owned();
            self.request(Access::Read, None, move |state, _| Ok(state.bucket.list(&folder, is_wanted)))
        };
        // Only the pieces are so many that their listing has several pages.
        if folder != "pieces" || self.page_latency().is_none() {
            return list_all().await;
        }
        let mut listing = Listing::new();
        for page in PAGES {
            self.store.world.sleep(self.page_latency().unwrap_or(Nanos::ZERO)).await;
            listing.extend(list_all().await?.into_iter().filter(|(name, _)| page.contains(&name.as_str())));
        }
        Ok(listing)
    }

    async fn remove(&self, name: &str) -> io::Result<()> {
        self.trace("DELETE", name);
        let kind = match name.split_once('/') {
            Some(("pieces", _)) => Some(StoreRequest::PieceRemoval),
            Some(("backups", _)) => Some(StoreRequest::IndexRemoval),
            _ => None,
        };
        let name = name.to_owned();
        self.request(Access::to_change(&name), kind, move |state, now| state.remove(&name, now)).await
    }
}

impl FrozenStore {
    /// The same store, in which the objects that were archived before this time cannot be read.
    pub(super) fn with_archive_of(&self, time: Mono) -> FrozenStore {
        FrozenStore { archived_before: time, ..self.clone() }
    }

    /// The names of the backups.
    pub(super) fn indexes(&self) -> impl Iterator<Item = &str> {
        self.bucket
            .objects
            .keys()
            .filter(|name| !is_foreign(name))
            .filter_map(|name| name.strip_prefix("backups/"))
    }

    pub(super) fn has(&self, backup: &str) -> bool {
        self.indexes().any(|name| name == backup)
    }
}

#[async_trait(?Send)]
impl Target for FrozenStore {
    fn name(&self) -> &str {
        "the store"
    }

    async fn put(&self, _: &str, _: Bytes) -> io::Result<()> {
        Ok(())
    }

    async fn get(&self, name: &str, bytes_max: u64) -> io::Result<Bytes> {
        self.bucket.get(name, bytes_max, self.archived_before)
    }

    async fn probe(&self, name: &str) -> io::Result<()> {
        self.get(name, u64::MAX).await.map(drop)
    }

    async fn list(&self, folder: &str, is_wanted: NameFilter) -> io::Result<Listing> {
        Ok(self.bucket.list(folder, is_wanted))
    }

    async fn remove(&self, _: &str) -> io::Result<()> {
        Ok(())
    }
}
