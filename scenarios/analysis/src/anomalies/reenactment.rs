//! Finds out which commands a script has called. The traffic shows only the script's arguments and its reply.
//!
//! After the run, the programs' surviving writes are executed again, in their order and at their times, on a node that
//! belongs to no world. MONITOR lists the calls of each script there. This changes nothing in the run, and works for real
//! servers too. That node lacks what no program has written, so each script's reply is compared with the real one.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, IoSlice};

use bytes::{Bytes, BytesMut};
use squall_clock::{Mono, Now};
use squall_node::{
    ClientId, Config, DiskDone, DiskError, DiskOp, DiskResult, Effect, Node, NodeOptions, ProcessInfo,
};
use squall_resp::{Args, Value, decode, encode_command, split_line};
use squall_sim::OpId;

use super::calls::{Call, Calls, grouped};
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
            let monitored = stage.take_replies(stage.monitor);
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

/// A node with an empty disk, a client that sends the writes, and a client that monitors them.
struct Stage {
    node: Node,
    start_micros: u64,
    now: Now,
    writer: ClientId,
    monitor: ClientId,
}

impl Stage {
    fn open(start_micros: u64) -> Stage {
        let now = Now { mono: Mono(0), unix_us: start_micros };
        let options =
            NodeOptions { config: Config::default(), seed: [0; 32], environment: ProcessInfo::default() };
        let mut node = Node::new(options, now);
        while let Some(effect) = node.poll_effect() {
            if let Effect::Disk(request) = effect {
                node.disk_done(DiskDone { ticket: request.ticket, result: on_empty_disk(&request.op) }, now);
            }
        }
        let mut connect = || node.client_opened("127.0.0.1:1".to_owned(), "127.0.0.1:6379".to_owned(), now);
        let writer = connect();
        let monitor = connect();
        let mut stage = Stage { node, start_micros, now, writer, monitor };
        stage.send(monitor, &["MONITOR".into()]);
        stage
    }

    /// Executes a call at its time, and returns the reply.
    fn execute(&mut self, calls: &Calls<'_>, call: &Call<'_>) -> Option<Value> {
        let at = call.execution.at;
        self.now = Now { mono: at, unix_us: self.start_micros + at.0 / 1_000 };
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
        self.send(self.writer, &["SELECT".into(), call.database.to_string().into()])?;
        if call.blocks_for.is_none() {
            return self.send(self.writer, &words);
        }
        // Within a transaction, a command does not block.
        self.send(self.writer, &["MULTI".into()])?;
        self.send(self.writer, &words)?;
        self.send(self.writer, &["EXEC".into()])
    }

    fn send(&mut self, client: ClientId, words: &[Bytes]) -> Option<Value> {
        let mut request = BytesMut::new();
        encode_command(&mut request, words.iter().map(|word| &word[..]));
        self.node.client_data(client, &mut request, self.now);
        while self.node.poll_effect().is_some() {}
        self.take_replies(client).pop()
    }

    fn take_replies(&mut self, client: ClientId) -> Vec<Value> {
        let mut bytes = Vec::new();
        while self.node.has_output(client) {
            let mut slices = [IoSlice::new(&[]); 16];
            let filled = self.node.output_slices(client, &mut slices);
            let before = bytes.len();
            slices[..filled].iter().for_each(|slice| bytes.extend_from_slice(slice));
            self.node.output_written(client, bytes.len() - before, self.now);
        }
        let mut replies = Vec::new();
        let mut rest = &bytes[..];
        while let Ok(Some((reply, len))) = decode(rest) {
            replies.push(reply);
            rest = &rest[len..];
        }
        replies
    }
}

fn on_empty_disk(operation: &DiskOp) -> Result<DiskResult, DiskError> {
    match operation {
        DiskOp::List { .. } => Ok(DiskResult::Names(Vec::new())),
        DiskOp::Open { .. } | DiskOp::Identify { .. } => {
            Err(DiskError { kind: ErrorKind::NotFound, message: "no such file".to_owned() })
        }
        _ => Ok(DiskResult::Done),
    }
}
