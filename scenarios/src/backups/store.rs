//! A simulated object store. A request takes effect at some time between its sending and its answer, also if its sender is
//! dead by then. The store can be slow, fail requests, and damage what it holds.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;

use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use squall_backup::{Listing, Target};
use squall_clock::{Mono, Nanos};
use squall_scenario_format::backups::StoreRequest;
use squall_sim::World;
use squall_sim::random::{below, chance, seeded_rng};

/// The longest way of a request, or of its answer, to a healthy store.
const HEALTHY_LATENCY: Nanos = Nanos::from_millis(4);
/// A request that `stalls_at` names is so late. So, at most, is one that takes effect after its sender has given up.
const STALL: Nanos = Nanos::from_secs(2);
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

pub(super) type Objects = BTreeMap<String, Bytes>;

#[derive(Clone)]
pub(super) struct ObjectStore {
    world: World,
    state: Rc<RefCell<State>>,
}

struct State {
    objects: Objects,
    random: ChaCha8Rng,
    /// Each fault holds until its time.
    slow: (Mono, Nanos),
    failing: (Mono, f64),
    has_rotted: bool,
    has_foreign_objects: bool,
}

/// The way of one process to the store.
pub(super) struct StoreClient {
    store: ObjectStore,
    killed_at: Option<StoreRequest>,
    stalls_at: Cell<Option<StoreRequest>>,
    pub(super) is_killed: Cell<bool>,
}

/// The objects of one moment. It answers at once, and forgets what is written to it.
#[derive(Clone)]
pub(super) struct FrozenStore {
    pub(super) objects: Rc<Objects>,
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
            objects: Objects::new(),
            random: seeded_rng(world.seed(), "object store", 0),
            slow: (Mono(0), Nanos::ZERO),
            failing: (Mono(0), 0.0),
            has_rotted: false,
            has_foreign_objects: false,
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
        }
    }

    pub(super) fn freeze(&self) -> FrozenStore {
        let state = self.state.borrow();
        FrozenStore { objects: Rc::new(state.objects.clone()), has_rotted: state.has_rotted }
    }

    pub(super) fn slow_down(&self, latency: Nanos, lasting: Nanos) {
        self.state.borrow_mut().slow = (self.world.now() + lasting, latency);
    }

    pub(super) fn fail(&self, share: f64, lasting: Nanos) {
        self.state.borrow_mut().failing = (self.world.now() + lasting, share);
    }

    pub(super) fn heal(&self) {
        self.slow_down(Nanos::ZERO, Nanos::ZERO);
        self.fail(0.0, Nanos::ZERO);
    }

    pub(super) fn rot(&self) {
        let State { objects, random, has_rotted, .. } = &mut *self.state.borrow_mut();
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
        state.objects.extend(FOREIGN_NAMES.map(|name| (name.to_owned(), Bytes::from(name))));
    }

    /// The first foreign object that was changed or removed.
    pub(super) fn harmed_foreign_object(&self) -> Option<&'static str> {
        let state = self.state.borrow();
        let is_harmed = |name: &&str| state.objects.get(*name).is_none_or(|content| content != name);
        FOREIGN_NAMES.into_iter().filter(|_| state.has_foreign_objects).find(is_harmed)
    }

    fn draw_fate(&self) -> Fate {
        let now = self.world.now();
        let State { random, slow, failing, .. } = &mut *self.state.borrow_mut();
        let latency = if now < slow.0 { Nanos(slow.1.0 / 2) } else { HEALTHY_LATENCY };
        let arrival = Nanos(1 + below(random, latency.0.max(1)));
        let answer = arrival + Nanos(1 + below(random, latency.0.max(1)));
        let fails = now < failing.0 && chance(random, failing.1);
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

impl StoreClient {
    async fn request<R: 'static>(
        &self,
        kind: Option<StoreRequest>,
        apply: impl FnOnce(&mut Objects) -> io::Result<R> + 'static,
    ) -> io::Result<R> {
        let world = &self.store.world;
        let Fate { effect, answer, fails } = self.store.draw_fate();
        let mut sent = world.now();
        if kind.is_some() && kind == self.stalls_at.get() {
            self.stalls_at.set(None);
            sent = sent + STALL;
        }
        let outcome = Rc::new(Cell::new(None));
        if let Some(effect) = effect {
            let state = Rc::clone(&self.store.state);
            let outcome = Rc::clone(&outcome);
            world.schedule(sent + effect, move |_| outcome.set(Some(apply(&mut state.borrow_mut().objects))));
        }
        if kind.is_some() && kind == self.killed_at {
            self.is_killed.set(true);
            return std::future::pending().await;
        }
        world.sleep_until(sent + answer).await;
        outcome.take().filter(|_| !fails).unwrap_or_else(|| Err(io::Error::other("503 Service Unavailable")))
    }

    fn trace(&self, verb: &str, name: &str) {
        self.store.world.trace("store", format_args!("is sent {verb} {name}"));
    }
}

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
        self.request(kind, move |objects| {
            objects.insert(name, data);
            Ok(())
        })
        .await
    }

    async fn get(&self, name: &str, bytes_max: u64) -> io::Result<Bytes> {
        let kind = name.starts_with("pieces/").then_some(StoreRequest::PieceRead);
        let name = name.to_owned();
        self.request(kind, move |objects| get(objects, &name, bytes_max)).await
    }

    async fn list(&self, folder: &str, is_wanted: fn(&str) -> bool) -> io::Result<Listing> {
        let folder = folder.to_owned();
        self.request(None, move |objects| Ok(list(objects, &folder, is_wanted))).await
    }

    async fn remove(&self, name: &str) -> io::Result<()> {
        self.trace("DELETE", name);
        let kind = match name.split_once('/') {
            Some(("pieces", _)) => Some(StoreRequest::PieceRemoval),
            Some(("backups", _)) => Some(StoreRequest::IndexRemoval),
            _ => None,
        };
        let name = name.to_owned();
        self.request(kind, move |objects| {
            objects.remove(&name);
            Ok(())
        })
        .await
    }
}

