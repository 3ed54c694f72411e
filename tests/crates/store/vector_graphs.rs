//! The graph with vectors that no vector set has: of double precision, compared by their Euclidean distance.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_store::hnsw::{Graph, Query, Vectors};

const DIM: usize = 6;
const LINKS_MAX: usize = 8;
const CANDIDATES: usize = 100;

/// The vectors by the numbers of their nodes: a uid, followed by the components.
struct Points(Vec<Vec<u8>>);

impl Vectors for Points {
    fn vector(&self, node: u32) -> &[u8] {
        &self.0[node as usize]
    }

    fn distance(&self, one: &[u8], other: &[u8]) -> f32 {
        let components =
            |vector: &[u8]| vector[8..].as_chunks::<8>().0.to_vec().into_iter().map(f64::from_le_bytes);
        components(one).zip(components(other)).map(|(a, b)| (a - b).powi(2)).sum::<f64>().sqrt() as f32
    }

    fn uid(&self, vector: &[u8]) -> u64 {
        u64::from_le_bytes(*vector.first_chunk().expect("a vector begins with its uid"))
    }
}

fn point(uid: u64, rng: &mut ChaCha8Rng) -> Vec<u8> {
    let components = (0..DIM).flat_map(|_| (f64::from(rng.next_u32()) / 1e9).to_le_bytes());
    uid.to_le_bytes().into_iter().chain(components).collect()
}

/// The share of the ten nearest nodes that searches find.
fn recall(graph: &Graph<u64>, points: &Points, rng: &mut ChaCha8Rng) -> f64 {
    let mut found = 0;
    for _ in 0..100 {
        let vector = point(0, rng);
        let search =
            |exhaustive| graph.search(points, &Query { vector: &vector, count: 10, kept: 40, exhaustive });
        let exact = search(true);
        assert!(exact.iter().all(|candidate| *graph.data(candidate.node) == candidate.uid));
        found += search(false).iter().filter(|candidate| exact.contains(candidate)).count();
    }
    found as f64 / 1000.0
}

#[test]
fn the_nearest_points_are_found() {
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    let (mut graph, mut points) = (Graph::empty(LINKS_MAX), Points(Vec::new()));
    for uid in 0..2000 {
        points.0.push(point(uid, rng));
        let level = graph.drawn_level(&uid.to_le_bytes());
        let node = graph.push(uid, level);
        graph.link_new(&points, node, CANDIDATES);
    }
    assert!(recall(&graph, &points, rng) > 0.95);
    for _ in 0..1000 {
        let node = rng.next_u32() % graph.len() as u32;
        graph.swap_remove(&points, node);
        points.0.swap_remove(node as usize);
    }
    assert_eq!(graph.len(), 1000);
    assert!(recall(&graph, &points, rng) > 0.95);
}
