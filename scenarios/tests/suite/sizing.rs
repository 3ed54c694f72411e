//! From a real server to its answers: `squall new --from`, the scaled model, searches, and `squall size`.

#![allow(
    clippy::disallowed_methods,
    reason = "the commands read real files, and measure a server on a real socket"
)]

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use serde_json::Value;
use squall_scenario_format::model::OutputLimit;
use squall_scenarios::{RunOptions, Scenario, SquallRules, play};
use squall_testkit::{Authority, Server, free_port};

use crate::determinism::server_binary;

const MB: f64 = (1 << 20) as f64;

/// 20,000 writes and 10 MB a second. A snapshot takes four seconds to arrive, and one to load.
const SYSTEM: &str = r#"
node = [{ name = "a" }, { name = "b", replica_of = "a" }]
compatible = "redis"
server = { repl-backlog-size = "20mb", repl-diskless-sync-delay = 0, client-output-buffer-limit = "replica 21mb 0 0" }
[system]
snapshot = "100mb"
save_time = "4s"
load_time = "1s"
bandwidth = "320mbit"
bytes_per_write = "500"
writes.set = { rate = 20000, cpu = "2us" }
"#;

fn squall(folder: &Path, arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    command
        .current_dir(folder)
        .env_remove("REDISCLI_AUTH")
        .args(arguments)
        .output()
        .expect("squall can be run")
}

fn printed(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

fn folder_with(files: &[(&str, &str)]) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    files.iter().for_each(|(name, text)| std::fs::write(folder.path().join(name), text).unwrap());
    folder
}

/// INFO ALL of a primary that has had 1,000 SETs of 250 bytes and 3,000 GETs in each of these seconds.
fn info_after(seconds: u64) -> String {
    let lines = format!(
        "# Server\nredis_version:8.10.2\nrun_id:1f\nserver_time_usec:{}\nused_memory_dataset:50000000\n\
         role:master\nconnected_slaves:2\nmaster_repl_offset:{}\nrepl_backlog_active:1\nrepl_backlog_size:3145728\n\
         used_cpu_sys_main_thread:0\nused_cpu_user_main_thread:{}\ncmdstat_set:calls={},usec={},usec_per_call=2.00\n\
         cmdstat_get:calls={},usec={},usec_per_call=1.00\ncmdstat_replconf:calls={seconds},usec=1\ndb0:keys=100000,expires=0\n",
        seconds * 1_000_000,
        seconds * 250_000,
        seconds as f64 * 0.025,
        seconds * 1_000,
        seconds * 2_000,
        seconds * 3_000,
        seconds * 3_000,
    );
    lines.replace('\n', "\r\n")
}

fn written_scenario(folder: &Path) -> (String, Scenario) {
    let text = std::fs::read_to_string(folder.join("mine.toml")).unwrap();
    let scenario = Scenario::read("mine.toml", &text, &SquallRules).unwrap();
    (text, scenario)
}

fn assert_near(found: f64, expected: f64, tolerance: f64) {
    assert!((found / expected - 1.0).abs() <= tolerance, "{found} is not near {expected}");
}

#[test]
fn saved_files_give_the_load_and_the_settings_but_no_password() {
    let quoted = format!("\"{}\"\n", info_after(110).replace("\r\n", "\\r\\n"));
    let folder = folder_with(&[
        (
            "redis.conf",
            "requirepass hunter2\r\nrepl-backlog-size 1mb\r\ninclude /etc/nowhere/limits-*.conf\r\n",
        ),
        (
            "limits-1.conf",
            "client-output-buffer-limit slave 32mb 8m 60\nclient-output-buffer-limit pubsub 1mb 0 0",
        ),
        ("early.txt", &info_after(100)),
        ("late.txt", &quoted),
    ]);
    let from = ["new", "mine.toml", "--from", "late.txt", "--from", "redis.conf", "--from", "early.txt"];
    let output = squall(folder.path(), &from);
    assert!(output.status.success(), "{}", printed(&output));
    let (text, scenario) = written_scenario(folder.path());
    assert!(!text.contains("hunter2"), "{text}");
    let system = scenario.system.as_ref().unwrap();
    assert_eq!((system.write_rate(), system.stream_rate()), (1_000.0, 250_000.0));
    assert_eq!(Vec::from_iter(system.reads.keys()), ["get"]);
    assert_near(system.primary_cpu(), 0.025, 0.01);
    assert_eq!(scenario.nodes.len(), 3);
    assert_eq!(scenario.backlog_bytes("a"), 3 << 20, "INFO is newer than the file");
    let limit = scenario.output_limit("a");
    assert_eq!((limit.hard, limit.soft), (32 << 20, 8_000_000));
}

