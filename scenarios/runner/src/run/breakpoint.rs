//! Stops a run for good, and shows its machines in a real folder: their files, and a Unix socket for each server.
//!
//! The world is frozen. Its monotonic clock moves only by the microseconds that a request takes on a machine's loopback.

#![allow(clippy::disallowed_methods, reason = "the user's tools need real files and sockets")]

use std::future::poll_fn;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::symlink;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Component, Path, PathBuf};
use std::pin::{Pin, pin};
use std::sync::mpsc::{Receiver, Sender, TryRecvError};
use std::task::{Context, Poll, Waker};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::Scenario;
use squall_sim::{MachineId, MachineStatus, SimStream, Testbed, World};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::guests::Guests;

const STEP: Nanos = Nanos::from_micros(20);
/// A request without a reply after so many steps waits for something that cannot happen any more.
const STEPS_FOR_A_REPLY: u32 = 1_000;
/// A server may send a long reply in parts.
const STEPS_FOR_THE_REST: u32 = 20;
const IDLE_WAIT: Timespec = Timespec { tv_sec: 0, tv_nsec: 5_000_000 };
const CHUNK_BYTES: usize = 64 << 10;
const NO_REPLY: &[u8] = b"-ERR the run is stopped, and this would wait for time or for another machine\r\n";

pub struct Breakpoint {
    pub(crate) at: Mono,
    pub(crate) folder: PathBuf,
    /// Gets the machines once the folder is filled.
    pub(crate) reached: Sender<io::Result<Vec<StoppedMachine>>>,
    /// The run ends when the sender is dropped.
    pub(crate) visit: Receiver<()>,
}

/// A node, sentinel or program at a breakpoint.
pub struct StoppedMachine {
    pub name: String,
    pub status: MachineStatus,
    /// Its names in the folder.
    pub entries: Vec<String>,
}

/// Copies between a tool of the user's and a server.
struct Bridge {
    tool: UnixStream,
    server: SimStream,
    requests: Vec<u8>,
    replies: Vec<u8>,
    /// The next line answers the testbed's own AUTH.
    is_logging_in: bool,
    awaits_reply: bool,
    idle_steps: u32,
}

impl Breakpoint {
    pub(crate) async fn interrupt(
        self,
        run: impl Future,
        world: &World,
        scenario: &Scenario,
        guests: Option<&Guests>,
    ) {
        let (mut run, mut due) = (pin!(run), pin!(world.sleep_until(self.at)));
        let is_reached = poll_fn(|context| match due.as_mut().poll(context) {
            Poll::Ready(()) => Poll::Ready(true),
            Poll::Pending => run.as_mut().poll(context).map(|_| false),
        });
        if !is_reached.await {
            return;
        }
        let mut listeners = Vec::new();
        let machines = self.fill_folder(world, scenario, guests, &mut listeners);
        world.freeze();
        let _ = self.reached.send(machines);
        self.serve(world, &listeners).await;
    }

    fn fill_folder(
        &self,
        world: &World,
        scenario: &Scenario,
        guests: Option<&Guests>,
        listeners: &mut Vec<(UnixListener, MachineId)>,
    ) -> io::Result<Vec<StoppedMachine>> {
        let servers = scenario.server_names().into_iter();
        let programs = scenario.program_machines().map(|(name, _)| (name, false));
        let mut machines = Vec::new();
        for (name, is_server) in servers.map(|name| (name, true)).chain(programs) {
            let id = world.machine_by_name(&name).expect("the machines have been added");
            let mut entries = Vec::new();
            let mut entry = |suffix: &str| {
                let entry = entry_name(&name) + suffix;
                entries.push(entry.clone());
                self.folder.join(entry.trim_end_matches('/'))
            };
            if let Some(files) = guests.and_then(|guests| guests.files(id)) {
                symlink(files.folder, entry("/"))?;
                symlink(files.root, entry(".root/"))?;
            } else if is_server {
                copy_disk(world, id, &entry("/"))?;
            }
            if is_server && world.listens_at(id, world.address_of(&name).port) {
                let listener = UnixListener::bind(entry(".sock"))?;
                listener.set_nonblocking(true)?;
                listeners.push((listener, id));
            }
            machines.push(StoppedMachine { status: world.status(id), name, entries });
        }
        Ok(machines)
    }

