//! Queries over three shards give what one server with all documents gives, while slots move and news of that is late.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_commands::ClientId;
use squall_commands::cluster::{Routing, SlotOwner};
use squall_commands::config::Config;
use squall_commands::tasks::{CallId, ShardCall};
use squall_resp::{OwnedArgs, Value, decode};
use squall_store::{SLOT_COUNT, Slot, slot_of};

use crate::world::World;

const NODES: usize = 3;
const CREATE: &str = "FT.CREATE i SCHEMA t TEXT g TAG SORTABLE n NUMERIC SORTABLE \
                      v VECTOR FLAT 6 TYPE UINT8 DIM 1 DISTANCE_METRIC L2";
/// Their replies have one right order.
const QUERIES: [&str; 14] = [
    "FT.AGGREGATE i * LOAD 1 @t APPLY split(@t) AS w GROUPBY 1 @w REDUCE COUNT 0 SORTBY 1 @w",
    "FT.AGGREGATE i * GROUPBY 1 @g REDUCE COLLECT 11 FIELDS 1 @t SORTBY 2 @n DESC LIMIT 1 2 DISTINCT SORTBY 1 @g",
    "FT.SEARCH i * SORTBY n LIMIT 0 100",
    "FT.SEARCH i red SORTBY n DESC LIMIT 3 4 HIGHLIGHT WITHSORTKEYS",
    "FT.SEARCH i '@g:{g1}=>[KNN 5 @v $q AS d]' SORTBY n DESC LIMIT 1 3 PARAMS 2 q 0 DIALECT 2",
    "FT.SEARCH i '*=>[KNN 7 @v $q]' NOCONTENT PARAMS 2 q 0 DIALECT 2",
    "FT.AGGREGATE i * GROUPBY 1 @g REDUCE COUNT 0 REDUCE AVG 1 @n REDUCE STDDEV 1 @n REDUCE MIN 1 @n \
     REDUCE QUANTILE 2 @n 0.5 REDUCE COUNT_DISTINCT 1 @t REDUCE FIRST_VALUE 4 @t BY @n DESC SORTBY 1 @g",
    "FT.AGGREGATE i * FILTER @n>5 SORTBY 2 @n DESC LIMIT 2 3 LOAD 1 @t APPLY split(@t) AS words",
    "FT.AGGREGATE i * LOAD 1 @t APPLY split(@t) AS words SORTBY 1 @n MAX 2",
    "FT.AGGREGATE i * LIMIT 0 9 GROUPBY 0 REDUCE COUNT 0",
    "FT.AGGREGATE i '*=>[KNN 4 @v $q]' GROUPBY 0 REDUCE SUM 1 @n PARAMS 2 q 0 DIALECT 2",
    "FT.HYBRID i SEARCH '@n:[30 30]' VSIM @v $q KNN 2 K 3 LOAD 2 @n @__score SORTBY 1 @n PARAMS 2 q 0",
    "FT.TAGVALS i g",
    "FT.SEARCH i -red LIMIT 0 0",
];

struct Shards {
    nodes: Vec<World>,
    rng: ChaCha8Rng,
    /// Each with the node that has sent it.
    calls: Vec<(usize, ShardCall)>,
    /// Calls that a node has begun with: the sender, the node, and its client.
    begun: Vec<(usize, CallId, usize, ClientId)>,
    down: Option<usize>,
    /// What the operator does next, the last step first.
    steps: Vec<Step>,
}

enum Step {
    Import(usize, Slot),
    Migrate(usize, Slot, usize),
    Command(usize, String),
    /// A node learns who has a slot now.
    Tell(usize, Slot, usize),
}

fn key(number: usize) -> String {
    format!("{{{}}}{number}", number % 8)
}

fn document(number: usize) -> String {
    let (text, vector) = (["red", "blue", "red,blue"][number % 3], number + 65);
    format!("HSET {} t {text} g g{} n {number} v \"\\x{vector:02x}\"", key(number), number % 5)
}

