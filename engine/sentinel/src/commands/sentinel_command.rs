//! The SENTINEL command.

use squall_base::{Address, LogLevel, glob_match};
use squall_sentinel_format::write_fields;

use super::status::{primary_fields, replica_fields, sentinel_fields};
use super::{Call, Outcome};
use crate::config::{ReplicaSetConfig, SetError, Settings, is_replica_set_name};
use crate::core::Crash;
use crate::effect::Effect;
use crate::failover::FailoverKind;
use crate::replica_set::ReplicaSet;
use crate::scripts::ScriptState;
use crate::sentinel::Sentinel;

const NO_REPLICA_SET: &str = "ERR No such master with that name";

const LOG_LEVELS: [(&str, LogLevel); 5] = [
    ("debug", LogLevel::Debug),
    ("verbose", LogLevel::Verbose),
    ("notice", LogLevel::Notice),
    ("warning", LogLevel::Warning),
    ("nothing", LogLevel::Nothing),
];

impl Sentinel {
    pub(super) fn sentinel_command(&mut self, subcommand: &str, mut call: Call<'_>) -> Outcome {
        let words = &call.words[2..];
        let core = &self.core;
        match subcommand {
            "masters" | "primaries" => {
                call.reply.array(self.replica_sets.len());
                self.replica_sets.values().for_each(|replica_set| {
                    write_fields(&mut call.reply, &primary_fields(core, replica_set))
                });
            }
            "master" | "primary" => {
                write_fields(&mut call.reply, &primary_fields(core, self.replica_set(words[0])?));
            }
            "replicas" | "slaves" => {
                let replica_set = self.replica_set(words[0])?;
                let announced: Vec<_> =
                    replica_set.replicas().filter(|replica| replica.info.is_announced).collect();
                call.reply.array(announced.len());
                for replica in announced {
                    write_fields(&mut call.reply, &replica_fields(core, replica_set, replica));
                }
            }
            "sentinels" => {
                let replica_set = self.replica_set(words[0])?;
                let known = replica_set
                    .opinions
                    .iter()
                    .filter_map(|(id, view)| Some((id, self.peers.get(id)?, view)));
                let known: Vec<_> = known.collect();
                call.reply.array(known.len());
                for (id, peer, opinion) in known {
                    write_fields(&mut call.reply, &sentinel_fields(core, replica_set, id, peer, opinion));
                }
            }
            "get-master-addr-by-name" | "get-primary-addr-by-name" => match self.primary_of(words[0]) {
                Some((host, port)) => {
                    call.reply.array(2);
                    call.reply.bulk_str(&host);
                    call.reply.bulk_str(&port.to_string());
                }
                None => call.reply.null_array(),
            },
            "myid" => call.reply.bulk_str(&core.my_id),
            "ckquorum" => return self.check_quorum(call),
            "is-master-down-by-addr" | "is-primary-down-by-addr" => return self.is_primary_down(call),
            "withdraw" => return self.withdraw(call),
            "failover" => return self.failover_command(call),
            "monitor" => return self.monitor(call),
            "remove" => return self.remove(call),
            "reset" => return self.reset(call),
            "set" => return self.set(call),
            "config" => return self.config(call),
            "debug" => return self.debug(call),
            "flushconfig" => {
                self.core.changed();
                call.reply.ok();
            }
            "simulate-failure" => return self.simulate_failure(call),
            "pending-scripts" => self.pending_scripts(call),
            "info-cache" => self.info_cache(call),
            _ => help(call),
        }
        Ok(())
    }

    fn replica_set(&self, name: &str) -> Result<&ReplicaSet, String> {
        self.replica_sets.get(name).ok_or_else(|| NO_REPLICA_SET.to_owned())
    }

    fn replica_set_mut(&mut self, name: &str) -> Result<&mut ReplicaSet, String> {
        self.replica_sets.get_mut(name).ok_or_else(|| NO_REPLICA_SET.to_owned())
    }

