//! Some seeds of `swarm` and `group-swarm`, in which an operator copies and removes the files of servers, changes their
//! persistence between starts, and starts a second server beside one.
//!
//! Among random faults, such an order may take the last copy of a write, so that little could be expected. Here each
//! episode leaves a copy and ends with a restart, and no write may be lost.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{ClientGroup, OperatorStep, Order, Scenario, ServerFiles, Setting};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Span, Workload, WorkloadKind};

use super::swarm::{expect_zero, node, pick, scenario_of_course, unspanned};

const SHARE_OF_SWARM: f64 = 0.06;
const SHARE_OF_GROUP_SWARM: f64 = 0.12;
const SERVER: &str = "a";
const MEMBERS: [&str; 3] = ["a", "b", "c"];
/// A server looks at its files every second, and then needs a moment to write new ones.
const NOTICES_WITHIN_MS: u64 = 3_000;
/// A group has elected a primary after this time, and its members have caught up.
const ELECTS_WITHIN_MS: u64 = 4_000;

type Episode = fn(&mut Story);

struct Story {
    rng: ChaCha8Rng,
    orders: Vec<Order>,
    waited_ms: u64,
}

/// In some seeds, returns the story of a single server with a log.
pub(crate) fn of_server(seed: u64) -> Option<Scenario> {
    let episodes =
        [start_second_server, remove_files_in_use, start_once_without_log, switch_log_on, put_older_snapshot];
    let mut scenario = draw(seed, "swarm operator files", SHARE_OF_SWARM, &[SERVER], &episodes)?;
    scenario.server = settings(&[("appendonly", "yes")]);
    Some(scenario)
}

/// In some seeds, returns the story of a group that syncs each write.
pub(crate) fn of_group(seed: u64) -> Option<Scenario> {
    let episodes = [end_all_members, end_all_members, put_older_directory];
    let mut scenario = draw(seed, "group swarm file handling", SHARE_OF_GROUP_SWARM, &MEMBERS, &episodes)?;
    let members = MEMBERS.map(|name| format!("{name}:6379")).join(" ");
    scenario.server =
        settings(&[("group-members", &members), ("appendonly", "yes"), ("appendfsync", "always")]);
    Some(scenario)
}

fn draw(seed: u64, purpose: &str, share: f64, names: &[&str], episodes: &[Episode]) -> Option<Scenario> {
    let mut story = Story { rng: seeded_rng(seed, purpose, 0), orders: Vec::new(), waited_ms: 0 };
    if !chance(&mut story.rng, share) {
        return None;
    }
    for _ in 0..=below(&mut story.rng, 3) {
        story.let_clients_write();
        pick(&mut story.rng, episodes)(&mut story);
    }
    let kind = *pick(&mut story.rng, &[WorkloadKind::Appends, WorkloadKind::Lists, WorkloadKind::Sets]);
    let mut work = Workload::on_nodes(kind, names.iter().map(|name| (*name).to_owned()).collect(), 500);
    work.rate = *pick(&mut story.rng, &[5.0, 40.0]);
    let clients = vec![ClientGroup { name: "w".to_owned(), count: 2, work }];
    let steps = story.orders.into_iter().map(|order| OperatorStep { at: Span::default(), order }).collect();
    let lasting = Span::from_millis(story.waited_ms);
    Some(Scenario {
        nodes: names.iter().map(|name| unspanned(node(name))).collect(),
        expectations: ["lost-writes", "unfinished-orders"].map(expect_zero).map(unspanned).into(),
        ..scenario_of_course(seed, clients, Vec::new(), steps, lasting, Span::from_secs(30))
    })
}

fn settings(lines: &[(&str, &str)]) -> BTreeMap<String, Setting> {
    lines.iter().map(|(name, value)| ((*name).to_owned(), Setting::Text((*value).to_owned()))).collect()
}

fn start_second_server(story: &mut Story) {
    let mut config = settings(&[("port", "7000")]);
    let persistence: &[&[_]] =
        &[&[], &[("save", "3600 1")], &[("save", "")], &[("appendonly", "yes"), ("dir", ".")]];
    let chosen = *pick(&mut story.rng, persistence);
    config.extend(settings(chosen));
    let lasting = Some(Span::from_millis(1 + below(&mut story.rng, 2_000)));
    story.orders.push(Order::StrayStart { node: SERVER.to_owned(), config, lasting });
    story.let_clients_write();
    story.restart_server();
}

