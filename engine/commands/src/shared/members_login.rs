//! Refuses changes that would lock the members of a group out of each other. Such a change reaches all of them at once,
//! and stops the group's writes or its next failover.

use squall_base::password_hash;
use squall_resp::OwnedArgs;

use crate::state::acl::user::User;
use crate::state::acl::{DEFAULT_USER, all_channels, rules};
use crate::state::shared::settings::Kind;
use crate::table::{Call, CommandTable};
use crate::{CommandError, CommandResult, Config, Context, Engine, LogLevel, NodeControl};

/// Requests that members send to each other.
const REQUESTS: [&[&[u8]]; 5] = [
    &[b"psync", b"?", b"-1"],
    &[b"replconf", b"capa", b"eof"],
    &[b"ping"],
    &[b"shared", b"fetch", b"0"],
    &[b"shared", b"merge", b"0"],
];

/// `masteruser` and `masterauth`.
#[derive(Clone, Copy)]
pub(super) struct Login<'a> {
    name: &'a [u8],
    password: &'a [u8],
    /// Whether the members also pass on the requests of `proxy-port`.
    forwards: bool,
}

impl<'a> Login<'a> {
    pub(super) fn of(config: &'a Config) -> Login<'a> {
        Login {
            name: config.masteruser.as_bytes(),
            password: config.masterauth.as_bytes(),
            forwards: config.has_proxy_port(),
        }
    }

    /// A member without a password does not log in, and so is the default user.
    pub(super) fn user(self) -> &'a [u8] {
        if self.name.is_empty() || self.password.is_empty() { DEFAULT_USER } else { self.name }
    }

    fn is_accepted_by(self, user: &User) -> bool {
        user.enabled && (user.nopass || user.passwords.contains(&password_hash(self.password)))
    }

    /// Whether a change of this login's user takes away something that members need. What it lacks already does not count,
    /// so that it can be repaired in steps.
    pub(super) fn loses_access(
        self,
        table: &'static CommandTable,
        before: Option<&User>,
        after: Option<&User>,
    ) -> bool {
        let loses = |has: &dyn Fn(&User) -> bool| before.is_some_and(has) && !after.is_some_and(has);
        let may_send = |user: &User, words: &[&[u8]]| {
            let args = OwnedArgs::from_slices(words);
            user.enabled && Call::find(table, args.as_args()).is_some_and(|call| user.check(&call, 0).is_ok())
        };
        loses(&|user| self.is_accepted_by(user))
            || REQUESTS.iter().any(|words| loses(&|user| may_send(user, words)))
            || self.forwards && loses(&|user| may_send(user, &[b"proxy", b"link", b"1"]))
    }
}

impl Engine {
    /// Gives the members' shared user the password of `masterauth`, if it lacks that. This is for a server that has shared
    /// settings but no group, as after a restore. Otherwise:
    ///
    /// 1. A backup is made, and later the members' password is changed.
    /// 2. The backup is restored with its users. The servers refuse each other's new password, and found no group.
    pub fn admit_own_login(&mut self, node: &mut dyn NodeControl) {
        let login = Login::of(&self.config);
        let name = login.user().to_vec();
        let is_locked_out =
            |user: &&User| !login.password.is_empty() && user.enabled && !login.is_accepted_by(user);
        let Some(user) = self.acl.user(&name).filter(is_locked_out).filter(|_| self.shared.has_user(&name))
        else {
            return;
        };
        let mut user = user.clone();
        user.passwords = vec![password_hash(login.password)];
        self.acl.set_user(&name, user);
        self.acl.note_change();
        let line = format!("The restored user {} gets the password of masterauth", name.escape_ascii());
        node.log(LogLevel::Warning, line);
        let change = self.present_state_of((Kind::User, name));
        self.share(vec![change], node);
    }
}

fn refusal(user: &[u8]) -> CommandError {
    CommandError::line(format!(
        "ERR Nothing was changed. The members of the group log in as '{}', and would be locked out. First add the new \
         password or user with ACL SETUSER, then CONFIG SET masterauth (and masteruser) at each member, and then \
         remove the old one. See docs/groups-in-production.md",
        user.escape_ascii()
    ))
}

/// Fails if the user `name` must not become `after`.
pub(super) fn check_user(engine: &Engine, name: &[u8], after: Option<&User>) -> CommandResult {
    let login = Login::of(&engine.config);
    let is_in_use = engine.node_status.is_member() && login.user() == name;
    if is_in_use && login.loses_access(engine.table, engine.acl.user(name), after) {
        return Err(refusal(name));
    }
    Ok(())
}

/// Checks ACL SETUSER. Invalid rules are left to the command.
pub(super) fn check_rules(context: &Context<'_>) -> CommandResult {
    let (engine, name) = (&*context.engine, context.arg(2));
    let Some(mut user) = engine.acl.user(name).cloned() else { return Ok(()) };
    let Ok(rules) = rules::join_selector_words(context.args.iter().skip(3)) else { return Ok(()) };
    if rules.iter().any(|rule| user.apply(engine.table, rule, all_channels(&engine.config)).is_err()) {
        return Ok(());
    }
    check_user(engine, name, Some(&user))
}

/// Checks a CONFIG SET that names `requirepass`. It may change the members' login too.
pub(super) fn check_requirepass(context: &Context<'_>) -> CommandResult {
    let value_of = |name: &str| {
        let words = || context.args.iter().skip(2);
        let mut pairs = words().step_by(2).zip(words().skip(1).step_by(2));
        let is_meant =
            |word: &[u8]| crate::config::Parameter::by_name(word).is_some_and(|it| it.name == name);
        pairs.find(|(word, _)| is_meant(word)).map(|(_, value)| value)
    };
    let engine = &*context.engine;
    let Some(password) = value_of("requirepass").filter(|it| !it.is_empty()) else { return Ok(()) };
    let before = Login::of(&engine.config);
    let after = Login {
        name: value_of("masteruser").unwrap_or(before.name),
        password: value_of("masterauth").unwrap_or(before.password),
        ..before
    };
    let works = engine.acl.user(before.user()).is_some_and(|user| before.is_accepted_by(user));
    if engine.node_status.is_member() && works && after.user() == DEFAULT_USER && after.password != password {
        return Err(refusal(DEFAULT_USER));
    }
    Ok(())
}
