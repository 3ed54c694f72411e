//! Messages that no healthy member sends: terms and numbers at the ends of their types, unknown addresses, lists
//! that do not fit. A member survives them, talks to nobody whom its group does not name, and can start again with what
//! it has stored.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_clock::Nanos;
use squall_group::{
    Address, Envelope, Group, GroupEvent, GroupId, GroupOptions, Hello, Kept, LogEnd, Member, MemberId,
    MemberList, MemberReport, MemberState, Membership, Message, Past, Record, Released, Stored, Term,
    VoteReason,
};

use crate::world::{Event, MILLISECOND, Persistence, SECOND, World};

const SEEDS: u64 = 300;
const MESSAGES: usize = 60;

/// Draws values near those that the group uses, and near the ends of the types.
struct Draw {
    rng: ChaCha8Rng,
    group: GroupId,
    term: u64,
    offset: u64,
}

impl Draw {
    fn below(&mut self, limit: u64) -> u64 {
        self.rng.next_u64() % limit
    }

    fn number(&mut self, usual: u64) -> u64 {
        match self.below(8) {
            0 => u64::MAX,
            1 => u64::MAX - self.below(3),
            2 => 0,
            3 => usual.wrapping_add(1 << 32).wrapping_sub(self.below(3)),
            4 => self.rng.next_u64(),
            _ => usual.wrapping_add(self.below(4)).wrapping_sub(1),
        }
    }

    fn term(&mut self) -> Term {
        Term(self.number(self.term))
    }

    fn offset(&mut self) -> u64 {
        self.number(self.offset)
    }

    fn end(&mut self) -> LogEnd {
        LogEnd { term: self.term(), offset: self.offset() }
    }

    fn id(&mut self) -> MemberId {
        MemberId(if self.below(4) == 0 { u32::MAX } else { self.below(6) as u32 })
    }

    fn address(&mut self) -> Address {
        let host = match self.below(6) {
            0 => "stranger".to_owned(),
            1 => "x".repeat(5000),
            _ => format!("s{}", self.below(3)),
        };
        Address { host, port: 6379 }
    }

    fn list(&mut self) -> MemberList {
        let members = (0..self.below(5)).map(|_| Member { id: self.id(), address: self.address() }).collect();
        MemberList { members, next: MemberId(self.number(4) as u32) }
    }

    fn released(&mut self) -> Released {
        Released { term: self.term(), round: self.number(20) }
    }

    fn message(&mut self) -> Message {
        let (term, end, round) = (self.term(), self.end(), self.number(20));
        match self.below(16) {
            0 => Message::Hello(Hello {
                has_listened: true,
                process: self.rng.next_u64(),
                to: self.address(),
                from: Some(self.address()),
                configured: vec![self.address(), self.address()],
                has_data: true,
            }),
            1 => {
                let founders = vec![(self.id(), round)];
                Message::Welcome { process: round, id: self.id(), term, list: self.list(), founders }
            }
            2 => Message::PreVote { term, end },
            3 | 4 => {
                let past = Past(vec![(self.term(), self.offset()), (self.term(), self.offset())]);
                Message::PreVoteReply { term, yes: self.below(2) == 0, own: self.term(), end, past }
            }
            5 => Message::RequestVote { term, end, reason: VoteReason::Silence, moves: Vec::new() },
            6 => Message::RequestVote {
                term,
                end,
                reason: VoteReason::Released(self.released()),
                moves: Vec::new(),
            },
            7 => Message::RequestVote { term, end, reason: VoteReason::Recovery, moves: Vec::new() },
            8 => Message::Vote { term },
            9 => Message::Outdated { term },
            10 => {
                let reports = vec![MemberReport {
                    id: self.id(),
                    offset: self.offset(),
                    state: [MemberState::Online, MemberState::WithoutVote, MemberState::Stalled]
                        [self.below(3) as usize],
                }];
                let (committed, timeout_ms) = (self.offset(), self.number(400));
                Message::Heartbeat { term, round, committed, timeout_ms, reports }
            }
            11 => Message::HeartbeatReply { term, round },
            12 => Message::Holds { term, offset: self.offset() },
            13 => Message::RequestPlace { term },
            14 => Message::Busy { term, leads: self.below(2) == 0 },
            _ => Message::TakeOver(self.released()),
        }
    }

    fn envelope(&mut self) -> Envelope {
        let address = (self.below(8) > 0).then(|| self.address());
        let (from, is_short, message) = (self.id(), self.below(3) == 0, self.message());
        let seat = (self.below(8) == 0).then(|| self.address());
        Envelope { group: Some(self.group), from, address, seat, is_short, message }
    }
}

/// A member in some moment of a group's life.
fn some_member(seed: u64) -> (Group, squall_clock::Mono, Draw) {
    let mut world = World::new(seed, 3, Persistence::Always);
    let mut draw = Draw {
        rng: ChaCha8Rng::seed_from_u64(seed),
        group: GroupId(0),
        term: 1,
        offset: world.committed.len() as u64,
    };
    world.run_until(2 * SECOND);
    if draw.below(2) == 0 {
        let primary = world.primary().expect("the group has begun");
        world.isolate(primary);
    }
    let until = world.time + draw.below(SECOND);
    world.run_until(until);
    let index = draw.below(3) as usize;
    let group = world.servers[index].group.clone().expect("it runs");
    let now = world.servers[index].clock(world.time);
    (draw.group, draw.term) = (group.group().expect("it has a group"), group.term().0);
    (group, now, draw)
}

