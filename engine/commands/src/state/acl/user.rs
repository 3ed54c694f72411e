//! A user: its passwords and permissions. A request is allowed if one selector alone allows all of it. The
//! user's own permissions are the root selector.

use std::collections::{BTreeMap, BTreeSet};

use squall_base::allocation::{Buffer, btree_bytes};
use squall_resp::Args;
use squall_store::glob_match;

use crate::ClientId;
use crate::state::subscriptions::{SubscriptionKind, Subscriptions};
use crate::table::{Call, CommandTable, Flag, KeyFlag, Operands, Row};

/// A SHA-256 hash as 64 hexadecimal digits.
pub(super) type PasswordHash = String;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct User {
    pub enabled: bool,
    /// Accepts any password.
    pub nopass: bool,
    /// Whether payloads of RESTORE are validated. Squall always validates them, so this is only shown.
    pub sanitize_payload: bool,
    /// In the order in which they were added.
    pub passwords: Vec<PasswordHash>,
    /// The permissions outside of additional selectors.
    pub root: Selector,
    pub selectors: Vec<Selector>,
}

/// A set of permissions that must allow a request completely.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(crate) struct Selector {
    /// A bit per command, indexed by the row's id.
    commands: Vec<u64>,
    /// Commands that are allowed only with these first arguments.
    first_arguments: BTreeMap<u16, BTreeSet<Vec<u8>>>,
    /// The rules about commands, for display.
    pub rules: Vec<Vec<u8>>,
    pub keys: Vec<KeyPattern>,
    /// A rule allows all keys, so that further ones are mistakes.
    pub is_complete: bool,
    pub channels: Vec<Vec<u8>>,
    /// `None` allows all databases.
    pub databases: Option<BTreeSet<u32>>,
}

/// Keys that may be read, written, or both.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct KeyPattern {
    pub pattern: Vec<u8>,
    pub read: bool,
    pub write: bool,
}

/// What a user is not allowed to access.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Denied {
    Command,
    Key(Vec<u8>),
    Channel(Vec<u8>),
    Database(Vec<u8>),
}

impl User {
    /// A new user: disabled, without passwords or permissions.
    pub fn without_permissions(table: &CommandTable, all_channels: bool) -> User {
        let mut root = Selector::denying_all(table);
        if all_channels {
            root.channels.push(b"*".to_vec());
        }
        User {
            enabled: false,
            nopass: false,
            sanitize_payload: true,
            passwords: Vec::new(),
            root,
            selectors: Vec::new(),
        }
    }

    /// The default user of a server without ACL rules.
    pub fn unrestricted(table: &CommandTable) -> User {
        let mut user = User::without_permissions(table, true);
        (user.enabled, user.nopass) = (true, true);
        user.root.allow_all_commands();
        user.root.allow_all_keys();
        user
    }

    pub fn heap_bytes(&self) -> usize {
        let selectors: usize = self.all_selectors().map(Selector::heap_bytes).sum();
        nested_bytes(&self.passwords) + self.selectors.buffer_bytes() + selectors
    }

    /// Whether every request of the user is allowed.
    pub fn is_unrestricted(&self) -> bool {
        let root = &self.root;
        root.rules == [b"+@all"]
            && root.keys.iter().any(|key| key.pattern == b"*" && key.read && key.write)
            && root.channels.iter().any(|channel| channel == b"*")
            && root.databases.is_none()
    }

    /// Checks a request with the database `db` selected. If all selectors deny it, the result is that of the
    /// selector that came furthest.
    pub fn check(&self, call: &Call<'_>, db: usize) -> Result<(), Denied> {
        let args = call.args;
        if call.has(Flag::NoAuth) {
            return Ok(());
        }
        let mut denied = Denied::Command;
        for selector in self.all_selectors() {
            match selector.check(call, db) {
                Ok(()) => return Ok(()),
                Err(further) if denial_rank(&further, args) > denial_rank(&denied, args) => denied = further,
                Err(_) => {}
            }
        }
        Err(denied)
    }

    /// Whether a selector allows the request and every key to be read.
    pub fn may_read_all_keys(&self, call: &Call<'_>, db: usize) -> bool {
        let reads_all = |selector: &Selector| selector.keys.iter().any(|key| key.pattern == b"*" && key.read);
        self.all_selectors().any(|selector| reads_all(selector) && selector.check(call, db).is_ok())
    }

