//! The commands that work on keys, drawn from the servers' own list.
//!
//! They come in *series*. A series has a few kinds of commands and two fresh keys, so its commands build on each other, and no
//! later series overwrites a difference between a primary and its replica. Replies are not checked.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::clients::slots_of_shard;
use squall_scenario_format::file::{OperatorStep, Order, Scenario};
use squall_scenario_format::topology::ReplicaSet;
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::slot_of;

use super::arguments::{draw_command, one_of};
use super::description::{Argument, Command, Servers};
use super::settings::Limits;
use crate::generate::faults::steps::{order_at, words};
use crate::generate::swarm::pick;

/// These need a script, a serialised value or another server, which no grammar describes.
const UNDESCRIBED: [&str; 9] =
    ["eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro", "restore", "restore-asking", "migrate"];
/// This one reads, but stores its result in the value, also at a replica. The digests of equal nodes would differ.
const CACHING: [&str; 1] = ["pfcount"];
/// The groups of commands for which [`DataCommands::fill`] can make a key.
const FILLED_GROUPS: [&str; 8] =
    ["string", "list", "set", "sorted-set", "hash", "stream", "geo", "hyperloglog"];
/// Executes its arguments as a command.
const SCRIPT: &str = "return redis.pcall(unpack(ARGV))";
/// Times to live. The shortest end within a pipeline, and the longest outlasts the run.
const MILLISECONDS: [u64; 6] = [1, 10, 60, 300, 1_500, 900_000];
/// A series has up to this many pipelines, each with up to so many commands or transactions.
const PIPELINES_MAX: u64 = 4;
const COMMANDS_MAX: u64 = 12;

/// The series of one seed.
pub(super) struct DataCommands<'a> {
    rng: ChaCha8Rng,
    commands: Vec<&'a Command>,
    values: Values,
    /// The names by which orders reach the primary and a replica of each replica set.
    sets: Vec<(String, Option<String>)>,
    /// Hash tags, each with the position of its replica set. Half of the series use the first.
    tags: Vec<(String, usize)>,
    is_clustered: bool,
    series: usize,
    large_values: usize,
    orders: Vec<OperatorStep>,
}

/// Draws the arguments.
struct Values {
    limits: Limits,
    /// The Unix time at which the run begins, in milliseconds.
    start_ms: u64,
}

