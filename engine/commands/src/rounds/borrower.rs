//! The private engine in which a thread runs loans, and the values that travel to it and back.

use std::sync::Arc;

use bytes::Bytes;
use squall_clock::{Mono, Now};
use squall_dataset::budgets::request_bytes_max;
use squall_dataset::lending::{BORROWER_DB, Setting, SideEffects};
use squall_resp::{Output, Protocol};
use squall_store::Entry;

use super::estimate::HeavyRequest;
use super::no_node::NoNode;
use super::tally::Tally;
use crate::session::Transaction;
use crate::state::acl::user::User;
use crate::state::command_renames::CommandRenames;
use crate::state::confinement::Confinement;
use crate::table::Call;
use crate::{ClientId, Config, Engine, Session};

/// What all loans of a round have in common.
pub(super) struct Terms {
    config: Arc<Config>,
    setting: Setting,
    /// When the server has started, which is the origin of `os.clock`.
    started: Now,
    stopwatch: Option<fn() -> Mono>,
}

/// A request with all that its result depends on. Any thread can run it.
pub struct Loan {
    /// The position of the request in its round.
    pub(super) place: usize,
    pub(super) request: HeavyRequest,
    pub(super) transaction: Option<Transaction>,
    /// The texts of `request.scripts`.
    pub(super) script_texts: Vec<Bytes>,
    pub(super) entries: Vec<Entry>,
    pub(super) terms: Arc<Terms>,
    pub(super) seed: u64,
    pub(super) protocol: Protocol,
    pub(super) no_touch: bool,
    pub(super) user: Option<Arc<User>>,
}

/// What has become of a [`Loan`].
pub struct Repayment {
    pub(super) place: usize,
    pub(super) request: HeavyRequest,
    pub(super) entries: Vec<Entry>,
    /// `None` if the request was abandoned. The entries are then as they were lent.
    pub(super) answer: Option<Answer>,
}

pub(super) struct Answer {
    pub reply: Output,
    pub side_effects: SideEffects,
    pub tally: Tally,
}

/// Runs loans on one thread. It takes no memory before the first one.
#[derive(Default)]
pub struct Borrower(Option<Box<PrivateEngine>>);

struct PrivateEngine {
    engine: Engine,
    session: Session,
    /// The server's configuration, from which that of `engine` is derived.
    server_config: Arc<Config>,
}

impl Terms {
    pub fn of(engine: &Engine) -> Terms {
        Terms {
            config: Arc::clone(&engine.config),
            setting: engine.data.setting(),
            started: engine.started,
            stopwatch: engine.process_info.stopwatch,
        }
    }

    /// An engine without keys or users in which commands behave as in the server, once they are admitted.
    pub fn create_engine(&self, databases: usize) -> Engine {
        let shape = Config { databases: databases as u32, ..Config::default() };
        let mut engine = Engine::new(shape, [0; 32], self.started);
        engine.configure(|config| {
            config.clone_from(&self.config);
            // The server has checked these two. This engine has no replicas, and must never evict a lent key.
            config.min_replicas_to_write = 0;
            config.maxmemory_bytes = 0;
            config.request_bytes_max = request_bytes_max(&self.config) as u64;
        });
        engine.command_renames = CommandRenames::of(&self.config);
        engine.process_info.stopwatch = self.stopwatch;
        engine.data.enter_setting(&self.setting, 0);
        engine
    }
}

impl Loan {
    /// The estimated work in microseconds.
    pub fn expected_us(&self) -> u64 {
        self.request.steps * 1_000 / squall_store::budget::STEPS_PER_MS as u64
    }
}

impl Repayment {
    /// The client of the request, unless that was abandoned.
    pub fn answered_client(&self) -> Option<ClientId> {
        self.answer.as_ref().map(|_| self.request.client)
    }
}

