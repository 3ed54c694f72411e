//! The operator, who executes the scenario's orders over the network, and repeats each one until the node accepts it.
//! The orders that need a node's disk are in `machine_room`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use squall_analysis::observed_run::CompletedOrder;
use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::{Condition, FailoverMode, OperatorStep, Order, Scenario, Setting};
use squall_sim::random::{below, seeded_rng};
use squall_sim::{Fault, FaultInjector, FaultPlan, FaultStep, MachineId, Process, Testbed, TestbedHost};
use tokio::sync::oneshot;

use crate::excuses::Excuse;
use crate::nodes::binary::ServerProgram;
use crate::nodes::convergence::disagreement;
use crate::nodes::invariants::InvariantLog;
use crate::nodes::node_client::{
    NodeClient, POLL_INTERVAL, READ_TIMEOUT, RETRY_AFTER, TIMEOUT, attempt, client, next_poll, query_roles,
    send_to_until_accepted, send_until_accepted,
};
use crate::nodes::node_state::{NodeState, reply_text};
use crate::nodes::roles::RoleDirectory;
use crate::run::command_log::{CommandLog, Purpose};
use crate::run::decision_review::flush_to_undo;
use crate::run::machine_room::MachineRoom;
use crate::run::processes::NodeStarter;
use crate::run::redis_stand_in;
use crate::run::reshard::SlotMover;
use crate::run::sentinel_process::sentinel_disagreement;

/// A primary holds writes back for at most this time while its successor catches up.
const HAND_OVER_TIMEOUT_MS: &str = "5000";
/// The reply to a shared setting waits a second for a silent server. With the usual timeout of a second, the operator
/// would give up just before each reply, for as long as any server is silent.
const PROXY_ORDER_TIMEOUT: Nanos = Nanos::from_secs(3);
/// If a step is not over after this time, the operator looks whether a server asks for help.
const OVERDUE_AFTER: Nanos = Nanos::from_secs(6);
/// A longer `{bytes N}` is probably a typo, and is sent as it stands.
const FILLER_BYTES_MAX: usize = 64 << 20;

/// Executes orders, with everything that they need besides sending commands.
pub(crate) struct Operator<H: TestbedHost> {
    pub(crate) host: H,
    pub(crate) scenario: Rc<Scenario>,
    pub(crate) faults: FaultInjector<H::Testbed>,
    pub(crate) starter: NodeStarter<H::Testbed>,
    pub(crate) roles: RoleDirectory,
    /// Counts the excuses of the run.
    pub(crate) invariants: Rc<InvariantLog>,
    pub(crate) commands: CommandLog,
    /// Only the simulator has one.
    pub(crate) machine_room: Option<MachineRoom>,
    /// No order is tried after this time.
    pub(crate) deadline: Mono,
}

/// Runs `work` as the program of a machine, and waits for its result.
pub async fn run_on_machine<W: Testbed, T: 'static, F: Future<Output = T> + 'static>(
    world: &W,
    machine: MachineId,
    work: impl Fn(W::Host) -> F + 'static,
) -> T {
    let (sender, receiver) = oneshot::channel();
    let (sender, work) = (Rc::new(Cell::new(Some(sender))), Rc::new(work));
    let program = move |host| {
        let (sender, work) = (Rc::clone(&sender), Rc::clone(&work));
        Box::pin(async move {
            let value = work(host).await;
            if let Some(sender) = sender.take() {
                // The receiver is gone if the run has ended.
                let _ = sender.send(value);
            }
        }) as Process
    };
    world.start(machine, Rc::new(program));
    receiver.await.expect("the machine keeps its program until the program ends")
}

/// Executes the orders in turn, each at its time or later; gives up at `deadline`.
pub(crate) async fn run_orders<H: TestbedHost>(
    operator: Operator<H>,
    steps: Vec<OperatorStep>,
    begin: Mono,
    completed: Rc<RefCell<Vec<CompletedOrder>>>,
) {
    for step in steps {
        operator.host.sleep_until(begin + step.at.0).await;
        let began = operator.host.now().mono;
        let named = step.order.node_names().into_iter();
        let machines = named.filter_map(|name| operator.roles.resolve(name)).collect();
        if !operator.execute(&step.order, &completed).await {
            break;
        }
        completed.borrow_mut().push(CompletedOrder {
            began,
            at: operator.host.now().mono,
            order: step.order,
            machines,
        });
    }
    // The end of the operator's process would close the connections of these commands.
    while operator.commands.awaits_replies(operator.host.world().now()) {
        operator.host.world().sleep(POLL_INTERVAL).await;
    }
}