    fn check_quorum(&self, mut call: Call<'_>) -> Outcome {
        let replica_set = self.replica_set(call.words[2])?;
        if let Some(reason) = self.core.write_error() {
            return Err(format!("NOQUORUM This Sentinel cannot vote until it can write its file: {reason}"));
        }
        let quorum = replica_set.quorum();
        let (usable, has_quorum, has_majority) = (quorum.usable, quorum.is_reached(), quorum.has_majority());
        if has_quorum && has_majority {
            let text =
                format!("OK {usable} usable Sentinels. Quorum and failover authorization can be reached");
            call.reply.simple(&text);
            return Ok(());
        }
        let mut text = format!("NOQUORUM {usable} usable Sentinels. ");
        if !has_quorum {
            text.push_str("Not enough available Sentinels to reach the specified quorum for this master");
        }
        if !has_majority {
            text.push_str(if has_quorum { "" } else { ". " });
            text.push_str("Not enough available Sentinels to reach the majority and authorize a failover");
        }
        Err(text)
    }

    /// Another sentinel asks whether a primary is down, and perhaps for this one's vote.
    fn is_primary_down(&mut self, mut call: Call<'_>) -> Outcome {
        let [host, port, epoch, candidate] = call.words[2..] else {
            return Err("ERR syntax error".to_owned());
        };
        let not_a_number = || "ERR value is not an integer or out of range".to_owned();
        let port: u16 = port.parse().map_err(|_| not_a_number())?;
        let epoch: u64 = epoch.parse().map_err(|_| not_a_number())?;
        let address = Address::new(host, port);
        let core = &mut self.core;
        let replica_set =
            self.replica_sets.values_mut().find(|replica_set| replica_set.primary().is_at(&address));
        let (mut is_down, mut vote) = (false, (None, 0));
        if let Some(replica_set) = replica_set {
            is_down = core.tilt_since.is_none() && replica_set.primary().is_down();
            if candidate != "*" {
                vote = replica_set.vote(core, candidate, epoch);
            }
        }
        call.reply.array(3);
        call.reply.integer(i64::from(is_down));
        call.reply.bulk_str(vote.0.as_deref().unwrap_or("*"));
        call.reply.integer(i64::try_from(vote.1).unwrap_or(i64::MAX));
        Ok(())
    }

    /// Another sentinel has called its failover off.
    fn withdraw(&mut self, mut call: Call<'_>) -> Outcome {
        let [name, epoch, candidate] = call.words[2..] else { return Err("ERR syntax error".to_owned()) };
        let epoch = epoch.parse().map_err(|_| "ERR value is not an integer or out of range")?;
        self.replica_set_mut(name)?.release_vote(candidate, epoch);
        call.reply.ok();
        Ok(())
    }

    fn failover_command(&mut self, mut call: Call<'_>) -> Outcome {
        let kind = match call.words.get(3) {
            None => FailoverKind::Forced,
            Some(word) if word.eq_ignore_ascii_case("coordinated") => FailoverKind::Coordinated,
            Some(_) => return Err("ERR syntax error".to_owned()),
        };
        let replica_set = self.replica_sets.get_mut(call.words[2]).ok_or(NO_REPLICA_SET)?;
        if replica_set.failover.is_some() {
            return Err("INPROG Failover already in progress".to_owned());
        }
        if replica_set.best_replica(&self.core).is_none() {
            return Err("NOGOODSLAVE No suitable replica to promote".to_owned());
        }
        if kind == FailoverKind::Coordinated
            && (replica_set.primary().is_down() || !replica_set.primary().commands.is_open())
        {
            return Err("ERR The primary is not reachable, so it cannot take part in a coordinated failover"
                .to_owned());
        }
        self.core
            .log(LogLevel::Warning, format!("Executing user requested FAILOVER of '{}'", replica_set.name));
        replica_set.start_failover(&mut self.core, kind);
        call.reply.ok();
        Ok(())
    }

