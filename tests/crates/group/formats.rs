//! Texts that outlive a process or cross the network.

use squall_clock::UnixMs;
use squall_group::{
    Address, Envelope, Forced, GroupId, Kept, LogEnd, MemberId, MemberList, MemberReport, MemberState,
    Membership, Message, Move, Past, Record, Standing, Stored, Term, VoteReason,
};

fn list() -> MemberList {
    let address = |host: &str| Address { host: host.to_owned(), port: 6379 };
    MemberList::founded_by([address("a"), address("10.0.0.7"), address("fe80::1")])
}

#[test]
fn group_conf_is_read_as_it_was_written() {
    let record = |term| Record { group: GroupId(7), term: Term(term), list: list() };
    let stored = Stored {
        group: GroupId(7),
        id: MemberId(2),
        address: Address { host: "10.0.0.7".to_owned(), port: 6379 },
        moved_from: Some(Address { host: "a".to_owned(), port: 6379 }),
        term: Term(9),
        vote: Some(MemberId(3)),
        is_short: false,
        timeout_ms: 400,
        kept: Kept::WhileMachineRuns("a-b-c".to_owned()),
        ended_at: Some(LogEnd { term: Term(8), offset: 1234 }),
        held: Some(LogEnd { term: Term(8), offset: 1200 }),
        founders: vec![(MemberId(1), u64::MAX)],
        recovers_in: Some(Term(9)),
        forced: Some(Forced { term: Term(5), at: UnixMs(1_700_000_000_000) }),
        overruled_by: Some(Address { host: "b".to_owned(), port: 6379 }),
        joining: vec![Address { host: "10.0.0.8".to_owned(), port: 6379 }],
        entered_with: Some("my dump.rdb".to_owned()),
        records: vec![(record(1), 0, 90), (record(8), 1000, 1090)],
    };
    assert_eq!(stored.render().parse(), Ok(stored.clone()));
    // A vote that a torn file has lost would be given again.
    let text = stored.render();
    for length in 1..text.len() - 1 {
        assert!(text[..length].parse::<Stored>().is_err(), "{}", &text[..length]);
    }
    let newer = text.replace("format 1", "format 2");
    assert_eq!(newer.parse::<Stored>(), Err("the line 'format 2' is not understood".to_owned()));
}

#[test]
fn messages_are_read_as_they_were_written() {
    let end = LogEnd { term: Term(3), offset: 77 };
    let claim = Move { from: list().members[0].address.clone(), to: list().members[2].address.clone() };
    let messages = [
        Message::Welcome {
            process: 1,
            id: MemberId(2),
            term: Term(1),
            list: list(),
            founders: vec![(MemberId(2), u64::MAX)],
        },
        Message::PreVote { term: Term(4), end },
        Message::PreVoteReply {
            term: Term(4),
            yes: false,
            own: Term(3),
            end,
            past: Past(vec![(Term(1), 0), (Term(3), 50)]),
        },
        Message::PreVoteReply { term: Term(4), yes: true, own: Term(3), end, past: Past(Vec::new()) },
        Message::Vote { term: Term(4) },
        Message::Overruled { term: Term(4) },
        Message::RequestVote { term: Term(4), end, reason: VoteReason::Recovery, moves: vec![claim; 2] },
        Message::Heartbeat { term: Term(4), round: 12, committed: 77, timeout_ms: 400, reports: Vec::new() },
        Message::Holds { term: Term(4), offset: 77 },
        Message::AskCommit { term: Term(4), number: 5, offset: 77 },
        Message::Commit { term: Term(4), number: 5, committed: 80 },
    ];
    for message in messages {
        let address = list().members.pop().map(|member| member.address);
        let group = Some(GroupId(u128::MAX));
        let envelope =
            Envelope { group, from: MemberId(1), seat: address.clone(), address, is_short: true, message };
        let words = envelope.to_words();
        assert_eq!(Envelope::parse(words.iter().map(|word| word.as_bytes())), Some(envelope));
        assert_eq!(Envelope::parse(words[..words.len() - 1].iter().map(|word| word.as_bytes())), None);
    }
    assert_eq!(Envelope::parse([&b"-"[..], b"x", b"-", b"\xff"]), None);
}

/// The release before this one reads as many words of a heartbeat as it knows.
#[test]
fn a_heartbeat_says_more_at_its_end() {
    let report = |id, state| MemberReport { id: MemberId(id), offset: 70, state };
    let members = vec![
        report(1, MemberState::Online),
        report(2, MemberState::Stalled),
        report(3, MemberState::WithoutVote),
    ];
    for reports in [vec![], members] {
        let message =
            Message::Heartbeat { term: Term(4), round: 12, committed: 77, timeout_ms: 400, reports };
        let envelope =
            Envelope { group: None, from: MemberId(1), address: None, seat: None, is_short: false, message };
        let words = envelope.to_words();
        assert_eq!(words[..8].join(" "), "- 1 - BEAT 4 12 77 400");
        assert_eq!(Envelope::parse(words.iter().map(|word| word.as_bytes())), Some(envelope));
    }
}

#[test]
fn replies_name_the_newest_list() {
    let record = Record { group: GroupId(7), term: Term(3), list: list() };
    for joining in [vec![], vec![Address { host: "d".to_owned(), port: 6379 }; 2]] {
        let membership = Membership { record: record.clone(), begin: 77, joining };
        let forced = Some(Forced { term: Term(2), at: UnixMs(5) });
        for (has_primary, forced) in [(None, None), (Some(false), None), (Some(true), forced)] {
            let standing = Standing { membership: membership.clone(), has_primary, forced };
            // The release before this one reads only the list.
            assert_eq!(standing.to_string().parse().as_ref(), Ok(&membership));
            assert_eq!(standing.to_string().parse(), Ok(standing));
        }
    }
    assert_eq!("".parse::<Membership>(), Err(()));
}