    async fn serve(&self, world: &World, listeners: &[(UnixListener, MachineId)]) {
        let (mut bridges, mut buffer): (Vec<Bridge>, _) = (Vec::new(), vec![0; CHUNK_BYTES]);
        while self.visit.try_recv() == Err(TryRecvError::Empty) {
            for (listener, id) in listeners {
                if let Ok((tool, _)) = listener.accept() {
                    bridges.extend(Bridge::open(world, *id, tool).await.ok());
                }
            }
            bridges.retain_mut(|bridge| bridge.copy(&mut buffer).is_ok());
            if !bridges.iter().any(|bridge| bridge.awaits_reply || bridge.idle_steps == 0) {
                let sockets = listeners.iter().map(|(listener, _)| listener.as_fd());
                let sockets = sockets.chain(bridges.iter().map(|bridge| bridge.tool.as_fd()));
                let mut watched: Vec<_> =
                    sockets.map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN)).collect();
                let _ = poll(&mut watched, Some(&IDLE_WAIT));
            }
            if bridges.iter().any(|bridge| bridge.awaits_reply || bridge.idle_steps < STEPS_FOR_THE_REST) {
                world.sleep(STEP).await;
            }
        }
    }
}

/// A machine's name as that of a file. It has no dot, so it is neither `..` nor an entry of another machine.
pub(crate) fn entry_name(machine: &str) -> String {
    machine.replace(['/', '.'], "_")
}

fn copy_disk(world: &World, id: MachineId, folder: &Path) -> io::Result<()> {
    std::fs::create_dir(folder)?;
    for path in world.paths_on_disk(id) {
        let inside: PathBuf =
            Path::new(&path).components().filter(|part| matches!(part, Component::Normal(_))).collect();
        match world.read_file(id, &path) {
            Some(content) => std::fs::write(folder.join(inside), content)?,
            None => std::fs::create_dir_all(folder.join(inside))?,
        }
    }
    Ok(())
}

/// The number of bytes that a socket has moved. Its end is an error.
fn moved(result: io::Result<usize>) -> io::Result<usize> {
    match result {
        Ok(0) => Err(io::ErrorKind::UnexpectedEof.into()),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(0),
        result => result,
    }
}

impl Bridge {
    async fn open(world: &World, id: MachineId, tool: UnixStream) -> io::Result<Bridge> {
        tool.set_nonblocking(true)?;
        world.resume(id);
        let server = world.connect_locally(id, world.address_of(&world.machine_name(id)).port).await?;
        let login = world.login().map(|user| format!("AUTH {user} {user}\r\n").into_bytes());
        Ok(Bridge {
            tool,
            server,
            is_logging_in: login.is_some(),
            requests: login.unwrap_or_default(),
            replies: Vec::new(),
            awaits_reply: false,
            idle_steps: 0,
        })
    }

    fn copy(&mut self, buffer: &mut [u8]) -> io::Result<()> {
        let context = &mut Context::from_waker(Waker::noop());
        self.idle_steps = self.idle_steps.saturating_add(1);
        if self.requests.is_empty() {
            let len = moved(self.tool.read(buffer))?;
            self.requests.extend(&buffer[..len]);
            self.awaits_reply |= len > 0;
        }
        if !self.requests.is_empty()
            && let Poll::Ready(len) = Pin::new(&mut self.server).poll_write(context, &self.requests)?
        {
            self.requests.drain(..len);
            self.idle_steps = 0;
        }
        let mut arrived = ReadBuf::new(buffer);
        if self.replies.is_empty() && Pin::new(&mut self.server).poll_read(context, &mut arrived)?.is_ready()
        {
            moved(Ok(arrived.filled().len()))?;
            let mut bytes = arrived.filled().iter();
            self.is_logging_in = self.is_logging_in && !bytes.any(|byte| *byte == b'\n');
            self.replies.extend(bytes);
        }
        if !self.replies.is_empty() {
            let len = moved(self.tool.write(&self.replies))?;
            self.replies.drain(..len);
            self.awaits_reply = false;
            self.idle_steps = if len > 0 { 0 } else { self.idle_steps };
        }
        if self.awaits_reply && self.idle_steps > STEPS_FOR_A_REPLY {
            self.tool.write_all(NO_REPLY)?;
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(())
    }
}
