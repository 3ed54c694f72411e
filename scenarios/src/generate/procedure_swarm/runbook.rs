//! The procedures of the manual as orders, with restarts during and after them.
//!
//! The operator does only what the manual says: no CONFIG REWRITE for a role, and no REPLICAOF after a restart. A primary
//! ends only in ways that its persistence survives, so that every lost write is a fault of the server.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{Condition, Order};
use squall_sim::Span;
use squall_sim::random::{below, chance};

use super::setup::{DOWN_AFTER_MS, Ending, Setup, Topology};
use crate::generate::swarm::pick;

/// A process that has crashed starts again within this time.
const DOWNTIME_MS_MAX: u64 = 400;
/// Sentinels send INFO every ten seconds, so they may take this long to act on what a server reports.
const SENTINELS_REACT_MS: u64 = 12_000;
/// The primary and the replica of each shard of a cluster, but for the first shard, which has the clients.
const OTHER_SHARDS: [(&str, &str); 2] = [("a2", "b2"), ("a3", "b3")];

/// The title of a procedure, and the function that adds its orders.
type Procedure = (&'static str, fn(&mut Runbook<'_>));

const UPGRADE: Procedure = ("an upgrade", |book| book.upgrade());
const HANDOVER: Procedure = ("a planned failover", |book| book.hand_over());
const SHUTDOWN_FAILOVER: Procedure = ("SHUTDOWN FAILOVER", |book| book.shut_down_with_failover());
const PROMOTION: Procedure = ("a promotion by hand", |book| book.promote_by_hand());
const MISTAKE: Procedure = ("a mistaken promotion", |book| book.promote_by_mistake());
const RESTORE: Procedure = ("a restore", |book| book.restore_primary());
const GROUP_RESTORE: Procedure = ("a restore of the group", |book| book.restore_group());
const MEMBER_RESTORE: Procedure = ("a restore of a member", |book| book.restore_member());
const SHARD_RESTORE: Procedure = ("a restore of single shards", |book| book.restore_shards());
const SELF_RUN: Procedure = ("letting the cluster run itself", |book| book.let_cluster_run_itself());

pub(super) struct Runbook<'a> {
    pub(super) rng: ChaCha8Rng,
    pub(super) setup: &'a Setup,
    /// The server that leads after the orders so far, by the operator's decision.
    pub(super) primary: &'static str,
    /// The replica that takes over next.
    standby: &'static str,
    has_changed_roles: bool,
    /// The cluster has been told to run itself, which needs writable configuration files.
    pub(super) is_self_run: bool,
    pub(super) orders: Vec<Order>,
    pub(super) titles: Vec<&'static str>,
}