    fn monitor(&mut self, mut call: Call<'_>) -> Outcome {
        let [name, host, port, quorum] = call.words[2..] else { return Err("ERR syntax error".to_owned()) };
        let quorum: i64 = quorum.parse().map_err(|_| "ERR Invalid quorum".to_owned())?;
        let quorum = u32::try_from(quorum).ok().filter(|quorum| *quorum > 0);
        let quorum = quorum.ok_or("ERR Quorum must be 1 or greater.")?;
        let primary = Address::from_words(host, port).ok_or("ERR Invalid IP address or port specified")?;
        if !self.core.globals.resolve_hostnames && host.parse::<std::net::IpAddr>().is_err() {
            return Err("ERR Invalid IP address or hostname specified".to_owned());
        }
        if !is_replica_set_name(name) {
            return Err("ERR Invalid master name".to_owned());
        }
        if self.replica_sets.contains_key(name) {
            return Err("ERR Duplicate master name.".to_owned());
        }
        let replica_set = ReplicaSet::new(ReplicaSetConfig::new(name, primary, quorum), self.core.now);
        replica_set.event_of_primary(
            &mut self.core,
            LogLevel::Warning,
            "+monitor",
            &format!(" quorum {quorum}"),
        );
        self.replica_sets.insert(name.to_owned(), replica_set);
        self.core.changed();
        call.reply.ok();
        Ok(())
    }

    fn remove(&mut self, mut call: Call<'_>) -> Outcome {
        let mut replica_set = self.replica_sets.remove(call.words[2]).ok_or(NO_REPLICA_SET)?;
        replica_set.event_of_primary(&mut self.core, LogLevel::Warning, "-monitor", "");
        replica_set.give_lease_back(&mut self.core);
        replica_set.close_links(&mut self.core);
        self.forget_unused_peers();
        self.core.changed();
        call.reply.ok();
        Ok(())
    }

    fn reset(&mut self, mut call: Call<'_>) -> Outcome {
        let pattern = call.words[2].as_bytes();
        let mut count = 0;
        for replica_set in self
            .replica_sets
            .values_mut()
            .filter(|replica_set| glob_match(pattern, replica_set.name.as_bytes()))
        {
            replica_set.reset(&mut self.core);
            replica_set.event_of_primary(&mut self.core, LogLevel::Warning, "+reset-master", "");
            count += 1;
        }
        self.forget_unused_peers();
        call.reply.integer(count);
        Ok(())
    }

    /// Closes the links to sentinels that share no replica set with this one any more.
    pub(crate) fn forget_unused_peers(&mut self) {
        let replica_sets = &self.replica_sets;
        let is_known =
            |id: &str| replica_sets.values().any(|replica_set| replica_set.opinions.contains_key(id));
        self.peers.retain(&mut self.core, is_known);
    }

    fn set(&mut self, mut call: Call<'_>) -> Outcome {
        let denies_scripts = self.core.globals.deny_scripts_reconfig;
        let name = call.words[2];
        let mut settings = self.replica_set_mut(name)?.settings.clone();
        let mut changes = Vec::new();
        let mut rest = &call.words[3..];
        while let Some((option, values)) = rest.split_first() {
            let name = option.to_ascii_lowercase();
            let unknown = || format!("ERR Unknown option or number of arguments for SENTINEL SET '{option}'");
            let count =
                Settings::values_of(&name).filter(|count| values.len() >= *count).ok_or_else(unknown)?;
            if denies_scripts && name.ends_with("-script") {
                let text = "ERR Reconfiguration of scripts path is denied for security reasons. Check the \
                            deny-scripts-reconfig configuration directive in your Sentinel configuration";
                return Err(text.to_owned());
            }
            let shown = values[..count].join(" ");
            settings.set(&name, &values[..count]).map_err(|error| match error {
                SetError::Unknown => unknown(),
                SetError::Invalid => format!("ERR Invalid argument '{shown}' for SENTINEL SET '{option}'"),
            })?;
            let shown = if name == "auth-pass" { "******".to_owned() } else { shown };
            changes.push(format!(" {name} {shown}"));
            rest = &values[count..];
        }
        let replica_set = self.replica_sets.get_mut(name).expect("it was found above");
        let has_other_credentials = replica_set.settings.credentials != settings.credentials;
        replica_set.settings = settings;
        for change in changes {
            replica_set.event_of_primary(&mut self.core, LogLevel::Warning, "+set", &change);
        }
        if has_other_credentials {
            replica_set.close_links(&mut self.core);
        }
        self.core.changed();
        call.reply.ok();
        Ok(())
    }

