//! Finds out which commands a script has called. The traffic shows only the script's arguments and its reply.
//!
//! After the run, the programs' surviving writes are executed again, in their order and at their times, on a node that
//! belongs to no world. MONITOR lists the calls of each script there. This changes nothing in the run, and works for real
//! servers too. That node lacks what no program has written, so each script's reply is compared with the real one.

use std::collections::{BTreeMap, BTreeSet};

use squall_node::ClientId;
use squall_resp::{Args, Value, split_line};
use squall_sim::OpId;

use super::calls::{Call, Calls, grouped};
use crate::scratch_node::ScratchNode;
use crate::traffic::{Command, normalize};

/// One execution of a script, as it was re-enacted.
pub(super) struct ScriptRun {
    /// The commands that the script has called, in their order.
    pub(super) steps: Vec<Command>,
    /// Whether it has replied as the real server did, or no real reply is known.
    pub(super) is_faithful: bool,
}

/// Re-enacts these calls of scripts. The result lacks those that could not be executed.
pub(super) fn reenact(calls: &Calls<'_>, scripts: &BTreeSet<OpId>) -> BTreeMap<OpId, ScriptRun> {
    let mut runs = BTreeMap::new();
    if scripts.is_empty() {
        return runs;
    }
    let has_survived = |call: &&Call<'_>| !call.is_lost() && calls.has_run(call);
    let writes = calls.all.iter().filter(|call| scripts.contains(&call.id) || has_survived(call));
    for mut writes in grouped(writes, |call| call.home).into_values() {
        // A blocked consumer is served in the same instant as the write that wakes it, but after that write.
        writes.sort_by_key(|call| (call.execution.at, call.blocks_for.is_some()));
        let Some(last) = writes.iter().rposition(|call| scripts.contains(&call.id)) else { continue };
        let mut stage = Stage::open(calls.scenario.start_micros());
        for call in &writes[..=last] {
            // A node that owes a reply would give it in place of a later one.
            let Some(mut reply) = stage.execute(calls, call) else { break };
            let monitored = stage.node.take_replies(stage.monitor);
            if scripts.contains(&call.id) && !matches!(reply, Value::Error(_)) {
                normalize(&mut reply);
                let steps = monitored.iter().filter_map(step_of_script).collect();
                let is_faithful = call.reply.as_ref().is_none_or(|real| *real == reply);
                runs.insert(call.id, ScriptRun { steps, is_faithful });
            }
        }
    }
    runs
}

/// The command in a line of MONITOR, if a script has called it.
fn step_of_script(line: &Value) -> Option<Command> {
    let Value::Simple(line) = line else { return None };
    let (origin, words) = line.split_once("] ")?;
    if !origin.ends_with(" lua") {
        return None;
    }
    let mut text = Vec::new();
    let mut ranges = Vec::new();
    split_line(words.as_bytes(), &mut text, &mut ranges).ok()?;
    Some(Command::called_by_script(Args::from_ranges(&text, &ranges)))
}

/// A scratch node, a client that sends the writes, and a client that monitors them.
struct Stage {
    node: ScratchNode,
    writer: ClientId,
    monitor: ClientId,
}

impl Stage {
    fn open(start_micros: u64) -> Stage {
        let mut node = ScratchNode::start(start_micros);
        let writer = node.connect();
        let monitor = node.connect();
        node.send(monitor, &["MONITOR".into()]);
        Stage { node, writer, monitor }
    }

    /// Executes a call at its time, and returns the reply.
    fn execute(&mut self, calls: &Calls<'_>, call: &Call<'_>) -> Option<Value> {
        self.node.set_time(call.execution.at);
        let mut words = call.whole_words();
        match (call.name, calls.script(call), call.result()) {
            ("eval" | "evalsha", Some(script), _) => {
                words[0] = "EVAL".into();
                words[1] = script.text.clone();
            }
            // Later commands name the entry by the ID that the real server has chosen.
            ("xadd", _, Some(Value::Bulk(id))) => {
                if let Some(position) = call.option("*") {
                    words[position] = id.clone();
                }
            }
            _ => {}
        }
        self.node.send(self.writer, &["SELECT".into(), call.database.to_string().into()])?;
        if call.blocks_for.is_none() {
            return self.node.send(self.writer, &words);
        }
        // Within a transaction, a command does not block.
        self.node.send(self.writer, &["MULTI".into()])?;
        self.node.send(self.writer, &words)?;
        self.node.send(self.writer, &["EXEC".into()])
    }
}