#[test]
fn files_that_show_no_load_are_refused_with_the_reason() {
    let first = info_after(100);
    let later = info_after(110);
    let replica = later.replace("role:master", "role:slave\r\nmaster_host:db1\r\nmaster_port:6379");
    for (second, reason) in [
        ("", "the files have one. There is none in 2.txt"),
        (&first[..], "from the same moment"),
        (&later.replace("run_id:1f", "run_id:2e"), "has restarted"),
        (&later.replace("cmdstat", "other"), "they are in INFO ALL"),
        (&format!("{later}cmdstat_config|resetstat:calls=1,usec=9\n"), "were reset"),
        (&later.replace("role:master", ""), "is incomplete"),
        (&replica, "measure its primary, db1:6379"),
    ] {
        let folder = folder_with(&[("1.txt", &first), ("2.txt", second)]);
        let output = squall(folder.path(), &["new", "mine.toml", "--from", "1.txt", "--from", "2.txt"]);
        assert_eq!(output.status.code(), Some(2));
        assert!(printed(&output).contains(reason), "{}", printed(&output));
    }
}

/// Runs `squall new` on a file with this text.
fn import_saved(text: &str) -> (tempfile::TempDir, String) {
    let folder = folder_with(&[("info.txt", text)]);
    let said = printed(&squall(folder.path(), &["new", "mine.toml", "--from", "info.txt"]));
    (folder, said)
}

#[test]
fn a_file_that_is_no_compose_file_is_read_as_an_output_of_info() {
    let (_, said) = import_saved("NOAUTH Authentication required.");
    assert!(said.contains("info.txt: it is none of what --from reads"), "{said}");
    let (folder, _) = import_saved(&(info_after(100) + &info_after(110)).replace('\n', ""));
    assert_eq!(written_scenario(folder.path()).1.system.unwrap().stream_rate(), 250_000.0);
}

#[test]
fn samples_give_the_worst_stretch_of_each_length() {
    // All writes of five seconds come within one.
    let sample = |second: u64| {
        let time = |seconds: u64| format!("server_time_usec:{}\r", seconds * 1_000_000);
        let written = (second + 2) / 5 * 5;
        info_after(written).replace(&time(written), &time(second))
    };
    let (folder, said) = import_saved(&String::from_iter((100..=110).map(sample)));
    assert!(said.contains("the load comes in bursts"), "{said}");
    let system = written_scenario(folder.path()).1.system.unwrap();
    for (seconds, even_seconds) in [(0.2, 1.0), (1.0, 5.0), (2.0, 5.0), (60.0, 64.0)] {
        assert_near(system.even_seconds(seconds), even_seconds, 0.01);
    }
    assert_near(system.worst_seconds(64.0), 60.0, 0.01);
    assert_near(system.worst_seconds(1.1), 0.2, 0.01);
}

#[test]
fn the_busy_waiting_of_valkey_is_no_work() {
    let outputs = |field: &str| {
        let of_valkey = |seconds: u64| {
            let active = seconds as f64 * 0.01;
            format!("{}valkey_version:9.1.0\nio_threads_active:1\n{field}:{active}\n", info_after(seconds))
        };
        import_saved(&(of_valkey(100) + &of_valkey(110)))
    };
    let (folder, _) = outputs("used_active_time_main_thread");
    assert_near(written_scenario(folder.path()).1.system.unwrap().primary_cpu(), 0.01, 0.02);
    assert!(outputs("other").1.contains("that includes waiting"));
}

#[test]
fn the_file_of_a_snapshot_is_not_advised_where_redis_sends_it_uncompressed() {
    for (load, is_advised) in [("disabled", true), ("swapdb", false)] {
        let outputs = info_after(100) + &info_after(110);
        let folder =
            folder_with(&[("info.txt", &outputs), ("redis.conf", &format!("repl-diskless-load {load}"))]);
        let said = printed(&squall(folder.path(), &["new", "--from", "info.txt", "--from", "redis.conf"]));
        assert_eq!(said.contains("better: the length of dump.rdb"), is_advised, "{said}");
    }
}

