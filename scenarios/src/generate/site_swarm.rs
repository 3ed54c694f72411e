//! Generates a random scenario with sites from each seed: two to four of them, each one server, a primary with a
//! replica or a group, or all of them clusters; their links, clocks and clients, and faults. Most seeds also tell a story of
//! the last site. Every seed has all workloads. A loss is excused only at a key that a site without the guard has
//! recorded as reconciled, or at a prolonged key that a site has evicted.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{ClientGroup, Order, Scenario, Setting};
use squall_scenario_format::sentinel_group::{DEFAULT_GROUP, SentinelGroup};
use squall_scenario_format::site_spec::SiteSpec;
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Fault, FaultKind, FaultStep, Size, Span, Workload, WorkloadKind};

use super::faults::scatter::{Tolerance, scatter};
use super::faults::steps::{
    crash, lost_disk, order_at, partition, power_loss, slow_disk, stalled_disk, step,
};
use super::swarm::{draw_each, expect_zero, family_of, pick, scenario_of_course, unspanned};
use super::{lasting, site_expiry, site_lost_primary};

const SITES: [(&str, char); 4] = [("fra", 'a'), ("nyc", 'b'), ("sgp", 'c'), ("rio", 'd')];
const LASTING_MS: u64 = 9_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Story {
    None,
    /// It loses its last writes, which only some of the others have.
    LostWrites,
    /// Its replica, which is behind, replaces its primary.
    Failover,
    /// Its primary restarts and goes on, while its replica is promoted beside it. Then they may change places again.
    TwoPrimaries,
    LostDisk,
    /// It is lost, and the others give it up one after the other.
    LostSite,
    Backup,
    /// It is away for longer than its log.
    FullLog,
    /// It has no clients, and writes once, at a moment at which a single rule decides.
    OneWrite,
    /// All sites have Sentinels, with one name for their primaries. Its primary crashes, and then maybe the next one.
    Sentinels,
    /// It is a cache that evicts, and so are some of the others.
    Caches,
    /// It is away while the first site, with a `maxmemory`, takes keys that expire.
    LongAbsence,
    /// Values of a quarter of a megabyte meet the faults.
    LargeValues,
    /// It loses its disk, and its clients read while it joins.
    EarlyReaders,
    /// It is away for longer than the logs of all sites. They are too short even for a full sync, until the operator
    /// raises their limit. Keys that only one site writes lose nothing.
    AllLogsFull,
    /// It is away while it, or the first site, or each of the two takes more keys than the limit has versions for.
    ManyKeys {
        at_first: bool,
        at_last: bool,
    },
    /// It is away while the edits of the first site fill the limit of all others.
    ManyEdits,
    /// No site is away. Thousands of keys or fields expire together, and each change takes time.
    MassExpiry,
    /// It is away while the first site, with a `maxmemory`, takes more small sessions than the limit has expiries for.
    ManySessions,
}

impl Story {
    /// Whether its last site keeps all that it has acknowledged, and has no orders.
    fn keeps_writes(self) -> bool {
        matches!(
            self,
            Story::None
                | Story::FullLog
                | Story::AllLogsFull
                | Story::ManyKeys { .. }
                | Story::ManyEdits
                | Story::MassExpiry
                | Story::ManySessions
                | Story::Caches
                | Story::LongAbsence
                | Story::LargeValues
        )
    }

    /// Whether a site may lack versions or batches that it needs.
    fn may_reconcile(self) -> bool {
        use Story::{AllLogsFull, Backup, ManyEdits, ManyKeys, Sentinels, TwoPrimaries};
        matches!(
            self,
            TwoPrimaries
                | Sentinels
                | Backup
                | AllLogsFull
                | ManyEdits
                | ManyKeys { at_first: true, .. }
                | Story::ManySessions
        )
    }
}

/// What a family of seeds has in common besides its story.
#[derive(Clone, Copy)]
struct Shape {
    story: Story,
    has_clusters: bool,
    has_proxy: bool,
    syncs_always: bool,
    /// With `site-refuse-writes-at-risk`, as by default.
    refuses: bool,
    /// No site loses a write of the counting and appending clients by itself. A site that the story lets fail has no
    /// such clients, and without `appendfsync always` no machine loses power.
    keeps_writes: bool,
}

