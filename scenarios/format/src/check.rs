//! Parses and validates a scenario: unknown names, impossible times or rates. Each error gives the file and line, and
//! suggests the closest known name.

use std::collections::BTreeSet;
use std::ops::Range;

use squall_clock::Nanos;
use squall_net::Address;
use squall_sim::is_role;
use squall_sim::{MEMCACHED_PORT, PROXY_PORT, WorkloadKind};
use toml::Spanned;

use crate::aims::Party;
use crate::backups::{BackupJob, BackupStep};
use crate::file::{Compatible, NodeSpec, Order, Scenario, Zone};
use crate::names::Intervals;
use crate::order::ServerFiles;
use crate::programs::{ENDPOINT_NAMES, PROGRAM};
use crate::roles::{GROUP, Role, RoleKind};
use crate::rules::Rules;
use crate::scenario_error::{ScenarioError, closest_name, line_number};

/// The default configuration of every node, which makes it reachable from all machines.
const BASE_CONFIG: &str = "bind *\nprotected-mode no\nenable-debug-command yes\n";
/// Real servers and imitations keep nothing unless the scenario says so, which makes all their releases start alike.
const NO_PERSISTENCE: &str = "save \"\"\n";
/// The faults may last this long. A longer duration is probably a typo.
const FAULT_SECONDS_MAX: u64 = 24 * 3600;
// These limits keep a mistyped number from exhausting the memory or the time of a run.
const CLIENTS_MAX: u32 = 10_000;
const CLUSTER_NODES_MAX: u64 = 200;
const DATABASES_MAX: u64 = 10_000;
const SAMPLE_INTERVAL_MIN: Nanos = Nanos::from_millis(1);
const SENTINELS_MAX: u32 = 100;
const FIRST_KEYS_MAX: u32 = 1_000_000;
/// The replicas of a cluster are named with the letters from `b` to `w`.
const CLUSTER_REPLICAS_MAX: u16 = 22;

impl Scenario {
    /// Parses and validates `text`; `file` is the name for error messages.
    pub fn read(file: &str, text: &str, rules: &dyn Rules) -> Result<Scenario, ScenarioError> {
        let mut scenario: Scenario =
            toml::from_str(text).map_err(|error| ScenarioError::from_toml(file, text, &error))?;
        if let Some(message) = scenario.system_fault() {
            let checker = Checker { file, text, scenario: &scenario, rules };
            return Err(checker.error_at(checker.find_text("system"), message, None));
        }
        // The generated nodes and their members' lists would exhaust the memory before a later check.
        Checker { file, text, scenario: &scenario, rules }.check_counts()?;
        scenario.title = printable(&scenario.title);
        let intervals: Intervals = toml::from_str(text).unwrap_or_default();
        if let Some(cluster) = &mut scenario.cluster {
            cluster.groups |= scenario.group;
        }
        scenario.add_cluster_nodes();
        scenario.form_sites();
        scenario.default_keys(&toml::from_str(text).unwrap_or_default());
        scenario.add_system_load();
        scenario.name_clients();
        scenario.complete_loads();
        Checker { file, text, scenario: &scenario, rules }.check_programs()?;
        scenario.expand_names(&intervals);
        scenario.place_programs();
        // A cluster has a group for each shard instead of one of all nodes.
        if scenario.group && scenario.cluster.is_none() {
            scenario.form_group();
        }
        // The time that random faults need follows from the set-up.
        Checker { file, text, scenario: &scenario, rules }.check_setup()?;
        scenario.set_duration();
        Checker { file, text, scenario: &scenario, rules }.check_course()?;
        Ok(scenario)
    }

    /// Returns the names of all machines: nodes, sentinels, clients, programs, operator and observer.
    pub fn machine_names(&self) -> Vec<String> {
        let clients = self.clients.iter().flat_map(|group| group.get_ref().machine_names());
        let programs = self.program_machines().map(|(name, _)| name);
        self.server_names()
            .into_iter()
            .chain(clients)
            .chain(programs)
            .chain(["operator", "observer"].map(str::to_owned))
            .collect()
    }

