//! Small requests whose parts multiply: each is refused within its budget, and changes nothing.

use squall_commands::session::Peer;

use crate::measured::Measured;

const BYTES: &str = "-ERR the request needs more memory than 'request-max-bytes' allows";
const WORK: &str = "-ERR the request needs more work than 'request-max-work' allows";
const OOM: &str = "-OOM command not allowed";
const BUDGET_BYTES: usize = 1 << 20;
/// A text or a list doubles when it grows.
const PEAK_BYTES_MAX: usize = 8 * BUDGET_BYTES;

/// Words are separated by semicolons. `word*n` stands for the word n times, with its number in place of `#`, and with
/// `|` between several words. `<text:n>` is the text n times within a word.
fn words(line: &str) -> Vec<Vec<u8>> {
    let mut line = line.to_owned();
    while let Some((before, rest)) = line.split_once('<') {
        let (inner, after) = rest.split_once('>').expect("a closed bracket");
        let (text, count) = inner.rsplit_once(':').expect("a count");
        line = [before, &text.repeat(count.parse().expect("a number")), after].concat();
    }
    let mut words = Vec::new();
    for word in line.split(';') {
        match word.rsplit_once('*').and_then(|(word, count)| Some((word, count.parse::<usize>().ok()?))) {
            None => words.push(word.into()),
            Some((word, count)) => (0..count)
                .for_each(|n| words.extend(word.replace('#', &n.to_string()).split('|').map(Vec::from))),
        }
    }
    words
}

fn ask(server: &mut Measured, line: &str) -> (String, usize) {
    server.reply_and_peak(&words(line).iter().map(Vec::as_slice).collect::<Vec<_>>())
}

fn server_with(setup: &[&str]) -> Measured {
    let mut server = Measured::start();
    for line in setup {
        let (reply, _) = ask(&mut server, line);
        assert!(!reply.starts_with('-'), "{line}: {reply:.200}");
    }
    server.run([format!("CONFIG SET request-max-bytes {BUDGET_BYTES} request-max-work 10")]);
    server.world.engine.data.propagation.feeds_replicas = true;
    server
}

/// Each request runs on a thread of its own, since the allocator knows one peak for each thread.
fn assert_refused(setup: &[&str], requests: &[(&str, &str)]) {
    for (request, error) in requests {
        let check = || {
            let mut server = server_with(setup);
            let digest = server.ask("DEBUG DIGEST");
            let (reply, peak) = ask(&mut server, request);
            assert!(reply.starts_with(error) && reply.lines().count() == 1, "{request}: {reply:.200}");
            assert!(peak <= PEAK_BYTES_MAX, "{request}: {peak} bytes");
            assert_eq!(server.world.propagated(), "", "{request}");
            assert_eq!(server.ask("DEBUG DIGEST"), digest, "{request}");
        };
        std::thread::scope(|scope| scope.spawn(check).join()).expect("the request keeps its budget");
    }
}