impl Shape {
    fn draw(seed: u64, story: Story) -> Shape {
        let rng = &mut seeded_rng(family_of(seed), "site swarm setup", 0);
        let fits_clusters =
            matches!(story, Story::None | Story::FullLog | Story::AllLogsFull | Story::LargeValues);
        let (has_clusters, syncs_always) = (chance(rng, 0.5) && fits_clusters, chance(rng, 0.5));
        let is_spared = chance(rng, 0.6) && story != Story::Sentinels;
        Shape {
            story,
            has_clusters,
            has_proxy: chance(rng, if has_clusters { 0.5 } else { 0.2 }),
            syncs_always,
            // Only sites without the guard get as far as trimming their logs and reconciling.
            refuses: chance(rng, if story.may_reconcile() || story == Story::FullLog { 0.6 } else { 0.9 }),
            keeps_writes: is_spared || story.keeps_writes() && syncs_always && !has_clusters,
        }
    }
}

/// Generates the scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    let family = &mut seeded_rng(family_of(seed), "site swarm shape", 0);
    let shape @ Shape { story, .. } = Shape::draw(seed, draw_story(family, seed));
    let sites = sites(family, shape);
    let busy = &sites[..sites.len() - usize::from(story == Story::OneWrite)];
    let (clients, lasting) = (client_groups(family, busy, shape), Span::from_millis(LASTING_MS));
    let mut scenario = Scenario {
        sites,
        ..scenario_of_course(seed, clients, Vec::new(), Vec::new(), lasting, Span::from_secs(90))
    };
    let text = |text: &str| Setting::Text(text.to_owned());
    let choices = [
        ("auto-aof-rewrite-min-size", vec![text("2kb"), text("20kb")]),
        ("repl-backlog-size", vec![text("16kb")]),
        ("io-threads", vec![Setting::Number(3)]),
    ];
    draw_each(family, &choices, 0.3, &mut scenario.server);
    draw_each(family, &[("site-backlog-size", vec![text("0"), text("4kb")])], 0.4, &mut scenario.server);
    let syncs_always = shape.syncs_always || scenario.has_any_group();
    scenario.server.insert("appendfsync".to_owned(), text(if syncs_always { "always" } else { "everysec" }));
    scenario.server.extend((!shape.refuses).then(|| ("site-refuse-writes-at-risk".to_owned(), text("no"))));
    scenario
        .server
        .extend(shape.has_clusters.then(|| ("cluster-node-timeout".to_owned(), Setting::Number(2_000))));
    scenario.server.insert("repl-diskless-sync-delay".to_owned(), Setting::Number(0));
    scenario.form_sites();
    scenario.nodes[0].get_mut().keys = if shape.has_clusters { 0 } else { *pick(family, &[0, 0, 300]) };
    equip(family, story, &mut scenario);
    for work in scenario.clients.iter_mut().map(|group| &mut group.get_mut().work) {
        (work.proxy, work.cluster) = (shape.has_proxy, shape.has_clusters.then_some(true));
    }
    let course = &mut seeded_rng(seed, "site swarm course", 0);
    if story == Story::OneWrite {
        write_once(course, &mut scenario);
    } else {
        scenario.faults = random_faults(course, seed, &scenario, shape).into_iter().map(unspanned).collect();
        tell(course, story, &mut scenario);
        move_slots(course, &mut scenario);
    }
    scenario.faults.sort_by_key(|step| step.get_ref().at);
    let mut zeros = vec!["diverging-nodes"];
    zeros.extend(shape.keeps_writes.then_some("lost-writes"));
    // The guard cannot prevent what an operator does by running two primaries.
    let is_guarded = shape.refuses && story != Story::TwoPrimaries;
    zeros.extend((is_guarded || !story.may_reconcile()).then_some("reconciled-keys"));
    let may_copy = story.may_reconcile() || matches!(story, Story::FullLog | Story::ManyKeys { .. });
    zeros.extend((!may_copy).then_some("site-copies"));
    scenario.expectations = zeros.into_iter().map(expect_zero).map(unspanned).collect();
    if matches!(story, Story::None | Story::FullLog) && !shape.has_clusters {
        scenario = lasting::vary(seed, scenario);
    }
    if story == Story::MassExpiry {
        site_expiry::expire_many_together(course, &mut scenario);
    } else if story == Story::ManySessions {
        site_expiry::fill_with_sessions(&mut scenario);
    }
    if story != Story::OneWrite {
        site_expiry::reuse_names(seed, &mut scenario, shape.has_proxy);
        site_expiry::replace_prolonged_keys(seed, &mut scenario, shape.has_proxy);
        // This workload has no use for a lease.
        let lease = Span::from_secs(1);
        site_expiry::add_client_at_each_site(
            &mut scenario,
            WorkloadKind::MergedValues,
            8.0,
            lease,
            shape.has_proxy,
        );
    }
    site_lost_primary::add(seed, &mut scenario, story == Story::Failover);
    scenario
}

