//! Copy-on-write maps compared with an ordered map.

use std::collections::BTreeMap;

use proptest::prelude::*;
use squall_store::cow_map::CowMap;

#[derive(Clone, Debug)]
enum Step {
    Append(u16),
    Insert(u16, u8),
    Remove(u16),
    RemoveFirst(u16),
    Freeze,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => (1..300u16).prop_map(Step::Append),
        6 => (any::<u16>(), any::<u8>()).prop_map(|(key, value)| Step::Insert(key % 2_000, value)),
        4 => any::<u16>().prop_map(|key| Step::Remove(key % 2_000)),
        1 => (1..200u16).prop_map(Step::RemoveFirst),
        1 => Just(Step::Freeze),
    ]
}

fn check(map: &CowMap<u16, u8>, model: &BTreeMap<u16, u8>, probe: u16) -> Result<(), TestCaseError> {
    fn owned<'a>(pairs: impl Iterator<Item = (u16, &'a u8)>) -> Vec<(u16, u8)> {
        pairs.map(|(key, value)| (key, *value)).collect()
    }
    fn plain<'a>(pairs: impl Iterator<Item = (&'a u16, &'a u8)>) -> Vec<(u16, u8)> {
        pairs.map(|(key, value)| (*key, *value)).collect()
    }
    prop_assert_eq!(map.len(), model.len());
    prop_assert_eq!(owned(map.iter()), plain(model.iter()));
    prop_assert_eq!(owned(map.from(probe)), plain(model.range(probe..)));
    prop_assert_eq!(owned(map.rev_from(probe)), plain(model.range(..=probe).rev()));
    let floor = model.range(..=probe).next_back().map_or(0, |(key, _)| *key);
    prop_assert_eq!(owned(map.iter_from_floor(probe)), plain(model.range(floor..)));
    prop_assert_eq!(map.get(probe), model.get(&probe));
    Ok(())
}

proptest! {
    #[test]
    fn behaves_like_an_ordered_map_and_clones_do_not_change(steps in prop::collection::vec(step(), 1..40), probe in 0..2_000u16) {
        let (mut map, mut model) = (CowMap::new(), BTreeMap::new());
        let mut clones: Vec<(CowMap<u16, u8>, BTreeMap<u16, u8>)> = Vec::new();
        for step in steps {
            match step {
                Step::Append(count) => {
                    let from: u16 = model.keys().next_back().map_or(0, |last| last + 1);
                    for key in from..from.saturating_add(count) {
                        map.insert(key, 1);
                        model.insert(key, 1);
                    }
                }
                Step::Insert(key, value) => prop_assert_eq!(map.insert(key, value), model.insert(key, value)),
                Step::Remove(key) => prop_assert_eq!(map.remove(key), model.remove(&key)),
                Step::RemoveFirst(count) => {
                    for _ in 0..count {
                        let first = map.at_or_after(0).map(|(key, _)| key);
                        prop_assert_eq!(first, model.keys().next().copied());
                        let Some(first) = first else { break };
                        map.remove(first);
                        model.remove(&first);
                    }
                }
                Step::Freeze => clones.push((map.clone(), model.clone())),
            }
            check(&map, &model, probe)?;
        }
        for (map, model) in &clones {
            check(map, model, probe)?;
        }
    }
}
