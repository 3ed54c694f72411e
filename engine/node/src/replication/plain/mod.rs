//! A plain server's side of `squall-lineage`. That crate has all rules, and this folder has the sockets and the files: it
//! describes the server to the rules, and carries out their events.
//!
//! - `reading` reads the record of decisions, and `record_file` writes it. `marks` keeps the lineage in the data files.
//! - `exchange` carries reports before each sync, and `call` at other times.
//! - `fetch` receives the writes of a catch-up, and `gift` sends them.
//! - `operators` takes REPLICAOF, and what sentinels say in the names of their connections.

mod call;
mod exchange;
mod fetch;
mod gift;
mod marks;
mod operators;
mod reading;
mod record_file;

use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_lineage::{
    AttachedReplica, Callee, Decisions, Event, Link, Plain, ReplicaOf, Sentinels, Settings, Setup, Situation,
    Storage, Stream, Transfer,
};
use squall_replication::Primary;

use self::call::Call;
pub(super) use self::fetch::{Fetch, OPTION as CATCH_UP_OPTION};
use self::gift::Gift;
pub(super) use self::marks::generation_of_file;
pub(super) use self::operators::{claims, is_sentinel};
use self::reading::Reading;
pub(super) use self::record_file::RecordFile;
pub use self::record_file::decisions_file;
use super::authority::GroupSide;
use super::role::Role;
use super::{Replication, offset_after_flush, options};
use crate::effect::Effects;
use crate::persistence::Persistence;

pub(super) struct PlainSide {
    pub rules: Plain,
    pub file: RecordFile,
    reading: Option<Reading>,
    /// This replica's call to its primary, beside the link.
    call: Call,
    /// The call to the configured primary, if the role is another one.
    inquiry: Call,
    /// The writes that this replica sends back to its primary.
    gift: Option<Gift>,
    /// After a sentinel's FAILOVER: until when writers wait for the sentinel to disconnect them.
    pub holds_writers_until: Option<Mono>,
    /// This server has left its group, but a restart would still make it a member.
    pub may_return_to_group: bool,
}

impl PlainSide {
    pub fn new(decisions: Decisions, file: RecordFile, now: Mono) -> PlainSide {
        PlainSide {
            rules: Plain::new(decisions, now),
            file,
            reading: None,
            call: Call::default(),
            inquiry: Call::default(),
            gift: None,
            holds_writers_until: None,
            may_return_to_group: false,
        }
    }

    /// Closes the connections, because the server enters a group.
    pub fn into_member(mut self, engine: &mut Engine, effects: &mut Effects) -> GroupSide {
        self.call.hang_up(effects);
        self.inquiry.hang_up(effects);
        self.end_gift(engine, effects);
        GroupSide { decisions: self.rules.decisions().clone(), file: self.file }
    }
}

