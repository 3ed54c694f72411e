//! The episode in which servers are busy: they get a slow core, and a script keeps their primary from answering.

use squall_scenario_format::file::Order;
use squall_scenario_format::topology::ReplicaSet;

use super::plan::Plan;
use super::steps::words;
use crate::generate::busy::{stalling_script, sufficient_speed};

/// Such a core still serves several thousand requests a second.
const CPU_SPEED: f64 = 0.05;
/// The longest stall outlasts the default `group-timeout`.
const STALL_MS: [u64; 2] = [100, 600];

/// Adds a heavy request, if the traffic lasts long enough to meet it. Returns the `cpu_speed` that it is made for, which
/// is the file's own if it has one.
pub(crate) fn stall_primary(plan: &mut Plan<'_>, set: &ReplicaSet) -> f64 {
    let speed = plan.setup.cpu_speed.unwrap_or_else(|| sufficient_speed(plan.setup, CPU_SPEED));
    let stall_ms = plan.between(STALL_MS[0], STALL_MS[1]);
    let node = if plan.roles_have_changed && set.has_replica() { set.primary_role() } else { set.primary() };
    if plan.has_time_for(stall_ms) {
        let spec = plan.setup.nodes.iter().map(toml::Spanned::get_ref).find(|spec| spec.name == node);
        let script = stalling_script(stall_ms, spec.and_then(|spec| spec.cpu_speed).unwrap_or(speed));
        plan.add_order(Order::SendOnce { node, words: words(&["EVAL", &script, "0"]) });
        plan.now += stall_ms;
    }
    speed
}
