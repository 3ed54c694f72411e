//! `squall new` with a compose file or a Procfile.

#![allow(clippy::disallowed_methods, reason = "the files of a project are real")]

use std::process::Command;

use serde_json::{Value, json};
use squall_scenario_format::variables::env_file::{Variables, parse_env_file};
use tempfile::TempDir;

/// The scenario that is written in a folder with these files, and what is printed.
fn import(files: &[(&str, impl AsRef<[u8]>)]) -> (Value, String) {
    import_with(&folder_with(files), &[])
}

pub(crate) fn folder_with(files: &[(&str, impl AsRef<[u8]>)]) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    for (name, text) in files {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().expect("it has one")).expect("a folder");
        std::fs::write(path, text).expect("a file");
    }
    folder
}

fn import_with(folder: &TempDir, options: &[&str]) -> (Value, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    command.arg("new").args(options).env("FROM_SHELL", "value-of-the-shell").current_dir(folder);
    let output = command.output().expect("it runs");
    let written = std::fs::read_to_string(folder.path().join("scenario.toml")).unwrap_or_default();
    (
        toml::from_str(&written).expect("TOML"),
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
    )
}

#[test]
fn programs_keep_their_commands_variables_and_order_and_the_rest_is_named() {
    let compose = r#"
x-base: &base { build: ./api, env_file: app.env }
x-app: &app { <<: *base, restart: always }
services:
  api:
    <<: *app
    container_name: shop-api
    environment: ["A=${UNSET_A:-${GREETING}}", "B=$$HOME", "C=1", "MAIL=smtp://mail:25"]
    depends_on: { schema: { condition: service_completed_successfully }, mail: {} }
    healthcheck: { test: [CMD, test, -e, /srv/up] }
    cap_add: [SYS_NICE]
  worker:
    extends: api
    container_name: !reset null
    command: sh -c 'sleep $$C'
    deploy: { replicas: 2 }
  schema: { <<: *base, command: ["true"] }
  mail: { image: mailhog/mailhog }
  debug: { image: busybox, profiles: [tools] }
"#;
    let (scenario, said) = import(&[
        ("compose.yaml", compose),
        ("compose.override.yaml", "services: { api: { environment: { C: 2 } } }"),
        (".env", "GREETING=hello # a comment"),
        ("app.env", "export D=\"two\nlines\"\nE='$kept'"),
        (
            "api/Dockerfile",
            "FROM x AS base\nWORKDIR /srv\nCOPY . .\nFROM base\nENTRYPOINT [\"sh\"]\nCMD \\\n [\"/srv/main.sh\"]",
        ),
    ]);
    let env = json!({ "A": "{{GREETING}}", "B": "$HOME", "C": "2", "D": "{{D}}", "E": "{{E}}", "MAIL": "smtp://mail:25" });
    let api = json!({
        "name": "api", "run": "cd api || exit; sh ./main.sh", "env": env, "background": true, "restart": true,
        "after": ["schema"], "ready": { "run": "cd api || exit; test -e ./up" },
    });
    assert_eq!(scenario["program"][0], api, "{said}");
    assert_eq!(scenario["program"][2]["background"], Value::Null);
    assert_eq!(scenario["hosts"], json!({ "shop-api": "api", "worker": "worker1" }));
    for note in
        ["api, worker: not carried over: cap_add", "mail: left out", "debug: left out", "MAIL names `mail`"]
    {
        assert!(said.contains(note), "{said}");
    }
    assert_eq!(scenario["variables"], json!({ "GREETING": ".env", "D": "app.env", "E": "app.env" }));
    assert!(said.contains(".env, app.env: each run reads the values"), "{said}");
}