/// Carries out what a server would, and returns the last text of `group.conf`.
fn follow(group: &mut Group, now: squall_clock::Mono, text: &mut Option<String>) {
    while let Some(event) = group.poll_event() {
        let (to, record) = match event {
            GroupEvent::Send { to, .. } | GroupEvent::Follow(to) => (Some(to), None),
            GroupEvent::Lead(record) | GroupEvent::Write(record) => (None, Some(record)),
            GroupEvent::Store(stored) => {
                *text = Some(stored);
                group.stored(now);
                (None, None)
            }
            _ => (None, None),
        };
        if let Some(Address { host, .. }) = to {
            assert!(["s0", "s1", "s2"].contains(&host.as_str()), "it talks to {host}");
        }
        if let Some(record) = record {
            group.recorded(record, 5000, 5001, now);
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_member_survives_every_message_and_talks_to_members_alone() {
    let mut led = 0;
    for seed in 0..SEEDS {
        let (mut group, mut now, mut draw) = some_member(seed);
        let mut text = None;
        for _ in 0..MESSAGES {
            match draw.below(4) {
                0 => {
                    now = now + Nanos(draw.below(600 * MILLISECOND));
                    group.timeout(now);
                }
                1 => {
                    let record = Record { group: draw.group, term: draw.term(), list: draw.list() };
                    let reply = Membership { record, begin: draw.offset(), joining: vec![draw.address()] };
                    let reply = reply.to_string();
                    // The replies of members are believed, and unknown servers have no connection on which they could reply.
                    let by = Address { host: format!("s{}", draw.below(3)), port: 6379 };
                    if let Ok(standing) = reply.parse()
                        && !reply.contains("stranger")
                    {
                        group.told(&by, standing, now);
                    }
                }
                _ => {
                    let words = draw.envelope().to_words();
                    if let Some(envelope) = Envelope::parse(words.iter().map(|word| word.as_bytes())) {
                        group.receive(envelope, now);
                    }
                }
            }
            follow(&mut group, now, &mut text);
            led += u32::from(group.is_primary());
            assert!(group.members().len() <= 7);
        }
        let Some(text) = text else { continue };
        let stored: Stored = text.parse().unwrap_or_else(|reason| panic!("seed {seed}: {reason}\n{text}"));
        let options = GroupOptions {
            configured: Vec::new(),
            timeout: Nanos::from_millis(400),
            busy_timeout: Nanos::ZERO,
        };
        let end = LogEnd { term: Term(u64::MAX), offset: u64::MAX };
        let mut again = Group::new(options, Some(stored), end, true, Kept::Everything, [7; 32], now);
        for _ in 0..10 {
            now = now + Nanos::from_millis(500);
            again.timeout(now);
            follow(&mut again, now, &mut None);
        }
    }
    assert!(led > 0, "no member led");
}

/// A term that is far away deposes nobody, however often it is named.
#[test]
fn a_group_goes_on_when_somebody_names_far_terms() {
    let mut world = World::new(3, 3, Persistence::Always);
    world.run_until(SECOND);
    let member = world.servers[1].group.as_ref().expect("it runs");
    let (group, address) = (member.group(), Some(world.servers[1].address.clone()));
    for number in 0..200 {
        let term = Term(u64::MAX - number % 3);
        let message = match number % 4 {
            0 => Message::Outdated { term },
            1 => Message::PreVote { term, end: LogEnd { term, offset: u64::MAX } },
            2 => Message::RequestVote {
                term,
                end: LogEnd { term, offset: u64::MAX },
                reason: VoteReason::Silence,
                moves: Vec::new(),
            },
            _ => Message::Heartbeat { term, round: 1, committed: 0, timeout_ms: 400, reports: Vec::new() },
        };
        let envelope = Envelope {
            group,
            from: MemberId(2),
            address: address.clone(),
            seat: None,
            is_short: false,
            message,
        };
        let to = world.servers[number as usize / 4 % 3].address.clone();
        world.schedule(number * 5 * MILLISECOND, Event::Deliver { from: 1, to, envelope });
    }
    world.run_until(3 * SECOND);
    assert!(
        world.last_answer > 3 * SECOND - 100 * MILLISECOND,
        "{}\n{}",
        world.log.join("\n"),
        world.state()
    );
    assert_eq!(world.servers[0].group.as_ref().expect("it runs").term(), Term(1), "nobody was deposed");
}

/// What an earlier release has stored after such a message.
#[test]
fn members_that_have_stored_the_last_term_begin_again() {
    for last in [u64::MAX, u64::MAX - 1, 1 << 63] {
        let mut world = World::new(5, 3, Persistence::Always);
        world.run_until(2 * SECOND);
        for server in 0..3 {
            world.crash(server, false, 100 * MILLISECOND);
            let text = world.servers[server].conf.take().expect("it has a group");
            let line =
                text.lines().find(|line| line.starts_with("term ")).expect("it names its term").to_owned();
            world.servers[server].conf = Some(text.replace(&line, &format!("term {last}")));
        }
        let answered = world.answered;
        world.run_until(6 * SECOND);
        assert!(world.answered > answered, "{last}\n{}\n{}", world.log.join("\n"), world.state());
        assert!(world.servers.iter().all(|server| !server.group.as_ref().unwrap().is_short()));
    }
}
