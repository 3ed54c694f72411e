//! `shards.conf`: how the data in `dir` is divided. A server with one node has no such file. Only release 0.2.0
//! wrote `cluster no`.
//!
//! ```text
//! version 1
//! shards 4
//! cluster no
//! whole-databases 1 2
//! ```

use std::collections::BTreeSet;
use std::fmt;

use squall_commands::config::Config;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Layout {
    pub count: u16,
    /// The shards are members of a cluster, which decides on their slots.
    pub is_in_cluster: bool,
    pub whole_databases: BTreeSet<usize>,
}

impl Layout {
    pub const FILE: &str = "shards.conf";
    /// Exists while the layout changes.
    pub const JOURNAL: &str = "shards.journal";
    /// Release 0.2.0 put this in the place of one server's files, so that a program that knows no shards does not start empty.
    pub const PLACEHOLDER: &str =
        "The data is in the folders shard-*. See shards.conf, and keep this file.\n";
    /// The content of the file while a backup is being restored.
    pub const RESTORING: &str = "restoring\n";
    pub const SINGLE: Layout = Layout { count: 1, is_in_cluster: false, whole_databases: BTreeSet::new() };

    /// The layout that a server with this configuration writes.
    pub fn of(config: &Config) -> Layout {
        let count = config.shards;
        Layout { count, is_in_cluster: count > 1, ..Layout::SINGLE }
    }

    pub fn parse(text: &[u8]) -> Result<Layout, &'static str> {
        let text = String::from_utf8_lossy(text);
        let words: Vec<&str> = text.split_whitespace().collect();
        let layout = match &words[..] {
            _ if text == Layout::RESTORING => return Err("a restore is not finished. Run it again"),
            [
                "version",
                "1",
                "shards",
                count,
                "cluster",
                cluster @ ("yes" | "no"),
                "whole-databases",
                whole @ ..,
            ] => {
                let count = count.parse().ok().filter(|count| *count > 1);
                let whole = whole.iter().map(|db| db.parse().ok()).collect();
                let is_in_cluster = *cluster == "yes";
                count.zip(whole).map(|(count, whole_databases)| Layout {
                    count,
                    is_in_cluster,
                    whole_databases,
                })
            }
            ["version", version, ..] if *version != "1" => return Err("a newer release has written it"),
            _ => None,
        };
        layout.ok_or("it is damaged")
    }

    /// Empty for `dir` itself. The first member of a cluster stays there, so its files never move.
    pub fn folder(&self, index: u16) -> String {
        let is_in_dir = index == 0 && (self.count == 1 || self.is_in_cluster);
        if is_in_dir { String::new() } else { format!("shard-{index}") }
    }

    pub fn folders(&self) -> Vec<String> {
        (0..self.count).map(|index| self.folder(index)).collect()
    }

    /// The configuration under which a node reads one shard of this layout, outside a cluster.
    pub fn config_of(&self, server: &Config, index: u16) -> Config {
        let whole = self.whole_databases.iter().copied().filter(|db| *db < server.database_count());
        let config = Config { cluster_whole_databases: whole.collect(), ..server.clone() };
        if self.count == 1 { config } else { config.for_shard(index, self.count) }
    }
}

impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cluster = if self.is_in_cluster { "yes" } else { "no" };
        write!(f, "version 1\nshards {}\ncluster {cluster}\nwhole-databases", self.count)?;
        self.whole_databases.iter().try_for_each(|db| write!(f, " {db}"))?;
        writeln!(f)
    }
}
