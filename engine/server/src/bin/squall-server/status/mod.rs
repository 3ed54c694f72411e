//! `squall-server status`: how a running server is, and in words what is wrong with it. Everything comes from the server's
//! own replies, so it works for any address.

mod cluster_nodes;
mod group_advice;
mod outlook;
mod whole_cluster;

use std::fmt::Write;
use std::io::{self, ErrorKind};
use std::process::ExitCode;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use squall_net::real::RealHost;
use squall_resp::Value;

use crate::client::Client;
use crate::log;
use crate::server_address::ServerAddress;

/// Something is wrong.
const FAULTY: u8 = 1;
/// No server answers.
const UNKNOWN: u8 = 2;

/// A replica that is so far behind shows old data.
const LAG_SECONDS_MAX: u64 = 10;
/// The default of `repl-ping-replica-period`.
const HEARTBEAT_SECONDS: u64 = 10;
/// Part of `maxmemory` and of `maxclients`, in percent, from which on little is left.
const FULL_PERCENT: u64 = 90;
/// The `squall_health_cause` of a node that has left its cluster on an order.
const DRAINED: &str = "this node is drained";

/// What the server has replied.
#[derive(Default)]
struct Replies {
    info: String,
    /// CLUSTER INFO; empty without a cluster.
    cluster: String,
    /// CLUSTER NODES.
    nodes: String,
    /// CLUSTER PLAN.
    plan: Vec<String>,
    /// `repl-ping-replica-period`, if the server tells it.
    heartbeat_seconds: Option<u64>,
    /// Whether `save` is set.
    has_save_points: bool,
    /// Why READY fails.
    not_ready: Option<String>,
    /// GROUP MEMBERS: the fields of each member; empty without a group.
    members: Vec<Vec<(String, String)>>,
}

/// Prints the page, and returns the exit status.
pub fn run(server: &ServerAddress) -> ExitCode {
    let asked = RealHost::run(".", async |host| {
        let mut client = Client::open(&host, server).await?;
        let mut replies = ask(&mut client).await?;
        if !replies.nodes.is_empty() {
            replies.plan = plan_in(client.ask(&["CLUSTER", "PLAN"]).await?);
        }
        let surveys = whole_cluster::survey(&host, server, &replies.nodes).await;
        Ok((replies, surveys))
    });
    let (replies, surveys) = match asked.and_then(|replies| replies) {
        Ok(replies) => replies,
        Err(error) if error.to_string().starts_with("BUSY") => {
            log::say_plainly("WRONG: a script keeps the server busy: SCRIPT KILL or FUNCTION KILL ends it");
            return ExitCode::from(FAULTY);
        }
        Err(error) => {
            log::complain(&format!("{server}: {}", explained(&error)));
            return ExitCode::from(UNKNOWN);
        }
    };
    let (now, zone) = (Timestamp::now().as_second(), TimeZone::system());
    let mut page = Page::of(&server.to_string(), &replies, now, &zone);
    page.whole_cluster(&surveys, now, &zone);
    replies.plan.iter().for_each(|line| page.line("plan", line));
    log::say_plainly(page.text.trim_end());
    for warning in &page.warnings {
        log::say_plainly(&format!("WARNING: {warning}"));
    }
    for fault in &page.faults {
        log::say_plainly(&format!("WRONG: {fault}"));
    }
    if page.faults.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(FAULTY) }
}

/// The lines of CLUSTER PLAN. None from a node that does not know it.
fn plan_in(reply: Value) -> Vec<String> {
    match reply {
        Value::Array(lines) => lines.into_iter().flat_map(plan_in).collect(),
        Value::Simple(line) => vec![line],
        other => text(other).unwrap_or_default().lines().map(str::to_owned).collect(),
    }
}

