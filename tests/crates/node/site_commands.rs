//! Every write of the command table at a site: it keeps both of two concurrent changes, overwrites by its nature, or is
//! refused. A new command fails the test until it is in one of the three lists.

use std::collections::BTreeSet;

use squall_clock::Nanos;
use squall_commands::table::{CommandTable, Flag, Footprint};

use crate::mesh::{A, B, C, Mesh};
use crate::sites::{assert_says, heal, say, sites};

/// The commands that prepare a key, a change of it at nyc, and the changes at fra that have to count beside that one.
const MERGING: &[(&str, &str, &[&str])] = &[
    (
        "SET k 5",
        "INCRBY k 10",
        &[
            "INCR k",
            "DECR k",
            "INCRBY k 2",
            "DECRBY k 2",
            "INCRBYFLOAT k 0.5",
            "INCREX k",
            "INCREX k BYFLOAT 0.5",
        ],
    ),
    (
        "SET k ab",
        "APPEND k c",
        &[
            "APPEND k d",
            "SETRANGE k 0 x",
            "SETBIT k 1 0",
            "SETBIT k 0 1",
            "BITFIELD k SET u4 1 3 INCRBY i5 9 -7",
            "EXPIRE k 900",
            "PEXPIRE k 900000",
            "EXPIREAT k 9000000000",
            "PEXPIREAT k 9000000000000",
            "GETEX k EX 900",
        ],
    ),
    ("SET k ab EX 900", "APPEND k c", &["PERSIST k"]),
    ("", "APPEND k c", &["APPEND k d"]),
    ("", "BITFIELD k INCRBY u8 3 200", &["BITFIELD k INCRBY u8 3 100", "SETRANGE k 5 x", "SETBIT k 30 1"]),
    ("PFADD k a; PFADD o b", "PFADD k c", &["PFADD k d", "PFMERGE k o", "PFDEBUG ENCODING k"]),
    (
        "HSET k a 1 b 2; HEXPIRE k 900 FIELDS 1 b",
        "HSET k z 9",
        &[
            "HSET k c 3",
            "HMSET k c 3",
            "HSETNX k c 3",
            "HSETEX k EX 900 FIELDS 1 c 3",
            "HDEL k a",
            "HGETDEL k FIELDS 1 a",
            "HINCRBY k a 1",
            "HINCRBYFLOAT k a 0.5",
            "HEXPIRE k 900 FIELDS 1 a",
            "HPEXPIRE k 900000 FIELDS 1 a",
            "HEXPIREAT k 9000000000 FIELDS 1 a",
            "HPEXPIREAT k 9000000000000 FIELDS 1 a",
            "HGETEX k EX 900 FIELDS 1 a",
            "HPERSIST k FIELDS 1 b",
        ],
    ),
    ("SADD k a", "SADD k z; SADD o z", &["SADD k b", "SREM k a", "SPOP k", "SMOVE k o a"]),
    (
        "ZADD k 1 a 2 b",
        "ZINCRBY k 5 b; ZADD o 9 z",
        &[
            "ZADD k 3 c",
            "ZINCRBY k 1 b",
            "ZADD k INCR 0.5 b",
            "ZREM k a",
            "ZPOPMIN k",
            "BZPOPMIN k 0",
            "ZMPOP 1 k MIN",
            "BZMPOP 0 1 k MIN",
            "ZREMRANGEBYRANK k 0 0",
            "ZREMRANGEBYSCORE k 1 1",
            "ZREMRANGEBYLEX k [a [a",
            "GEOADD k 1 1 c",
            "ZMOVE k o MIN",
            "BZMOVE k o MIN 0",
            "ZMOVEMEMBER k o MEMBERS 1 a",
        ],
    ),
    ("ZADD k 1 a 2 b", "ZINCRBY k -5 a", &["ZPOPMAX k", "BZPOPMAX k 0"]),
    ("ZADD k 1 a; ZADD o 1 b", "ZINCRBY o 1 b", &["ZMOVE k o MIN"]),
    ("ZADD k 5 a", "ZADD k GT 10 a 1 z", &["ZADD k GT 90 a", "ZADD k 90 a"]),
    ("", "ZADD k LT 90 a 1 z", &["ZADD k LT 10 a"]),
    (
        "RPUSH k a b c",
        "RPUSH k z",
        &[
            "LPUSH k x",
            "RPUSH k x",
            "LPUSHX k x",
            "RPUSHX k x",
            "LPOP k",
            "RPOP k",
            "BLPOP k 0",
            "BRPOP k 0",
            "LMPOP 1 k LEFT",
            "BLMPOP 0 1 k LEFT",
            "LSET k 0 x",
            "LREM k 1 b",
            "LINSERT k AFTER a x",
            "LTRIM k 1 -1",
            "RPOPLPUSH k o",
            "BRPOPLPUSH k o 0",
            "LMOVE k o LEFT LEFT",
            "BLMOVE k o LEFT LEFT 0",
            "LMOVEM k o LEFT LEFT",
            "BLMOVEM k o LEFT LEFT 0",
        ],
    ),
    (
        "XADD k 1 f a; XADD k 2 f b; XGROUP CREATE k g 0",
        "XADD k 9 f z",
        &[
            "XADD k 3 f c",
            "XDEL k 1",
            "XDELEX k IDS 1 1",
            "XTRIM k MAXLEN 1",
            "XSETID k 20",
            "XGROUP CREATE k h 0",
            "XGROUP DESTROY k g",
            "XREADGROUP GROUP g c COUNT 1 STREAMS k >; XACKDEL k g IDS 1 1",
        ],
    ),
    (
        r#"JSON.SET k $ {"n":1,"a":[1,2],"o":{"x":1}}"#,
        "JSON.NUMINCRBY k $.n 5; JSON.ARRAPPEND k $.a 9",
        &[
            "JSON.SET k $.m 1",
            "JSON.MSET k $.m 1",
            r#"JSON.MERGE k $ {"m":1}"#,
            "JSON.DEL k $.o",
            "JSON.FORGET k $.o",
            "JSON.CLEAR k $.o",
            "JSON.NUMINCRBY k $.n 1",
            "JSON.ARRAPPEND k $.a 3",
            "JSON.ARRINSERT k $.a 0 3",
            "JSON.ARRPOP k $.a 0",
            "JSON.ARRTRIM k $.a 1 -1",
        ],
    ),
    (
        "TS.ADD k 1 1; TS.ADD k 2 2",
        "TS.ADD k 9 9",
        &["TS.ADD k 3 3", "TS.MADD k 3 3", "TS.DEL k 1 1", "TS.ALTER k LABELS a b"],
    ),
    ("BF.ADD k a", "BF.ADD k z", &["BF.ADD k b", "BF.MADD k b c", "BF.INSERT k ITEMS b"]),
    ("CMS.INITBYDIM k 99 3", "CMS.INCRBY k a 5", &["CMS.INCRBY k a 1"]),
    (
        "VADD k VALUES 2 1 0 a",
        "VADD k VALUES 2 1 1 z",
        &["VADD k VALUES 2 0 1 b", "VREM k a", "VSETATTR k a 1"],
    ),
    (
        "ARSET k 0 a b",
        "ARSET k 9 z",
        &["ARSET k 2 c", "ARMSET k 2 c", "ARDEL k 0", "ARDELRANGE k 0 1", "ARSEEK k 5"],
    ),
];