#[test]
fn a_release_that_was_never_compared_is_named() {
    for (version, is_named) in [("6.2.6", true), ("8.10.2", false)] {
        let (folder, said) = import_saved(&(info_after(100) + &info_after(110)).replace("8.10.2", version));
        let (text, scenario) = written_scenario(folder.path());
        let report = play("system", &scenario, RunOptions { seed: 1, ..RunOptions::default() }).unwrap();
        // Without writes, no experiment is played.
        std::fs::write(folder.path().join("idle.toml"), text.replace("rate = 1000.0", "rate = 0")).unwrap();
        for said in [said, report.to_string(), printed(&squall(folder.path(), &["size", "idle.toml"]))] {
            assert_eq!(said.contains("Redis 6.2 was never compared"), is_named, "{said}");
            assert!(!said.contains("8.10 was never compared"), "{said}");
        }
        assert_eq!(scenario.directive("a", "repl-diskless-sync").is_some(), is_named);
    }
}

/// Plays a managed server that forbids all but INFO, for one connection. Returns the requests that it got.
fn serve_only_info(listener: &TcpListener) -> Vec<String> {
    let (mut socket, _) = listener.accept().unwrap();
    let mut lines = BufReader::new(socket.try_clone().unwrap()).lines().map_while(Result::ok);
    let mut requests = Vec::new();
    while let Some(header) = lines.next() {
        let count: usize = header[1..].parse().unwrap();
        let words: Vec<String> = lines.by_ref().take(2 * count).skip(1).step_by(2).collect();
        let info = info_after(10 * requests.len() as u64);
        let reply = match words[0].as_str() {
            "AUTH" => "+OK\r\n".to_owned(),
            "INFO" => format!("${}\r\n{info}\r\n", info.len()),
            _ => "-NOPERM this user has no permissions\r\n".to_owned(),
        };
        socket.write_all(reply.as_bytes()).unwrap();
        requests.push(words.join(" "));
    }
    requests
}

#[test]
fn a_server_that_forbids_config_is_measured_with_info_alone() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("redis://reader:p%40ss@{}/0", listener.local_addr().unwrap());
    let server = std::thread::spawn(move || serve_only_info(&listener));
    let folder = folder_with(&[]);
    let output = squall(folder.path(), &["new", "mine.toml", "--from", &url, "--for", "1s"]);
    assert!(printed(&output).contains("assumed to be the defaults"), "{}", printed(&output));
    let expected = [
        "AUTH reader p@ss",
        "INFO ALL",
        "CONFIG GET repl-backlog-size",
        "PUBSUB NUMSUB __sentinel__:hello",
        "INFO ALL",
        "INFO DEFAULT",
        "INFO ALL",
    ];
    assert_eq!(server.join().unwrap(), expected);
    let (text, scenario) = written_scenario(folder.path());
    assert!(!(text + &printed(&output)).contains("p%40ss"));
    assert_eq!(scenario.system.unwrap().stream_rate(), 250_000.0);
}

#[test]
fn a_server_behind_tls_is_measured_only_with_its_ca_its_name_and_a_certificate() {
    let authority = Authority::create();
    authority.certify("server");
    let [ca, cert, key] = ["ca.crt", "server.crt", "server.key"].map(|name| authority.file(name));
    let port = free_port().to_string();
    let options =
        ["--tls-port", &port, "--tls-cert-file", &cert, "--tls-key-file", &key, "--tls-ca-cert-file", &ca];
    let _server = Server::start(server_binary(), &options).unwrap();
    let files = ["--cacert", &ca, "--cert", &cert, "--key", &key];
    for (host, files, refusal) in [
        ("localhost", &files[..], None),
        ("127.0.0.1", &files[..], Some("IP address mismatch")),
        ("127.0.0.1", &[&files[..], &["--sni", "localhost"]].concat()[..], None),
        ("localhost", &files[2..], Some("certificate verify failed")),
        ("localhost", &files[..2], Some("--cert and --key")),
    ] {
        let folder = folder_with(&[]);
        let url = format!("rediss://{host}:{port}");
        let output =
            squall(folder.path(), &[&["new", "mine.toml", "--from", &url, "--for", "1s"], files].concat());
        let said = printed(&output);
        assert_eq!(output.status.success(), refusal.is_none(), "{said}");
        assert!(refusal.is_none_or(|cause| said.contains(cause)), "{said}");
    }
}

