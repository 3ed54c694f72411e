//! Parses and formats ACL rules: the arguments of ACL SETUSER, `user` lines and ACL files. Specified by the
//! documentation of Redis and, for databases, of Valkey.

use std::collections::BTreeSet;

use squall_base::password_hash;

use super::absent;
use super::user::{KeyPattern, Selector, User, database_of};
use crate::table::{Category, CommandTable};

/// Why a rule is invalid.
pub(super) type RuleError = &'static str;

const SYNTAX: RuleError = "Syntax error";
const UNKNOWN: RuleError = "Unknown command or category name in ACL";
const AFTER_ALL_KEYS: RuleError = "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does \
not have any effect. Try 'resetkeys' to start with an empty list of patterns";
const AFTER_ALL_CHANNELS: RuleError = "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and \
does not have any effect. Try 'resetchannels' to start with an empty list of channels";
const BAD_HASH: RuleError =
    "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters";
const NO_PASSWORD: RuleError = "The password you are trying to remove from the user does not exist";
const ALREADY_ALLOWED: RuleError = "Allowing first-arg of a subcommand is not supported";

impl User {
    pub fn apply(&mut self, table: &CommandTable, rule: &[u8], all_channels: bool) -> Result<(), RuleError> {
        let lower = rule.to_ascii_lowercase();
        match lower.as_slice() {
            b"on" => self.enabled = true,
            b"off" => self.enabled = false,
            b"nopass" => {
                self.nopass = true;
                self.passwords.clear();
            }
            b"resetpass" => {
                self.nopass = false;
                self.passwords.clear();
            }
            b"sanitize-payload" => self.sanitize_payload = true,
            b"skip-sanitize-payload" => self.sanitize_payload = false,
            b"clearselectors" => self.selectors.clear(),
            b"reset" => *self = User::without_permissions(table, all_channels),
            _ => return self.apply_password_or_selector(table, rule),
        }
        Ok(())
    }

    fn apply_password_or_selector(&mut self, table: &CommandTable, rule: &[u8]) -> Result<(), RuleError> {
        match rule {
            [b'>', password @ ..] => self.add_password(password_hash(password)),
            [b'<', password @ ..] => return self.remove_password(&password_hash(password)),
            [b'#', hash @ ..] => self.add_password(parse_hash(hash)?),
            [b'!', hash @ ..] => return self.remove_password(&parse_hash(hash)?),
            [b'(', inner @ .., b')'] => {
                let mut selector = Selector::denying_all(table);
                for word in inner.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty()) {
                    selector.apply(table, word)?;
                }
                self.selectors.push(selector);
            }
            _ => return self.root.apply(table, rule),
        }
        Ok(())
    }

    fn add_password(&mut self, hash: String) {
        self.nopass = false;
        if !self.passwords.contains(&hash) {
            self.passwords.push(hash);
        }
    }

    fn remove_password(&mut self, hash: &str) -> Result<(), RuleError> {
        let index = self.passwords.iter().position(|known| known == hash).ok_or(NO_PASSWORD)?;
        self.passwords.remove(index);
        Ok(())
    }

    /// The flags that ACL GETUSER shows.
    pub fn flags(&self) -> Vec<&'static str> {
        let mut flags = vec![if self.enabled { "on" } else { "off" }];
        if self.nopass {
            flags.push("nopass");
        }
        flags.push(if self.sanitize_payload { "sanitize-payload" } else { "skip-sanitize-payload" });
        flags
    }

    /// The rules that recreate this user, as shown by ACL LIST.
    pub fn describe(&self) -> Vec<u8> {
        // This is enough for a user with one password and a few rules.
        let mut text = Vec::with_capacity(256);
        self.flags().iter().for_each(|flag| put_word(&mut text, flag.as_bytes()));
        for hash in &self.passwords {
            text.push(b'#');
            put_word(&mut text, hash.as_bytes());
        }
        self.root.describe(&mut text);
        for selector in &self.selectors {
            text.extend(b" (");
            selector.describe(&mut text);
            text.push(b')');
        }
        text
    }
}

impl Selector {
    /// Applies a rule about commands, keys or channels.
    fn apply(&mut self, table: &CommandTable, rule: &[u8]) -> Result<(), RuleError> {
        let lower = rule.to_ascii_lowercase();
        match lower.as_slice() {
            b"allcommands" | b"+@all" => self.allow_all_commands(),
            b"nocommands" | b"-@all" => self.deny_all_commands(),
            b"allkeys" => self.allow_all_keys(),
            b"resetkeys" => (self.keys, self.is_complete) = (Vec::new(), false),
            b"allchannels" => self.channels = vec![b"*".to_vec()],
            b"resetchannels" => self.channels.clear(),
            b"alldbs" => self.databases = None,
            b"resetdbs" => self.databases = Some(BTreeSet::new()),
            [b'd', b'b', b'=', numbers @ ..] => self.databases = Some(parse_databases(numbers)?),
            _ => return self.apply_pattern(table, rule, &lower),
        }
        Ok(())
    }

