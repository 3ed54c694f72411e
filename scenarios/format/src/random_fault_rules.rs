//! What `[random_faults]` means for a set-up: the defaults of its fields, and the values that are refused.

use squall_sim::{DiskFault, Fault, FaultKind, Span};

use crate::file::Scenario;
use crate::random_faults::{FLIP_BIT_MS, Kind, Lengths, RandomFaults, Target};
use crate::topology::{Leadership, OPERATOR_NOTICES_MS, PROMOTION_MS, ReplicaSet};

/// This limit keeps a mistyped number from exhausting the memory of a run.
const FAULTS_MAX: u64 = 10_000;
/// A file that gives neither `steps` nor a duration gets this many faults.
const USUAL_COUNT: u64 = 6;
const DAY_MS: u64 = 24 * 3_600_000;

impl RandomFaults {
    /// Returns `nodes`, or its default.
    pub fn machines(&self, scenario: &Scenario) -> Vec<String> {
        match (self.nodes.is_empty(), scenario.nodes.is_empty()) {
            (false, _) => self.nodes.clone(),
            (true, false) => scenario.server_names(),
            (true, true) => {
                let programs = scenario.program_machines().map(|(name, _)| name);
                programs.filter(|name| !scenario.is_setup(name)).collect()
            }
        }
    }

    /// Returns `kinds`, or its default.
    pub fn kinds_for(&self, scenario: &Scenario) -> Vec<Kind> {
        if !self.kinds.is_empty() {
            return self.kinds.clone();
        }
        let sets = self.affected_sets(scenario);
        let is_bearable = |kind: &FaultKind| match kind {
            // These need a person to repair them.
            FaultKind::ChangeAddress | FaultKind::FullDisk => false,
            // The leases of a group rely on clocks that are right to one per cent.
            FaultKind::ClockDrift => !scenario.has_any_group(),
            _ => true,
        };
        let mut kinds: Vec<Kind> = FaultKind::ordinary().filter(is_bearable).map(Kind::Fault).collect();
        // A short run has only a few faults, so about half of them are those that take a server away.
        let absences = [FaultKind::Partition, FaultKind::Partition, FaultKind::Crash, FaultKind::Pause];
        kinds.extend(absences.repeat(3).into_iter().map(Kind::Fault));
        // Where nothing elects primaries, the clients may not find the next one, and a restart would undo its promotion.
        // The file's own orders count on the roles that they have set.
        let elects = |set: &ReplicaSet| !matches!(set.leadership, Leadership::Operator);
        if scenario.operator.is_empty() && sets.iter().all(elects) {
            kinds.push(Kind::Failover);
        }
        kinds.retain(|kind| self.lack_for(scenario, *kind).is_none());
        kinds
    }

    /// Returns `targets`, or its default.
    pub fn targets_or_default(&self) -> Vec<Target> {
        if self.targets.is_empty() {
            vec![Target::One, Target::Primary, Target::Minority]
        } else {
            self.targets.clone()
        }
    }

    /// Returns the length of the intervals that have one fault each; `None` if the faults come at any time.
    pub fn interval_ms(&self, scenario: &Scenario) -> Option<u64> {
        match (self.every, self.steps) {
            (Some(every), _) => Some(every.0.as_millis()),
            (None, Some(_)) => None,
            (None, None) => Some(self.usual_interval_ms(scenario).min(duration_ms(scenario)).max(1)),
        }
    }

    /// Returns the number of faults.
    pub fn count(&self, scenario: &Scenario) -> u64 {
        self.steps.or_else(|| duration_ms(scenario).checked_div(self.interval_ms(scenario)?)).unwrap_or(0)
    }

    /// Returns the shortest and the longest length that `for` allows.
    pub fn lengths_ms(&self) -> Option<[u64; 2]> {
        let lengths = match self.lasting? {
            Lengths::Fixed(length) => [length; 2],
            Lengths::Between(lengths) => lengths,
        };
        Some(lengths.map(|length| length.0.as_millis()))
    }

    /// Returns the time that the faults get in a file without a duration.
    pub(crate) fn usual_duration(&self, scenario: &Scenario) -> Span {
        let interval =
            self.every.map_or_else(|| self.usual_interval_ms(scenario), |every| every.0.as_millis());
        Span::from_millis(interval.saturating_mul(self.steps.unwrap_or(USUAL_COUNT)).min(DAY_MS))
    }

    /// In such an interval, most faults outlast the replacement of a primary, and leave time for a recovery.
    fn usual_interval_ms(&self, scenario: &Scenario) -> u64 {
        let detection = scenario.replica_sets().iter().map(|set| set.detection_ms).max();
        let for_failover = 3 * (detection.unwrap_or(OPERATOR_NOTICES_MS) + PROMOTION_MS);
        let for_lengths = self.lengths_ms().map_or(0, |[_, longest]| longest * 4 / 3);
        for_failover.max(for_lengths).next_multiple_of(5_000)
    }

