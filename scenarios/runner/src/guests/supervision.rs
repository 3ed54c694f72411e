//! What a supervisor knows of a `[[program]]`: how it is started, whether it is ready, and whether it keeps ending.

use std::cell::Cell;

use squall_clock::{Mono, Nanos};
use squall_scenario_format::programs::{ProgramSpec, last_line, shell_word};
use squall_scenario_format::variables::VariableTable;
use squall_sim::{MachineId, World};

/// The loop around `ready.run` prints this line when the command has succeeded.
const PROBE_PASSED: &str = "squall: the readiness probe has passed";
/// A service has recovered once it has run this long.
const STABLE_AFTER: Nanos = Nanos::from_secs(5);

#[derive(Default)]
pub(super) struct Supervision {
    has_printed: Cell<bool>,
    has_passed_probe: Cell<bool>,
    /// When the program last ended by itself, and was to be restarted.
    last_exit: Cell<Option<Mono>>,
    /// Whether that end came within `STABLE_AFTER` of the one before.
    ended_again: Cell<bool>,
}

impl Supervision {
    /// Forgets what the last process has shown, and returns the command line of the next.
    pub(super) fn start(&self, spec: &ProgramSpec, variables: &VariableTable) -> Vec<String> {
        self.has_printed.set(false);
        self.has_passed_probe.set(false);
        let mut script = if spec.load.is_some() {
            squall_http_load::script::COMMAND.to_owned()
        } else {
            variables.fill_command(&spec.run)
        };
        if let Some(probe) = spec.ready.as_ref().and_then(|ready| ready.run.as_deref()) {
            let probe = shell_word(&variables.fill_command(probe));
            // The loop is an orphan, so that the program has no child which it did not start.
            let attempts = format!("until sleep 0.5; /bin/sh -c {probe} >/dev/null 2>&1; do :; done");
            script = format!("({{ {attempts}; echo {PROBE_PASSED}; }} &); {script}");
        }
        if let Some(user) =
            spec.user.as_deref().filter(|_| rustix::process::geteuid().is_root()).map(shell_word)
        {
            let ids = format!("--reuid={user} --regid=\"$(id -g -- {user})\" --clear-groups");
            script = format!("exec setpriv {ids} /bin/sh -c {}", shell_word(&script));
        }
        vec!["/bin/sh".to_owned(), "-c".to_owned(), script]
    }

    /// Notes a line of output, and returns what the program itself has printed of it.
    pub(super) fn read<'a>(&self, spec: &ProgramSpec, line: &'a str) -> Option<&'a str> {
        let Some(ready) = &spec.ready else { return Some(line) };
        // The probe shares the program's output, so its mark may follow an unfinished line of the program.
        let before_mark = line.strip_suffix(PROBE_PASSED);
        let own = before_mark.unwrap_or(line);
        self.has_passed_probe.update(|passed| passed || before_mark.is_some());
        self.has_printed
            .update(|printed| printed || ready.output.as_ref().is_some_and(|text| own.contains(text)));
        (before_mark != Some("")).then_some(own)
    }

    /// The first condition of `ready` that does not hold, in words.
    pub(super) fn unmet(&self, spec: &ProgramSpec, world: &World, machine: MachineId) -> Option<String> {
        let ready = spec.ready.as_ref()?;
        let port = ready.port.filter(|port| !world.listens_at(machine, *port));
        let output = ready.output.as_ref().filter(|_| !self.has_printed.get());
        let probe = ready.run.as_ref().filter(|_| !self.has_passed_probe.get());
        port.map(|port| format!("nothing listens at port {port}"))
            .or_else(|| output.map(|text| format!("it has not printed `{text}`")))
            .or_else(|| probe.map(|probe| format!("`{}` does not succeed", last_line(probe))))
    }

    pub(super) fn exited(&self, now: Mono) {
        self.ended_again.set(!self.is_stable(now));
        self.last_exit.set(Some(now));
    }

    pub(super) fn was_restarted(&self) -> bool {
        self.last_exit.get().is_some()
    }

    /// Whether the program has ended twice in quick succession, and has not run for `STABLE_AFTER` since.
    pub(super) fn keeps_ending(&self, now: Mono) -> bool {
        self.ended_again.get() && !self.is_stable(now)
    }

    pub(super) fn is_stable(&self, now: Mono) -> bool {
        self.last_exit.get().is_none_or(|exit| now.since(exit) >= STABLE_AFTER)
    }
}