    fn config(&mut self, mut call: Call<'_>) -> Outcome {
        let values = &call.words[3..];
        match call.words[2].to_ascii_lowercase().as_str() {
            "get" => {
                let wanted: Vec<String> = values.iter().map(|word| word.to_ascii_lowercase()).collect();
                let matches =
                    |name: &str| wanted.iter().any(|pattern| glob_match(pattern.as_bytes(), name.as_bytes()));
                let mut list = self.core.globals.list();
                let level = LOG_LEVELS.iter().find(|(_, level)| *level == self.core.options.log_level);
                list.extend(level.map(|(name, _)| ("loglevel", (*name).to_owned(), false)));
                let found: Vec<_> = list.iter().filter(|(name, ..)| matches(name)).collect();
                call.reply.map(found.len());
                for (name, value, _) in found {
                    call.reply.bulk_str(name);
                    call.reply.bulk_str(value);
                }
            }
            "set" if !values.is_empty() && values.len().is_multiple_of(2) => {
                let mut globals = self.core.globals.clone();
                let mut level = self.core.options.log_level;
                for pair in values.chunks(2) {
                    let outcome = match pair[0].to_ascii_lowercase().as_str() {
                        "loglevel" => {
                            let named =
                                LOG_LEVELS.iter().find(|(name, _)| name.eq_ignore_ascii_case(pair[1]));
                            named.map(|(_, named)| level = *named).ok_or(SetError::Invalid)
                        }
                        name => globals.set(name, pair[1]),
                    };
                    outcome.map_err(|error| match error {
                        SetError::Unknown => {
                            format!("ERR Invalid argument '{}' to SENTINEL CONFIG SET", pair[0])
                        }
                        SetError::Invalid => {
                            format!("ERR Invalid value '{}' to SENTINEL CONFIG SET '{}'", pair[1], pair[0])
                        }
                    })?;
                }
                self.core.globals = globals;
                self.core.options.log_level = level;
                self.core.push(Effect::SetLogLevel { level });
                self.core.changed();
                call.reply.ok();
            }
            _ => {
                let text = "ERR Only SENTINEL CONFIG GET <param> [<param> <param> ...] / SET <param> <value> [<param> \
                            <value> ...] are supported.";
                return Err(text.to_owned());
            }
        }
        Ok(())
    }

    /// Shows the periods, or changes them until the next start.
    fn debug(&mut self, mut call: Call<'_>) -> Outcome {
        let words = &call.words[2..];
        if words.is_empty() {
            let list = self.core.timings.list();
            call.reply.map(list.len());
            for (name, value) in list {
                call.reply.bulk_str(name);
                call.reply.bulk_str(&value.to_string());
            }
            return Ok(());
        }
        let mut timings = self.core.timings.clone();
        for pair in words.chunks(2) {
            let value = pair.get(1).and_then(|value| value.parse().ok()).filter(|value| *value > 0);
            let invalid =
                || format!("ERR Unknown option or number of arguments for SENTINEL DEBUG '{}'", pair[0]);
            *timings.by_name(pair[0]).ok_or_else(invalid)? = value.ok_or_else(invalid)?;
        }
        self.core.timings = timings;
        call.reply.ok();
        Ok(())
    }

