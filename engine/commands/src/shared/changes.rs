//! The commands that change shared settings, and how a server applies the changes of others. What travels is the result
//! of a command, so a user's passwords travel as hashes, and a change can be applied twice.

use std::collections::BTreeMap;

use bytes::Bytes;
use squall_resp::{Output, Reply};

use super::members_login::{self, Login};
use crate::config::{Parameter, Property, SetError};
use crate::config_change::config_set_error;
use crate::context::ServerHandler;
use crate::node_control::ConfigChange;
use crate::state::acl::DEFAULT_USER;
use crate::state::acl::user::User;
use crate::state::scripts::ScriptDigest;
use crate::state::shared::settings::{Content, Kind, Name};
use crate::state::shared::{BYTES_MAX, Origin};
use crate::{CommandError, CommandResult, Context, Engine, LogLevel, NodeControl, Role, Writer};

/// Why a parameter is not shared.
fn refusal_of(parameter: &Parameter) -> Option<&'static str> {
    if parameter.name == "requirepass" {
        return Some("passwords are shared as hashes: use ACL SETUSER default >password");
    }
    if parameter.properties.has(Property::Immutable) {
        return Some(
            "it belongs to one server, which reads it at its start: change the configuration and restart",
        );
    }
    parameter.is_of_one_server().then_some("it belongs to one server: set it at that server's ordinary port")
}

/// The setting that a change of this parameter changes for all servers, if any.
fn setting_of(parameter: &Parameter) -> Option<Name> {
    if parameter.name == "requirepass" {
        return Some((Kind::User, DEFAULT_USER.to_vec()));
    }
    (!parameter.is_of_one_server()).then(|| (Kind::Parameter, parameter.name.into()))
}

/// Whether CONFIG SET may apply this parameter only after its handler has returned, or fail then.
fn is_applied_later(parameter: &Parameter) -> bool {
    let name = parameter.name.as_bytes();
    Parameter::is_tls(name) || Parameter::is_listening(name) || name == b"appendonly"
}