#[test]
fn a_run_of_the_model_reports_in_the_units_of_the_system() {
    let fault =
        "fault = [{ at = '1s', for = '1500ms', fault = 'isolate', nodes = ['b'] }]\nfaults.duration = '5s'";
    let scenario = Scenario::read("", &format!("{fault}{SYSTEM}"), &SquallRules).unwrap();
    let report = play("system", &scenario, RunOptions { seed: 1, ..RunOptions::default() }).unwrap();
    assert!(report.passed(), "{report}");
    let figure = |measure| report.measures.get(measure).as_f64().unwrap();
    assert!(report.operations < 600, "{report}");
    assert_near(figure("acknowledged-writes"), 100_000.0, 0.1);
    assert_near(figure("peak-lag-bytes"), 10e6 * figure("peak-lag"), 0.1);
    let again = Scenario::read("", &scenario.to_toml(&SquallRules), &SquallRules).unwrap();
    assert_eq!(again.backlog_bytes("a"), 20 << 20, "a shrunk or saved scenario stays in those units");
}

#[test]
#[ignore = "slow"]
fn the_four_answers_agree_with_arithmetic() {
    let folder = folder_with(&[("mine.toml", SYSTEM)]);
    let output = squall(folder.path(), &["size", "mine.toml", "--interruption", "6s", "--json"]);
    assert!(output.status.success(), "{}", printed(&output));
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    let figure = |answer: usize, name: &str| json["answers"][answer]["figures"][name].clone();
    let number = |answer, name| figure(answer, name).as_f64().unwrap();
    assert_near(number(0, "covered_seconds"), 20.0 * MB / 10e6, 0.15);
    assert_near(number(0, "smallest_backlog_bytes"), 60e6, 0.15);
    // The primary and the replica each keep half of five seconds of the stream.
    assert_eq!(figure(1, "full_sync_ends"), false);
    assert_near(number(1, "smallest_buffer_bytes"), 25e6, 0.15);
    assert_near(number(2, "lost_in_partition"), 30.0 * 20_000.0, 0.05);
    assert_near(number(2, "lost_with_min_replicas"), 4.0 * 20_000.0, 0.4);
    // The link carries 40 MB a second.
    assert_near(number(3, "load_factor"), 4.0, 0.1);
    assert_eq!(figure(3, "limited_by"), "link");
    let page = std::fs::read_to_string(folder.path().join("mine.html")).unwrap();
    assert!(page.contains("<code>client-output-buffer-limit replica "), "{page}");
}

/// The answers of `squall size` for an interruption of two seconds.
fn answers_for(text: &str) -> Value {
    let folder = folder_with(&[("mine.toml", text)]);
    let output = squall(folder.path(), &["size", "mine.toml", "--interruption", "2s", "--json"]);
    assert!(output.status.success(), "{}", printed(&output));
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["answers"].take()
}

fn figure_of(answer: &Value, name: &str) -> f64 {
    answer["figures"][name].as_f64().unwrap_or_else(|| panic!("{answer}"))
}

#[test]
#[ignore = "slow"]
fn the_backlog_and_the_buffer_are_sized_for_the_worst_stretch() {
    let answers = answers_for(&format!("{SYSTEM}peaks = {{ 2s = '80mb', 5s = '100mb' }}"));
    assert_near(figure_of(&answers[0], "smallest_backlog_bytes"), 80.0 * MB, 0.1);
    assert_eq!(figure_of(&answers[0], "covered_seconds"), 0.0);
    // The primary and the replica each keep half of the worst five seconds.
    assert_near(figure_of(&answers[1], "smallest_buffer_bytes"), 50.0 * MB, 0.15);
}

/// 100 kB a second, and a sync of ten minutes.
const LONG_SYNC: &str = r#"
node = [{ name = "a" }, { name = "b", replica_of = "a" }]
compatible = "valkey"
server.client-output-buffer-limit = "replica 256mb 0 0"
[system]
snapshot = "30gb"
save_time = "5m"
load_time = "5m"
bandwidth = "1gbit"
bytes_per_write = "20000"
writes.set = { rate = 5, cpu = "20us" }
"#;

