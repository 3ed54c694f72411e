//! The messages between members, and their encoding as arguments of `REPLCONF GROUP`. Messages go one way:
//! the answer to one is another message, on the answering member's own connection.
//!
//! ```text
//! REPLCONF GROUP <group id, or -> <sender's number>[<<claimed seat>][=<its address>] <SHORT or -> <message> <value> ...
//! ```

use std::str::FromStr;

use crate::{
    Address, GroupId, Invitation, JOINING_MAX, LogEnd, MemberId, MemberList, MemberState, Move, Past, Record,
    Term,
};

/// A message with what is known of its sender.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct Envelope {
    /// The sender's group. `None` before it belongs to one.
    pub group: Option<GroupId>,
    pub from: MemberId,
    /// The sender's address, for receivers whose list of members lacks the sender.
    pub address: Option<Address>,
    /// The address from which the sender has moved, until it is whole again.
    pub seat: Option<Address>,
    /// The sender may lack something that it has acknowledged.
    pub is_short: bool,
    pub message: Message,
}

/// A message of the protocol.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum Message {
    /// A server without a group looks for one, or a member looks for its own address.
    Hello(Hello),
    /// A member answers a hello: its sender belongs to this group.
    Welcome {
        /// The process that sent the hello.
        process: u64,
        /// The receiver's number, or zero for a server that is only awaited.
        id: MemberId,
        /// The sender's term, which the receiver adopts.
        term: Term,
        list: MemberList,
        /// The members that took part in the founding, with the numbers of their processes: they have not
        /// lost anything.
        founders: Vec<(MemberId, u64)>,
    },
    /// The primary awaits the receiver, which may be a plain replica.
    Invite(Invitation),
    /// A candidate, whose log ends at `end`, asks whether the receiver would vote for it in `term`.
    PreVote { term: Term, end: LogEnd },
    /// The answer to the pre-vote for `term`.
    PreVoteReply {
        term: Term,
        yes: bool,
        /// The sender's current term. `end` and `past` describe the sender's log, for a recovery.
        own: Term,
        end: LogEnd,
        past: Past,
    },
    /// A candidate, whose log ends at `end`, has entered `term` and asks for the receiver's vote. In a recovery,
    /// `moves` are the claims that it has accepted.
    RequestVote { term: Term, end: LogEnd, reason: VoteReason, moves: Vec<Move> },
    /// The sender votes for the receiver.
    Vote { term: Term },
    /// The receiver's term is over: the sender has reached `term`.
    Outdated { term: Term },
    /// The primary asks for a promise. `round` numbers the heartbeats of its term.
    Heartbeat {
        term: Term,
        round: u64,
        committed: u64,
        /// The sender's `group-timeout`, on which its lease rests.
        timeout_ms: u64,
        /// What the primary knows of the members that answer it.
        reports: Vec<MemberReport>,
    },
    /// The sender has answered this heartbeat with a promise.
    HeartbeatReply { term: Term, round: u64 },
    /// An acknowledgement: the sender has stored this term's stream up to `offset`, as safely as its
    /// configuration says.
    Holds { term: Term, offset: u64 },
    /// A replica wants to hear when `offset` is committed. `number` counts its questions.
    AskCommit { term: Term, number: u64, offset: u64 },
    /// The answer of a primary that has a lease.
    Commit { term: Term, number: u64, committed: u64 },
    /// An operator wants the sender to be the primary.
    RequestPlace { term: Term },
    /// The primary wants the receiver to stand at once (Raft's TimeoutNow).
    TakeOver(Released),
    /// The sender is alive, but busy with a long command or a handover. `leads` says whether it is the primary.
    Busy { term: Term, leads: bool },
    /// The majority is alive that the `GROUP RECOVER` of this term has given up.
    Overruled { term: Term },
}

/// What the primary knows of a member that answers it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct MemberReport {
    pub id: MemberId,
    /// How far the member has the stream.
    pub offset: u64,
    pub state: MemberState,
}

/// Why a member stands for election.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum VoteReason {
    /// The primary is silent.
    Silence,
    /// The primary has given its lease up: a voter that has answered none of its heartbeats after this one is
    /// free.
    Released(Released),
    /// Too many members are short, and all have answered.
    Recovery,
}

