//! The configuration: parameters are compared with those of Redis and Valkey, and parsing and CONFIG REWRITE
//! are tested with random input.

use proptest::prelude::*;
use squall_commands::CONFIG_READER;
use squall_commands::config::directives::REFUSED;
use squall_commands::config::rewrite::rewrite;
use squall_commands::config::{Config, Parameter};

const FACTS: &str = include_str!("facts/config-redis-8.10.txt");
/// Parameters that only Squall has.
const OWN: [(&str, &str); 57] = [
    ("threads", "1"),
    ("heavy-request-min-us", "10"),
    ("worker-busy-percent", "30"),
    ("shards", "1"),
    ("shards-port", "0"),
    ("proxy-max-links", "100000"),
    ("proxy-port", "0"),
    ("proxy-split-transactions", "no"),
    ("proxy-timeout", "30000"),
    ("tls-proxy-port", "0"),
    ("cluster-whole-databases", ""),
    ("shared-settings-file", "shared-settings.dat"),
    ("slow-read-min-elements", "5000"),
    ("group-busy-timeout", "10000"),
    ("remember-role", "yes"),
    ("compatible-with", ""),
    ("imitate", ""),
    ("rdb-listpack-padding", "yes"),
    ("repl-rewind", "yes"),
    ("memcached-port", "0"),
    ("tls-memcached-port", "0"),
    ("memcached-database", "0"),
    ("memcached-max-item-size", "1048576"),
    ("memcached-short-cas", "yes"),
    ("cluster-accept-bus-secret", "no"),
    ("cluster-bus-auth", "yes"),
    ("repl-throttle-writes", "yes"),
    ("aof-history-max-size", "0"),
    ("group-members", ""),
    ("group-name", "mymaster"),
    ("group-sentinel-port", "0"),
    ("group-timeout", "400"),
    ("cluster-seeds", ""),
    ("cluster-expect", "0"),
    ("cluster-replicas", "1"),
    ("cluster-groups", "no"),
    ("cluster-replace-after", "10m"),
    ("cluster-rebalance-rate", "67108864"),
    ("cluster-discard-lost-slots", "no"),
    ("cluster-manager-paused", "no"),
    ("cluster-drain-persistent", "yes"),
    ("request-max-bytes", "0"),
    ("request-max-work", "1000"),
    ("site-id", ""),
    ("site-log-max-size", "1073741824"),
    ("site-peers", ""),
    ("site-backlog-size", "67108864"),
    ("site-refuse-writes-at-risk", "yes"),
    ("replica-keep-dataset", "yes"),
    ("catch-up-timeout", "10"),
    ("stop-writes-when-cut-off", "yes"),
    ("cluster-quick-failover", "no"),
    ("cluster-full-gossip-nodes-max", "32"),
    ("cluster-full-mesh-nodes-max", "100"),
    ("metrics-port", "0"),
    ("metrics-bind", "127.0.0.1 -::1"),
    ("cluster-election-delay", "-1"),
];
/// Parameters that only Valkey has or names differently, and those that Redis does not show with `CONFIG GET
/// *`.
const VALKEYS: [(&str, &str); 52] = [
    ("import-mode", "no"),
    ("commandlog-execution-slower-than", "10000"),
    ("commandlog-slow-execution-max-len", "128"),
    ("commandlog-request-larger-than", "1048576"),
    ("commandlog-large-request-max-len", "128"),
    ("commandlog-reply-larger-than", "1048576"),
    ("commandlog-large-reply-max-len", "128"),
    ("cluster-databases", "1"),
    ("cluster-slot-migration-log-max-len", "1000"),
    ("cluster-manual-failover-timeout", "5000"),
    ("cluster-blacklist-ttl", "60"),
    ("cluster-announce-client-ipv4", ""),
    ("cluster-announce-client-ipv6", ""),
    ("cluster-announce-client-port", "0"),
    ("cluster-announce-client-tls-port", "0"),
    ("active-defrag-cycle-us", "500"),
    ("aof-disable-auto-gc", "no"),
    ("availability-zone", ""),
    ("cluster-message-gossip-perc", "10"),
    ("cluster-ping-interval", "0"),
    ("debug-context", ""),
    ("dual-channel-replication-enabled", "no"),
    ("enable-debug-assert", "no"),
    ("extended-redis-compatibility", "no"),
    ("hash-seed", ""),
    ("io-threads-always-active", "no"),
    ("io-threads-do-reads", "no"),
    ("key-load-delay", "0"),
    ("lazyexpire-nested-arbitrary-keys", "yes"),
    ("loading-process-events-interval-bytes", "2097152"),
    ("log-format", "legacy"),
    ("log-timestamp-format", "legacy"),
    ("lua-enable-deprecated-api", "no"),
    ("lua-enable-insecure-api", "no"),
    ("min-io-threads-avoid-copy-reply", "7"),
    ("min-string-size-avoid-copy-reply", "16384"),
    ("min-string-size-avoid-copy-reply-threaded", "65536"),
    ("mptcp", "no"),
    ("prefetch-batch-max-size", "16"),
    ("primaryauth", ""),
    ("primaryuser", ""),
    ("rdb-key-save-delay", "0"),
    ("rdb-version-check", "strict"),
    ("repl-compression", "no"),
    ("repl-mptcp", "no"),
    ("repl-rdb-channel", "no"),
    ("tls-auto-reload-interval", "0"),
    ("unixsocketgroup", ""),
    ("use-exit-on-panic", "no"),
    ("watchdog-period", "0"),
    // Squall has other defaults for these two.
    ("cluster-config-save-behavior", "best-effort"),
    ("slot-migration-max-failover-repl-bytes", "65536"),
];