#[test]
fn no_value_of_a_file_or_of_the_shell_is_copied() {
    let compose = r#"
services:
  app:
    image: x
    command: sleep --pin=${PIN} "${PHRASE}" 7
    env_file: app.env
    environment: ["DB=postgres://postgres:${DB_PASSWORD}@db/postgres", FROM_SHELL, "NEAR=${NEAR}"]
    healthcheck: { test: "test -n '${PHRASE}'" }
  other: { image: x, command: sleep 1, env_file: other.env }
  db: { image: postgres, environment: { POSTGRES_USER: "${OWNER}" } }
  main:
    image: redis
    environment: { REDIS_ARGS: "${ARGS}" }
    networks: { n: { ipv4_address: 10.5.0.2 } }
  watch:
    image: redis
    command: redis-sentinel --sentinel monitor m main 6379 1 --sentinel auth-pass m ${PIN}
"#;
    let dot_env = "PIN=4711\nPHRASE=it is long\nDB_PASSWORD=postgres\nOWNER=me\nARGS=--requirepass abc --maxmemory 9mb\n\
                   NEAR=redis://:abc@10.5.0.2/1\nSEED=5\nUNUSED=1";
    let (scenario, said) = import(&[
        ("compose.yaml", compose),
        (".env", dot_env),
        ("app.env", "TOKEN=one-${SEED}"),
        ("other.env", "TOKEN=two"),
    ]);
    let [app, other, db] = [0, 1, 2].map(|number| &scenario["program"][number]);
    assert_eq!(app["run"], "sleep --pin='{{PIN}}' '{{PHRASE}}' 7", "{said}");
    assert_eq!(app["ready"]["run"], "test -n '{{PHRASE}}'");
    let env = json!({
        "DB": "postgres://postgres:{{DB_PASSWORD}}@db/postgres", "FROM_SHELL": "{{FROM_SHELL}}", "TOKEN": "{{TOKEN}}",
        "NEAR": "redis://:{{NEAR:password}}@main/1",
    });
    assert_eq!(app["env"], env);
    assert_eq!([&other["env"]["TOKEN"], &db["env"]["PGUSER"]], ["{{TOKEN_2}}", "{{OWNER}}"]);
    assert_eq!(
        scenario["node"][0]["config"],
        json!({ "maxmemory": "9mb", "requirepass": "{{ARGS:password}}" })
    );
    assert_eq!(scenario["sentinel"][0]["config"]["auth-pass"], "{{PIN}}");
    let variables = json!({
        "PIN": ".env", "PHRASE": ".env", "DB_PASSWORD": ".env", "OWNER": ".env", "ARGS": ".env", "NEAR": ".env",
        "SEED": ".env", "FROM_SHELL": "shell", "TOKEN": "app.env", "TOKEN_2": "other.env#TOKEN",
    });
    assert_eq!(scenario["variables"], variables);
}

#[test]
fn the_password_of_a_procfiles_redis_stays_in_its_file() {
    let procfile = "work: sleep 1\nstore: redis-server --requirepass $STORE_PASSWORD";
    let env = "STORE_PASSWORD=p@ss\nBROKER=redis://localhost/2";
    let (scenario, said) = import(&[("Procfile", procfile), (".env", env)]);
    let broker = &scenario["program"][0]["env"]["BROKER"];
    assert_eq!(broker, "redis://default:{{STORE_PASSWORD:url}}@store:6379/2", "{said}");
    assert_eq!(scenario["server"]["requirepass"], "{{STORE_PASSWORD}}");
}

#[test]
fn a_single_redis_gets_a_replica_and_its_names_follow_the_primary() {
    let compose = "services:\n  cache: { image: redis, hostname: store, command: --maxmemory 9mb }\n  \
                   cache-1: { image: x, command: sleep 1 }";
    let (scenario, said) = import(&[("compose.yaml", compose)]);
    assert_eq!(
        scenario["node"],
        json!([{ "name": "cache-2" }, { "name": "cache-3", "replica_of": "cache-2" }])
    );
    assert_eq!(scenario["hosts"], json!({ "cache": "primary.endpoint", "store": "primary.endpoint" }));
    assert_eq!([&scenario["server"], &scenario["endpoint"]], [&json!({ "maxmemory": "9mb" }), &json!({})]);
    assert!(said.contains("cache: added a replica") && said.contains("--single-server"), "{said}");

    let (single, said) = import_with(&folder_with(&[("compose.yaml", compose)]), &["--single-server"]);
    assert_eq!(single["node"], json!([{ "name": "cache", "config": { "maxmemory": "9mb" } }]), "{said}");
    assert_eq!(single["endpoint"], Value::Null);
}

#[test]
fn suggested_commands_can_be_pasted() {
    let folder = folder_with(&[("Procfile", "work: sleep 1")]);
    let (_, said) = import_with(&folder, &["my stack.toml"]);
    assert!(
        said.contains("squall run 'my stack.toml' ") && said.contains("squall hunt 'my stack.toml' "),
        "{said}"
    );
    let (_, said) = import_with(&folder, &["my own.toml", "--yes"]);
    assert!(said.contains("squall run 'my own.toml' ") && said.contains("--report 'my own.html'"), "{said}");
}

#[test]
fn an_unknown_file_is_not_taken_for_a_compose_file() {
    for (text, cause) in
        [("", "it is empty"), ("\r\n", "it is empty"), ("a: [\rb", "it is none of what --from reads")]
    {
        let (_, said) = import_with(&folder_with(&[("some.txt", text)]), &["--from", "some.txt"]);
        assert!(said.contains(&format!("some.txt: {cause}")), "{said}");
    }
    let folder = folder_with(&[("stack.dist", "services: { cache: { image: redis } }")]);
    let (scenario, said) = import_with(&folder, &["--from", "stack.dist"]);
    assert_eq!(scenario["node"], json!([{ "name": "cache" }]), "{said}");
}

