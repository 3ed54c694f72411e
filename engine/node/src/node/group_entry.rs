//! The way into a group without a restart: `GROUP CREATE` at a primary, and the invitation that a replica gets.
//!
//! 1. The primary asks each address who answers there, and has each replica ask the same. Each server also has to be able to
//!    write its configuration file. Nothing has changed if that fails.
//! 2. It begins the append-only file if it has none. A member commits nothing without it, so writes would wait meanwhile.
//! 3. It founds a group of its own, and invites the replicas (`squall_group::Invitation`). Each server writes `group-members`
//!    into its file as it enters (`group::Line`).
//! 4. The command gets its reply when all of them vote.

use std::collections::BTreeMap;

use rand_core::Rng;
use squall_clock::{Mono, Nanos};
use squall_commands::config::Config;
use squall_commands::node_control::ConfigControl;
use squall_commands::node_status::GroupService;
use squall_commands::{CommandError, CommandResult, Engine, Session};
use squall_group::{Address, Group, GroupId, Invitation, JOINING_MAX, MEMBERS_MIN, MemberId, MemberState};
use squall_resp::{Args, Reply};

use super::group_orders::{Outcome, Procedure};
use super::subsystems::Subsystems;
use crate::config_rewrite::Scope;
use crate::effect::DiskOwner;
use crate::group::inquiry::Failure;
use crate::group::{self, GroupPart, GroupState, Line};
use crate::state_file::StateFile;

/// `REPLCONF group-check [address ...]` asks a server for its run id and its replication id. It answers only if it can
/// enter a group, and finds the same history at all the addresses.
pub(super) const CHECK_OPTION: &str = "group-check";
/// `REPLCONF group-file` asks a server whether it can replace its configuration file.
pub(super) const FILE_OPTION: &str = "group-file";
/// The code of the error with which a server fails that check.
const UNFIT: &str = "UNFIT";

/// How long a server waits for an answer. The primary waits for longer, since each replica asks in turn.
const ANSWER_TIMEOUT: Nanos = Nanos::from_secs(2);
const CHECK_TIMEOUT: Nanos = Nanos::from_secs(5);

/// `GROUP CREATE` at the primary.
pub(crate) struct Creation {
    members: Vec<Address>,
    /// Whether the operator adds `group-members` where a server cannot.
    is_forced: bool,
    stage: Stage,
}

enum Stage {
    Checking,
    /// The servers try their configuration files. This one has the address `own`.
    TryingFiles {
        own: Address,
    },
    /// The append-only file is being begun.
    Logging {
        own: Address,
    },
    /// The group exists. From `due` on, a replica that says nothing has failed to join.
    Inviting {
        due: Mono,
    },
}

impl Creation {
    pub fn is_founded(&self) -> bool {
        matches!(self.stage, Stage::Inviting { .. })
    }
}

impl Subsystems {
    /// Begins `GROUP CREATE`, which is answered later.
    pub(super) fn create_group(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        members: Vec<Address>,
        is_forced: bool,
    ) -> CommandResult {
        let refuse = |reason: &str| Err(CommandError::line(format!("ERR No group was created: {reason}")));
        if !(MEMBERS_MIN..=JOINING_MAX + 1).contains(&members.len()) {
            return refuse("name three, five or seven servers, this one included");
        }
        if let Err(reason) = self.check_entry(engine) {
            return refuse(&format!("this server {reason}"));
        }
        if self.replication.is_following() {
            return refuse("this server is a replica. Send the command to its primary");
        }
        if matches!(self.procedure, Some((_, Procedure::Create(_)))) {
            return refuse("another GROUP CREATE is in progress");
        }
        let words = ["REPLCONF", CHECK_OPTION].map(str::to_owned).into_iter();
        let words = Vec::from_iter(words.chain(members.iter().map(Address::to_string)));
        self.inquiry.begin(engine, &mut self.effects, &members, &words, CHECK_TIMEOUT);
        self.begin_procedure(
            engine,
            session,
            Procedure::Create(Creation { members, is_forced, stage: Stage::Checking }),
        );
        Ok(())
    }

