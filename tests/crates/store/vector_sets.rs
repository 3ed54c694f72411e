//! Vector sets compared with a plain list of vectors that is searched from end to end; what the graph misses of
//! it; and that a graph that was saved and loaded, or cloned, continues like the original.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_store::rdb::{dump, restore};
use squall_store::{
    Collection, EncodingLimits, Keyspace, Partitioning, Quantization, Search, UnitVector, VectorSet,
    VectorSetOptions,
};

const DIM: usize = 12;
const KEPT: usize = 60;

type Model = BTreeMap<Vec<u8>, (Vec<f32>, Vec<u8>)>;

#[derive(Clone, Debug)]
enum Op {
    /// With a vector of this seed, and attributes.
    Insert(u8, u8, Option<u8>),
    SetAttributes(u8, u8),
    Remove(u8),
    /// Inserts this many elements.
    InsertMany(u8),
    /// Continues with the set that a dump contains.
    Reload,
    Clone,
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        10 => (any::<u8>(), any::<u8>(), any::<Option<u8>>()).prop_map(|(name, seed, text)| Op::Insert(name, seed, text)),
        2 => (any::<u8>(), any::<u8>()).prop_map(|(name, text)| Op::SetAttributes(name, text)),
        6 => any::<u8>().prop_map(Op::Remove),
        1 => any::<u8>().prop_map(Op::InsertMany),
        1 => Just(Op::Reload),
        1 => Just(Op::Clone),
    ]
}

fn random_vector(rng: &mut ChaCha8Rng) -> Vec<f32> {
    (0..DIM).map(|_| rng.next_u32() as f32 / u32::MAX as f32 - 0.5).collect()
}

fn vector(seed: u8) -> Vec<f32> {
    match seed {
        0 => vec![0.0; DIM],
        _ => random_vector(&mut ChaCha8Rng::seed_from_u64(seed.into())),
    }
}

fn unit(vector: &[f32]) -> UnitVector {
    UnitVector::of(vector.to_vec()).expect("it is finite")
}

fn name(number: impl std::fmt::Display) -> Vec<u8> {
    format!("element:{number}").into_bytes()
}

fn attributes(number: u8) -> Vec<u8> {
    if number.is_multiple_of(4) { Vec::new() } else { vec![b'a'; number.into()] }
}

fn empty(quantization: Quantization) -> VectorSet {
    let options = VectorSetOptions { dim: DIM, quantization, links_max: 4, projection: None };
    VectorSet::empty(options, &EncodingLimits::seeded(1).hasher)
}

/// The set that a dump of this one contains.
fn reloaded(set: &VectorSet) -> VectorSet {
    let mut keyspace = Keyspace::new(1, 1, Partitioning::ByHash);
    keyspace.db_mut(0).insert(b"key", set.clone().into_value(), None);
    let payload = dump(keyspace.db(0).lookup(b"key").expect("it was just stored"));
    let mut value = restore(&payload, &EncodingLimits::seeded(2)).expect("the payload is valid");
    std::mem::take(VectorSet::downcast_mut(&mut value).expect("it is a vector set"))
}

fn cosine(one: &[f32], other: &[f32]) -> f64 {
    let product = |one: &[f32], other: &[f32]| -> f64 {
        one.iter().zip(other).map(|(a, b)| f64::from(*a) * f64::from(*b)).sum()
    };
    let lengths = (product(one, one) * product(other, other)).sqrt();
    if lengths > 0.0 { product(one, other) / lengths } else { 0.0 }
}