/// Parameters that have come with Redis 8.12 and Valkey 9.2.
const NEWEST: [(&str, &str); 3] =
    [("off-cpu-tracking", "yes"), ("repl-throttling-enabled", "no"), ("tls-groups", "")];

/// The parameters of the modules of Redis 8.10.
const MODULES: &str = include_str!("facts/config-modules-8.10.txt");

/// A file reader that fails.
fn alone(path: &str) -> Result<Vec<(String, Vec<u8>)>, String> {
    Err(format!("can't open config file '{path}'"))
}

fn command_line(args: &[&str]) -> Result<Config, String> {
    let args: Vec<String> = args.iter().map(|arg| arg.to_string()).collect();
    CONFIG_READER.command_line(&args, &mut alone).map_err(|error| error.to_string())
}

#[test]
fn parameters_and_defaults_equal_those_of_redis() {
    // The reference server was started with another port and without save points.
    let config =
        command_line(&["--port", "17902", "--save", "", "--dir", "<path>"]).expect("a configuration");
    let mut facts: Vec<(&str, &str)> = FACTS
        .lines()
        .chain(MODULES.lines())
        .filter(|line| !line.starts_with('#'))
        .map(|line| line.split_once(' ').unwrap_or((line, "")))
        .filter(|(name, _)| !REFUSED.iter().any(|refused| refused.names.contains(name)))
        .collect();
    let mut ours: Vec<(&str, String)> = Vec::new();
    for parameter in Parameter::all() {
        for name in parameter.aliases.iter().copied().chain([parameter.name]) {
            ours.push((name, parameter.show(&config)));
        }
    }
    // Squall gives no partial search results by default. It defragments by default, and sooner.
    let changed = [
        ("search-timeout", "10000"),
        ("search-on-timeout", "fail"),
        ("search-max-prefix-expansions", "0"),
        ("activedefrag", "yes"),
        ("active-defrag-ignore-bytes", "8388608"),
        ("active-defrag-threshold-lower", "8"),
        ("active-defrag-threshold-upper", "30"),
        ("active-defrag-cycle-max", "50"),
    ];
    facts.retain(|(name, _)| changed.iter().all(|(other, _)| other != name));
    facts.extend(changed);
    facts.extend(OWN);
    facts.extend(VALKEYS);
    facts.extend(NEWEST);
    facts.sort_unstable();
    ours.sort_unstable();
    let ours: Vec<(&str, &str)> = ours.iter().map(|(name, value)| (*name, value.as_str())).collect();
    assert_eq!(ours, facts);
}

#[test]
fn without_arguments_the_server_saves_as_redis_does() {
    let save = Parameter::by_name(b"save").expect("a parameter");
    assert_eq!(save.show(&Config::default()), "3600 1 300 100 60 10000");
}

fn shown(config: &Config, names: &str) -> String {
    let show = |name: &str| Parameter::by_name(name.as_bytes()).expect("a parameter").show(config);
    names.split(' ').map(show).collect::<Vec<_>>().join(" ")
}

#[test]
fn what_a_cluster_has_decided_about_groups_implies_defaults_and_is_not_rewritten() {
    let read = |lines: &str| {
        let text = format!("cluster-enabled yes\ncluster-seeds a:1\n{lines}");
        CONFIG_READER.text("redis.conf", text.as_bytes()).expect("the lines are valid")
    };
    for lines in ["", "cluster-replicas 4", "appendfsync everysec"] {
        assert!(read(lines).leaves_groups_to_cluster(), "{lines}");
    }
    for lines in ["cluster-groups no", "cluster-replicas 1", "appendonly no", "save \"\"", "shards 2"] {
        assert!(!read(lines).leaves_groups_to_cluster(), "{lines}");
    }
    let mut config = read("");
    let before = rewrite(b"", &config);
    assert_eq!(config.resume_groups(), Ok(()));
    assert_eq!(shown(&config, "cluster-groups cluster-replicas appendfsync"), "yes 2 always");
    assert_eq!(rewrite(b"", &config), before);
    assert!(String::from_utf8_lossy(&rewrite(b"", &read("cluster-groups no"))).contains("cluster-groups no"));
    assert!(read("cluster-replicas 1").resume_groups().is_err_and(|error| error.contains("2, 4 or 6")));
}