impl Replication {
    /// Puts a question to the rules. Returns `None` unless this server is plain.
    pub(super) fn ask<R>(
        &self,
        engine: &Engine,
        question: impl FnOnce(&Plain, &Situation<'_>) -> R,
    ) -> Option<R> {
        Some(question(
            self.rules()?,
            &situation(engine, &self.role, &self.primary, self.copying.is_running()),
        ))
    }

    /// Gives the rules an input, and carries out their events. Returns `None` unless this server is plain.
    pub(super) fn tell<R>(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        input: impl FnOnce(&mut Plain, &Situation<'_>) -> R,
    ) -> Option<R> {
        let result = self.give_input(engine, input);
        self.carry_out_events(engine, effects);
        result
    }

    fn give_input<R>(
        &mut self,
        engine: &Engine,
        input: impl FnOnce(&mut Plain, &Situation<'_>) -> R,
    ) -> Option<R> {
        let rules = &mut self.authority.plain_mut()?.rules;
        Some(input(rules, &situation(engine, &self.role, &self.primary, self.copying.is_running())))
    }

    fn carry_out_events(&mut self, engine: &mut Engine, effects: &mut Effects) {
        while let Some(side) = self.authority.plain_mut()
            && let Some(event) = side.rules.poll_event()
        {
            match event {
                Event::Ask { callee, address, question } => {
                    let call = if callee == Callee::Primary { &mut side.call } else { &mut side.inquiry };
                    call.ask_if_due(engine, effects, address, &question);
                }
                Event::HangUp => std::mem::take(&mut side.inquiry).hang_up(effects),
                Event::Fetch { giver, attempt } => self.begin_fetch(engine, effects, giver, attempt),
                Event::EndFetch => self.end_fetch(engine, effects),
                Event::Store { follows, is_demotion } => {
                    let record = side.rules.decisions().record().expect("a decision follows the reading");
                    side.file.note_decision(record, follows, is_demotion, engine.data.now.mono);
                }
                Event::Log { level, message } => effects.log(level, message),
            }
        }
        engine.node_status.is_cut_off = self.rules().is_some_and(Plain::is_cut_off);
    }

    /// Does the periodic work of a plain server.
    pub fn review(&mut self, engine: &mut Engine, persistence: &Persistence, effects: &mut Effects) {
        let Some(side) = self.authority.plain_mut() else { return };
        side.holds_writers_until.take_if(|until| *until <= engine.data.now.mono);
        side.call.give_up_if_overdue(effects, engine.data.now.mono);
        let (storage, claims) = (storage(engine, persistence), claims(engine));
        self.give_input(engine, |rules, server| rules.review(server, storage, &claims));
        self.carry_out_events(engine, effects);
        self.decide_on_writes(engine);
    }

    pub(super) fn stream(&self, engine: &Engine) -> Stream {
        stream(engine, &self.role, &self.primary)
    }
}

pub(super) fn setup(engine: &Engine) -> Setup {
    let config = &engine.config;
    Setup {
        run_id: engine.run_id.clone(),
        data_path: format!("{}/{}", config.dir, config.dbfilename),
        record_path: decisions_file(config),
        replicaof: address_of(&config.replicaof),
        ports: [config.port, config.tls_port],
        remembers_role: config.remember_role,
    }
}

pub(super) fn address_of(replicaof: &Option<(String, u16)>) -> ReplicaOf {
    replicaof.as_ref().map(|(host, port)| Address::new(host, *port))
}

fn storage(engine: &Engine, persistence: &Persistence) -> Storage {
    if engine.config.appendonly {
        Storage::Log
    } else if persistence.keeps_files(engine) {
        Storage::Snapshot { last_save_began: persistence.last_save_began }
    } else {
        Storage::Nothing
    }
}

fn stream(engine: &Engine, role: &Role, primary: &Primary) -> Stream {
    Stream {
        id: primary.history().id,
        offset: primary.history().offset.0,
        next_offset: offset_after_flush(engine, primary),
        is_counted: primary.has_backlog(),
        changes: engine.node_status.saved_changes + engine.data.dirty,
        is_following: role.is_following(),
    }
}

fn situation<'a>(engine: &'a Engine, role: &'a Role, primary: &Primary, is_copying: bool) -> Situation<'a> {
    let config = &engine.config;
    let now = engine.data.now;
    let replicas = primary.replicas(now.mono).map(|(connection, facts)| AttachedReplica {
        connection,
        address: facts.address,
        silent_for: Nanos::from_secs(facts.lag_seconds),
    });
    Situation {
        now,
        settings: Settings {
            keeps_dataset: config.replica_keep_dataset,
            catch_up_timeout: Nanos::from_secs(config.catch_up_timeout_seconds),
            stops_when_cut_off: config.stop_writes_when_cut_off,
            ping_period: Nanos::from_secs(config.repl_ping_replica_period_seconds),
            announced_host: &config.replica_announce_ip,
            announced_port: options::listening_port(config),
        },
        role: described(role, now.mono),
        handover: role.handover(),
        stream: stream(engine, role, primary),
        has_data: engine.has_data(),
        is_loading: engine.data.loading,
        is_copying,
        replicas: replicas.collect(),
        sentinels: match engine.subscriptions.is_watched_by_sentinel() {
            false => Sentinels::Absent,
            true if engine.node_status.is_named_by_sentinel => Sentinels::NameThisServer,
            true => Sentinels::NameAnother,
        },
    }
}

fn described(role: &Role, now: Mono) -> squall_lineage::Role<'_> {
    match role {
        Role::Loading { will_follow } => squall_lineage::Role::Loading { will_follow: will_follow.as_ref() },
        Role::Waiting { .. } => squall_lineage::Role::Waiting,
        Role::CatchingUp { fetch } => {
            squall_lineage::Role::CatchingUp(fetch.as_deref().map_or(Transfer::Over, Fetch::progress))
        }
        Role::Leading { .. } => squall_lineage::Role::Leading,
        Role::Following { link, .. } => squall_lineage::Role::Following(Link {
            primary: &link.primary,
            is_streaming: link.is_streaming(),
            has_found_primary: link.has_found_primary(),
            is_ordered: link.is_ordered,
            refuses: link.refuses_other_dataset,
            refused_at: link.refused_at,
            down_for: link.history.down_for(now),
            silent_for: link.replica.silent_for(now),
            chain: &link.primary_chain,
            own_address: link.own_address.as_ref(),
        }),
    }
}
