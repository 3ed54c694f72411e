//! Exports the history of a run in Jepsen's format, for Elle, Knossos and other checkers: EDN, with one map on each line.
//!
//! An operation has a line for its invocation and one for its completion. After an unknown outcome its client continues
//! as a new process, because a process of Jepsen has at most one operation open. Faults and orders are those of the nemesis.

use std::collections::BTreeMap;
use std::fmt::{Display, Write};

use squall_clock::{Mono, Nanos};
use squall_runner::run::run_record::RunRecord;
use squall_scenario_format::file::Scenario;
use squall_sim::{Action, Answer, ListAccess, Operation, Outcome, WorkloadKind};

/// The models of Jepsen that workloads are exported for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Model {
    ListAppend,
    Register,
    Counter,
    Set,
}

impl Model {
    fn of(kind: WorkloadKind) -> Option<Model> {
        match kind {
            WorkloadKind::ListAppend => Some(Model::ListAppend),
            WorkloadKind::Registers => Some(Model::Register),
            WorkloadKind::Counters
            | WorkloadKind::Transactions
            | WorkloadKind::CrossSlotTransactions
            | WorkloadKind::Scripts
            | WorkloadKind::CompareAndSwap => Some(Model::Counter),
            _ if kind.is_append_only() => Some(Model::Set),
            _ => None,
        }
    }

    fn keyword(self) -> &'static str {
        match self {
            Model::ListAppend => ":list-append",
            Model::Register => ":register",
            Model::Counter => ":counter",
            Model::Set => ":set",
        }
    }
}

/// An operation in Jepsen's terms.
struct Call {
    model: Model,
    function: &'static str,
    /// The value of the invocation.
    argument: String,
    /// The value of the completion.
    result: String,
}

/// One line of the history.
struct Event {
    at: Mono,
    /// At equal times, invocations come first. That claims no order which the clients have not seen.
    is_completion: bool,
    /// The entries of the map, apart from its index and time.
    entries: String,
}

#[derive(Default)]
struct Export {
    events: Vec<Event>,
    /// The current process of each client, and the time from which it is free.
    processes: BTreeMap<String, (u64, Mono)>,
    process_count: u64,
}

/// The clients of a scenario whose operations a history cannot have, each group as `name (workload)`. It is an error if that
/// leaves none.
pub fn clients_left_out(scenario: &Scenario) -> Result<Vec<String>, String> {
    let groups = scenario.clients.iter().map(toml::Spanned::get_ref);
    let left_out: Vec<String> = groups
        .filter(|group| Model::of(group.work.kind).is_none())
        .map(|group| format!("{} ({})", group.name, group.work.kind.name_and_meaning().0))
        .collect();
    if left_out.len() < scenario.clients.len() {
        return Ok(left_out);
    }
    let kinds = WorkloadKind::ALL.iter().filter(|kind| Model::of(**kind).is_some());
    let names: Vec<&str> = kinds.map(|kind| kind.name_and_meaning().0).collect();
    Err(format!("--history needs [[clients]] with one of the workloads {}", names.join(", ")))
}

/// The history of a run. Times are in nanoseconds since the beginning of the scenario.
pub(crate) fn history(scenario: &Scenario, record: &RunRecord) -> String {
    let mut models = BTreeMap::new();
    for group in scenario.clients.iter().map(toml::Spanned::get_ref) {
        models.extend(
            Model::of(group.work.kind)
                .into_iter()
                .flat_map(|model| group.machine_names().map(move |name| (name, model))),
        );
    }
    let mut export = Export::default();
    let mut keys = BTreeMap::new();
    for (operation, of_session) in record.history.iter().zip(record.history_by_session().iter()) {
        let Some(&model) = models.get(&operation.client) else { continue };
        keys.insert(operation.key.as_str(), model);
        export.add_operation(of_session, &call_of(model, operation, record), record.stopped);
    }
    export.add_nemesis(record);
    export.add_final_reads(record, &keys);
    export.events.sort_by_key(|event| (event.at, event.is_completion));
    let mut text = String::new();
    for (index, Event { at, entries, .. }) in export.events.iter().enumerate() {
        let _ = writeln!(text, "{{:index {index}, :time {}, {entries}}}", at.since(record.begin).0);
    }
    text
}

impl Export {
    fn add_operation(&mut self, operation: &Operation, call: &Call, stopped: Mono) {
        let completed = operation.completed.unwrap_or(stopped);
        let details = format!(", :node {}, :operation {}", quoted(&operation.node), operation.id.0);
        // Each earlier attempt may have been applied, too. In a set, that would change nothing.
        if operation.action != Action::Read && call.model != Model::Set {
            for _ in 1..operation.sends {
                let attempt = Outcome::Unknown("sent again".to_owned());
                self.add_call("an earlier attempt", [operation.invoked, completed], call, &attempt, &details);
            }
        }
        self.add_call(&operation.client, [operation.invoked, completed], call, &operation.outcome, &details);
    }

