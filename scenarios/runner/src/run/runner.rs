//! Runs a scenario in any testbed, in phases: the set-up gets steady; clients work during faults and orders; all
//! faults end and the nodes must agree again; the clients and programs stop; the final state is read.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

use futures_util::future::LocalBoxFuture;
use rand_chacha::rand_core::Rng;
use squall_analysis::observed_run::CompletedOrder;
use squall_clock::{Mono, Nanos};
use squall_resp::Value;
use squall_scenario_format::file::{ClusterFormation, NodeSpec, Order, Route, Scenario};
use squall_scenario_format::programs::PROGRAM;
use squall_scenario_format::sentinel_group::SentinelGroup;
use squall_scenario_format::system::SystemSpec;
use squall_sim::random::seeded_rng;
use squall_sim::{
    FaultInjector, FaultPlan, History, LinkChange, MachineId, Process, Program, SimHost, Testbed,
    TestbedHost, World,
};

use crate::backups::Backups;
use crate::guests::Guests;
use crate::measures::checked_run::LINKS_RECOVER_WITHIN;
use crate::nodes::binary::ServerProgram;
use crate::nodes::convergence::{disagreement, failing_shard, have_survivors_written, nodes_to_agree};
use crate::nodes::final_state::FinalState;
use crate::nodes::node_client::{
    NodeClient, POLL_INTERVAL, READ_TIMEOUT, TIMEOUT, next_poll, query_roles, query_states,
};
use crate::nodes::node_state::{NodeState, reply_text};
use crate::nodes::offset_log::OffsetLog;
use crate::nodes::recovery_watch::{AgreedSince, watch_recovery};
use crate::nodes::sampler::{Samples, StateSample};
use crate::nodes::sites::{apply_site_links, have_all_sites_written};
use crate::programs::sentinel::Sentinel;
use crate::run::aims::{self, start_aims};
use crate::run::bootstrap::{form_by_commands, install_files};
use crate::run::cancellation::Cancellation;
use crate::run::command_log::CommandLog;
use crate::run::command_trigger::await_command;
use crate::run::group_outcome::await_group;
use crate::run::machine_room::MachineRoom;
use crate::run::operator::{Operator, resent_settings, run_on_machine, run_orders};
use crate::run::processes::{ClientPool, NodeStarter, ReachedProbes, server_program, start_clients};
use crate::run::program::{Guest, await_services};
use crate::run::remedies::{Conflict, apply_remedy, read_conflicts};
use crate::run::run_record::{AimRecord, RunRecord};
use crate::run::sentinel_process::{sentinel_disagreement, sentinel_program};
use crate::run::start_order::start_in_order;
use crate::run::survival::await_replies;
use crate::run::trace_clock::BEGINNING;

/// The nodes must be in sync within this time after their start.
const SYNC_TIMEOUT: Nanos = Nanos::from_secs(60);
/// Replicas must catch up within this time after the clients have stopped. A site waits a minute for a replica that has
/// left its address, and keeps its log so long.
const CATCH_UP_TIMEOUT: Nanos = Nanos::from_secs(90);
const FIRST_COMMAND_POLL_INTERVAL: Nanos = Nanos::from_millis(2);
/// The plan of a cluster that runs itself has to stay empty for this time, because it is also empty between two changes.
const SETTLED_FOR: Nanos = Nanos::from_secs(3);
/// Clients go on for this time after the recovery, so that a subscriber at `proxy-port` that has fallen silent misses messages.
const LISTENING: Nanos = Nanos::from_millis(1_500);
/// A plain primary that has started without files serves its `proxy-port` within this time.
const PROXY_START: Nanos = Nanos::from_secs(1);
/// The default of `jitter` in `[faults]`.
const JITTER: Nanos = Nanos::from_secs(1);
/// Clients must finish their last operation within this time.
const CLIENTS_FINISH_TIMEOUT: Nanos = Nanos::from_secs(300);

/// A scenario whose machines exist and whose nodes are running.
pub struct Runner<W: Testbed> {
    world: W,
    scenario: Rc<Scenario>,
    nodes: Vec<MachineId>,
    starter: NodeStarter<W>,
    operator: MachineId,
    /// Asks nodes for their state, while the operator executes orders.
    observer: MachineId,
    samples: Samples,
    history: History,
    clients: ClientPool,
    faults: FaultInjector<W>,
    /// The faults that are never healed.
    permanent_faults: FaultInjector<W>,
    reached: ReachedProbes,
    pub orders: Rc<RefCell<Vec<CompletedOrder>>>,
    commands: CommandLog,
    aims: Rc<RefCell<AimRecord>>,
    /// Whether to find out when the nodes agree again, for the measure.
    pub(crate) times_recovery: bool,
    /// Ends the run early on request. A world has only one watcher, so that of the recovery also polls this.
    pub(crate) cancellation: Cancellation,
    /// A run without faults goes on for as long as the run that is compared with it.
    pub(crate) lasts_at_least: Option<Nanos>,
    /// Programs of the user's beside the clients.
    pub guests: Vec<Rc<dyn Guest>>,
    /// The real programs and servers of a simulated world.
    traced: Option<Guests>,
    /// The real servers with which the run begins.
    pub real_servers: Vec<ServerProgram>,
    /// The jobs of `[[backup]]`, in a simulated world.
    pub(crate) backups: Option<Rc<Backups>>,
    /// Why the nodes did not agree at the last check.
    disagreement: Rc<RefCell<Option<String>>>,
}