/// The commands that create, replace or delete a key or a definition as a whole, whatever it held. FT.ADD and HIMPORT SET
/// do so with a hash.
const OVERWRITING: &str = "set setex psetex setnx getset getdel mset msetex msetnx del unlink delex delifeq flushdb flushall \
    rename renamenx copy move restore restore-asking migrate sort bitop sdiffstore sinterstore sunionstore zdiffstore \
    zinterstore zunionstore zrangestore geosearchstore georadius georadiusbymember himport|set sites|rewrite trimslots \
    cluster|flushslot ts.create ts.deleterule bf.reserve bf.loadchunk cf.reserve cf.loadchunk cms.initbydim cms.initbyprob \
    cms.merge topk.reserve tdigest.create tdigest.reset function|load function|delete function|flush function|restore \
    ft.create ft._createifnx ft.drop ft._dropifx ft.dropindex ft._dropindexifx ft.aliasadd ft._aliasaddifnx ft.aliasupdate \
    ft.aliasdel ft._aliasdelifx ft.add ft.safeadd ft.del ft._local";

const REFUSED: &[&str] = &[
    "SWAPDB 0 1",
    "BLESS SET k NO-EVICT",
    "BLESS CLEAR k NO-EVICT",
    "SADDEX k EX 1 MEMBERS 1 a",
    "SEXPIRE k 1 MEMBERS 1 a",
    "SPEXPIRE k 1 MEMBERS 1 a",
    "SEXPIREAT k 1 MEMBERS 1 a",
    "SPEXPIREAT k 1 MEMBERS 1 a",
    "SPERSIST k MEMBERS 1 a",
    "MC.COUNT h k",
    "MC.DELETE h k",
    "MC.FLAGS k 1 1",
    "MC.FLUSH h",
    "MC.LEASE h k",
    "MC.SET h k v",
    "MC.TOUCH h k",
    "CF.ADD k a",
    "CF.ADDNX k a",
    "CF.INSERT k ITEMS a",
    "CF.INSERTNX k ITEMS a",
    "CF.DEL k a",
    "CF.COMPACT k",
    "TOPK.ADD k a",
    "TOPK.INCRBY k a 1",
    "TDIGEST.ADD k 1",
    "TDIGEST.MERGE k 1 o",
    "FT.SUGADD k a 1",
    "FT.SUGDEL k a",
    "FT.ALTER i SCHEMA ADD t TAG",
    "FT._ALTERIFNX i SCHEMA ADD t TAG",
    "FT.SYNADD i 1 a b",
    "FT.SYNUPDATE i 1 a b",
    "FT.DICTADD d a",
    "FT.DICTDEL d a",
    "JSON.NUMMULTBY k $ 2",
    "JSON.NUMPOWBY k $ 2",
    r#"JSON.STRAPPEND k $ "a""#,
    "JSON.TOGGLE k $",
    "ARINSERT k a",
    "ARRING k 2 a",
    "TS.INCRBY k 1",
    "TS.DECRBY k 1",
    "TS.CREATERULE k o AGGREGATION sum 5",
    // These are refused only with such options or values.
    "BITFIELD k OVERFLOW SAT INCRBY u8 0 1",
    "TS.ADD k 1 1 ON_DUPLICATE MAX",
    "TS.ADD k 1 1 DUPLICATE_POLICY MIN",
    "TS.ADD sums 1 1",
    "TS.MADD sums 1 1",
    "TS.ALTER kept RETENTION 5",
    "TS.ALTER kept RETENTION 9",
    "TS.ALTER kept CHUNK_SIZE 128",
    "TS.ALTER kept DUPLICATE_POLICY LAST LABELS a b",
    "TS.ALTER kept IGNORE 1 1",
    "JSON.NUMINCRBY numbers $.small 6000000000000000000",
    "JSON.NUMINCRBY numbers $.small -1e308",
    "JSON.NUMINCRBY numbers $.* 1",
    "JSON.NUMINCRBY numbers $.large -9223372036854775807",
    "TS.DEL kept 2 2",
    "INCRBYFLOAT exponent 1",
    "INCRBYFLOAT k 1e18",
    "HINCRBYFLOAT k f -1e18",
    "INCREX k BYFLOAT 1e18",
];

