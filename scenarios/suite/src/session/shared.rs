//! What a session shares with the tasks that serve the suite's connections.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use squall_clock::Nanos;
use squall_net::{Address, Host};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{Mutex, oneshot};

use super::inspector::{Inspector, Words};
use super::plugins::{Listing, Runner};
use super::proxy::Signal;
use super::run::Run;
use super::stage::{SECOND_NODE, Stage};
use crate::recording::Request;

/// A session looks this often whether what it waits for has happened.
pub(super) const POLL_INTERVAL: Nanos = Nanos::from_millis(10);
/// All definitions are sent again before each run, so a project that generates scripts must not add them without
/// end.
const DEFINITIONS_MAX: usize = 1_000;

pub(super) struct Shared {
    pub(super) stage: Stage,
    /// Who holds it has the server to itself.
    pub(super) inspector: Mutex<Inspector>,
    pub(super) run: RefCell<Option<Rc<Run>>>,
    pub(super) second_server: Option<SecondServer>,
    /// The call that is being repeated while the test of `run` is paused.
    pub(super) repetition: RefCell<Option<Rc<Run>>>,
    /// The open connections, by number.
    connections: RefCell<BTreeMap<usize, UnboundedSender<Signal>>>,
    pub(super) connections_opened: Cell<usize>,
    /// What the plugin has said since the command was started.
    pub(super) runner: RefCell<Option<Runner>>,
    pub(super) listing: RefCell<Option<Listing>>,
    /// Why the plugin cannot do its work.
    pub(super) problem: RefCell<Option<String>>,
    /// The commands that came while no test was running.
    pub(super) commands_outside_of_runs: Cell<usize>,
    /// Present while the runner waits for an order.
    pub(super) next_order: RefCell<Option<oneshot::Sender<String>>>,
    /// The commands with which the project has loaded scripts and created indexes while it was imported. Each run needs
    /// these again, and no dump of the keys has them.
    pub(super) definitions: RefCell<Vec<(u32, Words)>>,
    /// Why the server cannot be inspected. No verdict is possible after that.
    pub(super) failure: RefCell<Option<String>>,
}

/// Only repeated calls reach it. So the test's workers neither take their jobs nor change their data.
pub(super) struct SecondServer {
    pub(super) node: Address,
    pub(super) inspector: Mutex<Inspector>,
}

impl Shared {
    pub(super) fn new(stage: Stage) -> Shared {
        let world = stage.host.world();
        let second_node = world
            .machine_by_name(SECOND_NODE)
            .map(|_| Address { host: SECOND_NODE.to_owned(), port: stage.node.port });
        Shared {
            second_server: second_node
                .map(|node| SecondServer { inspector: Mutex::new(Inspector::new(&stage.host, &node)), node }),
            repetition: RefCell::default(),
            inspector: Mutex::new(Inspector::new(&stage.host, &stage.node)),
            stage,
            run: RefCell::default(),
            connections: RefCell::default(),
            connections_opened: Cell::new(0),
            runner: RefCell::default(),
            listing: RefCell::default(),
            problem: RefCell::default(),
            commands_outside_of_runs: Cell::new(0),
            next_order: RefCell::default(),
            definitions: RefCell::default(),
            failure: RefCell::default(),
        }
    }

    pub(super) fn current_run(&self) -> Option<Rc<Run>> {
        self.run.borrow().clone()
    }

    pub(super) fn current_repetition(&self) -> Option<Rc<Run>> {
        self.repetition.borrow().clone()
    }

    pub(super) fn add_connection(&self, signals: UnboundedSender<Signal>) -> usize {
        let number = self.connections_opened.replace(self.connections_opened.get() + 1);
        self.connections.borrow_mut().insert(number, signals);
        number
    }

    pub(super) fn remove_connection(&self, number: usize) {
        self.connections.borrow_mut().remove(&number);
    }

    pub(super) fn is_open(&self, connection: usize) -> bool {
        self.connections.borrow().contains_key(&connection)
    }

    pub(super) fn signal(&self, connection: usize, signal: Signal) {
        if let Some(signals) = self.connections.borrow().get(&connection) {
            // The connection may be ending already.
            let _ = signals.send(signal);
        }
    }

    /// Resets the connections with this number or a later one.
    pub(super) fn reset_connections_from(&self, first: usize) {
        for (_, signals) in self.connections.borrow().range(first..) {
            let _ = signals.send(Signal::Reset);
        }
    }

    pub(super) fn note_outside_of_runs(&self, request: &Request) {
        self.commands_outside_of_runs.update(|count| count + request.data_commands().count());
        let mut definitions = self.definitions.borrow_mut();
        for command in request.commands.iter().filter(|it| matches!(it.name, "script|load" | "ft.create")) {
            let definition = (request.database, command.words.clone());
            if definitions.len() < DEFINITIONS_MAX && !definitions.contains(&definition) {
                definitions.push(definition);
            }
        }
    }

    /// The result of an inspection. Its error is kept, and ends the session after the current run.
    pub(super) fn checked<T>(&self, result: Result<T, String>) -> Option<T> {
        result.map_err(|error| *self.failure.borrow_mut() = Some(error)).ok()
    }

    /// Moves the wall clocks of all machines. Timers do not notice that.
    pub(super) fn move_clocks(&self, by_micros: i64) {
        let world = self.stage.host.world();
        for machine in world.machine_ids() {
            world.jump_clock(machine, by_micros);
        }
    }

    pub(super) fn set_clocks(&self, unix_micros: u64) {
        self.move_clocks(unix_micros.cast_signed() - self.stage.host.now().unix_us.cast_signed());
    }
}
