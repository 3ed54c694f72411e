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
use squall_site::{Batch, Fit, Ledger, Record, SlotRange, VersionVector, Writer};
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

struct Site {
    primary: Engine,
    client: Client,
    replica: Engine,
    link: Session,
    requests: Vec<Request>,
}

struct Sites {
    sites: Vec<Site>,
    /// Each with what its author had seen.
    units: Vec<(Batch, VersionVector)>,
    data_by_writes: BTreeMap<u64, Data>,
    story: String,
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
    engine.data.site.as_ref().and_then(|site| site.ranges[0].ledger()).expect("it is founded")
}

impl Site {
    fn new(at: usize, sequence: Sequence) -> Site {
        let site_peers =
            (0..at).map(|other| SitePeer { site: other.to_string(), addresses: Vec::new() }).collect();
        let mut config =
            Config { site_id: at.to_string(), site_peers, appendonly: true, ..Config::default() };
        let settings: Vec<_> =
            sequence.settings.iter().map(|(name, value)| (name.as_bytes(), value.as_bytes())).collect();
        config.set_all(&settings, false).expect("the generator's settings");
        let [mut primary, mut replica] =
            [1, 2].map(|role| Engine::new(config.clone(), [at as u8 * 2 + role; 32], START));
        (primary.data.propagation.feeds_aof, replica.data.role) = (true, Role::Replica);
        primary.write_site_record(SlotRange::all(), &Record::Found(1)).expect("an empty dataset");
        primary.write_site_record(SlotRange::all(), &Record::Upgrade).expect("it is founded");
        primary.data.site.as_mut().expect("it has a site-id").ranges[0].writer =
            Some(Writer::new(1, at as u64));
        let client = Client::new(primary.open_session("127.0.0.1:1".into(), "127.0.0.1:2".into()));
        let link = Session::primary_link(replica.clients.next_id(), String::new(), START);
        let steps = sequence.steps.into_iter().rev().filter(|step| step.client < CLIENTS);
        Site { primary, client, replica, link, requests: steps.map(|step| step.words).collect() }
    }

    fn ask(&mut self, words: &Request) {
        let args = OwnedArgs::from_slices(&words.iter().map(Vec::as_slice).collect::<Vec<_>>());
        let Client { session, output, .. } = &mut self.client;
        session.deny_blocking = true;
        _ = self.primary.dispatch(session, output, args.as_args(), &mut UnreachableNode);
        while self.primary.scripts.is_suspended() {
            self.primary.resume_script(&mut self.client, &mut UnreachableNode);
        }
        self.client.output.clear();
    }
}

impl Sites {
    /// Ends a turn of a site: its replica gets the stream, and both are compared with all that had the same units.
    fn end_turn(&mut self, at: usize, knew: &VersionVector) {
        let Site { primary, replica, link, .. } = &mut self.sites[at];
        primary.data.seal_batch();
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
            1..6 => {
                let key = site.requests.last().and_then(|words| words.get(1)).cloned();
                let words = match key.filter(|_| random.one_in(5)) {
                    Some(key) => parse_command(random.pick(BY_CHANCE))
                        .into_iter()
                        .map(|word| if word == b"{}" { key.clone() } else { word })
                        .collect(),
                    None => site.requests.pop().unwrap_or_default(),
                };
                if !words.is_empty() {
                    self.story += &format!("\n{at}: {:.200}", show::format_request(&words));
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
            }
        }
        self.end_turn(at, &knew);
    }
}

/// Returns the number of units.
fn play(family: &Family, seed: u64, info: &ServerInfo) -> usize {
    let mut random = Random::from_seed(seed);
    let sites = (0..2 + random.below(3))
        .map(|at| Site::new(at, Sequence::draw(family, 4 * seed + at as u64, info)))
        .collect();
    let mut all = Sites {
        sites,
        units: Vec::new(),
        data_by_writes: BTreeMap::new(),
        story: format!("{}, seed {seed}", family.name),
    };
    let arrivals = [1, 6, 30][random.below(3)];
    let has_all = |site: &Site, units: usize| {
        ledger(&site.primary).seen.count_beyond(&VersionVector::default()) == units as u64
    };
    while !all.sites.iter().all(|site| site.requests.is_empty() && has_all(site, all.units.len())) {
        let at = random.below(all.sites.len());
        all.step(at, &mut random, if all.sites[at].requests.is_empty() { 100 } else { arrivals });
    }
    all.units.len()
}

fn play_all(seeds: std::ops::Range<u64>) {
    let server = Server::start(&ServerLocation::InProcess, &[]).expect("a server");
    let info = ServerInfo::query(&server).expect("its commands");
    let (mut units, mut failed) = (0, Vec::new());
    for family in FAMILIES.iter().filter(|family| ![rights::FAMILY, "connection"].contains(&family.name)) {
        for seed in seeds.clone() {
            let Ok(count) = std::panic::catch_unwind(|| play(family, seed, &info)) else {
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

#[test]
fn sites_with_the_same_writes_have_the_same_data() {
    play_all(0..if std::env::var_os("SQUALL_LONG").is_some() { 60 } else { 2 });
}