async fn ask(client: &mut Client) -> io::Result<Replies> {
    let mut replies =
        Replies { info: text(client.ask(&["INFO", "everything"]).await?)?, ..Replies::default() };
    if replies.info.contains("cluster_enabled:1") {
        replies.cluster = text(client.ask(&["CLUSTER", "INFO"]).await?)?;
        replies.nodes = text(client.ask(&["CLUSTER", "NODES"]).await?)?;
    }
    let heartbeat = fields(client.ask(&["CONFIG", "GET", "repl-ping-replica-period"]).await?);
    replies.heartbeat_seconds = heartbeat.first().and_then(|(_, seconds)| seconds.parse().ok());
    let save = fields(client.ask(&["CONFIG", "GET", "save"]).await?);
    replies.has_save_points = save.iter().any(|(_, points)| !points.is_empty());
    if let Value::Error(error) = client.ask(&["READY"]).await? {
        replies.not_ready = error.strip_prefix("NOTREADY ").map(str::to_owned);
    }
    // Other servers and servers without a group answer with an error.
    if let Value::Array(members) = client.ask(&["GROUP", "MEMBERS"]).await? {
        replies.members = members.into_iter().map(fields).collect();
    }
    Ok(replies)
}

fn text(reply: Value) -> io::Result<String> {
    match reply {
        Value::Bulk(text) => Ok(String::from_utf8_lossy(&text).into_owned()),
        Value::Error(refusal) => Err(io::Error::new(ErrorKind::PermissionDenied, refusal)),
        other => Err(io::Error::new(ErrorKind::InvalidData, format!("{other:?} is no text"))),
    }
}

/// The fields of a map, which is a flat list in RESP2.
fn fields(reply: Value) -> Vec<(String, String)> {
    let word = |value: &Value| match value {
        Value::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        Value::Integer(number) => number.to_string(),
        other => format!("{other:?}"),
    };
    let Value::Array(words) = reply else { return Vec::new() };
    words.as_chunks::<2>().0.iter().map(|pair| (word(&pair[0]), word(&pair[1]))).collect()
}

fn explained(error: &io::Error) -> String {
    let text = error.to_string();
    match error.kind() {
        ErrorKind::ConnectionRefused => "no server listens there".to_owned(),
        ErrorKind::PermissionDenied if text.starts_with("NOAUTH") => {
            "it asks for a password: name its configuration file, or set REDISCLI_AUTH, with --user for a named user".to_owned()
        }
        ErrorKind::InvalidData | ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => {
            format!("{text}. If the port speaks TLS, name the configuration file of the server")
        }
        ErrorKind::TimedOut => {
            format!("{text}: it is unreachable or overloaded, or its disk, CLIENT PAUSE or a script holds all requests")
        }
        _ => text,
    }
}

#[derive(Default)]
struct Page {
    text: String,
    /// They do not change the exit status.
    warnings: Vec<String>,
    faults: Vec<String>,
}

/// INFO's fields.
#[derive(Clone, Copy)]
struct Info<'a>(&'a str);

impl<'a> Info<'a> {
    fn get(self, name: &str) -> &'a str {
        let value = |line: &'a str| line.strip_prefix(name)?.strip_prefix(':');
        self.0.lines().find_map(value).unwrap_or_default().trim_end()
    }

    /// The fields `name0`, `name1` and so on.
    fn numbered(self, name: &'a str) -> impl Iterator<Item = &'a str> {
        (0..).map(move |number| self.get(&format!("{name}{number}"))).take_while(|value| !value.is_empty())
    }

    fn number(self, name: &str) -> u64 {
        self.get(name).split('.').next().and_then(|digits| digits.parse().ok()).unwrap_or(0)
    }
}

/// A value of a field such as `ip=10.0.0.2,port=6379`.
fn part_of<'a>(field: &'a str, name: &str) -> &'a str {
    field.split(',').find_map(|part| part.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default()
}

