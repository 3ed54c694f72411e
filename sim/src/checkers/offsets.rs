//! Impossible replication offsets. Within one process and one replication ID, a primary's offset never decreases, and
//! no replica is ahead of its primary. A replica's own offset may decrease: if it is told to follow a node with older
//! data, it takes over that node's dataset.

use std::collections::BTreeMap;

use squall_clock::Mono;

/// The role, replication ID and offset of one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OffsetSample {
    /// When the request was sent. The offset was valid at some moment between this time and `answered`.
    pub at: Mono,
    /// When the reply arrived.
    pub answered: Mono,
    /// The name of the node.
    pub node: String,
    /// The number of the process, counted in starts of the machine.
    pub start: u32,
    /// Whether the node was a primary.
    pub is_primary: bool,
    /// The replication ID.
    pub replid: String,
    /// The replication offset.
    pub offset: u64,
}

/// Two samples that contradict each other.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ImpossibleOffset {
    /// The earlier sample.
    pub earlier: OffsetSample,
    /// The later sample, which contradicts it.
    pub later: OffsetSample,
}

/// Finds the samples of primaries that contradict an earlier sample. `positions` must be sorted by the time of the
/// request.
pub fn impossible_offsets(positions: &[OffsetSample]) -> Vec<ImpossibleOffset> {
    let mut found = Vec::new();
    let mut last: BTreeMap<(&str, u32, &str), &OffsetSample> = BTreeMap::new();
    // The samples of replicas by replication ID, sorted by offset.
    let mut of_replicas: BTreeMap<&str, Vec<&OffsetSample>> = BTreeMap::new();
    for position in positions {
        let mut report = |earlier: &OffsetSample| {
            found.push(ImpossibleOffset { earlier: earlier.clone(), later: position.clone() });
        };
        if position.is_primary {
            let process = (position.node.as_str(), position.start, position.replid.as_str());
            // Overlapping samples may have been taken in either order.
            let went_back =
                |before: &&OffsetSample| before.offset > position.offset && before.answered <= position.at;
            if let Some(before) = last.insert(process, position).filter(went_back) {
                report(before);
            }
            // A replica's higher offset is impossible only if it was reported before the primary was asked.
            // Otherwise the primary may have written more in between.
            let known = of_replicas.get(position.replid.as_str()).into_iter().flatten().rev();
            let mut ahead = known.take_while(|known| known.offset > position.offset);
            if let Some(ahead) = ahead.find(|ahead| ahead.answered < position.at) {
                report(ahead);
            }
        } else {
            let known = of_replicas.entry(&position.replid).or_default();
            let place = known.partition_point(|other| other.offset <= position.offset);
            known.insert(place, position);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(second: u64, node: &str, is_primary: bool, offset: u64) -> OffsetSample {
        let (at, replid) = (Mono(second * 1_000_000_000), "h".to_owned());
        OffsetSample { at, answered: at, node: node.to_owned(), start: 1, is_primary, replid, offset }
    }

    #[test]
    fn offsets_that_go_back_or_ahead_are_found() {
        let healthy = [
            position(1, "a", true, 100),
            position(1, "b", false, 110),
            position(2, "a", true, 120),
            position(2, "b", false, 120),
        ];
        assert_eq!(impossible_offsets(&healthy), []);
        let mut follows_another = healthy.to_vec();
        follows_another.push(position(3, "b", false, 90));
        assert_eq!(impossible_offsets(&follows_another), []);
        let mut back = healthy.to_vec();
        back.push(position(3, "a", true, 119));
        assert_eq!(impossible_offsets(&back)[0].later.offset, 119);
        let mut ahead = healthy.to_vec();
        ahead.insert(2, position(1, "b", false, 500));
        let found = impossible_offsets(&ahead);
        assert_eq!((found[0].earlier.offset, found[0].later.node.as_str()), (500, "a"));
        let restarted =
            [position(1, "a", true, 100), OffsetSample { start: 2, ..position(3, "a", true, 90) }];
        assert_eq!(impossible_offsets(&restarted), []);
    }
}