    fn add_call(&mut self, client: &str, times: [Mono; 2], call: &Call, outcome: &Outcome, details: &str) {
        let (process, free_from) = self.processes.remove(client).unwrap_or_else(|| {
            self.process_count += 1;
            (self.process_count - 1, Mono(0))
        });
        // In an open loop, an operation counts from its scheduled time, when its client may still have been busy.
        let invoked = times[0].max(free_from);
        let completed = times[1].max(invoked);
        let (kind, value, error) = match outcome {
            // A counter of Jepsen has one value, so a reply with two different halves cannot be given as a result.
            Outcome::Done(Answer::Torn(..)) => (":info", &call.argument, Some(outcome.to_string())),
            Outcome::Done(_) => (":ok", &call.result, None),
            Outcome::Refused(reason) => (":fail", &call.argument, Some(reason.clone())),
            Outcome::Unknown(reason) => (":info", &call.argument, Some(reason.clone())),
            Outcome::Pending => (":info", &call.argument, Some("the run has ended".to_owned())),
        };
        if kind != ":info" {
            self.processes.insert(client.to_owned(), (process, completed + Nanos(1)));
        }
        let entries = |kind: &str, value: &str| {
            let workload = call.model.keyword();
            format!(
                ":type {kind}, :process {process}, :f {}, :value {value}, :workload {workload}{details}",
                call.function
            )
        };
        let error = error.map(|error| format!(", :error {}", quoted(&error))).unwrap_or_default();
        self.events.push(Event {
            at: invoked,
            is_completion: false,
            entries: entries(":invoke", &call.argument),
        });
        self.events.push(Event {
            at: completed,
            is_completion: true,
            entries: entries(kind, value) + &error,
        });
    }

    fn add_nemesis(&mut self, record: &RunRecord) {
        for injected in &record.injected_faults {
            let settings = serde_json::to_value(&injected.fault).unwrap_or_default();
            let name = settings["fault"].as_str().unwrap_or("fault");
            self.add_nemesis_call(
                injected.from,
                &format!(":start-{name}"),
                &injected.fault,
                &injected.machines,
            );
            if let Some(until) = injected.until {
                self.add_nemesis_call(until, &format!(":stop-{name}"), &injected.fault, &injected.machines);
            }
        }
        for order in &record.completed_orders {
            self.add_nemesis_call(order.at, ":order", &order.order, &order.machines);
        }
    }

    /// The nemesis writes `:info` both for an invocation and for its completion.
    fn add_nemesis_call(&mut self, at: Mono, function: &str, what: &dyn Display, machines: &[String]) {
        let value = quoted(&what.to_string());
        let nodes = spaced(machines.iter().map(|name| quoted(name)));
        let entries =
            format!(":type :info, :process :nemesis, :f {function}, :value {value}, :nodes [{nodes}]");
        self.events.push(Event { at, is_completion: false, entries: entries.clone() });
        self.events.push(Event { at, is_completion: false, entries });
    }

    /// Adds what the testbed has read after the clients had stopped. `keys` are those of the exported operations.
    fn add_final_reads(&mut self, record: &RunRecord, keys: &BTreeMap<&str, Model>) {
        let Some(data) = &record.final_data else { return };
        let read = |model, key: &str, value: String| Call {
            model,
            function: ":read",
            argument: format!("[{} nil]", quoted(key)),
            result: format!("[{} {value}]", quoted(key)),
        };
        let mut calls = Vec::new();
        for (list, elements) in &record.final_lists {
            calls.push(transaction(&[ListAccess::Read {
                list: list.clone(),
                elements: Some(elements.clone()),
            }]));
        }
        for (key, &model) in keys {
            calls.extend(data.counters.get(*key).map(|count| read(model, key, count.to_string())));
            calls.extend(
                data.appended.get(*key).map(|elements| read(model, key, format!("[{}]", spaced(elements)))),
            );
        }
        let end = self.events.iter().map(|event| event.at).fold(record.stopped, Mono::max) + Nanos(1);
        for call in calls {
            self.add_call(
                "the final reads",
                [end, end],
                &call,
                &Outcome::Done(Answer::Acknowledged),
                ", :final? true",
            );
        }
    }
}

/// The values of registers, counters and sets are pairs of a key and a value, as `jepsen.independent` has them.
fn call_of(model: Model, operation: &Operation, record: &RunRecord) -> Call {
    if model == Model::ListAppend {
        return transaction(record.transactions.get(&operation.id).map_or(&[], Vec::as_slice));
    }
    let number = operation.id.0.to_string();
    let (function, argument) = match operation.action {
        Action::Read => (":read", "nil"),
        Action::Write => (":write", number.as_str()),
        Action::Increment => (":add", "1"),
        _ => (":add", number.as_str()),
    };
    let result = match operation.outcome {
        Outcome::Done(Answer::Value(Some(value))) => value.to_string(),
        Outcome::Done(Answer::Count(count)) if operation.action == Action::Read => count.to_string(),
        _ => argument.to_owned(),
    };
    let key = quoted(&operation.key);
    Call { model, function, argument: format!("[{key} {argument}]"), result: format!("[{key} {result}]") }
}

fn transaction(accesses: &[ListAccess]) -> Call {
    let value = |with_results: bool| {
        let steps = accesses.iter().map(|access| match access {
            ListAccess::Append { list, element } => format!("[:append {} {element}]", quoted(list)),
            ListAccess::Read { list, elements: Some(elements) } if with_results => {
                format!("[:r {} [{}]]", quoted(list), spaced(elements))
            }
            _ => format!("[:r {} nil]", quoted(access.list())),
        });
        format!("[{}]", spaced(steps))
    };
    Call { model: Model::ListAppend, function: ":txn", argument: value(false), result: value(true) }
}

fn spaced(items: impl IntoIterator<Item = impl Display>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(" ")
}

/// A string of EDN, whose readers take the escapes of JSON.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
