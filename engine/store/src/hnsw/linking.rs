//! Building the graph: linking new nodes, and closing the gaps that removed ones leave.
//!
//! Links are mutual, so that a node can be removed without looking for those that lead to it. The graph follows
//! from the order of changes alone: the level of a node from its name, ties from age. So a replica or a restarted
//! server, which loads the graph, continues it in the same way.

use super::{Candidate, Graph, Vectors};

/// How many of a node's longest links are examined for one that others make superfluous.
const EXAMINED_LINKS: usize = 8;
/// How many neighbours of a removed node are compared with each other at once.
const RECONNECTED_AT_ONCE: usize = 128;

/// Two former neighbours of a removed node, by their indices.
struct Pair {
    distance: Candidate,
    ends: [usize; 2],
}

impl<T: Clone> Graph<T> {
    /// Links a new node, which has no links yet. `candidates_max`: how many nodes to choose from.
    pub fn link_new(&mut self, vectors: &impl Vectors, node: u32, candidates_max: usize) {
        if let Some(entry) = self.entry() {
            let vector = vectors.vector(node);
            let (level, top) = (self.level(node), self.level(entry));
            let mut nearest = vec![vectors.candidate(vector, entry)];
            for above in (level + 1..=top).rev() {
                nearest = self.search_level(vectors, vector, &nearest, 1, above);
            }
            for level in (0..=level.min(top)).rev() {
                nearest = self.search_level(vectors, vector, &nearest, candidates_max, level);
                self.link_with_nearest(vectors, node, &nearest, level);
            }
        }
        // Until now searches could not begin at the node, from which no links led anywhere.
        self.add_rank(vectors, node);
    }

    /// Prefers candidates in different directions: one that is nearer to a chosen candidate than to the node
    /// can be reached through it.
    fn link_with_nearest(&mut self, vectors: &impl Vectors, node: u32, nearest: &[Candidate], level: usize) {
        let (mut chosen, mut pruned) = (Vec::<Candidate>::new(), Vec::new());
        for candidate in nearest {
            if chosen.len() == self.links_max {
                break;
            }
            let is_apart =
                |other: &Candidate| vectors.distance_between(candidate.node, other.node) > candidate.distance;
            let list = if chosen.iter().all(is_apart) { &mut chosen } else { &mut pruned };
            list.push(*candidate);
        }
        let mut linked = 0;
        for candidate in chosen.iter().chain(&pruned) {
            if linked == self.links_max {
                return;
            }
            // The first links keep the node reachable, even if all its neighbours have nearer ones.
            if self.make_room(vectors, candidate, level, linked < self.links_max / 2) {
                self.link(node, candidate.node, level);
                linked += 1;
            }
        }
    }

    /// Makes room for one more link of a candidate, with the candidate's distance. Gives up a longer link, or any if
    /// `force`, but none of a node that has few. Returns false if there is none to give up.
    fn make_room(
        &mut self,
        vectors: &impl Vectors,
        candidate: &Candidate,
        level: usize,
        force: bool,
    ) -> bool {
        let links = self.links(candidate.node, level);
        if links.len() < self.capacity(level) {
            return true;
        }
        let vector = vectors.vector(candidate.node);
        let mut links: Vec<Candidate> =
            links.iter().map(|linked| vectors.candidate(vector, *linked)).collect();
        links.sort_unstable();
        let can_go = |link: &&Candidate| {
            (force || link.distance > candidate.distance)
                && self.links(link.node, level).len() > self.links_max / 2
        };
        let is_superfluous = |link: &&Candidate| {
            let nearer = links.iter().take_while(|other| other < link);
            nearer.into_iter().any(|other| vectors.distance_between(other.node, link.node) < link.distance)
        };
        let longest = || links.iter().rev().filter(can_go);
        let given_up = longest().take(EXAMINED_LINKS).find(is_superfluous).or(longest().next()).copied();
        if let Some(link) = given_up {
            self.unlink(candidate.node, link.node, level);
        }
        given_up.is_some()
    }

