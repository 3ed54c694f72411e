//! The settings of a scenario that its simulated servers accept, but ignore. A real server may well obey them, so a result
//! must not suggest that they make no difference.

use std::collections::BTreeSet;

use squall_analysis::node_config::parsed_config;
use squall_runner::rules::config::Parameter;
use squall_runner::rules::config::directives::{Unsupported, unsupported};
use squall_runner::rules::config::imitation::Imitated;
use squall_scenario_format::file::{Order, Scenario};
use toml::Spanned;

/// The values of `compatible` with which further settings have an effect.
const IMITATIONS: [(&str, Imitated); 2] = [("redis", Imitated::Redis8_10), ("valkey", Imitated::Valkey9_1)];

/// A row `not tested` for each such setting, whether a configuration or an order sets it.
pub fn ignored_settings(scenario: &Scenario) -> BTreeSet<String> {
    let real_servers = scenario.real_servers();
    let nodes = scenario.nodes.iter().map(Spanned::get_ref);
    let simulated = nodes.filter(|node| real_servers.iter().all(|(name, _)| *name != node.name));
    let ordered = Vec::from_iter(scenario.operator.iter().flat_map(|step| set_by(&step.get_ref().order)));
    let mut rows = BTreeSet::new();
    for node in simulated {
        for name in scenario.server.keys().chain(node.config.keys()).chain(ordered.iter().copied()) {
            let Some(reason) = why_ignored(name) else { continue };
            if !parsed_config(scenario, node).imitated.is_some_and(|imitated| is_obeyed(name, imitated)) {
                rows.insert(format!("{name}: it has no effect in Squall, where {reason}; {}", remedy(name)));
            }
        }
    }
    rows
}

/// The names of the settings that an order changes.
pub(super) fn set_by(order: &Order) -> Vec<&String> {
    match order {
        Order::Send { words, .. } | Order::SendOnce { words, .. } | Order::SendToProxy { words, .. } => {
            set_by_command(words)
        }
        Order::Transaction { commands, .. } | Order::Pipeline { commands, .. } => {
            commands.iter().flat_map(|words| set_by_command(words)).collect()
        }
        _ => order.added_config().into_iter().flat_map(|config| config.keys()).collect(),
    }
}

fn set_by_command(words: &[String]) -> Vec<&String> {
    match words {
        [config, set, pairs @ ..]
            if config.eq_ignore_ascii_case("config") && set.eq_ignore_ascii_case("set") =>
        {
            pairs.iter().step_by(2).collect()
        }
        _ => Vec::new(),
    }
}

fn why_ignored(name: &str) -> Option<&'static str> {
    if let Some(parameter) = Parameter::by_name(name.as_bytes()) {
        return parameter.without_effect;
    }
    match unsupported(&name.to_ascii_lowercase(), &[])? {
        Unsupported::Ignored(reason) => Some(reason),
        Unsupported::Refused(_) => None,
    }
}

fn is_obeyed(name: &str, imitated: Imitated) -> bool {
    Parameter::by_name(name.as_bytes()).is_some_and(|parameter| imitated.obeys(parameter))
}

/// How the user can see the effect of a setting.
fn remedy(name: &str) -> String {
    match IMITATIONS.iter().find(|(_, imitated)| is_obeyed(name, *imitated)) {
        Some((word, _)) => format!("compatible = \"{word}\" imitates it, and --server plays a real server"),
        None => "--server plays a real server".to_owned(),
    }
}
