//! The steps of a failover, as the sentinel that leads it takes them.
//!
//! ```text
//! Electing -> Selecting -> Promoting -> Reconfiguring -> the replica set has another primary
//!                 |            ^
//!                 +-> PlannedFailover, if the primary takes part (SENTINEL FAILOVER ... COORDINATED)
//! ```
//!
//! `selection` chooses the replica, and `confirmation` calls a failover off if the primary is back before the order has left.

mod confirmation;
mod selection;

use squall_base::{Address, LogLevel};
use squall_clock::{Mono, Nanos};

use crate::core::{Core, Crash};
use crate::link::Request;
use crate::replica_set::ReplicaSet;
use crate::server::{Reconfiguration, Role, Stage};

/// Sentinels begin after a random delay, so that one of them gets all votes.
pub(crate) const DELAY_MAX_MS: u64 = 1_000;

#[derive(Clone, Debug)]
pub(crate) struct Failover {
    pub epoch: u64,
    pub kind: FailoverKind,
    pub step: Step,
    /// When the current step began.
    pub since: Mono,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FailoverKind {
    /// The primary is down.
    Automatic,
    /// An operator wants it, without asking the other sentinels.
    Forced,
    /// An operator wants it, and the primary does a planned failover when the replica has everything.
    Coordinated,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    Electing,
    Selecting,
    PlannedFailover(Address),
    Promoting { replica: Address, is_ordered: bool },
    Reconfiguring(Address),
}

impl Failover {
    /// Whether the other sentinels are asked for their votes.
    pub fn wants_votes(&self) -> bool {
        self.step == Step::Electing && self.kind != FailoverKind::Forced
    }

    /// The replica that has become a primary.
    pub fn promoted(&self) -> Option<&Address> {
        match &self.step {
            Step::Reconfiguring(address) => Some(address),
            _ => None,
        }
    }
}

impl ReplicaSet {
    /// Starts a failover if the primary is objectively down, there is a candidate, and no other attempt was made recently.
    pub fn start_failover_if_needed(&mut self, core: &mut Core) {
        if !self.is_objectively_down() || self.failover.is_some() {
            return;
        }
        // A leader without a candidate would only keep the votes from a sentinel that knows one.
        if !self.settings.is_redis_compatible && !self.has_candidate(core) {
            return self.explain_missing_candidate(core);
        }
        let rest = match self.primary_asks_for_failover() {
            // An empty primary keeps a replica of Redis from syncing only for a minute.
            true => self.election_timeout(core),
            false => Nanos(2 * self.failover_timeout().0),
        };
        if let Some(tried) = self.tried_at
            && core.now.mono.since(tried) < rest
        {
            if self.wait_logged_for != Some(tried) {
                self.wait_logged_for = Some(tried);
                let seconds = (tried + rest).since(core.now.mono).as_secs();
                let message =
                    format!("Next failover delay: I will not start a failover for {seconds} seconds");
                core.log(LogLevel::Warning, message);
            }
            return;
        }
        self.start_failover(core, FailoverKind::Automatic);
    }

    pub fn start_failover(&mut self, core: &mut Core, kind: FailoverKind) {
        core.epoch = core.epoch.saturating_add(1);
        core.changed();
        let since = core.now.mono;
        self.failover = Some(Failover { epoch: core.epoch, kind, step: Step::Electing, since });
        self.tried_at = Some(since + core.random_ms(DELAY_MAX_MS));
        for opinion in self.opinions.values_mut() {
            opinion.asked_at = None;
        }
        core.event(LogLevel::Warning, "+new-epoch", &core.epoch.to_string());
        self.event_of_primary(core, LogLevel::Warning, "+try-failover", "");
    }

