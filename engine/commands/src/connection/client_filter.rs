//! The filters of CLIENT LIST and CLIENT KILL. Those that Redis does not have (NAME, IDLE, FLAGS, NOT-ID and
//! others) come from Valkey.

use std::collections::BTreeSet;

use squall_resp::{Args, Output, one_of};

use crate::client_info::{client_info_line, flags_of};
use crate::{Client, ClientId, CommandError, Engine, Session};

/// The type of a connection, for `TYPE`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ClientType {
    Normal,
    Primary,
    Replica,
    PubSub,
}

/// A criterion that a connection must match, or must not match.
struct Condition {
    negated: bool,
    wanted: Criterion,
}

enum Criterion {
    Ids(BTreeSet<ClientId>),
    Type(ClientType),
    User(Vec<u8>),
    Peer(Vec<u8>),
    Local(Vec<u8>),
    /// The peer's address without its port.
    Ip(Vec<u8>),
    Name(Vec<u8>),
    LibraryName(Vec<u8>),
    LibraryVersion(Vec<u8>),
    Database(usize),
    /// All of these letters.
    Flags(Vec<u8>),
    /// The client sent `CLIENT CAPA redirect`.
    Redirectable,
    AgeSecondsMin(u64),
    IdleSecondsMin(u64),
}

/// Conditions that a connection must all match.
#[derive(Default)]
pub(super) struct Filter {
    conditions: Vec<Condition>,
    skip_caller: bool,
}

impl Filter {
    /// Parses the arguments of `CLIENT LIST [TYPE type] [ID id ...]` and so on.
    pub fn parse_list(args: Args<'_>, engine: &Engine) -> Result<Filter, CommandError> {
        Filter::parse(args, engine, Filter::default(), "ERR Invalid client ID")
    }

    /// `CLIENT KILL address`.
    pub fn by_address(peer: &[u8]) -> Filter {
        let condition = Condition { negated: false, wanted: Criterion::Peer(peer.to_vec()) };
        Filter { conditions: vec![condition], skip_caller: false }
    }

    /// Parses the filters of CLIENT KILL. The caller is not killed, except with `SKIPME no`.
    pub fn parse_kill(args: Args<'_>, engine: &Engine) -> Result<Filter, CommandError> {
        let filter = Filter { conditions: Vec::new(), skip_caller: true };
        Filter::parse(args, engine, filter, "ERR client-id should be greater than 0")
    }

    fn parse(
        args: Args<'_>,
        engine: &Engine,
        mut filter: Filter,
        wrong_id: &'static str,
    ) -> Result<Filter, CommandError> {
        let kills = filter.skip_caller;
        let ends_ids = |arg: &[u8]| match kills {
            true => squall_store::parse_i64(arg).is_none(),
            false => is_condition(arg),
        };
        let mut args = args.reader_at(2);
        while let Some(name) = args.next_arg() {
            let (name, value) = (name.to_ascii_lowercase(), args.value()?);
            let positive_name = name.strip_prefix(b"not-").unwrap_or(&name);
            let negated = positive_name.len() < name.len();
            if positive_name == b"skipme" && !negated {
                filter.skip_caller = yes_or_no(value)?;
                continue;
            }
            let wanted = if positive_name == b"id" {
                let mut ids = BTreeSet::from([id(value, wrong_id)?]);
                // An option may have several values. They end at the next option.
                while args.peek().is_some_and(|arg| !ends_ids(arg)) {
                    ids.insert(id(args.value()?, wrong_id)?);
                }
                Criterion::Ids(ids)
            } else {
                Criterion::parse(positive_name, value, engine)?
            };
            filter.conditions.push(Condition { negated, wanted });
        }
        Ok(filter)
    }

    fn accepts(&self, engine: &Engine, session: &Session) -> bool {
        let meets = |condition: &Condition| condition.wanted.matches(engine, session) != condition.negated;
        !session.is_shard_link() && self.conditions.iter().all(meets)
    }