impl Runbook<'_> {
    /// Draws up to three procedures, so that the later ones meet the files that the earlier ones have left.
    pub(super) fn draw(rng: ChaCha8Rng, setup: &Setup) -> Runbook<'_> {
        let mut book = Runbook {
            rng,
            setup,
            primary: setup.nodes[0],
            standby: setup.nodes[1],
            has_changed_roles: false,
            is_self_run: false,
            orders: Vec::new(),
            titles: Vec::new(),
        };
        let procedures: &[Procedure] = match setup.topology {
            Topology::ThroughGroup { has_network_faults } => {
                // An operator who cannot reach the survivors with the newest data would lose writes.
                book.move_through_group(!has_network_faults);
                return book;
            }
            Topology::Plain => &[UPGRADE, HANDOVER, PROMOTION, MISTAKE, RESTORE],
            // A restored snapshot looks most like the crash for which sentinels replace a primary.
            Topology::Sentinel if setup.survives == Ending::Shutdown => {
                &[UPGRADE, HANDOVER, MISTAKE, RESTORE, RESTORE, RESTORE]
            }
            Topology::Sentinel => &[UPGRADE, HANDOVER, MISTAKE, RESTORE],
            Topology::Group => &[UPGRADE, HANDOVER, GROUP_RESTORE, MEMBER_RESTORE],
            Topology::Cluster => &[UPGRADE, HANDOVER, SHUTDOWN_FAILOVER, SHARD_RESTORE, SELF_RUN],
        };
        for _ in 0..*pick(&mut book.rng, &[1, 1, 2, 3]) {
            let (title, add_orders) = *pick(&mut book.rng, procedures);
            book.titles.push(title);
            if setup.holds_elections() {
                // The procedure has to begin with known roles.
                book.orders.push(Order::SwitchOver { node: book.primary.to_owned() });
                book.orders.push(Order::Settle);
            }
            add_orders(&mut book);
            book.restart_afterwards();
            // The other procedures are those of a cluster that is run by hand.
            if book.is_self_run {
                break;
            }
        }
        if setup.topology == Topology::Sentinel {
            book.wait(SENTINELS_REACT_MS);
            book.check_roles();
        }
        book
    }

    /// The three steps of an upgrade: the replicas restart, one of them takes over, and the former primary restarts.
    fn upgrade(&mut self) {
        for replica in self.replicas() {
            self.restart(replica, Ending::Shutdown);
            self.await_readiness(replica);
        }
        self.hand_over();
        self.orders.push(Order::Settle);
        self.pause();
        self.restart(self.standby, Ending::Shutdown);
        self.await_readiness(self.standby);
    }

    fn hand_over(&mut self) {
        let step = Order::SwitchOver { node: self.standby.to_owned() };
        if self.setup.topology == Topology::Sentinel && chance(&mut self.rng, 0.2) {
            // This sentinel leads the failover.
            self.maybe_interrupt(step, "s1", Ending::PowerLoss);
        } else {
            let victim = *pick(&mut self.rng, self.setup.nodes);
            self.maybe_interrupt(step, victim, self.hardest_ending_of_primary());
        }
        self.swap_roles();
    }

    fn shut_down_with_failover(&mut self) {
        self.orders.push(Order::Stop { node: self.primary.to_owned(), failover: true });
        self.swap_roles();
        self.await_leadership(self.primary);
        self.pause();
        self.start(self.standby, false);
    }

    /// The operator promotes a replica, and points the others to it. The former primary may be down meanwhile. It cannot
    /// know of the promotion, so it takes writes until the operator reaches it.
    fn promote_by_hand(&mut self) {
        if chance(&mut self.rng, 0.6) {
            let ending = self.draw_ending(Ending::PowerLoss);
            // It stays down until the other replicas follow its successor.
            self.crash(self.primary, ending, Span::default(), 4_000);
        }
        self.swap_roles();
        self.orders.push(Order::Promote { node: self.primary.to_owned() });
        for node in &self.setup.nodes[2..] {
            let step = Order::Replicate { node: (*node).to_owned(), of: self.primary.to_owned() };
            self.maybe_interrupt(step, node, Ending::PowerLoss);
        }
        self.maybe_restart_promoted(self.primary);
        self.send(self.standby, "PING");
        self.demote_standby();
    }

    /// A replica is promoted beside its primary, takes writes, saves them, and is sent back.
    fn promote_by_mistake(&mut self) {
        self.orders.push(Order::Promote { node: self.standby.to_owned() });
        self.wait(300);
        let has_log = self.setup.survives != Ending::Shutdown;
        self.send(self.standby, if has_log { "BGREWRITEAOF" } else { "SAVE" });
        // Sentinels may send it back by themselves.
        if self.setup.topology == Topology::Plain {
            self.maybe_restart_promoted(self.standby);
        }
        self.demote_standby();
        if chance(&mut self.rng, 0.7) {
            self.check_roles();
            self.pause();
            self.restart(self.standby, Ending::Kill);
        }
    }

    /// A promotion has to outlast a restart, even before any replica follows.
    fn maybe_restart_promoted(&mut self, node: &str) {
        if chance(&mut self.rng, 0.25) {
            let ending = self.draw_ending(self.setup.survives);
            self.restart(node, ending);
            self.await_leadership(node);
        }
    }

    fn demote_standby(&mut self) {
        self.pause();
        let step = Order::Demote { node: self.standby.to_owned(), of: self.primary.to_owned() };
        self.maybe_interrupt(step, self.standby, Ending::PowerLoss);
    }

    /// The primary goes back to a backup. Its replicas keep their later data, and have to give it up.
    fn restore_primary(&mut self) {
        self.back_up_and_go_on();
        // The replicas stop first, so that sentinels have nobody to promote. They may stay up if the restore is quick.
        let stopped = if chance(&mut self.rng, 0.5) { self.replicas() } else { Vec::new() };
        let is_slow = !stopped.is_empty() && chance(&mut self.rng, 0.5);
        stopped.iter().for_each(|node| self.stop(node));
        self.stop(self.primary);
        if is_slow {
            self.wait(2 * DOWN_AFTER_MS);
        }
        self.orders.push(Order::Restore { node: self.primary.to_owned() });
        self.start_restored(self.primary);
        // The record of its role has gone with its directory, and its configuration may have an old `replicaof`.
        if self.has_changed_roles {
            self.orders.push(Order::Promote { node: self.primary.to_owned() });
        }
        if is_slow && self.setup.topology == Topology::Sentinel {
            // The sentinels count the primary as down, and have to see that it is back.
            self.wait(SENTINELS_REACT_MS);
        }
        stopped.iter().for_each(|node| self.start(node, false));
    }

    /// All members stop, one gets the backup, and the others start empty.
    fn restore_group(&mut self) {
        self.back_up_and_go_on();
        let nodes = self.setup.nodes;
        nodes.iter().for_each(|node| self.stop(node));
        let restored = *pick(&mut self.rng, nodes);
        self.orders.push(Order::Restore { node: restored.to_owned() });
        nodes.iter().filter(|node| **node != restored).for_each(|node| self.start(node, true));
        self.start_restored(restored);
    }

    /// A member starts with an empty directory, and gets the data from the others.
    fn restore_member(&mut self) {
        let node = *pick(&mut self.rng, self.setup.nodes);
        self.stop(node);
        self.maybe_interrupt(
            Order::Start { node: node.to_owned(), empty: true, config: None },
            node,
            Ending::PowerLoss,
        );
    }

    /// Each shard is restored from a target of its own. The new nodes meet, and get empty replicas.
    fn restore_shards(&mut self) {
        for (primary, _) in OTHER_SHARDS {
            self.orders.push(Order::BackUp { node: primary.to_owned() });
        }
        self.orders.push(Order::BackUp { node: self.primary.to_owned() });
        self.pause();
        let shards = [(self.primary, self.standby), OTHER_SHARDS[0], OTHER_SHARDS[1]];
        shards.iter().for_each(|(_, replica)| self.stop(replica));
        shards.iter().for_each(|(primary, _)| self.stop(primary));
        for (primary, _) in shards {
            self.orders.push(Order::Restore { node: primary.to_owned() });
        }
        shards.iter().for_each(|(primary, _)| self.start_restored(primary));
        OTHER_SHARDS.iter().for_each(|(primary, _)| self.meet(primary, self.primary));
        for (primary, replica) in shards {
            self.start(replica, true);
            self.meet(replica, primary);
            self.send_words(replica, &["CLUSTER", "REPLICATE", &format!("{{id {primary}}}")]);
        }
    }

    /// Every node gets the settings of a cluster that runs itself. Then a replica returns without its files. The nodes
    /// agree again only if a manager gives it work, and forgets its former id.
    fn let_cluster_run_itself(&mut self) {
        self.is_self_run = true;
        let others = OTHER_SHARDS.into_iter().flat_map(|(primary, replica)| [primary, replica]);
        for node in [self.primary, self.standby].into_iter().chain(others) {
            self.send_words(node, &["CONFIG", "SET", "cluster-replicas", "1", "cluster-replace-after", "4s"]);
            self.send_words(node, &["CONFIG", "SET", "cluster-seeds", "a1:6379 a2:6379 a3:6379"]);
            self.send_words(node, &["CONFIG", "REWRITE"]);
            if node == self.standby && chance(&mut self.rng, 0.5) {
                self.restart(node, Ending::PowerLoss);
            }
        }
        self.check_roles();
        self.stop(self.standby);
        self.start(self.standby, true);
        self.orders.push(Order::Await { node: self.standby.to_owned(), until: Condition::Linked });
    }

    /// Makes a backup, and then lets the writes happen that the restore is to undo.
    fn back_up_and_go_on(&mut self) {
        // A log can also be backed up after the accident. `restore` then uses `--before-flush`.
        if self.setup.survives != Ending::Shutdown && chance(&mut self.rng, 0.4) {
            self.titles.push("with --before-flush");
            self.send(self.primary, "FLUSHALL");
        }
        self.orders.push(Order::BackUp { node: self.primary.to_owned() });
        let millis = *pick(&mut self.rng, &[500, 3_000]);
        self.wait(millis);
        if chance(&mut self.rng, 0.5) {
            self.send(self.primary, "FLUSHALL");
            self.wait(300);
        }
    }

    fn start_restored(&mut self, node: &str) {
        self.maybe_interrupt(
            Order::Start { node: node.to_owned(), empty: false, config: None },
            node,
            self.setup.survives,
        );
    }

    /// Restarts single servers or all at once, and checks the roles after each time.
    pub(super) fn restart_afterwards(&mut self) {
        // A group survives only the loss of a minority, so its members have to be back first.
        if self.setup.holds_elections() || chance(&mut self.rng, 0.5) {
            self.check_roles();
        }
        for _ in 0..1 + below(&mut self.rng, 2) {
            self.pause();
            if chance(&mut self.rng, 0.3) {
                self.restart_all();
            } else {
                let node = *pick(&mut self.rng, self.setup.nodes);
                let may_lead = node == self.primary || self.setup.holds_elections();
                let hardest = if may_lead { self.hardest_ending_of_primary() } else { Ending::PowerLoss };
                let ending = self.draw_ending(hardest);
                self.restart(node, ending);
            }
            self.check_roles();
        }
    }

    /// No process is left that remembers the decision.
    fn restart_all(&mut self) {
        let mut machines = vec![self.primary];
        machines.extend(self.replicas());
        let ending = self.draw_ending(self.setup.survives);
        if ending == Ending::Shutdown {
            machines.iter().for_each(|node| self.stop(node));
            machines.rotate_left(below(&mut self.rng, 2) as usize);
            for node in machines {
                self.start(node, false);
                self.wait(200);
            }
            return;
        }
        if self.setup.topology == Topology::Sentinel && chance(&mut self.rng, 0.5) {
            machines.extend(["s1", "s2", "s3"]);
        }
        for machine in machines {
            self.crash_briefly(machine, ending, Span::default());
        }
        self.wait(DOWNTIME_MS_MAX);
    }

    /// These orders never finish unless all servers follow the primary that the operator has chosen.
    fn check_roles(&mut self) {
        self.orders.push(Order::Settle);
        if !self.setup.holds_elections() {
            self.await_leadership(self.primary);
        }
        self.setup.nodes.iter().for_each(|node| self.send(node, "READY"));
        self.wait(300);
    }

    /// Adds a step. In some seeds, `victim` crashes while the step is under way, or just after it.
    pub(super) fn maybe_interrupt(&mut self, step: Order, victim: &str, hardest: Ending) {
        if hardest == Ending::Shutdown || !chance(&mut self.rng, 0.4) {
            self.orders.push(step);
            return;
        }
        // A command takes a few round trips and syncs, and a failover by sentinels several of their periods.
        let window_ms = *pick(&mut self.rng, &[5, 20, 300]);
        let after = Span::from_micros(1 + below(&mut self.rng, window_ms * 1_000));
        let ending = *pick(&mut self.rng, &[Ending::Kill, hardest]);
        self.crash_briefly(victim, ending, after);
        self.orders.push(step);
        // The end of the crash would otherwise start a server that a later step has stopped.
        self.wait(window_ms + DOWNTIME_MS_MAX);
        if self.setup.topology == Topology::Group {
            self.check_roles();
        }
    }

    /// In a group, the other members keep the writes.
    fn hardest_ending_of_primary(&self) -> Ending {
        if self.setup.topology == Topology::Group { Ending::PowerLoss } else { self.setup.survives }
    }

    pub(super) fn draw_ending(&mut self, hardest: Ending) -> Ending {
        hardest.min(*pick(&mut self.rng, &[Ending::Shutdown, Ending::Kill, Ending::PowerLoss]))
    }

    pub(super) fn restart(&mut self, node: &str, ending: Ending) {
        if ending == Ending::Shutdown {
            self.stop(node);
            self.start(node, false);
        } else {
            self.crash_briefly(node, ending, Span::default());
            self.wait(DOWNTIME_MS_MAX);
        }
    }

    pub(super) fn crash_briefly(&mut self, node: &str, ending: Ending, after: Span) {
        let downtime_ms = 1 + below(&mut self.rng, DOWNTIME_MS_MAX - 1);
        self.crash(node, ending, after, downtime_ms);
    }

    fn crash(&mut self, node: &str, ending: Ending, after: Span, downtime_ms: u64) {
        let lasting = Span::from_millis(downtime_ms);
        let power_loss = ending == Ending::PowerLoss;
        self.orders.push(Order::Interrupt { node: node.to_owned(), after, lasting, power_loss });
    }

    /// The steps of an upgrade wait for `--ready-check`, and in a group for the links of all members.
    fn await_readiness(&mut self, node: &str) {
        self.send(node, "READY");
        if self.setup.topology == Topology::Group {
            self.orders.push(Order::Settle);
        }
    }

    fn await_leadership(&mut self, node: &str) {
        self.orders.push(Order::Await { node: node.to_owned(), until: Condition::Primary });
    }

    fn replicas(&self) -> Vec<&'static str> {
        self.setup.nodes.iter().copied().filter(|node| *node != self.primary).collect()
    }

    fn swap_roles(&mut self) {
        std::mem::swap(&mut self.primary, &mut self.standby);
        self.has_changed_roles = true;
    }

    pub(super) fn stop(&mut self, node: &str) {
        self.orders.push(Order::Stop { node: node.to_owned(), failover: false });
    }

    pub(super) fn start(&mut self, node: &str, empty: bool) {
        self.orders.push(Order::Start { node: node.to_owned(), empty, config: None });
    }

    fn send(&mut self, node: &str, command: &str) {
        self.send_words(node, &[command]);
    }

    fn send_words(&mut self, node: &str, words: &[&str]) {
        let words = words.iter().map(|word| (*word).to_owned()).collect();
        self.orders.push(Order::Send { node: node.to_owned(), words });
    }

    fn meet(&mut self, node: &str, other: &str) {
        self.send_words(node, &["CLUSTER", "MEET", &format!("{{ip {other}}}"), "6379"]);
    }

    /// A script takes the next step at once, and a person after a while.
    pub(super) fn pause(&mut self) {
        let millis = *pick(&mut self.rng, &[1, 200, 2_000]);
        self.wait(millis);
    }

    pub(super) fn wait(&mut self, millis: u64) {
        self.orders.push(Order::Wait { lasting: Span::from_millis(millis) });
    }
}
