//! Records the connections of a `[[program]]` to other machines, and what passes over them.

use std::cell::Cell;
use std::rc::Rc;

use squall_analysis::traffic::SharedTraffic;
use squall_analysis::traffic::connection_log::ConnectionLog;
use squall_clock::Mono;
use squall_guest::Tap;
use squall_sim::{ConnectionId, World};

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
    traffic: SharedTraffic,
    first_sent: Cell<Option<Mono>>,
    /// The open connections, and when the program last dialed or closed one.
    connections: Cell<(usize, Mono)>,
}

impl Wiretap {
    pub(super) fn new(world: &World) -> Wiretap {
        let (traffic, first_sent, connections) = (Rc::default(), Cell::new(None), Cell::new((0, Mono(0))));
        Wiretap(Rc::new(State { world: world.clone(), traffic, first_sent, connections }))
    }

    /// The program's process starts, for the first time or after a fault.
    pub(super) fn started(&self) {
        self.0.traffic.borrow_mut().starts.push(self.0.world.now());
        self.count_connections(0);
    }

    /// The program begins to connect.
    pub(super) fn dialed(&self, peer: &Peer) {
        self.0.traffic.borrow_mut().dialed(self.0.world.now(), &peer.machine, peer.port);
        self.count_connections(0);
    }

    /// An attempt to connect has ended. It has failed if there is no connection.
    pub(super) fn connected(&self, peer: Peer, id: Option<ConnectionId>) -> Option<Box<dyn Tap>> {
        let State { world, traffic, .. } = &*self.0;
        traffic.borrow_mut().dial_ended(world.now(), &peer.machine, peer.port, id.is_some());
        let id = id?;
        let log = Rc::new(ConnectionLog::new(traffic, world.now(), &peer.machine, peer.port));
        world.tap_acceptor(id, log.clone());
        Some(self.tap(Some(log)))
    }

    /// The program has accepted a connection from another machine.
    pub(super) fn accepted(&self) -> Box<dyn Tap> {
        self.0.traffic.borrow_mut().accepted += 1;
        self.tap(None)
    }

    pub(super) fn sent_datagram(&self) {
        self.0.traffic.borrow_mut().datagrams += 1;
        // A datagram counts as a connection that sends once and is closed at once.
        self.tap(None).sent(&[]);
    }

    pub(super) fn traffic(&self) -> SharedTraffic {
        Rc::clone(&self.0.traffic)
    }

    pub(super) fn has_sent(&self) -> bool {
        self.0.first_sent.get().is_some()
    }

    /// A run of which only the traffic is filled in.
    pub(super) fn result(&self) -> ProgramRun {
        let (open, since) = self.0.connections.get();
        ProgramRun {
            traffic: self.0.traffic.take().into(),
            first_sent: self.0.first_sent.get(),
            offline_since: (open == 0).then_some(since),
            ..ProgramRun::default()
        }
    }

    fn tap(&self, log: Option<Rc<ConnectionLog>>) -> Box<dyn Tap> {
        self.count_connections(1);
        Box::new(Connection { wiretap: self.clone(), log })
    }

    /// Changes the number of open connections. A change of zero only notes that the program was active now.
    fn count_connections(&self, change: isize) {
        self.0.connections.update(|(open, _)| (open.saturating_add_signed(change), self.0.world.now()));
    }
}

struct Connection {
    wiretap: Wiretap,
    log: Option<Rc<ConnectionLog>>,
}

impl Tap for Connection {
    fn sent(&self, bytes: &[u8]) {
        let now = self.wiretap.0.world.now();
        self.wiretap.0.first_sent.update(|first| first.or(Some(now)));
        self.log.iter().for_each(|log| log.sent(now, bytes));
    }

    fn arriving(&self, backlog: usize) {
        self.log.iter().for_each(|log| log.arriving(self.wiretap.0.world.now(), backlog));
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