fn apply(set: &mut VectorSet, model: &mut Model, op: &Op) {
    match *op {
        Op::Insert(number, seed, text) => {
            let (vector, text) = (vector(seed), text.map(attributes));
            set.insert(&name(number), &unit(&vector), text.as_deref(), KEPT);
            let old = model.remove(&name(number)).unwrap_or_default().1;
            model.insert(name(number), (vector, text.unwrap_or(old)));
        }
        Op::SetAttributes(number, text) => {
            let found = model.get_mut(&name(number)).map(|(_, old)| *old = attributes(text));
            assert_eq!(set.set_attributes(&name(number), &attributes(text)), found.is_some());
        }
        Op::Remove(number) => assert_eq!(set.remove(&name(number)), model.remove(&name(number)).is_some()),
        Op::InsertMany(from) => (from..=u8::MAX)
            .step_by(3)
            .for_each(|number| apply(set, model, &Op::Insert(number, number, None))),
        Op::Reload if set.is_empty() => {}
        Op::Reload => *set = reloaded(set),
        Op::Clone => {}
    }
}

/// Checks elements, searches and links.
fn check(set: &VectorSet, model: &Model, quantization: Quantization) {
    assert_eq!(set.len(), model.len());
    assert_eq!(set.attributes_len(), model.values().filter(|(_, text)| !text.is_empty()).count());
    assert!(set.names_from(|_| false).eq(model.keys()));
    for (name, (vector, text)) in model {
        assert_eq!(set.attributes(name).unwrap_or_default(), text);
        let stored = set.vector(name).expect("it exists");
        let is_kept = match quantization {
            Quantization::None => cosine(vector, &stored) > 0.999_99,
            Quantization::Int8 => cosine(vector, &stored) > 0.999,
            Quantization::Binary => {
                vector.iter().zip(&stored).all(|(given, sign)| (*given > 0.0) == (*sign > 0.0))
            }
        };
        assert!(is_kept || vector[0] == 0.0, "{vector:?} became {stored:?}");
        for (level, linked) in set.neighbours(name).expect("it exists").iter().rev().enumerate() {
            assert!(linked.len() <= if level == 0 { 8 } else { 4 });
            for other in linked {
                let links = set.neighbours(other.name).expect("links lead to elements");
                let back = &links[links.len() - 1 - level];
                assert!(
                    other.name != name && back.iter().any(|found| found.name == name),
                    "links are mutual"
                );
            }
        }
    }
    let wanted = vector(77);
    let search =
        Search { vector: &unit(&wanted), count: 5, kept: 5, exhaustive: true, filter: None, visits_max: 0 };
    let searchable = set.searchable();
    let found = searchable.search(&search);
    assert_eq!(found.len(), model.len().min(5));
    if quantization == Quantization::None {
        let mut expected: Vec<f64> = model.values().map(|(vector, _)| cosine(&wanted, vector)).collect();
        expected.sort_by(|one, other| other.total_cmp(one));
        let is_near = |(found, expected): (&squall_store::Match<'_>, &f64)| {
            (found.similarity - (1.0 + expected) / 2.0).abs() < 1e-5
        };
        assert!(found.iter().zip(&expected).all(is_near), "{found:?} instead of {expected:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn behaves_like_a_list_of_vectors(ops in proptest::collection::vec(op(), 0..60), kind in 0usize..3) {
        let quantization = [Quantization::None, Quantization::Int8, Quantization::Binary][kind];
        let (mut set, mut model) = (empty(quantization), Model::new());
        let mut clones = Vec::new();
        for op in &ops {
            apply(&mut set, &mut model, op);
            if let Op::Clone = op {
                clones.push((set.clone(), model.clone()));
            }
        }
        clones.push((set, model));
        clones.iter().for_each(|(set, model)| check(set, model, quantization));
    }

    /// A replica loads the primary's set, then both apply the same commands.
    #[test]
    fn a_loaded_set_continues_like_the_original(
        before in proptest::collection::vec(op(), 1..40),
        after in proptest::collection::vec(op(), 0..20),
    ) {
        let (mut original, mut model) = (empty(Quantization::Int8), Model::new());
        apply(&mut original, &mut model, &Op::InsertMany(0));
        before.iter().for_each(|op| apply(&mut original, &mut model, op));
        let mut loaded = reloaded(&original);
        prop_assert_eq!(&loaded, &original);
        let mut other_model = model.clone();
        for op in after.iter().filter(|op| !matches!(op, Op::Reload)) {
            apply(&mut original, &mut model, op);
            apply(&mut loaded, &mut other_model, op);
            prop_assert_eq!(&loaded, &original);
        }
    }
}

/// The share of the ten nearest elements that searches find in the graph.
fn recall(set: &VectorSet, rng: &mut ChaCha8Rng) -> f64 {
    let mut found = 0;
    for _ in 0..50 {
        let vector = unit(&random_vector(rng));
        let search = |exhaustive| {
            let search =
                Search { vector: &vector, count: 10, kept: 40, exhaustive, filter: None, visits_max: 0 };
            set.searchable().search(&search).iter().map(|found| found.name.to_vec()).collect::<BTreeSet<_>>()
        };
        found += search(true).intersection(&search(false)).count();
    }
    found as f64 / 500.0
}

#[test]
fn the_graph_leads_to_nearly_all_of_the_nearest_elements() {
    let mut rng = ChaCha8Rng::seed_from_u64(5);
    let options = VectorSetOptions { dim: DIM, ..VectorSetOptions::default() };
    let mut set = VectorSet::empty(options, &EncodingLimits::seeded(1).hasher);
    for number in 0..3_000 {
        set.insert(&name(number), &unit(&random_vector(&mut rng)), None, 100);
    }
    let at_first = recall(&set, &mut rng);
    assert!(at_first > 0.95, "{at_first}");
    for number in (0..3_000).filter(|number| number % 3 != 0) {
        assert!(set.remove(&name(number)));
    }
    let after_removals = recall(&set, &mut rng);
    assert!(after_removals > 0.95, "{after_removals}");
}

#[test]
fn numbers_that_are_not_finite_are_refused() {
    for number in [f32::NAN, f32::INFINITY, f32::NEG_INFINITY] {
        assert!(UnitVector::of(vec![1.0, number]).is_none());
    }
    assert!(UnitVector::of(vec![f32::MAX; 2]).is_none(), "its length is not a number of this precision");
    for number in [1e-30, 1e30] {
        let set = &mut VectorSet::empty(
            VectorSetOptions { dim: 2, quantization: Quantization::None, ..VectorSetOptions::default() },
            &EncodingLimits::seeded(1).hasher,
        );
        set.insert(b"a", &unit(&[number, -number]), None, KEPT);
        let stored = set.vector(b"a").expect("it was just added");
        assert!((stored[0] / number - 1.0).abs() < 1e-5 && stored[0] == -stored[1], "{stored:?}");
    }
}

#[test]
fn a_filter_is_asked_only_about_elements_that_are_near_enough() {
    let mut rng = ChaCha8Rng::seed_from_u64(5);
    let mut set = empty(Quantization::Int8);
    for number in 0..1_000 {
        let attributes: &[u8] = if number % 2 == 0 { b"even" } else { b"odd" };
        set.insert(&name(number), &unit(&random_vector(&mut rng)), Some(attributes), KEPT);
    }
    let (set, vector) = (set.searchable(), unit(&random_vector(&mut rng)));
    let all = Search {
        vector: &vector,
        count: 1_000,
        kept: 100,
        exhaustive: true,
        filter: None,
        visits_max: 1_000,
    };
    let asked = std::cell::Cell::new(0);
    let is_even = |attributes: &[u8]| {
        asked.set(asked.get() + 1);
        attributes == b"even"
    };
    let found = set.search(&Search { count: 10, exhaustive: false, filter: Some(&is_even), ..all });
    assert!(asked.get() < 200, "{}", asked.get());
    let expected = set.search(&all).into_iter().filter(|it| it.attributes.is_some_and(is_even)).take(10);
    assert!(found.iter().map(|it| it.name).eq(expected.map(|it| it.name)), "{found:?}");
}
