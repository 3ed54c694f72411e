//! INFO: the state of the server as text, in sections. `info_stats.rs` and `info_memory.rs` have the
//! statistics and memory sections; the node writes persistence and replication.

use std::fmt::Write as _;

use super::info_fields::InfoSource;
pub use super::info_fields::{FieldValue, InfoFields};
use super::{health, info_memory, info_stats, server};
use crate::config::{Choice, Config};
use crate::connection::{mode_name, shows_cluster};
use crate::modules::modules_section;
use crate::node_control::NodeSection;
use crate::search::statistics::describe_indexes;
use crate::state::census::Census;
use crate::stats::IoThreadStats;
use crate::table::{Argument, Category, Flag};
use crate::{Command, CommandResult, Context, Engine, NodeControl, REDIS_VERSION, SQUALL_VERSION};

pub(super) const INFO: Command = server("info", -1, info, &[Flag::Loading, Flag::Stale])
    .acl(&[Category::Dangerous])
    .tips(&["nondeterministic_output", "request_policy:all_shards", "response_policy:special"])
    .summary("Returns information and statistics about the server.")
    .history(&[("7.0.0", "Added several sections.")])
    .arguments(&[Argument::string("section").multiple().optional()]);

/// A section: its name as an argument, its heading, whether INFO without arguments includes it, and the
/// function that writes it.
struct Section {
    name: &'static str,
    heading: &'static str,
    by_default: bool,
    write: fn(&InfoSource<'_>, &mut String),
}

impl Section {
    fn lines(&self, source: &InfoSource<'_>) -> Vec<u8> {
        if self.name == "errorstats" {
            return info_stats::error_lines(source);
        }
        let mut text = String::with_capacity(1024);
        (self.write)(source, &mut text);
        text.into_bytes()
    }
}

const fn section(
    name: &'static str,
    heading: &'static str,
    by_default: bool,
    write: fn(&InfoSource<'_>, &mut String),
) -> Section {
    Section { name, heading, by_default, write }
}

const SECTIONS: &[Section] = &[
    section("server", "Server", true, server_section),
    section("clients", "Clients", true, clients_section),
    section("memory", "Memory", true, info_memory::memory_section),
    section("persistence", "Persistence", true, |source, text| {
        source.node.info(source.engine, NodeSection::Persistence, text);
    }),
    section("threads", "Threads", true, threads_section),
    section("stats", "Stats", true, info_stats::stats_section),
    section("replication", "Replication", true, replication_section),
    section("sites", "Sites", true, |source, text| source.node.info(source.engine, NodeSection::Sites, text)),
    section("cpu", "CPU", true, cpu_section),
    section("modules", "Modules", true, |_, text| modules_section(text)),
    section("search", "Search", false, |source, text| describe_indexes(&source.engine.data, text)),
    section("commandstats", "Commandstats", false, info_stats::command_section),
    section("errorstats", "Errorstats", true, info_stats::error_section),
    section("latencystats", "Latencystats", false, info_stats::latency_section),
    section("cluster", "Cluster", true, |source, text| {
        InfoFields(text).add("cluster_enabled", shows_cluster(source.engine, source.caller));
        if shows_cluster(source.engine, source.caller)
            && !source.engine.config.cluster_whole_databases.is_empty()
        {
            InfoFields(text)
                .add("cluster_whole_databases", source.engine.whole_databases.configured.as_str());
        }
    }),
    section("shards", "Shards", true, shards_section),
    section("keyspace", "Keyspace", true, keyspace_section),
];

/// The text of all sections.
pub fn all_sections(engine: &Engine, node: &dyn NodeControl) -> String {
    let source = InfoSource::new(engine, node, None);
    SECTIONS.iter().fold(String::new(), |mut text, section| {
        (section.write)(&source, &mut text);
        text
    })
}

fn info(context: &mut Context<'_>) -> CommandResult {
    let wanted: Vec<Vec<u8>> = context.args.iter().skip(1).map(<[u8]>::to_ascii_lowercase).collect();
    let named = |name: &str| wanted.iter().any(|arg| arg == name.as_bytes());
    let every = named("all") || named("everything");
    let defaults = wanted.is_empty() || named("default");
    context.engine.clients.settle(context.engine.data.now.mono);
    let source = InfoSource::new(context.engine, context.node, Some(context.session));
    // Enough for the usual sections.
    let mut text = Vec::with_capacity(4096);
    let is_site = !source.engine.config.site_id.is_empty();
    let exists = |section: &&Section| match section.name {
        "sites" => is_site,
        "shards" => source.engine.config.shard.is_some(),
        _ => true,
    };
    for section in SECTIONS.iter().filter(exists) {
        // In Redis, the sections of modules belong to `modules`.
        if every
            || named(section.name)
            || section.name == "search" && named("modules")
            || defaults && section.by_default
        {
            if !text.is_empty() {
                text.extend(b"\r\n");
            }
            text.extend(format!("# {}\r\n", section.heading).as_bytes());
            text.extend(section.lines(&source));
        }
    }
    context.reply.verbatim("txt", &text);
    Ok(())
}

fn replication_section(source: &InfoSource<'_>, text: &mut String) {
    let start = text.len();
    source.node.info(source.engine, NodeSection::Replication, text);
    if !source.caller.is_some_and(|session| source.engine.hides_nodes_from(session)) {
        return;
    }
    let is_replica =
        |name: &str| name.strip_prefix("slave").is_some_and(|rest| rest.parse::<usize>().is_ok());
    for (name, value) in text.split_off(start).lines().filter_map(|line| line.split_once(':')) {
        match name {
            "connected_slaves" => InfoFields(text).add(name, "0"),
            "master_host" | "master_port" => {}
            _ if is_replica(name) || name.starts_with("group_") => {}
            _ => InfoFields(text).add(name, value),
        }
    }
}

fn server_section(source: &InfoSource<'_>, text: &mut String) {
    let engine = source.engine;
    let (config, process) = (&engine.config, &engine.process_info);
    let uptime = engine.data.now.mono.since(engine.started.mono).as_secs();
    let mode = mode_name(engine, source.caller);
    // With `shards`, the ordinary port is the one that has all data.
    let hides_port =
        config.shard.is_none() && source.caller.is_some_and(|session| engine.hides_nodes_from(session));
    let ports =
        if hides_port { [config.proxy_port, config.tls_proxy_port] } else { [config.port, config.tls_port] };
    let _ = write!(
        text,
        "redis_version:{REDIS_VERSION}\r\nsquall_version:{SQUALL_VERSION}\r\nredis_git_sha1:{}\r\n\
         redis_git_dirty:0\r\nredis_build_id:0\r\nredis_mode:{mode}\r\nos:{}\r\narch_bits:{}\r\n\
         monotonic_clock:POSIX clock_gettime\r\nmultiplexing_api:{}\r\natomicvar_api:c11-builtin\r\n\
         gcc_version:0.0.0\r\nprocess_id:{}\r\nprocess_supervised:{}\r\nrun_id:{}\r\ntcp_port:{}\r\n\
         server_time_usec:{}\r\nuptime_in_seconds:{uptime}\r\nuptime_in_days:{}\r\nhz:{}\r\nconfigured_hz:{}\r\n\
         lru_clock:{}\r\nexecutable:{}\r\nconfig_file:{}\r\nio_threads_active:{}\r\n",
        process.commit.unwrap_or("00000000"),
        process.os,
        usize::BITS,
        process.multiplexing_api,
        process.process_id,
        config.supervised.name(),
        engine.run_id,
        ports.into_iter().find(|port| *port != 0).unwrap_or(0),
        engine.data.now.unix_us,
        uptime / 86_400,
        config.hz,
        config.hz,
        squall_dataset::access_clock::lru_clock(engine.data.now) & 0xff_ffff,
        process.executable,
        config.config_file,
        u8::from(config.io_threads > 1),
    );
    if !config.availability_zone.is_empty() {
        InfoFields(text).add("availability_zone", config.availability_zone.as_str());
    }
    if let Some(deadline) = engine.data.write_holds.by_shutdown {
        InfoFields(text).add("shutdown_in_milliseconds", deadline.since(engine.data.now.mono).as_millis());
    }
    if config.uses_tls() {
        for (role, expiry) in &engine.certificate_expiry {
            let seconds = expiry.saturating_sub_unsigned(engine.data.now.unix_seconds());
            let _ = write!(text, "tls_{role}_cert_expires_in_seconds:{seconds}\r\n");
        }
    }
    if !hides_port {
        listeners(config, text);
    }
}

/// A line for each address or socket on which the server listens.
fn listeners(config: &Config, text: &mut String) {
    let addresses: String = config.bind.iter().map(|address| format!(",bind={address}")).collect();
    let mut listeners: Vec<String> = Vec::new();
    if config.port != 0 {
        listeners.push(format!("name=tcp{addresses},port={}", config.port));
    }
    if !config.unixsocket.is_empty() {
        listeners.push(format!("name=unix,bind={}", config.unixsocket));
    }
    if config.tls_port != 0 {
        listeners.push(format!("name=tls{addresses},port={}", config.tls_port));
    }
    for (index, listener) in listeners.iter().enumerate() {
        let _ = write!(text, "listener{index}:{listener}\r\n");
    }
}

fn clients_section(source: &InfoSource<'_>, text: &mut String) {
    let engine = source.engine;
    // As for `maxclients`, a client that has closed does not count while its last requests are finished.
    let Census { replicas, closed, blocked, active, input_bytes_max, output_bytes_max, .. } =
        *source.census();
    // Links between shards repeat the state of their clients.
    let links = || engine.clients.shard_links().filter_map(|id| engine.clients.get(id)).map(|it| &it.session);
    let tracking = engine.data.tracking.clients().saturating_sub(links().filter(|it| it.is_tracking).count());
    let (watching, watched_keys) = engine.data.watches.counts();
    let (blocking_keys, blocking_keys_on_nokey, with_deadline) = engine.data.blocked_clients.counts();
    let _ = write!(
        text,
        "connected_clients:{}\r\nmaxclients:{}\r\nclient_recent_max_input_buffer:{}\r\n\
         client_recent_max_output_buffer:{}\r\nblocked_clients:{blocked}\r\ntracking_clients:{tracking}\r\n\
         pubsub_clients:{}\r\nwatching_clients:{watching}\r\nclients_in_timeout_table:{with_deadline}\r\n\
         total_watched_keys:{watched_keys}\r\ntotal_blocking_keys:{blocking_keys}\r\ntotal_blocking_keys_on_nokey:{blocking_keys_on_nokey}\r\n",
        engine.clients.counted_len(&engine.config, &engine.process_info).saturating_sub(replicas + closed),
        engine.config.maxclients,
        input_bytes_max,
        output_bytes_max,
        engine.subscriptions.clients().saturating_sub(links().filter(|it| it.is_subscribed).count()),
    );
    // The client that asks is not in the census.
    InfoFields(text).add("active_clients", active + 1);
    source.node.info(engine, NodeSection::BusLinks, text);
    let mut fields = InfoFields(text);
    held_requests(engine, &mut fields);
    let trouble = health::trouble(engine, source.node);
    fields.add("squall_health", trouble.map_or("ok", |trouble| trouble.impact.name()));
    fields.add("squall_health_cause", trouble.map_or("none", |trouble| trouble.cause));
}

/// Why clients wait, in the fields of Valkey, and the code of the error that their writes get.
fn held_requests(engine: &Engine, fields: &mut InfoFields<'_>) {
    let (holds, now) = (&engine.data.write_holds, engine.data.now.mono);
    let pause = engine.data.client_pause();
    let (reason, until) = match (pause, holds.by_shutdown) {
        (Some(pause), _) => ("client_pause", pause.until),
        (None, Some(until)) => ("shutdown_in_progress", until),
        (None, None) if holds.by_node => ("failover_in_progress", now),
        (None, None) => ("none", now),
    };
    let actions = match pause {
        Some(pause) if pause.includes_reads => "all",
        _ if reason == "none" => "none",
        _ => "write",
    };
    fields.add("paused_reason", reason);
    fields.add("paused_actions", actions);
    fields.add("paused_timeout_milliseconds", until.since(now).as_millis());
    let refusal = match engine.check_writes_allowed() {
        Ok(()) if engine.is_out_of_memory() => "OOM".to_owned(),
        Ok(()) => "none".to_owned(),
        Err(error) => {
            error.text().iter().take_while(|byte| **byte != b' ').map(|byte| char::from(*byte)).collect()
        }
    };
    fields.add("squall_write_refusal", refusal.as_str());
}

/// Thread 0 executes the commands.
fn threads_section(source: &InfoSource<'_>, text: &mut String) {
    let engine = source.engine;
    let threaded = engine.stats.io_threaded();
    let main = IoThreadStats {
        reads: engine.stats.reads_processed - threaded.reads,
        writes: engine.stats.writes_processed - threaded.writes,
    };
    let callers_thread = source.caller.filter(|it| !it.is_shard_link()).map(|it| it.io_thread);
    for number in 0..engine.config.io_threads as usize {
        let others = source.census().by_thread.get(number).copied().unwrap_or(0);
        let clients = others + usize::from(callers_thread == Some(number));
        let thread = if number == 0 { Some(&main) } else { engine.stats.io_threads.get(number) };
        let IoThreadStats { reads, writes } = thread.copied().unwrap_or_default();
        let _ = write!(text, "io_thread_{number}:clients={clients},reads={reads},writes={writes}\r\n");
    }
}

fn cpu_section(source: &InfoSource<'_>, text: &mut String) {
    let process = &source.engine.process_info;
    let seconds = |us: u64| format!("{}.{:06}", us / 1_000_000, us % 1_000_000);
    let (system, user) = (seconds(process.cpu_system_us), seconds(process.cpu_user_us));
    let _ = write!(
        text,
        "used_cpu_sys:{system}\r\nused_cpu_user:{user}\r\nused_cpu_sys_children:0.000000\r\n\
         used_cpu_user_children:0.000000\r\nused_cpu_sys_main_thread:{system}\r\n\
         used_cpu_user_main_thread:{user}\r\n",
    );
}

fn shards_section(InfoSource { engine, .. }: &InfoSource<'_>, text: &mut String) {
    let role = if engine.is_shown_as_primary() { "master" } else { "slave" };
    let _ = write!(
        text,
        "shard{}:role={role},keys={},used_memory={},clients={},commands={},ops_per_sec={}\r\n",
        engine.config.shard.map_or(0, |shard| shard.index),
        engine.data.keyspace.len(),
        engine.counted_bytes(),
        engine.clients.counted_len(&engine.config, &engine.process_info),
        engine.stats.commands_processed,
        engine.stats.rates.commands.per_second()
    );
}

fn keyspace_section(source: &InfoSource<'_>, text: &mut String) {
    let keyspace = &source.engine.data.keyspace;
    let now = source.engine.data.now.unix_ms();
    for number in 0..keyspace.databases() {
        let db = keyspace.db(number);
        if !db.is_empty() {
            let (keys, expires, ttl) = (db.len(), db.volatile_len(), db.average_ttl_ms(now));
            let hashes = db.expiring_collections_len();
            let line =
                format!("db{number}:keys={keys},expires={expires},avg_ttl={ttl},subexpiry={hashes}\r\n");
            text.push_str(&line);
        }
    }
}