    /// A role may fall to any member of a set, so only those sets count whose members may all be affected.
    fn affected_sets(&self, scenario: &Scenario) -> Vec<ReplicaSet> {
        let machines = self.machines(scenario);
        let mut sets = scenario.judged_replica_sets();
        sets.retain(|set| set.lies_within(&machines));
        sets
    }

    /// Returns what the set-up lacks for this kind.
    fn lack_for(&self, scenario: &Scenario, kind: Kind) -> Option<String> {
        let machines = self.machines(scenario);
        let single_machines = || machines.iter().filter(|name| scenario.zone(name).is_none());
        let has_disk = |node: &String| {
            scenario.misapplied(&Fault::Disk { node: node.clone(), state: DiskFault::default() }).is_none()
        };
        let takes_damage = |node: &String| {
            scenario
                .misapplied(&Fault::FlipBit { node: node.clone(), path: String::new(), offset: 0 })
                .is_none()
        };
        Some(match kind {
            Kind::Fault(kind) if kind.is_of_disk() && !single_machines().any(has_disk) => {
                "a server, since programs take no faults of disks".to_owned()
            }
            Kind::FlipBit if !single_machines().any(takes_damage) => {
                "one of Squall's simulated servers, since the files of real servers and programs are not damaged"
                    .to_owned()
            }
            Kind::FlipBit if duration_ms(scenario) < FLIP_BIT_MS => {
                format!("a duration of at least {}", Span::from_millis(FLIP_BIT_MS))
            }
            Kind::Failover if !self.affected_sets(scenario).iter().any(ReplicaSet::has_replica) => {
                "a primary with a replica, and all of its replicas among `nodes`".to_owned()
            }
            Kind::Fault(kind) if machines.len() < kind.machines_min() => {
                format!("at least {} machines", kind.machines_min())
            }
            Kind::Fault(kind) if !kind.is_of_network() && single_machines().next().is_none() => {
                "a machine among `nodes`, since a zone gets only faults of the network".to_owned()
            }
            _ => return None,
        })
    }

    /// Returns what is wrong with this section of `scenario`, apart from unknown machines. A message begins with the
    /// field that it is about.
    pub(crate) fn check(&self, scenario: &Scenario) -> Result<(), String> {
        self.check_times(scenario)?;
        for kind in &self.kinds {
            if let Some(lack) = self.lack_for(scenario, *kind) {
                return Err(format!("kinds has `{}`, which needs {lack}", <&str>::from(*kind)));
            }
        }
        let sets = self.affected_sets(scenario);
        if self.targets.contains(&Target::Primary) && sets.is_empty() {
            return Err("targets has `primary`, which needs a primary and all of its replicas among `nodes`"
                .to_owned());
        }
        if self.targets.contains(&Target::Replica) && !sets.iter().any(ReplicaSet::has_replica) {
            let needed = "a replica, with its primary and all other replicas among `nodes`";
            return Err(format!("targets has `replica`, which needs {needed}"));
        }
        Ok(())
    }

    fn check_times(&self, scenario: &Scenario) -> Result<(), String> {
        let duration = scenario.fault_phase.duration;
        let count = self.count(scenario);
        if self.steps.is_some() && count > FAULTS_MAX {
            return Err(format!("steps is {count}; a run has at most {FAULTS_MAX} random faults"));
        }
        if let Some(every) = self.every {
            let every_ms = every.0.as_millis();
            let needed_ms = every_ms.saturating_mul(self.steps.unwrap_or(1));
            if every_ms == 0 {
                return Err(format!("every is {every}; it has to be at least 1ms"));
            } else if count > FAULTS_MAX {
                return Err(format!(
                    "every is {every}, which makes {count} faults in {duration}; a run has at most {FAULTS_MAX}"
                ));
            } else if needed_ms > duration_ms(scenario) {
                let steps = self.steps.map(|steps| format!(" for {steps} steps")).unwrap_or_default();
                return Err(format!(
                    "every is {every}{steps}, but all faults end after {duration}, the duration of [faults]"
                ));
            }
        }
        match self.lengths_ms() {
            Some([0, _]) => Err("for has to be at least 1ms".to_owned()),
            Some([shortest, longest]) if shortest > longest => {
                Err("for has to begin with the shorter length".to_owned())
            }
            Some([_, longest]) if longest > duration_ms(scenario) => {
                Err(format!("for is longer than {duration}, the duration of [faults]"))
            }
            _ => Ok(()),
        }
    }
}

fn duration_ms(scenario: &Scenario) -> u64 {
    scenario.fault_phase.duration.0.as_millis()
}
