//! Votes, and what has to be on disk before they leave.

use squall_sentinel::{ConnectionId, Effect};

use crate::world::World;

/// Another sentinel that asks for votes by hand.
struct Candidate {
    client: ConnectionId,
    name: String,
}

impl Candidate {
    fn connect(world: &mut World, index: usize, digit: char) -> Candidate {
        let now = world.now;
        let client = world.machine(index).accepted("10.0.9.9:1", "10.0.1.1:26379", now);
        Candidate { client, name: String::from(digit).repeat(40) }
    }

    /// Asks for a vote, and returns the name in the answer. Nothing comes back while the vote is not on disk.
    fn ask(&self, world: &mut World, index: usize, epoch: u64) -> Option<String> {
        let name = &self.name;
        let line = format!("SENTINEL is-master-down-by-addr 10.0.0.1 6379 {epoch} {name}\r\n");
        let now = world.now;
        world.machine(index).data(self.client, &mut line.as_bytes().into(), now);
        self.answer(world, index)
    }

    fn answer(&self, world: &mut World, index: usize) -> Option<String> {
        let mut answer = None;
        while let Some(effect) = world.machine(index).poll_effect() {
            match effect {
                Effect::Send { connection, data } if connection == self.client => {
                    let text = String::from_utf8_lossy(&data).into_owned();
                    answer = text.lines().nth(3).map(str::to_owned);
                }
                Effect::WriteConfig { text } if world.sentinels[index].disk_works => {
                    world.sentinels[index].file = text;
                    let now = world.now;
                    world.machine(index).config_written(Ok(()), now);
                }
                _ => {}
            }
        }
        answer
    }
}

#[test]
fn a_vote_is_given_once_in_an_epoch_also_after_a_restart() {
    let mut world = World::new(1, 1);
    world.run_for(2);
    let one = Candidate::connect(&mut world, 0, 'a');
    let other = Candidate::connect(&mut world, 0, 'b');
    assert_eq!(one.ask(&mut world, 0, 7), Some(one.name.clone()));
    assert_eq!(other.ask(&mut world, 0, 7), Some(one.name.clone()));
    world.kill(0);
    world.start(0);
    let other = Candidate::connect(&mut world, 0, 'b');
    // The name is forgotten, but not that there was a vote.
    assert_eq!(other.ask(&mut world, 0, 7), Some("*".to_owned()));
    // The leader that it has voted for may be at work, whoever that is.
    assert_eq!(other.ask(&mut world, 0, 8), Some("*".to_owned()));
    world.run_for(11);
    assert_eq!(other.ask(&mut world, 0, 9), Some(other.name.clone()));
}

#[test]
fn a_vote_waits_for_the_disk() {
    let mut world = World::new(1, 1);
    world.run_for(2);
    let one = Candidate::connect(&mut world, 0, 'a');
    world.sentinels[0].disk_works = false;
    assert_eq!(one.ask(&mut world, 0, 7), None);
    let now = world.now;
    world.machine(0).config_written(Err("no space left on device".to_owned()), now);
    assert_eq!(one.answer(&mut world, 0), None);
    // The write is tried again.
    world.sentinels[0].disk_works = true;
    world.now.mono = world.now.mono + squall_clock::Nanos::from_secs(2);
    let now = world.now;
    world.machine(0).timeout(now);
    assert_eq!(one.answer(&mut world, 0), Some(one.name.clone()));
}

#[test]
fn who_has_voted_does_not_elect_a_second_leader_at_once() {
    let mut world = World::new(1, 1);
    world.run_for(2);
    let one = Candidate::connect(&mut world, 0, 'a');
    let other = Candidate::connect(&mut world, 0, 'b');
    assert_eq!(one.ask(&mut world, 0, 1), Some(one.name.clone()));
    assert_eq!(other.ask(&mut world, 0, 2), Some(one.name.clone()));
    world.run_for(21);
    assert_eq!(other.ask(&mut world, 0, 3), Some(other.name.clone()));
}

/// At the last epoch there could be no other failover. Anybody who may publish can name it.
#[test]
fn epochs_that_no_election_has_reached_are_ignored() {
    let last = u64::MAX;
    let mut world = World::new(3, 2);
    world.run_for(15);
    for index in 0..3 {
        let candidate = Candidate::connect(&mut world, index, 'a');
        assert_eq!(candidate.ask(&mut world, index, last), Some("*".to_owned()));
        for (epoch, config_epoch) in [(last, 0), (0, last)] {
            let id = "b".repeat(40);
            let hello = format!("10.0.9.9,26379,{id},{epoch},mymaster,10.0.0.2,6379,{config_epoch}");
            world.command(index, &format!("PUBLISH __sentinel__:hello {hello}"));
        }
    }
    assert_eq!(world.primaries(), ["10.0.0.1"; 3]);
    // An earlier release has believed it.
    for index in 0..3 {
        world.kill(index);
        let file = String::from_utf8(world.sentinels[index].file.to_vec()).expect("it is text");
        let line =
            file.lines().find(|line| line.starts_with("sentinel current-epoch ")).expect("it has an epoch");
        let believed = file.replace(line, &format!("sentinel current-epoch {last}"));
        world.sentinels[index].file = believed.into();
        world.start(index);
    }
    world.run_for(15);
    world.kill_server("10.0.0.1");
    world.run_while(40, |world| world.primaries().iter().any(|primary| primary == "10.0.0.1"));
}

fn count_known_sentinels(world: &mut World) -> usize {
    world.machine(0).figures().primaries[0].quorum.known
}

#[test]
fn a_silent_sentinel_is_forgotten_only_when_another_has_taken_its_seat() {
    let mut world = World::new(6, 1);
    // Three sentinels are spare, and have met nobody.
    (3..6).for_each(|index| world.kill(index));
    world.run_for(15);
    world.kill(1);
    world.kill(2);
    world.run_for(60);
    assert_eq!(count_known_sentinels(&mut world), 3);
    // The two silent ones may be a majority behind a partition.
    world.start(3);
    world.run_for(60);
    assert_eq!(count_known_sentinels(&mut world), 4);
    world.start(4);
    world.run_for(10);
    assert_eq!(count_known_sentinels(&mut world), 3);
    // A further one takes no seat from a sentinel that runs.
    world.start(5);
    world.run_for(10);
    assert_eq!(count_known_sentinels(&mut world), 4);
}