fn owner_as_seen_by(node: usize, owner: usize) -> SlotOwner {
    if node == owner { SlotOwner::ThisNode } else { SlotOwner::OtherNode(owner as u16) }
}

fn first_owner(slot: Slot) -> usize {
    slot.index() * NODES / SLOT_COUNT
}

impl Shards {
    fn new(seed: u64) -> Shards {
        let node = |me: usize| {
            let mut routing = Routing::default();
            routing.cluster_is_up = true;
            for other in 0..NODES as u16 {
                routing.add_endpoint(|_| format!("node:{other}"));
                routing.addresses.push(("node".to_owned(), other));
                routing.other_primaries.push((("node".to_owned(), other), true));
            }
            routing.other_primaries.remove(me);
            (0..SLOT_COUNT)
                .map(Slot::at)
                .for_each(|slot| routing.set_owner(slot, owner_as_seen_by(me, first_owner(slot))));
            let mut world = World::with(Config { cluster_enabled: true, ..Config::default() });
            world.engine.routing = Some(Box::new(routing));
            world
        };
        let (nodes, rng) = ((0..NODES).map(node).collect(), ChaCha8Rng::seed_from_u64(seed));
        Shards { nodes, rng, calls: Vec::new(), begun: Vec::new(), down: None, steps: Vec::new() }
    }

    fn ask(&mut self, node: usize, line: &str) -> String {
        let client = self.nodes[node].connect();
        self.ask_as(node, client, line)
    }

    fn ask_as(&mut self, node: usize, client: ClientId, line: &str) -> String {
        let reply = self.nodes[node].ask(client, line);
        while self.nodes[node].session(client).blocked.is_some() {
            let (at, draw) = (self.rng.next_u32() as usize % NODES, self.rng.next_u32() as usize);
            match draw % 3 {
                0 => self.operate(),
                1 if !self.calls.is_empty() => self.deliver(draw / 3 % self.calls.len()),
                _ => self.work(at),
            }
        }
        reply + &self.nodes[node].received(client)
    }

    fn work(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        node.advance_ms(1);
        node.engine.run_task_slice();
        self.calls.extend(node.engine.tasks.take_calls().into_iter().map(|call| (at, call)));
        self.begun.retain(|(from, call, node, client)| {
            let mut reply = Vec::new();
            self.nodes[*node]
                .engine
                .clients
                .get(*client)
                .expect("it is connected")
                .output
                .copy_to(&mut reply);
            let reply = decode(&reply).expect("a reply is well-formed");
            reply.map(|(reply, _)| self.nodes[*from].engine.tasks.answer(*call, reply)).is_none()
        });
    }

    fn deliver(&mut self, place: usize) {
        let (from, ShardCall { id, to: (_, port), request }) = self.calls.remove(place);
        if self.down == Some(port.into()) {
            return self.nodes[from].engine.tasks.answer(id, Value::Error("CLUSTERDOWN refused".into()));
        }
        let Ok(Some((Value::Array(words), _))) = decode(&request) else { panic!("a request is an array") };
        let words: Vec<&[u8]> =
            words.iter().map(|word| if let Value::Bulk(word) = word { &word[..] } else { b"" }).collect();
        let world = &mut self.nodes[usize::from(port)];
        let connection = world.connect();
        let mut client = world.engine.clients.take(connection).expect("it is connected");
        let request = OwnedArgs::from_slices(&words);
        let _ = world.engine.dispatch(
            &mut client.session,
            &mut client.output,
            request.as_args(),
            &mut world.node,
        );
        world.engine.clients.put_back(client);
        self.begun.push((from, id, port.into(), connection));
    }

    fn routing(&mut self, node: usize) -> &mut Routing {
        self.nodes[node].engine.routing.as_mut().expect("it is in a cluster")
    }

