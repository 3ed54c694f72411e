//! Merging between sites, with the generated commands of all families. Engines without sockets get each other's units in
//! random causal orders, and drop versions as early as they may. Servers with the same units have the same data.

use std::collections::BTreeMap;

use squall_clock::{Mono, Now, UnixMs};
use squall_commands::config::SitePeer;
use squall_commands::{Client, Config, Engine, Role, Session};
use squall_oracle::family::{FAMILIES, Family};
use squall_oracle::random::Random;
use squall_oracle::sequence::{CLIENTS, Sequence};
use squall_oracle::server::{Server, ServerInfo, ServerLocation};
use squall_oracle::{rights, show};
use squall_resp::{Limits, Output, OwnedArgs, Parsed, RequestParser};
use squall_site::{Batch, Fit, Ledger, Protocol, Record, SlotRange, VersionVector, Writer};
use squall_testkit::{Request, parse_command};

use crate::in_process::UnreachableNode;

const START: Now = Now { mono: Mono(1), unix_us: 1_800_000_000_000_000 };

/// What the generator leaves out, since two servers would answer differently.
const BY_CHANCE: &[&str] = &[
    "SPOP {}",
    "SPOP {} 2",
    "XADD {} * f v",
    "XADD {} MAXLEN 3 * f v",
    "PEXPIRE {} 4",
    "HPEXPIRE {} 3 FIELDS 2 a b",
    "INCR {}",
    "DEL {}",
    "SETBIT {} 200 1",
    "SETBIT {} 3 1",
];

/// Writes that often meet at one place. `#` stands for a small number.
const CROWDED: &[&[&str]] = &[
    &[
        r#"JSON.SET k $ {"n":#,"a":[#,{"x":#}],"o":{"k#":1}} NX"#,
        r#"JSON.SET k $.o.k# {"x":[#]}"#,
        "JSON.SET k $.a[#] [#]",
        "JSON.SET k $.k# 0.#",
        "JSON.DEL k $..k#",
        "JSON.DEL k $.a[#]",
        "JSON.NUMINCRBY k $..* #",
        "JSON.NUMINCRBY k $.n 0.#",
        r#"JSON.ARRAPPEND k $..a # {"x":#}"#,
        "JSON.ARRINSERT k $..x 0 #",
        "JSON.ARRINSERT k $.a # #",
        "JSON.ARRTRIM k $.a 1 -2",
        r#"JSON.MERGE k $.o {"k#":null,"k#":{"a":[]}}"#,
    ],
    &[
        "TS.ADD k ## 0.# ON_DUPLICATE LAST CHUNK_SIZE 48",
        "TS.ADD k ### # RETENTION 150",
        "TS.DEL k ## ##",
        "TS.ALTER k LABELS a #",
    ],
    &[
        "BF.INSERT k CAPACITY 1# ITEMS ### ### ### ###",
        "BF.ADD k ###",
        "CMS.INITBYDIM k 1# 2",
        "CMS.INCRBY k # #",
    ],
    &[
        r#"JSON.SET k $ {"a#":1} NX"#,
        "JSON.SET k $.a# #",
        "JSON.DEL k $.a#",
        "JSON.DEL k $.*",
        r#"JSON.MERGE k $ {"a#":null}"#,
    ],
    &["VADD k VALUES 2 # 1 e#", "VADD k VALUES 3 # 1 2 e#", "VREM k e#", "VREM k e#", "VSETATTR k e# #"],
    &["ARSET k # #", "ARDEL k #", "ARDELRANGE k # #", "ARSEEK k #"],
    &["PFADD k ##", "PFADD k ###", "PFADD k ###", "SETBIT k 64 1", "DEL k"],
    &["ZINCRBY k 0.# m", "ZINCRBY k 0.5 m", "ZINCRBY k 0.5 m", "ZINCRBY k # m", "ZADD k # m", "ZREM k m"],
    &[
        "SETRANGE k 4# a#",
        "APPEND k b#",
        "SETBIT k 33# 0",
        "SETBIT k 33# 1",
        "SETBIT k 3#1 1",
        "SETBIT k 4#1 1",
    ],
    &[
        "APPEND k #",
        "SETRANGE k # #",
        "SETBIT k 7 1",
        "SETBIT k 7 0",
        "BITFIELD k INCRBY u8 # # SET i3 1# #",
        "INCR k",
        "SET k #",
    ],
    &[
        "ZADD k GT ## m",
        "ZADD k GT #.5 m",
        "ZADD k LT ## m",
        "ZADD k # m",
        "ZINCRBY k # m",
        "ZINCRBY k 0.# m",
        "ZREM k m",
    ],
    &[
        "ZADD k # m#",
        "ZMOVE k c MIN",
        "ZMOVE c k MAX COUNT 2",
        "ZMOVEMEMBER k c MEMBERS 1 m#",
        "ZINCRBY c 1 m#",
    ],
    &["INCRBYFLOAT k 0.#", "INCRBYFLOAT k -0.5", "INCRBY k #", "INCR k", "SET k #", "SET k 0.5"],
    &[
        "HINCRBYFLOAT k f 0.5",
        "HINCRBY k f #",
        "HPEXPIRE k 1# FIELDS 1 f",
        "HPERSIST k FIELDS 1 f",
        "HSET k f #",
    ],
];
const RARE: &[&str] =
    &["DEL k", "HSET k f 1", "PEXPIRE k 9#", "FLUSHALL", "COPY k c REPLACE", "COPY c k REPLACE"];