/// Runs a command, and shares the changes that `changes_of` finds afterwards.
fn run_and_share(
    context: &mut Context<'_>,
    run: ServerHandler,
    changes_of: impl FnOnce(&Context<'_>) -> Vec<(Name, Content)>,
) -> CommandResult {
    let mut output = Output::new();
    let Context { engine, session, reply, args, node } = context;
    let reply = Reply::new(&mut output, reply.protocol());
    let result = run(&mut Context { engine, session, reply, args: *args, node: *node });
    // ACL DELUSER may fail after it has deleted some.
    let changes = changes_of(context);
    if result.is_err() {
        let deletions = changes.into_iter().filter(|(_, content)| *content == Content::Deleted);
        context.engine.share(deletions.collect(), context.node);
        return result;
    }
    super::exchange::share_and_reply(context, changes, output)
}

fn is_from_proxy(context: &Context<'_>) -> bool {
    !context.session.frontend.is_direct()
}

/// Whether the client's changes of this kind are always shared. A group has to keep its users and parameters through
/// a failover, at whichever port they were set.
fn shares_all(context: &Context<'_>, kind: Kind) -> bool {
    let is_at_member = context.engine.node_status.is_member() && !context.session.is_primary_link();
    is_from_proxy(context) || is_at_member && matches!(kind, Kind::User | Kind::Parameter)
}

/// Whether a command may have to be shared. That is also so for users and libraries that are shared already: a restart
/// would bring the shared ones back.
fn may_share(context: &Context<'_>, kind: Kind) -> bool {
    shares_all(context, kind) || context.engine.shared.is_in_use && !context.session.is_primary_link()
}

fn is_shared(context: &Context<'_>, name: &Name) -> bool {
    let entry = context.engine.shared.settings.entries.get(name);
    shares_all(context, name.0) || entry.is_some_and(|entry| entry.content != Content::Forgotten)
}

/// Whether a change of these settings has to stay with this server, because it is not in step with its group. Fails if the
/// change may not be made at all then: nobody must take a user for revoked who is not. Parameters may change, since
/// start-up scripts set them, and so may the members' user, since the group may lack a primary because of it.
fn stays_here(context: &Context<'_>, names: &[Name]) -> Result<bool, CommandError> {
    if context.session.is_primary_link() {
        return Ok(false);
    }
    let Err(refusal) = context.engine.check_standing() else { return Ok(false) };
    let members_user = Login::of(&context.engine.config).user();
    let may_stay = |(kind, name): &Name| *kind == Kind::Parameter || name == members_user;
    if is_from_proxy(context) || !names.iter().all(may_stay) { Err(refusal) } else { Ok(true) }
}

fn run_here(context: &mut Context<'_>, run: ServerHandler, names: Vec<Name>) -> CommandResult {
    run(context)?;
    context.engine.note_interim_changes(names, context.node);
    Ok(())
}

fn check_room(context: &Context<'_>, kind: Kind) -> CommandResult {
    let bytes: usize = context.args.iter().map(<[u8]>::len).sum();
    if shares_all(context, kind) && context.engine.shared.settings.bytes() + bytes > BYTES_MAX {
        let mebibytes = BYTES_MAX >> 20;
        return Err(CommandError::line(format!(
            "ERR The shared settings would exceed {mebibytes} MB. SHARED LIST shows them"
        )));
    }
    Ok(())
}

/// CONFIG SET.
pub(crate) fn set_parameters(context: &mut Context<'_>, run: ServerHandler) -> CommandResult {
    let parameters = context.args.iter().skip(2).step_by(2).filter_map(Parameter::by_name).collect();
    change_parameters(context, parameters, run)
}

/// Any command that sets these parameters.
pub(crate) fn change_parameters(
    context: &mut Context<'_>,
    parameters: Vec<&Parameter>,
    run: ServerHandler,
) -> CommandResult {
    let is_of_process = context.engine.config.shard.is_some()
        && (context.session.frontend.uses_proxy() || context.session.is_shard_link())
        && parameters.iter().all(|it| it.is_of_one_server());
    let names: Vec<Name> = parameters.iter().copied().filter_map(setting_of).collect();
    if !names.is_empty() && stays_here(context, &names)? {
        return run_here(context, run, names);
    }
    if !shares_all(context, Kind::Parameter) || is_of_process || names.is_empty() && !is_from_proxy(context) {
        run(context)?;
        context.engine.shared.own_changes.extend(names.into_iter().map(|name| (name, Origin::Configuration)));
        return Ok(());
    }
    let refusal = |parameter: &Parameter| match is_from_proxy(context) {
        true => refusal_of(parameter),
        false => is_applied_later(parameter)
            .then_some("the other parameters are shared with the group, so set this one by itself"),
    };
    if let Some((name, reason)) = parameters.iter().find_map(|its| Some((its.name, refusal(its)?))) {
        return Err(config_set_error(SetError::Refused { name: name.into(), reason: reason.into() }));
    }
    check_room(context, Kind::Parameter)?;
    members_login::check_requirepass(context)?;
    run_and_share(context, run, |context| {
        names.into_iter().map(|name| context.engine.present_state_of(name)).collect()
    })
}

/// ACL SETUSER.
pub(crate) fn set_user(context: &mut Context<'_>, run: ServerHandler) -> CommandResult {
    let name = (Kind::User, context.arg(2).to_vec());
    if stays_here(context, std::slice::from_ref(&name))? {
        return run_here(context, run, vec![name]);
    }
    if !may_share(context, Kind::User) || !is_shared(context, &name) {
        let is_new = context.engine.acl.user(&name.1).is_none();
        run(context)?;
        let origin = if is_new { Origin::Command } else { Origin::Configuration };
        context.engine.shared.own_changes.entry(name).or_insert(origin);
        return Ok(());
    }
    check_room(context, Kind::User)?;
    members_login::check_rules(context)?;
    run_and_share(context, run, |context| {
        // A command that fails to create the user must not pass for a deletion.
        let exists = context.engine.acl.user(&name.1).is_some();
        Vec::from_iter(exists.then(|| context.engine.present_state_of(name)))
    })
}

/// ACL DELUSER. Other servers may have a user that this one lacks.
pub(crate) fn delete_users(context: &mut Context<'_>, run: ServerHandler) -> CommandResult {
    if !context.session.is_primary_link() {
        context.engine.check_standing()?;
        // The command has an error of its own for the default user.
        let mut names = context.args.iter().skip(2).take_while(|name| *name != DEFAULT_USER);
        names.try_for_each(|name| members_login::check_user(context.engine, name, None))?;
    }
    if !shares_all(context, Kind::User) {
        note_own_deletions(context);
    }
    if !may_share(context, Kind::User) {
        return run(context);
    }
    if context.args.iter().any(|name| name.len() > NAME_BYTES_MAX) {
        check_room(context, Kind::User)?;
    }
    run_and_share(context, run, |context| {
        let gone = context.args.iter().skip(2).filter(|name| context.engine.acl.user(name).is_none());
        let names = gone.map(|name| (Kind::User, name.to_vec())).filter(|name| is_shared(context, name));
        names.map(|name| (name, Content::Deleted)).collect()
    })
}

/// Notes the users that ACL DELUSER is about to delete at this server alone. It stops at the default user.
fn note_own_deletions(context: &mut Context<'_>) {
    let Engine { acl, shared, .. } = &mut *context.engine;
    let names = context.args.iter().skip(2).take_while(|name| *name != DEFAULT_USER);
    for name in names.filter(|name| acl.user(name).is_some()).map(|name| (Kind::User, name.to_vec())) {
        if shared.own_changes.remove(&name) != Some(Origin::Command) {
            shared.own_changes.insert(name, Origin::Configuration);
        }
    }
}

/// Users with shorter names can be deleted even if the settings are full.
const NAME_BYTES_MAX: usize = 1024;

/// FUNCTION LOAD and RESTORE.
pub(crate) fn load_libraries(context: &mut Context<'_>, run: ServerHandler) -> CommandResult {
    check_room(context, Kind::Library)?;
    change_libraries(context, run)
}

/// Any change of libraries. Outside of a cluster, the replication stream takes it to all servers. At a site, libraries
/// are a part of each shard's dataset.
pub(crate) fn change_libraries(context: &mut Context<'_>, run: ServerHandler) -> CommandResult {
    if context.session.relays_to_replicas() {
        // The source of a slot migration sends its libraries, which may be outdated.
        context.engine.shared.unapply(Kind::Library);
    }
    if !may_share(context, Kind::Library)
        || !context.engine.config.cluster_enabled
        || context.engine.site.is_some()
    {
        return run(context);
    }
    let before = context.engine.scripts.libraries.codes_by_name();
    run_and_share(context, run, |context| {
        let after = context.engine.scripts.libraries.codes_by_name();
        let deleted =
            before.keys().filter(|name| !after.contains_key(*name)).map(|name| (name, Content::Deleted));
        // Other shards may lack code that is loaded again.
        let is_new =
            |name, code: &Bytes| before.get(name).is_none_or(|old: &Bytes| !is_same(old, code, context));
        let loaded = after.iter().filter(|(name, code)| is_new(*name, code));
        let changes = deleted.chain(loaded.map(|(name, code)| (name, Content::Set(code.to_vec()))));
        let changes = changes.map(|(name, content)| ((Kind::Library, name.clone()), content));
        changes.filter(|(name, _)| is_shared(context, name)).collect()
    })
}

/// Whether a library is as it was, and the request has not named it.
fn is_same(old: &Bytes, code: &Bytes, context: &Context<'_>) -> bool {
    let is_restored =
        |payload| squall_store::rdb::restore_functions(payload).is_ok_and(|all| all.contains(code));
    old == code && !context.args.iter().skip(2).any(|word| word == code || is_restored(word))
}

/// SCRIPT LOAD.
pub(crate) fn load_script(context: &mut Context<'_>, run: ServerHandler) -> CommandResult {
    let name =
        is_from_proxy(context).then(|| (Kind::Script, ScriptDigest::of(context.arg(2)).to_string().into()));
    // Many clients load their scripts with each connection.
    match name.filter(|name| !context.engine.shared.settings.entries.contains_key(name)) {
        Some(name) => {
            run_and_share(context, run, |context| vec![(name, Content::Set(context.arg(2).to_vec()))])
        }
        None => run(context),
    }
}

/// SCRIPT FLUSH.
pub(crate) fn flush_scripts(context: &mut Context<'_>, run: ServerHandler) -> CommandResult {
    if !is_from_proxy(context) {
        return run(context);
    }
    run_and_share(context, run, |_| vec![((Kind::Flush, Vec::new()), Content::Set(Vec::new()))])
}

impl Engine {
    /// The change that gives other servers this one's user or parameter of that name.
    pub(super) fn present_state_of(&self, name: Name) -> (Name, Content) {
        let value = if name.0 == Kind::User {
            let earlier = self.shared.settings.entries.get(&name).and_then(|entry| entry.value());
            self.acl.shared_rules(&name.1, earlier, &self.config)
        } else {
            Parameter::by_name(&name.1).map(|parameter| parameter.show(&self.config).into())
        };
        (name, value.map_or(Content::Deleted, Content::Set))
    }

    /// Gives the changes of other servers their effect here, as far as that is possible now.
    pub fn apply_shared_settings(&mut self, node: &mut dyn NodeControl) {
        self.shared.has_fetched_changes = false;
        self.end_interim_changes();
        self.apply_due_settings(node);
        // A member of a group knows more exactly when it has been away.
        self.shared.has_current_users |=
            self.node_status.group.is_none() && !self.shared.has_unapplied_user();
    }

    fn apply_due_settings(&mut self, node: &mut dyn NodeControl) {
        if self.shared.unapplied.is_empty() || self.scripts.is_suspended() {
            return;
        }
        if self.site.is_some() {
            self.shared.unapplied.retain(|name, _| name.0 != Kind::Library);
        }
        let may_write = self.data.role == Role::Primary
            && self.routing.is_some()
            && self.node_status.leads_shard()
            && !self.data.loading
            && self.may_change(Writer::Stream).and(self.may_change(Writer::SlotImport)).is_ok();
        let due = self.shared.unapplied.extract_if(.., |name, _| name.0 != Kind::Library || may_write);
        let due: BTreeMap<Name, Content> = due.collect();
        // A function may have moved to another library, so all that change are removed first.
        for ((_, name), content) in due.iter().filter(|(name, _)| name.0 == Kind::Library) {
            let Some(library) = self.scripts.libraries.by_name.get(name) else { continue };
            if *content != Content::Forgotten && *content != Content::Set(library.code.to_vec()) {
                self.scripts.libraries.remove(name);
                self.propagate_library(&[b"FUNCTION", b"DELETE", name]);
            }
        }
        for ((kind, name), content) in due {
            if let Err(error) = self.apply_shared(kind, &name, content, node) {
                let (name, why) = (name.escape_ascii(), String::from_utf8_lossy(&error.text()).into_owned());
                node.log(
                    LogLevel::Warning,
                    format!("The shared {} {name} has no effect here: {why}", kind.word()),
                );
            }
        }
    }

    fn propagate_library(&mut self, words: &[&[u8]]) {
        self.data.dirty += 1;
        self.data.observer.journal.record_beyond_keys();
        self.propagate_own_command(words);
    }

    fn apply_shared(
        &mut self,
        kind: Kind,
        name: &[u8],
        content: Content,
        node: &mut dyn NodeControl,
    ) -> CommandResult {
        match (kind, content) {
            (Kind::Parameter, Content::Set(value)) => match Parameter::by_name(name).and_then(refusal_of) {
                Some(reason) => return Err(CommandError::line(reason)),
                None => ConfigChange { pairs: vec![(name.to_vec(), value)], allows_protected: false }
                    .apply(self, node)?,
            },
            (Kind::User, content) => {
                let before = self.acl.user(name).map(User::describe);
                content.apply_to_user(&mut self.acl, name, &self.config).map_err(CommandError::line)?;
                let mut denied = self.acl.clients_without_rights(&self.clients, &self.subscriptions);
                // These clients may have logged in with a password that had long been revoked.
                if !self.shared.has_current_users && self.acl.user(name).map(User::describe) != before {
                    let sessions = self.clients.iter().map(|client| &client.session);
                    let admitted =
                        sessions.filter(|it| it.authenticated && it.user == name && !denied.contains(&it.id));
                    denied.extend(Vec::from_iter(admitted.map(|session| session.id)));
                }
                denied.into_iter().for_each(|id| node.close_client(self, id));
            }
            (Kind::Library, Content::Set(code)) if !self.scripts.libraries.by_name.contains_key(name) => {
                self.scripts.libraries.add(&Bytes::copy_from_slice(&code), true)?;
                self.propagate_library(&[b"FUNCTION", b"LOAD", b"REPLACE", &code]);
            }
            (Kind::Flush, _) => self.scripts.forget_all(),
            (Kind::Script, Content::Set(text)) => _ = self.cache_script(&text, true)?,
            _ => {}
        }
        Ok(())
    }
}

impl Kind {
    pub(super) fn word(self) -> &'static str {
        match self {
            Kind::Parameter => "parameter",
            Kind::User => "user",
            Kind::Library => "library",
            Kind::Flush => "flush",
            Kind::Script => "script",
        }
    }
}