    fn operate(&mut self) {
        match self.steps.pop() {
            None => {}
            Some(Step::Import(node, slot)) => drop(self.routing(node).importing.insert(slot)),
            Some(Step::Migrate(node, slot, to)) => self.routing(node).migrating.push((slot, to as u16)),
            Some(Step::Command(node, line)) => {
                // A migration writes whoever has the slot.
                let routing = self.nodes[node].engine.routing.take();
                assert!(self.ask(node, &line).starts_with(':'));
                self.nodes[node].engine.routing = routing;
            }
            Some(Step::Tell(node, slot, owner)) => {
                let routing = self.routing(node);
                routing.set_owner(slot, owner_as_seen_by(node, owner));
                routing.importing.clear();
                routing.migrating.clear();
            }
        }
    }

    /// Plans the move of the slot with these documents to the next node.
    fn plan_move(&mut self, documents: &[usize], is_whole: bool, document: fn(usize) -> String) {
        let slot = slot_of(key(documents[0]).as_bytes());
        let [from, to, third] = [0, 1, 2].map(|later| (first_owner(slot) + later) % NODES);
        let copy = |number: &usize| Step::Command(to, document(*number));
        let delete = |number: &usize| Step::Command(from, format!("DEL {}", key(*number)));
        let tell = |node| Step::Tell(node, slot, to);
        if is_whole {
            self.steps.extend(
                documents.iter().map(copy).chain([from, to].map(tell)).chain(documents.iter().map(delete)),
            );
        } else {
            self.steps.extend([Step::Import(to, slot), Step::Migrate(from, slot, to)]);
            self.steps.extend(
                documents
                    .iter()
                    .flat_map(|number| [copy(number), delete(number)])
                    .chain([to, from].map(tell)),
            );
        }
        self.steps.push(tell(third));
        self.steps.reverse();
    }
}

#[test]
fn every_node_answers_as_one_server_would_while_slots_move() {
    const DOCUMENTS: usize = 40;
    let mut single = World::start();
    let client = single.connect();
    single.ask(client, CREATE);
    (0..DOCUMENTS).for_each(|number| drop(single.ask(client, &document(number))));
    let expected = QUERIES.map(|query| single.ask(client, query));
    assert!(expected.iter().all(|reply| reply.starts_with('*')), "{expected:?}");
    for seed in 0..30 {
        let mut shards = Shards::new(seed);
        assert_eq!(shards.ask(0, CREATE), "+OK\r\n");
        for number in 0..DOCUMENTS {
            shards.ask(first_owner(slot_of(key(number).as_bytes())), &document(number));
        }
        for tag in 0..8 {
            shards.plan_move(&(tag..DOCUMENTS).step_by(8).collect::<Vec<_>>(), seed % 3 == 0, document);
            while !shards.steps.is_empty() {
                let [node, query] = [NODES, QUERIES.len()].map(|end| shards.rng.next_u32() as usize % end);
                // Each shard does its own share of the work.
                let untimed = |reply: &str| reply.split("execution_time").next().map(str::to_owned);
                assert_eq!(
                    untimed(&shards.ask(node, QUERIES[query])),
                    untimed(&expected[query]),
                    "seed {seed}: {}",
                    QUERIES[query]
                );
            }
        }
        assert!(shards.ask(1, "FT.INFO i").contains("+num_docs\r\n:40\r\n"));
        assert_eq!(shards.ask(2, "FT.SPELLCHECK i rad"), single.ask(client, "FT.SPELLCHECK i rad"));
        assert_eq!(shards.ask(0, "FT.PROFILE i SEARCH QUERY red").matches("Iterators").count(), NODES);
    }
}

