//! An engine whose thread has an arena of its own, so that the allocator's figures are those of one test.

use squall_commands::{ClientId, Dispatched};
use squall_store::{Defrag, SizeClasses};
use tikv_jemalloc_ctl::{epoch, raw, thread};

use crate::world::World;

/// What a pass of defragmentation cannot fill: the last slab of each size class.
const LAST_SLABS_BYTES: usize = 512 * 1024;

pub struct Measured {
    pub world: World,
    pub client: ClientId,
    arena: u32,
    /// What the allocator and the engine said when the measurement began.
    allocated_before: usize,
    counted_before: usize,
}

impl Measured {
    pub fn start() -> Measured {
        // SAFETY: the number of an arena is an `unsigned`, and the thread of a test is not ending.
        let arena = unsafe {
            let arena: u32 = raw::read(b"arenas.create\0").expect("an arena");
            raw::write(b"thread.arena\0", arena).expect("the arena exists");
            thread::tcache_enabled::write(false).expect("a setting of jemalloc");
            arena
        };
        let mut world = World::start();
        let client = world.connect();
        let mut measured = Measured { world, client, arena, allocated_before: 0, counted_before: 0 };
        measured.begin_measurement();
        measured
    }

    /// Leaves out what is allocated so far.
    pub fn begin_measurement(&mut self) {
        (self.allocated_before, self.counted_before) = (self.allocated(), self.world.engine.counted_bytes());
    }

    /// The reply to a request as redis-cli takes it.
    pub fn ask(&mut self, line: &str) -> String {
        let reply = self.world.ask(self.client, line);
        self.world.engine.data.propagation.take();
        reply
    }

    /// Sends requests that have to succeed.
    pub fn run(&mut self, lines: impl IntoIterator<Item = String>) {
        for line in lines {
            let reply = self.ask(&line);
            assert!(!reply.starts_with('-'), "{line:.200}: {reply}");
        }
    }

    /// The reply, and the most bytes that the request held at one time, to within 100 kB.
    pub fn reply_and_peak(&mut self, words: &[&[u8]]) -> (String, usize) {
        let held = self.allocated();
        let before = allocated_by_thread();
        let (dispatched, mut reply) = self.world.send_words(self.client, words);
        assert_eq!(dispatched, Dispatched::Done);
        while self.world.engine.tasks.next_timeout().is_some() {
            self.world.engine.run_task_slice();
        }
        reply += &self.world.received(self.client);
        let peak = number("thread.peak.read");
        // The peak is that of the thread's whole life, so the request's own allocations bound it, too.
        (reply, peak.saturating_sub(held).min(allocated_by_thread() - before))
    }

    /// The engine counts what was allocated since the measurement began, within 5 %.
    #[track_caller]
    pub fn assert_counted(&mut self, what: &str) {
        let allocated = self.allocated() as f64 - self.allocated_before as f64;
        let counted = self.world.engine.counted_bytes() as f64 - self.counted_before as f64;
        assert!(allocated > 200_000.0, "{what}: {allocated} bytes are too few to tell");
        assert!(
            (counted / allocated - 1.0).abs() <= 0.05,
            "{what}: {counted} counted, {allocated} allocated"
        );
    }

    /// The pages in use are far more than the data. One pass in small slices frees them, and changes nothing else.
    #[track_caller]
    pub fn assert_comes_back(&mut self, what: &str) {
        let fitting = self.allocated() * 11 / 10 + LAST_SLABS_BYTES;
        assert!(self.active() > fitting, "{what}: {} bytes of pages are not fragmented", self.active());
        let before = (self.ask("DEBUG DIGEST"), self.world.engine.counted_bytes());
        let mut defrag = Defrag::of(SizeClasses::ALL);
        loop {
            let before = self.world.engine.stats.defrag.hits;
            defrag.grant(100);
            let is_done = self.world.engine.defragment(&mut defrag);
            let moved = self.world.engine.stats.defrag.hits - before;
            assert!(moved <= 2_000, "{what}: one slice moved {moved}");
            if is_done {
                break;
            }
        }
        assert_eq!((self.ask("DEBUG DIGEST"), self.world.engine.counted_bytes()), before, "{what}");
        assert!(
            self.active() <= fitting,
            "{what}: {} in pages, {} allocated",
            self.active(),
            self.allocated()
        );
    }

    fn allocated(&self) -> usize {
        self.figure("small.allocated") + self.figure("large.allocated")
    }

    fn active(&self) -> usize {
        self.figure("pactive") * number("arenas.page")
    }

    fn figure(&self, name: &str) -> usize {
        epoch::advance().expect("statistics are on");
        number(&format!("stats.arenas.{}.{name}", self.arena))
    }
}

/// All bytes that this thread has ever allocated.
pub fn allocated_by_thread() -> usize {
    number("thread.allocated")
}

fn number(name: &str) -> usize {
    // SAFETY: the callers name only numbers of 64 bits.
    let number: u64 = unsafe { raw::read(format!("{name}\0").as_bytes()) }.expect("a figure of jemalloc");
    number as usize
}