/// What a server without a group says about itself.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct Hello {
    /// A random number of the sender's process.
    pub process: u64,
    /// The address at which the sender looks for the receiver.
    pub to: Address,
    /// The sender's own address, once it has found itself in its configuration.
    pub from: Option<Address>,
    /// `group-members`, sorted.
    pub configured: Vec<Address>,
    pub has_data: bool,
    /// Whether the sender counts for a founding, because no member of a group has called it for long enough.
    pub has_listened: bool,
}

/// Names a heartbeat. In a handover it is the primary's last one: the promises for it, and for all earlier
/// ones, are released.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct Released {
    pub term: Term,
    pub round: u64,
}

impl Envelope {
    /// The words after `REPLCONF GROUP`.
    pub fn to_words(&self) -> Vec<String> {
        let group = self.group.map_or("-".to_owned(), |group| group.to_string());
        let short = if self.is_short { "SHORT" } else { "-" };
        let mut from = self.from.0.to_string();
        for (sign, address) in [('<', &self.seat), ('=', &self.address)] {
            from.extend(address.iter().map(|address| format!("{sign}{address}")));
        }
        let mut words = vec![group, from, short.to_owned()];
        words.extend(self.message.to_words());
        words
    }

    /// Parses the words after `REPLCONF GROUP`. Returns `None` if they are no message of this protocol.
    pub fn parse<'a>(words: impl IntoIterator<Item = &'a [u8]>) -> Option<Envelope> {
        let mut words = Words(words.into_iter());
        let group = match words.text()? {
            "-" => None,
            group => Some(group.parse().ok()?),
        };
        let (sender, address) = split_address(words.text()?, '=')?;
        let (from, seat) = split_address(sender, '<')?;
        let from = MemberId(from.parse().ok()?);
        let is_short = words.text()? == "SHORT";
        let message = Message::parse(&mut words)?;
        Some(Envelope { group, from, address, seat, is_short, message })
    }
}

impl Message {
    /// The latest term that the message names.
    pub(crate) fn latest_term(&self) -> Term {
        let newest = |past: &Past| past.0.iter().map(|(term, _)| *term).max().unwrap_or_default();
        match self {
            Message::Hello(_) => Term(0),
            Message::Invite(invitation) => invitation.record().term,
            Message::PreVote { term, end } => *term.max(&end.term),
            Message::PreVoteReply { term, own, end, past, .. } => {
                newest(past).max(*term).max(*own).max(end.term)
            }
            Message::RequestVote { term, end, reason: VoteReason::Released(released), .. } => {
                *term.max(&end.term).max(&released.term)
            }
            Message::RequestVote { term, end, .. } => *term.max(&end.term),
            Message::Welcome { term, .. }
            | Message::Vote { term }
            | Message::Outdated { term }
            | Message::Heartbeat { term, .. }
            | Message::HeartbeatReply { term, .. }
            | Message::Holds { term, .. }
            | Message::AskCommit { term, .. }
            | Message::Commit { term, .. }
            | Message::Busy { term, .. }
            | Message::RequestPlace { term }
            | Message::Overruled { term }
            | Message::TakeOver(Released { term, .. }) => *term,
        }
    }

