//! Generates what the clients of the differential test send. It leaves out the limits of `docs/proxy-reference.md`.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

/// The hash tags of all keys and shard channels, with their slots.
pub const TAGS: [(&str, u16); 4] = [("a", 15495), ("b", 3300), ("c", 7365), ("d", 11298)];

const CHANNELS: [&str; 2] = ["news", "room"];
const PATTERNS: [&str; 3] = ["n*", "__keyspace@*", "*"];

/// What a client's earlier requests allow it to send.
#[derive(Default)]
pub struct Session {
    has_begun: bool,
    pub is_resp3: bool,
    /// It only subscribes, as a client of RESP2 has to.
    only_listens: bool,
    pub is_tracking: bool,
    uses_whole_database: bool,
    /// The tag of the key that it watches, and whether a slot has moved since.
    pub watched: Option<(&'static str, bool)>,
    /// The key of its last request, if that may block.
    pub awaited: Option<String>,
}

pub struct Generator {
    rng: ChaCha8Rng,
    /// Makes values and stream IDs unique.
    serial: u64,
}

/// Whether the cluster of a seed has `proxy-split-transactions`. The others keep each pipeline in order.
pub fn splits_writes(seed: u64) -> bool {
    seed.is_multiple_of(2)
}

impl Generator {
    pub fn new(seed: u64) -> Generator {
        Generator { rng: ChaCha8Rng::seed_from_u64(seed), serial: 0 }
    }

    pub fn below(&mut self, count: usize) -> usize {
        self.rng.next_u32() as usize % count
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    fn tag(&mut self) -> &'static str {
        self.pick(&TAGS).0
    }

    /// One pipeline. `awaited`: the keys that other clients block on. `moves`: a slot moves meanwhile.
    pub fn pipeline(&mut self, session: &mut Session, awaited: &[String], moves: bool) -> Vec<String> {
        let mut requests = Vec::new();
        if !std::mem::replace(&mut session.has_begun, true) {
            self.begin(session, &mut requests);
        }
        // Messages that are on their way when a subscription changes may come or not, so changes come first.
        if session.only_listens || session.is_resp3 && self.below(3) == 0 {
            requests.push(self.subscription());
        }
        if session.only_listens {
            requests.push("PING".to_owned());
            return requests;
        }
        match session.watched.take() {
            Some((tag, false)) if !moves => requests.extend(self.transaction(tag)),
            Some(_) => requests.push("UNWATCH".to_owned()),
            None if !moves && self.below(8) == 0 => requests.push("DBSIZE".to_owned()),
            None => {}
        }
        for _ in 0..self.below(8) {
            let tag = self.tag();
            match self.below(10) {
                0 => requests.extend(self.transaction(tag)),
                1 => requests.extend(self.transaction_in_several_slots()),
                2 | 3 => requests.push(self.on_several_slots()),
                4 | 5 => requests.push(self.message()),
                _ => requests.push(self.on_one_slot(tag)),
            }
        }
        requests.push(self.last_request(session, awaited));
        if session.uses_whole_database {
            // One server also invalidates a key when another database has one of that name written.
            let own_tags = |request: &String| {
                TAGS.iter().fold(request.clone(), |text, (tag, _)| {
                    text.replace(&format!("{{{tag}}}"), &format!("{{{tag}1}}"))
                })
            };
            requests = requests.iter().map(own_tags).collect();
        }
        requests
    }

    fn begin(&mut self, session: &mut Session, requests: &mut Vec<String>) {
        session.is_resp3 = self.below(3) > 0;
        session.only_listens = !session.is_resp3 && self.below(2) == 0;
        session.is_tracking = session.is_resp3 && self.below(3) == 0;
        requests.extend(session.is_resp3.then(|| "HELLO 3".to_owned()));
        session.uses_whole_database = self.below(5) == 0;
        requests.extend(session.uses_whole_database.then(|| "SELECT 1".to_owned()));
        let mode = self.pick(&["", "", "NOLOOP", "BCAST", "BCAST PREFIX {a} PREFIX {b} NOLOOP"]);
        requests.extend(session.is_tracking.then(|| format!("CLIENT TRACKING ON {mode}")));
    }

    /// One that other clients answer, or that answers them.
    fn last_request(&mut self, session: &mut Session, awaited: &[String]) -> String {
        let (tag, timeout) = (self.tag(), self.pick(&[0, 200, 1_300, 4_300]));
        let (queue, feed, seconds) =
            (format!("{{{tag}}}queue"), format!("{{{tag}}}feed"), f64::from(timeout) / 1e3);
        self.serial += 1;
        let (key, request) = match self.below(10) {
            0 => (queue.clone(), format!("BLPOP {queue} {seconds}")),
            1 => (queue.clone(), format!("BLMPOP {seconds} 1 {queue} LEFT")),
            2 => (feed.clone(), format!("XREAD BLOCK {timeout} STREAMS {feed} {}", self.serial)),
            3 | 4 => return format!("RPUSH {queue} {}", self.serial),
            5 => return format!("XADD {feed} MAXLEN 2 {} f v", self.serial),
            6 => {
                session.watched = Some((tag, false));
                return format!("WATCH {{{tag}}}text");
            }
            _ => return format!("SET {{{tag}}}brief 1 PX {}", 1 + self.below(200)),
        };
        // Clients that wait for one key may change places when its slot moves.
        if awaited.contains(&key) {
            return "PING".to_owned();
        }
        session.awaited = Some(key);
        request
    }