impl<'a> DataCommands<'a> {
    pub(super) fn new(seed: u64, servers: &'a Servers, setup: &Scenario, limits: Limits) -> DataCommands<'a> {
        let mut rng = seeded_rng(seed, "portable swarm data", 0);
        let is_wanted = |it: &&Command| {
            it.has_keys() && !it.has_flag("admin") && !it.is_among(&UNDESCRIBED) && !it.is_among(&CACHING)
        };
        let names = |set: &ReplicaSet| match set.has_replica() {
            true => (set.primary_role(), Some(set.replica_role())),
            false => (set.primary(), None),
        };
        let shards = setup.cluster.map_or(1, |cluster| cluster.primaries);
        let tags = (below(&mut rng, 1_000)..).map(|number| format!("{{{number}}}")).filter_map(|tag| {
            let slot = slot_of(tag.as_bytes());
            let mut ranges = (1..=shards).map(|shard| slots_of_shard(shards, shard));
            // The slot in the middle of a shard must not move, because roles name its owner.
            let shard = ranges
                .position(|(first, last)| (first..=last).contains(&slot) && slot != first.midpoint(last))?;
            Some((tag, shard))
        });
        DataCommands {
            commands: servers.commands.values().filter(is_wanted).collect(),
            values: Values { limits, start_ms: setup.start_micros() / 1_000 },
            sets: setup.replica_sets().iter().map(names).collect(),
            tags: tags.take(6).collect(),
            rng,
            is_clustered: setup.cluster.is_some(),
            series: 0,
            large_values: 0,
            orders: Vec::new(),
        }
    }

    /// The slot of half of all keys.
    pub(super) fn busiest_slot(&self) -> u16 {
        slot_of(self.tags[0].0.as_bytes())
    }

    /// The position of the replica set that has this slot at first.
    pub(super) fn busiest_set(&self) -> usize {
        self.tags[0].1
    }

    pub(super) fn large_values(&self) -> usize {
        self.large_values
    }

    pub(super) fn into_orders(self) -> Vec<OperatorStep> {
        self.orders
    }

    /// Adds series that begin at random times before `until_ms`, and in some seeds values as large as a buffer.
    pub(super) fn spread(&mut self, count: u64, from_ms: u64, until_ms: u64) {
        for _ in 0..count {
            let at = from_ms + below(&mut self.rng, until_ms - from_ms);
            self.add_series(at);
        }
        for limit in self.values.limits.buffers.clone() {
            let length = *pick(&mut self.rng, &[limit / 2, limit - 100, limit + 100, 2 * limit]);
            // After the last series, no later write pushes the value out of a buffer.
            let at = from_ms + below(&mut self.rng, (until_ms - from_ms) * 2);
            let (tag, set) = &self.tags[0];
            let command = words(&["SET", &format!("{tag}large"), &format!("{{bytes {length}}}")]);
            self.orders.push(order_at(
                at,
                Order::Pipeline { node: self.sets[*set].0.clone(), commands: vec![command] },
            ));
            self.large_values += 1;
        }
    }

    fn add_series(&mut self, mut at_ms: u64) {
        let uses_busiest = chance(&mut self.rng, 0.5);
        let (tag, set) = if uses_busiest { &self.tags[0] } else { pick(&mut self.rng, &self.tags) }.clone();
        self.series += 1;
        let keys = ["a", "b"].map(|letter| format!("{tag}{}{letter}", self.series));
        let kinds = self.draw_kinds();
        let database = (!self.is_clustered && chance(&mut self.rng, 0.2)).then(|| words(&["SELECT", "1"]));
        for number in 0..=below(&mut self.rng, PIPELINES_MAX) {
            let (node, mut commands) = self.draw_connection(set, number == 0);
            commands.extend(database.clone());
            if number == 0 {
                keys.iter().for_each(|key| commands.extend(self.fill(&kinds[0].group, key)));
            }
            for _ in 0..=below(&mut self.rng, COMMANDS_MAX) {
                commands.extend(self.draw_request(&kinds, &keys));
            }
            self.orders.push(order_at(at_ms, Order::Pipeline { node, commands }));
            // Without a pause, the next pipeline meets the blocked commands of this one. After one, keys have expired.
            at_ms += *pick(&mut self.rng, &[0, 2, 20, 100, 400]);
        }
    }

    /// A command that writes, and a few others that mostly work on the same type.
    fn draw_kinds(&mut self) -> Vec<&'a Command> {
        let rng = &mut self.rng;
        let among = |rng: &mut ChaCha8Rng, is_wanted: &dyn Fn(&Command) -> bool| {
            let wanted = Vec::from_iter(self.commands.iter().copied().filter(|command| is_wanted(command)));
            (!wanted.is_empty()).then(|| *pick(rng, &wanted))
        };
        let first =
            among(rng, &|command| command.has_flag("write")).expect("a server has commands that write");
        let mut kinds = vec![first];
        for _ in 0..=below(rng, 4) {
            let group = if chance(rng, 0.8) { first.group.as_str() } else { "generic" };
            let writes = chance(rng, 0.75);
            kinds
                .extend(among(rng, &|command| command.group == group && command.has_flag("write") == writes));
        }
        if !FILLED_GROUPS.contains(&first.group.as_str()) {
            // A command that is refused when memory is short is one that can create a key.
            kinds.extend(among(rng, &|command| command.group == first.group && command.has_flag("denyoom")));
        }
        kinds
    }