    fn apply_pattern(&mut self, table: &CommandTable, rule: &[u8], lower: &[u8]) -> Result<(), RuleError> {
        match rule {
            [b'~', pattern @ ..] => self.add_keys(pattern, true, true),
            [b'%', rest @ ..] => {
                let end = rest.iter().position(|&byte| byte == b'~').ok_or(SYNTAX)?;
                let kinds = rest[..end].to_ascii_uppercase();
                if kinds.is_empty() || kinds.iter().any(|kind| !matches!(kind, b'R' | b'W')) {
                    return Err(SYNTAX);
                }
                self.add_keys(&rest[end + 1..], kinds.contains(&b'R'), kinds.contains(&b'W'))
            }
            [b'&', pattern @ ..] => self.add_channels(pattern),
            [b'+', b'@', ..] | [b'-', b'@', ..] => self.apply_category(table, lower),
            [b'+', ..] | [b'-', ..] => self.apply_command(table, lower),
            _ => Err(SYNTAX),
        }
    }

    fn add_keys(&mut self, pattern: &[u8], read: bool, write: bool) -> Result<(), RuleError> {
        let added = KeyPattern { pattern: pattern.to_vec(), read, write };
        if has_blanks(pattern) {
            return Err(SYNTAX);
        }
        if added == all_keys() {
            self.allow_all_keys();
            return Ok(());
        }
        if self.is_complete {
            return Err(AFTER_ALL_KEYS);
        }
        match self.keys.iter_mut().find(|known| known.pattern == pattern) {
            Some(known) => (known.read, known.write) = (known.read || read, known.write || write),
            None => self.keys.push(added),
        }
        Ok(())
    }

    pub(super) fn allow_all_keys(&mut self) {
        (self.keys, self.is_complete) = (vec![all_keys()], true);
    }

    fn add_channels(&mut self, pattern: &[u8]) -> Result<(), RuleError> {
        if has_blanks(pattern) {
            return Err(SYNTAX);
        }
        let has_all = self.channels.iter().any(|known| known == b"*");
        if has_all && pattern != b"*" {
            return Err(AFTER_ALL_CHANNELS);
        }
        if pattern == b"*" {
            self.channels.clear();
        }
        if !self.channels.iter().any(|known| known == pattern) {
            self.channels.push(pattern.to_vec());
        }
        Ok(())
    }

    fn apply_category(&mut self, table: &CommandTable, rule: &[u8]) -> Result<(), RuleError> {
        let (allowed, name) = (rule[0] == b'+', &rule[2..]);
        let category = Category::by_name(name).ok_or(UNKNOWN)?;
        for row in table.rows() {
            // Subcommands have their own categories, so those of a matching container stay as they are.
            if row.command.all_categories().has(category) && !row.is_container() {
                self.set_command(table, row, allowed);
            }
        }
        self.record_rule(format!("@{}", category.name()).as_bytes(), allowed);
        Ok(())
    }

    fn apply_command(&mut self, table: &CommandTable, rule: &[u8]) -> Result<(), RuleError> {
        let (allowed, name) = (rule[0] == b'+', &rule[1..]);
        // Written to a file, it would be several rules.
        if has_blanks(name) {
            return Err(UNKNOWN);
        }
        let text = String::from_utf8_lossy(name);
        if let Some(row) = table.by_full_name(name) {
            self.set_command(table, row, allowed);
            self.record_rule(name, allowed);
            return Ok(());
        }
        if absent::is_command(&text)
            && table.command(text.split('|').next().unwrap_or_default().as_bytes()).is_none()
        {
            self.record_rule(name, allowed);
            return Ok(());
        }
        // `+select|0` allows one first argument of a command without subcommands.
        let bar = name.iter().position(|&byte| byte == b'|').ok_or(UNKNOWN)?;
        let (command, argument) = (&name[..bar], &name[bar + 1..]);
        let row = table.command(command).ok_or(UNKNOWN)?;
        if row.is_container() {
            let subcommand = argument.split(|&byte| byte == b'|').next().unwrap_or_default();
            let has_more = subcommand.len() < argument.len();
            let is_known = has_more && table.subcommand(row, subcommand).is_some();
            return Err(if is_known { ALREADY_ALLOWED } else { UNKNOWN });
        }
        if argument.is_empty() || argument.contains(&b'|') {
            return Err(if argument.is_empty() { SYNTAX } else { UNKNOWN });
        }
        if !allowed {
            return Err(UNKNOWN);
        }
        self.allow_first_argument(row, argument);
        self.record_rule(name, allowed);
        Ok(())
    }