fn draw_story(family: &mut ChaCha8Rng, seed: u64) -> Story {
    use Story::{
        AllLogsFull, Backup, Caches, EarlyReaders, Failover, FullLog, LargeValues, LongAbsence, LostDisk,
        LostSite, LostWrites, ManyEdits, ManyKeys, Sentinels,
    };
    let story = *pick(
        family,
        &[Story::None, Story::None, LostWrites, LostWrites, Failover, LostDisk, LostSite, Backup, FullLog],
    );
    let story = if chance(&mut seeded_rng(family_of(seed), "site swarm rule", 0), 0.2) {
        Story::OneWrite
    } else if chance(&mut seeded_rng(family_of(seed), "site swarm primaries", 0), 0.2) {
        Story::TwoPrimaries
    } else {
        story
    };
    let operation = &mut seeded_rng(family_of(seed), "site swarm operation", 0);
    let stories = [Sentinels, Sentinels, Caches, Caches, LongAbsence, LargeValues, EarlyReaders];
    let story =
        if story != Story::OneWrite && chance(operation, 0.4) { *pick(operation, &stories) } else { story };
    let limits = [(true, false), (false, true), (true, true)]
        .map(|(at_first, at_last)| ManyKeys { at_first, at_last });
    match below(operation, 20) {
        _ if story == Story::OneWrite => story,
        0 => AllLogsFull,
        1..4 => *pick(operation, &limits),
        4 => ManyEdits,
        5 => Story::MassExpiry,
        6 => Story::ManySessions,
        _ => story,
    }
}

fn sites(rng: &mut ChaCha8Rng, Shape { story, has_clusters, keeps_writes, .. }: Shape) -> Vec<SiteSpec> {
    let count = if story == Story::OneWrite { 3 } else { *pick(rng, &[2, 3, 3, 3, 3, 4]) };
    let site = |(at, (name, letter)): (usize, &(&str, char))| {
        let shards = has_clusters.then(|| *pick(rng, &[1, 2, 2, 3]));
        let size = match story {
            // The replica of a cluster may be elected without the last writes.
            _ if let Some(shards) = shards => shards + u16::from(shards == 3 && !keeps_writes),
            Story::OneWrite => 1,
            Story::Sentinels => 2,
            _ if at + 1 < count || story.keeps_writes() => *pick(rng, &[1, 1, 1, 1, 2, 3]),
            Story::Failover | Story::TwoPrimaries => 2,
            _ => 1,
        };
        let nodes = (1..=size).map(|number| format!("{letter}{number}")).collect();
        let latency = Some(Span::from_millis(*pick(rng, &[20, 20, 80, 300])));
        SiteSpec { name: (*name).to_owned(), nodes, group: size == 3 && !has_clusters, shards, latency }
    };
    SITES[..count].iter().enumerate().map(site).collect()
}

