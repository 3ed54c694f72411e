//! The file that `squall new` writes: a set-up, a workload and a fault, and variants with the usual remedies.

use std::fmt::Write;

use clap::ValueEnum;

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Setup {
    /// A primary with replicas, and three sentinels
    Sentinel,
    /// A cluster of three shards
    Cluster,
    /// Squall's servers that elect their primary and lose no write
    Group,
    /// A primary with replicas; a person promotes one
    Replicas,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Servers {
    /// With the timing and behaviour of Redis
    Redis,
    /// With Squall's own
    Squall,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Work {
    /// A job queue
    Jobs,
    /// Writes that must be kept
    Writes,
    /// Counters
    Counters,
    /// Values that are set and read
    Cache,
    /// Locks with leases
    Locks,
    /// Locks whose token the resource checks
    FencedLocks,
    /// A rate limiter
    RateLimiter,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Trouble {
    /// The primary is cut off, with all else in its place
    Partition,
    /// The primary's process is killed
    Crash,
    /// The primary's process stands still
    Pause,
    /// The primary's machine vanishes, and never returns
    Loss,
    /// Impatient clients send more than the primary can serve
    Overload,
}

#[derive(Clone, Copy, Debug)]
pub struct Answers {
    pub setup: Setup,
    pub servers: Servers,
    /// Each primary has this many replicas, from 1 to 6. In a group, the number is even.
    pub replicas: usize,
    /// The machines stand in this many data centres, from 1 to 3.
    pub places: usize,
    pub work: Work,
    pub trouble: Trouble,
}

const PLACES: [&str; 3] = ["east", "west", "north"];
const MIN_REPLICAS: &str = "server.min-replicas-to-write = 1\nserver.min-replicas-max-lag = 2\n";
const WAIT: &str = "clients.work.wait = { replicas = 1, within = \"500ms\" }\n";

/// A core this slow serves a few hundred writes a second, so that an overload is cheap to simulate.
const OVERLOADED_CPU_SPEED: f64 = 0.01;
const OVERLOAD_VARIANTS: &str = "\n# Each variant changes the file above, and is a row of the table.\n[variant.as-it-is]\n\n\
    [variant.small-pool]\nclients.spike.work.in_flight = 8\n\n[variant.faster-core]\ncpu_speed = 0.1\n";

impl Work {
    /// Returns the subject of the title, the fields of the workload, and the measure that should be zero.
    fn parts(self) -> [&'static str; 3] {
        match self {
            Work::Jobs => ["A job queue", "\"reliable-queues\", reads = 0.4", "missing-deliveries"],
            Work::Writes => ["Writes", "\"appends\"", "lost-writes"],
            Work::Counters => ["Counters", "\"counters\"", "lost-writes"],
            Work::Cache => ["A cache", "\"registers\", reads = 0.7", "stale-reads"],
            Work::Locks => ["Locks", "\"locks\", lease = \"2s\"", "mutual-exclusion-violations"],
            Work::FencedLocks => ["Fenced locks", "\"fenced-locks\", lease = \"2s\"", "fencing-violations"],
            Work::RateLimiter => {
                ["A rate limiter", "\"rate-limits\", limit = 10, lease = \"1s\"", "rate-limit-violations"]
            }
        }
    }
}

impl Answers {
    pub fn to_file(self) -> String {
        let [subject, _, measure] = self.work.parts();
        let (event, trouble) = self.trouble_tables();
        let speed = if self.trouble == Trouble::Overload { OVERLOADED_CPU_SPEED } else { 1.0 };
        let without = match self.trouble {
            Trouble::Loss => format!("without = [\"{}\"]\n", self.nodes()[0]),
            _ => String::new(),
        };
        let kind = match (self.setup, self.servers) {
            (Setup::Group, _) => "group = true",
            (_, Servers::Redis) => "compatible = \"redis\"",
            (_, Servers::Squall) => "compatible = \"squall\"",
        };
        [
            "# `squall help format` explains every field, `squall measures` what can be expected.\n"
                .to_owned(),
            format!("title = \"{subject} while the primary{event}\"\nstrict = true\n{kind}\n"),
            format!("cpu_speed = {speed:<22?}# work takes time; 1.0 is an ordinary core\n"),
            self.server_tables(),
            self.clients_and_places(),
            trouble,
            self.orders(),
            format!("\n[recovery]\nwithin = \"180s\"\n{without}\n[[expect]]\nmeasure = \"{measure}\"\nat_most = 0\n"),
            self.variants(),
        ]
        .concat()
    }

    /// Returns the end of the title, and the tables that bring the trouble about.
    fn trouble_tables(self) -> (&'static str, String) {
        let primary = &self.nodes()[0];
        let passing = |fault: &str| format!("\n[[fault]]\nat = \"10s\"\nfor = \"20s\"\nfault = {fault}\n");
        match self.trouble {
            // With one data centre the file has no zones, so the partition has to name machines.
            Trouble::Partition if self.places > 1 => (
                "'s data centre is cut off for 20 s",
                passing("\"partition\"\nleft = [\"east\"]\nright = [\"*\"]"),
            ),
            Trouble::Partition => (
                " is cut off with a client for 20 s",
                passing(&format!("\"partition\"\nleft = [\"{primary}\", \"app1\"]\nright = [\"*\"]")),
            ),
            Trouble::Crash => (" is down for 20 s", passing(&format!("\"crash\"\nnode = \"{primary}\""))),
            Trouble::Pause => {
                (" stands still for 20 s", passing(&format!("\"pause\"\nnode = \"{primary}\"")))
            }
            Trouble::Loss => (
                " is lost for good",
                format!(
                    "\n[[fault]]\nat = \"10s\"\nfault = \"power-loss\"\nnode = \"{primary}\"\n\n\
                     [faults]\npermanent = true\n"
                ),
            ),
            Trouble::Overload => (
                " is overloaded for 3 s",
                format!(
                    "\n[[clients]]\nname = \"spike\"\nwork = {{ kind = \"appends\", rate = 1500, from = \"10s\", \
                     until = \"13s\", in_flight = 500, pool = true, retries = 2{} }}\n\n\
                     [faults]\nduration = \"30s\"\n\n[[expect]]\nmeasure = \"metastable-failures\"\nat_most = 0\n",
                    self.slots()
                ),
            ),
        }
    }

    /// Returns the field that puts the keys of a cluster's clients into the shard that the trouble hits.
    fn slots(self) -> &'static str {
        if self.setup == Setup::Cluster { ", slots = [0, 5000]" } else { "" }
    }

    /// Returns the names of the nodes. The first one is the primary that the fault hits.
    fn nodes(self) -> Vec<String> {
        let rows = ('a'..='w').take(self.replicas + 1);
        match self.setup {
            Setup::Cluster => {
                rows.flat_map(|row| (1..=3).map(move |shard| format!("{row}{shard}"))).collect()
            }
            _ => rows.map(String::from).collect(),
        }
    }

    fn server_tables(self) -> String {
        let mut text =
            "\n[server]                          # as in redis.conf\nappendonly = true\n".to_owned();
        if self.setup == Setup::Cluster {
            return format!(
                "{text}cluster-node-timeout = 5000\n\n[cluster]\nprimaries = 3\nreplicas = {}\n",
                self.replicas
            );
        }
        for name in self.nodes() {
            let follows = if name == "a" || self.setup == Setup::Group { "" } else { "replica_of = \"a\"\n" };
            let _ = write!(text, "\n[[node]]\nname = \"{name}\"\n{follows}");
        }
        if self.setup == Setup::Sentinel {
            text.push_str("\n[[sentinel]]                      # s1 to s3\nconfig = { down-after-milliseconds = 5000 }\n");
        }
        text
    }

    /// Writes the clients and the places. The first place has the primary and one sentinel, so that the others can do
    /// without it.
    fn clients_and_places(self) -> String {
        let slots = self.slots();
        let clients = |name: &str| {
            format!(
                "\n[[clients]]\nname = \"{name}\"\ncount = 4\nwork = {{ kind = {}, rate = 20{slots} }}\n",
                self.work.parts()[1]
            )
        };
        if self.places == 1 {
            return clients("app");
        }
        let sentinels: Vec<String> =
            (1..=3).filter(|_| self.setup == Setup::Sentinel).map(|number| format!("s{number}")).collect();
        let place_of = |number: usize| number.checked_sub(1).map_or(0, |other| 1 + other % (self.places - 1));
        let nodes = self.nodes();
        let mut text = String::new();
        for (place, name) in PLACES.iter().take(self.places).enumerate() {
            let app = format!("{name}-app");
            let numbered = nodes.iter().enumerate().chain(sentinels.iter().enumerate());
            let own = numbered.filter(|(number, _)| place_of(*number) == place).map(|(_, machine)| machine);
            let machines: Vec<&String> = own.chain([&app]).collect();
            let _ = write!(text, "{}\n[[zone]]\nname = \"{name}\"\nmachines = {machines:?}\n", clients(&app));
            for other in &PLACES[..place] {
                let _ = write!(
                    text,
                    "\n[[route]]\nbetween = [\"{other}\", \"{name}\"]\nlink = {{ latency = \"5ms\" }}\n"
                );
            }
        }
        text
    }

    fn orders(self) -> String {
        // The other set-ups fail over without an operator, and nobody replaces a primary for being busy.
        if self.setup != Setup::Replicas || self.trouble == Trouble::Overload {
            return String::new();
        }
        let mut text = "\n[[operator]]\nat = \"15s\"\ndo = \"promote\"\nnode = \"b\"\n".to_owned();
        // The fault lasts from 10 s to 30 s, so the old primary is told a second after its return.
        let old_primary = (self.trouble != Trouble::Loss).then_some((31, "a"));
        for (at, node) in self.nodes()[2..].iter().map(|node| (15, node.as_str())).chain(old_primary) {
            let _ = write!(
                text,
                "\n[[operator]]\nat = \"{at}s\"\ndo = \"replicate\"\nnode = \"{node}\"\nof = \"b\"\n"
            );
        }
        text
    }

    fn variants(self) -> String {
        if self.trouble == Trouble::Overload {
            return OVERLOAD_VARIANTS.to_owned();
        }
        // The other variants are remedies for asynchronous replication, which a group does not use.
        if self.setup == Setup::Group {
            return String::new();
        }
        let sooner = match self.setup {
            Setup::Sentinel => "sentinel.config.down-after-milliseconds = 1000\n",
            Setup::Cluster => "server.cluster-node-timeout = 1000\n",
            _ => "operator.1.at = \"11s\"\n",
        };
        let other = if self.servers == Servers::Redis { "squall" } else { "redis" };
        let setup = self.setup.to_possible_value().expect("every set-up is an answer");
        let setup = setup.get_name();
        let mut text = format!(
            "\n# Each variant changes the file above, and is a row of the table.\n[variant.as-it-is]\n\n\
             [variant.sooner]\n{sooner}\n[variant.min-replicas]\n{MIN_REPLICAS}\n[variant.wait]\n{WAIT}\n\
             [variant.{other}-{setup}]\ncompatible = \"{other}\"\n"
        );
        // The variant makes a group of the primary and its replicas. It is offered only for an odd number of
        // members, since an even number can split into halves of which neither has a majority.
        if self.replicas.is_multiple_of(2) {
            text.push_str("\n[variant.squall-group]\ncompatible = \"squall\"\ngroup = true\n");
            // A group elects its primary, so the orders for a manual failover have to go.
            text.extend((self.setup == Setup::Replicas).then_some("operator = []\n"));
        }
        text
    }
}
