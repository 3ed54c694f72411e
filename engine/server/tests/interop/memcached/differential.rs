//! Generated requests of all three protocols get the replies of Debian's `memcached`. CAS numbers are compared by when
//! they first appear, and times to live in thousands of seconds.

use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

use super::{connect, exchange, start, start_replica};
use crate::harness::{eventually, free_port, is_listening, require};

const SEEDS: u64 = 8;
const BATCHES: usize = 500;
const KEYS: [&str; 3] = ["a", "b", "key:c"];
/// None has a minus sign: Memcached takes a large counter for negative if it finds one in the memory behind it.
const VALUES: [&str; 8] =
    ["", "0", "7", "+12", "1x", "some text", "18446744073709551615", "99999999999999999999"];
const DELTAS: [u64; 4] = [0, 1, 500, u64::MAX];
const BINARY_END: [u8; 24] = *b"\x80\x0a\0\0\0\0\0\0\0\0\0\0end.\0\0\0\0\0\0\0\0";

/// Requests that are wrong, or nearly so. `LONG` is a key that is too long.
const ODD_REQUESTS: &[&str] = &[
    "",
    "get",
    "gat",
    "gat 1",
    "gat x a",
    "GET a",
    "get  a   b ",
    "set LONG 0 0 1|x",
    "set a 0 0",
    "set a x 0 1|x",
    "set a 0 x 1|x",
    "set a 0 0 -1",
    "set a 0 0 1 other|x",
    "set a 0 0 1 one two|x",
    "set a 0 0 1|xyz",
    "set a 0 0 1 noreply|xyz",
    "set a x 0 1 noreply|x",
    "cas a 0 0|x",
    "cas a 0 0 1 x|x",
    "delete",
    "delete a 0",
    "delete a 1",
    "delete a 0 noreply",
    "delete a b c",
    "delete a b c d",
    "delete LONG",
    "delete noreply",
    "incr a",
    "incr a x",
    "incr a -1",
    "incr a 18446744073709551616",
    "incr LONG 1",
    "touch a",
    "touch a x",
    "touch LONG 1",
    "verbosity",
    "verbosity 0",
    "verbosity x",
    "verbosity 0 noreply",
    "flush_all x",
    "flush_all 1 2 3",
    "stats other",
    "mg",
    "ms",
    "md",
    "ma",
    "me",
    "mx a",
    "ms a",
    "ms a x",
    "mg LONG",
    "ms LONG 1|x",
    "mg a v v",
    "mg a Y",
    "mg a Tx",
    "mg a Fx",
    "mg a Dx",
    "mg a Jx",
    "mg a Mxx",
    "mg a! b",
    "mg a Pone Ltwo",
    "mg a O12345678901234567890123456789012",
    "ms a 1 Y|x",
    "ms a 1 MX|x",
    "ms a 1 q|xyz",
    "md a Y",
    "ma a MX",
    "ma a Dx",
    "ms AAE= 1 b k|x|mg AAE= b k v",
];

struct Memcached(Child);

impl Drop for Memcached {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// One server, and the CAS numbers that it has shown.
struct Side {
    stream: TcpStream,
    numbers: Vec<u64>,
}

impl Side {
    /// The place of a number among those shown.
    fn rank(&mut self, cas: u64) -> u64 {
        if cas != 0 && !self.numbers.contains(&cas) {
            self.numbers.push(cas);
        }
        self.numbers.iter().position(|known| *known == cas).map_or(0, |at| at as u64 + 1)
    }

    fn text_replies(&mut self, requests: &[u8]) -> String {
        let replies = exchange(&mut self.stream, &[requests, b"mn\r\n"].concat(), b"MN\r\n");
        let mut shown = String::new();
        for line in String::from_utf8_lossy(&replies).split("\r\n") {
            let is_meta = ["VA ", "HD ", "NS ", "EX ", "NF "].iter().any(|code| line.starts_with(code));
            for (at, word) in line.split(' ').enumerate() {
                let number = |letter| word.strip_prefix(letter).filter(|_| is_meta)?.parse::<u64>().ok();
                shown += &match (number('c'), number('t')) {
                    (Some(cas), _) => format!("c{}", self.rank(cas)),
                    (_, Some(seconds)) => format!("t{}", (seconds + 500) / 1000),
                    _ if at == 4 && line.starts_with("VALUE ") => {
                        self.rank(word.parse().expect("a number")).to_string()
                    }
                    _ => word.to_owned(),
                };
                shown += " ";
            }
            shown += "|";
        }
        shown
    }

