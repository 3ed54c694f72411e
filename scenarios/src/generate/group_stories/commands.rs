//! An operator sends any command of groups, with any plausible address, to any server at any moment, and never says `FORCE`.
//! No acknowledged write may be lost, and in the end a group has to serve, unless it has accepted `GROUP END`.
//!
//! The stories differ in what may accompany the commands. Plain servers promise less than a group, so after a `GROUP END`
//! no process ends and only `GROUP` is sent. Where the group may end or split, clients only append.

use squall_scenario_format::file::{ConfigFile, Order, Scenario};
use squall_sim::random::chance;
use squall_sim::{FaultKind, Span, WorkloadKind};

use super::story::{
    FIRST_STEP_MS, GOES_ON_WITHIN_MS, Node, PRIMARY, Story, address, apart, text, without, work,
};
use crate::generate::faults::scatter::{Tolerance, scatter};
use crate::generate::faults::steps::{crash, open_step, power_loss, slow_sync, words};
use crate::generate::lasting::set;
use crate::generate::swarm::{pick, unspanned};

/// The replica outside the group.
const SPARE: Node = "z";
/// No machine has this address.
const DEAD: Node = "10.9.9.9";
const COMMANDS_LAST_MS: u64 = 7_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Command {
    Add,
    Remove,
    Recover,
    Create,
    End,
    Failover,
    FailoverTo,
    FailoverAbort,
    ReplicaOf,
    SwitchLogOff,
}

/// The commands that every story draws. Those that change something are listed more often.
const ORDINARY: [Command; 13] = {
    use Command::{Add, Create, Failover, FailoverAbort, FailoverTo, Remove, ReplicaOf, SwitchLogOff};
    [
        Add,
        Add,
        Add,
        Remove,
        Remove,
        Remove,
        Create,
        Failover,
        FailoverTo,
        FailoverTo,
        FailoverAbort,
        ReplicaOf,
        SwitchLogOff,
    ]
};

/// Any faults that a group tolerates, and disks of unequal speed.
pub(super) fn amid_faults(story: &mut Story) {
    let members = set_up(story);
    story.add_readers(members);
    add_faults(story, members, |kind| ![FaultKind::LostDisk, FaultKind::ClockDrift].contains(&kind));
    for member in members {
        let millis = *pick(&mut story.rng, &[0, 0, 5, 40, 300]);
        if millis > 0 {
            story.fault(0, FIRST_STEP_MS + COMMANDS_LAST_MS, slow_sync(member, millis));
        }
    }
    send_commands(story, members, &[], &[]);
}

/// The group may end and begin again, in half of the seeds while the network fails.
pub(super) fn with_an_end(story: &mut Story) {
    let members = set_up(story);
    if chance(&mut story.rng, 0.5) {
        add_faults(story, members, FaultKind::is_of_network);
        send_commands(story, members, &[Command::End; 2], &[]);
    } else {
        send_commands(story, members, &[Command::End, Command::End, Command::Recover], &[]);
    }
}

/// A minority is gone for good, so a change that needs it stops the group. The commands begin when that is known, because
/// no guard can tell that a member has failed a moment ago.
pub(super) fn with_a_lost_minority(story: &mut Story) {
    let members = set_up(story);
    let first = story.between(0, members.len() as u64 - 1) as usize;
    for lost in members.iter().cycle().skip(first).take(members.len() / 2) {
        let fault = if chance(&mut story.rng, 0.5) { crash(lost) } else { power_loss(lost) };
        story.scenario.faults.push(unspanned(open_step(FIRST_STEP_MS, fault)));
        story.scenario.recovery.without.push((*lost).to_owned());
    }
    story.scenario.fault_phase.permanent = true;
    story.next_step_ms += GOES_ON_WITHIN_MS;
    story.add_readers(members);
    send_commands(story, members, &[Command::Remove, Command::Recover], &[]);
}

/// The last command is `GROUP RECOVER` at a member that is cut off. Only a member meets the others again, so that one is
/// not removed before.
pub(super) fn with_a_recovery(story: &mut Story) {
    let members = set_up(story);
    let victim = *pick(&mut story.rng, members);
    story.add_clients("v", 1, work(WorkloadKind::Appends, &[victim]));
    add_faults(story, members, |kind| kind.is_of_network() || kind == FaultKind::Pause);
    send_commands(story, members, &[], &[victim]);
    let cut_ms = story.next_step_ms - story.between(0, 2_000);
    story.next_step_ms += GOES_ON_WITHIN_MS;
    story.order(Order::SendOnce { node: victim.to_owned(), words: words(&["GROUP", "RECOVER"]) });
    let heal_ms = story.next_step_ms + story.between(0, 3_000);
    story.fault(
        cut_ms,
        heal_ms - cut_ms,
        apart(&[victim], &without(&[members, &[SPARE]].concat(), &[victim])),
    );
    story.wait(500);
}

