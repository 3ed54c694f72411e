//! What SENTINEL MASTERS, REPLICAS and SENTINELS show: pairs of names and values, all of them text.

use squall_clock::Mono;
use squall_resp::Reply;

use crate::core::Core;
use crate::failover::Step;
use crate::link::{Health, Link};
use crate::peer::{Opinion, Peer};
use crate::replica_set::ReplicaSet;
use crate::server::{Role, Server, Stage};

type Fields = Vec<(&'static str, String)>;

pub(super) fn write_fields(reply: &mut Reply<'_>, fields: &Fields) {
    reply.map(fields.len());
    for (name, value) in fields {
        reply.bulk_str(name);
        reply.bulk_str(value);
    }
}

pub(super) fn primary_fields(core: &Core, replica_set: &ReplicaSet) -> Fields {
    let server = replica_set.primary();
    let address = replica_set.shown(core, &replica_set.current_primary().address);
    let mut fields: Fields = vec![("name", replica_set.name.clone()), ("ip", address.host)];
    fields.push(("port", address.port.to_string()));
    fields.push(("runid", server.info.run_id.clone()));
    let mut flags = vec!["master"];
    add_health_flags(&mut flags, server.down_since, &server.commands);
    if replica_set.is_objectively_down() {
        flags.push("o_down");
    }
    if let Some(failover) = &replica_set.failover {
        flags.push("failover_in_progress");
        fields.push(("failover-state", step_name(&failover.step).to_owned()));
    }
    fields.push(("flags", flags.join(",")));
    add_link(&mut fields, core, &server.commands, &server.health, server.down_since);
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
    let mut fields: Fields =
        vec![("name", format!("{}:{}", address.host, address.port)), ("ip", address.host.clone())];
    fields.push(("port", address.port.to_string()));
    fields.push(("runid", server.info.run_id.clone()));
    let mut flags = vec!["slave"];
    add_health_flags(&mut flags, server.down_since, &server.commands);
    match server.reconfiguration.map(|state| state.stage) {
        Some(Stage::Sent) => flags.push("reconf_sent"),
        Some(Stage::InProgress) => flags.push("reconf_inprog"),
        Some(Stage::Done) => flags.push("reconf_done"),
        None => {}
    }
    fields.push(("flags", flags.join(",")));
    add_link(&mut fields, core, &server.commands, &server.health, server.down_since);
    add_report(&mut fields, core, replica_set, server);
    let info = &server.info;
    let (host, port) = match &info.primary {
        Some(primary) => (primary.host.clone(), primary.port),
        None => ("?".to_owned(), 0),
    };
    let down_ms = info.link_down_seconds.filter(|_| !info.is_linked).unwrap_or_default() * 1_000;
    fields.extend([
        ("master-link-down-time", down_ms.to_string()),
        ("master-link-status", if info.is_linked { "ok" } else { "err" }.to_owned()),
        ("master-host", host),
        ("master-port", port.to_string()),
        ("slave-priority", info.priority.to_string()),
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
    let mut fields: Fields = vec![("name", id.to_owned()), ("ip", peer.address.host.clone())];
    fields.push(("port", peer.address.port.to_string()));
    fields.push(("runid", id.to_owned()));
    let mut flags = vec!["sentinel"];
    add_health_flags(&mut flags, opinion.down_since, &peer.link);
    if opinion.primary_down.is_some_and(|(_, is_down)| is_down) {
        flags.push("master_down");
    }
    fields.push(("flags", flags.join(",")));
    add_link(&mut fields, core, &peer.link, &peer.health, opinion.down_since);
    let (leader, epoch) = opinion.vote.clone().unwrap_or_else(|| ("?".to_owned(), 0));
    fields.extend([
        ("down-after-milliseconds", replica_set.settings.down_after_ms.to_string()),
        ("last-hello-message", core.now.mono.since(opinion.hello_at).as_millis().to_string()),
        ("voted-leader", leader),
        ("voted-leader-epoch", epoch.to_string()),
    ]);
    fields
}

fn add_health_flags(flags: &mut Vec<&str>, down_since: Option<Mono>, link: &Link) {
    if down_since.is_some() {
        // Clients look for this word at the beginning or anywhere.
        flags.insert(0, "s_down");
    }
    if !link.is_open() {
        flags.push("disconnected");
    }
}

fn add_link(fields: &mut Fields, core: &Core, link: &Link, health: &Health, down_since: Option<Mono>) {
    let ago = |at: Mono| core.now.mono.since(at).as_millis().to_string();
    fields.extend([
        ("link-pending-commands", link.pending().to_string()),
        ("link-refcount", "1".to_owned()),
        ("last-ping-sent", health.unanswered_since.map_or_else(|| "0".to_owned(), ago)),
        ("last-ok-ping-reply", ago(health.available_at)),
        ("last-ping-reply", ago(health.answered_at)),
    ]);
    if let Some(since) = down_since {
        fields.push(("s-down-time", ago(since)));
    }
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