    /// Takes the next step, if it is time.
    pub fn advance_failover(&mut self, core: &mut Core) {
        let Some(failover) = self.failover.clone() else { return };
        match failover.step {
            Step::Electing => self.await_election(core, &failover),
            Step::Selecting => self.select_replica(core, &failover),
            Step::PlannedFailover(replica) => {
                if core.now.mono.since(failover.since) > self.failover_timeout() {
                    self.order_primary(core, &["FAILOVER", "ABORT"], Request::Other);
                    self.event_of_server(
                        core,
                        LogLevel::Warning,
                        "-failover-abort-slave-timeout",
                        &replica,
                        "",
                    );
                    self.failover = None;
                }
            }
            Step::Promoting { replica, is_ordered } => {
                self.promote(core, &failover.since, &replica, is_ordered);
            }
            Step::Reconfiguring(promoted) => self.reconfigure_replicas(core, failover.since, &promoted),
        }
    }

    fn await_election(&mut self, core: &mut Core, failover: &Failover) {
        let is_leader = failover.kind == FailoverKind::Forced
            || self.leader(core, failover.epoch).is_some_and(|leader| leader == core.my_id);
        if is_leader {
            self.event_of_primary(core, LogLevel::Warning, "+elected-leader", "");
            core.crash_if_wanted(Crash::AfterElection);
            self.event_of_primary(core, LogLevel::Warning, "+failover-state-select-slave", "");
            // The last reports may be ten seconds old, and do not tell which replica has most.
            if !self.settings.is_redis_compatible {
                self.servers.values_mut().for_each(|server| server.info_asked_at = None);
            }
            return self.enter(core, Step::Selecting);
        }
        let timeout = self.election_timeout(core);
        if core.now.mono.since(failover.since) <= timeout {
            return;
        }
        if !self.settings.is_redis_compatible {
            self.election_timeouts += 1;
            // Sentinels that start within the time that a vote takes would split the votes again.
            self.tried_at = self.tried_at.map(|tried| tried + core.random_ms(timeout.as_millis()));
        }
        // This sentinel is not at work, so its vote for itself need not keep it from voting for another.
        if self.voted_for.as_ref() == Some(&core.my_id) {
            self.voted_at = None;
        }
        self.event_of_primary(core, LogLevel::Warning, "-failover-abort-not-elected", "");
        self.failover = None;
    }

    /// Votes wait for disks. So the timeout doubles with each election that has timed out, up to `failover-timeout`.
    fn election_timeout(&self, core: &Core) -> Nanos {
        let first = Nanos::from_millis(core.timings.election_timeout_ms);
        Nanos(first.0.saturating_mul(2u64.saturating_pow(self.election_timeouts)))
            .min(self.failover_timeout())
    }

    fn select_replica(&mut self, core: &mut Core, failover: &Failover) {
        let is_late = core.now.mono.since(failover.since) > core.timings.ping_period();
        let awaits_reports = !is_late && !self.settings.is_redis_compatible;
        if awaits_reports && self.replicas().any(|replica| replica.owes_report(failover.since)) {
            return;
        }
        let best = match failover.kind {
            FailoverKind::Automatic => self.best_candidate(core),
            FailoverKind::Forced | FailoverKind::Coordinated => self.best_replica(core),
        };
        let Some(replica) = best else {
            self.event_of_primary(core, LogLevel::Warning, "-failover-abort-no-good-slave", "");
            self.explain_missing_candidate(core);
            self.failover = None;
            return;
        };
        // An order on a silent link is carried out whenever a partition ends, and perhaps while no sentinel can tell the old
        // primary. Both would then take writes. So the replica has to answer first, or it counts as down and another is chosen.
        if self.servers[&replica].owes_report(failover.since) && !self.settings.is_redis_compatible {
            return;
        }
        self.event_of_server(core, LogLevel::Warning, "+selected-slave", &replica, "");
        if failover.kind == FailoverKind::Coordinated {
            let target = self.shown(core, &replica);
            let (port, timeout) = (target.port.to_string(), self.settings.failover_timeout_ms.to_string());
            let words = ["FAILOVER", "TO", &target.host, &port, "TIMEOUT", &timeout];
            self.order_primary(core, &words, Request::PlannedFailover);
            self.event_of_server(core, LogLevel::Notice, "+failover-state-wait-promotion", &replica, "");
            self.servers.get_mut(&replica).expect("it was selected").info_asked_at = None;
            return self.enter(core, Step::PlannedFailover(replica));
        }
        self.event_of_server(core, LogLevel::Notice, "+failover-state-send-slaveof-noone", &replica, "");
        self.enter(core, Step::Promoting { replica, is_ordered: false });
        self.begin_confirmation(core);
    }

