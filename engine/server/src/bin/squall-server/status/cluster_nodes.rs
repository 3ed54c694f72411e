//! What CLUSTER NODES shows that is wrong: failed nodes, shards without a replica, and open slots.

/// One line of CLUSTER NODES.
pub struct Node<'a> {
    pub id: &'a str,
    pub address: &'a str,
    flags: &'a str,
    pub primary: &'a str,
    slots: Vec<&'a str>,
}

impl<'a> Node<'a> {
    fn parse(line: &'a str) -> Option<Node<'a>> {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [id, address, flags, primary, _, _, _, _, ref slots @ ..] = fields[..] else { return None };
        Some(Node { id, address: address.split('@').next()?, flags, primary, slots: slots.to_vec() })
    }

    pub fn has(&self, flag: &str) -> bool {
        self.flags.split(',').any(|its| its == flag)
    }

    pub fn is_down(&self) -> bool {
        self.has("fail") || self.has("fail?") || self.has("noaddr")
    }

    pub fn name(&self) -> &str {
        if self.has("noaddr") { self.id } else { self.address }
    }

    /// The slots that it owns.
    fn ranges(&self) -> impl Iterator<Item = (u32, u32)> {
        self.slots.iter().filter_map(|range| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            Some((first.parse().ok()?, last.parse().ok()?))
        })
    }

    pub fn slot_count(&self) -> u32 {
        self.ranges().map(|(first, last)| last.saturating_sub(first) + 1).sum()
    }
}

pub fn parse(text: &str) -> Vec<Node<'_>> {
    text.lines().filter_map(Node::parse).collect()
}

/// A text that is equal for nodes that know the same owners of slots.
pub fn owners(text: &str) -> String {
    let nodes = parse(text);
    let mut ranges: Vec<_> =
        nodes.iter().flat_map(|node| node.ranges().map(|range| (range, node.id))).collect();
    ranges.sort_unstable();
    format!("{ranges:?}")
}

pub fn faults(text: &str) -> Vec<String> {
    let nodes = parse(text);
    let has_replicas = nodes.iter().any(|node| node.has("slave"));
    let mut faults = Vec::new();
    for node in &nodes {
        if node.is_down() {
            let role = if node.has("slave") { "replica" } else { "primary" };
            let state = if node.has("fail") { "has failed" } else { "does not answer" };
            faults.push(format!("the {role} {} {state}", node.name()));
        }
        let mut replicas = nodes.iter().filter(|replica| replica.primary == node.id).peekable();
        if !node.slots.is_empty() && replicas.peek().is_some() && replicas.all(Node::is_down) {
            faults.push(format!("the primary {} has no replica left that could take over", node.name()));
        }
        if has_replicas && node.slot_count() > 0 && !nodes.iter().any(|replica| replica.primary == node.id) {
            faults.push(format!("the primary {} has no replica, though others have", node.name()));
        }
        // `[slot->-id]` or `[slot-<-id]`
        let open = node.slots.iter().filter_map(|slot| Some(slot.strip_prefix('[')?.split_once('-')?.0));
        let open: Vec<&str> = open.collect();
        if let Some(first) = open.first() {
            let slots = match open.len() {
                1 => format!("slot {first} is"),
                count => format!("slot {first} and {} more are", count - 1),
            };
            faults.push(format!("{slots} open: unless it is being migrated, run redis-cli --cluster fix"));
        }
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_nodes_lone_primaries_and_open_slots_are_named() {
        let well = "a 10.0.0.1:1@2 myself,master - 0 0 1 connected 0-99\nb 10.0.0.2:1@2,host slave a 0 0 1 connected\n\
            c 10.0.0.3:1@2 master - 0 0 2 connected 100-16383\nd 10.0.0.4:1@2 slave c 0 0 2 connected\n";
        assert_eq!(faults(well), [""; 0]);
        assert_eq!(
            faults(&well.replace("slave c", "slave a")),
            ["the primary 10.0.0.3:1 has no replica, though others have"]
        );
        assert_eq!(
            faults(&well.replacen("slave", "slave,fail", 1)),
            [
                "the primary 10.0.0.1:1 has no replica left that could take over",
                "the replica 10.0.0.2:1 has failed"
            ]
        );
        assert_eq!(
            faults(&well.replace("0-99", "0-99 [7->-c] [200-<-c]")),
            ["slot 7 and 1 more are open: unless it is being migrated, run redis-cli --cluster fix"]
        );
    }
}