#[test]
fn a_value_that_is_named_again_and_again() {
    assert_refused(
        &[
            "SET;k;<x:50000>",
            "HSET;h;f;<x:50000>",
            "ARSET;a;0;<x:50000>",
            "XADD;x;1-1;f;<x:50000>",
            "XGROUP;CREATE;x;g;0",
            "XREADGROUP;GROUP;g;c;STREAMS;x;>",
            "EVAL;for i = 1, 100 do redis.call('XADD', 'many', i, 'f', 1) end;0",
            "XGROUP;CREATE;many;g;0",
            "GEOADD;z;1|1|#*1000",
            "RPUSH;l;k*1000",
            "JSON.SET;j;$;\"<x:50000>\"",
            "FT.CREATE;i;SCHEMA;t;TAG",
        ],
        &[
            ("MGET;k*1000", BYTES),
            ("HMGET;h;f*1000", BYTES),
            ("HGETEX;h;EX;10;FIELDS;1000;f*1000", BYTES),
            ("ARMGET;a;0*1000", BYTES),
            ("XREAD;STREAMS;x*1000;0*1000", BYTES),
            ("XREADGROUP;GROUP;g;c;STREAMS;x*1000;0*1000", BYTES),
            ("XCLAIM;x;g;d;0;1-1*1000", BYTES),
            ("SORT;l;BY;nosort;GET;*", BYTES),
            ("SORT;l;BY;*;ALPHA;STORE;d", BYTES),
            ("SORT;l;ALPHA;GET|x*1000", BYTES),
            ("JSON.MGET;j*60;$", BYTES),
            ("JSON.MGET;j*1000;$", WORK),
            ("FT.MGET;i;h*1000", BYTES),
            ("COMMAND;DOCS;client*2000", BYTES),
            ("COMMAND;INFO;client*2000", BYTES),
            ("XREADGROUP;GROUP;g;<c:50000>;STREAMS;many;>", BYTES),
            ("XAUTOCLAIM;many;g;<c:50000>;0;0", BYTES),
            ("MIGRATE;127.0.0.1;24999;;0;1;KEYS;k*1000", BYTES),
            ("GEOSEARCH;z;BYPOLYGON;30000;0|0|2|0|1|2*10000", WORK),
            ("BITOP;OR;d;k*2000", WORK),
        ],
    );
}

#[test]
fn draws_and_combinations() {
    assert_refused(
        &["SADD;s;<x:50000>", "HSET;h;f;<x:50000>", "ZADD;z;1;<x:50000>", "VADD;v;VALUES;1;1;<x:50000>"],
        &[
            ("SRANDMEMBER;s;-1000", BYTES),
            ("SRANDMEMBER;s;-100000000", WORK),
            ("HRANDFIELD;h;-1000;WITHVALUES", BYTES),
            ("ZRANDMEMBER;z;-1000", BYTES),
            ("VRANDMEMBER;v;-1000", BYTES),
            ("SUNIONSTORE;d;s*1000", WORK),
            ("ZUNION;1000;z*1000", WORK),
        ],
    );
}

#[test]
fn json() {
    assert_refused(
        &["JSON.SET;deep;$;<[:120><1,:2000>1<]:120>", "JSON.SET;j;$;[<[],:2000>\"<x:50000>\"]"],
        &[
            ("JSON.GET;deep;INDENT;< :256>;$", BYTES),
            ("JSON.GET;j;$[2000:3#000]*200", BYTES),
            ("JSON.GET;j;$[*].a#*2000", WORK),
            ("JSON.GET;j;$[<2000,:1000>0]", BYTES),
            ("JSON.RESP;j;$[<2000,:1000>0]", BYTES),
            ("JSON.GET;j;$[?(<@=~\"a\"&&:1000>@==1)]", WORK),
            ("JSON.SET;j;$[*];\"<x:10000>\"", BYTES),
            ("JSON.ARRAPPEND;j;$[*];\"<x:10000>\"", BYTES),
            ("JSON.MERGE;j;$[*];\"<x:10000>\"", BYTES),
            ("JSON.MSET;deep;$;[<1,:999>1];deep;$[*];[<1,:999>1];deep;$[*][*];[<1,:999>1]", BYTES),
        ],
    );
}

/// A text in one piece doubles as it grows. So a refused JSON.GET took several times its budget, and ended the server.
#[test]
fn a_long_text_takes_no_more_than_its_length() {
    let mut server = server_with(&["JSON.SET;j;$;[\"<x:70000>\"]"]);
    server.run(["CONFIG SET request-max-bytes 10mb".to_owned()]);
    let (reply, peak) = ask(&mut server, "JSON.GET;j;$[0:1#]*1000");
    assert!(reply.starts_with(BYTES) && peak < 12 << 20, "{peak} bytes: {reply:.200}");
    let (reply, _) = ask(&mut server, "JSON.GET;j;$[0,0,0]");
    let item = format!("\"{}\"", "x".repeat(70_000));
    assert!(reply == format!("$210010\r\n[{item},{item},{item}]\r\n"), "{reply:.200}");
}

