//! Services of Redis and its relatives become nodes, sentinels or a cluster. Their settings come from the command, from
//! a mounted file, and from the variables of the common images.

use std::collections::BTreeMap;

use squall_driver::CONFIG_READER;
use squall_runner::programs::url_login;
use squall_scenario_format::access::{DEFAULT_PORT, NEEDED_COMMANDS, TLS_PATHS, config_word, config_words};
use squall_scenario_format::file::{ClusterFormation, ClusterSpec, Compatible, NodeSpec, Setting};
use squall_scenario_format::sentinel_group::{DEFAULT_GROUP, SentinelGroup};
use squall_scenario_format::variables::VariableTable;
use squall_scenario_format::variables::env_file::{expand, read_text};
use toml::Spanned;

use super::templates::written;
use super::{Service, Stack, base_name};

const IMAGES: &str = "redis valkey redis-stack redis-stack-server redis-sentinel valkey-sentinel redis-cluster valkey-cluster \
    valkey-bundle redismod redisearch rejson keydb dragonfly squall";
const PROGRAMS: [&str; 7] = [
    "redis-server",
    "valkey-server",
    "redis-stack-server",
    "keydb-server",
    "squall-server",
    "redis-sentinel",
    "valkey-sentinel",
];
/// Directives about the container, which the testbed sets itself.
const OF_THE_MACHINE: &str = "bind dir daemonize supervised pidfile logfile protected-mode unixsocket unixsocketperm \
    enable-debug-command cluster-config-file cluster-port";
const SENTINEL_SETTINGS: [&str; 5] =
    ["down-after-milliseconds", "failover-timeout", "parallel-syncs", "auth-pass", "auth-user"];
/// The directives that may have a secret. The others shape the scenario, so it keeps their values.
const WITH_SECRETS: [&str; 7] = [
    "requirepass",
    "masterauth",
    "primaryauth",
    "user",
    "rename-command",
    "tls-key-file-pass",
    "tls-client-key-file-pass",
];
/// Bitnami's variables without `REDIS_`, and the start of the line that each stands for.
const VARIABLES: [(&str, &str); 15] = [
    ("PASSWORD", "requirepass"),
    ("PORT_NUMBER", "port"),
    ("AOF_ENABLED", "appendonly"),
    ("MASTER_HOST", "replicaof"),
    ("PRIMARY_HOST", "replicaof"),
    ("TLS_PORT_NUMBER", "tls-port"),
    ("TLS_CERT_FILE", "tls-cert-file"),
    ("TLS_KEY_FILE", "tls-key-file"),
    ("TLS_CA_FILE", "tls-ca-cert-file"),
    ("TLS_AUTH_CLIENTS", "tls-auth-clients"),
    ("ACLFILE", "aclfile"),
    ("SENTINEL_PASSWORD", "requirepass"),
    ("SENTINEL_PORT_NUMBER", "port"),
    ("SENTINEL_DOWN_AFTER_MILLISECONDS", "sentinel down-after-milliseconds _"),
    ("SENTINEL_FAILOVER_TIMEOUT", "sentinel failover-timeout _"),
];

/// The other variables that are read, or that the testbed needs no value for.
const OTHER_VARIABLES: &str =
    "ARGS EXTRA_FLAGS TLS_ENABLED MASTER_SET SENTINEL_QUORUM REPLICATION_MODE MASTER_PORT_NUMBER";

/// The lines of a configuration: each directive with its arguments.
struct Lines(Vec<(String, Vec<String>)>);

pub(super) fn is_server(service: &Service) -> bool {
    service.arguments_of(&PROGRAMS).is_some()
        || IMAGES.split(' ').any(|image| image == service.image || image == service.name)
            && service.runs_image()
}

/// Returns the template of the server's URL.
pub(super) fn url(service: &Service, variables: &VariableTable) -> String {
    let lines = Lines::of(service, &mut Stack::default());
    let login = lines.value("requirepass").map(url_login).unwrap_or_default();
    let login = written_word(service, variables, &login);
    format!("redis://{login}{}:{}", service.name, lines.port().unwrap_or(DEFAULT_PORT))
}

