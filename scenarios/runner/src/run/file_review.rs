//! Judges the rule that an acknowledged write which an intact disk had is still in some file at the end.
//!
//! The world keeps each file that was removed, replaced or shortened. If a write is lost, the review looks for it in the
//! files that are left, and then in those former files. One that held the write proves that a disk had it. So a run
//! without lost writes costs nothing, and a write that never reached a disk is left to `lost-writes`.
//!
//! An excuse for a deletion or a discard needs both a node's fact that it has happened, and a cause in the scenario. With
//! the fact alone, a bug could excuse itself.
//!
//! Only appends are judged, because only they leave a mark of their own in the data. A server treats its files alike
//! whatever they hold.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use squall_analysis::observed_run::CompletedOrder;
use squall_analysis::stored_appends::{appends_in, is_snapshot};
use squall_clock::Mono;
use squall_commands::table::{CommandTable, Footprint, Row};
use squall_driver::Cause;
use squall_driver::check::files_of_manifest;
use squall_resp::OwnedArgs;
use squall_scenario_format::file::{Compatible, Order, Scenario};
use squall_sim::checkers::lost_writes;
use squall_sim::{Fault, FinalData, FormerFile, MachineId, OpId, Operation, World, database_of, slot_of};

use crate::excuses::Excuse;
use crate::nodes::loss_log::{Loss, LossLog};
use crate::run::run_record::RunRecord;

/// Whether the rule applies. Redis and Valkey make no such promise, and the disks of real servers are not observed.
pub(crate) fn applies_to(scenario: &Scenario) -> bool {
    scenario.compatible.unwrap_or_default() == Compatible::Squall
        && scenario.real_servers().is_empty()
        && !scenario.clients.is_empty()
}

pub(crate) fn review(world: &World, scenario: &Scenario, losses: &LossLog, record: &mut RunRecord) {
    let nodes = scenario.nodes.iter().filter_map(|node| world.machine_by_name(&node.get_ref().name));
    let nodes = Vec::from_iter(nodes);
    let mut former = world.take_former_files();
    former.retain(|file| nodes.contains(&file.machine));
    if former.is_empty() {
        return;
    }
    let review = Review { world, scenario, losses, record, nodes, former };
    let (excused, destroyed) = review.judge();
    excused.into_values().for_each(|excuse| record.excuses.grant(excuse, 1));
    record.destroyed_writes = destroyed;
}

struct Review<'a> {
    world: &'a World,
    scenario: &'a Scenario,
    losses: &'a LossLog,
    record: &'a RunRecord,
    nodes: Vec<MachineId>,
    /// The former files of the nodes, the oldest first.
    former: Vec<FormerFile>,
}

/// A failure in words, and the writes that prove it.
type Violation = (String, Vec<OpId>);

