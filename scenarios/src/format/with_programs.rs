//! What a scenario says about its real programs and servers.

use toml::Spanned;

use crate::format::file::{Scenario, Zone};
use crate::format::programs::{Additions, OWN_SERVER, PROGRAM, ProgramSpec};

const PROGRAMS_MAX: u32 = 100;

impl Scenario {
    /// The machines of all programs.
    pub(crate) fn program_machines(&self) -> impl Iterator<Item = (String, &ProgramSpec)> {
        let specs = self.programs.iter().map(Spanned::get_ref);
        specs.flat_map(|spec| spec.machine_names().map(move |name| (name, spec)))
    }

    /// The machines of nodes and sentinels that run a real server, and its binary.
    pub(crate) fn real_servers(&self) -> Vec<(String, &str)> {
        let nodes = self.nodes.iter().map(Spanned::get_ref).map(|node| (node.name.clone(), &node.binary));
        let groups = self.sentinels.iter().map(Spanned::get_ref);
        let sentinels = groups.flat_map(|group| group.machine_names().map(|name| (name, &group.binary)));
        let mut in_turn = self.binaries.iter().cycle();
        let chosen = nodes.chain(sentinels).map(|(name, own)| (name, own.as_ref().or(in_turn.next())));
        chosen
            .filter_map(|(name, binary)| Some((name, binary.filter(|it| *it != OWN_SERVER)?.as_str())))
            .collect()
    }

    /// Whether a simulated run has real processes.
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
            let missing: Vec<String> = spec.machine_names().filter(|name| !machines.contains(name)).collect();
            machines.extend(missing);
        }
    }

    /// Why a `[[program]]` is invalid. The message begins with the field.
    pub(crate) fn program_fault(&self, spec: &ProgramSpec) -> Option<String> {
        let is_variable = |name: &String| !name.is_empty() && !name.contains(['=', '\0']);
        Some(match spec {
            _ if spec.run.trim().is_empty() || spec.run.contains('\0') => {
                "run has to be a command".to_owned()
            }
            _ if !(1..=PROGRAMS_MAX).contains(&spec.count) => {
                format!("count is {}; a program has 1 to {PROGRAMS_MAX} copies", spec.count)
            }
            _ if !spec.env.keys().all(is_variable) => "env has a name that no variable can have".to_owned(),
            _ if spec.stuck_after.0.as_secs() == 0 => "stuck_after is at least a second".to_owned(),
            ProgramSpec { zone: Some(zone), .. } if self.zone(zone).is_none() => {
                let known: Vec<&str> = self.zones.iter().map(|zone| zone.get_ref().name.as_str()).collect();
                let known = if known.is_empty() { "no [[zone]]".to_owned() } else { known.join(", ") };
                format!("zone `{zone}` does not exist; the scenario has {known}")
            }
            _ => return None,
        })
    }

    /// `--exec` replaces the command of the program that is called `program`, if there is one.
    pub(crate) fn add(&mut self, additions: &Additions) {
        for (zone, command) in &additions.programs {
            let same = self.programs.iter_mut().map(Spanned::get_mut).find(|spec| spec.name == PROGRAM);
            if let (None, Some(spec)) = (zone, same) {
                spec.run.clone_from(command);
                continue;
            }
            let name = match zone {
                None => PROGRAM.to_owned(),
                Some(zone) => format!("{PROGRAM}{}-{zone}", self.programs.len() + 1),
            };
            self.programs.push(Spanned::new(0..0, ProgramSpec::new(&name, command, zone.clone())));
        }
        if !additions.binaries.is_empty() {
            self.binaries.clone_from(&additions.binaries);
            self.nodes.iter_mut().for_each(|node| node.get_mut().binary = None);
            self.sentinels.iter_mut().for_each(|group| group.get_mut().binary = None);
        }
    }
}