    /// Chooses the steps of a failover behind which this sentinel ends, for tests of the others.
    fn simulate_failure(&mut self, mut call: Call<'_>) -> Outcome {
        const CRASHES: [(&str, Crash); 2] = [
            ("crash-after-election", Crash::AfterElection),
            ("crash-after-promotion", Crash::AfterPromotion),
        ];
        let mut crashes = Vec::new();
        for word in &call.words[2..] {
            if word.eq_ignore_ascii_case("help") {
                call.reply.array(CRASHES.len());
                CRASHES.iter().for_each(|(name, _)| call.reply.simple(name));
                return Ok(());
            }
            let found = CRASHES.iter().find(|(name, _)| word.eq_ignore_ascii_case(name));
            crashes.push(found.ok_or("ERR Unknown failure simulation specified")?.1);
        }
        self.core.crashes = crashes;
        call.reply.ok();
        Ok(())
    }

    fn pending_scripts(&self, mut call: Call<'_>) {
        let now = self.core.now.mono;
        call.reply.array(self.core.scripts.len());
        for script in self.core.scripts.iter() {
            call.reply.map(4);
            call.reply.bulk_str("argv");
            call.reply.array(script.arguments.len() + 1);
            call.reply.bulk_str(&script.path);
            script.arguments.iter().for_each(|argument| call.reply.bulk_str(argument));
            let (flags, name, time) = match script.state {
                ScriptState::Running { since, .. } => ("running", "run-time", now.since(since)),
                ScriptState::Waiting { until } => ("scheduled", "run-delay", until.since(now)),
            };
            let retries = script.retries.to_string();
            for (name, value) in
                [("flags", flags), (name, &time.as_millis().to_string()), ("retry-num", &retries)]
            {
                call.reply.bulk_str(name);
                call.reply.bulk_str(value);
            }
        }
    }

    /// The last INFO of each server, with its age in milliseconds.
    fn info_cache(&self, mut call: Call<'_>) {
        let now = self.core.now.mono;
        let replica_sets: Vec<&ReplicaSet> =
            call.words[2..].iter().filter_map(|name| self.replica_sets.get(*name)).collect();
        call.reply.map(replica_sets.len());
        for replica_set in replica_sets {
            call.reply.bulk_str(&replica_set.name);
            call.reply.array(replica_set.servers.len());
            for server in std::iter::once(replica_set.primary()).chain(replica_set.replicas()) {
                call.reply.array(2);
                call.reply.integer(server.info_at.map_or(-1, |at| now.since(at).as_millis() as i64));
                match server.info_text.as_str() {
                    "" => call.reply.null(),
                    text => call.reply.bulk_str(text),
                }
            }
        }
    }
}

fn help(mut call: Call<'_>) {
    let lines = [
        "SENTINEL <subcommand> [<arg> ...]. Subcommands are:",
        "MASTERS | MASTER <name> | REPLICAS <name> | SENTINELS <name>",
        "    What this sentinel knows of the groups that it monitors.",
        "GET-MASTER-ADDR-BY-NAME <name>",
        "    Where the primary of a group is.",
        "CKQUORUM <name>",
        "    Whether enough sentinels can be reached for a failover.",
        "FAILOVER <name> [COORDINATED]",
        "    Make a replica the primary. With COORDINATED no acknowledged write is lost.",
        "MONITOR <name> <ip> <port> <quorum> | REMOVE <name> | RESET <pattern>",
        "    Begin, end or restart the monitoring of groups.",
        "SET <name> <option> <value> [...] | CONFIG GET|SET <param> [...] | DEBUG [<period> <ms> ...]",
        "    Change settings of a group, of this sentinel, and its periods.",
        "SIMULATE-FAILURE [CRASH-AFTER-ELECTION] [CRASH-AFTER-PROMOTION]",
        "    End this sentinel at that step of its next failover.",
        "FLUSHCONFIG | INFO-CACHE <name> | MYID | PENDING-SCRIPTS",
        "    Write the configuration file; show cached replies, this sentinel's id, and scripts.",
    ];
    call.reply.array(lines.len());
    lines.iter().for_each(|line| call.reply.simple(line));
}