    /// Returns the redis.conf of a node.
    pub fn config_text(&self, node: &NodeSpec) -> String {
        let mut text = BASE_CONFIG.to_owned() + self.compatible.unwrap_or_default().server_config();
        if !self.has_squalls_defaults(&node.name) {
            text.push_str(NO_PERSISTENCE);
        }
        let has_work = |kind| self.clients.iter().any(|group| group.get_ref().work.kind == kind);
        if has_work(WorkloadKind::KeyspaceEvents) {
            text.push_str("notify-keyspace-events KA\n");
        }
        if has_work(WorkloadKind::CompareAndSwap) && self.directive(&node.name, "memcached-port").is_none() {
            text.push_str(&format!("memcached-port {MEMCACHED_PORT}\n"));
        }
        text.push_str(&self.management_config(node));
        for (name, setting) in self.server.iter().chain(&node.config) {
            for line in setting.config_lines(name) {
                text.push_str(&self.variables.fill_config(&line.replace("{node}", &node.name)));
                text.push('\n');
            }
        }
        if self.has_proxy_clients() {
            text.push_str(&format!("proxy-port {PROXY_PORT}\n"));
        }
        if node.is_generated {
            text.push_str("cluster-enabled yes\n");
        }
        if let Some(primary) = &node.replica_of {
            text.push_str(&format!("replicaof {primary} {}\n", self.port_of(primary)));
        }
        text + &self.access_config(node)
    }

    /// Tells whether a node is Squall's own server, and imitates no other.
    fn has_squalls_defaults(&self, node: &str) -> bool {
        self.compatible.unwrap_or_default() == Compatible::Squall
            && self.real_servers().iter().all(|(machine, _)| machine != node)
    }

    /// Derives the configuration of a cluster that runs itself from `[cluster]` and `[[zone]]`. The file's own lines
    /// come later.
    fn management_config(&self, node: &NodeSpec) -> String {
        let Some(spec) = self.cluster.filter(|_| self.is_managed() && node.is_generated) else {
            return String::new();
        };
        let zone =
            self.zones.iter().map(|zone| zone.get_ref()).find(|zone| zone.machines.contains(&node.name));
        let seeds: Vec<String> =
            (1..=spec.primaries).map(|number| self.peer_address(&format!("a{number}"))).collect();
        let has_groups = spec.groups && self.forms_by_itself();
        let shape = match has_groups {
            true if spec.replicas == 2 && self.has_groups_by_default(&node.name) => String::new(),
            true => format!("cluster-replicas {}\ncluster-groups yes\n", spec.replicas),
            false => format!("cluster-replicas {}\ncluster-groups no\n", spec.replicas),
        };
        format!(
            "cluster-seeds {}\ncluster-expect {}\n{shape}availability-zone '{}'\n",
            seeds.join(" "),
            spec.member_names().len(),
            zone.map_or("", |zone| &zone.name)
        )
    }

    /// Tells whether a node needs no `cluster-groups`, so that the run has the configuration that most users have.
    fn has_groups_by_default(&self, node: &str) -> bool {
        let keeps_log = match self.server.get("appendonly") {
            Some(setting) => setting.config_lines("") == [" yes"],
            None => !self.server.contains_key("save"),
        };
        let has_say = ["cluster-expect", "shards"].iter().any(|name| self.server.contains_key(*name));
        self.has_squalls_defaults(node) && keeps_log && !has_say
    }
}

struct Checker<'a> {
    file: &'a str,
    text: &'a str,
    scenario: &'a Scenario,
    rules: &'a dyn Rules,
}

