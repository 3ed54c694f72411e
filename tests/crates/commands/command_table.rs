//! Look-ups in the command table.

use squall_commands::table::{CommandTable, lower_case};

#[test]
fn look_up_ignores_case() {
    let table = CommandTable::shared();
    for row in table.rows() {
        let found = table.by_full_name(row.full_name.to_uppercase().as_bytes()).expect("row is found");
        assert_eq!(found.id, row.id);
    }
    assert!(table.command(b"nosuch").is_none());
    for near in [b"ge\x54".as_slice(), b"g\x45t", b"get\0", b"\x07et", b"ge"] {
        assert_eq!(table.command(near).is_some(), near.eq_ignore_ascii_case(b"get"));
    }
    assert!(table.command(b"").is_none());
    assert!(table.by_full_name(b"get|x").is_none());
}

#[test]
fn lower_case_equals_ascii_lower_case() {
    for byte in 0..=u8::MAX {
        let word = u64::from_le_bytes([byte, b'A', byte, b'[', 0xff, b'Z', b'@', byte]);
        let expected = word.to_le_bytes().map(|byte| byte.to_ascii_lowercase());
        assert_eq!(lower_case(word).to_le_bytes(), expected);
    }
}

#[test]
fn look_ups_rarely_need_a_second_probe() {
    let table = CommandTable::shared();
    let crowded = table.displaced_len();
    assert!(crowded * 5 < table.commands().len(), "{crowded} rows are not in their own slot");
}

#[test]
fn commands_are_documented() {
    for row in CommandTable::shared().rows() {
        let command = row.command;
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_.".contains(c);
        assert!(command.name.chars().all(is_allowed), "{}", row.full_name);
        assert!(!command.summary.is_empty(), "{} has no summary", row.full_name);
        assert!(command.arity != 0, "{} has no arity", row.full_name);
    }
}
