//! Vectors: exact distances, filters, and a graph that finds nearly all that comparing with every vector finds.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_search::execute::Scorer;
use squall_search::query::Parameters;

use crate::store::Store;

const DIMENSION: usize = 8;

fn blob(numbers: &[f32]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_le_bytes()).collect()
}

fn draw(rng: &mut ChaCha8Rng) -> Vec<f32> {
    (0..DIMENSION).map(|_| rng.next_u32() as f32 / u32::MAX as f32 - 0.5).collect()
}

/// The keys and distances that a query with the vector `v` finds.
fn nearest(store: &mut Store, query: &str, vector: &[f32]) -> Vec<(String, f64)> {
    let parameters = Parameters::from([(b"v".to_vec(), blob(vector))]);
    let found = store.search("i", query, 2, &parameters, Scorer::default()).expect("the query is valid");
    let index = store.index("i");
    let name = found.distances.names().next().expect("distances have a name").to_vec();
    let hits = found.hits.iter().map(|hit| {
        let key = String::from_utf8_lossy(index.documents.key(hit.found.document)).into_owned();
        (key, found.distances.get(&name, hit.found.document).expect("every hit has a distance"))
    });
    hits.collect()
}

#[test]
fn the_nearest_come_first_by_every_metric() {
    let expected = [
        ("L2", vec![("a", 0.0), ("b", 2.0), ("c", 20.0)]),
        ("COSINE", vec![("a", 0.0), ("c", 0.4), ("b", 1.0)]),
        ("IP", vec![("c", -2.0), ("a", 0.0), ("b", 1.0)]),
    ];
    for (metric, expected) in expected {
        let mut store = Store::new();
        store.create(&format!(
            "FT.CREATE i SCHEMA f VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC {metric}"
        ));
        for (key, vector) in [("a", [1.0, 0.0]), ("b", [0.0, 1.0]), ("c", [3.0, 4.0])] {
            store.set_hash(key, &[("f", &blob(&vector))]);
        }
        let found = nearest(&mut store, "*=>[KNN 3 @f $v]", &[1.0, 0.0]);
        let rounded: Vec<(&str, f64)> =
            found.iter().map(|(key, distance)| (key.as_str(), (distance * 1e6).round() / 1e6)).collect();
        assert_eq!(rounded, expected, "{metric}");
    }
}

#[test]
fn a_graph_finds_nearly_all_that_a_comparison_with_all_finds() {
    let rng = &mut ChaCha8Rng::seed_from_u64(7);
    let mut store = Store::new();
    store.create(&format!(
        "FT.CREATE i SCHEMA f VECTOR FLAT 6 TYPE FLOAT32 DIM {DIMENSION} DISTANCE_METRIC L2 g VECTOR HNSW 8 TYPE \
         FLOAT32 DIM {DIMENSION} DISTANCE_METRIC L2 EF_RUNTIME 60 t TAG"
    ));
    for number in 0..1500 {
        let (vector, tag) = (blob(&draw(rng)), if number % 3 == 0 { b"x" } else { b"y" });
        store.set_hash(&format!("d{number}"), &[("f", &vector), ("g", &vector), ("t", tag)]);
    }
    // A vector that changes leaves its place in the graph.
    for number in 0..300 {
        let vector = blob(&draw(rng));
        store.set_hash(&format!("d{number}"), &[("f", &vector), ("g", &vector), ("t", b"x")]);
    }
    for filter in ["*", "@t:{x}"] {
        let mut found = 0;
        for _ in 0..50 {
            let vector = draw(rng);
            let exact = nearest(&mut store, &format!("({filter})=>[KNN 10 @f $v]"), &vector);
            let quick = nearest(&mut store, &format!("({filter})=>[KNN 10 @g $v]"), &vector);
            assert_eq!(exact.len(), 10);
            found += quick.iter().filter(|one| exact.contains(one)).count();
        }
        assert!(found > 475, "{found} of 500 with {filter}");
    }
}

#[test]
fn a_filter_costs_no_recall_at_default_settings() {
    let rng = &mut ChaCha8Rng::seed_from_u64(8);
    let mut store = Store::new();
    store.create(&format!(
        "FT.CREATE i SCHEMA f VECTOR FLAT 6 TYPE FLOAT32 DIM {DIMENSION} DISTANCE_METRIC L2 g VECTOR HNSW 10 TYPE \
         FLOAT32 DIM {DIMENSION} DISTANCE_METRIC L2 M 4 EF_CONSTRUCTION 20 n NUMERIC"
    ));
    for number in 0..2000 {
        let vector = blob(&draw(rng));
        store.set_hash(
            &format!("d{number}"),
            &[("f", &vector), ("g", &vector), ("n", (number % 100).to_string().as_bytes())],
        );
    }
    for percent in [1, 10, 50, 90] {
        let mut along_graph = 0;
        for _ in 0..10 {
            let vector = draw(rng);
            let mut by =
                |search: &str| nearest(&mut store, &format!("@n:[0 ({percent}]=>[KNN 10 {search}]"), &vector);
            let exact = by("@f $v");
            assert_eq!(by("@g $v"), exact, "{percent} %");
            along_graph += by("@g $v HYBRID_POLICY BATCHES").iter().filter(|one| exact.contains(one)).count();
        }
        assert!(along_graph >= 95, "{along_graph} of 100 with {percent} %");
    }
}

/// Such graphs are built by sketches. Those cannot tell apart vectors that lie close together, far from the origin.
#[test]
fn a_graph_of_long_vectors_finds_the_nearest_wherever_they_lie() {
    for (metric, offset) in [("L2", 0.0), ("L2", 1000.0), ("COSINE", 0.0), ("COSINE", 30.0), ("IP", 0.0)] {
        let rng = &mut ChaCha8Rng::seed_from_u64(9);
        let mut long = || {
            (0..70)
                .zip(draw(rng).repeat(9))
                .map(|(at, one)| one + offset * (1 + at) as f32 / 70.0)
                .collect::<Vec<_>>()
        };
        let (mut store, options) = (Store::new(), format!("TYPE FLOAT32 DIM 70 DISTANCE_METRIC {metric}"));
        store.create(&format!(
            "FT.CREATE i SCHEMA f VECTOR FLAT 6 {options} g VECTOR HNSW 10 {options} M 6 EF_CONSTRUCTION 20"
        ));
        for number in 0..500 {
            let vector = blob(&long());
            store.set_hash(&format!("d{}", number % 400), &[("f", &vector), ("g", &vector)]);
            store.catch_up();
        }
        let mut found = 0;
        for _ in 0..20 {
            let vector = long();
            let exact = nearest(&mut store, "*=>[KNN 5 @f $v]", &vector);
            found += nearest(&mut store, "*=>[KNN 5 @g $v]", &vector)
                .iter()
                .filter(|one| exact.contains(one))
                .count();
        }
        assert!(found >= 90, "{found} of 100 by {metric} at {offset}");
    }
}

#[test]
fn wide_instructions_multiply_bytes_exactly() {
    let rng = &mut ChaCha8Rng::seed_from_u64(10);
    for len in (0..100).chain([1 << 16, 70_000]) {
        let mut bytes =
            || (0..len).map(|_| if len > 100 { 128 } else { rng.next_u32() as u8 }).collect::<Vec<u8>>();
        let (one, other) = (bytes(), bytes());
        let sum: i64 = one.iter().zip(&other).map(|(a, b)| i64::from(*a as i8) * i64::from(*b as i8)).sum();
        assert_eq!(squall_store::hnsw::integer_product(&one, &other), sum, "{len}");
    }
}