    fn promote(&mut self, core: &mut Core, since: &Mono, replica: &Address, is_ordered: bool) {
        if core.now.mono.since(*since) > self.failover_timeout() {
            self.event_of_server(core, LogLevel::Warning, "-failover-abort-slave-timeout", replica, "");
            self.failover = None;
            return;
        }
        let is_connected = self.servers.get(replica).is_some_and(|server| server.commands.is_open());
        if !is_ordered && is_connected && !self.awaits_confirmation(core, *since, replica) {
            self.order_role(core, replica, None);
            self.event_of_server(core, LogLevel::Notice, "+failover-state-wait-promotion", replica, "");
            self.enter(core, Step::Promoting { replica: replica.clone(), is_ordered: true });
        }
    }

    /// The selected replica reports that it is a primary.
    pub fn promoted(&mut self, core: &mut Core, replica: &Address) {
        let Some(failover) = &self.failover else { return };
        let (epoch, is_coordinated) = (failover.epoch, failover.kind == FailoverKind::Coordinated);
        self.config_epoch = epoch;
        core.changed();
        self.event_of_server(core, LogLevel::Warning, "+promoted-slave", replica, "");
        core.crash_if_wanted(Crash::AfterPromotion);
        self.event_of_primary(core, LogLevel::Warning, "+failover-state-reconf-slaves", "");
        self.run_reconfig_script(core, "leader", "start", replica);
        self.enter(core, Step::Reconfiguring(replica.clone()));
        // The other sentinels are told at once, and the old primary is, if it can still be reached.
        self.servers.values_mut().for_each(|server| server.published_at = None);
        self.opinions.values_mut().for_each(|opinion| opinion.published_at = None);
        if is_coordinated {
            // Redis and Valkey would otherwise restart in their former roles.
            self.order_primary(core, &["CONFIG", "REWRITE"], Request::Other);
            if let Some(promoted) = self.servers.get_mut(replica) {
                promoted.commands.send_durably(
                    core,
                    &[self.settings.command("CONFIG"), "REWRITE"],
                    Request::Other,
                );
            }
            // The old primary is a replica already. Its clients have to ask where the new one is.
            self.order_primary(core, &["CLIENT", "KILL", "TYPE", "normal"], Request::Other);
            self.order_primary(core, &["CLIENT", "KILL", "TYPE", "pubsub"], Request::Other);
        } else if !self.is_silent(core, &self.primary) && !self.settings.is_redis_compatible {
            let old = self.primary.clone();
            self.order_role(core, &old, Some(replica));
        }
    }

    /// Makes the other replicas follow the new primary, `parallel-syncs` at a time.
    fn reconfigure_replicas(&mut self, core: &mut Core, since: Mono, promoted: &Address) {
        let (now, timeout) = (core.now.mono, self.failover_timeout());
        let reconf_timeout = Nanos::from_millis(core.timings.replica_reconf_timeout_ms);
        let is_over = now.since(since) > timeout;
        let (mut busy, mut waiting) = (0, Vec::new());
        for replica in self.servers.values_mut() {
            if replica.address == self.primary || replica.address == *promoted {
                continue;
            }
            match &mut replica.reconfiguration {
                Some(Reconfiguration { stage: Stage::Done, .. }) => {}
                // The order got lost, or the replica cannot follow: later orders repair that.
                Some(state) if state.stage == Stage::Sent && now.since(state.since) > reconf_timeout => {
                    state.stage = Stage::Done;
                }
                _ if replica.down_since.is_some() => {}
                Some(_) => busy += 1,
                None => waiting.push(replica.address.clone()),
            }
        }
        if !is_over && (busy > 0 || !waiting.is_empty()) {
            let free = (self.settings.parallel_syncs as usize).saturating_sub(busy);
            for replica in waiting.iter().take(free) {
                self.follow_promoted(core, replica, promoted);
            }
            return;
        }
        if is_over {
            self.event_of_primary(core, LogLevel::Warning, "+failover-end-for-timeout", "");
            for replica in &waiting {
                self.follow_promoted(core, replica, promoted);
            }
        }
        self.event_of_primary(core, LogLevel::Warning, "+failover-end", "");
        self.run_reconfig_script(core, "leader", "end", promoted);
        self.switch_primary(core, promoted);
    }