    /// The node of a pipeline, and the commands that set its connection up.
    fn draw_connection(&mut self, set: usize, is_first: bool) -> (String, Vec<Vec<String>>) {
        let rng = &mut self.rng;
        let mut commands = Vec::new();
        if chance(rng, 0.15) {
            commands.push(words(&["HELLO", "3"]));
        }
        if chance(rng, 0.1) {
            commands.push(words(&["CLIENT", "TRACKING", "ON"]));
        }
        let node = match &self.sets[set] {
            (_, Some(replica)) if !is_first && chance(rng, 0.15) => {
                commands.push(words(&["READONLY"]));
                replica
            }
            // The slot may have moved meanwhile.
            _ if !is_first && chance(rng, 0.1) => &pick(rng, &self.sets).0,
            (primary, _) => primary,
        };
        (node.clone(), commands)
    }

    /// One command, alone or in a script, or a transaction of a few.
    fn draw_request(&mut self, kinds: &[&Command], keys: &[String; 2]) -> Vec<Vec<String>> {
        let values = &self.values;
        let draw = |rng: &mut ChaCha8Rng| {
            let command = *pick(rng, kinds);
            let drawn = draw_command(rng, command, |rng, argument| values.draw(rng, command, argument, keys));
            if chance(rng, 0.1) {
                [words(&["EVAL", SCRIPT, "2", &keys[0], &keys[1]]), drawn].concat()
            } else {
                drawn
            }
        };
        let rng = &mut self.rng;
        if !chance(rng, 0.1) {
            return vec![draw(rng)];
        }
        let inner = Vec::from_iter((0..=below(rng, 3)).map(|_| draw(rng)));
        [vec![words(&["MULTI"])], inner, vec![words(&["EXEC"])]].concat()
    }

    /// The commands that give a key some elements of the group's type, and sometimes a time to live. Some keys stay missing.
    fn fill(&mut self, group: &str, key: &str) -> Vec<Vec<String>> {
        let (rng, values) = (&mut self.rng, &self.values);
        let group = match group {
            _ if chance(rng, 0.25) => return Vec::new(),
            "generic" => *pick(rng, &FILLED_GROUPS),
            "bitmap" => "string",
            group => group,
        };
        let count = values.element_count(rng);
        // Collections of numbers have encodings of their own.
        let prefix = *pick(rng, &["", "e"]);
        let of_elements = |name: &str, element: &dyn Fn(u64) -> String| {
            let elements = Vec::from_iter((0..count).map(element)).join(" ");
            vec![words(&[&[name, key], &Vec::from_iter(elements.split(' '))[..]].concat())]
        };
        let mut commands = match group {
            "string" => vec![words(&["SET", key, &values.text(rng)])],
            "list" => of_elements("RPUSH", &|number| format!("{prefix}{number}")),
            "set" => of_elements("SADD", &|number| format!("{prefix}{number}")),
            "hyperloglog" => of_elements("PFADD", &|number| format!("{prefix}{number}")),
            "sorted-set" => of_elements("ZADD", &|number| format!("{number} {prefix}{number}")),
            "hash" => of_elements("HSET", &|number| format!("{prefix}{number} {number}")),
            "geo" => of_elements("GEOADD", &|number| format!("{} 1 {prefix}{number}", number % 90)),
            "stream" => {
                let entries = (1..=count.min(6)).map(|id| words(&["XADD", key, &id.to_string(), "e1", "1"]));
                let mut commands = Vec::from_iter(entries);
                commands.push(words(&["XGROUP", "CREATE", key, "g1", &one_of(rng, "0 0 1 $")]));
                if chance(rng, 0.5) {
                    commands.push(words(&[
                        "XREADGROUP",
                        "GROUP",
                        "g1",
                        "c1",
                        "COUNT",
                        "2",
                        "STREAMS",
                        key,
                        ">",
                    ]));
                }
                commands
            }
            _ => Vec::new(),
        };
        if chance(rng, 0.25) {
            commands.push(words(&["PEXPIRE", key, &pick(rng, &MILLISECONDS).to_string()]));
        }
        commands
    }
}