#[test]
fn a_server_keeps_a_log_unless_its_user_has_chosen_otherwise() {
    let group = "group-members a:1 b:1 c:1";
    let cluster = "cluster-enabled yes\ncluster-seeds a:1\ncluster-groups yes\ncluster-replicas 2";
    for (text, expected) in [
        ("", "yes everysec"),
        ("appendonly no", "no everysec"),
        ("save \"\"", "no everysec"),
        ("save 60 1", "yes everysec"),
        ("save \"\"\nsave 60 1", "yes everysec"),
        ("save 60 1\nappendonly no", "no everysec"),
        ("imitate redis-8.10", "no everysec"),
        ("save \"\"\nsite-id fra", "yes everysec"),
        (&format!("{group}\nsave \"\""), "yes always"),
        (cluster, "yes always"),
        (&format!("appendfsync everysec\n{group}"), "yes everysec"),
        (&format!("appendonly no\n{group}"), "no always"),
    ] {
        let config = CONFIG_READER.text("redis.conf", text.as_bytes()).expect("a configuration");
        assert_eq!(shown(&config, "appendonly appendfsync"), expected, "{text}");
    }
}

#[test]
fn a_server_with_tls_uses_nothing_else_unless_it_is_told_to() {
    let names = "port tls-replication tls-cluster";
    for (text, expected) in [
        ("port 0", "0 no no"),
        ("tls-port 7000", "0 yes yes"),
        ("tls-port 7000\nport 6379", "6379 no no"),
        ("tls-replication no\ntls-port 7000\nport 0", "0 no yes"),
    ] {
        let config = CONFIG_READER.text("redis.conf", text.as_bytes()).expect("a configuration");
        assert_eq!(shown(&config, names), expected, "{text}");
    }
    let mut running = CONFIG_READER.text("redis.conf", b"").expect("a configuration");
    running.set_all(&[(b"tls-port", b"7000")], false).expect("a port");
    assert_eq!(shown(&running, names), "6379 no no");
    running.set_all(&[(b"port", b"0")], false).expect("no port");
    assert_eq!(shown(&running, names), "0 yes yes");
}

#[test]
fn config_rewrite_keeps_what_other_lines_would_imply_differently() {
    let names = "appendonly appendfsync port";
    for (text, name, value) in [
        ("", "appendonly", "no"),
        ("", "save", "60 1"),
        ("", "save", ""),
        ("save \"\"\n", "save", "60 1"),
        ("", "tls-port", "7000"),
        ("group-members a:1 b:1 c:1\n", "appendfsync", "everysec"),
    ] {
        let mut config = CONFIG_READER.text("redis.conf", text.as_bytes()).expect("a configuration");
        config.set_all(&[(name.as_bytes(), value.as_bytes())], false).expect("a valid change");
        let read = CONFIG_READER.text("redis.conf", &rewrite(text.as_bytes(), &config)).expect("it is valid");
        assert_eq!(shown(&read, names), shown(&config, names), "{name}");
    }
}

#[test]
fn save_lines_accumulate_and_the_command_line_replaces_them() {
    let show = |config: &Config| Parameter::by_name(b"save").expect("a parameter").show(config);
    let two = CONFIG_READER.text("redis.conf", b"save 900 1\nsave 60 2\n").expect("a configuration");
    assert_eq!(show(&two), "900 1 60 2");
    let none = CONFIG_READER.text("redis.conf", b"save 900 1\nsave \"\"\n").expect("a configuration");
    assert_eq!(show(&none), "");
    let again = CONFIG_READER.text("redis.conf", b"save \"\"\nsave 5 1\n").expect("a configuration");
    assert_eq!(show(&again), "5 1");
    let mut read = |path: &str| Ok(vec![(path.to_string(), b"save 900 1\n".to_vec())]);
    let args = ["redis.conf", "--save", "60", "1", "--save", "10", "5"].map(String::from);
    let replaced = CONFIG_READER.command_line(&args, &mut read).expect("a configuration");
    assert_eq!(show(&replaced), "60 1 10 5");
}

#[test]
fn includes_are_read_in_place_and_the_command_line_last() {
    let mut read = |path: &str| match path {
        "redis.conf" => {
            Ok(vec![(path.to_string(), b"# a comment\nport 7000\n\ninclude conf.d/*.conf\nhz 20\n".to_vec())])
        }
        "conf.d/*.conf" => Ok(vec![
            ("conf.d/1.conf".to_string(), b"maxmemory 1gb\nport 7001\r\n".to_vec()),
            ("conf.d/2.conf".to_string(), b"requirepass \"two \\x41 words\"\nlogfile 'it''s'\n".to_vec()),
        ]),
        _ => Err(format!("can't open config file '{path}'")),
    };
    let args = ["redis.conf", "--appendonly", "yes", "--replicaof", "::1", "6380"].map(String::from);
    let error =
        CONFIG_READER.command_line(&args, &mut read).expect_err("the second quoted word touches the first");
    assert_eq!((error.file.as_str(), error.line_number), ("conf.d/2.conf", 2));

    let mut read = |path: &str| match path {
        "redis.conf" => Ok(vec![(path.to_string(), b"port 7000\ninclude more.conf\nhz 20".to_vec())]),
        "more.conf" => {
            Ok(vec![(path.to_string(), b"maxmemory 1gb\nrequirepass \"two \\x41 words\"\n".to_vec())])
        }
        _ => Err(format!("can't open config file '{path}'")),
    };
    let config = CONFIG_READER.command_line(&args, &mut read).expect("a configuration");
    assert_eq!((config.port, config.hz, config.maxmemory_bytes), (7000, 20, 1 << 30));
    assert_eq!(config.requirepass, "two A words");
    assert!(config.appendonly);
    assert_eq!(config.replicaof, Some(("::1".to_string(), 6380)));
    assert_eq!(config.config_file, "redis.conf");
}