#[test]
#[ignore = "slow"]
fn series_arrays_and_sketches() {
    let mut setup = vec![
        "TS.CREATE;t;LABELS;l;<x:5000>;m;1",
        "TS.MADD;t|#1|1*2000",
        "ARSET;a;0;<x:100>*2000",
        "CMS.INITBYDIM;deep;1;100000",
        "TOPK.RESERVE;top;1;1;100000;0.9",
        "BF.RESERVE;b;0.01;1;EXPANSION;1",
    ];
    let gaps: Vec<String> =
        (0..20).flat_map(|n| [0, 10_000].map(|at| format!("TS.ADD;g{n};{at};1;LABELS;l;g"))).collect();
    setup.extend(gaps.iter().map(String::as_str));
    assert_refused(
        &setup,
        &[
            ("TS.MRANGE;-;+;AGGREGATION;avg;1;EMPTY;FILTER;l=g", BYTES),
            ("TS.MRANGE;-;+;FILTER_BY_VALUE;0;9;AGGREGATION;avg;1;EMPTY;FILTER;l=g", BYTES),
            ("TS.RANGE;g0;-;+;AGGREGATION;<avg,:99>avg;1;EMPTY", BYTES),
            ("TS.RANGE;t;-;+;AGGREGATION;<avg,:999>avg;1", BYTES),
            ("TS.RANGE;t;-;+;AGGREGATION;<avg,:999>avg;1000000", WORK),
            ("TS.NRANGE;1000;g0*999;t;-;+", BYTES),
            ("TS.MGET;SELECTED_LABELS;l*1000;FILTER;m=1", BYTES),
            ("ARGREP;a;-;+;RE|a#*5000", BYTES),
            ("ARGREP;a;-;+;EXACT|a#*1000", WORK),
            ("CMS.INCRBY;deep;a#|1*100", WORK),
            ("CMS.MERGE;deep;1000;deep*1000", WORK),
            ("TOPK.ADD;top;a#*100", WORK),
            ("BF.MADD;b;a#*5000", WORK),
        ],
    );
}

#[test]
fn queries() {
    let long = r#"APPLY;"<x:100000>";AS;x"#;
    assert_refused(
        &["FT.CREATE;i;SCHEMA;t;TEXT;n;NUMERIC", "HSET;h;t;<red a b c d e f g h j k l m :1000>;n;1"],
        &[
            (&format!("FT.AGGREGATE;i;*;{long};APPLY|@x|AS|c#*500"), BYTES),
            (&format!("FT.AGGREGATE;i;*;{long};APPLY;format(''<,@x:60>);AS;y"), BYTES),
            (&format!("FT.AGGREGATE;i;*;{long};GROUPBY;0;REDUCE|TOLIST|1|@x|AS|c#*500"), BYTES),
            (&format!("FT.AGGREGATE;i;*;{long};GROUPBY;1;@x;APPLY|@x|AS|c#*500"), BYTES),
            ("FT.AGGREGATE;i;*;LOAD;1500;@t|AS|c#*500", BYTES),
            ("FT.SEARCH;i;*;RETURN;1500;t|AS|c#*500", BYTES),
            ("FT.SEARCH;i;red;HIGHLIGHT;TAGS;<x:1024>;<y:1024>", BYTES),
            (
                "FT.SEARCH;i;red;SUMMARIZE;FRAGS;1000;LEN;10000;SEPARATOR;<x:1024>;HIGHLIGHT;TAGS;<x:1024>;y",
                BYTES,
            ),
            ("FT.SEARCH;i;*;RETURN;1;$[?(<@=~\"a\"&&:1000>@==1)]", WORK),
        ],
    );
}