/// Each site has clients of each kind that is drawn. Some of them turn to other sites when theirs fails.
fn client_groups(rng: &mut ChaCha8Rng, sites: &[SiteSpec], shape: Shape) -> Vec<ClientGroup> {
    use WorkloadKind::{
        Counters, EditRaces, Lists, MixedCommands, Promises, Races, Scripts, Sets, Streams, Transactions,
    };
    let mut groups = Vec::new();
    let kept = *pick(rng, &[Counters, Transactions, Scripts, Lists, Sets, Streams]);
    let mut kinds = vec![(*pick(rng, &[Races, Races, EditRaces]), 40.0), (Promises, 15.0), (kept, 10.0)];
    kinds.extend(chance(rng, 0.33).then_some((MixedCommands, 15.0)));
    for (kind, rate) in kinds {
        let spares_last = kind == kept && shape.keeps_writes && !shape.story.keeps_writes();
        let (keys, wanders) = (*pick(rng, &[1, 3, 8]), chance(rng, 0.2) && !spares_last);
        // A client of a cluster knows one.
        let wanders = wanders && (shape.has_proxy || !shape.has_clusters);
        for (at, site) in sites.iter().enumerate() {
            let reached = sites.iter().cycle().skip(at).take(if wanders { sites.len() } else { 1 });
            let nodes = reached.flat_map(|site| site.nodes.clone()).collect();
            let work = Workload { rate, keys, ..Workload::on_nodes(kind, nodes, 500) };
            if spares_last && at + 1 == sites.len() && shape.story != Story::OneWrite {
                continue;
            }
            groups.push(ClientGroup {
                name: format!("{}-{}", site.name, kind.name_and_meaning().0),
                count: 1,
                work,
            });
        }
    }
    groups.extend(sites.iter().map(|site| ClientGroup {
        name: format!("{}-sessions", site.name),
        count: 1,
        work: Workload {
            rate: 6.0,
            keys: 1,
            lease: Span::from_millis(500),
            ..Workload::on_nodes(WorkloadKind::Sessions, site.nodes.clone(), 500)
        },
    }));
    groups
}

/// Adds the Sentinels, limits and clients that a story needs.
fn equip(rng: &mut ChaCha8Rng, story: Story, scenario: &mut Scenario) {
    for (at, site) in scenario.sites.clone().iter().enumerate() {
        let is_last = at + 1 == scenario.sites.len();
        let of = |kind, rate, keys, bytes| Workload {
            rate,
            keys,
            value: Size(bytes),
            lease: Span::from_secs(30 * 86_400),
            ..Workload::on_nodes(kind, site.nodes.clone(), 500)
        };
        let (work, policy) = match story {
            Story::Sentinels => {
                scenario.sentinels.push(unspanned(sentinels_of(site)));
                continue;
            }
            Story::Caches => {
                let policy = *pick(rng, &["volatile-lru", "volatile-lfu", "volatile-random"]);
                (of(WorkloadKind::Caches, 30.0, 40, 8 << 10), (is_last || chance(rng, 0.5)).then_some(policy))
            }
            Story::LongAbsence if at == 0 => {
                let work = of(WorkloadKind::Caches, 30.0, 1 << 40, 8 << 10);
                (Workload { lease: Span::from_millis(300), ..work }, Some("noeviction"))
            }
            Story::AllLogsFull => {
                configure(scenario, &site.nodes, &[("site-log-max-size", "16kb")]);
                continue;
            }
            Story::ManyKeys { at_first, at_last } if is_last && at_last || !is_last && at_first => {
                configure(scenario, &site.nodes, &[("site-log-max-size", "1mb")]);
                continue;
            }
            Story::ManyEdits if !is_last => {
                configure(scenario, &site.nodes, &[("site-log-max-size", "1mb")]);
                continue;
            }
            Story::LargeValues => (of(WorkloadKind::Lists, 0.5, 1, 256 << 10), None),
            Story::EarlyReaders if is_last => (of(WorkloadKind::Caches, 50.0, 3, 0), None),
            _ => continue,
        };
        scenario.clients.push(unspanned(ClientGroup {
            name: format!("{}-story", site.name),
            count: 1,
            work,
        }));
        if let Some(policy) = policy {
            // Without eviction, the limit has to hold the living keys of all workloads, which can exceed 500 kB. The
            // keys that expire during the absence take 1.7 MB, so the site still has to reuse their room.
            let limit = if story == Story::LongAbsence { "1mb" } else { "500kb" };
            configure(scenario, &site.nodes, &[("maxmemory", limit), ("maxmemory-policy", policy)]);
        }
    }
}