    fn to_words(&self) -> Vec<String> {
        let words = |kind: &str, values: &[&dyn ToString]| {
            std::iter::once(kind.to_owned()).chain(values.iter().map(|value| value.to_string())).collect()
        };
        match self {
            Message::Hello(Hello { process, to, from, configured, has_data, has_listened }) => {
                let from = from.as_ref().map_or("-".to_owned(), Address::to_string);
                let configured = configured.iter().map(Address::to_string).collect::<Vec<_>>().join(",");
                words(
                    "HELLO",
                    &[process, to, &from, &configured, &u8::from(*has_data), &u8::from(*has_listened)],
                )
            }
            Message::Welcome { process, id, term, list, founders } => {
                words("WELCOME", &[process, &id.0, &term.0, list, &joined(founders, |id| u64::from(id.0))])
            }
            Message::Invite(Invitation { to, records, joining }) => {
                let records = records.iter().flat_map(|(record, begin, end)| {
                    [begin.to_string(), end.to_string(), record.to_string()]
                });
                // The dash ends the records.
                let joining = std::iter::once("-".to_owned()).chain(joining.iter().map(Address::to_string));
                ["INVITE".to_owned(), to.to_string()].into_iter().chain(records).chain(joining).collect()
            }
            Message::PreVote { term, end } => words("ASK", &[&term.0, &end.term.0, &end.offset]),
            Message::PreVoteReply { term, yes, own, end, past } => {
                let past = joined(&past.0, |term| term.0);
                words("ANSWER", &[&term.0, &u8::from(*yes), &own.0, &end.term.0, &end.offset, &past])
            }
            Message::RequestVote { term, end, reason, moves } => {
                let values: [&dyn ToString; 3] = [&term.0, &end.term.0, &end.offset];
                match reason {
                    VoteReason::Silence => words("REQUESTVOTE", &values),
                    VoteReason::Recovery if moves.is_empty() => {
                        words("REQUESTVOTE", &[&values[..], &[&"RECOVERY"]].concat())
                    }
                    // Release 0.6 does not know this word, and so gives no vote without checking the claims.
                    VoteReason::Recovery => {
                        let moves =
                            Vec::from_iter(moves.iter().map(|Move { from, to }| format!("{from}>{to}")));
                        words("REQUESTVOTE", &[&values[..], &[&"MOVED", &moves.join(",")]].concat())
                    }
                    VoteReason::Released(Released { term, round }) => {
                        words("REQUESTVOTE", &[&values[..], &[&"RELEASED", &term.0, round]].concat())
                    }
                }
            }
            Message::Vote { term } => words("VOTE", &[&term.0]),
            Message::Outdated { term } => words("OUTDATED", &[&term.0]),
            Message::Heartbeat { term, round, committed, timeout_ms, reports } => {
                let report = |report: &MemberReport| {
                    let state = match report.state {
                        MemberState::Online => "1",
                        MemberState::Stalled => "stalled",
                        MemberState::WithoutVote | MemberState::Silent | MemberState::Unknown => "0",
                    };
                    format!("{}:{}:{state}", report.id.0, report.offset)
                };
                let reports = reports.iter().map(report).collect::<Vec<_>>().join(",");
                words("BEAT", &[&term.0, round, committed, timeout_ms, &reports])
            }
            Message::HeartbeatReply { term, round } => words("HEARD", &[&term.0, round]),
            Message::Holds { term, offset } => words("HOLDS", &[&term.0, offset]),
            Message::AskCommit { term, number, offset } => words("ASKCOMMIT", &[&term.0, number, offset]),
            Message::Commit { term, number, committed } => words("COMMIT", &[&term.0, number, committed]),
            Message::Busy { term, leads } => words("BUSY", &[&term.0, &u8::from(*leads)]),
            Message::Overruled { term } => words("OVERRULED", &[&term.0]),
            Message::RequestPlace { term } => words("REQUESTPLACE", &[&term.0]),
            Message::TakeOver(released) => words("TAKEOVER", &[&released.term.0, &released.round]),
        }
    }

    fn parse<'a>(words: &mut Words<impl Iterator<Item = &'a [u8]>>) -> Option<Message> {
        let kind = words.text()?;
        Some(match kind {
            "HELLO" => Message::Hello(Hello {
                process: words.value()?,
                to: words.value()?,
                from: match words.text()? {
                    "-" => None,
                    from => Some(from.parse().ok()?),
                },
                configured: words
                    .text()?
                    .split(',')
                    .map(|address| address.parse().ok())
                    .collect::<Option<_>>()?,
                has_data: words.flag()?,
                // Release 0.6 does not listen, and does not say so.
                has_listened: words.flag().unwrap_or(true),
            }),
            "WELCOME" => Message::Welcome {
                process: words.value()?,
                id: MemberId(words.value()?),
                term: words.term()?,
                list: words.value()?,
                founders: words.pairs(|id| u32::try_from(id).ok().map(MemberId))?,
            },
            "INVITE" => {
                let to = words.value()?;
                let mut records = vec![words.record()?];
                records.extend(std::iter::from_fn(|| words.record()));
                let joining = std::iter::from_fn(|| words.value()).take(JOINING_MAX).collect();
                Message::Invite(Invitation { to, records, joining })
            }
            "ASK" => Message::PreVote { term: words.term()?, end: words.end()? },
            "ANSWER" => Message::PreVoteReply {
                term: words.term()?,
                yes: words.flag()?,
                own: words.term()?,
                end: words.end()?,
                past: Past(words.pairs(|term| Some(Term(term)))?),
            },
            "REQUESTVOTE" => {
                let term = words.term()?;
                let end = words.end()?;
                let (reason, moves) = match words.text() {
                    None => (VoteReason::Silence, Vec::new()),
                    Some("RECOVERY") => (VoteReason::Recovery, Vec::new()),
                    Some("MOVED") => (VoteReason::Recovery, words.moves()?),
                    Some("RELEASED") => (VoteReason::Released(words.released()?), Vec::new()),
                    Some(_) => return None,
                };
                Message::RequestVote { term, end, reason, moves }
            }
            "VOTE" => Message::Vote { term: words.term()? },
            "OUTDATED" => Message::Outdated { term: words.term()? },
            "BEAT" => Message::Heartbeat {
                term: words.term()?,
                round: words.value()?,
                committed: words.value()?,
                timeout_ms: words.value()?,
                reports: reports(words.text()?)?,
            },
            "HEARD" => Message::HeartbeatReply { term: words.term()?, round: words.value()? },
            "HOLDS" => Message::Holds { term: words.term()?, offset: words.value()? },
            "ASKCOMMIT" => {
                Message::AskCommit { term: words.term()?, number: words.value()?, offset: words.value()? }
            }
            "COMMIT" => {
                Message::Commit { term: words.term()?, number: words.value()?, committed: words.value()? }
            }
            "BUSY" => Message::Busy { term: words.term()?, leads: words.flag()? },
            "OVERRULED" => Message::Overruled { term: words.term()? },
            "REQUESTPLACE" => Message::RequestPlace { term: words.term()? },
            "TAKEOVER" => Message::TakeOver(words.released()?),
            _ => return None,
        })
    }
}