#[test]
fn scripts() {
    let many = "local s, t = ('x'):rep(1e5), {} for i = 1, 5000 do t[i] = s end";
    assert_refused(
        &[],
        &[
            (&format!("EVAL;{many} return t;0"), BYTES),
            (&format!("EVAL;{many} return redis.call('RPUSH', 'l', unpack(t));0"), BYTES),
            (&format!("EVAL;{many} redis.log(redis.LOG_DEBUG, unpack(t));0"), BYTES),
            ("EVAL;local t = {} for i = 1, 40 do t = {t, t} end return t;0", WORK),
            ("EVAL;local t = {} t[1] = t t[2] = t return t;0", WORK),
        ],
    );
}

#[test]
fn reading_data_once_is_free() {
    let mut server = server_with(&[
        "MSET;k#|<x:50000>*100",
        "HSET;h;f#|<x:50000>*100",
        "RPUSH;l;k#*100",
        "JSON.SET;j;$;[<\"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx\",:100000>1]",
        "FT.CREATE;i;SCHEMA;t;TAG",
    ]);
    for request in [
        "MGET;k#*100;k99",
        "HMGET;h;f#*100",
        "HGETALL;h",
        "SORT;l;BY;nosort;GET;*",
        "JSON.GET;j;INDENT;  ;NEWLINE;\n;$[*]",
        "JSON.MGET;j;$",
        "FT.SEARCH;i;*",
        "FT.AGGREGATE;i;*;LOAD;100;@f#*100;SORTBY;1;@f0",
    ] {
        let (reply, _) = ask(&mut server, request);
        assert!(reply.len() > 5_000_000, "{request}: {reply:.200}");
    }
    server.run(["CONFIG RESETSTAT".to_owned()]);
    ask(&mut server, "MGET;k#*101");
    assert!(
        server.ask("INFO stats").contains("keyspace_hits:100\r\nkeyspace_misses:1\r\n"),
        "each key counts once"
    );
    server.run(["MULTI".to_owned()].into_iter().chain((0..100).map(|n| format!("HGET h f{n}"))));
    assert!(!server.ask("EXEC").contains("-ERR"));
}

#[test]
fn a_transaction_has_one_budget_and_still_writes() {
    let mut server = server_with(&["SET;k;<x:50000>"]);
    server.run(
        ["MULTI"].into_iter().chain(["GET k"; 1000]).chain(["GETEX k EX 9", "INCR n"]).map(String::from),
    );
    let (reply, peak) = ask(&mut server, "EXEC");
    assert!(peak <= PEAK_BYTES_MAX, "{peak} bytes");
    let (_, len) = squall_resp::decode(reply.as_bytes()).expect("a valid reply").expect("a whole reply");
    assert_eq!(len, reply.len());
    let last: Vec<&str> = reply.lines().rev().take(3).collect();
    assert!(last[0] == ":1" && last[1].contains("was executed") && last[2] == BYTES, "{last:?}");
    assert_eq!(server.ask("TTL k"), ":9\r\n");
    server.run(["MULTI", "GET k"].map(String::from));
    assert!(server.ask("EXEC").len() > 50_000, "the next transaction has a new budget");
}

#[test]
fn sort_without_an_order_reads_only_the_wanted_elements() {
    let mut server = Measured::start();
    server.run((0..20_000).flat_map(|n| [format!("RPUSH l {n:050}"), format!("ZADD z {n} {n:050}")]));
    for key in [b"l", b"z"] {
        let (reply, peak) =
            server.reply_and_peak(&[b"SORT", key, b"BY", b"nosort", b"DESC", b"LIMIT", b"1", b"2"]);
        assert_eq!(reply, format!("*2\r\n$50\r\n{:050}\r\n$50\r\n{:050}\r\n", 19_998, 19_997));
        assert!(peak < 200_000, "{peak} bytes");
    }
}