fn set_up(story: &mut Story) -> &'static [Node] {
    story.scenario.recovery.as_group = true;
    // `GROUP CREATE` needs a file that it can write.
    story.scenario.config_file = chance(&mut story.rng, 0.6).then_some(ConfigFile::Writable);
    // A primary knows its replica outside by this name.
    set(&mut story.scenario, "replica-announce-ip", text("{node}"));
    story.set_up_any_size(&[SPARE])
}

fn add_faults(story: &mut Story, members: &[Node], is_wanted: impl Fn(FaultKind) -> bool) {
    let without =
        Vec::from_iter(FaultKind::NAMED.into_iter().map(|(kind, _)| kind).filter(|kind| !is_wanted(*kind)));
    let tolerance =
        Tolerance { count: story.between(0, 5), without: &without, has_roles: true, ..Tolerance::default() };
    let nodes = story.scenario.nodes[..members.len()].to_vec();
    let setup = Scenario { nodes, server: story.scenario.server.clone(), ..Scenario::default() };
    let (faults, _) = scatter(story.seed, setup, Span::from_millis(COMMANDS_LAST_MS), &tolerance);
    story.scenario.faults.extend(faults.into_iter().map(unspanned));
}

/// Sends the ordinary commands and `further` ones. No `GROUP REMOVE` names a member in `kept`.
fn send_commands(story: &mut Story, members: &[Node], further: &[Command], kept: &[Node]) {
    let choices = [&ORDINARY, further].concat();
    let servers = [members, &[SPARE]].concat();
    let end_ms = story.next_step_ms + COMMANDS_LAST_MS;
    let mut may_have_ended = false;
    let mut named = SPARE;
    let mut removed = SPARE;
    let mut last = Command::Failover;
    while story.next_step_ms < end_ms {
        // A change that has just begun is the most likely one to be disturbed by another command for the same server.
        let follows_up = last == Command::Add && chance(&mut story.rng, 0.5);
        let follow_ups = [Command::FailoverTo, Command::FailoverTo, Command::Remove];
        let command = *pick(&mut story.rng, if follows_up { &follow_ups[..] } else { &choices });
        if !follows_up {
            // Each command mostly names a server for which it can succeed.
            let likely =
                if command == Command::Add { [SPARE, removed] } else { [*pick(&mut story.rng, members); 2] };
            let any = *pick(&mut story.rng, &[&servers[..], &[DEAD]].concat());
            named = *pick(&mut story.rng, &[likely[0], likely[1], any]);
        }
        if command == Command::Remove {
            removed = named;
        }
        last = command;
        let (node, words) = draw_command(story, command, members, named);
        let is_spared = command == Command::Remove && kept.contains(&named);
        if !is_spared && (!may_have_ended || words[0] == "GROUP") {
            story.order(Order::SendOnce { node: node.to_owned(), words });
        }
        may_have_ended |= command == Command::End;
        if chance(&mut story.rng, 0.6) {
            story.next_step_ms += story.between(1, 1_000);
        }
    }
    story.last_until(story.next_step_ms);
    story.wait(500);
}

/// Returns the receiver and the words of a command that concerns the server `named`.
fn draw_command(story: &mut Story, command: Command, members: &[Node], named: Node) -> (Node, Vec<String>) {
    let rng = &mut story.rng;
    let member = *pick(rng, members);
    let receiver = *pick(rng, &[PRIMARY, PRIMARY, PRIMARY, PRIMARY, member, member, SPARE]);
    // A replica outside is free to leave the group, or to do without a log.
    let insider = if receiver == SPARE { member } else { receiver };
    match command {
        Command::Add => (receiver, words(&["GROUP", "ADD", &address(named)])),
        Command::Remove => (receiver, words(&["GROUP", "REMOVE", &address(named)])),
        Command::Recover => (*pick(rng, &[member, receiver]), words(&["GROUP", "RECOVER"])),
        Command::Create => {
            let nodes = if chance(rng, 0.6) { [SPARE, "a", "b"] } else { [named, "b", "c"] };
            (receiver, words(&["GROUP", "CREATE"]).into_iter().chain(nodes.map(address)).collect())
        }
        Command::End => {
            (receiver, words(&["GROUP", "END", *pick(rng, &[named, SPARE]), "6379", "TIMEOUT", "2000"]))
        }
        Command::Failover => (receiver, words(&["FAILOVER"])),
        Command::FailoverTo => (receiver, words(&["FAILOVER", "TO", named, "6379", "TIMEOUT", "2000"])),
        Command::FailoverAbort => (receiver, words(&["FAILOVER", "ABORT"])),
        Command::ReplicaOf if receiver == SPARE => (SPARE, words(&["REPLICAOF", member, "6379"])),
        Command::ReplicaOf if chance(rng, 0.5) => (insider, words(&["REPLICAOF", "NO", "ONE"])),
        Command::ReplicaOf => (insider, words(&["REPLICAOF", named, "6379"])),
        Command::SwitchLogOff => (insider, words(&["CONFIG", "SET", "appendonly", "no"])),
    }
}
