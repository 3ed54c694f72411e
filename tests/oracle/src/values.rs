//! Values for the arguments of generated commands. The name and type of an argument and the family of its command
//! determine the valid ones; some values are invalid on purpose.

use squall_commands::table::{Argument, ArgumentKind, Group};

use crate::random::Random;

/// Values that are invalid for most arguments.
const INVALID_VALUES: &[&[u8]] = &[
    b"",
    b"x",
    b"-1",
    b"0",
    b" 1",
    b"1 ",
    b"01",
    b"+1",
    b"1.5",
    b"nan",
    b"inf",
    b"-inf",
    b"1e400",
    b"9223372036854775807",
    b"-9223372036854775808",
    b"9223372036854775808",
    b"18446744073709551615",
    b"4294967296",
    b"\0",
    b"a\0b\r\n",
    b"\xff\xfe\x80",
    b"%s%n",
    b"*",
    b"{}",
];

/// The keys for each type of value.
const KEYS: &[(Group, &[&str])] = &[
    (Group::String, &["s1", "s2", "s3"]),
    (Group::List, &["l1", "l2", "l3"]),
    (Group::Set, &["e1", "e2", "e3"]),
    (Group::Hash, &["h1", "h2", "h3"]),
    (Group::SortedSet, &["z1", "z2", "z3"]),
    (Group::Stream, &["x1", "x2"]),
    (Group::HyperLogLog, &["p1", "p2", "p3"]),
    (Group::Geo, &["g1", "g2"]),
    (Group::Bitmap, &["b1", "b2", "b3"]),
];
const ARRAY_KEYS: &[&str] = &["a1", "a2", "a3"];

/// All members of this sorted set have equal scores. Lexicographical ranges are undefined for others.
pub const LEX_KEY: &str = "y1";

/// A key for a command of this family, nearly always of the right type.
pub fn random_key(group: Group, random: &mut Random) -> Vec<u8> {
    let own = KEYS.iter().chain(&[(Group::Array, ARRAY_KEYS)]).find(|(kind, _)| *kind == group);
    let names = match own {
        Some((_, names)) if !random.one_in(12) => *names,
        _ => KEYS[random.below(KEYS.len())].1,
    };
    match random.below(150) {
        0 => Vec::new(),
        1 => b"missing".to_vec(),
        2 => b"key:with:a:longer:name:than:most:others:have:it".to_vec(),
        _ => random.pick(names).as_bytes().to_vec(),
    }
}

/// A value for an argument of a command of this family.
pub fn argument_value(argument: &Argument, group: Group, random: &mut Random) -> Vec<u8> {
    if let ArgumentKind::Key(_) = argument.kind {
        return random_key(group, random);
    }
    if random.one_in(30) && !matches!(argument.name, "group" | "consumer") {
        return random.pick(INVALID_VALUES).to_vec();
    }
    let text = |text: &str| text.as_bytes().to_vec();
    match argument.name {
        "timeout" => text(random.pick(&["0", "0", "0.05", "0.05", "-1", "1e300", "0x10"])),
        "seconds" => text(random.pick(&["100000", "200000", "5000000", "0", "-1", "9223372036854775"])),
        "milliseconds" | "ttl" => {
            text(random.pick(&["100000000", "2000000000", "0", "-1", "9223372036854775807"]))
        }
        "unix-time-seconds" => {
            text(random.pick(&["1", "0", "-5", "4000000000", "4100000000", "9223372036854775807"]))
        }
        "unix-time-milliseconds" => text(random.pick(&["1", "0", "-5", "4000000000000", "4100000000001"])),
        "cursor" => text(random.pick(&["0", "0", "0", "0", "0", "0", "7", "00"])),
        "db" | "destination-db" | "index1" | "index2" => text(random.pick(&["0", "1", "1", "9", "15", "16"])),
        "pattern" => {
            text(random.pick(&["*", "*", "[a-m]*", "?", "?1", "m*", "[^a]*", "\\a", "**1**", "[", ""]))
        }
        "by-pattern" => text(random.pick(&["s*", "h*->f1", "nosort", "nosuch_*", "w*", "*", "h*->"])),
        "get-pattern" => text(random.pick(&["#", "s*", "h*->f1", "h*->", "nosuch", "*"])),
        "type" => text(random.pick(&["string", "LIST", "zset", "hash", "stream", "set", "what"])),
        "serialized-value" => payload(random),
        "member" | "member1" | "member2" if group == Group::Geo => geo_member(random),
        "longitude" | "latitude" | "radius" | "width" | "height" => geo_number(argument.name, random),
        "increment" | "decrement" => increment(argument.kind, group, random),
        "fieldset-name" => text(random.pick(&["u", "u", "w"])),
        "channel" | "shardchannel" => text(random.pick(&["news", "news", "weather", "other", "n\0"])),
        "message" => text(random.pick(&["hello", "", "a b", "\u{e9}"])),
        "arg" => text(random.pick(&["a", "1", "", "x y"])),
        _ => match group {
            Group::Stream => stream_value(argument.name, random),
            Group::SortedSet => sorted_set_value(argument, random),
            Group::Bitmap => bitmap_value(argument.name, random),
            Group::Array => array_value(argument.name, random),
            _ => general_value(argument, group, random),
        },
    }
}