/// Splits off the address that follows `sign`, if the text has that sign.
fn split_address(text: &str, sign: char) -> Option<(&str, Option<Address>)> {
    match text.split_once(sign) {
        Some((rest, address)) => Some((rest, Some(address.parse().ok()?))),
        None => Some((text, None)),
    }
}

/// Parses the reports of a heartbeat, such as `2:1000:1,3:900:0`: each member's number, its offset, and
/// whether it votes or is `stalled`.
fn reports(text: &str) -> Option<Vec<MemberReport>> {
    let report = |text: &str| {
        let mut parts = text.splitn(3, ':');
        let id = MemberId(parts.next()?.parse().ok()?);
        let offset = parts.next()?.parse().ok()?;
        let state = match parts.next()? {
            "1" => MemberState::Online,
            "stalled" => MemberState::Stalled,
            _ => MemberState::WithoutVote,
        };
        Some(MemberReport { id, offset, state })
    };
    text.split(',').filter(|text| !text.is_empty()).map(report).collect()
}

/// Encodes pairs as `1:20,2:30`.
fn joined<T>(pairs: &[(T, u64)], first: impl Fn(&T) -> u64) -> String {
    pairs.iter().map(|(one, other)| format!("{}:{other}", first(one))).collect::<Vec<_>>().join(",")
}

/// The remaining words of a message. Each method takes the next ones, and returns `None` if they are missing
/// or invalid.
struct Words<I>(I);

impl<'a, I: Iterator<Item = &'a [u8]>> Words<I> {
    fn text(&mut self) -> Option<&'a str> {
        std::str::from_utf8(self.0.next()?).ok()
    }

    fn value<T: FromStr>(&mut self) -> Option<T> {
        self.text()?.parse().ok()
    }

    fn term(&mut self) -> Option<Term> {
        self.value().map(Term)
    }

    fn end(&mut self) -> Option<LogEnd> {
        Some(LogEnd { term: self.term()?, offset: self.value()? })
    }

    fn flag(&mut self) -> Option<bool> {
        self.text().map(|word| word == "1")
    }

    /// Parses pairs such as `1:20,2:30`.
    fn pairs<T>(&mut self, first: impl Fn(u64) -> Option<T>) -> Option<Vec<(T, u64)>> {
        let pair = |text: &str| {
            let (one, other) = text.split_once(':')?;
            Some((first(one.parse().ok()?)?, other.parse().ok()?))
        };
        self.text()?.split(',').filter(|text| !text.is_empty()).map(pair).collect()
    }

    /// Parses the offsets at which a record begins and ends, and the record.
    fn record(&mut self) -> Option<(Record, u64, u64)> {
        let begin = self.value()?;
        let end = self.value()?;
        Some((self.value()?, begin, end))
    }

    /// Parses claims such as `a:1>d:1,b:1>e:1`.
    fn moves(&mut self) -> Option<Vec<Move>> {
        let claim = |text: &str| {
            let (from, to) = text.split_once('>')?;
            Some(Move { from: from.parse().ok()?, to: to.parse().ok()? })
        };
        self.text()?.split(',').map(claim).collect()
    }

    fn released(&mut self) -> Option<Released> {
        Some(Released { term: self.term()?, round: self.value()? })
    }
}