    /// Records a rule for display. Removes earlier rules about the same command or its subcommands.
    fn record_rule(&mut self, name: &[u8], allowed: bool) {
        let part = [name, b"|"].concat();
        let base = self.rules.remove(0);
        self.rules.retain(|rule| rule[1..] != *name && !rule[1..].starts_with(&part));
        self.rules.insert(0, base);
        let sign = if allowed { b"+" } else { b"-" };
        self.rules.push([sign, name].concat());
    }

    /// The key patterns as rules.
    pub fn keys_text(&self) -> Vec<u8> {
        let rules: Vec<Vec<u8>> = self
            .keys
            .iter()
            .map(|key| {
                let sign: &[u8] = match (key.read, key.write) {
                    (true, false) => b"%R~",
                    (false, true) => b"%W~",
                    _ => b"~",
                };
                [sign, &key.pattern].concat()
            })
            .collect();
        rules.join(&b' ')
    }

    pub fn channels_text(&self) -> Vec<u8> {
        let rules: Vec<Vec<u8>> = self.channels.iter().map(|name| [b"&", name.as_slice()].concat()).collect();
        rules.join(&b' ')
    }

    /// The databases as a rule. `None` if all are allowed.
    pub fn databases_text(&self) -> Option<String> {
        let databases = self.databases.as_ref()?;
        let numbers: Vec<String> = databases.iter().map(u32::to_string).collect();
        Some(if numbers.is_empty() { "resetdbs".into() } else { format!("db={}", numbers.join(",")) })
    }

    fn describe(&self, text: &mut Vec<u8>) {
        if !self.keys.is_empty() {
            put_word(text, &self.keys_text());
        }
        let all_channels = self.channels.iter().any(|name| name == b"*");
        if !all_channels {
            put_word(text, b"resetchannels");
        }
        if !self.channels.is_empty() {
            put_word(text, &self.channels_text());
        }
        if let Some(databases) = self.databases_text() {
            put_word(text, databases.as_bytes());
        }
        text.extend(self.rules.join(&b' '));
    }
}

/// Appends a word, and the space behind it.
fn put_word(text: &mut Vec<u8>, word: &[u8]) {
    text.extend_from_slice(word);
    text.push(b' ');
}

/// Joins the words of a selector, which spans several arguments between parentheses. Fails with the first
/// word of a selector that does not end.
pub(crate) fn join_selector_words<'a>(
    words: impl Iterator<Item = &'a [u8]>,
) -> Result<Vec<Vec<u8>>, Vec<u8>> {
    let words: Vec<&[u8]> = words.collect();
    let (mut rules, mut rest) = (Vec::new(), &words[..]);
    while let Some(first) = rest.first() {
        let last = if first.starts_with(b"(") { end_of_selector(rest).ok_or(first.to_vec())? } else { 0 };
        rules.push(rest[..=last].join(&b' '));
        rest = &rest[last + 1..];
    }
    Ok(rules)
}

/// A pattern may end with a parenthesis too. ACL LIST shows the commands last, so a rule about them takes precedence.
fn end_of_selector(words: &[&[u8]]) -> Option<usize> {
    let first = words.iter().position(|word| word.ends_with(b")"))?;
    let later = words.iter().enumerate().skip(first + 1).take_while(|(_, word)| !word.starts_with(b"("));
    let last = later.filter(|(_, word)| matches!(word, [b'+' | b'-', .., b')'])).last();
    Some(last.map_or(first, |(at, _)| at))
}

/// Parses a list such as `1,2,5`.
fn parse_databases(numbers: &[u8]) -> Result<BTreeSet<u32>, RuleError> {
    numbers.split(|&byte| byte == b',').map(|number| database_of(number).ok_or(SYNTAX)).collect()
}

fn all_keys() -> KeyPattern {
    KeyPattern { pattern: b"*".to_vec(), read: true, write: true }
}

fn has_blanks(pattern: &[u8]) -> bool {
    pattern.iter().any(|byte| byte.is_ascii_whitespace() || *byte == 0)
}

fn parse_hash(hash: &[u8]) -> Result<String, RuleError> {
    let is_digit = |byte: &u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    let is_valid = hash.len() == 64 && hash.iter().all(is_digit);
    if is_valid { Ok(String::from_utf8_lossy(hash).into_owned()) } else { Err(BAD_HASH) }
}
