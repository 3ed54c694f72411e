//! Stories with known outcomes.

use squall_clock::Nanos;
use squall_group::{
    Envelope, Group, GroupEvent, GroupOptions, Kept, LogEnd, Message, Past, Service, Term, VoteReason,
};

use crate::server::Entry;
use crate::world::{MILLISECOND, Persistence, SECOND, World};

fn begun(members: usize, persistence: Persistence) -> World {
    let mut world = World::new(7, members, persistence);
    world.run_until(2 * SECOND);
    assert!(world.answered > 0, "{}", world.state());
    world
}

#[test]
#[ignore = "slow"]
fn a_killed_primary_is_replaced_within_a_second() {
    let mut slowest = 0;
    for seed in 0..50 {
        let mut world = World::new(seed, 3, Persistence::Always);
        world.run_until(2 * SECOND);
        let primary = world.primary().expect("the group has begun");
        let killed = world.time;
        world.crash(primary, true, 10 * SECOND);
        let answered = world.answered;
        while world.answered == answered {
            let until = world.time + 10 * MILLISECOND;
            world.run_until(until);
            assert!(world.time < killed + SECOND, "seed {seed}: {}", world.state());
        }
        slowest = slowest.max(world.time - killed);
    }
    assert!(slowest > 400 * MILLISECOND, "no member stands before its promise is over");
}

#[test]
fn a_primary_that_is_cut_off_answers_no_read_from_the_past() {
    for seed in 0..20 {
        let mut world = World::new(seed, 3, Persistence::Always);
        world.run_until(2 * SECOND);
        let primary = world.primary().expect("the group has begun");
        world.isolate(primary);
        let until = world.time + 2 * SECOND;
        // The world compares each answer with what was shown before.
        world.run_until(until);
        assert!(world.last_answer > until - SECOND / 2, "{}", world.state());
    }
}

#[test]
fn a_power_cut_for_all_members_leaves_a_group_that_serves() {
    for persistence in [Persistence::EverySecond, Persistence::Always] {
        let mut world = begun(3, persistence);
        // What none of them had synced is gone, as `everysec` allows.
        world.crash_all(100 * MILLISECOND);
        let until = world.time + 4 * SECOND;
        let answered = world.answered;
        world.run_until(until);
        assert!(world.answered > answered, "{persistence:?}\n{}\n{}", world.log.join("\n"), world.state());
        assert!(world.servers.iter().all(|server| !server.group.as_ref().unwrap().is_short()));
    }
}

/// The snapshots are older than the record that gave a member its latest number.
#[test]
fn members_with_snapshots_alone_go_on_after_one_of_them_got_another_number() {
    for renumbered in 0..3 {
        let mut world = begun(3, Persistence::Nothing);
        (0..3).for_each(|server| world.save(server));
        world.crash(renumbered, false, 100 * MILLISECOND);
        let until = world.time + 3 * SECOND;
        world.run_until(until);
        assert!(world.servers[renumbered].group.as_ref().unwrap().me().0 > 3, "{}", world.state());
        world.crash_all(100 * MILLISECOND);
        let (answered, until) = (world.answered, world.time + 4 * SECOND);
        world.run_until(until);
        assert!(world.answered > answered, "{}\n{}", world.log.join("\n"), world.state());
        assert!(world.servers.iter().all(|server| !server.group.as_ref().unwrap().is_short()));
    }
}

#[test]
fn the_last_member_of_a_group_goes_on_serving() {
    let mut world = begun(3, Persistence::Always);
    let primary = world.primary().expect("the group has begun");
    for other in [1, 2] {
        let leaving = world.servers[(primary + other) % 3].address.clone();
        world.with(primary, |group, now| group.remove(&leaving, now).unwrap());
        let until = world.time + 3 * SECOND;
        world.run_until(until);
    }
    for restarts in [false, true] {
        if restarts {
            world.crash(primary, true, 100 * MILLISECOND);
        }
        let answered = world.answered;
        let until = world.time + 4 * SECOND;
        world.run_until(until);
        assert!(world.answered > answered, "{}\n{}", world.log.join("\n"), world.state());
    }
}