impl Borrower {
    pub fn run(&mut self, loan: Loan) -> Repayment {
        // After CONFIG SET, the old engine would choose other encodings and raise other events.
        self.0.take_if(|private| !Arc::ptr_eq(&private.server_config, &loan.terms.config));
        let private = self.0.get_or_insert_with(|| Box::new(PrivateEngine::new(&loan.terms)));
        let repayment = private.run(loan);
        if repayment.answer.is_none() {
            // The script may have left something in the VM, and none of its statistics or effects must count.
            self.0 = None;
        }
        repayment
    }
}

impl PrivateEngine {
    fn new(terms: &Terms) -> PrivateEngine {
        // The address marks the entries of the command logs that get the real client's.
        let mut session = Session::new(ClientId(0), "client".to_owned(), String::new(), true, terms.started);
        session.replies_at_once = true;
        PrivateEngine { engine: terms.create_engine(1), session, server_config: Arc::clone(&terms.config) }
    }

    fn run(&mut self, loan: Loan) -> Repayment {
        let Loan { place, mut request, terms, .. } = loan;
        self.engine.data.enter_setting(&terms.setting, loan.seed);
        self.engine.data.put_entries(BORROWER_DB, loan.entries);
        self.session.protocol = loan.protocol;
        self.session.no_touch = loan.no_touch;
        self.session.transaction = loan.transaction;
        self.engine.confinement = Some(Box::new(Confinement {
            keys: std::mem::take(&mut request.keys),
            db: request.db,
            user: loan.user,
            has_memory_limit: terms.config.maxmemory_bytes != 0,
            lent_bytes: self.engine.data.keyspace.db(BORROWER_DB).entry_bytes(),
            originals: Default::default(),
            commands: vec![request.row.id],
            script_runs: Vec::new(),
        }));

        let reply = self.execute(&request, &loan.script_texts);

        let engine = &mut self.engine;
        let mut confinement = engine.confinement.take().expect("it was set above");
        if reply.is_none() {
            confinement.undo(&mut engine.data);
        }
        let entries = engine.data.take_entries(BORROWER_DB, &confinement.keys);
        assert!(engine.data.keyspace.is_empty(), "a command on lent keys creates only keys that it names");
        let answer = reply.map(|reply| Answer {
            reply,
            side_effects: engine.data.take_side_effects(),
            tally: Tally::take(engine, *confinement),
        });
        Repayment { place, request, entries, answer }
    }

    /// Returns the reply, or `None` if the request has to be abandoned.
    fn execute(&mut self, request: &HeavyRequest, script_texts: &[Bytes]) -> Option<Output> {
        let PrivateEngine { engine, session, .. } = self;
        let has_scripts = !request.scripts.is_empty();
        if has_scripts {
            for (digest, text) in request.scripts.iter().zip(script_texts) {
                engine.scripts.cache(*digest, text, false).ok()?;
            }
            // The cache is bounded, so one script of a transaction can have displaced another.
            if !request.scripts.iter().all(|digest| engine.scripts.cached.contains_key(digest)) {
                return None;
            }
            engine.scripts.eval_vm().confine().ok()?;
        }
        let confinement = engine.confinement.as_mut()?;
        for queued in session.transaction.iter().flat_map(|transaction| &transaction.queued) {
            let call = Call::find(engine.table, queued.as_args()).expect("only known commands are queued");
            confinement.note_command(call.row.id);
            // If a script of the transaction is abandoned, the writes around it have to be undone too.
            if has_scripts && call.row.lending.is_some() && !confinement.prepare(&engine.data, &call) {
                return None;
            }
        }
        let mut reply = Output::new();
        engine.begin_turn(engine.data.now);
        engine.set_caller(session);
        engine.call(request.row, session, &mut reply, request.args.as_args(), &mut NoNode);
        let is_abandoned = has_scripts && engine.scripts.eval_vm().channel.is_abandoned.get();
        (!is_abandoned).then_some(reply)
    }
}