#[test]
fn a_change_that_missed_a_node_fails_and_can_be_sent_again() {
    let mut shards = Shards::new(1);
    shards.down = Some(2);
    for request in [CREATE, "FT.SEARCH i *"] {
        assert_eq!(shards.ask(0, request), "-CLUSTERDOWN Node node:2: refused\r\n");
    }
    shards.down = None;
    assert_eq!(
        shards.ask(0, "FT.SEARCH i *"),
        "-ERR Node node:2: i: no such index. Send its FT.CREATE again\r\n"
    );
    shards.nodes[2].engine.data.propagation.feeds_replicas = true;
    assert_eq!(shards.ask(1, CREATE), "+OK\r\n");
    let propagated = shards.nodes[2].propagated();
    assert!(propagated.contains("FT.CREATE") && !propagated.contains("_LOCAL"), "{propagated}");
    assert_eq!(shards.ask(1, CREATE), "-Index already exists\r\n");
    assert_eq!(shards.ask(2, "FT.SEARCH i *"), "*1\r\n:0\r\n");
    shards.ask(2, "FT._LOCAL FT.DROPINDEX i");
    shards.ask(2, "FT._LOCAL FT.CREATE i SCHEMA other TAG");
    assert!(shards.ask(0, "FT.SEARCH i *").contains("another schema"));
    assert_eq!(shards.ask(0, "FT.DROPINDEX i"), "+OK\r\n");
    assert_eq!(shards.ask(2, "FT._LIST"), "*0\r\n");
}

#[test]
fn a_script_asks_no_other_node() {
    let mut shards = Shards::new(1);
    shards.ask(0, CREATE);
    for command in ["FT.SEARCH i *", "FT.DROPINDEX i"] {
        let reply = shards.ask(0, &format!("EVAL 'return redis.call(unpack(ARGV))' 0 {command}"));
        assert!(reply.starts_with("-ERR This command asks other nodes"), "{reply}");
    }
    for request in ["FT._LOCAL SET a b", "FT._SHARD 1 damaged SEARCH *", "FT._SHARD 2 x SEARCH *"] {
        assert!(shards.ask(0, request).starts_with("-ERR"), "{request}");
    }
}

fn series(number: usize) -> String {
    format!("TS.ADD {} {} 0.{number}1 LABELS all x group g{}", key(number), number % 4, number % 3)
}

fn with_series(seed: u64, len: usize) -> Shards {
    let mut shards = Shards::new(seed);
    for number in 0..len {
        shards.ask(first_owner(slot_of(key(number).as_bytes())), &series(number));
    }
    shards
}

#[test]
fn series_are_found_on_all_shards_while_slots_move() {
    const SERIES: usize = 24;
    let queries = [
        "TS.MRANGE - + WITHLABELS FILTER all=x GROUPBY group REDUCE sum",
        "TS.MREVRANGE 1 2 AGGREGATION max 2 EXCLUDEEMPTY FILTER group=(g0,g1)",
        "TS.MGET SELECTED_LABELS group FILTER all=x",
        "TS.QUERYINDEX all=x",
        "TS.QUERYLABELS VALUES group",
    ];
    let mut single = World::start();
    let client = single.connect();
    (0..SERIES).for_each(|number| drop(single.ask(client, &series(number))));
    let expected = queries.map(|query| single.ask(client, query));
    assert!(expected.iter().all(|reply| reply.starts_with('*') && reply.len() > 20), "{expected:?}");
    for seed in 0..12 {
        let mut shards = with_series(seed, SERIES);
        for tag in 0..8 {
            shards.plan_move(&(tag..SERIES).step_by(8).collect::<Vec<_>>(), seed % 3 == 0, series);
            while !shards.steps.is_empty() {
                let [node, query] = [NODES, queries.len()].map(|end| shards.rng.next_u32() as usize % end);
                assert_eq!(
                    shards.ask(node, queries[query]),
                    expected[query],
                    "seed {seed}: {}",
                    queries[query]
                );
            }
        }
    }
}