#[test]
fn members_come_and_go_while_requests_are_served() {
    let mut world = begun(3, Persistence::Always);
    let primary = world.primary().expect("the group has begun");
    let leaving = world.servers[(primary + 1) % 3].address.clone();
    world.with(primary, |group, now| group.remove(&leaving, now).unwrap());
    let until = world.time + SECOND;
    world.run_until(until);
    let members =
        |world: &World| world.servers[primary].group.as_ref().and_then(Group::list).unwrap().members.len();
    assert_eq!(members(&world), 2);
    world.with(primary, |group, now| group.add(leaving.clone(), now).unwrap());
    let until = world.time + SECOND;
    world.run_until(until);
    assert_eq!(members(&world), 3, "{}\n{}", world.log.join("\n"), world.state());
    // The new number counts: the group serves without the other old member.
    let other = (primary + 2) % 3;
    world.crash(other, true, 10 * SECOND);
    let (answered, until) = (world.answered, world.time + SECOND);
    world.run_until(until);
    assert!(world.answered > answered, "{}", world.state());
}

#[test]
fn a_planned_failover_takes_less_than_a_lease() {
    let mut world = begun(3, Persistence::Always);
    let primary = world.primary().expect("the group has begun");
    world.with(primary, |group, now| _ = group.give_up(None, Some(Nanos::from_secs(1)), now).unwrap());
    let until = world.time + 100 * MILLISECOND;
    world.run_until(until);
    assert_ne!(world.primary(), Some(primary));
    assert!(world.primary().is_some(), "{}", world.state());
}

/// The answer to a heartbeat comes after the primary has begun a planned failover and ended it. The successor may
/// still be elected by the voter that gave it.
#[test]
fn a_promise_that_was_released_makes_no_lease() {
    let mut world = begun(3, Persistence::Always);
    world.writes = 0;
    let until = world.time + SECOND;
    world.run_until(until);
    let primary = world.primary().expect("the group has begun");
    let server = &world.servers[primary];
    let (mut group, now) = (server.group.clone().expect("it runs"), server.clock(world.time));
    let list = group.list().expect("it has a group").clone();
    let heartbeat_period = Nanos::from_millis(50);
    let last_heartbeat = |group: &mut Group| {
        let events = std::iter::from_fn(|| group.poll_event());
        let heartbeats = events.filter_map(|event| match event {
            GroupEvent::Send {
                envelope: Envelope { message: Message::Heartbeat { round, term, .. }, .. },
                ..
            } => Some((round, term)),
            _ => None,
        });
        heartbeats.last().expect("a primary sends heartbeats")
    };
    let answer = |group: &mut Group, (round, term), now| {
        let me = group.me();
        for member in list.members.iter().filter(|member| member.id != me) {
            let message = Message::HeartbeatReply { term, round };
            let address = Some(member.address.clone());
            let envelope = Envelope {
                group: group.group(),
                from: member.id,
                address,
                seat: None,
                is_short: false,
                message,
            };
            group.receive(envelope, now);
        }
    };
    let given_up = now + heartbeat_period;
    group.timeout(given_up);
    let released = last_heartbeat(&mut group);
    group.give_up(None, Some(Nanos::from_millis(1)), given_up).expect("others follow the stream");
    let resumed = given_up + heartbeat_period;
    group.timeout(resumed);
    let next = last_heartbeat(&mut group);
    answer(&mut group, released, resumed);
    assert_eq!(group.service(resumed), Service::Waits);
    answer(&mut group, next, resumed);
    assert_eq!(group.service(resumed), Service::Serves);
}