fn remove_files_in_use(story: &mut Story) {
    let files = *pick(&mut story.rng, &[ServerFiles::Log, ServerFiles::Data, ServerFiles::Directory]);
    story.orders.push(Order::RemoveFiles { node: SERVER.to_owned(), files });
    // A server that is stopped has to notice the removal at once.
    if chance(&mut story.rng, 0.3) {
        story.stop(SERVER);
        story.start(SERVER, &[]);
    } else {
        story.wait(NOTICES_WITHIN_MS);
        story.restart_server();
    }
}

fn start_once_without_log(story: &mut Story) {
    story.start_server_without_log();
    story.stop(SERVER);
    story.start(SERVER, &[]);
}

/// The next start has the options of the last one, which say nothing of the log.
fn switch_log_on(story: &mut Story) {
    story.start_server_without_log();
    story.send(&["CONFIG", "SET", "appendonly", "yes"]);
    story.wait(NOTICES_WITHIN_MS);
    story.interrupt(&[SERVER], false);
    story.let_clients_write();
    story.stop(SERVER);
    story.start(SERVER, &[]);
}

/// The log is newer than the snapshot, so it has to win.
fn put_older_snapshot(story: &mut Story) {
    story.send(&["SAVE"]);
    story.orders.push(Order::TakeFiles { node: SERVER.to_owned() });
    story.let_clients_write();
    story.orders.push(Order::PutFiles {
        node: SERVER.to_owned(),
        files: ServerFiles::Snapshot,
        of: None,
        same_inodes: false,
    });
    story.restart_server();
}

fn end_all_members(story: &mut Story) {
    let power_loss = chance(&mut story.rng, 0.6);
    story.interrupt(&MEMBERS, power_loss);
    story.wait(ELECTS_WITHIN_MS);
}

/// One member has the last writes, one is behind, and the third has had them until it got an older copy of its
/// directory. The last two meet first.
fn put_older_directory(story: &mut Story) {
    let first = below(&mut story.rng, 3) as usize;
    let [intact, behind, copied] = [0, 1, 2].map(|place| MEMBERS[(first + place) % 3]);
    story.orders.push(Order::TakeFiles { node: copied.to_owned() });
    story.stop(behind);
    story.wait(ELECTS_WITHIN_MS);
    story.stop(copied);
    story.stop(intact);
    story.orders.push(Order::PutFiles {
        node: copied.to_owned(),
        files: ServerFiles::Directory,
        of: None,
        same_inodes: false,
    });
    story.start(copied, &[]);
    story.start(behind, &[]);
    story.wait(ELECTS_WITHIN_MS);
    story.start(intact, &[]);
    story.wait(ELECTS_WITHIN_MS);
}

impl Story {
    fn wait(&mut self, millis: u64) {
        self.waited_ms += millis;
        self.orders.push(Order::Wait { lasting: Span::from_millis(millis) });
    }

    fn let_clients_write(&mut self) {
        let millis = 300 + below(&mut self.rng, 1_500);
        self.wait(millis);
    }

    fn send(&mut self, words: &[&str]) {
        let words = words.iter().map(|word| (*word).to_owned()).collect();
        self.orders.push(Order::Send { node: SERVER.to_owned(), words });
    }

    fn stop(&mut self, node: &str) {
        self.orders.push(Order::Stop { node: node.to_owned(), failover: false });
    }

    fn start(&mut self, node: &str, lines: &[(&str, &str)]) {
        self.orders.push(Order::Start { node: node.to_owned(), empty: false, config: Some(settings(lines)) });
    }

    /// Ends the processes within a few milliseconds, and waits until all have started again.
    fn interrupt(&mut self, nodes: &[&str], power_loss: bool) {
        for node in nodes {
            let after = Span::from_millis(below(&mut self.rng, 3));
            let lasting = Span::from_millis(10 + below(&mut self.rng, 400));
            self.orders.push(Order::Interrupt { node: (*node).to_owned(), after, lasting, power_loss });
        }
        self.wait(500);
    }

    fn restart_server(&mut self) {
        if chance(&mut self.rng, 0.5) {
            self.interrupt(&[SERVER], false);
        } else {
            self.stop(SERVER);
            self.start(SERVER, &[]);
        }
    }

    fn start_server_without_log(&mut self) {
        self.stop(SERVER);
        self.start(SERVER, &[("appendonly", "no"), ("save", "3600 1")]);
        self.let_clients_write();
    }
}