#[test]
fn servers_become_nodes_and_sentinels() {
    let compose = r#"
services:
  main:
    image: redis:7-alpine
    hostname: cache
    command: redis-server /etc/redis.conf --requirepass "a b"
    volumes: [./my.conf:/etc/redis.conf:ro]
  copy:
    image: bitnami/redis
    environment: { REDIS_MASTER_HOST: cache, REDIS_DISABLE_COMMANDS: KEYS }
  watch:
    image: redis
    command: >
      sh -c 'echo "sentinel monitor shop cache 6379 1" > /s.conf &&
      echo "sentinel down-after-milliseconds shop 900" >> /s.conf && redis-sentinel /s.conf'
"#;
    let (scenario, said) =
        import(&[("docker-compose.yml", compose), ("my.conf", "# it's mine\nbind 127.0.0.1\nmaxmemory 9mb")]);
    let nodes = json!([
        { "name": "main", "config": { "maxmemory": "9mb", "requirepass": "\"a b\"" } },
        { "name": "copy", "replica_of": "main", "config": { "appendonly": "yes" } },
    ]);
    assert_eq!(scenario["node"], nodes, "{said}");
    let config = json!({ "down-after-milliseconds": 900, "failover-timeout": 180_000 });
    let sentinel = json!({ "name": "watch-", "count": 1, "watch": "main", "monitor": "shop", "quorum": 1, "port": 26379, "config": config });
    assert_eq!(scenario["sentinel"][0], sentinel);
    assert!(said.contains("main: not carried over: bind"), "{said}");
    assert!(said.contains("copy: not carried over: REDIS_DISABLE_COMMANDS\n"), "{said}");
}

