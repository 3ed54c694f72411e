//! TLS at simulated servers. A program gets a real handshake with the user's certificates, and its tap the plain text.
//! Simulated peers talk in clear at the same ports, so faults of the cluster bus and the testbed's clients work as ever.

mod fixed_randomness;
mod host;
mod session;
mod stream;

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};

use squall_guest::Tap;
use squall_sim::{ConnectionId, MachineId};

pub(crate) use host::ServerHost;
use session::SimulatedSession;
pub(crate) use session::server_config;

/// The TLS listeners of a world, and the connections of programs that they have not accepted yet.
#[derive(Clone, Default)]
pub(crate) struct TlsPorts(Rc<RefCell<Ports>>);

#[derive(Default)]
struct Ports {
    listeners: BTreeMap<(MachineId, u16), Weak<ServerHost>>,
    arriving: BTreeMap<ConnectionId, (SimulatedSession, Replies)>,
}

/// The plain text on its way to a program. Each part has the position at which it ends in the encrypted stream.
type Replies = Rc<RefCell<VecDeque<(usize, Vec<u8>)>>>;

impl TlsPorts {
    /// Announces a program's connection. If it leads to a TLS port, the result passes the plain text on to `tap`.
    pub(crate) fn decrypting(
        &self,
        tap: Box<dyn Tap>,
        id: ConnectionId,
        to: (MachineId, u16),
    ) -> Box<dyn Tap> {
        let server = self.0.borrow().listeners.get(&to).and_then(Weak::upgrade);
        let Some((session, twin)) = server.and_then(|server| server.session().zip(server.session())) else {
            return tap;
        };
        let replies = Replies::default();
        self.0.borrow_mut().arriving.insert(id, (session, Rc::clone(&replies)));
        Box::new(Decrypting { tap, twin: RefCell::new(twin), replies, received: 0.into() })
    }
}

struct Decrypting {
    tap: Box<dyn Tap>,
    /// Derives the same keys as the server's session, so it can read requests that never arrive.
    twin: RefCell<SimulatedSession>,
    replies: Replies,
    received: std::cell::Cell<usize>,
}

impl Tap for Decrypting {
    fn sent(&self, bytes: &[u8]) {
        let mut plain = Vec::new();
        // The server's session reports the same error.
        let _ = self.twin.borrow_mut().decrypt(bytes, &mut plain);
        if !plain.is_empty() {
            self.tap.sent(&plain);
        }
    }

    fn arriving(&self, backlog: usize) {
        self.tap.arriving(backlog);
    }

    fn received(&self, bytes: &[u8]) {
        self.received.update(|before| before + bytes.len());
        // The program can read a reply only when its whole record has arrived, so it counts as answered only then.
        let mut replies = self.replies.borrow_mut();
        while let Some((_, plain)) = replies.pop_front_if(|(end, _)| *end <= self.received.get()) {
            self.tap.received(&plain);
        }
        if bytes.is_empty() {
            self.tap.received(bytes);
        }
    }
}
