//! A monitored replica set: one primary, its replicas, and the other sentinels that watch it.

use std::collections::BTreeMap;

use squall_base::{Address, LogLevel};
use squall_clock::{Mono, Nanos, Now};

use crate::config::{ReplicaSetConfig, Settings};
use crate::core::Core;
use crate::failover::Failover;
use crate::peer::Opinion;
use crate::server::{Role, Server};

pub(crate) type ReplicaSets = BTreeMap<String, ReplicaSet>;

pub(crate) struct ReplicaSet {
    pub name: String,
    pub settings: Settings,
    /// The primary's key in `servers`.
    pub primary: Address,
    pub servers: BTreeMap<Address, Server>,
    /// By the id of the sentinel.
    pub opinions: BTreeMap<String, Opinion>,
    /// The most sentinels that have run at the same time, including this one: see `seats`. At a start, all in the file count.
    pub seats: usize,
    /// The epoch of the failover that made this server the primary.
    pub config_epoch: u64,
    /// A host name under which the primary follows a server that is known under another address.
    pub alias: Option<Address>,
    /// The epoch of this sentinel's last vote, and whom it was for. A restart forgets the name.
    pub vote_epoch: u64,
    pub voted_for: Option<String>,
    pub voted_at: Option<Mono>,
    /// Since when enough sentinels agree that the primary is down.
    pub objectively_down_since: Option<Mono>,
    pub failover: Option<Failover>,
    /// When a failover was tried last, by this sentinel or by one that it has voted for.
    pub tried_at: Option<Mono>,
    /// What the log was last told about a replica that only an operator may promote.
    pub logged_objection: Option<String>,
    /// The attempt after which the log was told that the next one has to wait.
    pub wait_logged_for: Option<Mono>,
    /// Elections of this sentinel that have timed out since the primary was last up.
    pub election_timeouts: u32,
    /// How often this sentinel has switched to another primary since its start.
    pub failovers: u64,
}

impl ReplicaSet {
    pub fn new(config: ReplicaSetConfig, now: Now) -> ReplicaSet {
        let primary = Server::new(config.primary.clone(), Role::Primary, now);
        let mut servers = BTreeMap::from([(config.primary.clone(), primary)]);
        for address in config.replicas {
            servers.entry(address.clone()).or_insert_with(|| Server::new(address, Role::Replica, now));
        }
        for (address, server) in &mut servers {
            server.is_stale = config.stale_replicas.contains(address);
            server.info.keeps_files = !config.servers_without_files.contains(address);
        }
        ReplicaSet {
            name: config.name,
            settings: config.settings,
            primary: config.primary,
            servers,
            opinions: config.sentinels.iter().map(|(id, _)| (id.clone(), Opinion::new(now))).collect(),
            seats: config.sentinels.len() + 1,
            config_epoch: config.config_epoch,
            alias: None,
            vote_epoch: config.vote_epoch,
            voted_for: None,
            // The leader that it has voted for may be at work.
            voted_at: (config.vote_epoch > config.config_epoch).then_some(now.mono),
            objectively_down_since: None,
            failover: None,
            tried_at: None,
            logged_objection: None,
            wait_logged_for: None,
            election_timeouts: 0,
            failovers: 0,
        }
    }

    pub fn primary(&self) -> &Server {
        &self.servers[&self.primary]
    }

    pub fn primary_mut(&mut self) -> &mut Server {
        self.servers.get_mut(&self.primary).expect("the primary is one of the servers")
    }

    pub fn replicas(&self) -> impl Iterator<Item = &Server> {
        self.servers.values().filter(|server| server.address != self.primary)
    }

    /// The server that another server or a sentinel means by an address.
    pub fn server_at(&self, address: &Address) -> Option<&Server> {
        self.servers.get(address).or_else(|| self.servers.values().find(|server| server.is_at(address)))
    }