impl Runner<World> {
    /// Prepares a scenario in a simulated world, with the production server on its nodes.
    pub fn simulated(world: World, scenario: &Scenario, samples: &Samples) -> Runner<World> {
        Runner::with_guests(world, scenario, samples, None)
    }

    /// The same with real programs, and real servers on some nodes.
    pub fn with_guests(
        world: World,
        scenario: &Scenario,
        samples: &Samples,
        traced: Option<Guests>,
    ) -> Runner<World> {
        set_access(&world, scenario);
        let reached = ReachedProbes::default();
        let tls = |traced: &Option<Guests>| traced.as_ref().map(Guests::tls).unwrap_or_default();
        let theirs = (world.clone(), scenario.clone(), samples.clone(), reached.clone(), traced.clone());
        let program = move |spec: &NodeSpec| {
            let (world, scenario, samples, reached, traced) = &theirs;
            traced.as_ref().and_then(|traced| traced.node_program(spec, samples)).unwrap_or_else(|| {
                install_files(world, scenario, spec, &samples.roles);
                server_program(scenario, spec, samples, reached, tls(traced))
            })
        };
        let mut runner = Runner::prepare(world, scenario, samples, &reached, program);
        runner.starter.installed = traced.as_ref().map(Guests::installed).unwrap_or_default();
        runner.real_servers = runner.starter.installed.all();
        runner.start_sentinels(|group, name| {
            let real = traced.as_ref().and_then(|traced| traced.sentinel_program(group, name, samples));
            real.unwrap_or_else(|| sentinel_program(scenario, group, name, tls(&traced)))
        });
        let sentinel = || Sentinel::of(&runner.world, scenario, &runner.orders, &samples.roles);
        let guests = traced.iter().flat_map(|traced| traced.programs(samples, sentinel())).collect();
        scenario.date_micros().into_iter().for_each(|date| runner.world.set_date(date));
        Runner { guests, traced, ..runner }
    }
}

impl<W: Testbed> Runner<W> {
    /// `program` returns the program of a node's machine, which stores its observations in `samples`.
    pub fn prepare(
        world: W,
        scenario: &Scenario,
        samples: &Samples,
        reached: &ReachedProbes,
        program: impl Fn(&NodeSpec) -> Program<W::Host> + 'static,
    ) -> Runner<W> {
        samples.roles.set_topology(scenario);
        let starter = NodeStarter::new(&world, scenario, program);
        let nodes = starter.start_all();
        for group in &scenario.sentinels {
            group.get_ref().machine_names().for_each(|name| {
                world.add_machine(&name);
            });
        }
        for group in &scenario.clients {
            for name in group.get_ref().machine_names() {
                world.add_machine(&name);
            }
        }
        let (operator, observer) = (world.add_machine("operator"), world.add_machine("observer"));
        if !scenario.aims.is_empty() {
            world.add_machine(aims::MACHINE);
        }
        // The machines of the user's programs.
        let programs = scenario.names_program().then(|| PROGRAM.to_owned()).into_iter();
        let programs = programs.chain(scenario.program_machines().map(|(name, _)| name));
        for name in programs.chain(scenario.zones.iter().flat_map(|zone| zone.get_ref().machines.clone())) {
            if world.machine_by_name(&name).is_none() {
                world.add_machine(&name);
            }
        }
        apply_site_links(scenario, &world);
        apply_system_bandwidth(&world, scenario, &nodes);
        apply_zone_links(&world, scenario);
        Runner {
            operator,
            observer,
            faults: FaultInjector::new(&world).with_roles(samples.roles.resolver()),
            permanent_faults: FaultInjector::new(&world).with_roles(samples.roles.resolver()),
            scenario: Rc::new(scenario.clone()),
            starter,
            history: History::default(),
            clients: ClientPool::default(),
            orders: Rc::default(),
            commands: CommandLog::default(),
            aims: Rc::default(),
            times_recovery: true,
            cancellation: Cancellation::default(),
            lasts_at_least: None,
            guests: Vec::new(),
            traced: None,
            real_servers: Vec::new(),
            backups: None,
            disagreement: Rc::default(),
            world,
            nodes,
            samples: samples.clone(),
            reached: reached.clone(),
        }
    }

    /// Starts the sentinels, whose program `program` returns. Their machines exist.
    pub fn start_sentinels(&self, program: impl Fn(&SentinelGroup, &str) -> Program<W::Host>) {
        for group in self.scenario.sentinels.iter().map(toml::Spanned::get_ref) {
            for name in group.machine_names() {
                let machine = self.world.machine_by_name(&name).expect("the machines have been added");
                self.world.start(machine, program(group, &name));
            }
        }
    }

