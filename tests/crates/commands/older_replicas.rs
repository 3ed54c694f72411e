//! What is propagated of commands that older servers do not know: commands that they do, with the same effect.

use squall_resp::{Protocol, split_line};

use crate::oracle::in_process::InProcessEngine;

/// Commands that Redis 7.0 has, and that stand for newer ones.
const KNOWN: [&[u8]; 17] = [
    b"SELECT",
    b"MULTI",
    b"EXEC",
    b"SET",
    b"DEL",
    b"RPUSH",
    b"LPUSH",
    b"RPOP",
    b"LPOP",
    b"LMOVE",
    b"SADD",
    b"ZADD",
    b"ZREM",
    b"PEXPIREAT",
    b"EXPIRE",
    b"SREM",
    b"HSET",
];

fn words(line: &str) -> Vec<Vec<u8>> {
    let (mut text, mut ranges) = (Vec::new(), Vec::new());
    split_line(line.as_bytes(), &mut text, &mut ranges).expect("quotes are balanced");
    ranges.iter().map(|range| text[range.start as usize..][..range.len as usize].to_vec()).collect()
}

/// Runs commands, and on a second server what they propagate. The data have to be equal after each.
pub fn replicate(lines: &[&str], known: &[&[u8]]) {
    let (mut primary, mut replica) =
        (InProcessEngine::start(Protocol::Resp2), InProcessEngine::start(Protocol::Resp2));
    for line in lines {
        let reply = primary.ask(&words(line));
        assert!(!reply.starts_with(b"-"), "{line}: {}", reply.escape_ascii());
        for command in primary.propagated() {
            let name = command[0].to_ascii_uppercase();
            assert!(known.contains(&name.as_slice()), "{line}: sends {}", name.escape_ascii());
            let reply = replica.ask(&command);
            assert!(!reply.starts_with(b"-"), "{line}: {:?}", reply.escape_ascii().to_string());
        }
        let digest = [b"DEBUG".to_vec(), b"DIGEST".to_vec()];
        assert_eq!(primary.ask(&digest), replica.ask(&digest), "after {line}");
    }
}

#[test]
fn moved_elements_are_popped_and_pushed() {
    replicate(
        &[
            "RPUSH a 1 2 3 4 5 6 7 8 9",
            "EXPIRE a 1000",
            "LMOVEM a a LEFT RIGHT",
            "LMOVEM a a LEFT LEFT COUNT 3 OBO",
            "LMOVEM a a RIGHT RIGHT COUNT 3 OBO",
            "LMOVEM a a RIGHT LEFT COUNT 3 BULK",
            "LMOVEM a a LEFT LEFT COUNT 9 OBO",
            "LMOVEM a a RIGHT LEFT EXACTLY 9 BULK",
            "LMOVEM a b LEFT LEFT COUNT 2 BULK",
            "LMOVEM a b LEFT LEFT COUNT 2 OBO",
            "LMOVEM a b RIGHT RIGHT COUNT 2 BULK",
            "LMOVEM a b RIGHT LEFT COUNT 2 OBO",
            "BLMOVEM a b RIGHT LEFT 0 COUNT 10 OBO",
        ],
        &KNOWN,
    );
}

#[test]
fn numbers_are_set() {
    replicate(
        &[
            "INCREX k",
            "INCREX k BYINT 5 EX 1000",
            "INCREX k BYINT 5",
            "INCREX k BYINT 5 EX 2000 ENX",
            "INCREX k PERSIST",
            "INCREX k BYFLOAT 0.1 UBOUND 3 SATURATE",
            "INCREX k BYFLOAT 0.1 UBOUND 3",
            "INCREX k PXAT 1",
            "INCREX new PXAT 1",
        ],
        &KNOWN,
    );
}

#[test]
fn imported_hashes_are_set() {
    replicate(
        &[
            "HIMPORT PREPARE u name email age",
            "HIMPORT SET h u alice a@x 30",
            "EXPIRE h 1000",
            "HIMPORT SET h u bob b@x 31",
        ],
        &KNOWN,
    );
}

/// There is nothing older that could stand for them.
#[test]
fn arrays_are_replicated_as_sent() {
    let known: [&[u8]; 10] = [
        b"SELECT",
        b"ARSET",
        b"ARMSET",
        b"ARINSERT",
        b"ARRING",
        b"ARSEEK",
        b"ARDEL",
        b"ARDELRANGE",
        b"MULTI",
        b"EXEC",
    ];
    replicate(
        &[
            "ARSET a 0 x y z",
            "ARMSET a 5 1 900 2.5",
            "ARINSERT a b c",
            "ARSEEK a 4",
            "ARRING a 3 d e",
            "ARRING a 7 f",
            "ARDEL a 0",
            "ARDELRANGE a 1 2",
            "ARDELRANGE a 0 900",
        ],
        &known,
    );
}

#[test]
fn moved_and_counted_members_are_added() {
    replicate(
        &[
            "ZADD a 1 a 2.5 b 3 c inf d -0 e 0.1 f",
            "SADD s a b x",
            "ZUNIONSTORE d 2 a s WEIGHTS 2 0.1 AGGREGATE COUNT",
            "ZINTERSTORE d 2 a s AGGREGATE COUNT",
            "ZINTERSTORE d 2 a missing AGGREGATE COUNT",
            "ZMOVE a b MIN",
            "ZMOVE a b MAX COUNT 2",
            "ZMOVE b a BYSCORE -inf 5",
            "ZMOVEMEMBER a b MEMBERS 2 a b",
            "BZMOVE a b MIN 0 COUNT 100",
        ],
        &KNOWN,
    );
}