/// The parameter and the value of each CONFIG SET at `proxy-port` that took so long that an attempt may have timed out.
/// Such an attempt goes on waiting for a primary at the proxy, and can overwrite the value of a later order.
pub(crate) fn resent_settings(scenario: &Scenario, completed: &[CompletedOrder]) -> Vec<String> {
    // While orders are left, an earlier value may only mean that the later one is still to come.
    if completed.len() < scenario.operator.len() {
        return Vec::new();
    }
    let setting = |done: &CompletedOrder| {
        let Order::SendToProxy { words, .. } = &done.order else { return None };
        let [command, _, name, value] = &words[..] else { return None };
        command.eq_ignore_ascii_case("config").then(|| format!("{name} {value}"))
    };
    completed
        .iter()
        .filter(|done| done.at.since(done.began) >= PROXY_ORDER_TIMEOUT)
        .filter_map(setting)
        .collect()
}

impl<H: TestbedHost> Operator<H> {
    /// Carries out an order, and returns whether it was completed.
    async fn execute(&self, order: &Order, completed: &RefCell<Vec<CompletedOrder>>) -> bool {
        let Operator { host, deadline, .. } = self;
        match order {
            Order::Heal => {
                self.faults.heal_all();
                true
            }
            Order::Await { node, until } => self.await_condition(node, *until, *deadline).await,
            Order::Promote { node } => {
                send_until_accepted(host, node, &[&["REPLICAOF", "NO", "ONE"]], *deadline).await
            }
            Order::Replicate { node, of } | Order::Demote { node, of } => {
                send_until_accepted(host, node, &[&["REPLICAOF", of, "6379"]], *deadline).await
            }
            Order::HandOver { node, of } => self.hand_over(of, node).await,
            Order::Send { node, words } => self.command(node, words, *deadline).await,
            Order::SendOnce { node, words } if words.first().is_some_and(|word| word == "GROUP") => {
                self.dispatch(node, words, Purpose::Attempt).await;
                true
            }
            Order::SendInVain { node, words } => {
                self.dispatch(node, words, Purpose::InVain).await;
                true
            }
            Order::SendOnce { node, words } => {
                let node = self.roles.resolve(node).unwrap_or_else(|| node.to_owned());
                let words = self.expand_placeholders(words);
                attempt(host, &node, &mut client(host, &node, TIMEOUT), &[&words]).await;
                true
            }
            Order::Pipeline { node, commands } => {
                // A role that nobody has at the moment is like a node that is down.
                if let Some(node) = self.roles.resolve(node) {
                    let commands = commands.iter().map(|words| self.expand_placeholders(words));
                    self.commands.send_pipeline(host, node, commands.collect());
                }
                true
            }
            Order::SendToProxy { node, words } => {
                let Some(node) = self.roles.resolve(node) else { return false };
                let mut address = host.world().address_of(&node);
                address.port += 1;
                send_to_until_accepted(host, &node, address, PROXY_ORDER_TIMEOUT, &[words], *deadline).await
            }
            Order::Restart { node, config } => {
                let node = self.roles.resolve(node);
                node.inspect(|node| self.starter.restart(node, config)).is_some()
            }
            Order::RollingRestart { nodes, config } => self.restart_in_turn(nodes, config).await,
            Order::Upgrade { node, binary } => self.upgrade(node, binary).await,
            Order::Failover { node, how } => self.fail_over(node, *how).await,
            Order::Reshard { from, to, slots } => self.slot_mover().reshard(from, to, *slots).await,
            Order::Close { slot } => {
                self.slot_mover().close(*slot).await;
                true
            }
            Order::Transaction { node, commands } => {
                let (first, last) = (["MULTI".to_owned()], ["EXEC".to_owned()]);
                let commands = commands.iter().map(Vec::as_slice);
                let all: Vec<&[String]> =
                    [&first[..]].into_iter().chain(commands).chain([&last[..]]).collect();
                // A node that is slow to reply is still executing the transaction, and would execute each repetition too.
                let timeout = if self.has_slow_nodes() { READ_TIMEOUT } else { TIMEOUT };
                let address = host.world().address_of(node);
                send_to_until_accepted(host, node, address, timeout, &all, *deadline).await
            }
            Order::Stop { node, failover } => {
                self.at_machine(order, node, async |room, node| room.stop(node, *failover).await).await
            }
            Order::Start { node, empty, config } => {
                let start = async |room: &MachineRoom, node: &str| {
                    if *empty {
                        room.empty_directory(node)?;
                    }
                    match config {
                        Some(config) if !room.is_running(node) => self.starter.restart(node, config),
                        _ => room.start(node),
                    }
                    Ok(())
                };
                self.at_machine(order, node, start).await
            }
            Order::BackUp { node } => {
                self.at_machine(order, node, async |room, node| room.back_up(node).await).await
            }
            Order::Restore { node } => {
                let before_flush = flush_to_undo(&completed.borrow()).is_some();
                self.at_machine(order, node, async |room, node| room.restore(node, before_flush).await).await
            }
            Order::HoldSyncs { nodes, lasting } => {
                let Some(room) = &self.machine_room else { return false };
                let nodes = Vec::from_iter(nodes.iter().filter_map(|node| self.roles.resolve(node)));
                room.hold_syncs(&nodes, lasting.0).await;
                true
            }
            Order::ShortenLog { node, how } => {
                self.at_machine(order, node, async |room, node| room.shorten_log(node, *how)).await
            }
            Order::RemoveFiles { node, files } => {
                self.at_machine(order, node, async |room, node| room.remove_files(node, *files)).await
            }
            Order::TakeFiles { node } => {
                let take = async |room: &MachineRoom, node: &str| {
                    room.take_files(node);
                    Ok(())
                };
                self.at_machine(order, node, take).await
            }
            Order::PutFiles { node, files, of, same_inodes } => {
                let Some(source) = self.roles.resolve(of.as_ref().unwrap_or(node)) else { return false };
                let put = async |room: &MachineRoom, node: &str| {
                    room.put_files(node, *files, &source, *same_inodes).await
                };
                self.at_machine(order, node, put).await
            }
            Order::EditReplicaof { node, of } => {
                let primary = of.as_ref().and_then(|of| self.roles.resolve(of));
                self.at_machine(order, node, async |room, node| room.edit_replicaof(node, primary.as_deref()))
                    .await
            }
            Order::StrayStart { node, config, lasting } => {
                let lasting = lasting.map(|span| span.0);
                self.at_machine(order, node, async |room, node| {
                    room.start_stray_server(node, config, lasting).await
                })
                .await
            }
            Order::MoveFromRedis { node } => self.move_from_redis(node).await,
            Order::Interrupt { node, after, lasting, power_loss } => {
                let node = node.clone();
                let fault = if *power_loss {
                    Fault::PowerLoss { node, empty_disk: false }
                } else {
                    Fault::Crash { node }
                };
                let steps = vec![FaultStep { at: *after, lasting: Some(*lasting), fault }];
                self.faults.schedule(&FaultPlan { steps }).is_ok()
            }
            Order::SwitchOver { node } => self.switch_over(node).await,
            Order::CreateGroup { nodes } => self.create_group(nodes).await,
            Order::RecoverGroup { nodes } => self.recover_group(nodes).await,
            Order::Wait { lasting } => {
                host.world().sleep(lasting.0).await;
                true
            }
            Order::Settle => self.settle().await,
        }
    }

