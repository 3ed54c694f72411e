//! What SENTINEL MASTERS, REPLICAS and SENTINELS show: pairs of names and values, all of them text.

use squall_clock::Mono;
use squall_sentinel_format::{Condition, Fields, Instance, replication_fields};

use crate::core::Core;
use crate::failover::Step;
use crate::link::{Health, Link};
use crate::peer::{Opinion, Peer};
use crate::replica_set::ReplicaSet;
use crate::server::{Role, Server, Stage};

pub(super) fn primary_fields(core: &Core, replica_set: &ReplicaSet) -> Fields {
    let server = replica_set.primary();
    let address = replica_set.shown(core, &replica_set.current_primary().address);
    let mut flags = Vec::new();
    if replica_set.is_objectively_down() {
        flags.push("o_down");
    }
    if replica_set.failover.is_some() {
        flags.push("failover_in_progress");
    }
    let condition = condition(core, server.down_since, &server.commands);
    let mut fields =
        Instance::primary(&replica_set.name, address).fields(&server.info.run_id, condition, &flags);
    if let Some(failover) = &replica_set.failover {
        fields.push(("failover-state", step_name(&failover.step).to_owned()));
    }
    add_link(&mut fields, core, &server.commands, &server.health);
    if let Some(since) = replica_set.objectively_down_since {
        fields.push(("o-down-time", core.now.mono.since(since).as_millis().to_string()));
    }
    add_report(&mut fields, core, replica_set, server);
    let settings = &replica_set.settings;
    fields.extend([
        ("config-epoch", replica_set.config_epoch.to_string()),
        ("num-slaves", replica_set.replicas().count().to_string()),
        ("num-other-sentinels", replica_set.opinions.len().to_string()),
        ("quorum", settings.quorum.to_string()),
        ("failover-timeout", settings.failover_timeout_ms.to_string()),
        ("parallel-syncs", settings.parallel_syncs.to_string()),
    ]);
    for (name, script) in [
        ("notification-script", &settings.notification_script),
        ("client-reconfig-script", &settings.reconfig_script),
    ] {
        if !script.is_empty() {
            fields.push((name, script.clone()));
        }
    }
    fields
}

pub(super) fn replica_fields(core: &Core, replica_set: &ReplicaSet, server: &Server) -> Fields {
    let address = replica_set.shown(core, &server.address);
    let flag = server.reconfiguration.map(|state| match state.stage {
        Stage::Sent => "reconf_sent",
        Stage::InProgress => "reconf_inprog",
        Stage::Done => "reconf_done",
    });
    let info = &server.info;
    let condition = condition(core, server.down_since, &server.commands);
    let mut fields = Instance::replica(address).fields(&info.run_id, condition, flag.as_slice());
    add_link(&mut fields, core, &server.commands, &server.health);
    add_report(&mut fields, core, replica_set, server);
    let down_ms = info.link_down_seconds.filter(|_| !info.is_linked).unwrap_or_default() * 1_000;
    fields.push(("master-link-down-time", down_ms.to_string()));
    fields.extend(replication_fields(info.primary.as_ref(), info.is_linked, info.priority));
    fields.extend([
        ("slave-repl-offset", info.offset.to_string()),
        ("replica-announced", u8::from(info.is_announced).to_string()),
    ]);
    fields
}

pub(super) fn sentinel_fields(
    core: &Core,
    replica_set: &ReplicaSet,
    id: &str,
    peer: &Peer,
    opinion: &Opinion,
) -> Fields {
    let flag = opinion.primary_down.is_some_and(|(_, is_down)| is_down).then_some("master_down");
    let condition = condition(core, opinion.down_since, &peer.link);
    let mut fields = Instance::sentinel(id, peer.address.clone()).fields(id, condition, flag.as_slice());
    add_link(&mut fields, core, &peer.link, &peer.health);
    let (leader, epoch) = opinion.vote.clone().unwrap_or_else(|| ("?".to_owned(), 0));
    fields.extend([
        ("down-after-milliseconds", replica_set.settings.down_after_ms.to_string()),
        ("last-hello-message", core.now.mono.since(opinion.hello_at).as_millis().to_string()),
        ("voted-leader", leader),
        ("voted-leader-epoch", epoch.to_string()),
    ]);
    fields
}

fn condition(core: &Core, down_since: Option<Mono>, link: &Link) -> Condition {
    Condition {
        down_for: down_since.map(|since| core.now.mono.since(since)),
        is_disconnected: !link.is_open(),
    }
}

fn add_link(fields: &mut Fields, core: &Core, link: &Link, health: &Health) {
    let ago = |at: Mono| core.now.mono.since(at).as_millis().to_string();
    fields.extend([
        ("link-pending-commands", link.pending().to_string()),
        ("link-refcount", "1".to_owned()),
        ("last-ping-sent", health.unanswered_since.map_or_else(|| "0".to_owned(), ago)),
        ("last-ok-ping-reply", ago(health.available_at)),
        ("last-ping-reply", ago(health.answered_at)),
    ]);
}

fn add_report(fields: &mut Fields, core: &Core, replica_set: &ReplicaSet, server: &Server) {
    let ago = |at: Mono| core.now.mono.since(at).as_millis().to_string();
    let role = match server.reported {
        Role::Primary => "master",
        Role::Replica => "slave",
    };
    fields.extend([
        ("down-after-milliseconds", replica_set.settings.down_after_ms.to_string()),
        ("info-refresh", server.info_at.map_or_else(|| "0".to_owned(), ago)),
        ("role-reported", role.to_owned()),
        ("role-reported-time", ago(server.reported_at)),
    ]);
}

/// The names of Redis Sentinel's states.
fn step_name(step: &Step) -> &'static str {
    match step {
        Step::Electing => "wait_start",
        Step::Selecting => "select_slave",
        Step::Promoting { is_ordered: false, .. } => "send_slaveof_noone",
        Step::PlannedFailover(_) | Step::Promoting { .. } => "wait_promotion",
        Step::Reconfiguring(_) => "reconf_slaves",
    }
}