impl Page {
    fn of(server: &str, replies: &Replies, now: i64, zone: &TimeZone) -> Page {
        let mut page = Page::default();
        let info = Info(&replies.info);
        let version = match info.get("squall_version") {
            "" => format!("Redis {}", info.get("redis_version")),
            version => format!("Squall {version}"),
        };
        page.line(
            "server",
            &format!("{server}, {version}, up for {}", duration(info.number("uptime_in_seconds"))),
        );
        page.conflicts(info, server);
        if info.get("redis_mode") == "sentinel" {
            page.sentinel(info);
            return page;
        }
        page.replication(info, replies.heartbeat_seconds.unwrap_or(HEARTBEAT_SECONDS));
        page.excluded_replicas(info);
        page.sites(info);
        // A drained node knows no slots, which says nothing about the cluster that it has left.
        if info.get("squall_health_cause") == DRAINED {
            page.line("cluster", "none, until CLUSTER DRAIN CANCEL lets this node join again");
        } else {
            page.cluster(Info(&replies.cluster));
        }
        page.faults.extend(cluster_nodes::faults(&replies.nodes));
        page.group(&replies.members, info);
        page.memory(info);
        page.sizing(info, replies.has_save_points);
        page.certificates(info);
        page.persistence(info, now, zone);
        page.disk(info);
        page.throttle(info);
        page.writes(info);
        page.health(info, replies.not_ready.as_deref());
        page
    }

    /// Shows the server's own verdict. It is the fault, too, unless a more exact one has been found.
    fn health(&mut self, info: Info<'_>, not_ready: Option<&str>) {
        let health = info.get("squall_health");
        let cause = info.get("squall_health_cause");
        // Redis and Valkey have no such field.
        let is_troubled = !matches!(health, "" | "ok");
        if is_troubled {
            self.line("health", &format!("{health}: {cause}"));
        }
        match not_ready {
            // Only faults are shown for the other nodes of a cluster, and no other fault names this remedy.
            _ if cause.contains("CLUSTER FAILOVER") => self.fault(cause),
            _ if !self.faults.is_empty() => {}
            Some(reason) => self.fault(format!("the server is not ready: {reason}")),
            None if is_troubled => self.fault(cause),
            None => {}
        }
    }

    fn line(&mut self, name: &str, text: &str) {
        let _ = writeln!(self.text, "{name:14} {text}");
    }

    fn fault(&mut self, text: impl Into<String>) {
        self.faults.push(text.into());
    }

    fn replication(&mut self, info: Info<'_>, heartbeat_seconds: u64) {
        if info.get("role") == "slave" {
            let primary = format!("{}:{}", info.get("master_host"), info.get("master_port"));
            let link = info.get("master_link_status");
            self.line("role", &format!("replica of {primary}, the link is {link}"));
            if info.get("master_sync_in_progress") == "1" {
                self.fault(format!("the dataset of {primary} is still being received"));
            } else if link != "up" {
                let since = duration(info.number("master_link_down_since_seconds"));
                self.fault(format!(
                    "the link to the primary {primary} has been down for {since}: see the log"
                ));
            } else if let silence = info.number("master_last_io_seconds_ago")
                && silence > heartbeat_seconds + heartbeat_seconds / 2 + 1
            {
                self.fault(format!("the primary {primary} has sent no heartbeat for {}", duration(silence)));
            }
            return;
        }
        let count = info.number("connected_slaves");
        let mut slowest = None;
        for replica in info.numbered("slave") {
            let part = |name| part_of(replica, name);
            let address = format!("{}:{}", part("ip"), part("port"));
            let lag = part("lag")
                .parse::<u64>()
                .unwrap_or(0)
                .max(part("lag_ms").parse::<u64>().unwrap_or(0) / 1000);
            slowest = slowest.max(Some(lag));
            if part("state") != "online" {
                self.fault(format!("the replica {address} has not got the dataset yet ({})", part("state")));
            } else if lag > LAG_SECONDS_MAX {
                self.fault(format!("the replica {address} is {} behind", duration(lag)));
            }
        }
        let text = match slowest {
            None => "primary without replicas".to_owned(),
            Some(lag) if count == 1 => format!("primary of 1 replica, which is {} behind", duration(lag)),
            Some(lag) => format!("primary of {count} replicas, the slowest is {} behind", duration(lag)),
        };
        self.line("role", &text);
    }