    /// Whether the user may execute a request that reads all keys of database 0 with these prefixes, which its arguments do not
    /// name. Indexes belong to that database, whichever is selected.
    pub fn may_use_prefixes(&self, call: &Call<'_>, db: usize, prefixes: &[Vec<u8>], writes: bool) -> bool {
        let covers_all = |selector: &Selector| {
            selector.databases.as_ref().is_none_or(|allowed| allowed.contains(&0))
                && prefixes.iter().all(|prefix| selector.may_use_prefix(prefix, writes))
        };
        self.all_selectors().any(|selector| selector.check(call, db).is_ok() && covers_all(selector))
    }

    /// Whether the user may execute a request that reads this key, which its arguments do not name.
    pub fn may_read_key(&self, call: &Call<'_>, db: usize, key: &[u8]) -> bool {
        self.all_selectors().any(|selector| selector.reads(key) && selector.check(call, db).is_ok())
    }

    /// Whether any selector lets the user read this key, with whichever command.
    pub fn has_read_pattern_for(&self, key: &[u8]) -> bool {
        self.all_selectors().any(|selector| selector.reads(key))
    }

    /// Whether the user may subscribe to a channel, or to all channels that match a pattern.
    pub fn may_subscribe(&self, channel: &[u8], is_pattern: bool) -> bool {
        self.all_selectors().any(|selector| selector.allows_channel(channel, is_pattern))
    }

    /// Whether a client is subscribed to a channel or pattern that this user may not access.
    pub(crate) fn has_forbidden_subscription(&self, client: ClientId, subscriptions: &Subscriptions) -> bool {
        SubscriptionKind::ALL.into_iter().any(|kind| {
            let names = subscriptions.names_of(client, kind);
            names.iter().any(|name| !self.may_subscribe(name, kind == SubscriptionKind::Pattern))
        })
    }

    #[inline]
    fn all_selectors(&self) -> impl Iterator<Item = &Selector> {
        std::iter::once(&self.root).chain(&self.selectors)
    }
}

/// How far the check came: the kind of the denial, and the position of the denied argument.
fn denial_rank(denied: &Denied, args: Args<'_>) -> (u8, usize) {
    let (kind, name) = match denied {
        Denied::Command => return (0, 0),
        Denied::Key(name) => (1, name),
        Denied::Channel(name) => (2, name),
        Denied::Database(name) => (3, name),
    };
    (kind, args.iter().position(|word| word == name).unwrap_or(0))
}

#[allow(clippy::ptr_arg, reason = "its capacity counts")]
fn nested_bytes(list: &Vec<impl Buffer>) -> usize {
    list.buffer_bytes() + list.iter().map(Buffer::buffer_bytes).sum::<usize>()
}

impl Selector {
    fn heap_bytes(&self) -> usize {
        let arguments = self.first_arguments.values().map(|arguments| {
            btree_bytes::<Vec<u8>, ()>(arguments.len())
                + arguments.iter().map(Buffer::buffer_bytes).sum::<usize>()
        });
        self.commands.buffer_bytes()
            + btree_bytes::<u16, BTreeSet<Vec<u8>>>(self.first_arguments.len())
            + arguments.sum::<usize>()
            + nested_bytes(&self.rules)
            + self.keys.buffer_bytes()
            + self.keys.iter().map(|key| key.pattern.buffer_bytes()).sum::<usize>()
            + nested_bytes(&self.channels)
            + btree_bytes::<u32, ()>(self.databases.as_ref().map_or(0, BTreeSet::len))
    }

    pub fn denying_all(table: &CommandTable) -> Selector {
        let words = table.rows().len().div_ceil(64);
        Selector { commands: vec![0; words], rules: vec!["-@all".into()], ..Selector::default() }
    }

    pub fn allow_all_commands(&mut self) {
        self.commands.fill(u64::MAX);
        self.first_arguments.clear();
        self.rules = vec!["+@all".into()];
    }

    pub fn deny_all_commands(&mut self) {
        self.commands.fill(0);
        self.first_arguments.clear();
        self.rules = vec!["-@all".into()];
    }

    /// Allows or denies a command together with its subcommands.
    pub fn set_command(&mut self, table: &CommandTable, row: &Row, allowed: bool) {
        let rows = std::iter::once(row).chain(table.subcommands(row));
        for row in rows {
            let (word, bit) = (usize::from(row.id.0) / 64, row.id.0 % 64);
            match allowed {
                true => self.commands[word] |= 1 << bit,
                false => self.commands[word] &= !(1 << bit),
            }
            self.first_arguments.remove(&row.id.0);
        }
    }