fn sentinels_of(site: &SiteSpec) -> SentinelGroup {
    let timeouts = [("down-after-milliseconds", 1_000), ("failover-timeout", 3_000)];
    SentinelGroup {
        name: format!("{}-s", site.name),
        watch: Some(site.nodes[0].clone()),
        monitor: Some(DEFAULT_GROUP.to_owned()),
        config: timeouts.map(|(name, ms)| (name.to_owned(), Setting::Number(ms))).into(),
        ..SentinelGroup::default()
    }
}

pub(super) fn configure(scenario: &mut Scenario, nodes: &[String], lines: &[(&str, &str)]) {
    for spec in scenario.nodes.iter_mut().filter(|spec| nodes.contains(&spec.get_ref().name)) {
        let lines =
            lines.iter().map(|(name, value)| ((*name).to_owned(), Setting::Text((*value).to_owned())));
        spec.get_mut().config.extend(lines);
    }
}

/// Draws what the story can bear, and partitions between whole sites and clocks that are off by up to a minute.
fn random_faults(rng: &mut ChaCha8Rng, seed: u64, scenario: &Scenario, shape: Shape) -> Vec<FaultStep> {
    use FaultKind::{ChangeAddress, ClockDrift, Crash, FullDisk, PowerLoss, SlowDisk, StalledDisk};
    let story = shape.story;
    let sites = &scenario.sites;
    let nodes = scenario.server_names();
    // A site may be a group, which relies on clocks that are right to one per cent.
    let mut without = vec![ClockDrift];
    if matches!(story, Story::Failover | Story::TwoPrimaries | Story::LostSite | Story::Backup) {
        // A restart would undo an order.
        without.extend([Crash, PowerLoss, ChangeAddress, SlowDisk, StalledDisk, FullDisk]);
    }
    // Sentinels and clusters know servers by their addresses.
    without.extend((story == Story::Sentinels || shape.has_clusters).then_some(ChangeAddress));
    without.extend((shape.keeps_writes && !shape.syncs_always).then_some(PowerLoss));
    let is_rough = matches!(story, Story::None | Story::Sentinels | Story::Caches | Story::LargeValues);
    let count = below(rng, if is_rough { 12 } else { 3 });
    let tolerance = Tolerance { count, without: &without, ..Tolerance::default() };
    let (mut faults, _) = scatter(seed, scenario.clone(), Span::from_millis(LASTING_MS), &tolerance);
    for _ in 0..below(rng, 3) {
        let (one, other) = (pick(rng, sites), pick(rng, sites));
        let fault = match one.name == other.name {
            true => Fault::ClockJump {
                node: pick(rng, &nodes).clone(),
                by_ms: below(rng, 120_000) as i64 - 60_000,
            },
            false => partition(&one.nodes, &other.nodes),
        };
        faults.push(step(below(rng, LASTING_MS / 2), 200 + below(rng, 4_000), fault));
    }
    // Keys whose time does not come would rightly fill the memory.
    let stops_expiry =
        |fault: &Fault| matches!(fault, Fault::ClockJump { node, .. } if sites[0].nodes.contains(node));
    faults.retain(|step| {
        !matches!(story, Story::LongAbsence | Story::ManySessions) || !stops_expiry(&step.fault)
    });
    faults
}