    /// Whether the work of any node takes simulated time.
    fn has_slow_nodes(&self) -> bool {
        let mut nodes = self.scenario.nodes.iter().map(toml::Spanned::get_ref);
        self.scenario.change_cost.is_some() || nodes.any(|node| self.scenario.cpu_speed_of(node).is_some())
    }

    /// Does the work of an order at the machine of a node, and notes the outcome in the trace.
    async fn at_machine(
        &self,
        order: &Order,
        node: &str,
        work: impl AsyncFnOnce(&MachineRoom, &str) -> Result<(), String>,
    ) -> bool {
        let Some(room) = &self.machine_room else { return false };
        let Some(node) = self.roles.resolve(node) else { return false };
        let outcome = work(room, &node).await;
        match &outcome {
            Ok(()) => self.host.world().annotate("operator", format_args!("has done `{order}`")),
            Err(cause) => self.host.world().annotate("operator", format_args!("cannot {order}: {cause}")),
        }
        outcome.is_ok()
    }

    /// The stand-in for Redis runs on the operator's machine until the node has been promoted.
    async fn move_from_redis(&self, node: &str) -> bool {
        let Operator { host, deadline, .. } = self;
        let Some(room) = &self.machine_room else { return false };
        let Some(node) = self.roles.resolve(node) else { return false };
        let address = host.world().ip_of("operator");
        let port = redis_stand_in::PORT.to_string();
        let steps = async {
            send_until_accepted(host, &node, &[&["REPLICAOF", &address, &port]], *deadline).await
                && self.await_condition(&node, Condition::Linked, *deadline).await
                && send_until_accepted(host, &node, &[&["REPLICAOF", "NO", "ONE"]], *deadline).await
        };
        redis_stand_in::serve_during(&room.host, steps).await.unwrap_or(false)
    }