    /// Allows a command with one more first argument.
    pub fn allow_first_argument(&mut self, row: &Row, argument: &[u8]) {
        let arguments = self.first_arguments.entry(row.id.0).or_default();
        arguments.insert(argument.to_ascii_lowercase());
    }

    fn check(&self, call: &Call<'_>, db: usize) -> Result<(), Denied> {
        let Call { row, args, .. } = *call;
        if !self.allows_command(row, args) {
            return Err(Denied::Command);
        }
        self.check_databases(call, db)?;
        if !self.keys.iter().any(|key| key.pattern == b"*" && key.read && key.write) {
            for found in call.keys() {
                let key = args.at(found.index);
                let needs_read = found.flags.has(KeyFlag::Access);
                let needs_write = [KeyFlag::Insert, KeyFlag::Delete, KeyFlag::Update]
                    .into_iter()
                    .any(|flag| found.flags.has(flag));
                let is_channel = found.flags.has(KeyFlag::NotKey);
                let allowed = |known: &KeyPattern| {
                    (known.read || !needs_read)
                        && (known.write || !needs_write)
                        && glob_match(&known.pattern, key)
                };
                if !is_channel && !self.keys.iter().any(allowed) {
                    return Err(Denied::Key(key.to_vec()));
                }
            }
        }
        let (count, are_patterns) = match row.command.operands {
            Operands::Message => (1, false),
            Operands::Channels => (usize::MAX, false),
            Operands::ChannelPatterns => (usize::MAX, true),
            _ => return Ok(()),
        };
        match args.iter().skip(1).take(count).find(|channel| !self.allows_channel(channel, are_patterns)) {
            Some(channel) => Err(Denied::Channel(channel.to_vec())),
            None => Ok(()),
        }
    }

    fn reads(&self, key: &[u8]) -> bool {
        self.keys.iter().any(|known| known.read && glob_match(&known.pattern, key))
    }

    /// Whether one of the patterns has every key that begins with `prefix`.
    fn may_use_prefix(&self, prefix: &[u8], writes: bool) -> bool {
        let covers = |key: &KeyPattern| {
            let Some((b'*', start)) = key.pattern.split_last() else { return false };
            let is_plain = !start.iter().any(|byte| b"*?[]\\".contains(byte));
            key.read && (key.write || !writes) && is_plain && prefix.starts_with(start)
        };
        self.keys.iter().any(covers)
    }

    fn check_databases(&self, call: &Call<'_>, db: usize) -> Result<(), Denied> {
        let Some(allowed) = &self.databases else { return Ok(()) };
        let is_allowed = |number: &[u8]| database_of(number).is_none_or(|number| allowed.contains(&number));
        let is_selected_allowed = || u32::try_from(db).is_ok_and(|db| allowed.contains(&db));
        let uses_selected = call.has(Flag::WholeDatabase) || !call.keys().is_empty();
        if call.has(Flag::AllDatabases) || uses_selected && !is_selected_allowed() {
            return Err(Denied::Database(call.args.at(0).to_vec()));
        }
        let Operands::Databases(find) = call.row.command.operands else { return Ok(()) };
        match find(call.args).into_iter().find(|number| !is_allowed(number)) {
            Some(number) => Err(Denied::Database(number.to_vec())),
            None => Ok(()),
        }
    }

    fn allows_command(&self, row: &Row, args: Args<'_>) -> bool {
        let (word, bit) = (usize::from(row.id.0) / 64, row.id.0 % 64);
        if self.commands[word] & 1 << bit != 0 {
            return true;
        }
        let first = args.get(if row.parent.is_some() { 2 } else { 1 });
        let arguments = self.first_arguments.get(&row.id.0);
        arguments.zip(first).is_some_and(|(known, first)| known.contains(&first.to_ascii_lowercase()))
    }

    /// Subscribing to a pattern requires a rule with exactly this pattern.
    fn allows_channel(&self, channel: &[u8], is_pattern: bool) -> bool {
        self.channels.iter().any(|known| {
            known == b"*" || if is_pattern { known == channel } else { glob_match(known, channel) }
        })
    }
}

/// Parses the number of a database. `None` if no database can have this number.
pub(super) fn database_of(text: &[u8]) -> Option<u32> {
    i32::try_from(squall_store::parse_i64(text)?).ok()?.try_into().ok()
}