impl Checker<'_> {
    fn check_setup(&self) -> Result<(), ScenarioError> {
        self.check_compatible()?;
        if let Some(message) = self.scenario.site_fault() {
            return Err(self.error_at(self.find_text("[[site]]"), message, None));
        }
        self.check_nodes()?;
        self.check_sentinels()
    }

    fn check_course(&self) -> Result<(), ScenarioError> {
        self.check_zones()?;
        self.check_clients()?;
        self.check_times()?;
        self.check_faults()?;
        self.check_aims()?;
        self.check_operator()?;
        self.check_backups()?;
        self.check_expectations()
    }

    fn check_compatible(&self) -> Result<(), ScenarioError> {
        let has_groups = self.scenario.has_group() || self.scenario.cluster.is_some_and(|spec| spec.groups);
        if has_groups && self.scenario.compatible.and_then(Compatible::release).is_some() {
            let message = "Redis has no groups; they need compatible = \"squall\"".to_owned();
            return Err(self.error_at(self.find_text("compatible"), message, None));
        }
        Ok(())
    }

    fn check_programs(&self) -> Result<(), ScenarioError> {
        for spec in &self.scenario.programs {
            if let Some(message) = self.scenario.program_fault(spec.get_ref()) {
                return Err(self.field_error(spec.span(), message));
            }
        }
        let endpoints = self.scenario.endpoint.iter().flat_map(|_| ENDPOINT_NAMES.map(str::to_owned));
        for (alias, machine) in &self.scenario.hosts {
            let known: Vec<String> =
                self.scenario.machine_names().into_iter().chain(endpoints.clone()).collect();
            self.check_name(self.find_text(alias), machine, &known, "machine")?;
            let is_name =
                alias.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter));
            // An alias must not give a second meaning to a name that already has an address.
            if !is_name || alias.is_empty() || alias == "localhost" || known.contains(alias) {
                return Err(self.error_at(
                    self.find_text("hosts"),
                    format!("`{alias}` is not a free host name"),
                    None,
                ));
            }
        }
        if self.scenario.endpoint.is_some()
            && (self.scenario.cluster.is_some() || !self.scenario.sites.is_empty())
        {
            let message = "[endpoint] follows one primary; a cluster and sites have several".to_owned();
            return Err(self.error_at(self.find_text("endpoint"), message, None));
        }
        Ok(())
    }

    /// Checks the numbers from which machines are generated.
    fn check_counts(&self) -> Result<(), ScenarioError> {
        let clients =
            self.scenario.clients.iter().map(|it| (it.span(), it.get_ref().count, CLIENTS_MAX, "clients"));
        let sentinels = self.scenario.sentinels.iter();
        let sentinels = sentinels.map(|it| (it.span(), it.get_ref().count, SENTINELS_MAX, "sentinels"));
        for (place, count, max, members) in clients.chain(sentinels) {
            if !(1..=max).contains(&count) {
                return Err(
                    self.field_error(place, format!("count is {count}; a group has 1 to {max} {members}"))
                );
            }
        }
        let Some(spec) = self.scenario.cluster else { return Ok(()) };
        let nodes = u64::from(spec.primaries) * (u64::from(spec.replicas) + 1) + u64::from(spec.spares);
        if spec.primaries == 0 || nodes > CLUSTER_NODES_MAX {
            let message = format!(
                "a cluster has {nodes} nodes; it needs a primary, and at most {CLUSTER_NODES_MAX} nodes"
            );
            return Err(self.error_at(self.find_text("[cluster]"), message, None));
        }
        if spec.replicas > CLUSTER_REPLICAS_MAX {
            let message =
                format!("replicas is {}; a primary has at most {CLUSTER_REPLICAS_MAX}", spec.replicas);
            return Err(self.field_error(0..self.text.len(), message));
        }
        Ok(())
    }

    fn check_nodes(&self) -> Result<(), ScenarioError> {
        let names = self.scenario.machine_names();
        if let Some((word, message)) = self.scenario.lack_of_nodes() {
            return Err(self.error_at(self.find_text(word), message, None));
        }
        if let Some(name) = names.iter().find(|name| name.contains(char::is_control)) {
            return Err(self.error_at(0..0, format!("the name `{name}` has a control character"), None));
        }
        let mut seen = BTreeSet::new();
        if let Some(twice) = names.iter().find(|name| !seen.insert(*name)) {
            let message = format!("two machines are called `{twice}`");
            return Err(self.error_at(self.find_text(twice), message, None));
        }
        for node in &self.scenario.nodes {
            let spec = node.get_ref();
            if let Some(primary) = &spec.replica_of {
                self.check_node_name(node.span(), primary)?;
                self.check_chain(node)?;
            }
            if spec.keys > FIRST_KEYS_MAX {
                let message = format!("keys is {}; a node begins with at most {FIRST_KEYS_MAX}", spec.keys);
                return Err(self.field_error(node.span(), message));
            }
            self.check_config(node.span(), spec)?;
        }
        self.scenario.links.check().map_err(|message| self.field_error(self.find_text("links"), message))
    }

    fn check_sentinels(&self) -> Result<(), ScenarioError> {
        for group in &self.scenario.sentinels {
            let spec = group.get_ref();
            if self.scenario.cluster.is_some() {
                let message = "a cluster replaces its primaries itself, without a [[sentinel]]".to_owned();
                return Err(self.error_at(group.span(), message, None));
            }
            if let Some(primary) = &spec.watch {
                self.check_node_name(group.span(), primary)?;
            }
            // Only the settings are checked here, so any address and port will do.
            let primary = Address { host: "10.0.0.1".to_owned(), port: 1 };
            if let Err(error) = self.rules.check_sentinel_config(&spec.file_text(1, &primary)) {
                let message = format!("the configuration of the sentinels is invalid: {error}");
                return Err(self.error_at(group.span(), message, None));
            }
        }
        Ok(())
    }

    /// Checks that a chain of replicas ends at a primary.
    fn check_chain(&self, node: &Spanned<NodeSpec>) -> Result<(), ScenarioError> {
        let primary_of = |name: &String| {
            let spec = self.scenario.nodes.iter().find(|node| node.get_ref().name == *name);
            spec.and_then(|spec| spec.get_ref().replica_of.clone())
        };
        let mut above = node.get_ref().replica_of.clone();
        // A chain with more links than there are nodes has a cycle.
        for _ in 0..self.scenario.nodes.len() {
            let Some(name) = above else { return Ok(()) };
            above = primary_of(&name);
        }
        let message = format!("`{}` is a replica of itself, directly or through others", node.get_ref().name);
        Err(self.error_at(self.locate_key(node.span(), "replica_of"), message, None))
    }

    fn check_zones(&self) -> Result<(), ScenarioError> {
        let machines = self.known_machines();
        let zones: Vec<String> = self.scenario.zones.iter().map(|zone| zone.get_ref().name.clone()).collect();
        let mut seen = BTreeSet::new();
        for zone in &self.scenario.zones {
            let Zone { name, machines: members } = zone.get_ref();
            if machines.contains(name) || !seen.insert(name) {
                let message = format!("the name `{name}` is already in use");
                return Err(self.error_at(self.locate_word(zone.span(), name), message, None));
            }
            for member in members {
                self.check_name(zone.span(), member, &machines, "machine")?;
                let homes =
                    self.scenario.zones.iter().filter(|zone| zone.get_ref().machines.contains(member));
                // Routes are given between zones, so the links of a machine in two zones would be ambiguous.
                if homes.count() > 1 {
                    let message = format!("`{member}` is in two zones");
                    return Err(self.error_at(self.locate_word(zone.span(), member), message, None));
                }
            }
        }
        for route in &self.scenario.routes {
            for name in &route.get_ref().between {
                self.check_name(route.span(), name, &zones, "zone")?;
            }
            let mut settings = self.scenario.links.clone();
            settings.change(&route.get_ref().link);
            settings.check().map_err(|message| self.field_error(route.span(), message))?;
        }
        Ok(())
    }

    fn check_config(&self, place: Range<usize>, spec: &NodeSpec) -> Result<(), ScenarioError> {
        let config = self.scenario.config_text(spec);
        // A server takes any number, and allocates each database at its start.
        for (name, value) in config.lines().filter_map(|line| line.split_once(' ')) {
            let is_count = ["databases", "cluster-databases"].iter().any(|it| name.eq_ignore_ascii_case(it));
            if is_count && value.trim().parse().is_ok_and(|count: u64| count > DATABASES_MAX) {
                let message = format!("{name} is {value}; a node of a scenario has at most {DATABASES_MAX}");
                return Err(self.field_error(0..self.text.len(), message));
            }
        }
        let Err(error) = self.rules.check_node_config(&spec.name, &config) else { return Ok(()) };
        let directive = error.line.split(' ').next().unwrap_or_default();
        let named = self.locate_key(0..self.text.len(), directive);
        // If the directive is not found in the file, the error points at the table of the node or order.
        let place = if named.start == 0 { place } else { named };
        let message =
            format!("the configuration of `{}` is invalid: `{}`: {}", spec.name, error.line, error.message);
        Err(self.error_at(place, message, error.suggestion.map(str::to_owned)))
    }

    fn check_clients(&self) -> Result<(), ScenarioError> {
        for group in &self.scenario.clients {
            let work = &group.get_ref().work;
            work.check().map_err(|message| self.field_error(group.span(), message))?;
            if work.write_to.is_empty() {
                return Err(self.error_at(group.span(), "write_to names no node".to_owned(), None));
            }
            for node in work.write_to.iter().chain(&work.read_from) {
                self.check_node_name(group.span(), node)?;
            }
            if let Some(message) = self.scenario.workload_fault(work) {
                return Err(self.field_error(group.span(), message));
            }
        }
        let fault = self.scenario.shared_keys_fault();
        fault.map_or(Ok(()), |(group, message)| Err(self.error_at(group.span(), message, None)))
    }

    fn check_times(&self) -> Result<(), ScenarioError> {
        if self.scenario.date.is_some() && self.scenario.date_micros().is_none() {
            let message = "date is written as \"2027-03-14\" or \"2027-03-14T01:59:30\", from 1971 to 2200";
            return Err(self.field_error(0..self.text.len(), message.to_owned()));
        }
        let lasting = self.scenario.fault_phase.duration.0;
        if lasting.0 == 0 || lasting.as_secs() > FAULT_SECONDS_MAX {
            let message =
                format!("the faults last {}; the maximum is a day", self.scenario.fault_phase.duration);
            return Err(self.error_at(self.find_text("duration"), message, None));
        }
        let within = self.scenario.recovery.within;
        if within.0.as_secs() > FAULT_SECONDS_MAX {
            let message = format!("within is {within}; the nodes get at most a day to recover");
            return Err(self.field_error(self.find_text("recovery"), message));
        }
        let node_speeds = self.scenario.nodes.iter().filter_map(|node| node.get_ref().cpu_speed);
        let mut speeds = self.scenario.cpu_speed.into_iter().chain(node_speeds);
        if let Some(speed) = speeds.find(|speed| !(0.0001..=1000.0).contains(speed)) {
            let message =
                format!("cpu_speed is a factor from 0.0001 to 1000, not {speed}; 1.0 is an ordinary core");
            return Err(self.error_at(self.find_text(&format!("cpu_speed = {speed}")), message, None));
        }
        if self.scenario.min_judged_percent() > 100 {
            let message = "min_judged is a percentage, from 0 to 100".to_owned();
            return Err(self.error_at(self.find_text("min_judged"), message, None));
        }
        let observe = &self.scenario.observe;
        if observe.every.min(observe.digest_every).min(observe.lag_step).0 < SAMPLE_INTERVAL_MIN {
            let message = "[observe] needs times of at least 1 ms".to_owned();
            return Err(self.error_at(self.find_text("observe"), message, None));
        }
        match &observe.lag_of {
            Some(node) => self.check_node_name(self.find_text(node), node),
            None => Ok(()),
        }
    }

    fn check_faults(&self) -> Result<(), ScenarioError> {
        let zones = self.scenario.zones.iter().map(|zone| zone.get_ref().name.clone());
        let machines: Vec<String> = self.known_machines().into_iter().chain(zones).collect();
        if let Some(random) = &self.scenario.random_faults {
            let place = self.find_text("random_faults");
            for name in &random.nodes {
                self.check_name(place.clone(), name, &machines, "machine")?;
            }
            random.check(self.scenario).map_err(|message| self.field_error(place, message))?;
        }
        for step in &self.scenario.faults {
            let (left, right) = step.get_ref().fault.sides();
            for name in left.into_iter().chain(right).filter(|name| *name != "*") {
                if is_role(name) {
                    self.check_role(step.span(), name)?;
                } else {
                    self.check_name(step.span(), name, &machines, "machine")?;
                }
            }
            let fault = &step.get_ref().fault;
            let place = step.span();
            fault.check_fields().map_err(|message| self.field_error(place, message))?;
            if step.get_ref().at > self.scenario.fault_phase.duration {
                let message = format!(
                    "a fault at {} never happens: the faults last {}",
                    step.get_ref().at,
                    self.scenario.fault_phase.duration
                );
                return Err(self.error_at(self.locate_key(step.span(), "at"), message, None));
            }
        }
        Ok(())
    }

    fn check_aims(&self) -> Result<(), ScenarioError> {
        let parties = Party::ALL.map(|party| party.name().to_owned());
        let known = Vec::from_iter(self.scenario.machine_names().into_iter().chain(parties));
        for aim in &self.scenario.aims {
            for name in aim.get_ref().names().filter(|name| *name != "*") {
                if Role::parse(name).is_some() {
                    self.check_role(aim.span(), name)?;
                } else {
                    self.check_name(aim.span(), name, &known, "machine or role")?;
                }
            }
            if let Some(message) = aim.get_ref().mistake(self.scenario) {
                return Err(self.error_at(aim.span(), message, None));
            }
        }
        Ok(())
    }

    fn check_operator(&self) -> Result<(), ScenarioError> {
        for name in &self.scenario.recovery.without {
            self.check_node_name(self.find_text("without"), name)?;
        }
        // Unlike faults, orders may also be given while the nodes recover.
        let end = self.scenario.fault_phase.duration.0 + self.scenario.recovery.within.0;
        let mut copied = Vec::new();
        for step in &self.scenario.operator {
            let order = &step.get_ref().order;
            for node in order.node_names() {
                match order {
                    // Sentinels take commands as nodes do.
                    Order::Send { .. }
                    | Order::SendOnce { .. }
                    | Order::Pipeline { .. }
                    | Order::Upgrade { .. }
                    | Order::Interrupt { .. }
                    | Order::Stop { .. }
                    | Order::Start { config: None, .. }
                    | Order::RemoveFiles { files: ServerFiles::Config, .. }
                        if self.is_sentinel(node) => {}
                    _ => self.check_node_name(step.span(), node)?,
                }
            }
            if step.get_ref().at.0 > end {
                let message = format!("an order at {} is after the end of the run", step.get_ref().at);
                return Err(self.error_at(self.locate_key(step.span(), "at"), message, None));
            }
            if matches!(order, Order::EditReplicaof { .. }) && self.scenario.config_file.is_none() {
                return Err(self.error_at(
                    step.span(),
                    "`edit-replicaof` needs `config_file`".to_owned(),
                    None,
                ));
            }
            match order {
                Order::TakeFiles { node } => copied.push(node),
                Order::PutFiles { node, of, .. } => {
                    let source = of.as_ref().unwrap_or(node);
                    // A role may stand for any node.
                    if !copied.iter().any(|taken| *taken == source || is_role(taken) || is_role(source)) {
                        let message = format!("`put-files` needs an earlier `take-files` of {source}");
                        return Err(self.error_at(step.span(), message, None));
                    }
                }
                _ => {}
            }
            let of_second_server =
                if let Order::StrayStart { config, .. } = order { Some(config) } else { None };
            let Some(config) = order.added_config().or(of_second_server) else { continue };
            for node in order.node_names() {
                let mut specs = self.scenario.nodes.iter().map(Spanned::get_ref);
                // The holder of a role is not known before the run, so the first node stands in for it.
                let spec =
                    specs.find(|spec| spec.name == node || is_role(node)).expect("its name has been checked");
                self.check_config(step.span(), &spec.with_config(config))?;
            }
        }
        Ok(())
    }

    fn check_backups(&self) -> Result<(), ScenarioError> {
        let scenario = self.scenario;
        let nodes: Vec<String> = scenario.nodes.iter().map(|node| node.get_ref().name.clone()).collect();
        for step in &scenario.backups {
            let BackupStep { at, job } = step.get_ref();
            if let Some(node) = job.node() {
                self.check_name(step.span(), node, &nodes, "node")?;
            }
            let is_of_cluster = matches!(job, BackupJob::BackUpCluster { .. });
            let message = if scenario.has_shards() || !scenario.real_servers().is_empty() {
                "[[backup]] needs simulated nodes without `shards`".to_owned()
            // Jobs without a node concern only the object store, and suit every set-up.
            } else if job.node().is_some() && is_of_cluster != scenario.cluster.is_some() {
                "a [cluster] is backed up with `back-up-cluster`, and nothing else is".to_owned()
            } else if at.0 > scenario.fault_phase.duration.0 {
                format!("a job at {at} is after the end of [faults]")
            } else if let Some(Err(complaint)) = job.keep().map(|keep| self.rules.check_retention(keep)) {
                complaint
            } else {
                continue;
            };
            return Err(self.error_at(step.span(), message, None));
        }
        Ok(())
    }

    fn check_expectations(&self) -> Result<(), ScenarioError> {
        let probes = self.rules.probe_names();
        for probe in &self.scenario.covers {
            self.check_name(self.find_text("covers"), probe, &probes, "probe")?;
        }
        let known = self.rules.measure_names();
        for expectation in &self.scenario.expectations {
            let expected = expectation.get_ref();
            self.check_name(expectation.span(), &expected.measure, &known, "measure")?;
            if expected.at_least.is_none() && expected.at_most.is_none() {
                let message = "an expectation needs at_least or at_most".to_owned();
                return Err(self.error_at(expectation.span(), message, None));
            }
            let measure = self.rules.find_measure(&expected.measure).expect("its name has been checked");
            for (field, bound) in [("at_least", &expected.at_least), ("at_most", &expected.at_most)] {
                let Some(Err(problem)) = bound.as_ref().map(|bound| bound.number_in(measure.unit())) else {
                    continue;
                };
                let message =
                    format!("{field} of {} is {}; {problem}", expected.measure, measure.unit().example());
                return Err(self.field_error(expectation.span(), message));
            }
            if let Some(replica) = &expected.replica {
                let place = self.locate_key(expectation.span(), "replica");
                if !measure.is_of_each_replica() {
                    let message = format!("`{}` is not measured for each replica", expected.measure);
                    return Err(self.error_at(place, message, None));
                }
                let nodes: Vec<String> = self.scenario.nodes.iter().map(node_name).collect();
                self.check_name(place, replica, &nodes, "node")?;
            }
            let place = self.locate_key(expectation.span(), "measure");
            measure
                .check_subject(self.scenario, expected.program.as_deref())
                .map_err(|message| self.error_at(place, message, None))?;
        }
        Ok(())
    }

    /// Returns all names that zones and faults may use.
    fn known_machines(&self) -> Vec<String> {
        self.scenario.machine_names().into_iter().chain([PROGRAM.to_owned()]).collect()
    }

    fn is_sentinel(&self, name: &str) -> bool {
        let mut groups = self.scenario.sentinels.iter();
        groups.any(|group| group.get_ref().machine_names().any(|machine| machine == name))
    }

    fn check_node_name(&self, place: Range<usize>, name: &str) -> Result<(), ScenarioError> {
        if is_role(name) {
            return self.check_role(place, name);
        }
        let nodes: Vec<String> = self.scenario.nodes.iter().map(node_name).collect();
        self.check_name(place, name, &nodes, "node")
    }

    /// Roles are written as `primary of shard 2`, `primary of the group` or `primary of set a`.
    fn check_role(&self, place: Range<usize>, name: &str) -> Result<(), ScenarioError> {
        if let Some((_, member)) = RoleKind::parse_in_set(name) {
            let nodes: Vec<String> = self.scenario.nodes.iter().map(node_name).collect();
            return self.check_name(place, member, &nodes, "node");
        }
        let shards = self.scenario.cluster.map_or(0, |spec| spec.primaries);
        match Role::parse(name) {
            Some(part) if (1..=shards).contains(&part.shard) => Ok(()),
            Some(Role { shard: GROUP, .. }) if self.scenario.has_group() => Ok(()),
            Some(Role { shard: GROUP, .. }) => {
                let message = format!("`{name}` needs servers with group-members");
                Err(self.error_at(self.locate_word(place, name), message, None))
            }
            Some(part) => {
                let message = format!("there is no shard {} among {shards}", part.shard);
                Err(self.error_at(self.locate_word(place, name), message, None))
            }
            None => {
                let message = format!("`{name}` is not a role");
                let known =
                    ["primary of shard 1", "replica of shard 1", "replicas of shard 1", "nodes of shard 1"];
                Err(self.error_at(
                    self.locate_word(place, name),
                    message,
                    closest_name(name, known.into_iter()),
                ))
            }
        }
    }

    fn check_name(
        &self,
        place: Range<usize>,
        name: &str,
        known: &[String],
        what: &str,
    ) -> Result<(), ScenarioError> {
        if known.iter().any(|other| other == name) {
            return Ok(());
        }
        let place = self.locate_word(place, name);
        let known = known.iter().map(String::as_str);
        Err(self.error_at(place, format!("there is no {what} called `{name}`"), closest_name(name, known)))
    }

    fn error_at(&self, place: Range<usize>, message: String, suggestion: Option<String>) -> ScenarioError {
        // The range `0..0` marks what is not in the file, such as a generated node. Line 1 would mislead.
        let line = if place.end == 0 { 0 } else { line_number(self.text, place.start) };
        ScenarioError { file: self.file.to_owned(), line, message: printable(&message), suggestion }
    }

    /// Returns an error at the field whose name begins the message, if the table has it.
    fn field_error(&self, table: Range<usize>, message: String) -> ScenarioError {
        let field = message.split([' ', ';']).next().unwrap_or_default();
        self.error_at(self.locate_key(table, field), message, None)
    }

    /// Returns the position of a field in a table or its subtables, or else of the table itself.
    fn locate_key(&self, table: Range<usize>, field: &str) -> Range<usize> {
        let Some(text) = self.text.get(table.start..).filter(|_| !field.is_empty()) else { return table };
        let mut begin = table.start;
        for (number, line) in text.split_inclusive('\n').enumerate() {
            // A header with a dot, such as `[clients.work]`, begins a subtable of this table.
            let is_header = line.starts_with('[') && (line.starts_with("[[") || !line.contains('.'));
            // The next table may have a field of the same name, so the search ends there, unless the range
            // reaches the end of the file. The first line is this table's own header.
            if number > 0 && is_header && table.end < self.text.len() {
                break;
            }
            // The field `at` must match neither the end of `killed_at` nor a word in a value.
            let is_set = |(at, _): &(usize, &str)| {
                let before = line[..*at].chars().next_back();
                let continues_a_word =
                    before.is_some_and(|before| before.is_alphanumeric() || matches!(before, '_' | '-'));
                !continues_a_word && line[at + field.len()..].trim_start().starts_with('=')
            };
            if let Some((at, _)) = line.match_indices(field).find(is_set) {
                return begin + at..begin + at + field.len();
            }
            begin += line.len();
        }
        table
    }

    /// Returns the position of `word` within a table, or else of the table itself.
    fn locate_word(&self, place: Range<usize>, word: &str) -> Range<usize> {
        let quoted = format!("\"{word}\"");
        match self.text.get(place.start..).and_then(|text| text.find(&quoted)) {
            Some(offset) => place.start + offset..place.start + offset + quoted.len(),
            None => place,
        }
    }

    /// Returns the position of a word in the file, for values whose position the parser does not keep.
    fn find_text(&self, word: &str) -> Range<usize> {
        self.text.find(word).map_or(0..0, |start| start..start + word.len())
    }
}

/// Writes out the control characters that a terminal would obey, such as those of escape codes.
fn printable(text: &str) -> String {
    let mut shown = String::new();
    for letter in text.chars() {
        match letter.is_control() && !matches!(letter, '\n' | '\t') {
            true => shown.extend(letter.escape_default()),
            false => shown.push(letter),
        }
    }
    shown
}

fn node_name(node: &Spanned<NodeSpec>) -> String {
    node.get_ref().name.clone()
}