    /// Asks for a planned failover until the replica leads, because a restart can cancel one that was accepted.
    async fn switch_over(&self, replica: &str) -> bool {
        let Some(replica) = self.roles.resolve(replica) else { return false };
        let began = self.host.now().mono;
        let names = self.scenario.nodes.iter().map(|node| node.get_ref().name.as_str());
        let starts: BTreeMap<&str, u32> = names.map(|node| (node, self.starts_of(node))).collect();
        let has_restarted =
            |node: &str| starts.get(node).is_some_and(|before| self.starts_of(node) > *before);
        while self.host.now().mono < self.deadline {
            if let Some(primary) = self.primary_of(&replica).await {
                let is_overdue =
                    self.host.now().mono > began + OVERDUE_AFTER && !self.scenario.elects_primaries();
                // A crash in the middle of FAILOVER can leave two replicas of each other. Neither takes writes, and
                // the manual tells the operator to promote the successor. Without a crash, that state is a fault.
                let has_crashed = has_restarted(&primary) || has_restarted(&replica);
                if is_overdue && has_crashed && self.primary_of(&primary).await.as_ref() == Some(&replica) {
                    self.invariants.excuses.borrow_mut().grant(Excuse::StalledHandover, 1);
                    self.send_once(&replica, &["REPLICAOF", "NO", "ONE"]).await;
                } else {
                    self.ask_for_switch_over(&primary, &replica).await;
                }
            }
            let patience = self.host.now().mono + RETRY_AFTER;
            while self.host.now().mono < patience {
                let info = self.replication_info(&replica).await.unwrap_or_default();
                // The steps of an upgrade go on only when the new role is on the disk.
                if NodeState::parse_info(&info).is_primary && !info.contains("decisions_unsaved") {
                    return true;
                }
                self.host.world().sleep(POLL_INTERVAL).await;
            }
        }
        false
    }

    /// How many processes a node has started.
    fn starts_of(&self, node: &str) -> u32 {
        let world = self.host.world();
        world.machine_by_name(node).map_or(0, |machine| world.start_count(machine))
    }

    /// The machine that a node follows. `None` if the node leads, or does not answer.
    async fn primary_of(&self, node: &str) -> Option<String> {
        let state = NodeState::parse_info(&self.replication_info(node).await?);
        self.host.world().machine_name_at(&state.primary)
    }

    pub(super) async fn replication_info(&self, node: &str) -> Option<String> {
        reply_text(client(&self.host, node, TIMEOUT).call(&[b"INFO", b"replication"]).await.ok()?)
    }

    /// Sends the command that the steps of an upgrade name for this set-up.
    async fn ask_for_switch_over(&self, primary: &str, replica: &str) {
        let set = self.scenario.replica_set_of(replica);
        let mut sentinels = self.scenario.sentinels.iter().map(toml::Spanned::get_ref);
        if let Some(group) = sentinels.find(|group| self.scenario.watched_primary(group) == set) {
            let sentinel = group.machine_names().next().expect("a group has a sentinel");
            self.send_once(&sentinel, &["SENTINEL", "FAILOVER", group.group(), "COORDINATED"]).await;
        } else if self.roles.is_clustered() {
            self.send_once(replica, &["CLUSTER", "FAILOVER"]).await;
        } else if self.scenario.creates_group()
            && let Some(next) = self.primary_of(primary).await.filter(|next| next != replica)
        {
            // A replica outside a group may follow any member, and only the primary can hand over to it.
            let (host, port) = self.announced_address(&next);
            self.send_once(replica, &["REPLICAOF", &host, &port]).await;
        } else if self.scenario.creates_group() && self.is_outside_group(replica, primary).await {
            let (host, port) = self.announced_address(replica);
            self.send_once(primary, &["GROUP", "END", &host, &port, "TIMEOUT", HAND_OVER_TIMEOUT_MS]).await;
        } else {
            self.send_failover(primary, replica).await;
        }
    }