    fn excluded_replicas(&mut self, info: Info<'_>) {
        for replica in info.numbered("excluded_replica") {
            let [ip, port, db, cause] = ["ip", "port", "db", "cause"].map(|name| part_of(replica, name));
            self.fault(format!(
                "the replica {ip}:{port} does not count, because it lacks data of database {db}: {cause}"
            ));
        }
    }

    fn conflicts(&mut self, info: Info<'_>, server: &str) {
        for conflict in info.numbered("conflict") {
            let address =
                |name| Some(part_of(conflict, name)).filter(|text| *text != "self").unwrap_or(server);
            let target = address("send_to");
            let other = Some(address("with")).filter(|other| *other != target).unwrap_or(server);
            if let Some(fault) = group_advice::conflict_of_groups(part_of(conflict, "kind"), other) {
                self.fault(fault);
                continue;
            }
            if part_of(conflict, "kind") == "undecided-request" {
                self.fault(format!(
                    "keys are blocked by a request across shards whose outcome only the shard of {other} knows. Bring a \
                     majority of that shard back"
                ));
                continue;
            }
            let cause = match part_of(conflict, "kind") {
                "refused-sync" | "refused-dataset" => {
                    format!("the replica {target} keeps writes that its primary {other} lacks")
                }
                "second-primary" => {
                    format!("{target} and {other} have different primaries, against the configuration")
                }
                "sentinels-name-a-replica" => "the sentinels take this replica for the primary".to_owned(),
                "stale-replica" => {
                    format!("there is no primary, and {} may lack many writes", address("with"))
                }
                "priority-zero" => {
                    format!("there is no primary, and only {target} has the data, with priority 0")
                }
                "absent-successor" => {
                    format!("the successor {} is out of reach or does not lead", address("with"))
                }
                "absent-replica" => {
                    format!("{target} has lost its data, and waits for a replica that is away")
                }
                "empty-primary" => {
                    "this primary has started empty, and a replica of another make has data".to_owned()
                }
                "cut-off" => "this primary has lost most of its sentinels and a replica".to_owned(),
                "unfinished-failover" => "the target of FAILOVER does not take over".to_owned(),
                "unknown-role" => format!("{target} could not save its role, and may have been replaced"),
                "follows-itself" => format!("{target} is configured as its own replica"),
                "circle" => "the replicas follow each other in a circle".to_owned(),
                "outdated-files" => format!("the files of {target} are older than its last sync"),
                kind => kind.to_owned(),
            };
            let command = part_of(conflict, "command");
            self.fault(format!(
                "{cause}: '{command}' at {target} ends this, and can discard acknowledged writes"
            ));
        }
    }

    fn sentinel(&mut self, info: Info<'_>) {
        let write_error = info.get("sentinel_config_write_error");
        if !write_error.is_empty() {
            self.fault(format!(
                "this sentinel cannot vote for a failover until it can write its file {}: {write_error}",
                info.get("config_file")
            ));
        }
        for primary in info.numbered("master") {
            let [name, status, address, replicas, sentinels] =
                ["name", "status", "address", "slaves", "sentinels"].map(|name| part_of(primary, name));
            self.line(
                "monitors",
                &format!("{name} at {address}, {replicas} replicas, {sentinels} sentinels"),
            );
            if status != "ok" {
                self.fault(format!(
                    "the primary of {name} is down ({status}): SENTINEL CKQUORUM says if it can be replaced"
                ));
            }
        }
    }