/// Returns a word of the server's configuration, with references in place of its secrets.
fn written_word(service: &Service, variables: &VariableTable, word: &str) -> String {
    // A server often gets the whole `.env`, in which another password may be the same by chance.
    let is_read = |name: &str| {
        name.starts_with("REDIS")
            || name.starts_with("VALKEY")
            || service.script().is_some_and(|it| it.contains(name))
    };
    let of_env = service.templates.env.iter().filter(|(name, _)| is_read(name)).map(|(_, template)| template);
    written(variables, word, service.templates.words.iter().chain(of_env))
}

/// Returns the services that are left.
pub(super) fn add_servers<'a>(stack: &mut Stack, services: &'a [Service]) -> Vec<&'a Service> {
    let (servers, mut others): (Vec<&Service>, Vec<&Service>) =
        services.iter().partition(|service| is_server(service));
    let named = |host: &str| {
        servers
            .iter()
            .find(|server| {
                server.name == host
                    || server.aliases.iter().chain(&server.addresses).any(|alias| alias == host)
            })
            .map(|server| server.name.clone())
    };
    let (mut members, mut common_port) = (Vec::new(), None);
    for service in &servers {
        let (name, lines) = (&service.name, Lines::of(service, stack));
        if service.image != "squall" && service.arguments_of(&["squall-server"]).is_none() {
            let is_valkey =
                service.image.starts_with("valkey") || service.arguments_of(&["valkey-server"]).is_some();
            let (imitation, program) = match is_valkey {
                true => (Compatible::Valkey, "valkey-server"),
                false => (Compatible::Redis, "redis-server"),
            };
            stack.scenario.compatible = Some(imitation);
            let release = imitation.release().unwrap_or_default();
            stack.note(
                "servers",
                format!(
                    "simulated as {release}, and never compared with other releases; `--server {program}` runs yours"
                ),
            );
        }
        if lines.0.iter().any(|(directive, _)| directive == "sentinel") {
            add_sentinels(stack, service, &lines, named);
        } else if lines.value("cluster-enabled") == Some("yes") || service.image.ends_with("-cluster") {
            let own = lines.port().unwrap_or(DEFAULT_PORT);
            let common = *common_port.get_or_insert(own);
            let hosts = service.aliases.iter().chain([name]);
            stack.moved.extend(hosts.map(|host| (host.clone(), own, common)));
            members.push((name, lines.config(service, stack)));
        } else {
            let primary = lines.value("replicaof").or(lines.value("slaveof"));
            if let Some(host) = primary.filter(|host| named(host).is_none()) {
                stack.note(
                    name,
                    format!("not carried over: replicaof, as `{host}` is no service; set replica_of"),
                );
            }
            let (replica_of, config) =
                (primary.and_then(named).filter(|primary| primary != name), lines.config(service, stack));
            for copy in 1..=service.count.min(100) {
                let name = if copy == 1 { name.clone() } else { format!("{name}-{copy}") };
                let node = NodeSpec {
                    name,
                    replica_of: replica_of.clone(),
                    keys: 0,
                    config: config.clone(),
                    binary: None,
                    cpu_speed: None,
                    is_generated: false,
                };
                stack.scenario.nodes.push(Spanned::new(0..0, node));
            }
        }
    }
    if let Some((first, config)) = members.first() {
        let creators: Vec<_> =
            others.extract_if(.., |other| other.words.join(" ").contains("--cluster create")).collect();
        creators
            .iter()
            .for_each(|creator| stack.note(&creator.name, "left out: the testbed forms the cluster"));
        let given = creators.iter().find_map(|creator| {
            creator.words.join(" ").split_once("--cluster-replicas ")?.1.get(..1)?.parse().ok()
        });
        // Without `--cluster-replicas`, six nodes are the usual three shards with one replica each.
        let replicas: u16 = given.unwrap_or((members.len() >= 6).into());
        let primaries = (members.len() as u16).div_ceil(replicas + 1);
        let spec = ClusterSpec {
            primaries,
            replicas,
            spares: 0,
            formed: ClusterFormation::FromFiles,
            groups: false,
        };
        stack.scenario.hosts.extend(members.iter().map(|(name, _)| (*name).clone()).zip(spec.member_names()));
        (stack.scenario.cluster, stack.scenario.server) = (Some(spec), config.clone());
        stack.note(
            "cluster",
            format!(
                "{primaries} shards of {} nodes, all with the settings and the port of {first}",
                replicas + 1
            ),
        );
    }
    others
}

