//! Access control: users, their passwords and permissions, and the log of denied requests.
//!
//! - `user`: a user and its permission checks; `rules`: parses and formats rules;
//! - `log`: ACL LOG; `password_files`: how passwords from files are stored;
//! - `configured_passwords`: how a shared user follows a password that is changed in the configuration.
//!
//! Permissions derive from the command table: its rows, their categories, and the keys that the row's specs
//! find. With an unrestricted default user as the only user, no permission is ever checked.

mod absent;
mod bus;
mod configured_passwords;
pub(crate) mod log;
mod password_files;
pub(crate) mod rules;
pub(crate) mod user;

use std::collections::BTreeMap;

use squall_base::allocation::{allocation_bytes, btree_bytes};
use squall_base::password_hash;
use squall_resp::{Args, OwnedArgs};

use self::configured_passwords::Passwords;
use self::log::AclLog;
use self::user::User;
use crate::config::choices::PubSubDefault;
use crate::config::{AclLine, Config};
use crate::state::subscriptions::Subscriptions;
use crate::table::{Call, CommandTable};
use crate::{ClientId, Clients, Session};

pub(crate) const DEFAULT_USER: &[u8] = b"default";

/// All users, and the log of denied requests.
pub struct Acl {
    table: &'static CommandTable,
    pub(crate) users: BTreeMap<Vec<u8>, User>,
    pub(crate) log: AclLog,
    /// False if every request of every user is allowed.
    has_restrictions: bool,
    /// The memory of the users beside the default user, which every server has.
    user_bytes: usize,
    /// A command has changed a user, so CONFIG REWRITE has to write them all.
    is_changed: bool,
    /// The passwords that the configuration or `aclfile` gives each user who has any there.
    configured_passwords: BTreeMap<Vec<u8>, Passwords>,
    /// The passwords of `requirepass` that CONFIG SET has replaced. `None` until it has set that parameter.
    replaced_passwords: Option<Passwords>,
}

impl Acl {
    pub(crate) fn without_users(table: &'static CommandTable) -> Acl {
        let (users, log, configured_passwords) = Default::default();
        Acl {
            table,
            users,
            log,
            has_restrictions: true,
            user_bytes: 0,
            is_changed: false,
            configured_passwords,
            replaced_passwords: None,
        }
    }

    /// Creates the users of a configuration. Fails on an invalid `user` line.
    pub fn from_config(table: &'static CommandTable, config: &Config) -> Result<Acl, String> {
        let mut acl = Acl::without_users(table);
        acl.set_user(DEFAULT_USER, User::unrestricted(table));
        acl.set_default_password(&config.requirepass);
        for line in &config.users {
            acl.add_line(line, all_channels(config))?;
        }
        acl.note_configured_passwords();
        acl.update_restrictions();
        Ok(acl)
    }

    /// The memory of the users and of the log.
    #[inline]
    pub fn heap_bytes(&self) -> usize {
        let table = if self.users.len() > 1 { btree_bytes::<Vec<u8>, User>(self.users.len()) } else { 0 };
        table + self.user_bytes + self.log.heap_bytes()
    }

    pub(crate) fn set_user(&mut self, name: &[u8], user: User) {
        self.user_bytes += counted_bytes(name, &user);
        self.user_bytes -= self.users.insert(name.to_vec(), user).map_or(0, |old| counted_bytes(name, &old));
    }

    pub(crate) fn remove_user(&mut self, name: &[u8]) -> bool {
        self.users.remove(name).inspect(|old| self.user_bytes -= counted_bytes(name, old)).is_some()
    }

    /// Follows ACL SETUSER and DELUSER.
    pub(crate) fn note_change(&mut self) {
        self.is_changed = true;
        self.update_restrictions();
    }

    /// Adds the user described by `name rule rule ...`.
    fn add_line(&mut self, words: &[Vec<u8>], all_channels: bool) -> Result<(), String> {
        let (name, rules) = words.split_first().ok_or("a user needs a name")?;
        self.add_user(name, rules.iter().map(Vec::as_slice), all_channels)
    }

    /// Replaces a user by one with these stored rules, or deletes it.
    pub(crate) fn replace_user(
        &mut self,
        name: &[u8],
        rules: Option<&[u8]>,
        config: &Config,
    ) -> Result<(), String> {
        match rules {
            Some(stored) => {
                let rules = stored.split(|byte| *byte == b' ').filter(|word| !word.is_empty());
                let rules = password_files::resolved(name, rules, config);
                self.add_user(name, rules.iter().map(Vec::as_slice), false)?;
                self.follow_configured_passwords(name, stored);
            }
            None if name == DEFAULT_USER => return Err("The 'default' user cannot be removed".to_owned()),
            None => _ = self.remove_user(name),
        }
        self.note_change();
        Ok(())
    }