    fn sites(&mut self, info: Info<'_>) {
        if !info.get("site_id").is_empty() {
            self.line("site", &format!("{}, {}", info.get("site_id"), info.get("site_state")));
        }
        if info.get("site_takes_writes") == "0" {
            self.fault("writes are refused by this site: SITES says why");
        }
        for peer in info.numbered("site_peer").filter(|peer| part_of(peer, "state") != "connected") {
            self.fault(format!(
                "the site {} is not connected ({})",
                part_of(peer, "name"),
                part_of(peer, "state")
            ));
        }
    }

    fn cluster(&mut self, info: Info<'_>) {
        let state = info.get("cluster_state");
        if state.is_empty() {
            return;
        }
        let (slots, nodes) = (info.number("cluster_slots_assigned"), info.number("cluster_known_nodes"));
        self.line("cluster", &format!("{state}, {nodes} nodes, {slots} of 16384 slots assigned"));
        let failed = info.number("cluster_slots_fail") + info.number("cluster_slots_pfail");
        if slots < 16384 {
            self.fault(format!("{} slots of the cluster belong to no node", 16384 - slots));
        }
        if failed > 0 {
            self.fault(format!("{failed} slots of the cluster belong to nodes that do not answer"));
        } else if state != "ok" && slots == 16384 {
            self.fault(
                "the cluster serves no requests: this node has just started, or does not reach the majority of the primaries",
            );
        }
    }

    fn group(&mut self, members: &[Vec<(String, String)>], info: Info<'_>) {
        if members.is_empty() {
            return;
        }
        let field = |member: &[(String, String)], wanted: &str| {
            member
                .iter()
                .find(|(name, _)| name == wanted)
                .map_or_else(String::new, |(_, value)| value.clone())
        };
        let mut shown = Vec::new();
        for member in members {
            let (address, role, state) =
                (field(member, "address"), field(member, "role"), field(member, "state"));
            match state.as_str() {
                "silent" => self.fault(format!("the member {address} does not answer")),
                "syncing" => self.fault(format!("the member {address} has no vote until it has all data")),
                "stalled" => self.fault(format!(
                    "the member {address} stores no writes: see its log, and whether its disk is full or hangs"
                )),
                "awaited" => self.fault(format!("{address} was added to the group and has not joined yet")),
                _ => {}
            }
            shown.push(format!("{address} {role}"));
        }
        self.line("group", &shown.join(", "));
        if info.get("group_state") == "stalled" {
            self.fault("the group refuses requests, because no majority of its members stores writes");
        }
        if !members.iter().any(|member| field(member, "role") == "primary") {
            let awaited = info.get("group_awaited");
            let missing = if awaited.is_empty() { "a majority of the members" } else { awaited };
            self.fault(format!("the group has no primary: it waits for {missing}"));
        }
        self.group_advice(info, members.len());
    }

    /// What clients get for a write. `persistence` explains MISCONF.
    fn writes(&mut self, info: Info<'_>) {
        match info.get("squall_write_refusal") {
            "NOREPLICAS" => self.fault(format!(
                "writes are refused: {} replicas are in sync, fewer than min-replicas-to-write",
                info.number("min_slaves_good_slaves")
            )),
            "OOM" => self.fault(format!(
                "writes are refused: maxmemory is reached, and {} leaves no key to evict",
                info.get("maxmemory_policy")
            )),
            _ => {}
        }
        if info.get("decisions_unsaved") == "1" {
            self.fault(
                "the latest change of role is not saved, so a restart would undo it: the log says why",
            );
        }
        let left = duration(info.number("paused_timeout_milliseconds").div_ceil(1000));
        match info.get("paused_reason") {
            "" | "none" => {}
            "client_pause" => {
                self.fault(format!("writes are paused for another {left}: CLIENT UNPAUSE ends it"))
            }
            reason => self.fault(format!("writes are paused: {}", reason.replace('_', " "))),
        }
    }