    /// Takes `GROUP CREATE` as far as it can go now. Returns its result once it has one.
    pub(super) fn advance_creation(&mut self, engine: &mut Engine, creation: &mut Creation) -> Outcome {
        let fail = |reason: String| Some(Err(format!("ERR No group was created: {reason}")));
        let now = engine.data.now.mono;
        if let Stage::Checking = creation.stage {
            match self.judge_answers(engine, &creation.members)? {
                Ok(own) => creation.stage = Stage::TryingFiles { own },
                Err(reason) => return fail(reason),
            }
            let asked = if creation.is_forced { &[][..] } else { &creation.members };
            let words = ["REPLCONF", FILE_OPTION].map(str::to_owned);
            self.inquiry.begin(engine, &mut self.effects, asked, &words, CHECK_TIMEOUT);
        }
        if let Stage::TryingFiles { own } = &creation.stage {
            // Without the line, a member that loses its directory would start as a plain server, and take writes alone.
            if let Err(Failure { address, cause, .. }) = self.inquiry.take_answers(&mut self.effects, now)? {
                let line = Vec::from_iter(creation.members.iter().map(Address::to_string)).join(" ");
                return fail(format!(
                    "{address} cannot write its configuration file ({}). Repeat the command with FORCE, and then give \
                     each server 'group-members {line}' in place of 'replicaof'",
                    cause.trim_start_matches("ERR ")
                ));
            }
            creation.stage = Stage::Logging { own: own.clone() };
            self.reconfigure(engine, Config::imply_persistence_of_member);
        }
        if let Stage::Logging { own } = &creation.stage {
            if self.persistence.log.has_failed_to_begin() {
                return fail("the append-only file cannot be written. The log says why".to_owned());
            }
            if self.persistence.log.is_beginning() {
                return None;
            }
            if let Err(reason) = self.check_entry(engine) {
                return fail(format!("this server {reason}"));
            }
            if self.replication.is_following() {
                return fail("this server has become a replica".to_owned());
            }
            engine.share_own_changes(self);
            let others = Vec::from_iter(creation.members.iter().filter(|member| *member != own).cloned());
            let members = group::configured_members(&[], own, &others);
            self.configure_as_member(engine, members);
            self.start_protocol(engine, None).found_alone(own.clone(), others, now);
            creation.stage = Stage::Inviting { due: now + CHECK_TIMEOUT };
        }
        let Stage::Inviting { due } = creation.stage else { return None };
        let group = &self.group_state.running()?.group;
        let listed = group.members();
        let votes = |address: &Address| {
            listed
                .iter()
                .any(|status| status.member.address == *address && status.state == MemberState::Online)
        };
        let missing = Vec::from_iter(creation.members.iter().filter(|address| !votes(address)));
        let has_failed = |address: &&&Address| !group.is_primary() || due <= now && group.is_silent(address);
        match missing.iter().find(has_failed) {
            None => missing.is_empty().then(|| Ok("OK".to_owned())),
            Some(address) => Some(Err(format!(
                "ERR The group exists, but {address} has no vote yet. It joins as soon as it can: see GROUP MEMBERS"
            ))),
        }
    }

    /// Executes `REPLCONF group-check`.
    pub(super) fn check_for_group(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        group::check_sender(engine, session)?;
        self.check_entry(engine).map_err(|reason| CommandError::line(format!("{UNFIT} it {reason}")))?;
        let parse = |word| std::str::from_utf8(word).ok()?.parse().ok();
        let members: Option<Vec<Address>> = args.iter().skip(2).map(parse).collect();
        let members = members.filter(|members| members.len() <= JOINING_MAX + 1);
        let members = members.ok_or(CommandError::line("ERR syntax error"))?;
        // The primary finds its own address by asking it too.
        if members.is_empty() || matches!(self.procedure, Some((_, Procedure::Create(_)))) {
            reply.simple(&self.identity(engine));
        } else {
            // A replica to which two of the addresses lead is asked twice. The second answer says so.
            if let Some((requester, _)) = self.procedure.take_if(|(_, it)| matches!(it, Procedure::Check(_)))
            {
                let identity = self.identity(engine);
                self.effects.answer(engine, requester, |reply| reply.simple(&identity));
            }
            let words = ["REPLCONF", CHECK_OPTION].map(str::to_owned);
            self.inquiry.begin(engine, &mut self.effects, &members, &words, ANSWER_TIMEOUT);
            self.begin_procedure(engine, session, Procedure::Check(members));
        }
        Ok(())
    }