fn tell(rng: &mut ChaCha8Rng, story: Story, scenario: &mut Scenario) {
    let (last, others) = scenario.sites.split_last().expect("there are sites");
    let (node, at) = (last.nodes[0].clone(), 2_500 + below(rng, 1_500));
    let (before, after) = (300 + below(rng, 1_500), 100 + below(rng, 3_000));
    let other_nodes: Vec<String> = others.iter().flat_map(|site| site.nodes.clone()).collect();
    let send = |node: &String, words: &str| Order::Send {
        node: node.clone(),
        words: words.split(' ').map(str::to_owned).collect(),
    };
    let line = |name: &str, value: &str| BTreeMap::from([(name.to_owned(), Setting::Text(value.to_owned()))]);
    let (mut faults, mut orders, mut config) = (Vec::new(), Vec::new(), None);
    if !matches!(story, Story::None | Story::MassExpiry) && others.len() > 1 {
        // The first site misses the last one's last writes, and then the second one, which has them, is away.
        faults.push(step(at - before, before, partition(&last.nodes, &others[0].nodes)));
        faults.extend(chance(rng, 0.6).then(|| {
            step(at, after, partition(&others[1].nodes, &[&others[0].nodes[..], &last.nodes].concat()))
        }));
    }
    match story {
        Story::None | Story::OneWrite | Story::Caches | Story::LargeValues | Story::MassExpiry => {}
        Story::Sentinels => {
            // It may return before, during or after the failover.
            faults.push(step(at - 1_500, 500 + after, crash(&node)));
            let again = step(at + below(rng, 3_000), 2_000, crash(&last.nodes[1]));
            faults.extend(chance(rng, 0.6).then_some(again));
        }
        Story::LongAbsence
        | Story::AllLogsFull
        | Story::ManyKeys { .. }
        | Story::ManyEdits
        | Story::ManySessions => {
            faults.push(step(1_000, 7_000, partition(&last.nodes, &other_nodes)));
            orders = overflow(story, &scenario.sites);
        }
        Story::LostWrites => {
            config = Some(("appendfsync", "everysec"));
            faults.push(step(at - before - 500, before + 500, slow_disk(&node, before / 2)));
            faults.push(step(at - 1, 50, power_loss(&node)));
        }
        Story::Failover => {
            faults.push(step(
                at - before - 500,
                before + 1_500,
                partition(&last.nodes[..1], &last.nodes[1..]),
            ));
            orders.push((at, Order::Promote { node: last.nodes[1].clone() }));
            let config = line("replicaof", &format!("{} 6379", last.nodes[1]));
            orders.push((at + *pick(rng, &[0, 0, 900]), Order::Restart { node, config }));
        }
        Story::TwoPrimaries => {
            faults.push(step(
                at - before - 500,
                before + after + 500,
                partition(&last.nodes[..1], &last.nodes[1..]),
            ));
            orders = two_primaries(rng, &last.nodes, [at - before, at, at + after]);
        }
        Story::LostDisk | Story::EarlyReaders => faults.push(step(at, 50, lost_disk(&node))),
        Story::LostSite => {
            faults.push(step(at, LASTING_MS - at, crash(&node)));
            let remove = format!("SITES REMOVE {}", last.name);
            let times = (0..).map(|turn| at - before + turn * after / 2);
            orders.extend(times.zip(other_nodes.iter().map(|node| send(node, &remove))));
            scenario.recovery.without.clone_from(&last.nodes);
        }
        Story::Backup => {
            orders.push((500, send(&node, "SAVE")));
            orders
                .push((at, Order::Restart { node: node.clone(), config: line("appenddirname", "restored") }));
        }
        Story::FullLog => {
            config = Some(("site-log-max-size", "32kb"));
            faults.push(step(1_000, 7_000, partition(&last.nodes, &other_nodes)));
        }
    }
    configure(scenario, &last.nodes.clone(), config.as_slice());
    scenario.faults.extend(faults.into_iter().map(unspanned));
    scenario.operator.extend(orders.into_iter().map(|(at, order)| unspanned(order_at(at, order))));
}

/// Each cluster moves some slots from its first shard to its second one.
fn move_slots(rng: &mut ChaCha8Rng, scenario: &mut Scenario) {
    for site in scenario.sites.iter().filter(|site| site.shards > Some(1)) {
        let first = 1_000 * below(rng, 3);
        let words = format!("CLUSTER MIGRATION IMPORT {first} {}", first + 2_999);
        let order = Order::SendOnce {
            node: site.nodes[1].clone(),
            words: words.split(' ').map(str::to_owned).collect(),
        };
        scenario.operator.push(unspanned(order_at(below(rng, LASTING_MS), order)));
    }
    if scenario.has_cluster_sites() {
        scenario.operator.sort_by_key(|step| step.get_ref().at);
    }
}