    async fn send_failover(&self, primary: &str, replica: &str) {
        let (host, port) = self.announced_address(replica);
        self.send_once(primary, &["FAILOVER", "TO", &host, &port, "TIMEOUT", HAND_OVER_TIMEOUT_MS]).await;
    }

    /// The host and the port by which other servers know a node. In a group, `group-members` names them.
    pub(super) fn announced_address(&self, node: &str) -> (String, String) {
        let world = self.host.world();
        let address = world.address_of(node);
        (if self.scenario.has_group() { address.host } else { world.ip_of(node) }, address.port.to_string())
    }

    pub(super) async fn send_once(&self, node: &str, words: &[&str]) {
        // The deadline of the command is over after its first attempt.
        send_until_accepted(&self.host, node, &[words], self.host.now().mono + Nanos(1)).await;
    }

    /// Waits until the nodes agree. One that has forgotten its role gets no help.
    async fn settle(&self) -> bool {
        let mut nodes = NodeClient::for_all(&self.host, &self.scenario, TIMEOUT);
        let since = self.host.now().mono;
        while self.host.now().mono < self.deadline {
            let states = query_roles(&mut nodes).await;
            if disagreement(&self.scenario, &states).is_none()
                && have_histories_of_primaries(&states)
                && sentinel_disagreement(&self.host, &self.scenario, &states).await.is_none()
            {
                return true;
            }
            self.host.sleep_until(next_poll(since, self.host.now().mono)).await;
        }
        false
    }

    /// Each attempt goes to the machine that has the role at that time.
    async fn command(&self, node: &str, words: &[String], deadline: Mono) -> bool {
        loop {
            let node = self.roles.resolve(node).unwrap_or_else(|| node.to_owned());
            let words = self.expand_placeholders(words);
            let until = deadline.min(self.host.now().mono + RETRY_AFTER);
            let is_done = send_until_accepted(&self.host, &node, &[&words], until).await;
            if is_done || self.host.now().mono >= deadline {
                return is_done;
            }
        }
    }

    /// Sends a command to the machine that has the role now, and goes on without its reply.
    pub(super) async fn dispatch(&self, node: &str, words: &[impl AsRef<str>], purpose: Purpose) {
        let Some(node) = self.roles.resolve(node) else { return };
        self.commands.dispatch(&self.host, node, self.expand_placeholders(words), purpose).await;
    }

    /// The primary refuses FAILOVER until the replica is in sync, and gives up if the replica falls behind. So the
    /// command is repeated until the replica leads.
    async fn hand_over(&self, primary: &str, replica: &str) -> bool {
        let (Some(primary), Some(replica)) = (self.roles.resolve(primary), self.roles.resolve(replica))
        else {
            return false;
        };
        let world = self.host.world();
        let ip = world.ip_of(&replica);
        let port = world.address_of(&replica).port.to_string();
        let words = ["FAILOVER", "TO", &ip, &port, "TIMEOUT", HAND_OVER_TIMEOUT_MS];
        while self.host.now().mono < self.deadline {
            self.send_once(&primary, &words).await;
            let patience = self.host.now().mono + RETRY_AFTER;
            if self.await_condition(&replica, Condition::Primary, patience).await {
                return true;
            }
        }
        false
    }

    /// Roles are resolved before the first restart, which may change them.
    async fn restart_in_turn(&self, nodes: &[String], config: &BTreeMap<String, Setting>) -> bool {
        let machines: Vec<_> = nodes.iter().map(|node| self.roles.resolve(node)).collect();
        for machine in machines {
            let Some(machine) = machine else { return false };
            self.starter.restart(&machine, config);
            if !self.await_readiness(&machine).await {
                return false;
            }
        }
        true
    }