fn add_sentinels(
    stack: &mut Stack,
    service: &Service,
    lines: &Lines,
    named: impl Fn(&str) -> Option<String>,
) {
    let mut group = SentinelGroup {
        name: format!("{}-", service.name),
        count: service.count,
        port: lines.port().or(Some(26_379)),
        ..SentinelGroup::default()
    };
    // These are the defaults of Redis. Those of a scenario are shorter.
    group.config.extend(
        [("down-after-milliseconds", 30_000), ("failover-timeout", 180_000)]
            .map(|(name, value)| (name.to_owned(), Setting::Number(value))),
    );
    for (_, words) in lines.0.iter().filter(|(directive, _)| directive == "sentinel") {
        match &words[..] {
            [kind, name, host, .., quorum] if kind == "monitor" && group.monitor.is_none() => {
                (group.monitor, group.watch, group.quorum) =
                    (Some(name.clone()), named(host), quorum.parse().ok());
            }
            [kind, _, value] if SENTINEL_SETTINGS.contains(&kind.as_str()) => {
                let value = if kind == "auth-pass" {
                    written_word(service, &stack.variables, value)
                } else {
                    value.clone()
                };
                group.config.insert(kind.clone(), setting(vec![config_word(&value)]));
            }
            [kind, ..] => stack.note(&service.name, format!("not carried over: sentinel {kind}")),
            [] => {}
        }
    }
    if group.watch.is_none() {
        stack.note(
            &service.name,
            "no service was found in a `sentinel monitor`, so it watches the first primary",
        );
    }
    if let Some(password) = lines.value("requirepass") {
        let password = config_word(&written_word(service, &stack.variables, password));
        group.config.insert("requirepass".to_owned(), Setting::Text(password));
    }
    stack.scenario.hosts.extend(group.machine_names().next().map(|first| (service.name.clone(), first)));
    stack.scenario.sentinels.push(Spanned::new(0..0, group));
}

fn setting(values: Vec<String>) -> Setting {
    match &values[..] {
        [one] => one
            .parse()
            .ok()
            // A value such as the password `007` has to stay a text.
            .filter(|number: &i64| number.to_string() == *one)
            .map_or(Setting::Text(one.clone()), Setting::Number),
        _ => Setting::Several(values),
    }
}

impl Lines {
    fn of(service: &Service, stack: &mut Stack) -> Lines {
        let mut lines = Lines(Vec::new());
        let variable = |name: &str| {
            ["REDIS", "VALKEY"]
                .iter()
                .find_map(|start| service.env.get(&format!("{start}_{name}")))
                .filter(|value| !value.is_empty())
        };
        if service.is_bitnami {
            lines.read("appendonly yes");
            if variable("TLS_ENABLED").is_some_and(|on| on == "yes" || on == "true") {
                lines.read("port 0\ntls-port 6379\ntls-replication yes");
            }
            for (name, start) in VARIABLES {
                variable(name).inspect(|value| lines.read(&format!("{start} {}", config_word(value))));
            }
        }
        if service.image.ends_with("-sentinel") && service.runs_image() {
            let [set, host, quorum] =
                [("MASTER_SET", DEFAULT_GROUP), ("MASTER_HOST", "redis"), ("SENTINEL_QUORUM", "2")]
                    .map(|(name, default)| variable(name).map_or(default, String::as_str));
            lines.read(&format!("sentinel monitor {set} {host} 6379 {quorum}"));
        }
        // The last two programs are sentinels whatever their configuration says.
        if service.arguments_of(&PROGRAMS[5..]).is_some() {
            lines.read("sentinel");
        }
        let mut words = service.arguments_of(&PROGRAMS).unwrap_or(service.words.clone());
        words.retain(|word| base_name(word) != "run.sh");
        words.extend(
            ["ARGS", "EXTRA_FLAGS"]
                .into_iter()
                .filter_map(variable)
                .filter_map(|more| shlex::split(more))
                .flatten(),
        );
        let mut words = words.into_iter().peekable();
        if let Some(file) = words.next_if(|word| !word.starts_with("--")) {
            lines.read_file(service, &file, stack);
        }
        while let Some(option) = words.next() {
            let values = std::iter::from_fn(|| words.next_if(|word| !word.starts_with("--")));
            let line: Vec<String> = [option.trim_start_matches('-').to_owned()]
                .into_iter()
                .chain(values.map(|value| config_word(&value)))
                .collect();
            lines.read(&line.join(" "));
        }
        lines
    }