#[test]
fn a_part_of_the_series_is_never_the_answer() {
    let (mut shards, query) = (with_series(1, 8), "TS.MGET FILTER all=x");
    assert_eq!(shards.ask(0, "timeseries.REFRESHCLUSTER"), "+OK\r\n");
    let client = shards.nodes[0].connect();
    let replies = ["MULTI", query, "EXEC"].map(|request| shards.ask_as(0, client, request));
    assert!(replies[2].starts_with("*1\r\n-ERR This command asks other nodes"), "{replies:?}");

    // The user may read all series of this node, but not those of the others.
    let own = (0..8).map(key).filter(|key| first_owner(slot_of(key.as_bytes())) == 0);
    shards.ask(
        0,
        &format!("ACL SETUSER u on nopass +@all {}", own.map(|key| format!("~{key} ")).collect::<String>()),
    );
    shards.ask_as(0, client, "AUTH u any");
    assert!(shards.ask_as(0, client, query).contains("doesn't have read permission"));

    shards.down = Some(2);
    assert_eq!(shards.ask(0, query), "-CLUSTERDOWN Node node:2: refused\r\n");
}

#[test]
fn the_node_that_is_asked_decides_about_partial_results() {
    let (mut shards, far) = (Shards::new(1), first_owner(slot_of(b"a")));
    let (asked, client) = ((far + 1) % NODES, shards.nodes[far].connect());
    for number in 0..10_000 {
        shards.nodes[far].ask(client, &format!("HSET {{a}}{number} t w{number}"));
    }
    shards.ask(far, "CONFIG SET search-on-timeout return");
    shards.ask(asked, CREATE);
    let query = "FT.AGGREGATE i * GROUPBY 1 @t TIMEOUT 1";
    assert!(shards.ask(asked, query).contains("The index is still being built"));
    while shards.nodes[far].engine.data.has_index_work() {
        shards.nodes[far].engine.data.index_slice();
    }
    assert_eq!(shards.ask(asked, query), "-Timeout limit was reached\r\n");
    assert!(shards.ask(far, query).starts_with('*'));
}

#[test]
fn a_slot_without_an_owner_fails_a_query() {
    let mut shards = Shards::new(1);
    shards.ask(0, CREATE);
    shards.nodes[0]
        .engine
        .routing
        .as_mut()
        .expect("it is a cluster")
        .set_owner(Slot::at(9000), SlotOwner::Unassigned);
    for query in ["FT.SEARCH i *", "TS.MRANGE - + FILTER a=b", "TS.QUERYINDEX a=b"] {
        assert_eq!(shards.ask(0, query), "-CLUSTERDOWN Hash slot not served\r\n");
    }
    shards.ask(0, "CONFIG SET search-on-timeout return");
    assert_eq!(shards.ask(0, "FT.SEARCH i *"), "*1\r\n:0\r\n");
}

#[test]
fn scores_over_shards_are_those_of_one_server() {
    const DOCUMENTS: usize = 40;
    let create = "FT.CREATE i SCHEMA t TEXT PHONETIC dm:en n NUMERIC SORTABLE";
    let document = |number: usize| {
        let words = ["red", "reds run", "running blue", "rad", "blue red red"];
        format!("HSET {} n {number} t '{}{}'", key(number), words[number % 5], " filler".repeat(number % 8))
    };
    let (mut single, mut shards) = (World::start(), Shards::new(1));
    let client = single.connect();
    single.ask(client, create);
    shards.ask(0, create);
    for number in 0..DOCUMENTS {
        single.ask(client, &document(number));
        shards.ask(first_owner(slot_of(key(number).as_bytes())), &document(number));
    }
    for words in ["red", "running|blue", "re*", "%rod%", "*"] {
        for query in [
            format!("FT.SEARCH i {words} NOCONTENT WITHSCORES SORTBY n LIMIT 0 40"),
            format!("FT.SEARCH i {words} NOCONTENT WITHSCORES SCORER TFIDF SORTBY n LIMIT 0 40"),
            format!("FT.AGGREGATE i {words} ADDSCORES SORTBY 1 @n MAX 40"),
        ] {
            let expected = single.ask(client, &query);
            assert!(expected.len() > 100, "{query}: {expected}");
            (0..NODES).for_each(|node| assert_eq!(shards.ask(node, &query), expected, "{query}"));
        }
    }
}