    /// Removes all links of a node, and links its neighbours with each other.
    pub(super) fn unlink_all(&mut self, vectors: &impl Vectors, node: u32) {
        for level in 0..=self.level(node) {
            let mut neighbours = self.links(node, level).to_vec();
            neighbours.iter().for_each(|neighbour| self.unlink(node, *neighbour, level));
            neighbours.sort_unstable_by_key(|neighbour| vectors.uid(vectors.vector(*neighbour)));
            // Each group begins with the last one of the group before, so that all are connected.
            let mut first = 0;
            while first + 1 < neighbours.len() {
                let end = neighbours.len().min(first + RECONNECTED_AT_ONCE);
                self.reconnect(vectors, &neighbours[first..end], level);
                first = end - 1;
            }
        }
    }

    /// Replaces the paths that led through a removed node: links the nearest pairs of its neighbours, until all
    /// are connected and each has a new link, as far as there is room.
    fn reconnect(&mut self, vectors: &impl Vectors, neighbours: &[u32], level: usize) {
        // Connected neighbours have the same number.
        let mut parts: Vec<usize> = (0..neighbours.len()).collect();
        let mut pairs = Vec::new();
        for (one, node) in neighbours.iter().enumerate() {
            let links = self.links(*node, level);
            for (other, other_node) in neighbours.iter().enumerate().skip(one + 1) {
                if links.contains(other_node) {
                    join(&mut parts, one, other);
                } else {
                    let distance = vectors.candidate(vectors.vector(*node), *other_node);
                    pairs.push(Pair { distance, ends: [one, other] });
                }
            }
        }
        pairs.sort_unstable_by_key(|pair| (pair.distance, pair.ends));
        let mut is_served = vec![false; neighbours.len()];
        for Pair { ends: [one, other], .. } in pairs {
            let has_room = |end: usize| self.links(neighbours[end], level).len() < self.capacity(level);
            let is_wanted = parts[one] != parts[other] || !is_served[one] && !is_served[other];
            if is_wanted && has_room(one) && has_room(other) {
                self.link(neighbours[one], neighbours[other], level);
                join(&mut parts, one, other);
                (is_served[one], is_served[other]) = (true, true);
            }
        }
    }

    /// How many links a node can have on a level.
    pub fn capacity(&self, level: usize) -> usize {
        if level == 0 { 2 * self.links_max } else { self.links_max }
    }

    #[inline]
    pub fn links(&self, node: u32, level: usize) -> &[u32] {
        match level.checked_sub(1) {
            None => self.lowest_links.of(node),
            Some(upper) => &self.node(node).upper_links[upper],
        }
    }

    pub fn link(&mut self, one: u32, other: u32, level: usize) {
        for (node, linked) in [(one, other), (other, one)] {
            match level {
                0 => self.lowest_links.add(node, linked),
                _ => self.change_upper_links(node, level, |links| links.push(linked)),
            }
        }
    }

    fn unlink(&mut self, one: u32, other: u32, level: usize) {
        for (node, linked) in [(one, other), (other, one)] {
            match level {
                0 => self.lowest_links.remove(node, linked),
                _ => self.change_upper_links(node, level, |links| links.retain(|link| *link != linked)),
            }
        }
    }

    /// Tells the neighbours of a node that its number changes. The node keeps its links under the old number.
    pub(super) fn renumber(&mut self, from: u32, to: u32) {
        for level in 0..=self.level(from) {
            for neighbour in self.links(from, level).to_vec() {
                match level.checked_sub(1) {
                    None => self.lowest_links.renumber(neighbour, from, to),
                    Some(upper) => {
                        let links = &mut self.node_mut(neighbour).upper_links[upper];
                        links.iter_mut().filter(|link| **link == from).for_each(|link| *link = to);
                    }
                }
            }
        }
    }
}

fn join(parts: &mut [usize], one: usize, other: usize) {
    let (kept, joined) = (parts[one], parts[other]);
    parts.iter_mut().filter(|part| **part == joined).for_each(|part| *part = kept);
}