impl Review<'_> {
    /// Each write is judged by the last file that held it.
    fn judge(&self) -> (BTreeMap<OpId, Excuse>, Vec<Violation>) {
        let mut missing = self.writes_in_no_file();
        let (mut excused, mut violations) = (BTreeMap::new(), Vec::new());
        if missing.is_empty() {
            return (excused, violations);
        }
        let log_files = self.files_of_logs();
        for file in self.former.iter().rev().filter(|file| could_be_loaded(file, &log_files)) {
            if missing.iter().all(|write| write.invoked > file.until) {
                continue;
            }
            let held = self.appends_in(&file.content, &missing);
            let remaining = self.appends_in(&file.content[..file.remaining_len], &missing);
            let mut destroyed = Vec::new();
            for write in missing.extract_if(.., |it| held.contains(&it.id) && !remaining.contains(&it.id)) {
                match self.excuse(write, file) {
                    Some(excuse) => excused.extend([(write.id, excuse)]),
                    None => destroyed.push(write.id),
                }
            }
            if !destroyed.is_empty() {
                let text = format!(
                    "{} has destroyed the last copy of {} acknowledged writes, which were in {}",
                    self.world.machine_name(file.machine),
                    destroyed.len(),
                    file.path
                );
                violations.push((text, destroyed));
            }
        }
        (excused, violations)
    }

    /// The acknowledged appends that neither the final data nor any file has. A run that has not recovered has only files.
    fn writes_in_no_file(&self) -> Vec<&Operation> {
        let no_data = FinalData::default();
        let lost =
            lost_writes(&self.record.history, self.record.final_data.as_ref().unwrap_or(&no_data)).lost;
        let mut missing = Vec::from_iter(lost.into_iter().filter_map(|id| self.record.operation(id)));
        for (machine, path) in self.final_paths().filter(|(_, path)| !is_temporary(path)) {
            if missing.is_empty() {
                break;
            }
            let held = self.appends_in(&self.world.read_file(machine, &path).unwrap_or_default(), &missing);
            missing.retain(|write| !held.contains(&write.id));
        }
        missing
    }

    fn final_paths(&self) -> impl Iterator<Item = (MachineId, String)> {
        let paths_on = |id: &MachineId| {
            Vec::from_iter(self.world.paths_on_disk(*id).into_iter().map(|path| (*id, path)))
        };
        self.nodes.iter().flat_map(paths_on)
    }

    fn appends_in(&self, content: &[u8], wanted: &[&Operation]) -> BTreeSet<OpId> {
        let keys = wanted.iter().map(|write| write.key.as_str()).collect();
        appends_in(content, &keys, self.scenario.start_micros())
    }

    /// The files that any manifest has ever named.
    fn files_of_logs(&self) -> BTreeSet<(MachineId, String)> {
        let mut named = BTreeSet::new();
        let mut add = |machine, path: &str, text: &[u8]| {
            let directory = &path[..path.rfind('/').map_or(0, |slash| slash + 1)];
            let names = files_of_manifest(text).unwrap_or_default();
            named.extend(names.into_iter().map(|name| (machine, format!("{directory}{name}"))));
        };
        for file in self.former.iter().filter(|file| is_manifest(&file.path)) {
            add(file.machine, &file.path, &file.content);
        }
        for (machine, path) in self.final_paths().filter(|(_, path)| is_manifest(path)) {
            add(machine, &path, &self.world.read_file(machine, &path).unwrap_or_default());
        }
        named
    }

    /// Why the write may be gone, although `file` held it.
    fn excuse(&self, write: &Operation, file: &FormerFile) -> Option<Excuse> {
        if !file.is_by_process {
            return Some(Excuse::RemovedFile);
        }
        let since = self.held_since(write, file);
        // Keys move between the shards of a cluster, and may have met their end at another node.
        let are_keys_mobile = self.scenario.cluster.is_some() || self.scenario.has_cluster_sites();
        let suspects = if are_keys_mobile { &self.nodes[..] } else { std::slice::from_ref(&file.machine) };
        if self.was_deleted(&write.key, suspects, since) {
            Some(Excuse::DeletedKey)
        } else if self
            .former
            .iter()
            .any(|it| !it.is_by_process && it.until > since && suspects.contains(&it.machine))
        {
            Some(Excuse::RemovedFile)
        } else if self.has_damaging_disk(suspects, since) {
            Some(Excuse::DamagedFile)
        } else if suspects.iter().any(|machine| self.has_discarded_rightly(*machine, since)) {
            Some(Excuse::DiscardedWrite)
        } else {
            None
        }
    }

    /// Whether the node has discarded data since then, and had no duty to keep a copy or no room for the one that it began.
    /// A group discards only what no majority has stored.
    fn has_discarded_rightly(&self, machine: MachineId, since: Mono) -> bool {
        let node = self.world.machine_name(machine);
        let has_no_duty = self.scenario.has_group()
            || self.scenario.directive(&node, "replica-keep-dataset").is_some_and(|value| value == "no");
        let lacks_room = |fault: &Fault| matches!(fault, Fault::Disk { node: full, state } if *full == node && (state.capacity.is_some() || state.read_only));
        has_no_duty && self.has_discarded(machine, since)
            || self.record.injected_faults.iter().any(|it| lacks_room(&it.fault))
                && self.losses.has_since(&Loss::History { node, has_tried_copy: true }, since)
    }

    fn has_discarded(&self, machine: MachineId, since: Mono) -> bool {
        let loss = |has_tried_copy| Loss::History { node: self.world.machine_name(machine), has_tried_copy };
        self.losses.has_since(&loss(true), since) || self.losses.has_since(&loss(false), since)
    }

    /// Only what has happened after this time explains the loss. A file that the operator has put into place has brought
    /// its writes back, whatever became of them before.
    fn held_since(&self, write: &Operation, file: &FormerFile) -> Mono {
        let node = self.world.machine_name(file.machine);
        let placements = self.record.completed_orders.iter().filter(|done| {
            matches!(done.order, Order::PutFiles { .. })
                && done.machines.first() == Some(&node)
                && done.at < file.until
        });
        placements.map(|done| done.at).fold(write.invoked, Mono::max)
    }

    /// Whether a node has removed the key since then, in a way that the scenario has asked for.
    fn was_deleted(&self, name: &str, suspects: &[MachineId], since: Mono) -> bool {
        let (db, key) = (database_of(name) as usize, Bytes::copy_from_slice(name.as_bytes()));
        let has = |loss| self.losses.has_since(&loss, since);
        let was_removed = |cause| has(Loss::Key { db, key: key.clone(), cause });
        let commands = self.commands_since(since);
        let was_sent = |full_name: &str| commands.iter().any(|it| it.row.full_name == full_name);
        // The scenario does not say which commands its programs send.
        let has_programs = !self.record.programs.is_empty();
        let is_named = has_programs || commands.iter().any(|it| it.keys.contains(&key));
        let may_flush = has_programs || commands.iter().any(SentCommand::empties_database);
        let may_empty_slot = has_programs || was_sent("cluster|flushslot") || was_sent("trimslots");
        let mut orders = self.record.completed_orders.iter().filter(|done| done.at >= since);
        has(Loss::CachedKey { db, key: key.clone() })
            || is_named && [Cause::Command, Cause::Expiry, Cause::Eviction].into_iter().any(was_removed)
            || may_flush && has(Loss::Database(db))
            || may_empty_slot && was_removed(Cause::Slot)
            || was_sent("cluster|reset") && suspects.iter().any(|machine| self.has_discarded(*machine, since))
            || orders.any(|done| self.may_have_replaced(done, name)) && was_removed(Cause::Command)
    }

    /// The commands that the scenario spells out, and that may have run since then.
    fn commands_since(&self, since: Mono) -> Vec<SentCommand> {
        let completed = &self.record.completed_orders;
        // The order that was never completed may have had its effect all the same.
        let unfinished = self.scenario.operator.get(completed.len()).map(|step| &step.get_ref().order);
        let orders =
            completed.iter().filter(|done| done.at >= since).map(|done| &done.order).chain(unfinished);
        let ordered = orders.flat_map(|order| match order {
            Order::Send { words, .. } | Order::SendOnce { words, .. } | Order::SendToProxy { words, .. } => {
                std::slice::from_ref(words)
            }
            Order::Transaction { commands, .. } | Order::Pipeline { commands, .. } => &commands[..],
            _ => &[],
        });
        let preceding = self.scenario.clients.iter().map(|group| &group.get_ref().work.preceded_by);
        ordered.chain(preceding).filter_map(|words| SentCommand::of(words)).collect()
    }

    /// After a fault, `reshard` sends MIGRATE with REPLACE. A source that has restarted from an older snapshot then
    /// overwrites the target's newer copy of the key.
    fn may_have_replaced(&self, done: &CompletedOrder, key: &str) -> bool {
        let Order::Reshard { slots: [first, last], .. } = done.order else { return false };
        (first..=last).contains(&slot_of(key.as_bytes()))
            && self.record.injected_faults.iter().any(|fault| (done.began..=done.at).contains(&fault.from))
    }

    /// Whether one of the disks has lied, changed a file, or failed an operation. A slow or full disk keeps what it has.
    fn has_damaging_disk(&self, machines: &[MachineId], since: Mono) -> bool {
        let mut faults =
            self.record.injected_faults.iter().filter(|it| it.until.is_none_or(|until| until >= since));
        let is_suspect =
            |node: &str| self.world.machine_by_name(node).is_none_or(|id| machines.contains(&id));
        machines.iter().any(|machine| self.world.has_unfaithful_disk(*machine))
            || faults.any(|it| matches!(&it.fault, Fault::Disk { node, state } if !state.fails.is_empty() && is_suspect(node)))
    }
}