/// Further writes for keys that keep expiring.
const COLLECTING: &[&[&str]] = &[
    &["RPUSH k @", "LPUSH k @", "LPOP k", "LTRIM k # -1", "LSET k 0 @", "RENAME k c"],
    &["SADD k #", "SPOP k 2", "HINCRBY k f# 1", "HDEL k f#", "INCR k", "SET k #", "DEL k"],
    &[
        "XADD k * f @",
        "XTRIM k MAXLEN #",
        "XGROUP CREATE k g# 0 MKSTREAM",
        "XREADGROUP GROUP g# c STREAMS k >",
    ],
    &["SETBIT k # 1", "SETBIT k 1# 1", "SETBIT k # 0", "SETBIT k 40# 1", "INCR k", "APPEND k #"],
];
const EXPIRING: &[&str] = &[
    "PEXPIRE k 1",
    "PEXPIRE k 1",
    "PEXPIRE k 2",
    "PEXPIRE k 2 NX",
    "PEXPIRE k 5",
    "PEXPIRE k 1#",
    "PERSIST k",
];

/// Writes whose result is the same in any order, and a read that shows it. `@` stands for a number of its own.
const COMMUTING: &[(&[&str], &str)] = &[
    (
        &[
            r#"JSON.SET k $ {"n":0,"a":[]} NX; JSON.NUMINCRBY k $.n #.5; JSON.ARRAPPEND k $.a @; JSON.SET k $.m@ #"#,
        ],
        "JSON.RESP k",
    ),
    (&[r#"JSON.MERGE k $ {"o":{"m@":#}}"#], "JSON.RESP k"),
    (&["TS.ADD k @ #"], "TS.RANGE k - +"),
    (
        &["BF.INSERT k CAPACITY 1# ERROR 0.00001 ITEMS @"],
        "BF.MEXISTS k 1 2 3 4 100 101 102 130 200 201 202 230",
    ),
    (&["CMS.INITBYDIM k 100 4; CMS.INCRBY k # #"], "CMS.QUERY k 0 1 2 3"),
    (&["VADD k VALUES 2 # 1 e@"], "VRANGE k - + -1"),
    (&["SETBIT k 9999 1; SETBIT k 1@ 1; SETBIT k 2@ 1; SETBIT k 1@ 0"], "BITCOUNT k"),
    (&["ARSET k @ #"], "ARSCAN k 0 999"),
    (&["APPEND k #"], "STRLEN k"),
    (&["BITFIELD k INCRBY u8 3 #", "BITFIELD k INCRBY i64 13 -#"], "BITFIELD_RO k GET u8 3 GET i64 13"),
    (&["ZADD k GT #@ m"], "ZSCORE k m"),
    (&["ZADD k LT #@ m"], "ZSCORE k m"),
    (&["INCRBYFLOAT k #.25", "INCRBYFLOAT k -0.5"], "GET k"),
    (&["ZINCRBY k 1.5 m", "ZINCRBY k # m"], "ZSCORE k m"),
    (&["HINCRBY k f #; HEXPIRE k 100 FIELDS 1 f", "HINCRBYFLOAT k g 0.25"], "HMGET k f g"),
];

struct Site {
    primary: Engine,
    client: Client,
    replica: Engine,
    link: Session,
    /// The last one comes first.
    requests: Vec<Request>,
}

struct Sites {
    sites: Vec<Site>,
    /// Each with what its author had seen.
    units: Vec<(Batch, VersionVector)>,
    data_by_writes: BTreeMap<u64, Data>,
    story: String,
    /// Commands of [`BY_CHANCE`] are mixed in, and sites are upgraded one by one.
    is_rough: bool,
}

/// The digest and the expiry time of each key.
type Data = BTreeMap<(usize, String), ([u8; 20], Option<UnixMs>, Option<UnixMs>)>;

fn data_of(engine: &Engine) -> Data {
    let keyspace = &engine.data.keyspace;
    let entries =
        (0..keyspace.databases()).flat_map(|db| keyspace.db(db).iter().map(move |entry| (db, entry)));
    entries
        .map(|(db, it)| {
            ((db, it.key().escape_ascii().to_string()), (it.digest(), it.expire_at(), it.next_field_expiry()))
        })
        .collect()
}

fn ledger(engine: &Engine) -> &Ledger {
    engine.site.as_ref().and_then(|site| site.ranges[0].ledger()).expect("it is founded")
}

impl Site {
    fn new(at: usize, settings: &[(&[u8], &[u8])], requests: Vec<Request>) -> Site {
        let site_peers =
            (0..at).map(|other| SitePeer { site: other.to_string(), addresses: Vec::new() }).collect();
        let mut config =
            Config { site_id: at.to_string(), site_peers, appendonly: true, ..Config::default() };
        config.set_all(settings, false).expect("the generator's settings");
        let [mut primary, mut replica] =
            [1, 2].map(|role| Engine::new(config.clone(), [at as u8 * 2 + role; 32], START));
        (primary.data.propagation.feeds_aof, replica.data.role) = (true, Role::Replica);
        primary.write_site_record(SlotRange::all(), &Record::Found(1)).expect("an empty dataset");
        primary.own_site().set_writer(SlotRange::all(), Some(Writer::new(1, at as u64)));
        let client = Client::new(primary.open_session("127.0.0.1:1".into(), "127.0.0.1:2".into()));
        let link = Session::primary_link(replica.clients.next_id(), String::new(), START);
        Site { primary, client, replica, link, requests }
    }

    fn of_sequence(at: usize, sequence: Sequence) -> Site {
        let settings: Vec<_> =
            sequence.settings.iter().map(|(name, value)| (name.as_bytes(), value.as_bytes())).collect();
        let steps = sequence.steps.iter().rev().filter(|step| step.client < CLIENTS);
        Site::new(at, &settings, steps.map(|step| step.words.clone()).collect())
    }

    fn of_patterns(
        at: usize,
        random: &mut Random,
        mut pick: impl FnMut(&mut Random) -> &'static str,
    ) -> Site {
        let mut requests = Vec::new();
        for number in 100 * at..100 * at + 40 {
            let pattern = pick(random).replace('@', &number.to_string());
            let digit = |it| if it == '#' { char::from(b'0' + random.below(4) as u8) } else { it };
            requests.extend(pattern.chars().map(digit).collect::<String>().split("; ").map(parse_command));
        }
        requests.reverse();
        Site::new(at, &[], requests)
    }

    fn upgrade(&mut self) {
        self.primary
            .write_site_record(SlotRange::all(), &Record::Upgrade(Protocol::NEWEST))
            .expect("it has a dataset");
    }

    fn ask(&mut self, words: &Request) -> String {
        let args = OwnedArgs::from_slices(&words.iter().map(Vec::as_slice).collect::<Vec<_>>());
        let Client { session, output, .. } = &mut self.client;
        session.deny_blocking = true;
        _ = self.primary.dispatch(session, output, args.as_args(), &mut UnreachableNode);
        while self.primary.scripts.is_suspended() {
            self.primary.resume_script(&mut self.client, &mut UnreachableNode);
        }
        let reply = String::from_utf8_lossy(self.client.output.contiguous()).into_owned();
        self.client.output.clear();
        reply
    }
}

impl Sites {
    fn of(mut sites: Vec<Site>, story: String, is_rough: bool, random: &mut Random) -> Sites {
        sites.iter_mut().filter(|_| !is_rough || random.one_in(2)).for_each(Site::upgrade);
        Sites { sites, units: Vec::new(), data_by_writes: BTreeMap::new(), story, is_rough }
    }

    fn turn(&mut self, at: usize, act: impl FnOnce(&mut Site)) {
        let knew = ledger(&self.sites[at].primary).seen.clone();
        act(&mut self.sites[at]);
        self.end_turn(at, &knew);
    }

    /// The first site begins the key, and all get it. It expires at the others, while the first one prolongs it.
    fn expire_apart(&mut self) {
        self.turn(0, |site| {
            let first = site.requests.split_off(site.requests.len() - 4);
            first.iter().rev().chain([&parse_command("PEXPIRE k 1")]).for_each(|words| drop(site.ask(words)));
        });
        let run = Record::Run(self.units.iter().map(|(unit, _)| unit.clone()).collect());
        for at in 1..self.sites.len() {
            self.turn(at, |site| {
                site.primary.write_site_record(SlotRange::all(), &run).expect("it fits");
                site.primary.data.now.unix_us += 1_000 * at as u64;
            });
        }
        self.turn(0, |site| assert_eq!(site.ask(&parse_command("PERSIST k")), ":1\r\n"));
    }

    /// Ends a turn of a site: its replica gets the stream, and both are compared with all that had the same units.
    fn end_turn(&mut self, at: usize, knew: &VersionVector) {
        let Site { primary, replica, link, .. } = &mut self.sites[at];
        primary.seal_batch();
        let stream = primary.data.propagation.take().unwrap_or_default();
        let (mut rest, mut parser) = (&stream[..], RequestParser::new());
        while let Ok(Parsed::Command { consumed }) = parser.parse(rest, &Limits::OF_SERVERS) {
            assert!(
                replica.replay(link, &mut Output::new(), parser.args(rest), &mut UnreachableNode),
                "{}",
                self.story
            );
            rest = &rest[consumed..];
        }
        let new = ledger(primary).batches_beyond(knew).expect("they are in the log");
        self.units.extend(
            new.filter(|unit| unit.version.writer == Writer::new(1, at as u64))
                .map(|unit| (unit, knew.clone())),
        );
        assert_eq!(ledger(primary).seen, ledger(replica).seen);
        for engine in [primary, replica] {
            let data = data_of(engine);
            let expected =
                self.data_by_writes.entry(ledger(engine).writes_id()).or_insert_with(|| data.clone());
            let different = data.keys().chain(expected.keys()).find(|key| data.get(key) != expected.get(key));
            assert_eq!(different, None, "{}\nat the {:?} of {at}", self.story, engine.data.role);
        }
    }

    fn step(&mut self, at: usize, random: &mut Random, arrivals: usize) {
        let knew = ledger(&self.sites[at].primary).seen.clone();
        let mut stable = knew.clone();
        self.sites.iter().for_each(|other| stable.intersect(&ledger(&other.primary).seen));
        self.units
            .iter()
            .filter(|(unit, _)| !knew.has(unit.version))
            .for_each(|(_, knew)| stable.intersect(knew));
        let site = &mut self.sites[at];
        site.primary.data.now.unix_us += random.below(700) as u64;
        match random.below(6 + arrivals) {
            0 => {
                site.primary
                    .write_site_record(SlotRange::all(), &Record::Stable { dropped: stable.clone(), stable })
                    .expect("it has them");
                site.primary.expire_shared(UnixMs(site.primary.data.now.unix_ms().0 - 5), 100);
            }
            1 if random.one_in(8) => site.primary.adopt(&site.primary.attachments()).expect("its own"),
            2 if random.one_in(4) && !ledger(&site.primary).is_upgraded() => site.upgrade(),
            1..6 => {
                let key = site.requests.last().and_then(|words| words.get(1)).cloned();
                let words = match key.filter(|_| self.is_rough && random.one_in(5)) {
                    Some(key) => parse_command(random.pick(BY_CHANCE))
                        .into_iter()
                        .map(|word| if word == b"{}" { key.clone() } else { word })
                        .collect(),
                    None => site.requests.pop().unwrap_or_default(),
                };
                if !words.is_empty() {
                    self.story += &format!(
                        "\n{at} at {} ms: {:.200}",
                        (site.primary.data.now.unix_us - START.unix_us) / 1_000,
                        show::format_request(&words)
                    );
                    site.ask(&words);
                }
            }
            _ => {
                let next: Vec<&Batch> = self
                    .units
                    .iter()
                    .map(|it| &it.0)
                    .filter(|unit| ledger(&site.primary).fit(unit) == Fit::Next)
                    .collect();
                if next.is_empty() {
                    return;
                }
                let unit = random.pick(&next).clone();
                self.story +=
                    &format!("\n{at} gets unit {} of {}", unit.version.number, unit.version.writer.0 as u8);
                site.primary.write_site_record(SlotRange::all(), &Record::Batch(unit)).expect("it fits");
                site.primary.resolve_contests(SlotRange::all(), &VersionVector::default()).expect("they fit");
            }
        }
        self.end_turn(at, &knew);
    }
}

/// Lets the sites run their requests, until all have all units.
fn play(sites: Vec<Site>, story: String, is_rough: bool, random: &mut Random) -> Sites {
    play_on(Sites::of(sites, story, is_rough, random), random)
}

fn play_on(mut all: Sites, random: &mut Random) -> Sites {
    let arrivals = [1, 6, 30][random.below(3)];
    let has_all = |site: &Site, units: usize| {
        ledger(&site.primary).seen.count_beyond(&VersionVector::default()) == units as u64
    };
    while !all.sites.iter().all(|site| site.requests.is_empty() && has_all(site, all.units.len())) {
        let at = random.below(all.sites.len());
        all.step(at, random, if all.sites[at].requests.is_empty() { 100 } else { arrivals });
    }
    all
}

/// Returns the number of units.
fn play_family(family: &Family, seed: u64, info: &ServerInfo) -> usize {
    let mut random = Random::from_seed(seed);
    let sites = (0..2 + random.below(3))
        .map(|at| Site::of_sequence(at, Sequence::draw(family, 4 * seed + at as u64, info)))
        .collect();
    play(sites, format!("{}, seed {seed}", family.name), true, &mut random).units.len()
}

fn play_all(seeds: std::ops::Range<u64>) {
    let server = Server::start(&ServerLocation::InProcess, &[]).expect("a server");
    let info = ServerInfo::query(&server).expect("its commands");
    let (mut units, mut failed) = (0, Vec::new());
    for family in FAMILIES.iter().filter(|family| ![rights::FAMILY, "connection"].contains(&family.name)) {
        for seed in seeds.clone() {
            let Ok(count) = std::panic::catch_unwind(|| play_family(family, seed, &info)) else {
                failed.push((family.name, seed));
                break;
            };
            units += count;
        }
    }
    println!("{units} units were merged");
    assert_eq!(failed, []);
    assert!(units > 1_000, "only {units} units were written");
}

fn seeds(usual: u64) -> std::ops::Range<u64> {
    0..usual * if std::env::var_os("SQUALL_LONG").is_some() { 30 } else { 1 }
}

#[test]
#[ignore = "slow"]
fn sites_with_the_same_writes_have_the_same_data() {
    play_all(seeds(2));
}

#[test]
#[ignore = "slow"]
fn writes_that_meet_at_one_place_converge() {
    let mut units = 0;
    for (seed, patterns) in seeds(8).flat_map(|seed| CROWDED.iter().map(move |patterns| (seed, patterns))) {
        let random = &mut Random::from_seed(seed);
        let pick = |random: &mut Random| {
            let is_rare = seed % 2 == 0 && random.one_in(12);
            random.pick(if is_rare { RARE } else { patterns })
        };
        let sites = (0..2 + random.below(2)).map(|at| Site::of_patterns(at, random, pick)).collect();
        units += play(sites, format!("seed {seed}"), seed % 4 == 0, random).units.len();
    }
    assert!(units > 1_000, "only {units} units were written");
}

#[test]
#[ignore = "slow"]
fn keys_that_keep_expiring_converge() {
    converge_while_expiring(&[CROWDED, COLLECTING].concat(), seeds(3), 8);
}

#[test]
#[ignore = "slow"]
fn namesakes_that_keep_expiring_converge() {
    const NAMESAKES: &[&[&str]] = &[
        &["SET k @ PX 1", "SET k @ PX 2", "SET k @ PX 9", "SET k @", "INCR k", "DEL k"],
        &["SET k @ PX 1", "SET k @ PX 1", "SET k @ PX 3"],
        &["SET k 0 NX PX 1#", "SET k 0 NX PX 2", "SETNX k 5", "INCR k", "INCR k; PEXPIRE k 1 NX"],
        &["SADD k @; PEXPIRE k 1", "SADD k @; PEXPIRE k 6", "SADD k @", "SPOP k 2", "DEL k", "RPUSH k @"],
        &[
            "HSETNX k f #",
            "HINCRBY k f 1",
            "HSET k g @",
            "HSETEX k PX 2 FIELDS 1 f #",
            "HSETEX k PX 5 FIELDS 1 f x@",
        ],
        &[
            "HINCRBY k f 1; HPEXPIRE k 1 NX FIELDS 1 f",
            "HINCRBY k f 1; HPEXPIRE k 5 FIELDS 1 f",
            "HSETEX k FNX PX 1 FIELDS 1 f 7",
        ],
        &[
            r#"JSON.SET k $ {"a":[]} NX; PEXPIRE k 2 NX"#,
            "JSON.ARRAPPEND k $.a @",
            "JSON.SET k $.m# @",
            "DEL k",
        ],
    ];
    [0, 6].into_iter().for_each(|share| converge_while_expiring(NAMESAKES, seeds(3), share));
}

#[test]
#[ignore = "slow"]
fn keys_that_are_prolonged_and_created_again_converge() {
    const SUCCESSORS: &[&[&str]] = &[
        &["DEL k; SET k @ PX 2", "SET k @ PX 1", "SET k @ KEEPTTL", "DEL k; INCR k", "INCR k", "DEL k"],
        &["DEL k; SADD k @", "SPOP k 9; SADD k @", "SADD k @", "SADD c @; RENAME c k", "SPOP k"],
        &["DEL k; ZADD k 1 @", "ZADD k 1 @", "ZADD c 1 @; ZMOVE c k MIN", "ZMOVE k d MIN", "SET k @ PX 2"],
        &["HSETEX k PX 2 FIELDS 1 f x@", "HPEXPIRE k 1# FIELDS 1 f", "HSETNX k f y@", "HDEL k f", "DEL k"],
    ];
    converge_while_expiring(SUCCESSORS, seeds(8), 12);
}

#[test]
#[ignore = "slow"]
fn fields_that_keep_expiring_converge() {
    const FIELDS: &[&str] = &[
        "HINCRBY k f #",
        "HINCRBY k f #; HPEXPIRE k 2 FIELDS 1 f",
        "HINCRBYFLOAT k g 0.5; HPEXPIRE k 1 NX FIELDS 1 g",
        "HPEXPIRE k 1 FIELDS 2 f g",
        "HPEXPIRE k 6 FIELDS 2 f g",
        "HPERSIST k FIELDS 1 f",
    ];
    let mixed = [
        FIELDS,
        FIELDS,
        &["HSETEX k PX 2 FIELDS 1 f #", "HDEL k f", "HSET k h x", "SET k #; DEL k", "SADD k #"],
    ];
    [0, 4].into_iter().for_each(|share| converge_while_expiring(&[FIELDS, &mixed.concat()], seeds(4), share));
}

/// `share` in 24 writes give the key a time.
fn converge_while_expiring(cases: &[&[&'static str]], seeds: std::ops::Range<u64>, share: usize) {
    let mut failed = Vec::new();
    for (seed, patterns) in seeds.flat_map(|seed| cases.iter().map(move |it| (seed, it))) {
        let played = std::panic::catch_unwind(|| {
            let random = &mut Random::from_seed(seed);
            let pick = |random: &mut Random| match random.below(24) {
                0 if seed % 2 == 0 => random.pick(RARE),
                drawn if drawn < share => random.pick(EXPIRING),
                _ => random.pick(patterns),
            };
            let sites = (0..2 + random.below(3)).map(|at| Site::of_patterns(at, random, pick)).collect();
            play(sites, format!("seed {seed}"), seed % 8 == 0, random);
        });
        failed.extend(played.is_err().then_some((seed, patterns[0])));
    }
    assert_eq!(failed, []);
}

#[test]
#[ignore = "slow"]
fn no_write_that_commutes_is_lost() {
    compare_with_one_server(COMMUTING, seeds(3), |_| {});
}

#[test]
#[ignore = "slow"]
fn no_write_that_commutes_is_lost_to_a_cancelled_expiry() {
    compare_with_one_server(COMMUTING, seeds(2), Sites::expire_apart);
}

#[test]
fn a_final_expiry_of_an_older_protocol_is_counted_where_the_key_was_prolonged() {
    let random = &mut Random::from_seed(1);
    let sites = (0..2).map(|at| Site::of_patterns(at, random, |_| "INCR k")).collect();
    let (units, data_by_writes, story) = Default::default();
    let mut all = Sites { sites, units, data_by_writes, story, is_rough: false };
    all.expire_apart();
    all.sites[1].primary.data.now.unix_us += 5_000;
    all.turn(1, |site| assert_eq!(site.ask(&parse_command("INCR k")), ":1\r\n"));
    let (renewal, primary) = (all.units.pop().expect("it has written").0, &mut all.sites[0].primary);
    primary.write_site_record(SlotRange::all(), &Record::Batch(renewal)).expect("it fits");
    let losses = &primary.site.as_ref().expect("a site").losses;
    assert_eq!(losses.keys, 1);
    assert!(String::from_utf8_lossy(&losses.commands).contains(":0:expired:k"));
}

#[test]
fn a_key_outlasts_the_expiry_of_a_namesake_that_has_merged_before_the_upgrade() {
    let sites = (0..2).map(|at| Site::new(at, &[], Vec::new())).collect();
    let (units, data_by_writes, story) = Default::default();
    let mut all = Sites { sites, units, data_by_writes, story, is_rough: false };
    let apply = |site: &mut Site, record: &Record| {
        site.primary.write_site_record(SlotRange::all(), record).expect("it fits");
        site.primary.resolve_contests(SlotRange::all(), &VersionVector::default()).expect("they fit");
    };
    let last_unit = |all: &Sites| Record::Batch(all.units.last().expect("a site has written").0.clone());
    for at in 0..2 {
        all.turn(at, |site| apply(site, &Record::Upgrade(Protocol::Fifth)));
    }
    all.turn(0, |site| {
        ["INCRBY n 100", "PEXPIRE n 1"].into_iter().for_each(|it| drop(site.ask(&parse_command(it))))
    });
    let old = last_unit(&all);
    all.sites.iter_mut().for_each(|site| site.primary.data.now.unix_us += 5_000);
    all.turn(1, |site| assert_eq!(site.ask(&parse_command("INCR n")), ":1\r\n"));
    let new = last_unit(&all);
    all.turn(1, |site| apply(site, &old));
    all.turn(1, Site::upgrade);
    // By the old rules, the first site expires its key before it merges the namesake.
    all.turn(0, |site| apply(site, &new));
    let expiry = last_unit(&all);
    all.turn(1, |site| apply(site, &expiry));
    assert_eq!(all.sites[1].ask(&parse_command("GET n")), "$1\r\n1\r\n");
}

/// The meaning of writes that commute is what one server makes of them all. Replies are compared as sets of lines.
fn compare_with_one_server(
    cases: &[(&[&'static str], &str)],
    seeds: std::ops::Range<u64>,
    begin: fn(&mut Sites),
) {
    for (seed, (patterns, read)) in seeds.flat_map(|seed| cases.iter().map(move |it| (seed, it))) {
        let random = &mut Random::from_seed(seed);
        let sites: Vec<Site> =
            (0..3).map(|at| Site::of_patterns(at, random, |it| it.pick(patterns))).collect();
        let mut alone = Site::new(0, &[], Vec::new());
        alone.upgrade();
        sites.iter().flat_map(|site| site.requests.iter().rev()).for_each(|words| drop(alone.ask(words)));
        let lines = |site: &mut Site| {
            let mut lines: Vec<String> = site.ask(&parse_command(read)).lines().map(str::to_owned).collect();
            lines.sort();
            lines
        };
        let mut all = Sites::of(sites, format!("seed {seed}"), false, random);
        begin(&mut all);
        let Sites { mut sites, story, .. } = play_on(all, random);
        assert!(!lines(&mut alone)[0].starts_with('-'), "{read}");
        assert_eq!(lines(&mut sites[0]), lines(&mut alone), "{story}");
    }
}

#[test]
fn a_small_change_of_a_large_value_sends_little() {
    let members: Vec<String> = (0..20_000).map(|number| format!(r#""m{number}":[{number}]"#)).collect();
    let many = |each: fn(usize) -> String| (0..20_000).map(each).collect::<Vec<_>>().join(" ");
    let vectors: Vec<String> =
        (0..200).map(|number| format!("VADD k VALUES 2 {number} 1 e{number}")).collect();
    let cases = [
        (format!("JSON.SET k $ {{{}}}", members.join(",")), r#"JSON.SET k $.m777[0] {"a":[1,2,3],"b":"c"}"#),
        (
            format!("TS.CREATE k; TS.MADD {}", many(|number| format!("k {number} 0.{number}"))),
            "TS.ADD k 20000 1",
        ),
        (
            format!("BF.RESERVE k 0.01 1000000; BF.MADD k {}", many(|number| number.to_string())),
            "BF.ADD k item",
        ),
        (
            format!("CMS.INITBYDIM k 20000 5; CMS.INCRBY k {}", many(|number| format!("{number} 1"))),
            "CMS.INCRBY k item 1",
        ),
        (vectors.join("; "), "VADD k VALUES 2 1 2 new"),
        (format!("ARSET k 0 {}", many(|number| number.to_string())), "ARSET k 5 x"),
        ("SETBIT k 10000000 1".to_owned(), "SETBIT k 10000000 0"),
        ("SETBIT k 10000000 1".to_owned(), "SETRANGE k 1000 some"),
        ("SETBIT k 10000000 1".to_owned(), "APPEND k more"),
    ];
    for (first, change) in cases {
        let mut site = Site::new(0, &[], Vec::new());
        site.upgrade();
        first.split("; ").for_each(|command| drop(site.ask(&parse_command(command))));
        site.primary.seal_batch();
        let (before, words) = (ledger(&site.primary).seen.clone(), parse_command(change));
        site.ask(&words);
        site.primary.seal_batch();
        let sent: usize =
            ledger(&site.primary).batches_beyond(&before).expect("a log").map(|it| it.bytes.len()).sum();
        println!("{change}: {sent} bytes");
        assert!((1..=words[1..].concat().len() + 100).contains(&sent), "{change}: {sent} bytes");
    }
}