    fn binary_replies(&mut self, requests: &[u8]) -> String {
        let mut replies = exchange(&mut self.stream, &[requests, &BINARY_END].concat(), &BINARY_END[1..]);
        let mut rest = &mut replies[..];
        while let Some((header, tail)) = rest.split_first_chunk_mut::<24>() {
            let rank = self.rank(u64::from_be_bytes(header[16..].try_into().expect("eight bytes")));
            header[16..].copy_from_slice(&rank.to_be_bytes());
            rest = &mut tail[u32::from_be_bytes(header[8..12].try_into().expect("four bytes")) as usize..];
        }
        replies.escape_ascii().to_string()
    }
}

/// Draws requests. Both sides get the same, each with its own CAS numbers.
struct Generator<'a> {
    state: u64,
    numbers: &'a [u64],
    has_short_numbers: bool,
    unix_seconds: i64,
}

impl Generator<'_> {
    fn below(&mut self, end: usize) -> usize {
        self.state =
            self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.state >> 33) as usize % end
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// One of the latest numbers, or one that was never given out.
    fn cas(&mut self) -> u64 {
        let back = self.below(3);
        self.numbers.iter().rev().nth(back).copied().unwrap_or(1 << 62)
    }

    fn lasting(&mut self) -> i64 {
        self.pick(&[0, 0, 1_000, 3_000, self.unix_seconds + 5_000])
    }

    fn expiry(&mut self) -> i64 {
        if self.below(12) == 0 { self.pick(&[-1, 1_000_000_000]) } else { self.lasting() }
    }

    /// Some of `flags`, in any order.
    fn some(&mut self, flags: &[&str]) -> String {
        let mut chosen = Vec::new();
        for flag in flags {
            if self.below(3) == 0 {
                chosen.insert(self.below(chosen.len() + 1), *flag);
            }
        }
        chosen.join(" ")
    }

    fn text(&mut self) -> Vec<u8> {
        let (key, value, delta) = (self.pick(&KEYS), self.pick(&VALUES), self.pick(&DELTAS));
        let (flags, expiry, cas) = (self.pick(&[0, 1, u32::MAX]), self.expiry(), self.cas());
        let (len, noreply) = (value.len(), self.pick(&["", "", "", " noreply"]));
        let (touch, compare) = (format!("T{}", self.lasting()), format!("C{cas}"));
        // Memcached pads a counter that has become shorter with spaces.
        let unpadded = format!("|incr {key} 0|delete {key}");
        let request = match self.below(20) {
            0..4 => {
                let name = self.pick(&["set", "set", "add", "replace", "append", "prepend"]);
                format!("{name} {key} {flags} {expiry} {len}{noreply}|{value}")
            }
            4 => format!("cas {key} {flags} {expiry} {len} {cas}{noreply}|{value}"),
            5 | 6 => {
                let name = self.pick(&["get", "gets", "gets", "gat 2000", "gats 0", "gat -1"]);
                let keys: Vec<&str> =
                    (0..self.pick(&[1, 1, 3, 16, 17, 40])).map(|_| self.pick(&KEYS)).collect();
                format!("{name} {}", keys.join(" "))
            }
            7 => format!("delete {key}{noreply}"),
            8 => format!("{} {key} {delta}{noreply}{unpadded}", self.pick(&["incr", "decr"])),
            9 => format!("touch {key} {expiry}{noreply}"),
            10..13 => {
                format!("mg {key} {}", self.some(&["c", "f", "k", "Oid", "q", "s", "t", "u", "v", &touch]))
            }
            13 => format!(
                "mg {key} {} {}",
                self.pick(&["N1000", "R2500", "N3000 R2500"]),
                self.some(&["c", "t", "v", "q"])
            ),
            14 | 15 => {
                let mode = self.pick(&["", "", "MS", "ME", "MR", "MA", "MP"]);
                // `I` asks which of two numbers is older. Short ones tell that only for one item, and these are of any.
                let stale = if self.has_short_numbers { "" } else { "I" };
                format!(
                    "ms {key} {len} {mode} {}|{value}",
                    self.some(&["c", "F9", stale, "k", "Oid", "q", &touch, &compare])
                )
            }
            16 => format!(
                "md {key} {}",
                self.some(&["k", "Oid", "q", &touch, &compare]) + self.pick(&["", " I", " I"])
            ),
            17 => {
                let (mode, delta) = (self.pick(&["", "MI", "M+", "MD", "M-"]), format!("D{delta}"));
                let expiry = self.pick(&["", "N1000", &touch]);
                format!(
                    "ma {key} {mode} {expiry} {}{unpadded}",
                    self.some(&["c", "J5", "k", "q", "t", "v", &delta, &compare])
                )
            }
            18 if self.below(5) == 0 => format!("flush_all{}{noreply}", self.pick(&["", " 0"])),
            _ => self.pick(ODD_REQUESTS).replace("LONG", &"k".repeat(251)),
        };
        format!("{request}|").replace('|', "\r\n").into_bytes()
    }

    fn binary(&mut self) -> Vec<u8> {
        let (key, value, opaque) = (self.pick(&KEYS), self.pick(&VALUES), self.below(1 << 20) as u32);
        let cas = self.cas() * self.pick(&[0, 0, 1]);
        let expiry = (self.expiry().max(0) as u32).to_be_bytes();
        let packet = |opcode: u8, extras: &[u8], key: &str, value: &str, cas: u64| {
            let body_len = (extras.len() + key.len() + value.len()) as u32;
            let start = [0x80, opcode, 0, key.len() as u8, extras.len() as u8, 0, 0, 0];
            let numbers = [&body_len.to_be_bytes()[..], &opaque.to_be_bytes(), &cas.to_be_bytes()].concat();
            [&start, &numbers[..], extras, key.as_bytes(), value.as_bytes()].concat()
        };
        match self.below(12) {
            0..3 => packet(self.pick(&[0x00, 0x09, 0x0c, 0x0d]), b"", key, "", 0),
            3 => packet(self.pick(&[0x1c, 0x1d, 0x1e, 0x23, 0x24]), &expiry, key, "", 0),
            4..7 => {
                let extras = [self.pick(&[0, 1, u32::MAX]).to_be_bytes(), expiry].concat();
                packet(self.pick(&[0x01, 0x02, 0x03, 0x11, 0x12, 0x13]), &extras, key, value, cas)
            }
            7 => packet(self.pick(&[0x0e, 0x0f, 0x19, 0x1a]), b"", key, value, cas),
            8 => packet(self.pick(&[0x04, 0x14]), b"", key, "", cas),
            9 | 10 => {
                let expiry = self.pick(&[expiry, [0xff; 4]]);
                let extras = [&self.pick(&DELTAS).to_be_bytes()[..], &5u64.to_be_bytes(), &expiry].concat();
                let count = packet(self.pick(&[0x05, 0x06, 0x15, 0x16]), &extras, key, "", cas);
                [count, packet(0x05, &[0; 20], key, "", 0), packet(0x04, b"", key, "", 0)].concat()
            }
            _ => packet(self.pick(&[0x08, 0x18, 0x0a, 0x0a, 0x50]), b"", "", "", 0),
        }
    }
}