fn small_integer(random: &mut Random, first: i64, last: i64) -> Vec<u8> {
    random.between(first, last).to_string().into_bytes()
}

fn general_value(argument: &Argument, group: Group, random: &mut Random) -> Vec<u8> {
    match argument.name {
        "field" => field(random),
        "element" | "pivot" | "member" => element(group, random),
        "start" | "end" | "stop" | "index" | "rank" => small_integer(random, -8, 8),
        "count" | "num-matches" | "limit" | "len" => small_integer(random, -1, 12),
        "offset" => match random.one_in(20) {
            true => random.pick(&["600000000", "536870912", "9223372036854775807"]).as_bytes().to_vec(),
            false => small_integer(random, 0, 40),
        },
        _ => string_value(random),
    }
}

pub fn field(random: &mut Random) -> Vec<u8> {
    match random.below(20) {
        0 => Vec::new(),
        1 => {
            b"a longer name of a field, but it is not alone: there are others, and still longer ones".to_vec()
        }
        2..5 => small_integer(random, -3, 40),
        _ => format!("f{}", random.below(9)).into_bytes(),
    }
}

/// An element of a list, set or HyperLogLog.
pub fn element(group: Group, random: &mut Random) -> Vec<u8> {
    match random.below(24) {
        0 => Vec::new(),
        1 => vec![b'e'; 70],
        2 => {
            let len = random.below(30);
            random.bytes(len)
        }
        3..8 => small_integer(random, 0, 300),
        8..10 if group != Group::HyperLogLog => {
            random.pick(&["32767", "-32769", "2147483648", "9223372036854775807", "1.5"]).as_bytes().to_vec()
        }
        _ => format!("m{}", random.below(if group == Group::HyperLogLog { 5_000 } else { 14 })).into_bytes(),
    }
}

/// The value of a string, hash field or stream entry.
pub fn string_value(random: &mut Random) -> Vec<u8> {
    match random.below(24) {
        0 => Vec::new(),
        1 => vec![b'z'; 100 + random.below(600)],
        2 => {
            let len = random.below(60);
            random.bytes(len)
        }
        3 => vec![b'z'; 16_000 + random.below(1_000)],
        4 => (0..random.below(100)).map(|_| b"ab"[random.below(2)]).collect(),
        5..12 => small_integer(random, -20, 200),
        12..14 => random
            .pick(&["3.25", "-0", "3e5", "9223372036854775807", "-9223372036854775808", "0.1", "1e-30"])
            .as_bytes()
            .to_vec(),
        _ => random.pick(&["v", "abc", "ohmytext", "mynewtext", "foobarfoobarfoobar"]).as_bytes().to_vec(),
    }
}