#[test]
fn a_transaction_may_read_all_of_a_compressed_list_in_parts() {
    let mut server = server_with(&["CONFIG;SET;list-compress-depth;1", "RPUSH;l;<x:1000>*4000"]);
    let bytes: usize = server.ask("MEMORY USAGE l").trim()[1..].parse().expect("a number");
    assert!(bytes < 200_000, "the list takes {bytes} bytes");
    server.run(["MULTI".to_owned()]);
    server.run((0..40).map(|part| format!("LRANGE l {} {}", part * 100, part * 100 + 99)));
    assert!(!server.ask("EXEC").contains(BYTES));
}

#[test]
fn a_write_that_cannot_fit_is_refused() {
    assert_refused(
        &["JSON.SET;j;$;[<1,:2000>1]", "CONFIG;SET;maxmemory;2mb"],
        &[
            ("SETRANGE;k;100000000;x", OOM),
            ("SETBIT;k;800000000;1", OOM),
            ("BITFIELD;k;SET;u8;800000000;1", OOM),
            ("BF.RESERVE;k;0.001;200000000", OOM),
            ("BF.INSERT;k;CAPACITY;200000000;ITEMS;a", OOM),
            ("BF.INSERT;k;CAPACITY;1;EXPANSION;200000000;ITEMS;a;b", OOM),
            ("CF.RESERVE;k;200000000", OOM),
            ("CMS.INITBYDIM;k;10000000;5", OOM),
            ("TOPK.RESERVE;k;10000000", OOM),
        ],
    );
    let mut server = server_with(&["SETRANGE;big;9000000;x", "CONFIG;SET;maxmemory;11mb"]);
    for request in ["COPY;big;k", "BITOP;NOT;k;big", "SET;k;<x:9000000>"] {
        assert!(ask(&mut server, request).0.starts_with(OOM), "{request}");
    }
    assert_eq!(ask(&mut server, "SET;big;<x:9000000>").0, "+OK\r\n", "it replaces as much");
    server.run(["CONFIG SET maxmemory-policy allkeys-lru", "SETRANGE k 9000000 x"].map(String::from));
    assert!(server.ask("SETRANGE other 20000000 x").starts_with(OOM), "eviction cannot make room");
}

#[test]
fn scripts_and_transactions_stop_growing_far_beyond_maxmemory() {
    let mut server = server_with(&["CONFIG;SET;maxmemory;2mb"]);
    let reply = server.ask("EVAL \"for i = 1, 1000 do redis.call('SETRANGE', i, 100000, 'x') end\" 0");
    assert!(reply.starts_with(OOM), "{reply}");
    assert!(server.world.engine.counted_bytes() < 4 << 20);
    server.run(["FLUSHALL", "MULTI"].map(String::from));
    server.run((0..1000).map(|n| format!("SETRANGE {n} 100000 x")));
    assert!(server.ask("EXEC").contains(OOM));
    assert!(server.world.engine.counted_bytes() < 6 << 20);
}

#[test]
fn a_transaction_that_has_begun_is_finished_while_the_process_has_room() {
    let mut server = server_with(&["CONFIG;SET;maxmemory;2mb"]);
    server.world.engine.configure(|config| config.set_memory_limit(1 << 30));
    server.run(["MULTI", "SETRANGE large 9000000 x"].map(String::from));
    server.run((0..100).map(|n| format!("SETRANGE {n} 100000 x")));
    assert!(!server.ask("EXEC").contains(OOM));
    assert_eq!(server.ask("DBSIZE"), ":101\r\n");
}

#[test]
fn a_replica_refuses_nothing() {
    let mut server = server_with(&["JSON.SET;j;$;[<1,:500>1]", "CONFIG;SET;maxmemory;1mb"]);
    server.world.session(server.client).peer = Peer::Primary;
    for request in
        ["MULTI", "JSON.SET;j;$[*];\"<x:20000>\"", "EXEC", "SETRANGE;k;9000000;x", "CF.RESERVE;c;9000000"]
    {
        ask(&mut server, request);
    }
    assert_eq!(server.world.engine.stats.total_errors, 0);
    assert!(server.world.engine.counted_bytes() > 27_000_000);
}