    fn subscription(&mut self) -> String {
        let (channel, pattern, tag) = (self.pick(&CHANNELS), self.pick(&PATTERNS), self.tag());
        match self.below(9) {
            0 | 1 => format!("SUBSCRIBE {channel} hall"),
            2 | 3 => format!("PSUBSCRIBE {pattern}"),
            4 => format!("SSUBSCRIBE {tag}"),
            5 => format!("SUBSCRIBE __keyspace@0__:{{{tag}}}text {channel}"),
            6 => format!("UNSUBSCRIBE {channel}"),
            7 => format!("PUNSUBSCRIBE {pattern}"),
            _ => format!("SUNSUBSCRIBE {tag}"),
        }
    }

    fn message(&mut self) -> String {
        self.serial += 1;
        let (channel, tag, serial) = (self.pick(&CHANNELS), self.tag(), self.serial);
        match self.below(8) {
            0..4 => format!("PUBLISH {channel} {serial}"),
            4 | 5 => format!("SPUBLISH {tag} {serial}"),
            6 => {
                self.pick(&["PUBSUB NUMSUB news room", "PUBSUB NUMPAT", "PUBSUB SHARDNUMSUB a b"]).to_owned()
            }
            _ => format!("EVAL \"redis.call('PUBLISH', 'hall', {serial})\" 1 {tag}"),
        }
    }

    fn transaction(&mut self, tag: &str) -> Vec<String> {
        let commands: Vec<_> = (0..self.below(4)).map(|_| self.on_one_slot(tag)).collect();
        let end = self.pick(&["EXEC", "EXEC", "EXEC", "DISCARD"]);
        [vec!["MULTI".to_owned()], commands, vec![end.to_owned()]].concat()
    }

    fn transaction_in_several_slots(&mut self) -> Vec<String> {
        let mut requests = vec!["MULTI".to_owned()];
        for _ in 0..=self.below(4) {
            let request = self.pick(&[
                "MSET <text 1 >text 2",
                "INCR <text",
                "LPUSH <text 1",
                "DEL <text >set",
                "PERSIST >text",
                "MGET <text >text",
                "RENAME <text <other",
                "ECHO #",
            ]);
            let tag = self.tag();
            requests.push(self.filled(request, tag));
        }
        requests.push("EXEC".to_owned());
        requests
    }

    fn on_one_slot(&mut self, tag: &str) -> String {
        let request = self.pick(&[
            "SET <text #",
            "SET <text # EX 100000",
            "GET <text",
            "GET <text",
            "INCR <text",
            "GETDEL <text",
            "RENAME <text <other",
            "HSET <hash ? #",
            "HGETALL <hash",
            "HGET <text ?",
            "SADD <set ?",
            "SREM <set ?",
            "ZADD <scores # ?",
            "ZRANGE <scores 0 -1 WITHSCORES",
            "XADD <log MAXLEN 5 # f ?",
            "BLPOP <text never",
            "EVAL \"return {redis.call('INCR', KEYS[1]), redis.call('GET', KEYS[2])}\" 2 <other <text",
            "ECHO #",
            "GET",
            "NO-SUCH-COMMAND",
        ]);
        self.filled(request, tag)
    }

    fn on_several_slots(&mut self) -> String {
        let request = self.pick(&[
            "MGET <text >text <other",
            "MSET <text # >other #",
            "MSETNX <text # >other #",
            "DEL <text >hash",
            "EXISTS <text >text >set",
            "SINTERCARD 2 <set >set",
            "ZUNION 2 <scores >scores WITHSCORES",
            "XREAD STREAMS <log >log 0 0",
            "XREAD MAXCOUNT ? STREAMS <log >log BLOCK 0 0 0",
            "XREAD COUNT 3 MAXSIZE ?? STREAMS <log >log 0 0",
            "CONFIG GET databases",
        ]);
        let tag = self.tag();
        self.filled(request, tag)
    }

    /// `<` stands for the tag, `>` for any tag, `#` for a new number and `?` for a digit.
    fn filled(&mut self, request: &str, tag: &str) -> String {
        let fill = |letter| match letter {
            '<' => format!("{{{tag}}}"),
            '>' => format!("{{{}}}", self.tag()),
            '?' => self.below(10).to_string(),
            '#' => {
                self.serial += 1;
                self.serial.to_string()
            }
            other => String::from(other),
        };
        request.chars().map(fill).collect()
    }
}
