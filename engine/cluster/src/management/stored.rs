//! What a managed node must not forget. It is kept as fields of its own line in nodes.conf:
//! `cluster-id=ID`, `promise=FOUNDER/ID`, `draining=yes` or `done`, `forgotten=NODE/SECONDS/NODE/SECONDS...`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{ClusterId, NodeId};

#[derive(Default)]
pub(crate) struct Stored {
    pub(super) cluster_id: Option<ClusterId>,
    /// A founder keeps its promise to itself until it has taken the slots.
    pub(super) promise: Option<Promise>,
    pub(super) is_draining: bool,
    /// It has left a cluster by draining. A node may also be told to drain before it has had one.
    pub(super) is_drained: bool,
    /// The nodes that were forgotten last, each with the Unix time of that.
    pub(super) tombstones: BTreeMap<NodeId, u64>,
}

/// A node counts for the founding of this cluster, and of no other.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Promise {
    pub founder: NodeId,
    pub cluster: ClusterId,
}

impl Stored {
    /// Appends the fields, each after a comma.
    pub fn write_fields(&self, line: &mut String) {
        let tombstones: Vec<String> =
            self.tombstones.iter().map(|(node, at)| format!("{node}/{at}")).collect();
        let fields = [
            self.cluster_id.map(|id| format!(",cluster-id={id}")),
            self.promise.map(|promise| format!(",promise={}/{}", promise.founder, promise.cluster)),
            self.is_draining.then(|| format!(",draining={}", if self.is_drained { "done" } else { "yes" })),
            (!tombstones.is_empty()).then(|| format!(",forgotten={}", tombstones.join("/"))),
        ];
        line.extend(fields.into_iter().flatten());
    }

    /// Reads the fields behind an address. None if one of them is damaged.
    pub fn parse(address: &str) -> Option<Stored> {
        let mut stored = Stored::default();
        for (name, value) in address.split(',').filter_map(|field| field.split_once('=')) {
            let mut parts = value.split('/');
            match name {
                "cluster-id" => stored.cluster_id = Some(ClusterId::parse(value)?),
                "promise" => {
                    let founder = NodeId::parse(parts.next()?.as_bytes())?;
                    stored.promise = Some(Promise { founder, cluster: ClusterId::parse(parts.next()?)? });
                }
                "draining" => {
                    (stored.is_draining, stored.is_drained) =
                        (matches!(value, "yes" | "done"), value == "done")
                }
                "forgotten" => {
                    while let Some(node) = parts.next() {
                        stored
                            .tombstones
                            .insert(NodeId::parse(node.as_bytes())?, parts.next()?.parse().ok()?);
                    }
                }
                _ => {}
            }
        }
        Some(stored)
    }
}
