//! Waits until some of many sockets have something to read. Only Linux is measured, so other systems get an error.

#[cfg(target_os = "linux")]
pub use linux::Readiness;
#[cfg(not(target_os = "linux"))]
pub use unsupported::Readiness;

#[cfg(target_os = "linux")]
mod linux {
    use std::net::TcpStream;
    use std::os::fd::OwnedFd;

    use rustix::buffer::spare_capacity;
    use rustix::event::Timespec;
    use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};

    use crate::Failure;

    /// The maximum time without any reply.
    const SILENCE_MAX: Timespec = Timespec { tv_sec: 10, tv_nsec: 0 };
    const EVENTS_MAX: usize = 64;

    pub struct Readiness {
        epoll: OwnedFd,
        events: Vec<Event>,
    }

    impl Readiness {
        pub fn new() -> Result<Readiness, Failure> {
            Ok(Readiness {
                epoll: epoll::create(CreateFlags::CLOEXEC)?,
                events: Vec::with_capacity(EVENTS_MAX),
            })
        }

        pub fn watch(&self, socket: &TcpStream, number: u64) -> Result<(), Failure> {
            Ok(epoll::add(&self.epoll, socket, EventData::new_u64(number), EventFlags::IN)?)
        }

        /// The numbers of the readable sockets. There are none if a signal has interrupted the wait.
        pub fn wait(&mut self) -> Result<impl Iterator<Item = usize>, Failure> {
            self.events.clear();
            match epoll::wait(&self.epoll, spare_capacity(&mut self.events), Some(&SILENCE_MAX)) {
                Ok(0) => return Err("the server does not answer any more".into()),
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
            Ok(self.events.iter().map(|event| event.data.u64() as usize))
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod unsupported {
    use std::iter::Empty;
    use std::net::TcpStream;

    use crate::Failure;

    pub enum Readiness {}

    impl Readiness {
        pub fn new() -> Result<Readiness, Failure> {
            Err("the benchmarks run only on Linux: they use epoll, and read CPU time from /proc".into())
        }

        pub fn watch(&self, _: &TcpStream, _: u64) -> Result<(), Failure> {
            match *self {}
        }

        pub fn wait(&mut self) -> Result<Empty<usize>, Failure> {
            match *self {}
        }
    }
}
