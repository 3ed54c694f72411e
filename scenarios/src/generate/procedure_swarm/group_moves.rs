//! The ways into and out of a group: running servers become one, lose members for good, and hand over to a replica
//! outside. The last node of the set-up is that replica, and has to follow the group throughout.

use squall_scenario_format::file::{Condition, Order};
use squall_sim::random::{below, chance};

use super::runbook::Runbook;
use super::setup::Ending;
use crate::generate::swarm::pick;

impl Runbook<'_> {
    /// Adds the whole course. Members are lost for good only if `may_lose_majority`.
    pub(super) fn move_through_group(&mut self, may_lose_majority: bool) {
        let (outsider, members) = self.setup.nodes.split_last().expect("there are nodes");
        self.create_group(members);
        if chance(&mut self.rng, 0.5) {
            self.titles.push("a member's absence");
            let absent = *pick(&mut self.rng, members);
            self.stop(absent);
            self.wait(1_500);
            self.await_link(outsider);
            // The first node is configured as a primary, and would take writes until the group has reached it.
            let loses_disk = absent != members[0] && chance(&mut self.rng, 0.5);
            self.start(absent, loses_disk);
            self.make_members(members);
        }
        if may_lose_majority && chance(&mut self.rng, 0.7) {
            self.lose_majority(members, outsider);
        }
        if chance(&mut self.rng, 0.7) {
            self.leave_group(outsider);
            if chance(&mut self.rng, 0.3) {
                self.create_group(&[outsider, members[0], members[1]]);
            }
        }
    }

    fn create_group(&mut self, members: &[&'static str]) {
        self.titles.push("GROUP CREATE");
        self.orders.push(Order::Settle);
        let victim = *pick(&mut self.rng, members);
        // A primary without a log loses its latest writes in a crash, until the group has given it one.
        let hardest =
            if victim == self.primary { self.setup.survives } else { self.hardest_ending_of_member() };
        self.maybe_interrupt(Order::CreateGroup { nodes: names(members) }, victim, hardest);
        self.make_members(members);
        for _ in 0..below(&mut self.rng, 3) {
            self.pause();
            let ending = self.draw_ending(self.hardest_ending_of_member());
            if chance(&mut self.rng, 0.3) && ending != Ending::Shutdown {
                members.iter().for_each(|node| self.crash_briefly(node, ending, Default::default()));
                self.wait(500);
            } else {
                let node = *pick(&mut self.rng, self.setup.nodes);
                self.restart(node, ending);
            }
            self.make_members(members);
        }
    }

    /// Members stop until no majority is left. The last one stops a while after the others, so the survivors have taken part
    /// in each commit since, and no write may be lost. The lost members return one at a time, as the manual says.
    fn lose_majority(&mut self, members: &[&'static str], outsider: &str) {
        self.titles.push("GROUP RECOVER");
        let mut members = members.to_vec();
        let first = below(&mut self.rng, members.len() as u64) as usize;
        members.rotate_left(first);
        let (survivors, lost) = members.split_at(members.len() / 2);
        lost[1..].iter().for_each(|node| self.stop(node));
        self.wait(2_000);
        self.stop(lost[0]);
        let victim = *pick(&mut self.rng, survivors);
        if chance(&mut self.rng, 0.5) {
            // The command is then accepted at once, so that a crash can hit it.
            self.wait(2_500);
        }
        self.maybe_interrupt(
            Order::RecoverGroup { nodes: names(survivors) },
            victim,
            self.hardest_ending_of_member(),
        );
        self.orders.push(Order::RecoverGroup { nodes: names(survivors) });
        self.await_link(outsider);
        for (count, node) in lost.iter().enumerate() {
            self.pause();
            self.start(node, false);
            self.orders.push(Order::CreateGroup { nodes: names(&members[..=survivors.len() + count]) });
        }
        self.make_members(&members);
    }

    fn leave_group(&mut self, outsider: &'static str) {
        self.titles.push("GROUP END");
        let victim = *pick(&mut self.rng, self.setup.nodes);
        self.maybe_interrupt(Order::SwitchOver { node: outsider.to_owned() }, victim, self.setup.survives);
        self.primary = outsider;
        self.restart_afterwards();
    }

    /// Waits until all members vote, and the outsider follows them.
    fn make_members(&mut self, members: &[&str]) {
        self.orders.push(Order::CreateGroup { nodes: names(members) });
        self.orders.push(Order::Settle);
    }

    /// A group gives a server a log that is synced for each write, unless its configuration says otherwise.
    fn hardest_ending_of_member(&self) -> Ending {
        if self.setup.survives == Ending::Kill { Ending::Kill } else { Ending::PowerLoss }
    }

    fn await_link(&mut self, node: &str) {
        self.orders.push(Order::Await { node: node.to_owned(), until: Condition::Linked });
    }
}

fn names(nodes: &[&str]) -> Vec<String> {
    nodes.iter().map(|node| (*node).to_owned()).collect()
}