impl Values {
    /// A value that fits the argument. The documentation gives only a type and a name, so the name has to tell the rest.
    /// Counts, indexes and capacities stay small, since a server rightly allocates or computes as much as they ask for.
    fn draw(
        &self,
        rng: &mut ChaCha8Rng,
        command: &Command,
        argument: &Argument,
        keys: &[String; 2],
    ) -> String {
        let has =
            |parts: &str| parts.split(' ').any(|part| argument.name.split('-').any(|word| word == part));
        let token = argument.token.as_deref().unwrap_or_default();
        let is_range = has("min max start end stop");
        let list = match argument.kind.as_str() {
            "key" => return keys[usize::from(chance(rng, 0.35))].clone(),
            "unix-time" => {
                let time = self.start_ms + *pick(rng, &[0, 1_000, 3_000, 5_000, 900_000]);
                return if has("seconds") { time / 1_000 } else { time }.to_string();
            }
            "pattern" => "* e* nosort #",
            _ if token == "BLOCK" => "1 30",
            _ if has("timeout") => "0.001 0.03",
            "integer" if has("milliseconds ms") && chance(rng, 0.9) => {
                return pick(rng, &MILLISECONDS).to_string();
            }
            "integer" if has("seconds milliseconds ms") => "-1 0 1 1 2 900 900",
            "integer" if has("increment decrement value") && chance(rng, 0.15) => {
                "9223372036854775807 -9223372036854775808 2147483648"
            }
            "integer" if is_range || has("index") => "0 0 1 2 -1 -1 -2 100 -100",
            "integer" => "0 0 1 1 1 2 2 3 5 -1 100",
            // A score of -0 reads as 0, but changes the digest in only some encodings.
            "double" => "0 1 1 2 -1 0.1 1.5 0 40 1e17 inf -inf",
            _ if has("group groupname") => "g1 g1 g1 g2",
            _ if has("consumer consumername") => "c1 c2",
            _ if has("encoding") => "u1 u2 i4 u8 i16 u63 i64",
            _ if has("path") => "$ $ $.e1 $..e1 $[0]",
            _ if has("threshold time") => "0 0 1 2 3 100",
            _ if command.name == "xreadgroup" && has("id") => "> > > 0 1",
            _ if command.group == "stream" && (has("id ids") || is_range) => "0 1 1 2 2 3 4 7 7-1 9-* - + $",
            _ if is_range => "0 0 1 2 -1 (1 -inf +inf - + [e1 (e2",
            _ => return self.text(rng),
        };
        one_of(rng, list)
    }

    /// Mostly an element that [`DataCommands::fill`] writes too, and otherwise a text about as long as a limit.
    fn text(&self, rng: &mut ChaCha8Rng) -> String {
        match below(rng, 20) {
            0 => String::new(),
            1 => one_of(rng, "-1 0.5 9223372036854775807 007 [1,2] {\"e1\":1}"),
            2 | 3 if !self.limits.lengths.is_empty() => {
                format!("{{bytes {}}}", around(rng, &self.limits.lengths))
            }
            _ => one_of(rng, "0 1 2 e0 e1 e2"),
        }
    }

    fn element_count(&self, rng: &mut ChaCha8Rng) -> u64 {
        let count = if self.limits.counts.is_empty() { 1 } else { around(rng, &self.limits.counts).max(1) };
        // A long list of elements makes a scenario slow to read, so large limits are met less often.
        if chance(rng, if count < 20 { 0.5 } else { 0.05 }) { count } else { 1 + below(rng, 5) }
    }
}

/// One of the limits, or the number below or above it.
fn around(rng: &mut ChaCha8Rng, limits: &[u64]) -> u64 {
    (pick(rng, limits) + below(rng, 3)).saturating_sub(1)
}
