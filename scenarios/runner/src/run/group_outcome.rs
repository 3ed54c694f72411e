//! The check of `as_group` in `[recovery]`: what the operator's commands have left of a group.
//!
//! A server may stay outside only if a command explains that. Its own word or its primary's is not enough, or a bug could
//! excuse itself.

use std::collections::BTreeMap;
use std::rc::Rc;

use squall_clock::Mono;
use squall_resp::Value;
use squall_scenario_format::file::Scenario;
use squall_sim::{Testbed, TestbedHost};

use crate::nodes::convergence::nodes_to_agree;
use crate::nodes::node_client::{TIMEOUT, client, next_poll};
use crate::nodes::node_state::{NodeState, reply_text};
use crate::run::command_log::{CommandLog, LoggedCommand};
use crate::run::group_orders::field;

pub(crate) struct GroupOutcome {
    /// The servers that were removed, given up or overruled.
    pub(crate) outside: Vec<String>,
    /// Those that were overruled, and when that was first seen.
    pub(crate) overruled: BTreeMap<String, Mono>,
}

/// What a server has said in `INFO replication`.
struct Report {
    state: NodeState,
    info: String,
}

/// Waits until all commands are answered, and all servers but those outside follow one primary.
pub(crate) async fn await_group(
    host: impl TestbedHost,
    scenario: Rc<Scenario>,
    log: CommandLog,
) -> Result<GroupOutcome, String> {
    let world = host.world();
    let (since, within) = (world.now(), scenario.recovery.within.0);
    let mut overruled = BTreeMap::new();
    loop {
        let has_all_replies = !log.awaits_replies(world.now());
        let mut reports = BTreeMap::new();
        for node in nodes_to_agree(&scenario) {
            let report = ask(&host, &node).await;
            if report.as_ref().is_some_and(|report| report.state.is_overruled) {
                overruled.entry(node.clone()).or_insert(world.now());
                if serves(&host, &node).await {
                    return Err(format!("{node} serves clients, although it is overruled"));
                }
            }
            reports.insert(node, report);
        }
        match servers_outside(&reports, &log.all()) {
            Ok(outside) if has_all_replies => return Ok(GroupOutcome { outside, overruled }),
            Err(reason) if world.now() >= since + within => {
                return Err(format!("the group was not in order after {} s: {reason}", within.as_secs()));
            }
            _ => world.sleep_until(next_poll(since, world.now())).await,
        }
    }
}

/// Fails unless the remaining servers agree, and are a group or have been told to end it.
fn servers_outside(
    reports: &BTreeMap<String, Option<Report>>,
    commands: &[LoggedCommand],
) -> Result<Vec<String>, String> {
    let answering = || reports.iter().filter_map(|(node, report)| Some((node, report.as_ref()?)));
    let mut primaries =
        answering().filter(|(_, report)| report.state.is_primary && !report.state.is_overruled);
    let (name, primary) = primaries.next().ok_or("it has no primary")?;
    if let Some((other, _)) = primaries.next() {
        return Err(format!("{name} and {other} are both primaries"));
    }
    let was_done = |subcommand| commands.iter().any(|command| command.may_have_done(subcommand));
    if field(&primary.info, "group_term").is_none() && !was_done("END") {
        return Err(format!("{name} is a plain primary, although no GROUP END was accepted"));
    }
    let is_outside = |node: &String, report: Option<&Report>| {
        let host = format!("{node}:");
        let is_listed = primary.info.contains(&format!(",address={host}"));
        let names_it =
            |command: &LoggedCommand| command.words.get(2).is_some_and(|word| word.starts_with(&host));
        let was_removed = commands.iter().any(|command| command.may_have_done("REMOVE") && names_it(command));
        let is_overruled = report.is_some_and(|report| report.state.is_overruled);
        node != name && (!is_listed && was_removed || (!is_listed || is_overruled) && was_done("RECOVER"))
    };
    let mut outside = Vec::new();
    for (node, report) in reports {
        if is_outside(node, report.as_ref()) {
            outside.push(node.clone());
        } else if !report.as_ref().is_some_and(|it| node == name || it.state.link_up && !it.state.syncing) {
            return Err(format!("{node} does not follow {name}"));
        }
    }
    Ok(outside)
}

async fn ask(host: &impl TestbedHost, node: &str) -> Option<Report> {
    let info = reply_text(client(host, node, TIMEOUT).call(&[b"INFO", b"replication"]).await.ok()?)?;
    Some(Report { state: NodeState::parse_info(&info), info })
}

/// Whether the server answers a read, even one that may be stale.
async fn serves(host: &impl TestbedHost, node: &str) -> bool {
    let replies = client(host, node, TIMEOUT).pipeline(&[&[b"READONLY"], &[b"GET", b"any"]]).await;
    replies.is_ok_and(|replies| !matches!(replies.last(), Some(Value::Error(_))))
}
