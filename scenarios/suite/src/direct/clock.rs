//! Relates the time of a world to real time.
//!
//! The world's time passes as quickly as real time, except that it skips ahead while the tests only wait. The session also
//! moves the date. The plugins read from a file how far that date is from the real one, so the tests agree with the server.

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::mpsc::{Sender, SyncSender, channel, sync_channel};
use std::time::{SystemTime, UNIX_EPOCH};

use squall_clock::{Mono, Nanos};
use squall_net::Host;
use squall_sim::SimHost;

/// A world stands still while it waits for a job, or while the laptop sleeps. If it made up for all that time, the next
/// test would seem to hang.
const LAG_MAX: Nanos = Nanos::from_secs(1);
const MINUTE_MICROS: u64 = 60_000_000;

/// Tells the real time within a world. On the world's own thread, the simulator answers all calls for the time.
#[derive(Clone)]
pub struct RealTime(Sender<SyncSender<u64>>);

impl RealTime {
    /// It has to be called outside of any world. Its thread ends with the last clone.
    pub fn start() -> RealTime {
        let (sender, questions) = channel::<SyncSender<u64>>();
        std::thread::spawn(move || questions.iter().try_for_each(|answer| answer.send(unix_micros())));
        RealTime(sender)
    }

    fn unix_micros(&self) -> u64 {
        let (sender, answer) = sync_channel(1);
        self.0.send(sender).ok().and_then(|()| answer.recv().ok()).expect("the thread outlives its senders")
    }
}

fn unix_micros() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as u64
}

/// The date at which each run begins. It is near the real one, which files and other servers have. It is a whole minute,
/// so that no short test crosses into the next window of a rate limit.
pub fn current_minute() -> u64 {
    unix_micros() / MINUTE_MICROS * MINUTE_MICROS
}

pub(super) struct Clock {
    host: SimHost,
    real_time: RealTime,
    /// The real date that corresponds to the world's time zero, in microseconds. Skipping time makes it earlier.
    origin: Cell<u64>,
    /// Until this time, the session waits for nothing real.
    pub(super) hurries_until: Cell<Mono>,
    files: RefCell<Vec<File>>,
    published: Cell<i64>,
}

impl Clock {
    pub(super) fn new(host: &SimHost, real_time: RealTime) -> Clock {
        Clock {
            origin: Cell::new(real_time.unix_micros() - micros(host.world().now())),
            host: host.clone(),
            real_time,
            hurries_until: Cell::default(),
            files: RefCell::default(),
            published: Cell::new(0),
        }
    }

    pub(super) fn real_date_micros(&self) -> u64 {
        self.real_time.unix_micros()
    }

    /// The time that the world should have by now. If the world is ahead or far behind, its own time counts from here on.
    pub(super) fn due(&self) -> Mono {
        let real = self.real_date_micros();
        let now = micros(self.host.world().now());
        let due = real.saturating_sub(self.origin.get()).clamp(now, now + LAG_MAX.as_micros());
        self.origin.set(real.saturating_sub(due));
        Mono(Nanos::from_micros(due).0)
    }

    pub(super) fn note_skipped(&self, time: Nanos) {
        self.origin.update(|origin| origin.saturating_sub(time.as_micros()));
    }

    /// The file holds the microseconds that a process has to add to the real date, as eight bytes in little-endian order.
    pub(super) fn publish_in(&self, path: &Path) -> io::Result<()> {
        let file = File::create(path)?;
        file.write_all_at(&self.published.get().to_le_bytes(), 0)?;
        self.files.borrow_mut().push(file);
        Ok(())
    }

    pub(super) fn publish(&self) {
        let real = self.origin.get() + micros(self.host.world().now());
        let offset = self.host.now().unix_us.cast_signed() - real.cast_signed();
        if self.published.replace(offset) != offset {
            for file in self.files.borrow().iter() {
                // The bytes exist already, so this needs no space on the disk.
                let _ = file.write_all_at(&offset.to_le_bytes(), 0);
            }
        }
    }
}

fn micros(time: Mono) -> u64 {
    Nanos(time.0).as_micros()
}