#[test]
#[ignore = "slow"]
fn a_sync_of_ten_minutes_ends_but_has_no_margin_below_a_soft_limit() {
    // The soft limit is reached after 503 s, and would end the sync only a minute after its end.
    let answers = answers_for(&LONG_SYNC.replace("256mb 0 0", "256mb 48mb 160"));
    assert_near(figure_of(&answers[1], "full_sync_seconds"), 605.0, 0.03);
    assert_near(figure_of(&answers[1], "smallest_buffer_bytes"), 60e6, 0.1);
    assert_eq!(answers[1]["settings"][0], "client-output-buffer-limit replica 256mb 0 0");
}

/// 4 MB a second on a link of 125 MB, and a sync of 80 seconds.
const LARGE: &str = r#"
node = [{ name = "a" }, { name = "b", replica_of = "a" }]
compatible = "redis"
[system]
snapshot = "4gb"
save_time = "30s"
load_time = "45s"
bandwidth = "1gbit"
bytes_per_write = "400"
writes.set = { rate = 10000, cpu = "1.5us" }
"#;

#[test]
#[ignore = "slow"]
fn a_large_system_gets_its_answers_one_by_one_from_few_runs() {
    let folder = folder_with(&[("mine.toml", LARGE)]);
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    command.current_dir(folder.path()).args(["size", "mine.toml"]).stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
    let page = || std::fs::read_to_string(folder.path().join("mine.html")).unwrap_or_default();
    assert!(lines.any(|line| line.contains("The backlog of")));
    assert_eq!(page(), "", "the first answer comes before the last is found");
    let rest = Vec::from_iter(lines).join("\n");
    assert!(child.wait().unwrap().success(), "{rest}");
    let factor = rest.split_once(" times this load").unwrap().0.rsplit(' ').next().unwrap();
    assert_near(factor.parse().unwrap(), 125.0 / 4.0, 0.1);
    assert!(page().matches("<tr>").count() <= 24, "each search begins near its threshold: {}", page());
}

#[test]
fn a_load_under_which_the_nodes_never_get_in_sync_fails() {
    let expect = "expect = [{ measure = 'full-resyncs', at_most = 0 }]";
    let folder = folder_with(&[("mine.toml", &format!("{expect}{LARGE}"))]);
    let search = ["study", "./mine.toml", "--largest", "system.load=62.5..63", "--seeds", "1"];
    let output = squall(folder.path(), &search);
    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));
    assert!(printed(&output).contains("not in sync"), "{}", printed(&output));
}

#[test]
fn the_model_of_a_longer_sync_has_fewer_operations_a_second() {
    for (load_time, operations) in [("1s", 100.0), ("56s", 50.0), ("50m", 10.0)] {
        let text = SYSTEM.replace("\"1s\"", &format!("'{load_time}'"));
        let system = Scenario::read("", &text, &SquallRules).unwrap().system.unwrap();
        assert_near(system.write_rate() / system.scale().writes, operations, 0.01);
    }
}

#[test]
#[ignore = "slow"]
fn a_long_sync_ends_even_if_the_throttled_writes_time_out() {
    let text = LONG_SYNC.replace("valkey", "squall").replace("256mb", "2mb").replace("30gb", "1gb");
    let answers = answers_for(&text.replace("5m", "70s"));
    assert!(answers[1]["answer"].as_str().unwrap().ends_with("until they time out."), "{}", answers[1]);
    assert_near(figure_of(&answers[1], "smallest_buffer_bytes"), 7e6, 0.1);
}

#[test]
#[ignore = "slow"]
fn a_limit_with_the_margin_can_stay() {
    let answers = answers_for(&SYSTEM.replace("21mb 0 0", "64mb 60mb 60"));
    assert_eq!(answers[1]["figures"]["buffer_has_margin"], true, "{}", answers[1]);
}

#[test]
#[ignore = "slow"]
fn the_buffer_of_redis_6_has_to_hold_what_the_replica_has_missed() {
    let short_sync =
        SYSTEM.replace("100mb", "1mb").replace("\"4s\"", "\"10ms\"").replace("\"1s\"", "\"10ms\"");
    let answers = answers_for(&format!("{}release = 'redis-6.2'", short_sync.replace("21mb", "10mb")));
    assert_near(figure_of(&answers[0], "covered_seconds"), 10.0 * MB / 10e6, 0.15);
    let advice = answers[1]["settings"][0].as_str().unwrap().replace("client-output-buffer-limit", "");
    assert_near(OutputLimit::parse(&advice).unwrap().hard as f64, 2.0 * 20e6, 0.15);
}

