//! The previews that `docs/stability.md` lists, and whether a node uses them. That is read from its settings
//! and its statistics.

use squall_cluster::needs_partial_mesh;
use squall_commands::table::Row;

use super::Node;

/// A part of the server that no swarm covers in full.
pub struct Preview {
    /// The words with which the preview's row in `docs/stability.md` begins.
    pub name: &'static str,
    /// Whether a node has the feature configured, or has used it.
    pub applies_to: fn(&Node) -> bool,
}

impl Preview {
    pub const ALL: &[Preview] = &[
        Preview::new("queries over several shards", |node| {
            // The node that asks and the nodes that answer all take part.
            node.engine.stats.has_queried_other_shards()
                || has_run(node, |row| matches!(row.command.name, "ft._shard" | "ts._shard"))
        }),
        Preview::new("the partial mesh", |node| node.cluster().is_some_and(needs_partial_mesh)),
        Preview::new("shards in a cluster", |node| node.config().shard.is_some()),
        Preview::new("clusters as sites", |node| is_site(node) && node.config().has_cluster_bus()),
    ];

    const fn new(name: &'static str, applies_to: fn(&Node) -> bool) -> Preview {
        Preview { name, applies_to }
    }

    /// The line for the log.
    pub fn notice(&self) -> String {
        format!("Preview: {}. This part is less tested than the others. See docs/stability.md", self.name)
    }
}

fn has_run(Node { engine, .. }: &Node, is_wanted: fn(&Row) -> bool) -> bool {
    engine.table.rows().iter().any(|row| engine.stats.has_ever_run(row.id) && is_wanted(row))
}

fn is_site(node: &Node) -> bool {
    !node.config().site_id.is_empty()
}