    pub fn down_after(&self) -> Nanos {
        Nanos::from_millis(self.settings.down_after_ms)
    }

    pub fn failover_timeout(&self) -> Nanos {
        Nanos::from_millis(self.settings.failover_timeout_ms)
    }

    pub fn is_objectively_down(&self) -> bool {
        self.objectively_down_since.is_some()
    }

    /// The server that clients should use: while a failover reconfigures the replicas, that is the promoted one.
    pub fn current_primary(&self) -> &Server {
        let promoted = self.failover.as_ref().and_then(Failover::promoted);
        promoted.and_then(|address| self.servers.get(address)).unwrap_or_else(|| self.primary())
    }

    /// A replica that was not known before. True if it is one.
    pub fn learn_replica(&mut self, core: &mut Core, address: &Address) -> bool {
        if self.server_at(address).is_some() {
            return false;
        }
        self.servers.insert(address.clone(), Server::new(address.clone(), Role::Replica, core.now));
        self.event_of_server(core, LogLevel::Notice, "+slave", address, "");
        core.changed();
        true
    }

    /// Another server is the primary from now on. The old one becomes a replica.
    pub fn switch_primary(&mut self, core: &mut Core, address: &Address) {
        // A failover of this sentinel that another one has overtaken may have told clients of its own choice.
        let told = if self.primary == *address { &self.current_primary().address } else { &self.primary };
        let old = told.clone();
        if self.primary().reported == Role::Primary && !self.settings.is_redis_compatible {
            self.primary_mut().is_stale = true;
        }
        self.primary = address.clone();
        self.failovers += 1;
        let now = core.now;
        self.servers
            .entry(address.clone())
            .or_insert_with(|| Server::new(address.clone(), Role::Primary, now));
        self.primary_mut().is_stale = false;
        self.primary_mut().missed = Nanos::ZERO;
        self.objectively_down_since = None;
        self.failover = None;
        // The failover that this sentinel has voted for is over, so the next one need not wait.
        self.voted_at = None;
        self.tried_at = None;
        self.election_timeouts = 0;
        for server in self.servers.values_mut() {
            server.reconfiguration = None;
            server.down_since = None;
            server.reported_at = now.mono;
            // INFO tells soon whether each server has the role that it should have.
            server.info_asked_at = None;
        }
        self.opinions.values_mut().for_each(|opinion| opinion.primary_down = None);
        core.changed();
        let (from, to) = (self.shown(core, &old), self.shown(core, address));
        let text = squall_sentinel_format::switch_message(&self.name, &from, &to);
        self.event(core, LogLevel::Warning, "+switch-master", &text);
        let replicas: Vec<Address> = self.replicas().map(|replica| replica.address.clone()).collect();
        for replica in replicas {
            self.event_of_server(core, LogLevel::Notice, "+slave", &replica, "");
        }
    }

    /// Forgets replicas and sentinels, and everything that was decided (`SENTINEL RESET`).
    pub fn reset(&mut self, core: &mut Core) {
        let primary = self.primary.clone();
        self.close_links(core);
        self.servers.clear();
        self.servers.insert(primary.clone(), Server::new(primary, Role::Primary, core.now));
        self.opinions.clear();
        self.seats = 1;
        self.objectively_down_since = None;
        self.failover = None;
        self.tried_at = None;
        self.voted_at = None;
        core.changed();
    }

    pub fn close_links(&mut self, core: &mut Core) {
        for server in self.servers.values_mut() {
            server.commands.close(core);
            server.feed.close(core);
        }
    }

    /// An address as clients and other sentinels are told it: an IP where it is known, unless names are wanted.
    pub fn shown(&self, core: &Core, address: &Address) -> Address {
        let resolved = self.servers.get(address).and_then(|server| server.resolved.clone());
        match resolved {
            Some(ip) if !core.globals.announce_hostnames => Address::new(ip, address.port),
            _ => address.clone(),
        }
    }
}