    pub async fn run(self) -> RunRecord {
        let mut phases = RunRecord::default();
        phases.abort_reason =
            self.run_until_halted(&mut phases).await.err().map(|reason| self.samples.exits.explain(reason));
        let completed_orders = self.orders.borrow().clone();
        let later = self.scenario.operator.iter().skip(completed_orders.len());
        let proxied = self.scenario.clients.iter().filter(|group| group.get_ref().work.proxy);
        let mut record = RunRecord {
            proxy_clients: proxied.flat_map(|group| group.get_ref().machine_names()).collect(),
            unfinished_orders: later.map(|step| step.get_ref().to_string()).collect(),
            completed_orders,
            commands: self.commands.all(),
            forbidden_replies: self.commands.forbidden_replies(),
            history: match self.clients.is_idle() {
                true => self.history.take_operations(),
                false => self.history.operations(),
            },
            dispatches: self.history.dispatches(),
            failed_attempts: self.history.failed_attempts(),
            health: self.samples.health.take(),
            is_in_real_time: !(&self.world as &dyn Any).is::<World>(),
            transactions: self.history.transactions(),
            lock_holds: self.history.lock_holds(),
            received_messages: self.history.received_messages(),
            subscriptions: self.history.subscriptions(),
            samples: self.samples.take_states(),
            parts: self.samples.shards.take(),
            busy: self.samples.busy.take(),
            offsets: self.samples.offsets.as_ref().map(OffsetLog::take),
            datasets: self.samples.datasets.take(),
            digests: self.samples.digests(),
            memory: self.samples.memory(),
            injected_faults: [self.faults.injected(), self.permanent_faults.injected()].concat(),
            evicted_keys: self.samples.invariants.evicted_keys.take(),
            backpressure: self.samples.invariants.backpressure.take(),
            script_slices: self.samples.invariants.script_slices.take(),
            aims: self.aims.take(),
            attempts: self.samples.invariants.rounds.take().attempts,
            votes: self.world.votes(),
            elects_primaries: self.scenario.elects_primaries(),
            ..phases
        };
        if self.scenario.forms_by_itself() {
            // Of each machine the first id counts.
            let ids = record
                .samples
                .iter()
                .rev()
                .filter_map(|sample| Some((&sample.node, sample.state.view.as_ref()?)));
            let first: BTreeMap<_, _> = ids.collect();
            record.initial_members = first.into_values().map(|view| view.myself.clone()).collect();
        }
        record.injected_faults.sort_by_key(|fault| fault.from);
        self.stop_guests();
        record.programs = self.started_guests().map(|guest| guest.result()).collect();
        record.guests = self.traced.as_ref().map(Guests::record).unwrap_or_default();
        record.keep_digests_apart();
        record.excuses.join(&self.samples.invariants.excuses.borrow());
        // A node reports its probes when its process ends.
        self.nodes.iter().for_each(|node| self.world.crash(*node));
        self.world.sleep(Nanos::from_micros(1)).await;
        record.probes = self.reached.probes();
        let restarts = |id: &MachineId| u64::from(self.world.start_count(*id)).saturating_sub(1);
        record.restarts = self.nodes.iter().map(restarts).sum();
        record
    }

    async fn run_until_halted(&self, record: &mut RunRecord) -> Result<(), String> {
        let Some(traced) = &self.traced else { return self.boxed_phases(record).await };
        let ended = {
            let mut phases = self.boxed_phases(record);
            let mut halted = pin!(traced.halted());
            poll_fn(|context| match halted.as_mut().poll(context) {
                Poll::Ready(()) => Poll::Ready(None),
                Poll::Pending => phases.as_mut().poll(context).map(Some),
            })
            .await
        };
        ended.unwrap_or_else(|| {
            (record.phase_end, record.stopped) = (self.world.now(), self.world.now());
            Ok(())
        })
    }

    /// Hides the type of this large future. The compiler would otherwise copy its code to each module that polls it.
    fn boxed_phases<'a>(&'a self, record: &'a mut RunRecord) -> LocalBoxFuture<'a, Result<(), String>> {
        Box::pin(self.run_phases(record))
    }