    fn follow_promoted(&mut self, core: &mut Core, replica: &Address, promoted: &Address) {
        if !self.servers[replica].commands.is_open() {
            return;
        }
        let server = self.servers.get_mut(replica).expect("it was found above");
        server.reconfiguration = Some(Reconfiguration { stage: Stage::Sent, since: core.now.mono });
        self.order_role(core, replica, Some(promoted));
        self.event_of_server(core, LogLevel::Notice, "+slave-reconf-sent", replica, "");
    }

    /// Orders a server to become a primary, or a replica of another one. Its clients are disconnected, so that they
    /// ask for the primary again. A server that leads already keeps them, since they are at the right address.
    pub fn order_role(&mut self, core: &mut Core, address: &Address, primary: Option<&Address>) {
        let (host, port) = match primary {
            Some(primary) => {
                let shown = self.shown(core, primary);
                (shown.host, shown.port.to_string())
            }
            None => ("NO".to_owned(), "ONE".to_owned()),
        };
        let settings = &self.settings;
        let Some(server) = self.servers.get_mut(address) else { return };
        let (slaveof, config) = (settings.command("SLAVEOF"), settings.command("CONFIG"));
        let client = settings.command("CLIENT");
        let leads_already =
            primary.is_none() && server.reported == Role::Primary && !settings.is_redis_compatible;
        let mut send = |words: &[&str]| server.commands.send_durably(core, words, Request::Other);
        send(&[settings.command("MULTI")]);
        send(&[slaveof, &host, &port]);
        send(&[config, "REWRITE"]);
        if !leads_already {
            send(&[client, "KILL", "TYPE", "normal"]);
            send(&[client, "KILL", "TYPE", "pubsub"]);
        }
        send(&[settings.command("EXEC")]);
        // Its answer tells whether the order was carried out. Redis waits for the next regular report.
        if !settings.is_redis_compatible {
            server.info_asked_at = None;
        }
    }

    fn order_primary(&mut self, core: &mut Core, words: &[&str], request: Request) {
        let name = self.settings.command(words[0]).to_owned();
        let words: Vec<&str> = std::iter::once(name.as_str()).chain(words[1..].iter().copied()).collect();
        self.primary_mut().commands.send_durably(core, &words, request);
    }

    /// The primary refuses the planned failover.
    pub fn planned_failover_refused(&mut self, core: &mut Core, reason: &str) {
        if let Some(Failover { step: Step::PlannedFailover(_), .. }) = &self.failover {
            core.log(
                LogLevel::Warning,
                format!("The primary of {} refuses the failover: {reason}", self.name),
            );
            self.event_of_primary(core, LogLevel::Warning, "-failover-abort-master-refused", "");
            self.failover = None;
        }
    }

    fn enter(&mut self, core: &Core, step: Step) {
        if let Some(failover) = &mut self.failover {
            failover.step = step;
            failover.since = core.now.mono;
        }
    }

    /// Whether a replica reports that it has carried out the order to become the primary.
    pub fn is_being_promoted(&self, address: &Address) -> bool {
        self.failover.as_ref().is_some_and(|failover| match &failover.step {
            Step::PlannedFailover(replica) | Step::Promoting { replica, is_ordered: true } => {
                replica == address
            }
            _ => false,
        }) && self.servers[address].reported == Role::Primary
    }

    /// Tells the client-reconfig-script where the primary is.
    pub fn run_reconfig_script(&self, core: &mut Core, role: &str, state: &str, to: &Address) {
        if self.settings.reconfig_script.is_empty() {
            return;
        }
        let (from, to) = (self.shown(core, &self.primary), self.shown(core, to));
        let words =
            [&self.name, role, state, &from.host, &from.port.to_string(), &to.host, &to.port.to_string()];
        let arguments = words.map(str::to_owned).to_vec();
        core.schedule_script(&self.settings.reconfig_script, arguments);
    }
}
