//! The namespaces of one machine. Their first process is a fork of the tracer that stays stopped: the tracer makes calls
//! in its name to set them up, and to start programs.
//!
//! The real files are read-only. The project, the home folder and the folders for temporary files have a layer in memory
//! on top, which takes the writes. This keeps one run from changing the next. It is no protection against a hostile
//! program.

mod layers;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use rand_chacha::ChaCha8Rng;
use rustix::fs::{Mode, OFlags, fcntl_setfl};
use rustix::process::{Resource, getegid, geteuid, getrlimit};
use syscalls::Sysno;

use super::calls::SemaphoreTimes;
use super::disk::{Disk, is_volatile};
use super::file_table::FileTable;
use super::paths::Root;
use super::tracee::Tracee;
use super::{Tracing, filter, sys};
use crate::{Command, Halt, HaltKind, MachineFiles, OWN_FOLDER};

/// The machine's own files: the layers, the folder of a server, and the stand-ins for files of `/proc` and `/etc`.
pub(super) const PRIVATE: &str = "/dev/shm/.squall";
const MEMORY_FOR_FILES: &str = "size=2g,nr_inodes=1m,mode=1777";
const SCRATCH_BYTES: u64 = 4 << 20;
const OPEN_FILES_MAX: u64 = 16_384;
const NAMESPACES: i32 =
    libc::CLONE_NEWPID | libc::CLONE_NEWNS | libc::CLONE_NEWNET | libc::CLONE_NEWUTS | libc::CLONE_NEWIPC;
const TRACE_OPTIONS: i32 = libc::PTRACE_O_EXITKILL
    | libc::PTRACE_O_TRACESECCOMP
    | libc::PTRACE_O_TRACESYSGOOD
    | libc::PTRACE_O_TRACECLONE
    | libc::PTRACE_O_TRACEFORK
    | libc::PTRACE_O_TRACEVFORK
    | libc::PTRACE_O_TRACEEXEC;

pub(super) struct Sandbox {
    init: RefCell<Puppet>,
    /// The machine's root folder, for the tracer.
    root: PathBuf,
    pub(super) tree: Root,
    /// Reads the standard output and error of its processes.
    pub(super) output: OwnedFd,
    pub(super) files: RefCell<FileTable>,
    pub(super) disk: RefCell<Disk>,
    /// By the ID of the set.
    pub(super) semaphores: RefCell<BTreeMap<u32, SemaphoreTimes>>,
}

/// A stopped process that makes the calls that it is given.
struct Puppet {
    tracee: Tracee,
    scratch: u64,
}