#[test]
fn a_primary_at_port_zero_is_accepted_as_in_redis() {
    let config = CONFIG_READER.text("redis.conf", b"replicaof 127.0.0.1 0").expect("a configuration");
    assert_eq!(config.replicaof, Some(("127.0.0.1".to_string(), 0)));
}

#[test]
fn arguments_of_built_in_modules_set_parameters() {
    let text = b"ts-retention-policy 40\n\
        loadmodule /opt/lib/redisearch.so MAXSEARCHRESULTS -1 NOGC default_dialect 2 ENABLE_UNSTABLE_FEATURES true NEW 1\n\
        loadmodule redistimeseries.so RETENTION_POLICY 30 DUPLICATE_POLICY MAX CHUNK_SIZE_BYTES 64\n\
        loadmodule redisbloom.so ERROR_RATE 0.02 cf-bucket-size 4\n\
        loadmodule ./librejson.dylib\nts-chunk-size-bytes 128\n";
    let mut config = CONFIG_READER.text("redis.conf", text).unwrap();
    assert_eq!((config.search_results_max, config.search_default_dialect), (1 << 31, 2));
    assert_eq!(config.stored["search-enable-unstable-features"], "yes");
    assert_eq!((config.ts_retention_ms, config.ts_chunk_bytes), (40, 128), "directives take precedence");
    assert_eq!(
        (config.ts_duplicate_policy.name(), config.bf_error_rate, config.cf_bucket_size),
        ("max", 0.02, 4)
    );
    let subjects: Vec<&str> =
        config.ignored_lines.iter().filter_map(|line| line.split('\'').nth(1)).collect();
    assert_eq!(subjects, ["search-no-gc", "search-enable-unstable-features", "NEW"]);

    config.search_default_dialect = 1;
    assert_eq!(CONFIG_READER.text("redis.conf", &rewrite(text, &config)).unwrap().search_default_dialect, 1);
    for wrong in [
        "/rejson/redisgears.so",
        "redistimeseries.so ENCODING",
        "redistimeseries.so CHUNK_SIZE_BYTES 100",
        "redistimeseries.so COMPACTION_POLICY max:0s:1d",
        "redistimeseries.so COMPACTION_POLICY max:1s:9223372036854775807d",
        "redisbloom.so ERROR_RATE 1",
    ] {
        assert!(
            CONFIG_READER.text("redis.conf", format!("loadmodule {wrong}").as_bytes()).is_err(),
            "{wrong}"
        );
    }
    for (old, new) in squall_commands::config::modules::SEARCH_NAMES {
        assert!(Parameter::by_name(new.as_bytes()).is_some(), "{old}");
    }
}

#[test]
fn recursive_includes_are_rejected() {
    let mut read = |path: &str| Ok(vec![(path.to_string(), b"include me.conf\n".to_vec())]);
    let error = CONFIG_READER.command_line(&["me.conf".into()], &mut read).expect_err("it never ends");
    assert!(error.message.contains("nested"), "{error}");
}

#[test]
fn errors_have_a_position_and_a_suggestion() {
    let error = CONFIG_READER.text("redis.conf", b"port 1\nmaxmemroy 1gb\n").expect_err("a slip");
    assert_eq!((error.line_number, error.line.as_str()), (2, "maxmemroy 1gb"));
    assert_eq!(error.suggestion, Some("maxmemory"));
    assert!(error.to_string().ends_with("did you mean 'maxmemory'?"), "{error}");
    for (text, what) in [
        ("port 70000", "between 0 and 65535"),
        ("port", "wrong number of arguments"),
        ("port 1 2", "wrong number of arguments"),
        ("appendonly maybe", "'yes' or 'no'"),
        ("maxmemory-policy none", "must be one of the following"),
        ("appendfilename a/b", "can't be a path"),
        ("replicaof localhost", "wrong number of arguments"),
        ("loadmodule x.so", "modules"),
        ("sentinel monitor a 127.0.0.1 6379 2", "--sentinel FILE"),
        ("vm-enabled yes", "fit into memory"),
        ("rdma-port 6379", "RDMA"),
        ("requirepass \"half", "unbalanced quotes"),
        ("qqqqqqqqqqqqqqqq 1", "bad directive"),
    ] {
        let error = CONFIG_READER.text("redis.conf", text.as_bytes()).expect_err(text);
        assert!(error.message.contains(what), "{text}: {error}");
    }
    assert!(command_line(&["--port", "1", "--nonsense", "1"]).is_err());
    assert!(command_line(&["--port"]).is_err());
}

#[test]
fn rewrite_keeps_comments_and_order() {
    let before =
        "# my server\nport 7000\n\n# memory\nmaxmemory 100mb\nsave 900 1\nsave 60 5\ninclude other.conf\n";
    let mut config =
        CONFIG_READER.text("redis.conf", before.replace("include other.conf\n", "").as_bytes()).unwrap();
    config.hz = 50;
    config.maxmemory_bytes = 1 << 20;
    config.save.remove(0);
    config.requirepass = "a \"b\"".into();
    let after = String::from_utf8(rewrite(before.as_bytes(), &config)).unwrap();
    assert_eq!(
        after,
        "# my server\nport 7000\n\n# memory\nmaxmemory 1048576\nsave 60 5\ninclude other.conf\n\
         # Generated by CONFIG REWRITE\nrequirepass \"a \\\"b\\\"\"\nhz 50\n"
    );
    let again = String::from_utf8(rewrite(after.as_bytes(), &config)).unwrap();
    assert_eq!(again, after, "a second rewrite changes nothing");
}

