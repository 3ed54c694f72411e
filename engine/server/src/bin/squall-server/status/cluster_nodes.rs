//! What CLUSTER NODES shows that is wrong: failed nodes, shards that have lost their replicas, and open slots.

/// One line of CLUSTER NODES.
struct Node<'a> {
    id: &'a str,
    address: &'a str,
    flags: &'a str,
    primary: &'a str,
    slots: Vec<&'a str>,
}

impl<'a> Node<'a> {
    fn parse(line: &'a str) -> Option<Node<'a>> {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [id, address, flags, primary, _, _, _, _, ref slots @ ..] = fields[..] else { return None };
        Some(Node { id, address: address.split('@').next()?, flags, primary, slots: slots.to_vec() })
    }

    fn has(&self, flag: &str) -> bool {
        self.flags.split(',').any(|its| its == flag)
    }

    fn is_down(&self) -> bool {
        self.has("fail") || self.has("fail?") || self.has("noaddr")
    }

    fn name(&self) -> &str {
        if self.has("noaddr") { self.id } else { self.address }
    }
}

pub fn faults(text: &str) -> Vec<String> {
    let nodes: Vec<Node<'_>> = text.lines().filter_map(Node::parse).collect();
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
            c 10.0.0.3:1@2 master - 0 0 2 connected 100-16383\n";
        assert_eq!(faults(well), [""; 0]);
        assert_eq!(
            faults(&well.replace("slave", "slave,fail")),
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
