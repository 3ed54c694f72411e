//! The queue of scripts. A script that ends with status 1 is tried again later; one that takes too long is killed.

use std::collections::VecDeque;

use squall_base::LogLevel;
use squall_clock::{Mono, Nanos};

use crate::core::Core;
use crate::effect::{Effect, ScriptEnd, ScriptId};

const QUEUED_MAX: usize = 256;
const RUNNING_MAX: usize = 16;
const RETRIES_MAX: u32 = 10;

#[derive(Default)]
pub(crate) struct Scripts {
    queue: VecDeque<Script>,
    last_id: u64,
}

pub(crate) struct Script {
    id: ScriptId,
    pub path: String,
    pub arguments: Vec<String>,
    pub retries: u32,
    pub state: ScriptState,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ScriptState {
    Waiting { until: Mono },
    Running { since: Mono, is_killed: bool },
}

impl Scripts {
    pub fn iter(&self) -> impl Iterator<Item = &Script> {
        self.queue.iter()
    }

    pub fn running(&self) -> usize {
        self.queue.iter().filter(|script| matches!(script.state, ScriptState::Running { .. })).count()
    }

    pub fn len(&self) -> usize {
        self.queue.len()
    }
}

impl Core {
    pub fn schedule_script(&mut self, path: &str, arguments: Vec<String>) {
        self.scripts.last_id += 1;
        let (id, state) = (ScriptId(self.scripts.last_id), ScriptState::Waiting { until: self.now.mono });
        self.scripts.queue.push_back(Script { id, path: path.to_owned(), arguments, retries: 0, state });
        if self.scripts.len() > QUEUED_MAX {
            // Scripts that run stay; of the others the oldest goes.
            let is_waiting = |script: &Script| matches!(script.state, ScriptState::Waiting { .. });
            if let Some(oldest) = self.scripts.queue.iter().position(is_waiting) {
                self.scripts.queue.remove(oldest);
            }
        }
    }

    /// Starts scripts that are due, and kills those that run for too long.
    pub fn advance_scripts(&mut self) {
        let now = self.now.mono;
        let runtime_max = Nanos::from_millis(self.timings.script_runtime_max_ms);
        let mut running = self.scripts.running();
        for script in &mut self.scripts.queue {
            let effect = match &mut script.state {
                ScriptState::Waiting { until } if *until <= now && running < RUNNING_MAX => {
                    running += 1;
                    script.state = ScriptState::Running { since: now, is_killed: false };
                    let (path, arguments) = (script.path.clone(), script.arguments.clone());
                    Effect::RunScript { script: script.id, path, arguments }
                }
                ScriptState::Running { since, is_killed }
                    if !*is_killed && now.since(*since) > runtime_max =>
                {
                    *is_killed = true;
                    Effect::KillScript { script: script.id }
                }
                _ => continue,
            };
            self.effects.push_back(effect);
        }
    }

    pub fn script_ended(&mut self, id: ScriptId, end: ScriptEnd) {
        let Some(at) = self.scripts.queue.iter().position(|script| script.id == id) else { return };
        let wants_retry = matches!(end, ScriptEnd::Exited(1) | ScriptEnd::Killed);
        let (now, delay) = (self.now.mono, self.timings.script_retry_delay_ms);
        let script = &mut self.scripts.queue[at];
        if wants_retry && script.retries < RETRIES_MAX {
            let rest = Nanos::from_millis(delay << script.retries);
            script.retries += 1;
            script.state = ScriptState::Waiting { until: now + rest };
            return;
        }
        let script = self.scripts.queue.remove(at).expect("it was found above");
        if end != ScriptEnd::Exited(0) {
            let text = format!("{} {end:?}", script.path);
            self.event(LogLevel::Warning, "-script-error", &text);
        }
    }
}