    /// The machine starts the installed binary when the other one has ended, also after a fault.
    async fn upgrade(&self, node: &str, binary: &str) -> bool {
        let (world, installed) = (self.host.world(), &self.starter.installed);
        let Some(name) = self.roles.resolve(node) else { return false };
        let machine = world.machine_by_name(&name).expect("the scenario has been checked");
        let server = ServerProgram::find(binary).expect("it was found before the run");
        if installed.on(&name).as_ref() != Some(&server) {
            world.annotate("operator", format_args!("installs {} on {name}", server.name));
            installed.install(&name, server);
            let start = world.start_count(machine);
            while world.start_count(machine) == start && self.host.now().mono < self.deadline {
                let mut client = client(&self.host, &name, TIMEOUT);
                // A connection that took long may have reached the next process.
                if client.call(&[b"PING"]).await.is_ok() && world.start_count(machine) == start {
                    let _ = client.call(&[b"SHUTDOWN"]).await;
                }
                self.host.sleep_until(self.host.now().mono + RETRY_AFTER).await;
            }
        }
        self.await_readiness(&name).await
    }

    async fn await_readiness(&self, machine: &str) -> bool {
        let probe = self.starter.readiness_probe(machine);
        send_until_accepted(&self.host, machine, &[&[probe]], self.deadline).await
    }

    fn slot_mover(&self) -> SlotMover<'_, H> {
        SlotMover { host: &self.host, roles: &self.roles, deadline: self.deadline }
    }

    fn expand_placeholders(&self, words: &[impl AsRef<str>]) -> Vec<String> {
        words.iter().map(|word| self.expand_placeholder(word.as_ref())).collect()
    }

    /// Replaces `{id a2}` by a node ID and `{ip a2}` by an address, as they are now, and `{bytes 100}` by a text.
    fn expand_placeholder(&self, word: &str) -> String {
        let Some((what, name)) =
            word.strip_prefix('{').and_then(|word| word.strip_suffix('}')?.split_once(' '))
        else {
            return word.to_owned();
        };
        let node = self.roles.resolve(name).unwrap_or_else(|| name.to_owned());
        let world = self.host.world();
        let found = match what {
            "id" => self.roles.id_of(&node),
            "ip" => Some(world.ip_of(&node)),
            "bytes" => name.parse().ok().filter(|length| *length <= FILLER_BYTES_MAX).map(filler),
            _ => None,
        };
        found.unwrap_or_else(|| word.to_owned())
    }

    /// Promotes the machine that has the role now. The command is repeated only if the node rejects it.
    async fn fail_over(&self, name: &str, how: FailoverMode) -> bool {
        let words: &[&str] = match how {
            FailoverMode::Agreed => &["CLUSTER", "FAILOVER"],
            FailoverMode::Force => &["CLUSTER", "FAILOVER", "FORCE"],
            FailoverMode::Takeover => &["CLUSTER", "FAILOVER", "TAKEOVER"],
        };
        while self.host.now().mono < self.deadline {
            let until = self.deadline.min(self.host.now().mono + RETRY_AFTER);
            if let Some(node) = self.roles.resolve(name)
                && send_until_accepted(&self.host, &node, &[words], until).await
            {
                return true;
            }
            self.host.sleep_until(self.host.now().mono + RETRY_AFTER).await;
        }
        false
    }

    async fn await_condition(&self, node: &str, until: Condition, deadline: Mono) -> bool {
        while self.host.now().mono < deadline {
            if let Some(node) = self.roles.resolve(node) {
                let mut client = NodeClient::new(&self.host, &node, self.roles.is_clustered(), TIMEOUT);
                let is_met = client.role().await.is_some_and(|state| match until {
                    Condition::Overruled => state.is_overruled,
                    Condition::Primary => state.is_primary,
                    Condition::Linked => !state.is_primary && state.link_up,
                    Condition::Syncing => state.syncing,
                    Condition::ClusterOk => state.view.is_some_and(|view| view.ok),
                    Condition::ClusterDown => state.view.is_some_and(|view| !view.ok),
                });
                if is_met {
                    return true;
                }
            }
            self.host.sleep_until(self.host.now().mono + POLL_INTERVAL).await;
        }
        false
    }
}

/// A text of this length, which a server cannot compress to almost nothing.
fn filler(length: usize) -> String {
    let mut rng = seeded_rng(length as u64, "filler", 0);
    (0..length).map(|_| char::from(b'a' + below(&mut rng, 26) as u8)).collect()
}

/// Whether each node has the replication ID of a primary. After its primary has lost power and returned, a replica still
/// reports its dead link as up for a while, but has the ID of the former process.
fn have_histories_of_primaries(states: &[(String, NodeState)]) -> bool {
    let is_led = |replid: &str| states.iter().any(|(_, state)| state.is_primary && state.replid == replid);
    states.iter().all(|(_, state)| is_led(&state.replid))
}