    fn memory(&mut self, info: Info<'_>) {
        let (used, most) = (info.number("used_memory"), info.number("maxmemory"));
        let policy = info.get("maxmemory_policy");
        let (clients, clients_max) = (info.number("connected_clients"), info.number("maxclients"));
        let limit = if most == 0 { "no limit".to_owned() } else { format!("{} at most", mebibytes(most)) };
        self.line("memory", &format!("{} of data and buffers, {limit}", mebibytes(used)));
        self.line("clients", &format!("{clients} of {clients_max}"));
        if most > 0 && policy == "noeviction" && used >= most / 100 * FULL_PERCENT {
            self.fault(format!(
                "{} % of maxmemory are in use, and at 100 % writes are refused",
                used * 100 / most
            ));
        }
        if clients_max > 0 && clients * 100 >= clients_max * FULL_PERCENT {
            self.fault(format!(
                "{clients} of {clients_max} clients are connected, more than maxclients are refused"
            ));
        }
    }

    fn persistence(&mut self, info: Info<'_>, now: i64, zone: &TimeZone) {
        let at = |seconds: u64| {
            let seconds = i64::try_from(seconds).unwrap_or(i64::MAX);
            let time =
                Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX).to_zoned_datetime(zone.clone());
            let ago = u64::try_from(now - seconds).unwrap_or(0);
            format!("{}, {} ago", time.strftime("%Y-%m-%d %H:%M:%S"), duration(ago))
        };
        if info.get("loading") == "1" {
            let (done, left) =
                (info.get("loading_loaded_perc"), duration(info.number("loading_eta_seconds")));
            self.line("dataset", &format!("{done} % loaded, {left} left"));
            self.fault("the dataset is still being loaded, so most requests are refused");
        }
        let changes = info.number("rdb_changes_since_last_save");
        self.line(
            "last save",
            &format!("{}, {changes} changes since", at(info.number("rdb_last_save_time"))),
        );
        self.append_only_file(info);
        let not_loaded = info.get("squall_not_loaded_file");
        if !not_loaded.is_empty() {
            self.line("set aside", &format!("{not_loaded}, which this server has not loaded"));
        }
        let copies = info.number("discarded_copies");
        if copies > 0 {
            let latest = info.get("discarded_last_copy");
            self.line("discarded", &format!("writes are kept in {latest}; copies in all: {copies}"));
        }
        match info.number("squall_last_backup_time") {
            0 => self.line("last backup", "none with --backup"),
            time => self.line("last backup", &at(time)),
        }
        if let Ok(lag) = info.get("squall_backup_lag_time_sec").parse::<u64>() {
            self.line("backup lag", &format!("{lag} s, with --follow"));
        }
        for (field, what) in [
            ("rdb_last_bgsave_status", "the last snapshot failed, so writes may be refused"),
            ("aof_last_write_status", "the append-only file can't be written, so writes are refused"),
            (
                "aof_last_bgrewrite_status",
                "the last rewrite of the append-only file failed, so it keeps growing",
            ),
        ] {
            if info.get(field) == "err" {
                self.fault(format!("{what}: see the log, and the room on the disk"));
            }
        }
    }

    fn append_only_file(&mut self, info: Info<'_>) {
        let hang_seconds = info.number("aof_disk_hang_seconds");
        let state = if info.get("aof_enabled") != "1" {
            "no"
        } else if hang_seconds > 0 || info.get("aof_last_write_status") == "err" {
            "yes, but the file may lack the latest writes"
        } else if info.get("aof_pending_rewrite") == "1" {
            "yes, but the file does not have the dataset yet"
        } else {
            "yes, the file has every write"
        };
        self.line("appendonly", state);
        if hang_seconds > 0 {
            let time = duration(hang_seconds);
            self.fault(format!(
                "the disk of the append-only file has not answered for {time}, so writes wait"
            ));
        }
    }
}

fn mebibytes(bytes: u64) -> String {
    format!("{:.1} MB", bytes as f64 / f64::from(1 << 20))
}