    /// The file may be mounted, or a script copies a mounted one or writes it.
    fn read_file(&mut self, service: &Service, file: &str, stack: &mut Stack) {
        let script = expand(service.script().unwrap_or_default(), &service.env, &mut Vec::new());
        let paths = [file].into_iter().chain(script.split_whitespace().filter(|word| word.contains(".conf")));
        if let Some(text) =
            paths.filter_map(|path| service.local(path)).find_map(|path| read_text(&path).ok())
        {
            return self.read(&text);
        }
        let script = script.replace("\\n", "\n");
        let pieces = script
            .split(['\n', '"', '\'', '>', ';', '&'])
            .map(|piece| piece.trim().trim_start_matches("echo "));
        let is_directive =
            |line: &&str| line.starts_with("sentinel ") || CONFIG_READER.text("", line.as_bytes()).is_ok();
        pieces.filter(is_directive).for_each(|line| self.read(line));
        stack.note(
            &service.name,
            format!("of {file}, only the settings that the command writes are carried over"),
        );
    }

    fn read(&mut self, text: &str) {
        for line in text.lines().filter(|line| !line.trim_start().starts_with('#')) {
            // A line that cannot be read keeps no arguments. So it is not valid, and is named as not carried over.
            let only_directive = || line.split_whitespace().take(1).map(str::to_owned).collect();
            let mut words = config_words(line).unwrap_or_else(only_directive).into_iter();
            self.0.extend(words.next().map(|directive| (directive.to_lowercase(), words.collect())));
        }
    }

    fn value(&self, directive: &str) -> Option<&str> {
        let (_, words) = self.0.iter().rfind(|(name, _)| name == directive)?;
        let first = words.first()?;
        // `--replicaof "host port"` is one word.
        if directive == "requirepass" { Some(first) } else { first.split(' ').next() }
    }

    fn port(&self) -> Option<u16> {
        ["port", "tls-port"].iter().find_map(|name| self.value(name)?.parse().ok().filter(|port| *port != 0))
    }

    fn config(&self, service: &Service, stack: &mut Stack) -> BTreeMap<String, Setting> {
        let (mut kept, mut dropped) = (BTreeMap::<String, Vec<String>>::new(), Vec::new());
        for (name, words) in self
            .0
            .iter()
            // `add_servers` has turned these into the set-up of the scenario.
            .filter(|(name, _)| !["replicaof", "slaveof", "cluster-enabled"].contains(&name.as_str()))
        {
            let mut value = words.iter().map(|word| config_word(word)).collect::<Vec<_>>().join(" ");
            let first = words.first().map_or("", String::as_str);
            if TLS_PATHS.contains(&name.as_str()) || name == "aclfile" {
                match service.local(first).filter(|path| path.exists()) {
                    Some(path) => value = config_word(&path.to_string_lossy()),
                    None => {
                        stack.note(&service.name, format!("{first} is not on this computer; correct {name}"))
                    }
                }
            }
            let is_needed =
                name == "rename-command" && NEEDED_COMMANDS.contains(&first.to_lowercase().as_str());
            // Ports and certificates are valid only together.
            let is_valid = name.starts_with("tls-")
                || name == "port"
                || CONFIG_READER.text("", format!("{name} {value}").as_bytes()).is_ok();
            if is_needed
                || !is_valid
                || name.contains("-announce-")
                || OF_THE_MACHINE.split(' ').any(|other| other == name)
            {
                dropped.push(name.as_str());
            } else {
                if WITH_SECRETS.contains(&name.as_str()) {
                    let words = words.iter().map(|word| written_word(service, &stack.variables, word));
                    value = words.map(|word| config_word(&word)).collect::<Vec<_>>().join(" ");
                }
                kept.entry(name.clone()).or_default().push(value);
            }
        }
        let is_read =
            |name| VARIABLES.iter().map(|it| it.0).chain(OTHER_VARIABLES.split(' ')).any(|it| it == name);
        dropped.extend(service.env.keys().map(String::as_str).filter(|name| {
            service.is_bitnami
                && matches!(name.split_once('_'), Some(("REDIS" | "VALKEY", rest)) if !is_read(rest))
        }));
        if !dropped.is_empty() {
            stack.note(&service.name, format!("not carried over: {}", dropped.join(", ")));
        }
        kept.into_iter().map(|(name, values)| (name, setting(values))).collect()
    }
}
