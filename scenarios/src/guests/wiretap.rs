//! Records the connections of a `[[program]]` to other machines, and what passes over them.

use std::cell::Cell;
use std::rc::Rc;

use squall_clock::Mono;
use squall_guest::Tap;
use squall_sim::{ConnectionId, World};

use crate::programs::command_log::{ConnectionLog, ProgramCommands};
use crate::run::program::ProgramRun;

/// The other end of a connection that a program opens.
pub(super) struct Peer {
    pub(super) machine: String,
    pub(super) port: u16,
}

#[derive(Clone)]
pub(super) struct Wiretap(Rc<State>);

struct State {
    world: World,
    commands: ProgramCommands,
    first_sent: Cell<Option<Mono>>,
    /// The open connections, and when the program last dialed or closed one.
    connections: Cell<(usize, Mono)>,
}

impl Wiretap {
    pub(super) fn new(world: &World) -> Wiretap {
        let (commands, first_sent, connections) = (Rc::default(), Cell::new(None), Cell::new((0, Mono(0))));
        Wiretap(Rc::new(State { world: world.clone(), commands, first_sent, connections }))
    }

    /// The program's process starts, for the first time or after a fault.
    pub(super) fn started(&self) {
        self.count_connections(0);
    }

    /// The program begins to connect.
    pub(super) fn dialed(&self, _peer: &Peer) {
        self.count_connections(0);
    }

    /// An attempt to connect has ended. It has failed if there is no connection.
    pub(super) fn connected(&self, peer: Peer, id: Option<ConnectionId>) -> Option<Box<dyn Tap>> {
        let id = id?;
        Some(self.tap((peer.port == 6379).then(|| ConnectionLog::new(&self.0.commands, id.0, peer.machine))))
    }

    /// The program has accepted a connection from another machine.
    pub(super) fn accepted(&self) -> Box<dyn Tap> {
        self.tap(None)
    }

    pub(super) fn has_sent(&self) -> bool {
        self.0.first_sent.get().is_some()
    }

    /// A run of which only the traffic is filled in.
    pub(super) fn result(&self) -> ProgramRun {
        let (open, since) = self.0.connections.get();
        ProgramRun {
            commands: self.0.commands.take(),
            first_sent: self.0.first_sent.get(),
            offline_since: (open == 0).then_some(since),
            ..ProgramRun::default()
        }
    }

    fn tap(&self, log: Option<ConnectionLog>) -> Box<dyn Tap> {
        self.count_connections(1);
        Box::new(Connection { wiretap: self.clone(), log })
    }

    fn count_connections(&self, change: isize) {
        self.0.connections.update(|(open, _)| (open.saturating_add_signed(change), self.0.world.now()));
    }
}

struct Connection {
    wiretap: Wiretap,
    log: Option<ConnectionLog>,
}

impl Tap for Connection {
    fn sent(&self, bytes: &[u8]) {
        let now = self.wiretap.0.world.now();
        self.wiretap.0.first_sent.update(|first| first.or(Some(now)));
        self.log.iter().for_each(|log| log.sent(now, bytes));
    }

    fn received(&self, bytes: &[u8]) {
        self.log.iter().for_each(|log| log.answered(self.wiretap.0.world.now(), bytes));
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.log.iter().for_each(|log| log.closed(self.wiretap.0.world.now()));
        self.wiretap.count_connections(-1);
    }
}