fn increment(kind: ArgumentKind, group: Group, random: &mut Random) -> Vec<u8> {
    match random.below(12) {
        0 => random.pick(&["9223372036854775807", "-9223372036854775808"]).as_bytes().to_vec(),
        1..4 if kind == ArgumentKind::Double || group == Group::SortedSet => random
            .pick(&["1.5", "-1.5", "0.1", "1e3", "5.0e-3", "1e-30", "-0.0", "inf", "-inf"])
            .as_bytes()
            .to_vec(),
        _ => small_integer(random, -5, 9),
    }
}

pub fn score(random: &mut Random) -> Vec<u8> {
    match random.below(14) {
        0 => random
            .pick(&[
                "inf",
                "-inf",
                "+Infinity",
                "1e300",
                "1e-300",
                "0x1p-2",
                "-0",
                "1e17",
                "4611686018427387904",
            ])
            .as_bytes()
            .to_vec(),
        1..4 => (random.between(-40, 40) as f64 / 8.0).to_string().into_bytes(),
        4..6 => random.fraction(1e3).to_string().into_bytes(),
        _ => small_integer(random, -6, 6),
    }
}

fn sorted_set_value(argument: &Argument, random: &mut Random) -> Vec<u8> {
    let by_text = |random: &mut Random| {
        random.pick(&["-", "+", "[m2", "(m2", "[m", "(m9", "[", "(", "[zz", "m2"]).as_bytes().to_vec()
    };
    let by_score = |random: &mut Random| match random.below(8) {
        0 => random.pick(&["-inf", "+inf", "(-inf", "(inf", "((1", "("]).as_bytes().to_vec(),
        1..4 => [b"(", &score(random)[..]].concat(),
        _ => score(random),
    };
    match (argument.name, argument.kind) {
        ("score" | "weight", _) => score(random),
        ("min" | "max", ArgumentKind::Double) => by_score(random),
        ("min" | "max", _) => match random.one_in(3) {
            true => by_score(random),
            false => by_text(random),
        },
        ("start" | "stop", ArgumentKind::String) => match random.below(4) {
            0 => by_score(random),
            _ => small_integer(random, -8, 8),
        },
        ("start" | "stop", _) => small_integer(random, -8, 8),
        ("member", _) => element(Group::SortedSet, random),
        ("count" | "limit" | "offset", _) => small_integer(random, -1, 10),
        _ => string_value(random),
    }
}

fn bitmap_value(name: &str, random: &mut Random) -> Vec<u8> {
    match name {
        "bit" => random.pick(&["0", "1", "0", "1", "2"]).as_bytes().to_vec(),
        "value" => small_integer(random, 0, 2),
        "start" | "end" => small_integer(random, -40, 40),
        "encoding" => random
            .pick(&[
                "u1", "u8", "u16", "u63", "i1", "i5", "i8", "i63", "i64", "u7", "u64", "i65", "u0", "i",
                "u08",
            ])
            .as_bytes()
            .to_vec(),
        "offset" => match random.below(10) {
            0 => format!("#{}", random.below(20)).into_bytes(),
            _ => small_integer(random, 0, 200),
        },
        _ => string_value(random),
    }
}

pub fn array_index(random: &mut Random) -> Vec<u8> {
    match random.below(30) {
        0 => random.pick(&["18446744073709551614", "18446744073709551613"]).as_bytes().to_vec(),
        1..4 => small_integer(random, 0, 900),
        _ => small_integer(random, 0, 12),
    }
}

pub fn array_element(random: &mut Random) -> Vec<u8> {
    match random.below(8) {
        0 => random
            .pick(&["3.0", "1e5", "0.1", "007", "-2.5", "inf", "1.10", "12345678.875"])
            .as_bytes()
            .to_vec(),
        1..4 => small_integer(random, -20, 300),
        4 => string_value(random),
        _ => random.pick(&["red", "Red", "green", "dark red", "error: 7", ""]).as_bytes().to_vec(),
    }
}