#[test]
#[ignore = "needs Memcached"]
fn generated_requests_get_the_replies_of_memcached() {
    compare_with_memcached(true);
    compare_with_memcached(false);
}

fn compare_with_memcached(has_short_numbers: bool) {
    require("memcached");
    let options = ["--memcached-short-cas", if has_short_numbers { "yes" } else { "no" }];
    let ((primary, direct), theirs) = (start(&options), free_port());
    let (_replica, forwarded) = start_replica(&primary);
    let options = ["-u", "nobody", "-l", "127.0.0.1", "-t", "1", "-p", &theirs.to_string()];
    let _memcached =
        Memcached(Command::new("memcached").args(options).stderr(Stdio::null()).spawn().expect("it runs"));
    eventually("memcached listens", || is_listening(theirs));
    let seeds = if std::env::var_os("SQUALL_LONG").is_some() { 20 * SEEDS } else { SEEDS };
    let mut differences = Vec::new();
    for seed in 0..seeds {
        let (is_binary, mut state, mut history) = (seed % 3 == 2, seed, Vec::new());
        let ours = if seed % 2 == 0 { direct } else { forwarded };
        let mut sides = [ours, theirs].map(|port| Side { stream: connect(port), numbers: Vec::new() });
        for port in [ours, theirs] {
            super::ask(&mut connect(port), "flush_all|");
        }
        let unix_seconds = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs() as i64;
        for batch in 0..BATCHES {
            let [(next, requests, ours), (_, _, theirs)] = sides.each_mut().map(|side| {
                let mut generator =
                    Generator { state, numbers: &side.numbers, has_short_numbers, unix_seconds };
                let draw = |_| if is_binary { generator.binary() } else { generator.text() };
                let requests: Vec<u8> = (0..=batch % 3).flat_map(draw).collect();
                let next = generator.state;
                let replies =
                    if is_binary { side.binary_replies(&requests) } else { side.text_replies(&requests) };
                (next, requests, replies)
            });
            history.push(format!("{}\n    {theirs}", requests.escape_ascii()));
            if ours != theirs {
                let latest = history[history.len().saturating_sub(3)..].join("\n");
                differences.push(format!("seed {seed}:\n{latest}\nbut Squall replies\n    {ours}"));
                break;
            }
            state = next;
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
}