#[test]
fn a_member_whose_log_does_not_say_where_it_ends_has_no_vote() {
    let world = begun(3, Persistence::Always);
    let server = &world.servers[1];
    let options =
        GroupOptions { configured: Vec::new(), timeout: Nanos::from_millis(400), busy_timeout: Nanos::ZERO };
    let start = |end| {
        let now = server.clock(world.time);
        Group::new(options.clone(), server.saved(), end, true, Kept::Everything, [1; 32], now)
    };
    assert!(!start(server.end()).is_short());
    assert!(start(LogEnd::default()).is_short());
}

/// A change that the group has given up: the primary that was cut off does not know its successor by its own list.
#[test]
fn a_primary_that_removed_its_successor_follows_it() {
    let mut followed = 0;
    for seed in 0..6 {
        let mut world = World::new(seed, 3, Persistence::Always);
        world.run_until(2 * SECOND);
        let old = world.primary().expect("the group has begun");
        let removed = world.servers[(old + 1) % 3].address.clone();
        world.isolate(old);
        world.with(old, |group, now| group.remove(&removed, now).unwrap());
        let until = world.time + 2 * SECOND;
        world.run_until(until);
        let new = world.primary().expect("the others have elected one");
        followed += u32::from(world.servers[new].address == removed);
        world.cut.clear();
        let until = world.time + SECOND;
        world.run_until(until);
        let primary =
            world.servers[old].group.as_ref().and_then(Group::primary).map(|member| &member.address);
        assert_eq!(primary, Some(&world.servers[new].address), "seed {seed}: {}", world.state());
    }
    assert!(followed > 0, "no removed member was elected");
}

/// Any member may be the first one to tell another that there is a group, also one that has just been told itself.
/// Nobody stands in the founder's term (the world checks that a term has one primary).
#[test]
#[ignore = "slow"]
fn a_group_begins_with_one_primary_and_whole_members() {
    for seed in 0..100 {
        let mut world = World::new(seed, 3, Persistence::Always);
        // The others may have waited for as long as they wait for a primary.
        world.run_until(MILLISECOND);
        world.pause(0, 4 * seed * MILLISECOND);
        world.run_until(4 * SECOND);
        let numbers: Vec<u32> =
            world.servers.iter().filter_map(|server| Some(server.group.as_ref()?.me().0)).collect();
        assert_eq!(numbers, [1, 2, 3], "seed {seed}: {}", world.state());
    }
}

#[test]
fn members_with_slow_disks_elect_a_primary() {
    for seed in 0..10 {
        let mut world = World::new(seed, 3, Persistence::Always);
        world.run_until(2 * SECOND);
        world.disk_delay = 300 * MILLISECOND;
        let primary = world.primary().expect("the group has begun");
        world.crash(primary, true, 60 * SECOND);
        let (answered, until) = (world.answered, world.time + 6 * SECOND);
        world.run_until(until);
        assert!(world.answered > answered, "seed {seed}: {}", world.state());
    }
}

/// `group.conf` takes two syncs of 300 ms.
#[test]
fn a_handover_on_slow_disks_takes_one_term() {
    for (seed, members) in [(0, 3), (1, 3), (2, 3), (3, 5), (4, 5)] {
        let mut world = World::new(seed, members, Persistence::Always);
        world.run_until(2 * SECOND);
        world.disk_delay = 600 * MILLISECOND;
        world.run_until(4 * SECOND + seed * 700 * MILLISECOND);
        let primary = world.primary().expect("the group has begun");
        let heir = (primary + 1) % members;
        let (address, term) =
            (world.servers[heir].address.clone(), world.servers[heir].group.as_ref().unwrap().term());
        world.with(primary, |group, now| _ = group.give_up(Some(&address), None, now).unwrap());
        world.run_until(world.time + 5 * SECOND);
        let after = (world.primary(), world.servers[heir].group.as_ref().unwrap().term());
        assert_eq!(after, (Some(heir), term.next()), "seed {seed}\n{}", world.log.join("\n"));
    }
}

