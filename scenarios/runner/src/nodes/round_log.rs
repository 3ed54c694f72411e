//! Remembers from the nodes' facts how each request across shards has gone, and wakes those who wait for one of its
//! moments. Pages and aims use this. No checker does, so a node cannot excuse itself here.

use std::collections::BTreeMap;

use squall_clock::Mono;
use squall_commands::cross_shard::protocol::{Round, Step};
use squall_driver::Fact;
use squall_scenario_format::aims::{Aim, Moment, Party};
use squall_sim::World;
use tokio::sync::oneshot;

/// A moment of an attempt at one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RoundEvent {
    pub at: Mono,
    pub node: String,
    pub moment: Moment,
}

/// The moment that an aim has waited for.
pub(crate) struct Hit {
    pub(crate) at: Mono,
    pub(crate) attempt: String,
    /// The machines of the proxy, the home and the participant, as far as they are known.
    pub(crate) parties: BTreeMap<Party, String>,
}

struct Waiter {
    from: Mono,
    moment: Moment,
    parties: Vec<Party>,
    sender: oneshot::Sender<Hit>,
}

#[derive(Default)]
pub(crate) struct RoundLog {
    /// The events of each attempt, by its id.
    pub(crate) attempts: BTreeMap<String, Vec<RoundEvent>>,
    waiters: Vec<Waiter>,
}

impl RoundLog {
    /// Notes a fact of the node with this name.
    pub(crate) fn note(&mut self, world: &World, node: &str, fact: &Fact) {
        let Some((attempt, moment)) = moment_of(fact) else { return };
        world.trace(node, format_args!("attempt {attempt} {}", moment.name()));
        let at = world.now();
        let events = self.attempts.entry(attempt.clone()).or_default();
        events.push(RoundEvent { at, node: node.to_owned(), moment });
        let is_due = |waiter: &Waiter| waiter.moment == moment && waiter.from <= at;
        if !self.waiters.iter().any(is_due) {
            return;
        }
        let parties = parties_in(events);
        let is_met =
            |waiter: &mut Waiter| is_due(waiter) && waiter.parties.iter().all(|it| parties.contains_key(it));
        for waiter in self.waiters.extract_if(.., is_met) {
            // The receiver is gone if the run has ended.
            let _ = waiter.sender.send(Hit { at, attempt: attempt.clone(), parties: parties.clone() });
        }
    }

    /// Receives the moment of an aim whose time counts from `begin`. All who ask for the same aim get the same moment.
    pub(crate) fn await_moment(&mut self, aim: &Aim, begin: Mono) -> oneshot::Receiver<Hit> {
        let (sender, receiver) = oneshot::channel();
        let parties = aim.parties().map(|party| primary_of(party).unwrap_or(party)).collect();
        self.waiters.push(Waiter { from: begin + aim.at.0, moment: aim.after, parties, sender });
        receiver
    }
}

/// The role whose replicas this role names.
pub(crate) fn primary_of(party: Party) -> Option<Party> {
    match party {
        Party::ReplicasOfHome => Some(Party::Home),
        Party::ReplicasOfParticipant => Some(Party::Participant),
        Party::Proxy | Party::Home | Party::Participant => None,
    }
}

/// Who has which role after the last of these events.
fn parties_in(events: &[RoundEvent]) -> BTreeMap<Party, String> {
    let nodes_with = |moment| events.iter().filter(move |it| it.moment == moment).map(|it| &it.node);
    let proxy = events.iter().find(|event| event.moment.ends_round()).map(|event| &event.node);
    // Only the home holds its keys through the second round without acting. A request that only reads has no home.
    let has_acted =
        |node: &&String| nodes_with(Moment::Stored).chain(nodes_with(Moment::Read)).any(|it| it == *node);
    let mut idle = Vec::from_iter(nodes_with(Moment::Held).filter(|node| !has_acted(node)));
    idle.dedup();
    let is_home_idle = idle.len() == 1 && nodes_with(Moment::Stored).next().is_some();
    let home = nodes_with(Moment::Decided).next().or(idle.pop().filter(|_| is_home_idle));
    let last = events.last().expect("an attempt begins with an event");
    let stepping = (!last.moment.ends_round()).then_some(&last.node);
    let holders = nodes_with(Moment::Held).filter(|_| last.moment == Moment::HoldRound);
    let participant = stepping
        .into_iter()
        .chain(nodes_with(Moment::Stored))
        .chain(holders)
        .find(|node| Some(*node) != home);
    let parties = [(Party::Proxy, proxy), (Party::Home, home), (Party::Participant, participant)];
    parties.into_iter().filter_map(|(party, node)| Some((party, node?.clone()))).collect()
}

/// The id of the attempt that a fact is about, and its moment.
fn moment_of(fact: &Fact) -> Option<(String, Moment)> {
    let of_round = |round| match round {
        Round::Hold => Moment::HoldRound,
        Round::Prepare => Moment::PrepareRound,
        Round::Decide => Moment::DecideRound,
        Round::Finish => Moment::FinishRound,
    };
    let of_step = |step| match step {
        Step::Held => Moment::Held,
        Step::Broken => Moment::Broken,
        Step::Read => Moment::Read,
        Step::Stored => Moment::Stored,
        Step::Decided => Moment::Decided,
        Step::Finished => Moment::Finished,
        Step::Dropped => Moment::Dropped,
        Step::Forgotten => Moment::Forgotten,
    };
    match fact {
        Fact::RoundEnded { attempt, round } => Some((attempt.to_string(), of_round(*round))),
        Fact::Participated { attempt, step } => Some((attempt.to_string(), of_step(*step))),
        _ => None,
    }
}