#[test]
fn quoted_values_survive_config_rewrite() {
    let mut config = Config::default();
    for name in ["bind", "proc-title-template", "requirepass"] {
        let parameter = Parameter::by_name(name.as_bytes()).expect("a parameter");
        parameter.set_value(&mut config, b"a\"b #c' \\d").expect("any words");
    }
    let mut read = CONFIG_READER.text("redis.conf", &rewrite(b"", &config)).expect("what was written");
    assert!(read.ignored_lines.pop().is_some_and(|line| line.contains("proc-title-template")));
    assert_eq!(Config { named: config.named.clone(), ..read }, config);
}

#[test]
fn the_bytes_of_users_survive_config_rewrite() {
    let line = b"user \xe9 on \">open sesame\" ~\xac\xed* \"~a\\\"b\" \"&it's\" ~c\\d (+get ~\xff)\n";
    let config = CONFIG_READER.text("redis.conf", line).expect("a user");
    let words: [&[u8]; 9] =
        [b"\xe9", b"on", b">open sesame", b"~\xac\xed*", b"~a\"b", b"&it's", b"~c\\d", b"(+get", b"~\xff)"];
    assert_eq!(config.users, [words]);
    assert_eq!(CONFIG_READER.text("redis.conf", &rewrite(line, &config)).expect("a user").users, [words]);
}

#[test]
fn maxmemory_may_be_a_share_of_the_memory_limit() {
    let mut config = CONFIG_READER.text("redis.conf", b"maxmemory 75%\nappendonly no").expect("a share");
    assert!(config.maxmemory_fault().is_some());
    config.set_memory_limit(1000);
    assert_eq!((config.maxmemory_bytes, config.maxmemory_fault()), (750, None));
    assert_eq!(rewrite(b"maxmemory 1gb\nappendonly no\n", &config), b"maxmemory 75%\nappendonly no\n");
    for invalid in ["0%", "101%", "-1%", "7.5%", "%"] {
        assert!(config.set_all(&[(b"maxmemory", invalid.as_bytes())], false).is_err(), "{invalid}");
    }
    config.set_all(&[(b"maxmemory", b"750")], false).expect("bytes");
    config.set_memory_limit(2000);
    assert_eq!(rewrite(b"maxmemory 75%\nappendonly no\n", &config), b"maxmemory 750\nappendonly no\n");
    assert!(Config::default().set_all(&[(b"maxmemory", b"50%")], false).is_err(), "no limit is known");
}

#[test]
fn the_codecs_of_valkey_are_accepted_with_a_note() {
    let text = b"rdbcompression no\nrdbcompression lz4\nrepl-compression zstd";
    let config = CONFIG_READER.text("valkey.conf", text).expect("accepted");
    assert!(config.rdbcompression);
    let noted: Vec<_> = config.ignored_lines.iter().filter_map(|line| line.split('\'').nth(1)).collect();
    assert_eq!(noted, ["rdbcompression lz4", "repl-compression"]);
    for invalid in ["rdbcompression gzip", "repl-compression gzip"] {
        assert!(CONFIG_READER.text("valkey.conf", invalid.as_bytes()).is_err(), "{invalid}");
    }
}

#[test]
fn the_newer_values_of_redis_are_accepted() {
    let text = b"repl-diskless-load flushdb\ncluster-slot-stats-enabled cpu net";
    let config = CONFIG_READER.text("redis.conf", text).expect("accepted");
    assert_eq!(shown(&config, "repl-diskless-load cluster-slot-stats-enabled"), "flushdb yes");
}