#[test]
fn the_buffer_of_a_replica_is_no_memory_of_the_primary() {
    let peak = |has_channel: bool| {
        let limit = format!("80mb 0 0\", repl-rdb-channel = {has_channel}");
        let text = SYSTEM.replace("21mb 0 0\"", &limit).replace("\"20mb", "\"1mb");
        let fault =
            "fault = [{ at = '1s', for = '100ms', fault = 'power-loss', node = 'b', empty_disk = true }]";
        let scenario = Scenario::read("", &format!("{fault}{text}"), &SquallRules).unwrap();
        let report = play("system", &scenario, RunOptions { seed: 1, ..RunOptions::default() }).unwrap();
        report.measures.get("peak-buffers").as_f64().unwrap()
    };
    assert!(peak(false) > 30e6 && peak(true) < 10e6, "{} and {}", peak(false), peak(true));
}

#[test]
fn a_replica_that_replays_its_buffer_slowly_does_not_relieve_the_primary() {
    let limit_of_model = |replay: &str| {
        let text = SYSTEM.replace("[system]", &format!("links.window = '1mb'\n[system]\n{replay}"));
        let scenario = Scenario::read("", &text, &SquallRules).unwrap();
        let scale = scenario.system.as_ref().unwrap().scale();
        scenario.scaled_down().output_limit("a").hard as f64 * scale.bytes
    };
    assert_near(limit_of_model(""), (21.0 + 21.0 + 1.0) * MB, 0.01);
    // This replica executes its buffer only as fast as the primary writes, so all of it moves to the primary.
    assert_near(limit_of_model("replay_rate = '85mbit'"), (21.0 + 1.0) * MB, 0.02);
}

#[test]
fn a_snapshot_on_the_disk_is_saved_before_it_is_sent() {
    let recovery = |is_diskless: bool| {
        let text = SYSTEM.replace(
            "client-output-buffer-limit = \"replica 21mb 0 0\"",
            &format!("repl-diskless-sync = {is_diskless}, repl-rdb-channel = false"),
        );
        let fault =
            "fault = [{ at = '1s', for = '100ms', fault = 'power-loss', node = 'b', empty_disk = true }]";
        let scenario = Scenario::read("", &format!("{fault}{text}"), &SquallRules).unwrap();
        let report = play("system", &scenario, RunOptions { seed: 1, ..RunOptions::default() }).unwrap();
        report.measures.get("recovery").as_f64().unwrap()
    };
    // The link needs 2.6 s, and a third of that time again for the writes that have come meanwhile.
    assert_near(recovery(false) - recovery(true), 3.5, 0.25);
}

#[test]
fn a_setting_that_the_model_replaces_is_refused() {
    let text = SYSTEM.replace("server = {", "server = { rdb-key-save-delay = 100,");
    let error = Scenario::read("", &text, &SquallRules).err().unwrap();
    assert!(error.message.contains("change `system.save_time`"), "{error}");
}

#[test]
#[ignore = "slow"]
fn a_primary_that_refuses_writes_without_its_replica_needs_hardly_any_backlog() {
    let text = SYSTEM.replace("server = {", "server = { min-replicas-to-write = 1, repl-backlog-ttl = 10,");
    let folder = folder_with(&[("mine.toml", &text)]);
    let output = squall(folder.path(), &["size", "mine.toml", "--interruption", "12s", "--json"]);
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    let answer = &json["answers"][0];
    assert!(answer["figures"]["smallest_backlog_bytes"].as_f64().unwrap() < 2.0 * MB, "{answer}");
    assert_near(answer["figures"]["covered_seconds"].as_f64().unwrap(), 10.0, 0.2);
    assert_eq!(answer["settings"][0], "repl-backlog-ttl 24");
}