fn array_value(name: &str, random: &mut Random) -> Vec<u8> {
    match name {
        "index" => array_index(random),
        "start" | "end" => match random.below(12) {
            0 => random.pick(&["-", "+", "18446744073709551614"]).as_bytes().to_vec(),
            _ => array_index(random),
        },
        "count" | "limit" => small_integer(random, -1, 10),
        "size" => small_integer(random, 0, 14),
        "part" => random.pick(&["r", "e", "1", "", "RED"]).as_bytes().to_vec(),
        "expression" => random
            .pick(&[
                "^r",
                "[0-9]+",
                "e{2}",
                "(red|green)$",
                "\\d",
                "[[:upper:]]",
                "(",
                "*r",
                "a**",
                "x{,2}d",
                ".",
            ])
            .as_bytes()
            .to_vec(),
        _ => array_element(random),
    }
}

pub fn stream_id(random: &mut Random) -> Vec<u8> {
    match random.below(24) {
        0 => random.pick(&["0", "0-0", "7", "007-1", "30-18446744073709551615"]).as_bytes().to_vec(),
        1 => random
            .pick(&["5-", "-5", "1-1-1", "99999999999999999999", "18446744073709551615-1"])
            .as_bytes()
            .to_vec(),
        _ => format!("{}-{}", random.between(1, 24), random.below(3)).into_bytes(),
    }
}

fn stream_value(name: &str, random: &mut Random) -> Vec<u8> {
    match name {
        "group" => random.pick(&["g", "g", "g", "q"]).as_bytes().to_vec(),
        "consumer" => random.pick(&["c", "d"]).as_bytes().to_vec(),
        "ID" | "id" | "last-id" | "lastid" | "max-deleted-id" => match random.below(12) {
            0 => random.pick(&["$", ">", "-", "+"]).as_bytes().to_vec(),
            1 => format!("{}-*", random.between(1, 24)).into_bytes(),
            _ => stream_id(random),
        },
        "start" | "end" => match random.below(5) {
            0 | 1 => random.pick(&["-", "+", "0"]).as_bytes().to_vec(),
            2 => [b"(", &stream_id(random)[..]].concat(),
            _ => stream_id(random),
        },
        "min-idle-time" | "ms" => random.pick(&["0", "0", "3600000"]).as_bytes().to_vec(),
        "threshold" => match random.one_in(3) {
            true => stream_id(random),
            false => small_integer(random, 0, 10),
        },
        "count" | "entries-read" | "entries-added" => small_integer(random, -1, 8),
        "field" => {
            random.pick(&["name", "age", "name", "age", "", "a-longer-name-of-a-field"]).as_bytes().to_vec()
        }
        _ => string_value(random),
    }
}

pub fn geo_member(random: &mut Random) -> Vec<u8> {
    format!("m{}", random.below(20)).into_bytes()
}

pub fn geo_number(name: &str, random: &mut Random) -> Vec<u8> {
    let number = match name {
        "longitude" if random.one_in(6) => random.fraction(175.0),
        "longitude" => 14.0 + random.fraction(2.0),
        "latitude" if random.one_in(6) => random.fraction(80.0),
        "latitude" => 37.5 + random.fraction(1.5),
        _ if random.one_in(6) => random.fraction(200_000.0) + 200_000.0,
        _ => random.fraction(200.0) + 200.0,
    };
    number.to_string().into_bytes()
}

/// The output of DUMP in Redis 7.0 for some strings, sometimes corrupted.
fn payload(random: &mut Random) -> Vec<u8> {
    const PAYLOADS: &[&[u8]] = &[
        b"\x00\x03\x61\x62\x63\x0a\x00\xd9\xac\x30\x3d\x41\x72\xa2\xe2",
        b"\x00\xc0\x0c\x0a\x00\x3c\x2a\xf8\x51\x5c\x04\xbc\xd5",
        b"\x00\xc2\x70\x11\x01\x00\x0a\x00\x01\xa4\x08\xfe\x95\x30\x95\xa5",
    ];
    let mut payload = random.pick(PAYLOADS).to_vec();
    if random.one_in(4) {
        let at = random.below(payload.len());
        payload[at] = random.below(256) as u8;
    }
    payload
}