impl FrozenStore {
    /// The names of the backups.
    pub(super) fn indexes(&self) -> impl Iterator<Item = &str> {
        self.objects.keys().filter(|name| !is_foreign(name)).filter_map(|name| name.strip_prefix("backups/"))
    }

    pub(super) fn has(&self, backup: &str) -> bool {
        self.indexes().any(|name| name == backup)
    }
}

impl Target for FrozenStore {
    fn name(&self) -> &str {
        "the store"
    }

    async fn put(&self, _: &str, _: Bytes) -> io::Result<()> {
        Ok(())
    }

    async fn get(&self, name: &str, bytes_max: u64) -> io::Result<Bytes> {
        get(&self.objects, name, bytes_max)
    }

    async fn list(&self, folder: &str, is_wanted: fn(&str) -> bool) -> io::Result<Listing> {
        Ok(list(&self.objects, folder, is_wanted))
    }

    async fn remove(&self, _: &str) -> io::Result<()> {
        Ok(())
    }
}

fn get(objects: &Objects, name: &str, bytes_max: u64) -> io::Result<Bytes> {
    let content = objects.get(name).ok_or(io::ErrorKind::NotFound)?;
    if content.len() as u64 > bytes_max {
        Err(io::ErrorKind::InvalidData.into())
    } else {
        Ok(content.clone())
    }
}

fn list(objects: &Objects, folder: &str, is_wanted: fn(&str) -> bool) -> Listing {
    let prefix = format!("{folder}/");
    let inside = objects.iter().filter_map(|(name, content)| Some((name.strip_prefix(&prefix)?, content)));
    inside
        .filter(|(name, _)| is_wanted(name))
        .map(|(name, content)| (name.to_owned(), content.len() as u64))
        .collect()
}