    /// The clients of the table that match, in order of arrival.
    fn accepted<'e>(&self, engine: &'e Engine) -> Vec<&'e Client> {
        let named = self.conditions.iter().find_map(|condition| match condition {
            Condition { negated: false, wanted: Criterion::Ids(ids) } => Some(ids),
            _ => None,
        });
        let is_accepted = |client: &&Client| self.accepts(engine, &client.session);
        let mut clients: Vec<&Client> = match named {
            Some(ids) => ids.iter().filter_map(|id| engine.clients.get(*id)).filter(is_accepted).collect(),
            None => engine.clients.iter_unordered().filter(is_accepted).collect(),
        };
        clients.sort_by_cached_key(|client| client.session.id);
        clients
    }

    /// The connections that match. `caller` and the primary link are passed in because they are not in the
    /// table while they are being served.
    pub fn matching(
        &self,
        engine: &Engine,
        caller: &Session,
        primary_link: Option<&Session>,
    ) -> Vec<ClientId> {
        let sessions = self.accepted(engine).into_iter().map(|client| &client.session);
        let others = sessions
            .chain(primary_link.filter(|session| self.accepts(engine, session)))
            .map(|session| session.id);
        let own = (!self.skip_caller && self.accepts(engine, caller)).then_some(caller.id);
        others.chain(own).collect()
    }

    /// One line per matching connection, in order of arrival.
    pub fn list(&self, engine: &Engine, caller: &Session, primary_link: Option<&Session>) -> String {
        let others = self.accepted(engine).into_iter().map(|client| (&client.session, Some(&client.output)));
        let caller = (!self.skip_caller).then_some(caller);
        let outside_the_table = caller.into_iter().chain(primary_link).map(|session| (session, None));
        let mut accepted: Vec<(&Session, Option<&Output>)> =
            others.chain(outside_the_table.filter(|(session, _)| self.accepts(engine, session))).collect();
        accepted.sort_by_key(|(session, _)| session.id);
        accepted.iter().map(|(session, output)| client_info_line(engine, session, *output) + "\n").collect()
    }
}

/// The options. All but the last three can be negated with the prefix `NOT-`.
const CONDITIONS: [&[u8]; 15] = [
    b"id",
    b"type",
    b"user",
    b"addr",
    b"laddr",
    b"ip",
    b"name",
    b"lib-name",
    b"lib-ver",
    b"db",
    b"flags",
    b"capa",
    b"maxage",
    b"idle",
    b"skipme",
];

/// The letters that CLIENT LIST can show as flags.
const FLAGS: &[u8] = b"SMOPtRBbxdcruUAeTIiN";

fn is_condition(arg: &[u8]) -> bool {
    let arg = arg.to_ascii_lowercase();
    CONDITIONS.contains(&arg.strip_prefix(b"not-").unwrap_or(&arg))
}

impl Criterion {
    fn parse(name: &[u8], value: &[u8], engine: &Engine) -> Result<Criterion, CommandError> {
        Ok(match name {
            b"type" => Criterion::Type(client_type(value)?),
            b"user" if engine.acl.user(value).is_none() => {
                return Err(CommandError::Bytes([b"ERR No such user '", value, b"'"].concat()));
            }
            b"user" => Criterion::User(value.to_vec()),
            b"addr" => Criterion::Peer(value.to_vec()),
            b"laddr" => Criterion::Local(value.to_vec()),
            b"ip" => Criterion::Ip(value.to_vec()),
            b"name" => Criterion::Name(value.to_vec()),
            b"lib-name" => Criterion::LibraryName(value.to_vec()),
            b"lib-ver" => Criterion::LibraryVersion(value.to_vec()),
            b"flags" if !value.iter().all(|letter| FLAGS.contains(letter)) => {
                return Err(unknown_in_filter("flags", value));
            }
            b"flags" => Criterion::Flags(value.to_vec()),
            b"capa" if !value.iter().all(|letter| *letter == b'r') => {
                return Err(unknown_in_filter("capa", value));
            }
            b"capa" => Criterion::Redirectable,
            b"db" => {
                let number = squall_store::parse_i64(value).and_then(|number| usize::try_from(number).ok());
                let number = number.filter(|&number| number < engine.data.keyspace.databases());
                let last = engine.data.keyspace.databases() - 1;
                let wrong = || CommandError::line(format!("ERR DB number should be between 0 and {last}"));
                Criterion::Database(number.ok_or_else(wrong)?)
            }
            b"maxage" => Criterion::AgeSecondsMin(seconds(value, "maxage")?),
            b"idle" => Criterion::IdleSecondsMin(seconds(value, "idle")?),
            _ => return Err(CommandError::Syntax),
        })
    }