/// A random value, which may be invalid for the parameter.
fn any_value() -> impl Strategy<Value = String> {
    prop_oneof![
        Just("yes".to_string()),
        Just("no".to_string()),
        any::<i64>().prop_map(|number| number.to_string()),
        (0u32..2000).prop_map(|number| number.to_string()),
        (0u32..200).prop_map(|percent| format!("{percent}%")),
        (0u32..3000, "(k|kb|m|mb|g|gb|)").prop_map(|(number, unit)| format!("{number}{unit}")),
        "[ -~]{0,12}",
        "(60|900) [0-9]{1,4}",
        "(normal|replica|pubsub) [0-9]{1,3}mb [0-9]{1,3} [0-9]{1,2}",
        "[AKEg$lshzxetdmn]{0,6}",
        "(always|everysec|allkeys-lru|notice|systemd|swapdb)",
        "[a-z.]{1,8} [0-9]{1,5}",
        Just("0 200 800".to_string()),
        ".{0,8}",
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    /// A rewritten file contains the same configuration.
    #[test]
    fn rewritten_files_read_back(changes in prop::collection::vec((0..1000usize, any_value()), 1..12)) {
        let mut config = Config::default();
        for (index, value) in &changes {
            let parameter = &Parameter::all()[index % Parameter::all().len()];
            let _ = parameter.set_value(&mut config, value.as_bytes());
        }
        // These combinations are invalid.
        config.preload_file.clear();
        config.cluster_enabled &= config.bus_port().is_some();
        config.memcached_database %= if config.cluster_enabled { config.cluster_databases } else { config.databases };
        config.cluster_groups = false;
        if !config.cluster_enabled {
            config.cluster_seeds.clear();
        }
        if !config.appendonly || !config.aof_use_rdb_preamble || config.cluster_enabled || config.site_id.is_empty() {
            (config.site_id, config.site_peers) = Default::default();
        }
        let text = rewrite(b"", &config);
        let read = CONFIG_READER.text("redis.conf", &text)
            .map_err(|error| TestCaseError::fail(format!("{error}\n{}", String::from_utf8_lossy(&text))))?;
        for parameter in Parameter::all() {
            prop_assert_eq!(parameter.show(&read), parameter.show(&config), "{}", parameter.name);
        }
    }

    /// Random input is parsed or rejected without a panic.
    #[test]
    fn random_input_does_not_panic(text in prop::collection::vec(any::<u8>(), 0..200), name in 0..1000usize) {
        let parameter = &Parameter::all()[name % Parameter::all().len()];
        let _ = CONFIG_READER.text("redis.conf", &text);
        let _ = CONFIG_READER.text("redis.conf", &[parameter.name.as_bytes(), b" ", &text].concat());
        let _ = rewrite(&text, &Config::default());
        let words: Vec<String> =
            String::from_utf8_lossy(&text).split(' ').map(|word| format!("--{word}")).collect();
        let _ = CONFIG_READER.command_line(&words, &mut alone);
    }

    /// CONFIG SET changes all given parameters or none.
    #[test]
    fn config_set_changes_all_parameters_or_none(changes in prop::collection::vec((0..1000usize, any_value()), 1..5)) {
        let mut config = Config::default();
        let pairs: Vec<(&[u8], &[u8])> = changes
            .iter()
            .map(|(index, value)| {
                let parameter = &Parameter::all()[index % Parameter::all().len()];
                (parameter.name.as_bytes(), value.as_bytes())
            })
            .collect();
        match config.set_all(&pairs, true) {
            Err(_) => prop_assert_eq!(&config, &Config::default()),
            Ok(changed) => {
                let differing =
                    Parameter::all().iter().filter(|parameter| !parameter.is_default(&config)).count();
                prop_assert_eq!(changed.len(), differing);
            }
        }
    }
}

#[test]
fn invalid_rename_command_lines_are_rejected() {
    let renamed = command_line(&["--rename-command", "CONFIG", "secret", "--rename-command", "flushall", ""]);
    let expected =
        [("config", "secret"), ("flushall", "")].map(|(from, to)| (from.to_owned(), to.to_owned()));
    assert_eq!(renamed.expect("a configuration").renamed_commands, expected);
    for (from, to, complaint) in [
        ("nosuch", "other", "No such command in rename-command"),
        ("get", "set", "Target command name already exists"),
    ] {
        let refused = command_line(&["--rename-command", from, to]).expect_err("it makes no sense");
        assert!(refused.contains(complaint), "{refused}");
    }
    // Several commands may be disabled.
    let text = "rename-command FLUSHALL \"\"\nrename-command FLUSHDB \"\"\nrename-command KEYS \"\"\n";
    let none = CONFIG_READER.text("redis.conf", text.as_bytes()).expect("a configuration");
    assert_eq!(none.renamed_commands.len(), 3);
    // A name that is no longer used can be given to another command.
    let swapped = command_line(&["--rename-command", "get", "old", "--rename-command", "set", "get"]);
    assert_eq!(swapped.expect("a configuration").renamed_commands.len(), 2);
}

/// Arguments of redis-server, and the configuration that it derives from them.
#[test]
fn the_command_line_is_parsed_as_by_redis_server() {
    let shown = |args: &[&str], name: &str| {
        let config = command_line(args).unwrap_or_else(|error| panic!("{args:?}: {error}"));
        Parameter::by_name(name.as_bytes()).expect("a parameter").show(&config)
    };
    let cases: &[(&[&str], &str, &str)] = &[
        (&["--save", "--port", "7000"], "save", ""),
        (&["--save", "--port", "7000"], "port", "7000"),
        (&["--port", "7000", "--save"], "save", ""),
        (&["--save", "\"\"", "--port", "7000"], "save", ""),
        (&["--save", "900 1 60 2"], "save", "900 1 60 2"),
        (&["--appendonly yes", "--port", "7000"], "appendonly", "yes"),
        (&["--maxmemory 128mb"], "maxmemory", "134217728"),
        (&["--proc-title-template \"two words\""], "proc-title-template", "two words"),
        (&["--requirepass", "--abc", "--port", "7000"], "requirepass", "--abc"),
        (&["--requirepass", "--abc", "--port", "7000"], "port", "7000"),
        (&["--requirepass", "--abc --def"], "requirepass", "--abc --def"),
        (&["--logfile", "", "--maxmemory", "1mb"], "maxmemory", "1048576"),
        (&["--shutdown-on-sigint", "nosave", "force", "--hz", "20"], "shutdown-on-sigint", "nosave force"),
    ];
    for (args, name, value) in cases {
        assert_eq!(shown(args, name), *value, "{args:?}");
    }
    for args in [&["--hz"][..], &["--hz", "--maxmemory", "1mb"], &["--port", "1", "hz", "30"], &["port", "1"]]
    {
        assert!(command_line(args).is_err(), "{args:?}");
    }
}

#[test]
fn standard_input_may_follow_the_options_or_a_file() {
    let mut read = |path: &str| match path {
        "-" => Ok(vec![("standard input".to_owned(), b"hz 40\nmaxmemory 5mb\n".to_vec())]),
        "redis.conf" => Ok(vec![(path.to_owned(), b"hz 50\nmaxclients 7\n".to_vec())]),
        _ => Err(format!("can't open config file '{path}'")),
    };
    let last = CONFIG_READER.command_line(&["--hz", "30", "-"].map(String::from), &mut read);
    let last = last.expect("a configuration");
    assert_eq!((last.hz, last.maxmemory_bytes), (30, 5 << 20));
    let both = CONFIG_READER.command_line(&["redis.conf", "-"].map(String::from), &mut read);
    let both = both.expect("a configuration");
    assert_eq!((both.hz, both.maxclients, both.config_file.as_str()), (40, 7, "redis.conf"));
}

#[test]
fn an_empty_save_line_disables_saving() {
    let config = CONFIG_READER.text("redis.conf", b"save 900 1\nsave\n").expect("a configuration");
    assert!(config.save.is_empty());
}

/// A file with the default value of every directive is accepted, for any release.
#[test]
fn all_directives_of_other_releases_are_read() {
    let releases =
        [include_str!("facts/config-redis-7.0.txt"), FACTS, include_str!("facts/config-valkey-9.1.txt")];
    for line in releases.into_iter().flat_map(str::lines).filter(|line| !line.starts_with('#')) {
        let (name, value) = line.split_once(' ').unwrap_or((line, ""));
        let text = match value.contains('{') {
            // A single value with blanks needs quotes.
            true => format!("{name} \"{value}\""),
            false if value.is_empty() => format!("{name} \"\""),
            false => line.to_owned(),
        };
        CONFIG_READER.text("redis.conf", text.as_bytes()).unwrap_or_else(|error| panic!("{error}"));
    }
}

/// The directives that the sample files of Redis 8.12.2 and Valkey 9.2.2 have added, with the values that they show.
#[test]
fn the_directives_of_the_newest_sample_files_are_read() {
    let remarks = |text: &str| {
        let config = CONFIG_READER.text("redis.conf", text.as_bytes());
        config.unwrap_or_else(|error| panic!("{error}")).ignored_lines
    };
    // These lines are in force there, so they ask for nothing.
    assert_eq!(remarks("off-cpu-tracking yes\nrepl-throttling-enabled no\nrepl-compression no"), [""; 0]);
    for line in [
        "repl-compression 3",
        "repl-compression-max-latency 100",
        "io-threads-client-types \"normal replication-compressed\"",
        "stream-stats no",
        "bitmap-default-roaring no",
        "forkless-infrastructure-enabled no",
        "forkless-policy require-fork",
        "cluster-replica-priority 0",
        "maxmemory-scripts 5%",
        "hotkeys-top-k 0",
        "hotkeys-sampling-percentage 1",
        "hotkeys-window-seconds 1",
        "priority-preemptive-poll-interval-us 2000",
        "maxclients-reserved 128",
        "priority-subnets \"192.168.1.0/24 10.0.0.0/8\"",
        "tls-alt-cert-file \"\"",
    ] {
        let name = line.split(' ').next().expect("a name");
        assert!(remarks(line).concat().contains(name), "the log does not name {name}");
    }
    // Clients that need the second certificate could not connect.
    assert!(CONFIG_READER.text("valkey.conf", b"tls-alt-cert-file rsa.crt").is_err());
    let error = CONFIG_READER.text("valkey.conf", b"role reader ~app:* +@read").expect_err("refused");
    assert!(error.to_string().contains("no roles"), "{error}");
}

#[test]
fn ignored_directives_are_logged_once() {
    let text = "io-threads-do-reads yes\nlist-max-ziplist-entries 512\nlist-max-ziplist-entries 64\n\
                activedefrag no\nts-num-threads 4\nvm-enabled no\n";
    let config = CONFIG_READER.text("redis.conf", text.as_bytes()).expect("a configuration");
    let subjects: Vec<&str> =
        config.ignored_lines.iter().filter_map(|line| line.split('\'').nth(1)).collect();
    assert_eq!(subjects, ["io-threads-do-reads", "list-max-ziplist-entries", "ts-num-threads", "vm-enabled"]);
}

#[test]
fn valkeys_parameter_names_work() {
    let text = "primaryauth \"pw\"\nprimaryuser \"u\"\nunixsocketgroup redis\nlog-format json\n";
    let config = CONFIG_READER.text("valkey.conf", text.as_bytes()).expect("a configuration");
    assert_eq!((config.masterauth.as_str(), config.masteruser.as_str()), ("pw", "u"));
    assert!(config.ignored_lines.is_empty(), "{:?}", config.ignored_lines);
}

/// Encodes a text as a Windows editor does.
fn in_utf16(text: &str) -> Vec<u8> {
    let units = std::iter::once(0xfeff).chain(text.encode_utf16());
    units.flat_map(u16::to_le_bytes).collect()
}

#[test]
fn configuration_files_may_have_any_unicode_encoding() {
    let text = "# Zwischenspeicher für den Laden\r\nport 7000\r\nrequirepass grün\r\nappendonly yes\r\n";
    let marked = [b"\xef\xbb\xbf".as_slice(), text.as_bytes()].concat();
    for bytes in [text.as_bytes().to_vec(), marked, in_utf16(text)] {
        let config = CONFIG_READER.text("redis.conf", &bytes).expect("a configuration");
        assert_eq!((config.port, config.requirepass.as_str()), (7000, "grün"));
        let again = rewrite(&bytes, &config);
        assert_eq!(CONFIG_READER.text("redis.conf", &again).expect("what was written"), config);
    }
    // Without a byte-order mark the encoding is unknown. The error explains what to do.
    let error = CONFIG_READER.text("redis.conf", &in_utf16("port 1\n")[2..]).expect_err("it is no text");
    assert!(error.to_string().contains("UTF-8"), "{error}");
}

#[test]
fn a_comment_does_not_hide_lines_that_end_in_a_carriage_return() {
    let error =
        CONFIG_READER.text("redis.conf", b"# cache\rrequirepass secret\r").expect_err("it has no password");
    assert!(error.to_string().contains("carriage return"), "{error}");
    assert!(!error.to_string().contains("secret"), "{error}");
}

#[test]
fn a_pasted_character_is_named_and_joins_no_password() {
    for (line, name) in [
        ("maxmemory\u{a0}1gb", "a no-break space (U+00A0)"),
        ("requirepass secret\u{a0}", "a no-break space (U+00A0)"),
        ("requirepass\u{200b}secret", "a space without width (U+200B)"),
        ("requirepass “secret”", "a curly quote (U+201C)"),
        ("user ann on \"~a\\\"b\" >‘secret’", "a curly quote (U+2018)"),
    ] {
        let error = CONFIG_READER.text("redis.conf", line.as_bytes()).expect_err(line).to_string();
        assert!(error.contains(name) && !error.contains("secret"), "{error}");
    }
}

#[test]
fn a_pasted_character_in_plain_quotes_is_kept_with_a_remark() {
    let text = "# “Quotes” do no harm here.\nrequirepass \"it’s\"\n".as_bytes();
    let config = CONFIG_READER.text("redis.conf", text).expect("a configuration");
    assert_eq!(config.requirepass, "it’s");
    assert_eq!(
        config.ignored_lines,
        ["redis.conf, line 2: a value in quotes has a curly quote (U+2019), which is part of it"]
    );
    assert_eq!(CONFIG_READER.text("redis.conf", &rewrite(text, &config)).expect("what was written"), config);
}

#[test]
fn conflicting_parameters_are_rejected() {
    let refused = |text: &str| CONFIG_READER.text("redis.conf", text.as_bytes()).expect_err(text).to_string();
    assert!(refused("aclfile users.acl\nuser default off\n").contains("'aclfile' and 'user' lines"));
    let cluster = "cluster-enabled yes\nport 60000\n";
    assert!(refused(cluster).contains("cluster-port"));
    let named = format!("{cluster}cluster-port 7000\n");
    let mut config = CONFIG_READER.text("redis.conf", named.as_bytes()).expect("a configuration");
    assert_eq!(config.bus_port(), Some(7000));
    config.cluster_port = 0;
    config.port = 7000;
    assert!(config.set_all(&[(b"port", b"55536")], false).is_err());
    assert_eq!(config.port, 7000);
}

#[test]
fn buffers_for_other_servers_follow_maxmemory_unless_they_are_named() {
    const MB: u64 = 1 << 20;
    for (text, replica_mb, backlog_mb) in [
        ("", 256, 64),
        ("maxmemory 10mb", 32, 8),
        ("maxmemory 200mb", 100, 25),
        ("maxmemory 8gb", 256, 64),
        ("maxmemory 200mb\nclient-output-buffer-limit pubsub 1mb 0 0", 100, 25),
        (
            "maxmemory 200mb\nclient-output-buffer-limit replica 256mb 64mb 60\nrepl-backlog-size 90mb",
            256,
            90,
        ),
    ] {
        let config = CONFIG_READER.text("redis.conf", text.as_bytes()).expect("it is valid");
        let rewritten = CONFIG_READER.text("redis.conf", &rewrite(b"", &config)).expect("it is valid");
        for config in [&config, &rewritten] {
            assert_eq!(config.replica_output_limit().hard_bytes_max, replica_mb * MB, "{text}");
            assert_eq!(config.group_backlog_bytes(), backlog_mb * MB, "{text}");
        }
        let parameter = Parameter::by_name(b"client-output-buffer-limit").expect("a parameter");
        assert!(parameter.show(&config).contains(&format!("slave {} ", replica_mb * MB)), "{text}");
        assert_eq!(rewritten.client_output_buffer_limit, config.client_output_buffer_limit, "{text}");
    }
}