/// What the operator does about the limit.
fn overflow(story: Story, sites: &[SiteSpec]) -> Vec<(u64, Order)> {
    let mut orders = Vec::new();
    for (at, site) in sites.iter().enumerate() {
        for node in site.nodes.iter().cloned() {
            match story {
                Story::AllLogsFull => {
                    let words = ["CONFIG", "SET", "site-log-max-size", "4mb"].map(str::to_owned).into();
                    orders.push((LASTING_MS + 6_000, Order::Send { node, words }));
                }
                Story::ManyKeys { at_first, at_last }
                    if at == 0 && at_first || at + 1 == sites.len() && at_last =>
                {
                    orders.extend((0..4).map(|turn| {
                        let script =
                            format!("for n = 1, 2000 do redis.call('SET', '{at}-{turn}-' .. n, n) end");
                        let words = vec!["EVAL".to_owned(), script, "0".to_owned()];
                        (4_500 + 700 * turn, Order::SendOnce { node: node.clone(), words })
                    }));
                }
                Story::ManyEdits if at == 0 => {
                    let script = "redis.call('JSON.SET', 'edited', '$', '[0]', 'NX') \
                                  for n = 1, 2000 do redis.call('JSON.NUMINCRBY', 'edited', '$[0]', 1) end";
                    let words = Vec::from(["EVAL", script, "0"].map(str::to_owned));
                    let send = || Order::SendOnce { node: node.clone(), words: words.clone() };
                    orders.extend((0..4).map(|turn| (2_500 + 500 * turn, send())));
                }
                _ => {}
            }
        }
    }
    orders
}

/// The times are those of the old primary's restart, of the promotion, and of the old primary's demotion.
fn two_primaries(rng: &mut ChaCha8Rng, nodes: &[String], times: [u64; 3]) -> Vec<(u64, Order)> {
    let node = |at: usize| nodes[at].clone();
    let mut orders = vec![
        (times[0], Order::Restart { node: node(0), config: BTreeMap::new() }),
        (times[1], Order::Promote { node: node(1) }),
        (times[2], Order::Replicate { node: node(0), of: node(1) }),
    ];
    if chance(rng, 0.4) {
        let again = times[2] + 100 + below(rng, 1_500);
        orders.push((again, Order::Promote { node: node(0) }));
        orders.push((again + below(rng, 400), Order::Replicate { node: node(1), of: node(0) }));
    }
    orders
}

/// The third site writes without values that the first or the second is about to count as known to all.
fn write_once(rng: &mut ChaCha8Rng, scenario: &mut Scenario) {
    let [a, b, c] = ["a1", "b1", "c1"];
    let at = 1_000 + below(rng, 1_500);
    let cut = |from: u64, until: u64, one: &str, other: &str| {
        step(at + from, until - from, partition(&[one.to_owned()], &[other.to_owned()]))
    };
    let (faults, orders) = match below(rng, 3) {
        // It loses the write, which only the second site has.
        0 => {
            let cuts = [cut(0, 2_000, a, c), cut(1_200, 6_000, a, b), cut(1_800, 6_000, b, c)];
            (
                [&cuts[..], &[step(at + 1_300, 700, stalled_disk(c)), step(at + 1_900, 200, power_loss(c))]]
                    .concat(),
                vec![(1_400, c, "INCR once")],
            )
        }
        // It has lost its disk, and the second site does not know.
        1 => (
            vec![
                cut(0, 3_500, a, b),
                cut(1_000, 6_500, b, c),
                step(at + 1_100, 200, lost_disk(c)),
                cut(3_200, 6_500, a, c),
            ],
            vec![(3_300, c, "INCR once")],
        ),
        // Only the first site has given it up.
        _ => {
            scenario.recovery.without = vec![c.to_owned()];
            (
                vec![cut(0, 6_000, a, c)],
                vec![(100, a, "SITES REMOVE sgp"), (2_000, c, "INCR once"), (3_000, b, "SITES REMOVE sgp")],
            )
        }
    };
    scenario.faults.extend(faults.into_iter().map(unspanned));
    for (after, node, words) in orders {
        let order =
            Order::SendOnce { node: node.to_owned(), words: words.split(' ').map(str::to_owned).collect() };
        scenario.operator.push(unspanned(order_at(at + after, order)));
    }
}