#[test]
fn values_of_redis_keep_their_letters_and_escapes() {
    let compose = r#"
services:
  plain: { image: redis, command: redis-server --requirepass pässword }
  quoted: { image: redis, command: [redis-server, --requirepass, "ü \"a\\b\"\t"] }
  filed: { image: redis, command: redis-server /r.conf, volumes: [./r.conf:/r.conf] }
"#;
    let (scenario, said) = import(&[("compose.yaml", compose), ("r.conf", r#"requirepass "p\xc3\xa4ss""#)]);
    let passwords = [0, 1, 2].map(|node| &scenario["node"][node]["config"]["requirepass"]);
    assert_eq!(passwords, ["pässword", r#""ü \"a\\b\"\t""#, "päss"], "{said}");
}

#[test]
fn a_description_of_requests_beside_the_stack_becomes_its_load() {
    let (scenario, said) = import(&[("Procfile", "web: sleep $PORT"), ("requests.http", "GET /a\nGET /b")]);
    if !said.contains("nothing sends requests") {
        assert_eq!(
            scenario["program"][1]["load"],
            json!({ "to": "web:5000", "file": "requests.http" }),
            "{said}"
        );
    }
}

#[test]
fn fixed_addresses_and_ports_of_a_cluster_are_replaced() {
    let node = |n| {
        let command = format!("redis-server --cluster-enabled yes --port 700{n}");
        format!(
            "r{n}: {{ image: redis, command: {command}, networks: {{ n: {{ ipv4_address: 10.5.0.{n} }} }} }},"
        )
    };
    let app = "app: { image: x, command: 'sleep 1', environment: ['N=10.5.0.2:7002,redis://r3:7003/0 10.5.0.21', R_PORT=7003] }";
    let (scenario, said) =
        import(&[("compose.yaml", &format!("services: {{ {}{app} }}", [1, 2, 3].map(node).concat()))]);
    assert_eq!(scenario["program"][0]["env"]["N"], "r2:7001,redis://r3:7001/0 10.5.0.21", "{said}");
    assert_eq!(scenario["program"][0]["env"]["R_PORT"], "7001");
}

#[test]
fn a_procfile_gets_its_add_ons() {
    let env = "BROKER=rediss://:x@cloud.example:1234/2\nDATABASE_URL=postgres://me@localhost/app";
    let (scenario, said) =
        import(&[("Procfile", "# comment\nweb: sleep $PORT\r\nrelease: true\n"), (".env", env)]);
    let env = json!({ "BROKER": "redis://redis:6379/2", "DATABASE_URL": "postgres://postgres@postgres:5432/postgres", "PORT": "5000" });
    let web = json!({
        "name": "web", "run": "sleep $PORT", "env": env, "background": true, "after": ["postgres", "release"],
        "ready": { "port": 5000 },
    });
    assert_eq!(
        [&scenario["program"][0], &scenario["hosts"]],
        [&web, &json!({ "redis": "primary.endpoint" })],
        "{said}"
    );
}

#[test]
fn a_url_is_understood_whatever_its_password_contains() {
    for password in ["p%40ss", "p@ss", "p@ss#1", "12#3", "p/ss", "p?ss", "p,s s", "100%"] {
        let env = format!("BROKER='redis://me:{password}@cloud:1234/2'\nMAIL='smtp://me:{password}@mail:25'");
        let (scenario, said) = import(&[("Procfile", "web: sleep 1"), (".env", &env)]);
        assert_eq!(scenario["program"][0]["env"]["BROKER"], "redis://redis:6379/2", "{password}: {said}");
        assert!(said.contains("MAIL names `mail`"), "{password}: {said}");
    }
}

#[test]
fn the_unknown_host_of_a_url_is_named() {
    for url in [
        "https://far/@me",
        "https://far:8443?to=me@home",
        "jdbc:mysql://far:3306/shop",
        "mongodb://far:1,other:2/shop",
    ] {
        let (_, said) = import(&[("Procfile", "web: sleep 1"), (".env", &format!("PLACE={url}"))]);
        assert!(said.contains("PLACE names `far`"), "{url}: {said}");
    }
}

#[test]
fn files_from_windows_give_the_same_scenario() {
    let compose = "services:\n  app: { build: ., environment: [CITY=$CITY, HOME_TOWN=Zürich] }\n  \
                   cache: { image: redis, command: redis-server /r.conf --repl-backlog-size $SIZE, volumes: [./r.conf:/r.conf] }\n";
    let files = [
        ("compose.yaml", compose),
        (".env", "CITY=Zürich\nSIZE=9mb\n"),
        ("Dockerfile", "FROM x\nCMD sleep 1\n"),
        ("r.conf", "maxmemory 9mb\n"),
    ];
    let (expected, said) = import(&files);
    assert_eq!(expected["program"][0]["env"], json!({ "CITY": "{{CITY}}", "HOME_TOWN": "Zürich" }), "{said}");
    assert_eq!(expected["server"], json!({ "maxmemory": "9mb", "repl-backlog-size": "9mb" }), "{said}");
    let encodings: [fn(String) -> Vec<u8>; 3] = [
        String::into_bytes,
        |text| text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |text| text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ];
    for encode in encodings {
        let saved =
            files.map(|(name, text)| (name, encode(format!("\u{feff}{}", text.replace('\n', "\r\n")))));
        let (scenario, said) = import(&saved);
        assert_eq!(scenario, expected, "{said}");
    }
}

#[test]
fn variables_that_cannot_be_decoded_are_refused_and_not_left_out() {
    let (scenario, said) = import(&[("Procfile", &b"web: sleep 1"[..]), (".env", b"A=1\nCITY=Z\xfcrich")]);
    assert!(scenario == json!({}) && said.contains(".env: line 2 is not UTF-8"), "{said}");
}

#[test]
fn an_unclosed_quote_is_refused_with_its_line_and_without_its_value() {
    let (scenario, said) = import(&[("Procfile", "web: sleep 1"), (".env", "A=1\nTOKEN=\"sesame\nB=2\n")]);
    assert!(scenario == json!({}) && said.contains(".env: line 2: unterminated"), "{said}");
    assert!(!said.contains("sesame"), "{said}");
}

#[test]
fn variables_are_read_as_compose_reads_them() {
    let text = "A=one\t# a comment\nB=two words#3\nexport C=\"$A ${OUTER} ${UNSET:-else}\\n\"\nD='$A'\n";
    let outer = Variables::from([("OUTER".to_owned(), "shell".to_owned())]);
    let read = parse_env_file(text, &outer).expect("it is valid");
    assert_eq!(json!(read), json!({ "A": "one", "B": "two words#3", "C": "one shell else\n", "D": "$A" }));
}

#[test]
fn broken_files_are_refused_with_the_cause() {
    for (name, text, cause) in [
        ("compose.yaml", "services:\n  a: [", "line 3"),
        ("compose.yaml", "- 1", "no `services`"),
        ("compose.yaml", "services: { a: { extends: a } }", "circle"),
        ("compose.yaml", "services: { a: { image: nginx } }", "a: left out"),
        ("Procfile", "web: x\nno colon", "Procfile:2"),
    ] {
        let (scenario, said) = import(&[(name, text)]);
        assert!(scenario == json!({}) && said.contains(cause), "{said}");
    }
}
