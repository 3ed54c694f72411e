//! The order in which requests get a key, which the exploration does not judge.

use bytes::Bytes;
use squall_clock::{Mono, Nanos, Now};
use squall_commit::{Admitted, AttemptId, Claim, Duty, Notice, Offer, Participant, Refusal, Reply};

const NOW: Mono = Mono(0);
const LINK: u64 = 1;
const CLIENT: u64 = 2;

fn id(age: u64) -> AttemptId {
    AttemptId { proxy: 1, number: age }
}

fn claim(key: Option<u64>, is_exclusive: bool) -> Vec<Claim> {
    vec![Claim { slot: 5, key, is_exclusive }]
}

fn offer(age: u64, duty: Duty) -> Offer {
    Offer { age, slot: 5, duty, is_alone: false, may_wait: true }
}

fn hold(shard: &mut Participant, age: u64, claims: Vec<Claim>) -> Reply {
    shard.hold(LINK, id(age), offer(age, Duty::Read), claims, Bytes::new(), NOW)
}

fn notices(shard: &mut Participant) -> Vec<Notice> {
    shard.serve_queue(NOW);
    shard.take_notices()
}

fn shard() -> Participant {
    Participant::new(Nanos::from_millis(400))
}

#[test]
fn overlapping_reads_do_not_starve_an_ordinary_write() {
    let shard = &mut shard();
    assert_eq!(hold(shard, 10, claim(Some(1), false)), Reply::Held);
    assert_eq!(shard.admit(CLIENT, claim(Some(1), false), NOW), Admitted::Now);
    assert_eq!(shard.admit(CLIENT, claim(Some(1), true), NOW), Admitted::Soon);
    assert_eq!(hold(shard, 11, claim(Some(1), false)), Reply::Queued);
    shard.drop_attempt(id(10));
    assert_eq!(notices(shard), [Notice::Wake(CLIENT)]);
    assert_eq!(shard.admit(CLIENT, claim(Some(1), true), NOW), Admitted::Now);
    assert_eq!(notices(shard), [Notice::Hold { link: LINK, id: id(11), reply: Reply::Held }]);
}

#[test]
fn a_claim_on_a_whole_slot_conflicts_with_each_of_its_keys() {
    let shard = &mut shard();
    assert_eq!(hold(shard, 10, claim(Some(1), true)), Reply::Held);
    assert_eq!(shard.admit(CLIENT, claim(Some(2), true), NOW), Admitted::Now);
    assert_eq!(shard.admit(CLIENT, claim(None, false), NOW), Admitted::Soon);
    assert_eq!(hold(shard, 11, claim(Some(2), true)), Reply::Queued);
}

#[test]
fn a_part_that_may_not_wait_names_its_first_conflict() {
    let shard = &mut shard();
    assert_eq!(hold(shard, 10, claim(Some(2), true)), Reply::Held);
    let claims = [claim(Some(1), true), claim(Some(2), false)].concat();
    let impatient = Offer { may_wait: false, ..offer(1, Duty::Read) };
    assert_eq!(
        shard.hold(LINK, id(1), impatient, claims, Bytes::new(), NOW),
        Reply::Refused(Refusal::Conflict(1))
    );
}

#[test]
fn a_full_table_takes_reads_but_no_further_part() {
    let shard = &mut shard();
    let store = |shard: &mut Participant, age, commands| {
        shard.hold(LINK, id(age), offer(age, Duty::Store { home: 9 }), claim(Some(age), true), commands, NOW)
    };
    assert_eq!(store(shard, 1, Bytes::from(vec![0; 64 << 20])), Reply::Held);
    assert!(shard.act(id(1), Now::default()).is_ok());
    assert_eq!(store(shard, 2, Bytes::new()), Reply::Refused(Refusal::NotNow));
    assert_eq!(hold(shard, 3, claim(Some(3), false)), Reply::Held);
    assert!(shard.finish(id(1), NOW).is_some());
    assert_eq!(store(shard, 4, Bytes::new()), Reply::Held);
}
