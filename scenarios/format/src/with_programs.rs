//! What a scenario says about its real programs and servers.

use squall_sim::is_role;
use toml::Spanned;

use crate::file::{Order, Scenario, Zone};
use crate::programs::{Additions, LoadSpec, OWN_SERVER, PROGRAM, ProgramSpec, Readiness};

const PROGRAMS_MAX: u32 = 100;

impl Scenario {
    /// Returns the machines of all programs.
    pub fn program_machines(&self) -> impl Iterator<Item = (String, &ProgramSpec)> {
        let specs = self.programs.iter().map(Spanned::get_ref);
        specs.flat_map(|spec| spec.machine_names().map(move |name| (name, spec)))
    }

    /// Returns the machines of nodes and sentinels that run a real server, and its binary.
    pub fn real_servers(&self) -> Vec<(String, &str)> {
        let nodes = self.nodes.iter().map(Spanned::get_ref).map(|node| (node.name.clone(), &node.binary));
        let groups = self.sentinels.iter().map(Spanned::get_ref);
        let sentinels = groups.flat_map(|group| group.machine_names().map(|name| (name, &group.binary)));
        let mut in_turn = self.binaries.iter().cycle();
        let chosen = nodes.chain(sentinels).map(|(name, own)| (name, own.as_ref().or(in_turn.next())));
        chosen
            .filter_map(|(name, binary)| Some((name, binary.filter(|it| *it != OWN_SERVER)?.as_str())))
            .collect()
    }

    /// Returns the node and the binary of each `upgrade`.
    pub fn upgrades(&self) -> impl Iterator<Item = (&str, &str)> {
        self.operator.iter().filter_map(|step| match &step.get_ref().order {
            Order::Upgrade { node, binary } => Some((node.as_str(), binary.as_str())),
            _ => None,
        })
    }

    /// Tells why an `upgrade` cannot be played. The simulated server has another kind of disk than real ones.
    pub fn impossible_upgrade(&self) -> Option<String> {
        let is_real = |name: &str| self.real_servers().iter().any(|(machine, _)| machine == name);
        let are_all_real = || self.nodes.iter().all(|node| is_real(&node.get_ref().name));
        // A role may fall to any node, so all nodes have to be real for it.
        let (node, _) = self.upgrades().find(|(node, binary)| {
            *binary == OWN_SERVER || !(is_real(node) || is_role(node) && are_all_real())
        })?;
        Some(format!("`{node}` has to run a real server before and after an upgrade, such as squall-server"))
    }

    /// Tells whether a simulated run has real processes.
    pub fn has_guests(&self) -> bool {
        !self.programs.is_empty() || !self.real_servers().is_empty()
    }

    /// Writes out `zone` of each program.
    pub(crate) fn place_programs(&mut self) {
        for spec in self.programs.iter().map(Spanned::get_ref) {
            let mut zones = self.zones.iter_mut().map(Spanned::get_mut);
            let Some(Zone { machines, .. }) = zones.find(|zone| Some(&zone.name) == spec.zone.as_ref())
            else {
                continue;
            };
            // The zone may list some of these machines already.
            let missing: Vec<String> = spec.machine_names().filter(|name| !machines.contains(name)).collect();
            machines.extend(missing);
        }
    }

    /// Tells why a `[[program]]` is invalid. The message begins with the field.
    pub fn program_fault(&self, spec: &ProgramSpec) -> Option<String> {
        // The environment consists of C strings of the form `NAME=value`.
        let is_variable = |name: &String| !name.is_empty() && !name.contains(['=', '\0']);
        Some(match spec {
            _ if spec.load.is_some() && !spec.run.is_empty() => {
                "load takes the place of run; give one".to_owned()
            }
            _ if spec.load.is_none() && spec.run.trim().is_empty() || spec.run.contains('\0') => {
                "run has to be a command".to_owned()
            }
            _ if !(1..=PROGRAMS_MAX).contains(&spec.count) => {
                format!("count is {}; a program has 1 to {PROGRAMS_MAX} copies", spec.count)
            }
            _ if !spec.env.keys().all(is_variable) => "env has a name that no variable can have".to_owned(),
            _ if spec.restart && !spec.background => {
                "restart is for a service, with background = true".to_owned()
            }
            _ if spec.ready == Some(Readiness::default()) => {
                "ready needs a port, an output or a run".to_owned()
            }
            _ if spec.stuck_after.0.as_secs() == 0 => "stuck_after is at least a second".to_owned(),
            ProgramSpec { zone: Some(zone), .. } if self.zone(zone).is_none() => {
                let known: Vec<&str> = self.zones.iter().map(|zone| zone.get_ref().name.as_str()).collect();
                let known = if known.is_empty() { "no [[zone]]".to_owned() } else { known.join(", ") };
                format!("zone `{zone}` does not exist; the scenario has {known}")
            }
            _ => return self.start_order_fault(spec).or_else(|| self.load_fault(spec.load.as_ref()?)),
        })
    }

    /// Returns the program that a load's `to` names, by its own name, by one of its machines, or by a name of
    /// `[hosts]`.
    fn receiver_of(&self, load: &LoadSpec) -> Option<&ProgramSpec> {
        let host = load.to.rsplit_once(':').map_or(load.to.as_str(), |(host, _)| host);
        let machine = self.hosts.get(host).map_or(host, String::as_str);
        self.program_machines().find(|(name, _)| name == machine).map(|(_, spec)| spec)
    }

