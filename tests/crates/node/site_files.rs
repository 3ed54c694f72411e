//! The files of earlier releases of sites open, with the writes that they still owe. `released-sites/` has what two such
//! servers wrote for these commands, the last ones during a partition:
//!
//! ```text
//! fra:  SET n 10; RPUSH l a b; HSET h a 1; SET gone 1; JSON.SET j $ {}; FT.CREATE i SCHEMA t TAG
//! fra:  INCR n; LPOP l; HSET h t x; SET fra 1
//! nyc:  DEL gone; JSON.SET j $.b 2; SET nyc 1
//! ```

use std::fs;
use std::path::Path;

use crate::mesh::{A, B, Mesh};
use crate::sites::{assert_at_rest, heal, say, sites, start};

#[allow(clippy::disallowed_methods, reason = "the test reads its own files")]
fn open(case: &str) -> Mesh {
    let mut mesh = sites(0);
    for (at, site) in [(A, "fra"), (B, "nyc")] {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("node/released-sites").join(case).join(site);
        let files = fs::read_dir(folder).expect("the folder").map(|entry| {
            let entry = entry.expect("a file");
            (
                format!("appendonlydir/{}", entry.file_name().display()),
                fs::read(entry.path()).expect("its bytes"),
            )
        });
        mesh.servers[at].disk.files = files.collect();
        start(&mut mesh, at, 2);
    }
    (0..8).for_each(|_| heal(&mut mesh));
    assert_at_rest(&mut mesh, &[A, B]);
    let reads = ["MGET gone fra nyc", "JSON.GET j", "FT.SEARCH i @t:{x} NOCONTENT"];
    assert_eq!(reads.map(|read| say(&mut mesh, A, read)), ["nil 1 1", r#"{"b":2}"#, "1 h"]);
    mesh
}

/// Then fra has rewritten its file and added 100, and nyc has added 1000 and pushed `c`.
#[test]
fn owed_writes_arrive() {
    let mesh = &mut open("owing");
    assert_eq!([say(mesh, B, "GET n"), say(mesh, B, "LRANGE l 0 -1")], ["1111", "b c"]);
}

/// Then both logs have overflowed. That release has kept no record of increments and pops that had left the log.
#[test]
fn sites_that_had_parted_reconcile() {
    assert!(open("parted").has_logged(B, "has reconciled its keys"));
}

/// The folders `protocol-*` are from the last commits with the protocols 3, 4 and 6, and from the release with protocol 5. Their
/// sites have also run these commands. Then both have rewritten their files, and have gone on as in `owing`.
///
/// ```text
/// before the partition:  SET used 50 EX 4; HSETEX f EX 4 FIELDS 1 n 50; SET idle v EX 4
/// fra:  PERSIST used; HPERSIST f FIELDS 1 n; PERSIST idle; INCRBYFLOAT x 0.5
/// nyc:  INCRBYFLOAT x 0.25
/// ```
///
/// From protocol 5 on, nyc has then let the keys expire, added one to `used` and to the field, and deleted `idle` for want of
/// memory. So its snapshot has tentative expiries, which fra's times cancel.
#[test]
fn files_of_every_earlier_protocol_open_and_merge() {
    for (case, used) in
        [("protocol-3", "50"), ("protocol-4", "50"), ("protocol-5", "51"), ("protocol-6", "51")]
    {
        let mesh = &mut open(case);
        let reads = ["GET n", "LRANGE l 0 -1", "GET x", "GET used", "HGET f n", "GET idle"];
        assert_eq!(reads.map(|read| say(mesh, B, read)), ["1111", "b c", "0.75", used, used, "v"], "{case}");
    }
}

/// The folder `protocol-7` is from the release 0.5.0, which sent these changes as whole values during the partition:
///
/// ```text
/// fra:  TOPK.RESERVE top 2 4 2 0.9; TOPK.ADD top a; ZADD z GT 5 m; TOPK.ADD top b
/// nyc:  APPEND s a; FT.DICTADD d word; BITFIELD b SET u8 0 7
/// ```
#[test]
fn changes_that_were_sent_whole_arrive_and_merge_with_later_ones() {
    let mesh = &mut open("protocol-7");
    mesh.isolate(A);
    say(mesh, A, "ZADD z GT 90 m; APPEND s b; BITFIELD b INCRBY u8 0 1");
    say(mesh, B, "ZADD z GT 10 m; APPEND s b; BITFIELD b INCRBY u8 0 2");
    heal(mesh);
    let reads =
        ["GET n", "TOPK.QUERY top a b", "FT.DICTDUMP d", "ZSCORE z m", "GET s", "BITFIELD_RO b GET u8 0"];
    for at in [A, B] {
        assert_eq!(reads.map(|read| say(mesh, at, read)), ["1111", "1 1", "word", "90", "abb", "10"]);
    }
}