    /// The reply to the primary's check, once the other servers have answered this one.
    pub(super) fn advance_check(&mut self, engine: &Engine, members: &[Address]) -> Outcome {
        let verdict = self.judge_answers(engine, members)?;
        Some(verdict.map(|_| self.identity(engine)).map_err(|reason| format!("{UNFIT} from there, {reason}")))
    }

    /// Makes this plain replica an awaited member of the group whose stream it has. An invitation that comes too early is
    /// ignored, since the primary repeats it.
    pub(super) fn accept_invitation(
        &mut self,
        engine: &mut Engine,
        invitation: Invitation,
        from: MemberId,
    ) -> CommandResult {
        let members = group::configured_members(&invitation.records, &invitation.to, &invitation.joining);
        if invitation.is_for_member() {
            self.return_to_group(engine, members);
            return Ok(());
        }
        let id = invitation.record().group;
        let end = self.replication.position().map(|position| group::log_end(Some(id), position));
        let is_from_member = invitation.record().list.get(from).is_some();
        if !is_from_member
            || !self.replication.is_following()
            || !end.is_some_and(|end| invitation.is_reached_by(end))
        {
            return Ok(());
        }
        self.check_entry(engine).map_err(|reason| CommandError::line(format!("{UNFIT} it {reason}")))?;
        let now = engine.data.now.mono;
        self.configure_as_member(engine, members);
        self.start_protocol(engine, Some(id)).accept(invitation, from, now);
        self.records_changed(engine);
        Ok(())
    }

    /// Goes on as if this server had been started with `group-members`, if it can be a member that has lost its directory. Any
    /// other server may just have the address of a member that the sender does not know to be removed.
    fn return_to_group(&mut self, engine: &mut Engine, members: Vec<(String, u16)>) {
        let now = engine.data.now.mono;
        let is_new = !engine.has_data()
            || self.replication.rules().is_some_and(|rules| rules.has_just_started_empty(now));
        // A server that remembers the end of its group has not lost its directory. The invitation has only come late.
        if !is_new || engine.config.ended_group.is_some() || self.check_fitness(engine).is_err() {
            return;
        }
        self.effects.warning("A group lists this server, which has no group.conf. It goes on as a member that has lost its data");
        let has_history = self.replication.position().is_some();
        self.configure_as_member(engine, members);
        self.replication.await_primary(engine, &mut self.effects);
        // What it has got as a plain replica came without the group's records, which only a full sync brings.
        if has_history {
            self.replication.forget_history(engine);
        }
        self.start_protocol(engine, None);
    }

