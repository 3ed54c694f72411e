//! The task that joins a world to real sockets. It blocks the world's thread while it waits, and so sets the world's pace.
//!
//! A plugin whose process only waits sends the line `{"micros": N}` to the port of the clock, with the time until its next
//! timer. The world then runs ahead by that time, or until it has something for the process. The answer has the same form,
//! and says how much was skipped.

use std::future::poll_fn;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Deserialize;
use squall_clock::{Mono, Nanos};
use squall_net::Address;
use squall_sim::SimHost;

use super::clock::Clock;
use super::link::{Link, is_transient};

/// The world's timers fire at most this late.
const TICK: Timespec = Timespec { tv_sec: 0, tv_nsec: 4_000_000 };
/// The session answers within this simulated time, unless a request blocks or is held. That is not waited for in real time.
const ANSWER_TIME: Nanos = Nanos::from_micros(500);
/// One offer skips at most this much, since no real socket is looked at meanwhile.
const SKIP_MAX: Nanos = Nanos::from_secs(1);
/// Any valid offer is shorter.
const LINE_BYTES_MAX: u64 = 100;

/// Where the connections to a real port lead.
pub(super) enum Destination {
    World(Address),
    Clock,
}

pub(super) struct Bridge {
    host: SimHost,
    clock: Rc<Clock>,
    listeners: Vec<(TcpListener, Destination)>,
    links: Vec<Link>,
    /// The latest connection to the port of the clock, and its incomplete line. Only one test runs at a time.
    clock_client: Option<BufReader<TcpStream>>,
    line: Vec<u8>,
    /// Something has passed over a link since the plugin last offered to skip time.
    has_had_traffic: bool,
}

#[derive(Deserialize)]
struct Offer {
    micros: u64,
}

impl Bridge {
    pub(super) fn new(host: &SimHost, clock: &Rc<Clock>) -> Bridge {
        Bridge {
            host: host.clone(),
            clock: Rc::clone(clock),
            listeners: Vec::new(),
            links: Vec::new(),
            clock_client: None,
            line: Vec::new(),
            has_had_traffic: false,
        }
    }

    /// Returns the real port, which the system chooses.
    pub(super) fn listen(&mut self, destination: Destination) -> io::Result<u16> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        self.listeners.push((listener, destination));
        Ok(port)
    }

    pub(super) async fn run(mut self) {
        let world = self.host.world().clone();
        loop {
            // While the session hurries, it expects nothing from the process, so the sockets are read without
            // waiting.
            let has_events = world.now() < self.clock.hurries_until.get() || self.wait();
            // The world catches up first, so that a request finds a key expired if its sender has slept for that long.
            let due = self.clock.due();
            while self.advance(due).await {}
            if has_events {
                self.accept().await;
                if self.links.iter_mut().fold(false, |has_news, link| link.read_from_process() | has_news) {
                    self.has_had_traffic = true;
                    self.advance(world.now() + ANSWER_TIME).await;
                }
                self.answer_offer().await;
            }
            self.skip(self.clock.hurries_until.get()).await;
        }
    }

    /// Returns whether a real socket needs attention.
    fn wait(&self) -> bool {
        let mut sockets: Vec<PollFd<'_>> = self.links.iter().filter_map(Link::interest).collect();
        sockets.extend(self.listeners.iter().map(|(listener, _)| PollFd::new(listener, PollFlags::IN)));
        sockets.extend(self.clock_client.iter().map(|client| PollFd::new(client.get_ref(), PollFlags::IN)));
        poll(&mut sockets, Some(&TICK)) != Ok(0)
    }

    async fn accept(&mut self) {
        for (listener, destination) in &self.listeners {
            while let Ok((real, _)) = listener.accept() {
                // A connection that cannot be served is closed, and its client reports that.
                if real.set_nonblocking(true).and_then(|()| real.set_nodelay(true)).is_err() {
                    continue;
                }
                match destination {
                    Destination::World(address) => {
                        let simulated = self.host.connect_unlimited(address).await;
                        self.links.extend(simulated.map(|simulated| Link::new(real, simulated)));
                    }
                    Destination::Clock => {
                        self.clock_client = Some(BufReader::new(real));
                        self.line.clear();
                    }
                }
            }
        }
    }

    /// Lets the world run until the deadline, or until it has something for a process. Returns whether it has.
    async fn run_world(&mut self, deadline: Mono) -> bool {
        let world = self.host.world();
        let mut timer = pin!(world.sleep_until(deadline));
        let has_news = poll_fn(|context| {
            let has_news =
                self.links.iter_mut().fold(false, |any, link| link.exchange_with_world(context) | any);
            if has_news || world.now() >= deadline {
                return Poll::Ready(has_news);
            }
            timer.as_mut().poll(context).map(|()| false)
        })
        .await;
        self.has_had_traffic |= has_news;
        has_news
    }

    /// The date comes first, since a process that gets an answer of the session may look at the clock at once.
    fn deliver(&mut self) {
        self.clock.publish();
        self.links.retain_mut(Link::write_to_process);
    }

    /// Like `run_world`, and passes on what the world has sent.
    async fn advance(&mut self, deadline: Mono) -> bool {
        let has_news = self.run_world(deadline).await;
        self.deliver();
        has_news
    }

    /// Like `advance`, but the time passes in addition to real time. Returns how much that was.
    async fn skip(&mut self, deadline: Mono) -> Nanos {
        let before = self.host.world().now();
        self.run_world(deadline).await;
        let skipped = self.host.world().now().since(before);
        self.clock.note_skipped(skipped);
        self.deliver();
        skipped
    }

    async fn answer_offer(&mut self) {
        let Some(client) = &mut self.clock_client else { return };
        let room = LINE_BYTES_MAX.saturating_sub(self.line.len() as u64);
        if client.take(room).read_until(b'\n', &mut self.line).is_err_and(|error| is_transient(&error)) {
            return;
        }
        let Ok(Offer { micros }) = serde_json::from_slice(&std::mem::take(&mut self.line)) else {
            self.clock_client = None;
            return;
        };
        // The offer may have crossed a reply that wakes the process. Skipping would then fire a timeout that is not due.
        let micros =
            if std::mem::take(&mut self.has_had_traffic) { 0 } else { micros.min(SKIP_MAX.as_micros()) };
        let skipped = self.skip(self.host.world().now() + Nanos::from_micros(micros)).await;
        let answer = format!("{{\"micros\":{}}}\n", skipped.as_micros());
        self.clock_client.take_if(|client| client.get_mut().write_all(answer.as_bytes()).is_err());
    }
}