    /// Runs all phases and records what each one returns. An error ends the run.
    async fn run_phases(&self, record: &mut RunRecord) -> Result<(), String> {
        let started = self.world.now();
        self.form_cluster().await?;
        let timeout = SYNC_TIMEOUT + self.scenario.first_sync_time().0;
        let agreement = self.await_agreement(self.scenario_at_start(), timeout, None);
        // A cluster that forms by itself does so during the faults.
        if !self.scenario.forms_by_itself() && agreement.await.is_none() {
            let reason = self.disagreement.borrow_mut().take().unwrap_or_default();
            return Err(format!("the nodes were not in sync after {} s: {reason}", timeout.as_secs()));
        }
        if self.scenario.has_proxy_clients() && self.scenario.cluster.is_none() && !self.scenario.has_group()
        {
            self.world.sleep_until(started + PROXY_START).await;
        }
        self.start_guests().await.inspect_err(|_| record.stopped = self.world.now())?;
        record.begin = self.world.now();
        let views = self.samples.roles.views();
        // Nodes that are not expected to agree at the start belong to no cluster, or to another one.
        let wanted = nodes_to_agree(&self.scenario_at_start());
        let views =
            views.into_iter().filter(|(node, _)| !self.scenario.is_managed() || wanted.contains(node));
        record.initial_members = views.map(|(_, view)| view.myself.clone()).collect();
        let agreed = self.times_recovery.then(|| self.watch_recovery());
        self.backups
            .iter()
            .for_each(|backups| backups.start(record.begin, &self.samples.invariants, &self.aims));
        record.phase_end = self.inject_faults().await;
        if let Some(length) = self.lasts_at_least {
            self.world.sleep_until(record.begin + length).await;
        }
        if self.scenario.recovery.only_alive {
            return self.await_survivors(record).await;
        }
        let at_end = self.scenario_at_end(record).await?;
        record.recovered = self.await_recovery(&at_end, record.phase_end).await;
        if record.recovered.is_none() && self.scenario.has_conditional_recovery() {
            self.end_refusals(record).await;
        }
        record.stopped = self.world.now();
        if record.recovered.is_none() {
            return Err(self.explain_failed_recovery().await);
        }
        self.await_guests().await;
        await_services(&self.world, &self.scenario, &self.guests, self.first_trouble()).await;
        let drain_time = self.scenario.clients.iter().find_map(|group| group.get_ref().work.drain_time());
        if drain_time.is_some() {
            self.world.sleep(LINKS_RECOVER_WITHIN + LISTENING).await;
        }
        self.await_replies_to_orders().await;
        record.told_to_stop = self.world.now();
        record.stopped = self.stop_clients().await?;
        if let Some(time) = drain_time {
            self.world.sleep(time).await;
        }
        // While a service keeps writing, some write is always on its way, and healthy nodes would never seem to converge.
        self.stop_guests();
        let FinalState { datasets, data, lists, events, differences, views, stray_keys, excuses } =
            self.await_final_state(at_end).await?;
        record.final_events = events;
        record.final_lists = lists;
        record.replica_differences = differences;
        record.excuses.join(&excuses);
        // A replica that cannot keep up catches up only when the clients have stopped.
        record.agreed = agreed.map(|agreed| agreed.get().unwrap_or(self.world.now()));
        (record.final_datasets, record.final_data) = (datasets, Some(data));
        (record.final_views, record.stray_keys) = (views, stray_keys);
        if let Some(backups) = &self.backups {
            record.backups = backups.check(&self.history).await;
            record.excuses.join(&record.backups.excuses);
        }
        Ok(())
    }

    async fn await_replies_to_orders(&self) {
        while self.commands.awaits_replies(self.world.now()) {
            self.world.sleep(POLL_INTERVAL).await;
        }
    }

    /// Ends a run with `only_alive`, which has no final state to read.
    async fn await_survivors(&self, record: &mut RunRecord) -> Result<(), String> {
        self.await_replies_to_orders().await;
        let mut servers = self.scenario.server_names();
        servers.retain(|name| !self.scenario.recovery.without.contains(name));
        let deadline = self.world.now() + self.scenario.recovery.within.0;
        let ask = move |host| await_replies(host, servers.clone(), deadline);
        let answered = run_on_machine(&self.world, self.observer, ask).await;
        record.told_to_stop = self.world.now();
        record.stopped = self.world.now();
        answered?;
        record.stopped = self.stop_clients().await?;
        Ok(())
    }

    /// Nodes that a permanent fault will take away have to agree at the start.
    fn scenario_at_start(&self) -> Rc<Scenario> {
        let mut scenario = Rc::clone(&self.scenario);
        if scenario.fault_phase.permanent {
            Rc::make_mut(&mut scenario).recovery.without.clear();
        }
        // A replica that has to be in sync at the start needs its primary, whatever becomes of that later.
        let nodes = self.scenario.nodes.iter().map(toml::Spanned::get_ref);
        for replica in nodes.filter(|node| !self.scenario.recovery.without.contains(&node.name)) {
            if let Some(primary) =
                replica.replica_of.as_ref().filter(|it| scenario.recovery.without.contains(it))
            {
                Rc::make_mut(&mut scenario).recovery.without.retain(|name| name != primary);
            }
        }
        scenario
    }

    /// With `as_group`, the servers that the operator's commands have left outside need not agree at the end.
    async fn scenario_at_end(&self, record: &mut RunRecord) -> Result<Rc<Scenario>, String> {
        let mut scenario = Rc::clone(&self.scenario);
        if scenario.recovery.as_group {
            let (judged, commands) = (Rc::clone(&scenario), self.commands.clone());
            let look = move |host| await_group(host, Rc::clone(&judged), commands.clone());
            let outcome = run_on_machine(&self.world, self.observer, look).await;
            record.stopped = self.world.now();
            let outcome = outcome?;
            record.overruled = outcome.overruled;
            Rc::make_mut(&mut scenario).recovery.without.extend(outcome.outside);
        }
        Ok(scenario)
    }