    /// Makes each load a service, which starts when the program that gets it is ready.
    pub fn complete_loads(&mut self) {
        for number in 0..self.programs.len() {
            let Some(load) = &self.programs[number].get_ref().load else { continue };
            let receiver = self.receiver_of(load).map(|receiver| receiver.name.clone());
            let spec = self.programs[number].get_mut();
            spec.background = true;
            // A start order that the file gives takes precedence.
            if spec.after.is_empty() {
                spec.after.extend(receiver);
            }
        }
    }

    /// Tells why a `load` is invalid. Its file is read only when a run begins.
    fn load_fault(&self, load: &LoadSpec) -> Option<String> {
        let to = &load.to;
        if to.contains('/') || to.rsplit_once(':').is_none_or(|(_, port)| port.parse::<u16>().is_err()) {
            return Some(format!(
                "load goes to `{to}`; write `to` as a program and its port, such as web:8000"
            ));
        }
        if self.receiver_of(load).is_none() {
            let others = self.program_machines().filter(|(_, spec)| spec.load.is_none());
            let known: Vec<String> = others.map(|(name, _)| name).collect();
            return Some(format!(
                "load goes to `{to}`, which is no program's machine; those are: {}",
                known.join(", ")
            ));
        }
        (load.every.0.0 == 0)
            .then(|| "load needs a pause in `every`, or no simulated time would pass".to_owned())
    }

    fn start_order_fault(&self, spec: &ProgramSpec) -> Option<String> {
        let mut earlier: Vec<&String> = spec.after.iter().collect();
        let mut next = 0;
        while let Some(&name) = earlier.get(next) {
            next += 1;
            if *name == spec.name {
                return Some(format!("after makes `{name}` wait for itself"));
            }
            let Some(other) = self.programs.iter().map(Spanned::get_ref).find(|other| other.name == *name)
            else {
                // Nodes are ready before any program starts.
                // An unknown name further up the chain is reported for the program that has it.
                if spec.after.contains(name) && !self.nodes.iter().any(|node| node.get_ref().name == *name) {
                    return Some(format!("after names `{name}`, which is no [[program]]"));
                }
                continue;
            };
            // Each name is visited once, or a cycle among other programs would keep this loop going.
            let unseen: Vec<&String> = other.after.iter().filter(|name| !earlier.contains(name)).collect();
            earlier.extend(unseen);
        }
        None
    }

    /// Tells whether the machine runs a job that others wait for, such as a migration. It ends before the faults.
    pub fn is_setup(&self, machine: &str) -> bool {
        let is_awaited = |name| self.programs.iter().any(|other| other.get_ref().after.contains(name));
        self.program_machines().any(|(name, spec)| {
            name == machine && !spec.background && spec.ready.is_none() && is_awaited(&spec.name)
        })
    }

    /// If the scenario has no nodes, returns a word of the file that needs one, and the message.
    pub(crate) fn lack_of_nodes(&self) -> Option<(&'static str, String)> {
        if !self.nodes.is_empty() {
            return None;
        }
        if self.programs.is_empty() {
            return Some(("", "a scenario needs at least one [[node]] or [[program]]".to_owned()));
        }
        let parts = [
            ("sentinel", !self.sentinels.is_empty()),
            ("clients", !self.clients.is_empty()),
            ("endpoint", self.endpoint.is_some()),
            ("binaries", !self.binaries.is_empty()),
            ("recovery", self.expects("recovery")),
        ];
        let (word, _) = parts.into_iter().find(|(_, is_used)| *is_used)?;
        Some((word, format!("`{word}` needs at least one [[node]]")))
    }

    /// `--exec` replaces the command of the program that is called `program`, if there is one. Otherwise its program
    /// starts after the services that have `ready` or `after`.
    pub fn add(&mut self, additions: &Additions) {
        self.strict = additions.strict.then_some(true).or(self.strict);
        self.min_judged = additions.min_judged.or(self.min_judged);
        self.never_worse_than = additions.never_worse_than.clone().or(self.never_worse_than.take());
        for (zone, command) in &additions.programs {
            let same = self.programs.iter_mut().map(Spanned::get_mut).find(|spec| spec.name == PROGRAM);
            if let (None, Some(spec)) = (zone, same) {
                spec.run.clone_from(command);
                spec.load = None;
                continue;
            }
            let name = match zone {
                None => PROGRAM.to_owned(),
                Some(zone) => format!("{PROGRAM}{}-{zone}", self.programs.len() + 1),
            };
            let services = self
                .programs
                .iter()
                .map(Spanned::get_ref)
                .filter(|spec| spec.background && (spec.ready.is_some() || !spec.after.is_empty()));
            let after = services.map(|spec| spec.name.clone()).collect();
            self.programs.push(Spanned::new(
                0..0,
                ProgramSpec { after, ..ProgramSpec::new(&name, command, zone.clone()) },
            ));
        }
        if !additions.binaries.is_empty() {
            self.binaries.clone_from(&additions.binaries);
            // A machine's own `binary` would take precedence over those of the command line.
            self.nodes.iter_mut().for_each(|node| node.get_mut().binary = None);
            self.sentinels.iter_mut().for_each(|group| group.get_mut().binary = None);
        }
    }
}