/// In the largest unit of which there are two.
fn duration(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WELL: &str = "squall_version:0.1.0\r\nuptime_in_seconds:200000\r\nrole:master\r\nconnected_slaves:1\r\n\
        slave0:ip=10.0.0.2,port=6379,state=online,offset=7,lag=1,lag_bytes=0,lag_commands=0,lag_ms=0\r\n\
        used_memory:1048576\r\nmaxmemory:104857600\r\nmaxmemory_policy:noeviction\r\nconnected_clients:3\r\n\
        maxclients:10000\r\nloading:0\r\nrdb_changes_since_last_save:12\r\nrdb_last_save_time:1797771785\r\n\
        rdb_last_bgsave_status:ok\r\naof_enabled:1\r\naof_last_write_status:ok\r\naof_last_bgrewrite_status:ok\r\n\
        squall_last_backup_time:1797768000\r\n";

    fn page(info: &str, cluster: &str) -> Page {
        let replies = Replies { info: info.to_owned(), cluster: cluster.to_owned(), ..Replies::default() };
        Page::of("10.0.0.1:6379", &replies, 1_797_771_800, &TimeZone::UTC)
    }

    #[test]
    fn a_server_without_faults() {
        let page =
            page(WELL, "cluster_state:ok\r\ncluster_slots_assigned:16384\r\ncluster_known_nodes:6\r\n");
        assert_eq!(page.faults, [""; 0]);
        assert_eq!(
            page.text,
            "\
server         10.0.0.1:6379, Squall 0.1.0, up for 2 days
role           primary of 1 replica, which is 1 s behind
cluster        ok, 6 nodes, 16384 of 16384 slots assigned
memory         1.0 MB of data and buffers, 100.0 MB at most
clients        3 of 10000
last save      2026-12-20 13:03:05, 15 s ago, 12 changes since
appendonly     yes, the file has every write
last backup    2026-12-20 12:00:00, 63 min ago
"
        );
    }

    #[test]
    fn a_group_shows_its_members_and_who_is_missing() {
        let member = |address: &str, role: &str, state: &str| {
            [("address", address), ("role", role), ("state", state)]
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .to_vec()
        };
        let members = vec![member("a:1", "primary", "online"), member("b:2", "replica", "silent")];
        let replies = Replies { info: WELL.to_owned(), members, ..Replies::default() };
        let page = Page::of("a:1", &replies, 0, &TimeZone::UTC);
        assert!(page.text.contains("group          a:1 primary, b:2 replica\n"), "{}", page.text);
        assert_eq!(page.faults, ["the member b:2 does not answer"]);
        let members = vec![member("a:1", "primary", "online"), member("b:2", "replica", "stalled")];
        let replies =
            Replies { info: format!("{WELL}group_state:stalled\r\n"), members, ..Replies::default() };
        let faults = Page::of("a:1", &replies, 0, &TimeZone::UTC).faults;
        assert!(
            faults[0].contains("b:2 stores no writes") && faults[1].contains("refuses requests"),
            "{faults:?}"
        );
        let members = vec![member("a:1", "replica", "unknown")];
        let faults = Page::of("a:1", &Replies { members, ..Replies::default() }, 0, &TimeZone::UTC).faults;
        assert!(faults.len() == 1 && faults[0].contains("no primary"), "{faults:?}");
        let members = vec![member("a:1", "replica", "unknown")];
        let info = "group_awaited:b:2,c:3\r\ngroup_best_survivor:a:1\r\n".to_owned();
        let faults =
            Page::of("a:1", &Replies { info, members, ..Replies::default() }, 0, &TimeZone::UTC).faults;
        assert!(faults[1].contains("send GROUP RECOVER to a:1") && faults[1].contains("loses"), "{faults:?}");
    }

    #[test]
    fn a_drained_node_does_not_blame_the_cluster() {
        let replies = Replies {
            info: format!("{WELL}squall_health:unsettled\r\nsquall_health_cause:{DRAINED}\r\n"),
            cluster: "cluster_state:fail\r\ncluster_slots_assigned:0\r\n".to_owned(),
            not_ready: Some(DRAINED.to_owned()),
            ..Replies::default()
        };
        let faults = Page::of("a:1", &replies, 0, &TimeZone::UTC).faults;
        assert_eq!(faults, ["the server is not ready: this node is drained"]);
    }

    #[test]
    fn a_file_that_fails_or_hangs_is_not_said_to_have_every_write() {
        for value in ["aof_last_write_status:err", "aof_disk_hang_seconds:4", "aof_pending_rewrite:1"] {
            let text = page(&WELL.replace("aof_last_write_status:ok", value), "").text;
            assert!(text.contains("appendonly     yes, but"), "{text}");
        }
    }

    #[test]
    fn each_fault_is_named() {
        let replica = "role:slave\r\nmaster_host:10.0.0.1\r\nmaster_port:6379\r\nmaster_link_status:down\r\n\
            master_link_down_since_seconds:300\r\n";
        let silent = "role:slave\r\nmaster_host:10.0.0.1\r\nmaster_port:6379\r\nmaster_link_status:up\r\n\
            master_last_io_seconds_ago:17\r\n";
        for (field, value, what) in [
            ("role:master\r\n", replica, "the primary 10.0.0.1:6379 has been down for 5 min"),
            ("role:master\r\n", silent, "the primary 10.0.0.1:6379 has sent no heartbeat for 17 s"),
            ("state=online", "state=send_bulk", "10.0.0.2:6379 has not got the dataset"),
            ("lag_ms=0", "lag_ms=70000", "10.0.0.2:6379 is 70 s behind"),
            ("used_memory:1048576", "used_memory:99000000", "94 % of maxmemory"),
            ("connected_clients:3", "connected_clients:9500", "9500 of 10000 clients"),
            ("loading:0", "squall_write_refusal:NOREPLICAS", "fewer than min-replicas-to-write"),
            ("loading:0", "squall_write_refusal:OOM", "noeviction leaves no key to evict"),
            (
                "loading:0",
                "paused_reason:client_pause\r\npaused_timeout_milliseconds:599500",
                "another 10 min",
            ),
            ("loading:0", "site_takes_writes:0", "refused by this site"),
            ("loading:0", "site_peer0:name=fra,state=away", "the site fra is not connected"),
            ("loading:0", "redis_mode:sentinel\r\nmaster0:name=m,status=sdown", "the primary of m is down"),
            ("loading:0", "redis_mode:sentinel\r\nsentinel_config_write_error:disk full", "cannot vote"),
            ("loading:0", "decisions_unsaved:1", "a restart would undo it"),
            ("loading:0", "aof_disk_hang_seconds:45", "has not answered for 45 s"),
            ("loading:0", "squall_health:limited\r\nsquall_health_cause:writes wait", "writes wait"),
            ("loading:0", "loading:1", "still being loaded"),
            ("rdb_last_bgsave_status:ok", "rdb_last_bgsave_status:err", "the last snapshot failed"),
            ("aof_last_write_status:ok", "aof_last_write_status:err", "can't be written"),
        ] {
            let faults = page(&WELL.replace(field, value), "").faults;
            assert!(faults.len() == 1 && faults[0].contains(what), "{value}: {faults:?}");
        }
        for (cluster, what) in [
            (
                "cluster_state:fail\r\ncluster_slots_assigned:16384\r\ncluster_slots_fail:5461\r\n",
                "5461 slots",
            ),
            (
                "cluster_state:fail\r\ncluster_slots_assigned:0\r\n",
                "16384 slots of the cluster belong to no node",
            ),
            ("cluster_state:fail\r\ncluster_slots_assigned:16384\r\n", "majority"),
        ] {
            let faults = page(WELL, cluster).faults;
            assert!(faults.len() == 1 && faults[0].contains(what), "{cluster}: {faults:?}");
        }
    }
}