#[test]
fn after_failed_elections_a_member_gives_a_term_time_however_it_learns_of_it() {
    let world = begun(3, Persistence::Always);
    let primary = world.primary().expect("the group has begun");
    let rival = world.servers[primary].group.clone().unwrap();
    let mut voter = world.servers[(primary + 1) % 3].group.clone().unwrap();
    let from_rival = |message| Envelope {
        group: rival.group(),
        from: rival.me(),
        address: None,
        seat: None,
        is_short: false,
        message,
    };
    let reason = VoteReason::Silence;
    for _ in 0..6 {
        let now = voter.poll_timeout().unwrap();
        let term = Term(voter.term().0 + 1);
        let end = LogEnd { term: rival.term(), offset: 1 << 40 };
        voter.receive(from_rival(Message::RequestVote { term, end, reason, moves: Vec::new() }), now);
        voter.stored(now);
    }
    // The voter has lost patience with the sixth election, and begins a pre-vote.
    let now = voter.poll_timeout().unwrap();
    voter.timeout(now);
    let term = Term(voter.term().0 + 1);
    let end = LogEnd { term: Term(0), offset: 0 };
    for message in [
        Message::Outdated { term },
        Message::RequestVote { term, end, reason, moves: Vec::new() },
        Message::PreVoteReply { term, yes: false, own: term, end, past: Past::default() },
    ] {
        let mut member = voter.clone();
        member.receive(from_rival(message.clone()), now);
        assert_eq!(member.term(), term, "{message:?}");
        member.timeout(now);
        member.stored(now);
        assert!(member.poll_timeout().unwrap() > now + Nanos::from_secs(2), "{message:?}");
    }
}

#[test]
fn a_member_that_has_lost_data_refuses_a_handover() {
    let mut world = begun(3, Persistence::Nothing);
    let primary = world.primary().expect("the group has begun");
    let (leader, heir) = (world.servers[primary].group.clone().unwrap(), (primary + 1) % 3);
    world.crash(heir, false, SECOND);
    world.isolate(heir);
    world.start(heir);
    // It has found its address.
    world.run_until(world.time + MILLISECOND);
    let term = leader.term();
    let heartbeat = Message::Heartbeat { term, round: 1, committed: 0, timeout_ms: 400, reports: Vec::new() };
    for message in [heartbeat, Message::TakeOver(squall_group::Released { term, round: 1 })] {
        let envelope = Envelope {
            group: leader.group(),
            from: leader.me(),
            address: None,
            seat: None,
            is_short: false,
            message,
        };
        world.with(heir, |group, now| group.receive(envelope, now));
    }
    let heir = world.servers[heir].group.as_ref().unwrap();
    assert_eq!((heir.is_short(), heir.term(), heir.primary()), (true, term, leader.primary()));
}

#[test]
fn members_that_have_not_synced_yet_wait_for_a_founder_with_data() {
    for persistence in [Persistence::Always, Persistence::Nothing] {
        let mut world = World::new(7, 3, persistence);
        let restored = Entry::Write(u64::MAX);
        world.crash(1, false, SECOND);
        world.servers[1].push(restored.clone());
        world.servers[1].synced = 1;
        world.save(1);
        // The first member to join welcomes the other one, so the founder can fail before either has synced.
        while !world.log.iter().any(|line| line.contains("belongs to the new group")) {
            assert!(world.time < 4 * SECOND, "{}", world.state());
            world.run_until(world.time + MILLISECOND / 10);
        }
        world.crash(1, false, 2 * SECOND);
        world.run_until(world.time + SECOND);
        assert_eq!(world.primary(), None, "{}", world.state());
        world.run_until(world.time + 3 * SECOND);
        assert_eq!(world.committed.first().map(|(_, entry)| entry), Some(&restored), "{}", world.state());
    }
}