#[derive(Clone, Copy)]
enum Argument<'a> {
    Number(u64),
    /// A pointer to these bytes, and a zero behind them.
    Bytes(&'a [u8]),
    /// A pointer to these words.
    Words(&'a [u64]),
}
use Argument::{Bytes, Number, Words};

/// The kernel or a container has refused something.
pub(super) fn forbidden(what: &str, error: &io::Error) -> Halt {
    let text = format!(
        "this system does not allow {what} ({error}). The simulator needs Linux 5.12 with ptrace, seccomp and user \
         namespaces; a container needs --privileged. `squall real` runs programs without them, in real time"
    );
    Halt::new(HaltKind::CannotRun, text)
}

impl Sandbox {
    pub(super) fn create(tracing: &Rc<Tracing>, name: &str, ip: Ipv4Addr) -> Result<Sandbox, Halt> {
        let files = RefCell::new(FileTable::beginning_now());
        let (output, writer) = rustix::pipe::pipe().map_err(|error| forbidden("a pipe", &error.into()))?;
        let _ = fcntl_setfl(&output, OFlags::NONBLOCK);
        // A process that has changed its user may open `/dev/stdout`.
        let _ = rustix::fs::fchmod(&writer, Mode::from_raw_mode(0o666));
        let mut init = Puppet::fork(tracing)?;
        let root = PathBuf::from(format!("/proc/{}/root", init.tracee.tid));
        let tree = rustix::fs::open(&root, OFlags::PATH, Mode::empty()).inspect_err(|_| init.kill());
        let tree = Root(tree.map_err(|error| forbidden("access to /proc", &error.into()))?);
        let (disk, semaphores) = Default::default();
        let sandbox = Sandbox { init: RefCell::new(init), root, tree, output, files, disk, semaphores };
        {
            let init = &mut *sandbox.init.borrow_mut();
            init.take_descriptors(&writer).map_err(|error| forbidden("close_range", &error))?;
            sandbox.mount_files(init).map_err(|error| forbidden("mounts in a namespace", &error))?;
            init.name_machine(name, ip).map_err(|error| forbidden("a network namespace", &error))?;
            init.fix_settings().map_err(|error| forbidden("fixed memory addresses", &error))?;
        }
        Ok(sandbox)
    }

    /// Where the tracer finds an absolute path of the machine.
    pub(super) fn path(&self, path: impl AsRef<Path>) -> PathBuf {
        self.root.join(path.as_ref().strip_prefix("/").unwrap_or(path.as_ref()))
    }

    pub(super) fn locate_files(&self) -> MachineFiles {
        let folder = fs::read_link(self.root.with_file_name("cwd")).unwrap_or_default();
        MachineFiles { root: self.root.clone(), folder: self.path(folder) }
    }

    /// Takes what was only in memory at the time `at`, and describes what files have lost.
    pub(super) fn lose_power(&self, at: u64, rng: &mut ChaCha8Rng) -> Vec<String> {
        let mut disk = self.disk.borrow_mut();
        disk.advance(at);
        let losses = disk.lose_power(&self.tree, &mut self.files.borrow_mut(), rng);
        for entry in fs::read_dir(self.path("/dev/shm")).into_iter().flatten().flatten() {
            if is_volatile(&Path::new("/dev/shm").join(entry.file_name())) {
                let _ = fs::remove_file(entry.path()).or_else(|_| fs::remove_dir_all(entry.path()));
            }
        }
        let _ = self.init.borrow_mut().call(Sysno::unshare, &[Number(libc::CLONE_NEWIPC as u64)]);
        self.semaphores.take();
        losses
    }

    fn mount_files(&self, init: &mut Puppet) -> io::Result<()> {
        // This comes first, so that no mount below reaches the real system.
        init.mount("none", Path::new("/"), "", libc::MS_REC | libc::MS_PRIVATE, "")?;
        init.make_read_only("/")?;
        init.mount("proc", Path::new("/proc"), "proc", 0, "")?;
        // Start scripts of servers like to tune the kernel, which is the real one.
        init.bind(Path::new("/proc/sys"), Path::new("/proc/sys"))?;
        init.make_read_only("/proc/sys")?;
        init.mount("tmpfs", Path::new("/dev/shm"), "tmpfs", 0, MEMORY_FOR_FILES)?;
        fs::create_dir_all(self.path(OWN_FOLDER))?;
        rustix::fs::chmod(self.path(PRIVATE), Mode::from_raw_mode(0o755))?;
        layers::mount(self, init)
    }

    /// Starts a process, which then stands at its program's first instruction.
    pub(super) fn spawn(&self, command: &Command) -> Result<Tracee, Halt> {
        let cannot =
            |what: &str, error: io::Error| Halt::new(HaltKind::CannotRun, format!("{what}: {error}"));
        let mut init = self.init.borrow_mut();
        let own = PathBuf::from(OWN_FOLDER);
        for (name, content) in &command.files {
            fs::write(self.path(own.join(name)), content).map_err(|error| cannot(name, error))?;
        }
        let folder = if command.has_own_folder { own } else { init.tracee.tracing.options.project.clone() };
        let entered = init.call(Sysno::chdir, &[Bytes(folder.as_os_str().as_bytes())]);
        entered.map_err(|error| cannot(&folder.to_string_lossy(), error))?;
        init.call(Sysno::fork, &[]).map_err(|error| forbidden("another process", &error))?;
        let tid = init.tracee.forked.take().expect("ptrace reports each fork");
        let mut child =
            Puppet { tracee: Tracee::attach(&init.tracee.tracing, tid, tid), scratch: init.scratch };
        let started = match child.confine() {
            Ok(()) => child.exec(command).map_err(|error| cannot(&command.arguments[0], error)),
            Err(error) => Err(forbidden("a seccomp filter", &error)),
        };
        if started.is_err() {
            child.kill();
        }
        started.map(|()| child.tracee)
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        self.init.get_mut().kill();
    }
}

impl Puppet {
    /// Forks the first process of new namespaces.
    fn fork(tracing: &Rc<Tracing>) -> Result<Puppet, Halt> {
        // In a user namespace, root would lose its access to the files of other users.
        let as_root = geteuid().is_root().then(|| sys::fork_stopped(NAMESPACES).ok()).flatten();
        let tid = as_root.map_or_else(|| sys::fork_stopped(NAMESPACES | libc::CLONE_NEWUSER), Ok);
        let tid = tid.map_err(|error| forbidden("new namespaces", &error))?;
        let mut init = Puppet { tracee: Tracee::attach(tracing, tid, tid), scratch: 0 };
        let prepared = match init.tracee.ended() {
            Some(status) => {
                Err(forbidden("ptrace", &io::Error::from_raw_os_error(status.code().unwrap_or(0))))
            }
            None => init.prepare(as_root.is_none()).map_err(|error| forbidden("user namespaces", &error)),
        };
        if prepared.is_err() {
            init.kill();
        }
        prepared.map(|()| init)
    }

    fn prepare(&mut self, has_own_users: bool) -> io::Result<()> {
        let tid = self.tracee.tid;
        sys::set_options(tid, TRACE_OPTIONS)?;
        if has_own_users {
            let (user, group) = (geteuid().as_raw(), getegid().as_raw());
            fs::write(format!("/proc/{tid}/setgroups"), "deny")?;
            fs::write(format!("/proc/{tid}/uid_map"), format!("{user} {user} 1"))?;
            fs::write(format!("/proc/{tid}/gid_map"), format!("{group} {group} 1"))?;
        }
        let (access, flags) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
        self.scratch = self
            .tracee
            .try_execute(Sysno::mmap, &[0, SCRATCH_BYTES, access as u64, flags as u64, u64::MAX])?;
        Ok(())
    }

    fn kill(&mut self) {
        if self.tracee.ended().is_none() {
            sys::signal_thread(self.tracee.tid, self.tracee.tid, libc::SIGKILL);
            self.tracee.reap();
        }
    }

    fn call(&mut self, call: Sysno, arguments: &[Argument<'_>]) -> io::Result<u64> {
        let (mut numbers, mut memory) = (Vec::new(), Vec::new());
        for argument in arguments {
            numbers.push(if let Number(number) = argument {
                *number
            } else {
                self.scratch + memory.len() as u64
            });
            match argument {
                Number(_) => {}
                Bytes(bytes) => memory.extend(bytes.iter().chain(&[0])),
                Words(words) => memory.extend(words.iter().flat_map(|word| word.to_ne_bytes())),
            }
        }
        self.tracee.write(self.scratch, &memory)?;
        Ok(self.tracee.try_execute(call, &numbers)?)
    }

    fn mount(&mut self, source: &str, at: &Path, kind: &str, flags: u64, options: &str) -> io::Result<()> {
        let [source, kind, options] = [source, kind, options].map(|text| Bytes(text.as_bytes()));
        self.call(Sysno::mount, &[source, Bytes(at.as_os_str().as_bytes()), kind, Number(flags), options])
            .map(drop)
    }

    fn bind(&mut self, source: &Path, at: &Path) -> io::Result<()> {
        let [source, at] = [source, at].map(|path| Bytes(path.as_os_str().as_bytes()));
        self.call(Sysno::mount, &[source, at, Number(0), Number(libc::MS_BIND | libc::MS_REC)]).map(drop)
    }

    /// Also the mounts below.
    fn make_read_only(&mut self, path: &str) -> io::Result<()> {
        let (here, recursive) = (Number(libc::AT_FDCWD as u64), Number(libc::AT_RECURSIVE as u64));
        let attributes = Words(&[libc::MOUNT_ATTR_RDONLY, 0, 0, 0]);
        self.call(Sysno::mount_setattr, &[here, Bytes(path.as_bytes()), recursive, attributes, Number(32)])
            .map(drop)
    }

    /// Leaves it only an empty standard input, and `output`.
    fn take_descriptors(&mut self, output: &OwnedFd) -> io::Result<()> {
        let null = self.call(Sysno::open, &[Bytes(b"/dev/null")])?;
        let output = output.as_raw_fd() as u64;
        for (from, to) in [(null, 0), (output, 1), (output, 2)] {
            self.call(Sysno::dup2, &[Number(from), Number(to)])?;
        }
        self.call(Sysno::close_range, &[Number(3), Number(u32::MAX.into())]).map(drop)
    }

    /// Sets the host name, and gives the loopback interface the machine's address, for programs that list interfaces.
    /// No real socket can use it.
    fn name_machine(&mut self, name: &str, ip: Ipv4Addr) -> io::Result<()> {
        let name = &name.as_bytes()[..name.len().min(64)];
        self.call(Sysno::sethostname, &[Bytes(name), Number(name.len() as u64)])?;
        let socket = Number(
            self.call(Sysno::socket, &[Number(libc::AF_INET as u64), Number(libc::SOCK_DGRAM as u64)])?,
        );
        // Each is a `struct ifreq`.
        let address = libc::AF_INET as u64 | u64::from(u32::from_ne_bytes(ip.octets())) << 32;
        let up = [u64::from_ne_bytes(*b"lo\0\0\0\0\0\0"), 0, libc::IFF_UP as u64, 0, 0];
        let alias = [u64::from_ne_bytes(*b"lo:0\0\0\0\0"), 0, address, 0, 0];
        self.call(Sysno::ioctl, &[socket, Number(libc::SIOCSIFFLAGS), Words(&up)])?;
        self.call(Sysno::ioctl, &[socket, Number(libc::SIOCSIFADDR), Words(&alias)])?;
        self.call(Sysno::close, &[socket]).map(drop)
    }

    /// Replaces what processes would inherit from the user's shell.
    fn fix_settings(&mut self) -> io::Result<()> {
        // ^C is for the tracer.
        self.call(Sysno::setsid, &[])?;
        self.call(Sysno::umask, &[Number(0o022)])?;
        for (resource, most) in
            [(Resource::Nofile, OPEN_FILES_MAX), (Resource::Stack, 8 << 20), (Resource::Core, 0)]
        {
            let hard = getrlimit(resource).maximum.unwrap_or(u64::MAX);
            let hard = if resource == Resource::Stack { hard } else { hard.min(most) };
            self.call(Sysno::setrlimit, &[Number(resource as u64), Words(&[most.min(hard), hard])])?;
        }
        for signal in (1..32).filter(|signal| ![libc::SIGKILL, libc::SIGSTOP].contains(signal)) {
            // With SIGCHLD ignored, orphans vanish without a `wait` of this process.
            self.set_handler(signal, if signal == libc::SIGCHLD { libc::SIG_IGN } else { libc::SIG_DFL })?;
        }
        self.call(Sysno::personality, &[Number(libc::ADDR_NO_RANDOMIZE as u64)]).map(drop)
    }

    fn set_handler(&mut self, signal: i32, handler: usize) -> io::Result<()> {
        let action = [Number(signal as u64), Words(&[handler as u64, 0, 0, 0]), Number(0), Number(8)];
        self.call(Sysno::rt_sigaction, &action).map(drop)
    }

    /// From now on, calls and the time stamp counter are trapped.
    fn confine(&mut self) -> io::Result<()> {
        self.set_handler(libc::SIGCHLD, libc::SIG_DFL)?;
        self.call(Sysno::setpgid, &[])?;
        sys::swap_signal_mask(self.tracee.tid, 0);
        self.call(Sysno::prctl, &[Number(libc::PR_SET_TSC as u64), Number(libc::PR_TSC_SIGSEGV as u64)])?;
        self.call(Sysno::prctl, &[Number(libc::PR_SET_NO_NEW_PRIVS as u64), Number(1)])?;
        let filter = filter::program();
        // The instructions lie behind their `struct sock_fprog`.
        let program = [&[filter.len() as u64, self.scratch + 16], &filter[..]].concat();
        let (mode, flags) = (libc::SECCOMP_SET_MODE_FILTER.into(), libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW);
        self.call(Sysno::seccomp, &[Number(mode), Number(flags), Words(&program)]).map(drop)
    }

    fn exec(&mut self, command: &Command) -> io::Result<()> {
        let variables: Vec<String> =
            command.environment.iter().map(|(name, value)| format!("{name}={value}")).collect();
        // The texts lie in the second half of the scratch memory, the lists of pointers in the first.
        let (start, mut texts) = (self.scratch + SCRATCH_BYTES / 2, Vec::new());
        let [arguments, variables] = [&command.arguments, &variables].map(|list| {
            let pointers = list.iter().map(|text| {
                texts.extend(text.bytes().chain([0]));
                start + (texts.len() - text.len() - 1) as u64
            });
            pointers.chain([0]).collect::<Vec<u64>>()
        });
        if texts.len() as u64 > SCRATCH_BYTES / 16 {
            return Err(io::ErrorKind::ArgumentListTooLong.into());
        }
        self.tracee.write(start, &texts)?;
        self.call(Sysno::execve, &[Number(start), Words(&arguments), Words(&variables)]).map(drop)
    }
}