/// A command of the scenario, as the command table understands it.
struct SentCommand {
    row: &'static Row,
    /// The keys from which it may take data. For a script, those that it declares.
    keys: Vec<Bytes>,
}

impl SentCommand {
    fn of(words: &[String]) -> Option<SentCommand> {
        if words.is_empty() {
            return None;
        }
        let args = OwnedArgs::from_slices(&Vec::from_iter(words.iter().map(String::as_bytes)));
        let row = CommandTable::shared().row_of(args.as_args())?;
        let found = row.command.find_keys(args.as_args()).unwrap_or_default();
        let keys = found.iter().filter(|key| key.flags.may_remove());
        Some(SentCommand { row, keys: keys.map(|key| Bytes::from(words[key.index].clone())).collect() })
    }

    fn empties_database(&self) -> bool {
        matches!(self.row.footprint, Footprint::Flush | Footprint::FlushAll | Footprint::SwapDatabases)
    }
}

/// Whether a start could have found the file. A save or a rewrite that was never finished has promised nothing.
fn could_be_loaded(file: &FormerFile, log_files: &BTreeSet<(MachineId, String)>) -> bool {
    let is_whole_snapshot =
        is_snapshot(&file.content) && !is_temporary(&file.path) && !file.path.contains(".base.");
    is_whole_snapshot || log_files.contains(&(file.machine, file.path.clone()))
}

fn is_temporary(path: &str) -> bool {
    path.rsplit('/').next().is_some_and(|name| name.starts_with("temp-") || name.ends_with(".tmp"))
}

fn is_manifest(path: &str) -> bool {
    path.ends_with(".manifest")
}