    /// Forms the cluster by commands, if the scenario asks for it.
    async fn form_cluster(&self) -> Result<(), String> {
        let Some(spec) = self.scenario.cluster.filter(|spec| spec.formed == ClusterFormation::ByCommands)
        else {
            return Ok(());
        };
        let deadline = self.world.now() + SYNC_TIMEOUT;
        let has_slot_ranges = !self.real_servers.iter().any(ServerProgram::is_before_redis_7);
        let form = move |host: W::Host| async move {
            form_by_commands(&host, spec, has_slot_ranges, deadline).await
        };
        match run_on_machine(&self.world, self.operator, form).await {
            true => Ok(()),
            false => Err(format!("the nodes did not form a cluster within {} s", SYNC_TIMEOUT.as_secs())),
        }
    }

    /// Starts the user's programs, and waits for the first command of each. A program may take long to start, and would
    /// miss the faults.
    async fn start_guests(&self) -> Result<(), String> {
        self.samples.datasets.expect_faults(None, &self.scenario.fault_plan());
        start_in_order(&self.world, &self.scenario, &self.guests).await?;
        let deadline = if self.scenario.fault_phase.from_start { Mono(0) } else { self.deadline_of_guests() };
        // A service may never speak to a node, so services are awaited only if no other program runs.
        let has_foreground = self.foreground().any(|guest| !guest.has_ended());
        let awaited = || self.guests.iter().filter(|guest| !(has_foreground && guest.is_background()));
        let are_at_work = || awaited().all(|guest| guest.has_sent() || guest.has_ended());
        if let Some(number) = self.scenario.fault_phase.at_command.filter(|_| self.traced.is_some()) {
            await_command(&self.world, &self.guests, number, are_at_work, deadline).await;
            return Ok(());
        }
        while !are_at_work() && self.world.now() < deadline {
            self.world.sleep(FIRST_COMMAND_POLL_INTERVAL).await;
        }
        // Otherwise every seed would hit the programs at the same point of their work.
        if self.traced.is_some() && !self.guests.is_empty() {
            let most = self.scenario.fault_phase.jitter.map_or(JITTER, |jitter| jitter.0);
            let drawn = seeded_rng(self.world.seed(), "jitter of the faults", 0).next_u64();
            self.world.sleep(Nanos(drawn % most.0.max(1))).await;
        }
        Ok(())
    }

    /// When the first fault began, or the first order was carried out.
    fn first_trouble(&self) -> Option<Mono> {
        let faults = [self.faults.injected(), self.permanent_faults.injected()].concat();
        let first_order = self.orders.borrow().first().map(|order| order.at);
        faults.iter().map(|fault| fault.from).chain(first_order).min()
    }

    fn started_guests(&self) -> impl Iterator<Item = &Rc<dyn Guest>> {
        self.guests.iter().filter(|guest| guest.has_started())
    }

    fn stop_guests(&self) {
        self.started_guests().for_each(|guest| guest.stop());
    }

    fn foreground(&self) -> impl Iterator<Item = &Rc<dyn Guest>> {
        self.guests.iter().filter(|guest| !guest.is_background())
    }

    fn deadline_of_guests(&self) -> Mono {
        let patience = self.guests.first().and_then(|guest| guest.patience());
        patience.map_or(Mono(u64::MAX), |patience| self.world.now() + patience)
    }

    fn watch_recovery(&self) -> AgreedSince {
        let cancellation = self.cancellation.clone();
        watch_recovery(&self.world, &self.scenario, &self.samples.roles, &self.faults, move || {
            cancellation.look()
        })
    }

    /// Lets clients, faults and orders happen. Returns when that time was over and all faults had ended.
    async fn inject_faults(&self) -> Mono {
        let scenario = &self.scenario;
        let begin = self.world.now();
        self.world.annotate("*", format_args!("{BEGINNING}"));
        start_clients(&self.world, scenario, &self.history, &self.clients);
        let plan = scenario.fault_plan();
        self.samples.datasets.expect_faults(Some(begin), &plan);
        let steps = plan.steps.into_iter();
        let (permanent, passing) =
            steps.partition(|step| scenario.fault_phase.permanent && step.lasting.is_none());
        for (injector, steps) in [(&self.faults, passing), (&self.permanent_faults, permanent)] {
            injector.schedule(&FaultPlan { steps }).expect("the scenario has been validated");
        }
        let end = begin + scenario.fault_phase.duration.0;
        start_aims(&self.world, scenario, &self.samples, &self.faults, begin..end, &self.aims);
        self.start_operator(begin, end + scenario.recovery.within.0);
        self.await_end_of_faults(end).await;
        self.await_long_orders(end + scenario.recovery.within.0).await;
        self.faults.heal_all();
        self.world.annotate("*", format_args!("chaos ends"));
        self.world.now()
    }