    /// Checks that this server can enter a group with the data that it has. The error continues a sentence about it.
    fn check_entry(&self, engine: &Engine) -> Result<(), &'static str> {
        self.check_fitness(engine)?;
        if engine.node_status.primary_link_down {
            Err("has no link to its primary")
        } else if !engine.config.appendonly && engine.config.names("appendonly") {
            Err(
                "has 'appendonly no', with which a crash loses acknowledged writes. Send it CONFIG SET appendonly yes",
            )
        } else {
            Ok(())
        }
    }

    /// Checks that this server can become a member now.
    fn check_fitness(&self, engine: &Engine) -> Result<(), &'static str> {
        let config = &engine.config;
        if self.group_state.is_configured() {
            Err("belongs to a group already")
        } else if config.has_cluster_bus() || !config.site_id.is_empty() {
            Err("belongs to a cluster or a site, or has shards")
        } else if !config.preload_file.is_empty() {
            Err("has 'preload-file', with which a restart would lose its writes")
        } else if engine.subscriptions.is_watched_by_sentinel() {
            Err("is watched by sentinels, which could promote a replica beside the group. Stop them first")
        } else if !self.is_up || engine.data.loading {
            Err("is loading its data")
        } else if self.replication.is_changing_role() || self.departure.is_some() || self.shutdown.is_some() {
            Err("is changing its role, or shutting down")
        } else if engine.scripts.is_suspended() {
            Err("is running a script")
        } else {
            Ok(())
        }
    }

    fn identity(&self, engine: &Engine) -> String {
        let history = self.replication.position().map(|position| position.id.to_string());
        format!("{} {}", engine.run_id, history.unwrap_or_default())
    }

    /// Returns this server's own address, once the answers show that the addresses lead to it and to servers with its data.
    fn judge_answers(&mut self, engine: &Engine, members: &[Address]) -> Option<Result<Address, String>> {
        let answers = match self.inquiry.take_answers(&mut self.effects, engine.data.now.mono)? {
            Ok(answers) => answers,
            Err(Failure { address, cause, .. }) => {
                return Some(Err(match cause.split_once(' ') {
                    Some((UNFIT, reason)) => format!("{address} cannot be a member: {reason}"),
                    Some(("ERR", reason)) => {
                        format!(
                            "{address} has to run Squall 0.6 or later, with the same password. It says: {reason}"
                        )
                    }
                    _ => format!("{address} cannot be asked: {cause}"),
                }));
            }
        };
        let history = self.replication.position().map(|position| position.id);
        let mut servers = BTreeMap::new();
        for (address, answer) in members.iter().zip(&answers) {
            let (run_id, theirs) = answer.split_once(' ').unwrap_or((answer, ""));
            if let Some(other) = servers.insert(run_id, address) {
                return Some(Err(format!("{other} and {address} lead to the same server")));
            }
            if run_id != engine.run_id && history.is_none_or(|own| own.as_str() != theirs) {
                return Some(Err(format!(
                    "{address} does not have this server's data. Make it a replica first"
                )));
            }
        }
        let own = servers.get(engine.run_id.as_str()).map(|own| (*own).clone());
        Some(own.ok_or_else(|| "none of the addresses leads to this server".to_owned()))
    }

    /// Gives this plain server the settings of a member. [`Self::start_protocol`] has to follow.
    fn configure_as_member(&mut self, engine: &mut Engine, members: Vec<(String, u16)>) {
        self.reconfigure(engine, |config| {
            config.group_members = members;
            config.replicaof = None;
            config.ended_group = None;
            config.imply_persistence_of_member();
        });
        self.replication.enter_group(engine, &mut self.effects);
        engine.set_group_service(GroupService::Replica { primary: None });
    }

    /// Starts the protocol as that of a server that looks for a group. `id` is that of the group whose stream it has already.
    fn start_protocol(&mut self, engine: &mut Engine, id: Option<GroupId>) -> &mut Group {
        let position =
            self.replication.position().expect("a server with replicas or a primary counts offsets");
        let mut seed = [0; 32];
        engine.data.rng.fill_bytes(&mut seed);
        let options = group::options(&engine.config);
        let end = group::log_end(id, position);
        let has_data = !engine.data.keyspace.is_empty();
        let mut group =
            Group::new(options, None, end, has_data, group::kept(engine), seed, engine.data.now.mono);
        group.enter_while_running(engine.config.dbfilename.clone());
        let file = StateFile::unread(DiskOwner::GroupConf, group::FILE_NAME.to_owned());
        self.group_state =
            GroupPart::Running(Box::new(GroupState::new(group, file, Line::Due, engine.data.now)));
        self.review_phases(engine);
        &mut self.group_state.running_mut().expect("it has just begun").group
    }

    /// Begins to write `group-members` into the configuration file, if this server has just entered its group.
    pub(super) fn write_line(&mut self, engine: &Engine) {
        if self.group_state.running().is_some_and(|state| state.line == Line::Due) {
            let has_begun = self.rewrite_config(engine, Scope::Membership).is_ok();
            self.group_state.running_mut().expect("looked at above").line =
                if has_begun { Line::Writing } else { Line::Missing };
        }
    }

    /// Handles the end of a rewrite of the configuration file. That of CONFIG REWRITE writes the line too.
    pub(super) fn line_written(&mut self, engine: &Engine, has_succeeded: bool) {
        let Some(state) = self.group_state.running_mut() else { return };
        if state.line == Line::Writing {
            state.line = Line::Missing;
            state.group.stored(engine.data.now.mono);
        }
        if state.line == Line::Missing && has_succeeded {
            state.line = Line::Present;
        }
    }

    /// Changes parameters as CONFIG SET does.
    pub(super) fn reconfigure(&mut self, engine: &mut Engine, change: impl FnOnce(&mut Config)) {
        let before = engine.config.clone();
        engine.configure(change);
        self.config_changed(engine, &before);
        self.persistence.start_due_rewrite(engine, &mut self.effects);
    }
}