#[test]
fn every_write_merges_overwrites_or_is_refused() {
    let lines =
        MERGING.iter().flat_map(|(.., changes)| *changes).chain(REFUSED).flat_map(|line| line.split("; "));
    let mut listed = BTreeSet::from_iter(OVERWRITING.split(' ').map(str::to_owned));
    for line in lines {
        let words = Vec::from_iter(line.split(' ').take(2).map(str::to_lowercase));
        listed.extend([words.join("|"), words[0].clone()]);
    }
    // What a stream keeps about its clients belongs to one site.
    let writes = CommandTable::shared()
        .rows()
        .iter()
        .filter(|row| row.command.flags.has(Flag::Write) && row.footprint != Footprint::StreamClients);
    let missing = Vec::from_iter(writes.map(|row| &row.full_name).filter(|name| !listed.contains(*name)));
    assert!(missing.is_empty(), "{missing:?}");
}

/// The data of a plain server after these commands.
fn digest_after(mesh: &mut Mesh, commands: &[&str]) -> String {
    for commands in ["FLUSHALL"].iter().chain(commands) {
        say(mesh, C, commands);
    }
    mesh.digest(C)
}

/// The sites have to end with what one server makes of both changes, in either order.
#[test]
#[ignore = "slow"]
fn both_of_two_concurrent_changes_count() {
    let mesh = &mut sites(2);
    let mut wrong = Vec::new();
    for &(before, other, changes) in MERGING {
        for &change in changes {
            say(mesh, A, &format!("FLUSHALL; {before}"));
            mesh.run(Nanos::from_millis(700));
            mesh.isolate(A);
            let reply = say(mesh, A, change);
            assert!(!reply.starts_with("ERR") && !reply.starts_with("WRONGTYPE"), "{change}: {reply}");
            mesh.run(Nanos::from_millis(5));
            say(mesh, B, other);
            heal(mesh);
            let serial = [[before, change, other], [before, other, change]].map(|it| digest_after(mesh, &it));
            let found = [A, B].map(|at| mesh.digest(at));
            if found[0] != found[1] || !serial.contains(&found[0]) {
                wrong.push(format!("{change} beside {other}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_refusal_names_an_alternative_and_changes_nothing() {
    let mesh = &mut sites(2);
    say(mesh, A, "TS.CREATE sums DUPLICATE_POLICY SUM; TS.ADD kept 2 2 RETENTION 9; SET exponent 1e3");
    say(mesh, A, r#"JSON.SET numbers $ {"small":1,"large":9223372036854775807}"#);
    heal(mesh);
    let before = mesh.digest(A);
    for command in REFUSED {
        let reply = say(mesh, A, command);
        assert!(
            reply.contains("is not allowed with site-id: ") && reply.contains(". Use "),
            "{command}: {reply}"
        );
    }
    assert_eq!(mesh.digest(A), before);
}

#[test]
fn a_write_that_needs_the_other_sites_is_taken_once_they_have_the_key() {
    let mesh = &mut sites(2);
    mesh.isolate(A);
    say(mesh, A, "TS.ADD t 1 1; SET n 1; APPEND n 0");
    for command in ["TS.DEL t 1 1", "INCR n"] {
        assert_says(mesh, A, command, "Try again after SITES WAIT");
    }
    (0..2).for_each(|_| heal(mesh));
    assert_eq!([say(mesh, A, "TS.DEL t 1 1"), say(mesh, A, "INCR n")], ["1", "11"]);
}

#[test]
fn a_removal_of_thousands_of_places_keeps_a_concurrent_one() {
    let mesh = &mut sites(2);
    let items = vec!["1"; 5_000];
    say(mesh, A, &format!("ARSET r 0 {}; JSON.SET j $ [{}]", items.join(" "), items.join(",")));
    heal(mesh);
    mesh.isolate(A);
    say(mesh, A, "ARDELRANGE r 1 4999; JSON.ARRTRIM j $ 0 0");
    say(mesh, B, "ARSET r 9000 2; JSON.ARRAPPEND j $ 2");
    heal(mesh);
    for at in [A, B] {
        assert_eq!([say(mesh, at, "ARSCAN r 0 9000"), say(mesh, at, "JSON.GET j")], ["0 1 9000 2", "[1,2]"]);
    }
}

/// A union chooses its own encoding, so this cannot be compared with the bytes of a plain server.
#[test]
fn a_new_encoding_of_a_hyperloglog_keeps_a_concurrent_element() {
    let mesh = &mut sites(2);
    say(mesh, A, "PFADD k a");
    heal(mesh);
    mesh.isolate(A);
    say(mesh, B, "PFADD k b");
    mesh.run(Nanos::from_millis(5));
    say(mesh, A, "PFDEBUG TODENSE k");
    heal(mesh);
    assert_eq!([A, B].map(|at| say(mesh, at, "PFCOUNT k")), ["2"; 2]);
}