    /// Without clients of the scenario's own, nobody is left to notice a fault once the user's programs have ended. That
    /// saves time only with real processes.
    async fn await_end_of_faults(&self, end: Mono) {
        if self.traced.is_some() || self.foreground().next().is_none() {
            return self.world.sleep_until(end).await;
        }
        while self.world.now() < end && !(self.have_guests_ended() && self.scenario.clients.is_empty()) {
            self.world.sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits for the last order that restarts nodes or changes their roles, as any pipeline may. Between two steps of such
    /// work the nodes agree for a moment, which must not count as their recovery.
    async fn await_long_orders(&self, deadline: Mono) {
        let mut orders = self.scenario.operator.iter().map(|step| &step.get_ref().order);
        let takes_time = |order: &Order| {
            matches!(order, Order::RollingRestart { .. } | Order::Upgrade { .. } | Order::HandOver { .. })
                || matches!(order, Order::Pipeline { .. })
                || order.is_procedure_step()
        };
        let Some(last) = orders.rposition(takes_time) else { return };
        while self.orders.borrow().len() <= last && self.world.now() < deadline {
            self.world.sleep(POLL_INTERVAL).await;
        }
    }

    /// Polls every program, also after one that still runs, so that the end of each is noted when it happens.
    fn have_guests_ended(&self) -> bool {
        self.guests.iter().filter(|guest| !guest.has_ended() && !guest.is_background()).count() == 0
    }

    async fn await_guests(&self) {
        let deadline = self.deadline_of_guests();
        let is_busy = || !self.have_guests_ended() || self.guests.iter().any(|guest| guest.is_recovering());
        while is_busy() && self.world.now() < deadline {
            self.world.sleep(POLL_INTERVAL).await;
        }
    }

    fn start_operator(&self, begin: Mono, deadline: Mono) {
        let orders: Vec<_> = self.scenario.operator.iter().map(|step| step.get_ref().clone()).collect();
        let faults = self.faults.clone();
        let starter = self.starter.clone();
        let samples = self.samples.clone();
        let scenario = Rc::clone(&self.scenario);
        let completed = Rc::clone(&self.orders);
        let commands = self.commands.clone();
        let guests = self.traced.clone();
        let program = move |host: W::Host| {
            let simulated = (&host as &dyn Any).downcast_ref::<SimHost>();
            let machine_room = simulated.map(|host| MachineRoom {
                host: host.clone(),
                scenario: Rc::clone(&scenario),
                node_hosts: Rc::clone(&samples.hosts),
                guests: guests.clone(),
                last_backups: RefCell::default(),
                copied_directories: RefCell::default(),
                deadline,
            });
            let operator = Operator {
                host,
                scenario: Rc::clone(&scenario),
                faults: faults.clone(),
                starter: starter.clone(),
                roles: samples.roles.clone(),
                invariants: Rc::clone(&samples.invariants),
                commands: commands.clone(),
                machine_room,
                deadline,
            };
            Box::pin(run_orders(operator, orders.clone(), begin, Rc::clone(&completed))) as Process
        };
        self.world.start(self.operator, Rc::new(program));
    }

    /// Waits until all nodes agree and a write that began after `healed` has been acknowledged.
    async fn await_recovery(&self, scenario: &Rc<Scenario>, healed: Mono) -> Option<Mono> {
        // Clients with `until` may all have left, and then no write can show the recovery.
        let duration = self.scenario.fault_phase.duration;
        let mut works = self.scenario.clients.iter().map(|group| &group.get_ref().work);
        let has_writers =
            works.any(|work| work.reads < 1.0 && work.until.is_none_or(|until| until > duration));
        let history = has_writers.then(|| self.history.clone());
        let deadline = self.world.now() + self.scenario.recovery.within.0;
        'agreement: loop {
            let (within, served) =
                (deadline.since(self.world.now()), history.clone().map(|history| (history, healed)));
            let agreed = self.await_agreement(Rc::clone(scenario), within, served).await?;
            while self.scenario.is_managed() && self.world.now() < agreed + SETTLED_FOR {
                self.world.sleep(self.scenario.observe.every.0).await;
                if disagreement(&self.scenario, &self.samples.roles.states()).is_some() {
                    continue 'agreement;
                }
            }
            return Some(agreed);
        }
    }

    /// Sends the command that each reported conflict names, one at a time, and gives the nodes their time to recover after
    /// each. A conflict that only arises from a remedy gets none, since one command has to be enough.
    async fn end_refusals(&self, record: &mut RunRecord) {
        let first = self.conflicts().await;
        let mut standing = first.clone();
        for conflict in &first {
            // An earlier remedy may have ended this conflict too.
            let Some(conflict) = standing.iter().find(|other| other.is_same_as(conflict)).cloned() else {
                continue;
            };
            if let Some(flaw) = conflict.flaw_in_reports(&standing, &nodes_to_agree(&self.scenario)) {
                record.broken_refusal = Some(flaw);
                return;
            }
            let history = self.history.clone();
            let remedied = conflict.clone();
            let remedy = move |host| apply_remedy(host, remedied.clone(), history.clone());
            record.remedies.push(run_on_machine(&self.world, self.observer, remedy).await);
            record.recovered = self.await_recovery(&self.scenario, self.world.now()).await;
            if record.recovered.is_some() {
                return;
            }
            standing = self.conflicts().await;
            if standing.iter().any(|other| other.is_same_as(&conflict)) {
                record.broken_refusal =
                    Some(format!("{conflict} has not ended with the command that it names"));
                return;
            }
        }
    }

    async fn conflicts(&self) -> Vec<Conflict> {
        let nodes = nodes_to_agree(&self.scenario);
        let sentinels = self.scenario.sentinel_names();
        let read = move |host| read_conflicts(host, nodes.clone(), sentinels.clone());
        run_on_machine(&self.world, self.observer, read).await
    }

    async fn explain_failed_recovery(&self) -> String {
        if self.scenario.cluster.is_some() {
            self.trace_node_tables().await;
        }
        let reason = self.disagreement.borrow_mut().take();
        let full_node = if reason.is_some() { self.node_at_maxclients().await } else { None };
        let reason = reason.unwrap_or_else(|| {
            let place = if self.scenario.sites.is_empty() { "" } else { " at one of the sites" };
            format!("no write was acknowledged{place}")
        });
        let seconds = self.scenario.recovery.within.0.as_secs();
        let hint = full_node
            .map(|node| format!("; {node} has reached `maxclients`, which locks the observer out too"));
        format!("the nodes did not agree again within {seconds} s: {reason}{}", hint.unwrap_or_default())
    }

    /// The first node that refuses a new connection because it has too many.
    async fn node_at_maxclients(&self) -> Option<String> {
        let scenario = Rc::clone(&self.scenario);
        run_on_machine(&self.world, self.observer, move |host| {
            let nodes = clients_of_observer(&host, &scenario);
            async move {
                for NodeClient { node, mut client, .. } in nodes {
                    let answer = match client.call(&[b"PING"]).await {
                        Ok(Value::Error(message)) => message,
                        Ok(_) => continue,
                        Err(error) => error.to_string(),
                    };
                    if answer.contains("max number of clients") {
                        return Some(node);
                    }
                }
                None
            }
        })
        .await
    }

    /// Writes each node's CLUSTER NODES to the trace, to explain why the cluster did not recover.
    async fn trace_node_tables(&self) {
        let scenario = Rc::clone(&self.scenario);
        run_on_machine(&self.world, self.observer, move |host| {
            let mut nodes = NodeClient::for_all(&host, &scenario, TIMEOUT);
            async move {
                for NodeClient { node, client, .. } in &mut nodes {
                    let table = client.call(&[b"CLUSTER", b"NODES"]).await.ok().and_then(reply_text);
                    let table = table.unwrap_or_else(|| "nothing that it would tell".to_owned());
                    table.lines().for_each(|line| host.world().trace(node, format_args!("knows {line}")));
                }
            }
        })
        .await;
    }

    /// Waits until all nodes agree and, if `served` is given, until a write that began after its time has been
    /// acknowledged.
    async fn await_agreement(
        &self,
        scenario: Rc<Scenario>,
        within: Nanos,
        served: Option<(History, Mono)>,
    ) -> Option<Mono> {
        let deadline = self.world.now() + within;
        let (samples, found) = (self.samples.clone(), Rc::clone(&self.disagreement));
        run_on_machine(&self.world, self.observer, move |host| {
            let (scenario, writes, samples) = (Rc::clone(&scenario), served.clone(), samples.clone());
            let found = Rc::clone(&found);
            async move {
                let mut nodes = clients_of_observer(&host, &scenario);
                let since = host.world().now();
                loop {
                    let served = writes.as_ref().is_none_or(|(history, since)| {
                        history.has_write_since(*since)
                            && have_all_sites_written(&scenario, history, *since)
                            && have_survivors_written(&scenario, history, *since)
                    });
                    // The directly sampled states avoid useless requests, but only the nodes' replies count.
                    let seen = samples.roles.states();
                    let mut reason = disagreement(&scenario, &seen).filter(|_| !seen.is_empty());
                    if let Some((history, healed)) = writes.as_ref().filter(|_| reason.is_none()) {
                        reason = failing_shard(&scenario, &seen, history, (*healed, host.world().now()));
                    }
                    if reason.is_none() && served {
                        let states = query_roles(&mut nodes).await;
                        reason = disagreement(&scenario, &states);
                        // Shards may have started meanwhile, and their port does not tell the state of their cluster.
                        if seen.is_empty() && scenario.has_shards() && !samples.roles.states().is_empty() {
                            reason = disagreement(&scenario, &samples.roles.states());
                        }
                        if reason.is_none() {
                            reason = sentinel_disagreement(&host, &scenario, &states).await;
                        }
                    }
                    let agreed = reason.is_none();
                    *found.borrow_mut() = reason;
                    if agreed && served {
                        // Counters of later events start from these samples.
                        let asked = host.world().now();
                        let states = query_states(&mut nodes).await;
                        states
                            .into_iter()
                            .for_each(|(node, state)| samples.add(sample_of(&host, asked, node, state)));
                        return Some(host.world().now());
                    }
                    let now = host.world().now();
                    if now >= deadline {
                        return None;
                    }
                    host.world().sleep_until(next_poll(since, now).min(deadline)).await;
                }
            }
        })
        .await
    }

    /// Returns when the last client has finished.
    async fn stop_clients(&self) -> Result<Mono, String> {
        self.clients.stop();
        let deadline = self.world.now() + CLIENTS_FINISH_TIMEOUT;
        while !self.clients.is_idle() {
            if self.world.now() > deadline {
                return Err("a client never finished its last operation".to_owned());
            }
            self.world.sleep(POLL_INTERVAL).await;
        }
        let stopped = self.world.now();
        self.world.annotate("*", format_args!("clients have stopped"));
        Ok(stopped)
    }

    /// Waits until the replicas have caught up, and reads the final state.
    async fn await_final_state(&self, scenario: Rc<Scenario>) -> Result<FinalState, String> {
        let history = self.history.clone();
        let deadline = self.world.now() + CATCH_UP_TIMEOUT;
        // Squall's own digest covers all data. That of another server does not, and an upgrade may bring one in.
        let compares_keys = self.real_servers.iter().any(|server| !server.is_squall)
            || self.scenario.upgrades().next().is_some();
        let orders = Rc::clone(&self.orders);
        let found = run_on_machine(&self.world, self.observer, move |host| {
            let (scenario, history) = (Rc::clone(&scenario), history.clone());
            let orders = Rc::clone(&orders);
            async move {
                let since = host.world().now();
                loop {
                    // On a slow link, a PING may always be on its way. The offsets may differ only after half of the time
                    // has brought no exact match.
                    let is_overdue = host.world().now() + Nanos(CATCH_UP_TIMEOUT.0 / 2) >= deadline;
                    let resent = resent_settings(&scenario, &orders.borrow());
                    match FinalState::read(&host, &scenario, &history, is_overdue, compares_keys, &resent)
                        .await
                    {
                        Ok(state) => return Ok(state),
                        Err(reason) if host.world().now() >= deadline => return Err(reason),
                        // Each look at a real server is expensive, so they become rarer.
                        Err(_) if compares_keys => {
                            let waited = host.world().now().since(since);
                            host.world().sleep(POLL_INTERVAL.max(Nanos(waited.0 / 8))).await;
                        }
                        Err(_) => host.world().sleep(POLL_INTERVAL).await,
                    }
                }
            }
        })
        .await;
        let seconds = CATCH_UP_TIMEOUT.as_secs();
        found.map_err(|reason| format!("the nodes had not converged after {seconds} s: {reason}"))
    }
}

/// Under permanent faults, nodes may be slow to answer, and those that need not agree may never do so.
fn clients_of_observer<H: TestbedHost>(host: &H, scenario: &Scenario) -> Vec<NodeClient<H>> {
    if !scenario.fault_phase.permanent {
        return NodeClient::for_all(host, scenario, TIMEOUT);
    }
    let (mut nodes, wanted) = (NodeClient::for_all(host, scenario, READ_TIMEOUT), nodes_to_agree(scenario));
    nodes.retain(|node| wanted.contains(&node.node));
    nodes
}

/// Tells the testbed's clients how to reach the servers.
fn set_access(world: &World, scenario: &Scenario) {
    world.set_login(scenario.login());
    for node in scenario.nodes.iter().map(toml::Spanned::get_ref) {
        world.set_server_port(&node.name, scenario.port_of(&node.name));
    }
    for group in scenario.sentinels.iter().map(toml::Spanned::get_ref) {
        let Some(port) = group.port else { continue };
        group.machine_names().for_each(|name| world.set_server_port(&name, port));
    }
}

/// Limits only the links between nodes. The client's link would otherwise be full first, and hide a replica's lag.
fn apply_system_bandwidth<W: Testbed>(world: &W, scenario: &Scenario, nodes: &[MachineId]) {
    let Some(bandwidth) = scenario.system.as_ref().and_then(SystemSpec::model_bandwidth) else { return };
    let link = LinkChange { bandwidth: Some(bandwidth), ..LinkChange::default() };
    for from in nodes {
        for to in nodes.iter().filter(|to| *to != from) {
            world.change_link(*from, *to, &link);
        }
    }
}

/// Applies the scenario's link settings between zones.
fn apply_zone_links<W: Testbed>(world: &W, scenario: &Scenario) {
    for Route { between: [one, other], link } in scenario.routes.iter().map(toml::Spanned::get_ref) {
        let machines = |zone: &str| -> Vec<MachineId> {
            let names = scenario.zone(zone).unwrap_or_default().iter();
            names.filter_map(|name| world.machine_by_name(name)).collect()
        };
        for (from, to) in
            machines(one).into_iter().flat_map(|from| machines(other).into_iter().map(move |to| (from, to)))
        {
            if from != to {
                world.change_link(from, to, link);
                world.change_link(to, from, link);
            }
        }
    }
}

fn sample_of(host: &impl TestbedHost, asked: Mono, node: String, mut state: NodeState) -> StateSample {
    let world = host.world();
    state.primary = world.machine_name_at(&state.primary).unwrap_or(state.primary);
    let machine = world.machine_by_name(&node).expect("a node has a machine");
    StateSample { at: asked, answered: world.now(), start: world.start_count(machine), node, state }
}