    fn matches(&self, engine: &Engine, session: &Session) -> bool {
        let since = |then| engine.data.now.mono.since(then).as_secs();
        match self {
            Criterion::Ids(ids) => ids.contains(&session.id),
            Criterion::Type(wanted) => *wanted == type_of(session),
            Criterion::User(name) => session.authenticated && session.user == *name,
            Criterion::Peer(peer) => peer == session.peer_address.as_bytes(),
            Criterion::Local(local) => local == session.local_address.as_bytes(),
            Criterion::Ip(ip) => {
                let host = session.peer_address.rsplit_once(':').map_or("", |(host, _)| host);
                ip == host.trim_matches(['[', ']']).as_bytes()
            }
            Criterion::Name(name) => session.name == *name,
            Criterion::LibraryName(name) => session.library_name == *name,
            Criterion::LibraryVersion(version) => session.library_version == *version,
            Criterion::Database(number) => session.db == *number,
            Criterion::Flags(letters) => {
                let flags = flags_of(engine, session);
                letters.iter().all(|letter| flags.as_bytes().contains(letter))
            }
            Criterion::Redirectable => session.supports_redirect,
            Criterion::AgeSecondsMin(min) => since(session.created.mono) >= *min,
            Criterion::IdleSecondsMin(min) => since(session.last_interaction) >= *min,
        }
    }
}

fn id(arg: &[u8], wrong: &'static str) -> Result<ClientId, CommandError> {
    positive(arg).map(ClientId).ok_or(CommandError::line(wrong))
}

fn unknown_in_filter(option: &str, value: &[u8]) -> CommandError {
    let value = String::from_utf8_lossy(value);
    CommandError::line(format!("ERR Unknown {option} found in the provided filter: {value}"))
}

fn yes_or_no(arg: &[u8]) -> Result<bool, CommandError> {
    one_of(arg, &[("YES", true), ("NO", false)]).ok_or(CommandError::Syntax)
}

fn seconds(arg: &[u8], name: &str) -> Result<u64, CommandError> {
    let wrong = || CommandError::line(format!("ERR {name} is not an integer or out of range"));
    let seconds = squall_store::parse_i64(arg).ok_or_else(wrong)?;
    let seconds = u64::try_from(seconds).ok().filter(|&seconds| seconds > 0);
    seconds.ok_or_else(|| CommandError::line(format!("ERR {name} should be greater than 0")))
}

fn type_of(session: &Session) -> ClientType {
    match session {
        _ if session.is_primary_link() => ClientType::Primary,
        _ if session.is_replica() => ClientType::Replica,
        _ if session.is_subscribed => ClientType::PubSub,
        _ => ClientType::Normal,
    }
}

fn client_type(name: &[u8]) -> Result<ClientType, CommandError> {
    match name.to_ascii_lowercase().as_slice() {
        b"normal" => Ok(ClientType::Normal),
        b"slave" | b"replica" => Ok(ClientType::Replica),
        b"pubsub" => Ok(ClientType::PubSub),
        b"master" | b"primary" => Ok(ClientType::Primary),
        _ => Err(CommandError::Bytes([b"ERR Unknown client type '", name, b"'"].concat())),
    }
}

fn positive(arg: &[u8]) -> Option<u64> {
    squall_store::parse_i64(arg).and_then(|number| u64::try_from(number).ok()).filter(|&number| number > 0)
}