    fn add_user<'a>(
        &mut self,
        name: &[u8],
        words: impl Iterator<Item = &'a [u8]>,
        all_channels: bool,
    ) -> Result<(), String> {
        let rules = rules::join_selector_words(words).map_err(|rule| {
            format!("Unmatched parenthesis in acl selector starting at '{}'.", String::from_utf8_lossy(&rule))
        })?;
        let mut user = User::without_permissions(self.table, all_channels);
        for rule in rules {
            user.apply(self.table, &rule, all_channels).map_err(|reason| {
                format!("Error in user declaration '{}': {reason}", String::from_utf8_lossy(&rule))
            })?;
        }
        self.set_user(name, user);
        Ok(())
    }

    /// `requirepass`: sets or removes the password of the default user.
    fn set_default_password(&mut self, password: &str) {
        let user = self.users.get_mut(DEFAULT_USER).expect("there is always a default user");
        user.passwords.clear();
        user.nopass = password.is_empty();
        if password.is_empty() {
            self.configured_passwords.remove(DEFAULT_USER);
        } else {
            let hash = password_hash(password.as_bytes());
            user.passwords.push(hash.clone());
            self.configured_passwords.insert(DEFAULT_USER.to_vec(), Passwords::from([hash]));
        }
        self.update_restrictions();
    }

    /// Whether a new connection is authenticated as the default user.
    pub fn default_user_needs_no_auth(&self) -> bool {
        self.user(DEFAULT_USER).is_some_and(|user| user.enabled && user.nopass)
    }

    pub fn default_user_has_nopass(&self) -> bool {
        self.user(DEFAULT_USER).is_some_and(|user| user.nopass)
    }

    /// Whether any request can be denied.
    #[inline]
    pub(crate) fn has_restrictions(&self) -> bool {
        self.has_restrictions
    }

    pub(crate) fn user(&self, name: &[u8]) -> Option<&User> {
        self.users.get(name)
    }

    /// Whether the user exists, is enabled, and has this password.
    pub(crate) fn credentials_match(&self, name: &[u8], password: &[u8]) -> bool {
        let Some(user) = self.users.get(name).filter(|user| user.enabled) else { return false };
        let hash = password_hash(password);
        // All hashes are compared in full, so that the duration reveals nothing about them.
        let matches = user.passwords.iter().filter(|known| equal_in_constant_time(known, &hash)).count();
        user.nopass || matches > 0
    }

    /// The users as lines of an ACL file or of the configuration, without the word `user`.
    pub(crate) fn user_lines(&self) -> Vec<Vec<u8>> {
        self.users.iter().map(|(name, user)| [name.as_slice(), b" ", &user.describe()].concat()).collect()
    }

    /// The users in the form of an ACL file, with the hashes of all passwords.
    pub fn file_text(&self) -> Vec<u8> {
        let lines = self.user_lines();
        lines.iter().flat_map(|line| [b"user ", line.as_slice(), b"\n"].concat()).collect()
    }

    /// Replaces all users by those of an ACL file. If the file does not define the default user, that user
    /// gets the password of `requirepass`.
    pub fn read_file(&mut self, path: &str, text: &[u8], config: &Config) -> Result<(), String> {
        let all_channels = all_channels(config);
        let mut read = Acl::without_users(self.table);
        for line in AclLine::all_in(path, text)? {
            let wrong = |reason: &str| line.error(path, reason);
            let words = &line.words;
            if let Some(name) = words.first().filter(|name| read.users.contains_key(*name)) {
                return Err(wrong(&format!("Duplicate user '{}' found", String::from_utf8_lossy(name))));
            }
            let (name, rules) = words.split_first().ok_or_else(|| wrong("a user needs a name"))?;
            let names_file = rules.iter().any(|rule| rule == Config::PASSWORD_FILE_RULE);
            if names_file && config.password_rules_from_files(name).is_empty() {
                return Err(wrong("'password-file' is for the user default, and needs 'requirepass-file'"));
            }
            let rules = password_files::resolved(name, rules.iter().map(Vec::as_slice), config);
            let added = read.add_user(name, rules.iter().map(Vec::as_slice), all_channels);
            added.map_err(|reason| wrong(&reason))?;
        }
        if !config.requirepass.is_empty() && read.default_user_needs_no_auth() {
            return Err(format!(
                "{path}: 'nopass' for the user default would cancel 'requirepass'. Remove one of the two."
            ));
        }
        let names_default = read.users.contains_key(DEFAULT_USER);
        read.users.entry(DEFAULT_USER.to_vec()).or_insert_with(|| User::unrestricted(self.table));
        (self.users, self.user_bytes) = (read.users, read.user_bytes);
        if !names_default {
            self.set_default_password(&config.requirepass);
        }
        self.note_configured_passwords();
        self.update_restrictions();
        Ok(())
    }

    fn update_restrictions(&mut self) {
        self.has_restrictions = self.users.len() > 1 || !self.users.values().all(User::is_unrestricted);
    }

    /// Whether the session's user may execute a request. `None` if there is no such command.
    pub(crate) fn may_execute(&self, session: &Session, args: Args<'_>) -> Option<bool> {
        let call = Call::find(self.table, args)?;
        let user = self.user(&session.user);
        Some(
            session.is_primary_link()
                || user.is_some_and(|user| user.check(&call, session.db).is_ok())
                || session.speaks_for_shard(),
        )
    }

    /// Whether the session's user may execute a request that reads keys which its arguments do not name.
    pub(crate) fn may_read_all_keys(&self, session: &Session, args: Args<'_>) -> bool {
        if !self.has_restrictions() || session.is_primary_link() {
            return true;
        }
        let Some(call) = Call::find(self.table, args) else { return false };
        self.user(&session.user).is_some_and(|user| user.may_read_all_keys(&call, session.db))
            || session.speaks_for_shard()
    }

    /// The same for a request that reads only keys with these prefixes.
    pub(crate) fn may_use_prefixes(
        &self,
        session: &Session,
        args: Args<'_>,
        prefixes: &[Vec<u8>],
        writes: bool,
    ) -> bool {
        if !self.has_restrictions() || session.is_primary_link() {
            return true;
        }
        let Some(call) = Call::find(self.table, args) else { return false };
        let user = self.user(&session.user);
        user.is_some_and(|user| user.may_use_prefixes(&call, session.db, prefixes, writes))
            || session.speaks_for_shard()
    }

    /// The same for one key, and for a user by name.
    pub(crate) fn may_read_key(&self, user: &[u8], args: Args<'_>, db: usize, key: &[u8]) -> bool {
        let Some(call) = Call::find(self.table, args) else { return false };
        self.user(user).is_some_and(|user| user.may_read_key(&call, db, key))
    }

    pub(crate) fn clients_without_rights(
        &self,
        clients: &Clients,
        subscriptions: &Subscriptions,
    ) -> Vec<ClientId> {
        let may_stay = |session: &Session| match self.user(&session.user) {
            Some(user) => !user.has_forbidden_subscription(session.id, subscriptions),
            None => !session.authenticated,
        };
        let sessions =
            clients.iter().map(|client| &client.session).filter(|session| !session.frontend.is_link());
        sessions.filter(|session| !may_stay(session)).map(|session| session.id).collect()
    }

    /// Whether the session may send messages of the group's members. They can depose the primary, so that the right to
    /// replicate is not enough. The others come as `masteruser`; users that may change the group may send them, too.
    pub fn may_speak_for_member(&self, session: &Session, config: &Config) -> bool {
        let own = if config.masteruser.is_empty() { "default" } else { &config.masteruser };
        session.user == own.as_bytes() || self.may_run(session, &[b"group", b"add", b"member:1"])
    }

    pub fn may_run(&self, session: &Session, words: &[&[u8]]) -> bool {
        self.may_execute(session, OwnedArgs::from_slices(words).as_args()) == Some(true)
    }

    /// The users for CONFIG REWRITE, if a command has changed one.
    pub(crate) fn changed_users(&self) -> Option<Vec<Vec<Vec<u8>>>> {
        self.is_changed.then(|| self.user_lines().iter().map(|line| words_of_user(line)).collect())
    }

    /// Authenticates a client as the user that its TLS certificate names, without a password. Returns false
    /// if the user does not exist or is disabled.
    pub fn admit_certified(&self, clients: &mut Clients, id: ClientId, name: &[u8]) -> bool {
        let is_user = self.user(name).is_some_and(|user| user.enabled);
        let Some(client) = clients.get_mut(id).filter(|_| is_user) else { return false };
        client.session.user = name.to_vec();
        client.session.authenticated = true;
        true
    }
}

/// The words of a line as ACL LIST shows it, where quotes mean nothing.
fn words_of_user(line: &[u8]) -> Vec<Vec<u8>> {
    crate::config::user_words(line.split(|byte| *byte == b' '))
}

fn counted_bytes(name: &[u8], user: &User) -> usize {
    if name == DEFAULT_USER { 0 } else { allocation_bytes(name.len()) + user.heap_bytes() }
}

/// Whether new users may access all channels (`acl-pubsub-default`).
pub(crate) fn all_channels(config: &Config) -> bool {
    config.acl_pubsub_default == PubSubDefault::AllChannels
}

fn equal_in_constant_time(one: &str, other: &str) -> bool {
    let different = one.bytes().zip(other.bytes()).fold(0, |bits, (a, b)| bits | (a ^ b));
    one.len() == other.len() && different == 0
}
