//! Runs unmodified Linux programs as machines of a simulated world, so that a seed replays them. This crate is internal.
//!
//! - One thread runs at a time, until it would block. The seed picks the next one. When none can run, time advances.
//! - A seccomp filter hands each call that waits, tells the time, gives entropy, uses the network or changes a file
//!   to the world's thread, which traces the guests with ptrace.
//! - The kernel keeps its own objects: files, pipes, epoll. A TCP socket is a Unix socket whose other end the tracer
//!   copies to and from a simulated connection.
//! - Each machine has its own namespaces: the same process IDs in each run, no real network, and writes that are thrown
//!   away.
//!
//! Start with `linux/kernel.rs` (the scheduler) and `linux/calls/table.rs` (what each call does).
#![deny(unsafe_code)]

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod linux;
#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
mod unsupported;

use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::PathBuf;

use squall_sim::{ConnectionId, DiskFault, Nanos};

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
pub use linux::{Tracer, Watchdog, cpu_time, modelled_calls, refused_calls};
#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
pub use unsupported::{Tracer, Watchdog, cpu_time};

/// The folder of a machine's own, in which a program finds [`Command::files`].
pub const OWN_FOLDER: &str = "/dev/shm/.squall/data";

/// What all guests of a run have in common.
#[derive(Clone, Debug, Default)]
pub struct TracerOptions {
    /// The folder in which programs start. They see it at its own path.
    pub project: PathBuf,
    /// Names in that folder that they do not see.
    pub hidden: Vec<PathBuf>,
    /// Whether to note the files that they open.
    pub notes_inputs: bool,
}

/// A program, and how it starts.
#[derive(Clone, Debug)]
pub struct Command {
    /// The first one is the absolute path of the program.
    pub arguments: Vec<String>,
    pub environment: Vec<(String, String)>,
    /// It starts in a folder of the machine's own instead of the project's.
    pub has_own_folder: bool,
    /// Files for that folder. Whatever else the machine has written there survives a restart.
    pub files: Vec<(String, Vec<u8>)>,
    /// A thread that uses this much CPU time without a system call is stuck.
    pub stuck_after: Nanos,
}

/// An environment variable that every program of a machine gets, even if its parent has dropped or replaced it.
#[derive(Clone, Debug)]
pub struct Variable {
    pub name: &'static str,
    /// For a list, such as PYTHONPATH: what stands between the program's own value and this one. Without it, a program
    /// that has the variable keeps its value, even an empty one.
    pub separator: Option<u8>,
    pub value: String,
}

/// Where any process of the same user can read the files of a machine, while its world stands still.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MachineFiles {
    /// The machine's `/`. A symbolic link to an absolute path leads out of it.
    pub root: PathBuf,
    /// The folder in which its program has started, below `root`.
    pub folder: PathBuf,
}

/// The world around a guest.
pub trait Surroundings {
    /// The guest has written a line to its standard output or error.
    fn output(&self, line: &str);

    /// The host names that resolve now.
    fn hosts(&self) -> Vec<(String, Ipv4Addr)>;

    /// Whether looking up any other name counts as reaching for the real network.
    fn forbids_other_names(&self) -> bool;

    /// Where a connection to this address leads; `None` if it would leave the world.
    fn route(&self, to: SocketAddrV4) -> Option<SocketAddrV4>;

    /// The same for a UDP datagram to another machine.
    fn route_datagram(&self, to: SocketAddrV4) -> Option<SocketAddrV4> {
        self.route(to)
    }

    /// The guest has dialed `dialed` and reached `reached`, or failed to.
    fn connected(
        &self,
        dialed: SocketAddrV4,
        reached: SocketAddrV4,
        connection: Option<ConnectionId>,
    ) -> Option<Box<dyn Tap>>;

    /// A program is starting, and gets these variables.
    fn variables(&self) -> Vec<Variable> {
        Vec::new()
    }

    /// The present faults of the guest's disk, whose syncs then take time even if it is healthy. `None` stands for a
    /// disk that completes everything at once.
    fn disk_fault(&self) -> Option<DiskFault> {
        None
    }

    /// The guest has accepted a connection.
    fn accepted(&self, _from: SocketAddrV4) -> Option<Box<dyn Tap>> {
        None
    }
}

/// Reads along on a connection of a guest.
pub trait Tap {
    fn sent(&self, bytes: &[u8]);
    /// No bytes mean the end: the peer has closed the connection, or it has failed.
    fn received(&self, bytes: &[u8]);
    /// Precedes each arrival. `backlog` grows with the earlier bytes that the guest has not read, and is zero without any.
    fn arriving(&self, _backlog: usize) {}
}

/// Why a run cannot go on. It has neither passed nor failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Halt {
    pub kind: HaltKind,
    /// What the guest did, without its name: "called `mount`, which is not modelled".
    pub text: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum HaltKind {
    /// This computer cannot run the guest.
    CannotRun,
    /// A thread spins, or blocks in the kernel.
    Stuck,
    NotModelled,
    /// The guest has reached for something outside the world.
    RealNetwork,
}

/// What the guests of a run have read.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Inputs {
    /// The paths that they have tried to read or found missing, if [`TracerOptions::notes_inputs`] is set.
    pub files: Vec<PathBuf>,
    /// Files in `/proc` and `/sys` whose real content they have seen.
    pub uncontrolled: Vec<PathBuf>,
    /// The processor has no CPUID faulting, so they could find RDRAND.
    pub saw_processor: bool,
}