#[test]
#[ignore = "slow"]
fn the_own_backlog_of_a_node_does_not_hide_the_searched_one() {
    let text = SYSTEM.replace("{ name = \"a\" }", "{ name = \"a\", config.repl-backlog-size = \"500mb\" }");
    assert_ne!(text, SYSTEM);
    let folder = folder_with(&[("mine.toml", &text)]);
    let output = squall(folder.path(), &["size", "mine.toml", "--interruption", "4s", "--json"]);
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    let stream_rate = Scenario::read("", SYSTEM, &SquallRules).unwrap().system.unwrap().stream_rate();
    assert_near(
        json["answers"][0]["figures"]["smallest_backlog_bytes"].as_f64().unwrap(),
        4.0 * stream_rate,
        0.2,
    );
}

#[test]
fn a_slower_node_takes_longer_for_the_measured_work() {
    let cost = |speed: &str| {
        let scenario = Scenario::read("", &format!("{speed}{SYSTEM}"), &SquallRules).unwrap();
        scenario.change_cost_of(scenario.first_primary()).unwrap().0 as f64
    };
    assert_near(cost("cpu_speed = 0.25\n"), 4.0 * cost(""), 0.01);
}

#[test]
fn a_system_without_writes_gets_no_answers() {
    let folder = folder_with(&[("mine.toml", &SYSTEM.replace("writes.set", "reads.get"))]);
    let output = squall(folder.path(), &["size", "mine.toml"]);
    assert_eq!(output.status.code(), Some(7));
    assert_eq!(printed(&output).matches("INCONCLUSIVE").count(), 4, "{}", printed(&output));
}

/// A reply takes twice the latency of the links.
const ONE_CLIENT: &str =
    "node = [{ name = 'a' }]\nclients = [{ work = { rate = 5 } }]\nfaults.duration = '1s'\n";

#[test]
fn a_search_finds_the_value_at_which_an_expectation_breaks() {
    let expect = "expect = [{ measure = 'latency-p50-before', at_most = '20ms' }]";
    let folder = folder_with(&[("mine.toml", &format!("{ONE_CLIENT}{expect}"))]);
    let search = |range| squall(folder.path(), &["study", "./mine.toml", "--largest", range, "--seeds", "1"]);
    let told = printed(&search("links.latency=1ms..50ms"));
    let found = told.split_once("that passes is ").and_then(|(_, rest)| rest.split_once(';')).expect(&told).0;
    assert_near(found.parse::<squall_sim::Span>().unwrap().0.0 as f64, 10e6, 0.05);
    assert_eq!(search("links.latency=20ms..50ms").status.code(), Some(1));
}

#[test]
fn a_search_on_a_measure_that_is_not_judged_is_inconclusive() {
    let expect = "links.loss = 0.01\nexpect = [{ measure = 'late-replies', at_most = 0 }]";
    let folder = folder_with(&[("mine.toml", &format!("{ONE_CLIENT}{expect}"))]);
    let output = squall(
        folder.path(),
        &["study", "./mine.toml", "--smallest", "clients.work.rate=1..9", "--seeds", "1"],
    );
    assert_eq!(output.status.code(), Some(7), "{}", printed(&output));
}

#[test]
#[ignore = "slow"]
fn the_page_of_a_loop_of_full_syncs_names_it_and_shows_the_buffer() {
    let folder = folder_with(&[]);
    assert!(squall(folder.path(), &["run", "full-sync-loop", "--report", "page.html"]).status.success());
    let page = std::fs::read_to_string(folder.path().join("page.html")).unwrap();
    let data = squall_sim::page::embedded_data(&page).unwrap();
    assert!(data["story"].as_str().unwrap().contains("full syncs, in a loop"), "{}", data["story"]);
    let peak = |lane: &str| {
        data[lane]["a"].as_array().unwrap().iter().map(|point| point[1].as_f64().unwrap()).fold(0.0, f64::max)
    };
    assert!((100e3..400e3).contains(&peak("buffers")), "the limit is 256 kB: {}", peak("buffers"));
    assert!(peak("cpu") > 0.0 && peak("cpu") <= 1.0);
    // The replica has restarted empty, and lags throughout the loop.
    let lane = data["lag"]["b"].as_array().unwrap().iter().map(|point| point[1].as_f64().unwrap() / 1e6);
    let measure = data["measures"].as_array().unwrap().iter().find(|it| it["name"] == "peak-lag").unwrap();
    let seconds = measure["amount"].as_str().unwrap().trim_end_matches(" s").parse().unwrap();
    assert_near(lane.fold(0.0, f64::max), seconds, 0.1);
}
