//! Lists compared with a vector, with blocks so small that all limits are reached.

use std::ops::Range;

use proptest::prelude::*;
use squall_store::list::ListForm;
use squall_store::list::quicklist_node::Node;
use squall_store::rdb::{Dialect, dump_value, restore};
use squall_store::{EncodingLimits, End, List, Value};

#[derive(Clone, Debug)]
enum Op {
    Push(bool, u16, usize),
    PushMany(bool, u16, usize),
    Drop(bool, usize),
    Set(usize, u16, usize),
    Insert(usize, u16, usize),
    RemoveRange(usize, usize),
    RemoveEqual(u16, usize, usize, bool),
}

fn op() -> impl Strategy<Value = Op> {
    let len = || prop_oneof![6 => 0usize..20, 3 => 100usize..600, 3 => 1_000usize..5_000];
    prop_oneof![
        6 => (any::<bool>(), any::<u16>(), len()).prop_map(|(tail, n, len)| Op::Push(tail, n, len)),
        2 => (any::<bool>(), any::<u16>(), prop_oneof![Just(5), Just(300)]).prop_map(|(tail, n, len)| Op::PushMany(tail, n, len)),
        2 => (any::<bool>(), 0usize..30).prop_map(|(tail, count)| Op::Drop(tail, count)),
        2 => (any::<usize>(), any::<u16>(), len()).prop_map(|(at, n, len)| Op::Set(at, n, len)),
        3 => (any::<usize>(), any::<u16>(), len()).prop_map(|(at, n, len)| Op::Insert(at, n, len)),
        1 => (any::<usize>(), 0usize..60).prop_map(|(at, count)| Op::RemoveRange(at, count)),
        1 => (any::<u16>(), prop_oneof![Just(5), Just(300)], 1usize..10, any::<bool>())
            .prop_map(|(n, len, count, tail)| Op::RemoveEqual(n, len, count, tail)),
    ]
}

/// One of a few values, padded to a length.
fn element(n: u16, len: usize) -> Vec<u8> {
    match n % 8 {
        0..5 if len < 20 => (n % 8).to_string().into_bytes(),
        kind => vec![b'a' + kind as u8; len],
    }
}

fn end(tail: bool) -> End {
    if tail { End::Tail } else { End::Head }
}

fn apply(list: &mut List, model: &mut Vec<Vec<u8>>, op: Op, limits: &EncodingLimits) {
    let push = |list: &mut List, model: &mut Vec<Vec<u8>>, tail: bool, element: Vec<u8>| {
        list.push(end(tail), &element, limits);
        model.insert(if tail { model.len() } else { 0 }, element);
    };
    match op {
        Op::Push(tail, n, len) => push(list, model, tail, element(n, len)),
        Op::PushMany(tail, n, len) => {
            (0..30).for_each(|k| push(list, model, tail, element(n.wrapping_add(k), len)))
        }
        Op::Drop(tail, count) => {
            list.drop_end(end(tail), count, limits);
            let count = count.min(model.len());
            model.drain(if tail { model.len() - count..model.len() } else { 0..count });
        }
        Op::Set(at, n, len) => {
            let at = at % (model.len() + 1);
            assert_eq!(list.set(at, &element(n, len), limits), at < model.len());
            model.iter_mut().skip(at).take(1).for_each(|place| *place = element(n, len));
        }
        Op::Insert(at, n, len) => {
            let at = at % (model.len() + 1);
            list.insert(at, &element(n, len), limits);
            model.insert(at, element(n, len));
        }
        Op::RemoveRange(at, count) => {
            let at = at % (model.len() + 1);
            list.remove_range(at, count, limits);
            model.drain(at..model.len().min(at + count));
        }
        Op::RemoveEqual(n, len, count, tail) => {
            let wanted = element(n, len);
            let mut equal: Vec<usize> = (0..model.len()).filter(|&at| model[at] == wanted).collect();
            if tail {
                equal.reverse();
            }
            equal.truncate(count);
            assert_eq!(list.remove_equal(&wanted, count, end(tail), limits), equal.len());
            equal.sort_unstable();
            equal.into_iter().rev().for_each(|at| drop(model.remove(at)));
        }
    }
}

fn check(list: &List, model: &[Vec<u8>]) {
    assert_eq!(list.len(), model.len());
    for at in
        [0, 1, model.len() / 3, model.len() / 2, model.len().saturating_sub(1), model.len(), model.len() + 5]
    {
        assert_eq!(list.get(at).as_ref(), model.get(at));
        for count in [0, 3, usize::MAX] {
            assert!(list.copies(End::Head, at, count).iter().eq(model.iter().skip(at).take(count)));
            assert!(list.copies(End::Tail, at, count).iter().eq(model.iter().rev().skip(at).take(count)));
        }
    }
    assert_eq!(list.end(End::Head).map(|item| item.to_vec()).as_ref(), model.first());
    assert_eq!(list.end(End::Tail).map(|item| item.to_vec()).as_ref(), model.last());
    if let ListForm::Quicklist(nodes) = &list.form {
        let counted: usize = (0..nodes.node_count()).map(|number| nodes.node(number).heap_bytes()).sum();
        assert_eq!(nodes.heap_bytes(), counted);
        let saved: usize = (0..nodes.node_count()).map(|number| nodes.node(number).saved_bytes()).sum();
        assert_eq!(nodes.saved_bytes(), saved);
        assert!((0..nodes.node_count()).all(|number| nodes.node(number).len() > 0));
    }
}

/// Whether each node is compressed.
fn compressed(list: &List) -> Vec<bool> {
    let ListForm::Quicklist(nodes) = &list.form else { return Vec::new() };
    (0..nodes.node_count()).map(|number| matches!(nodes.node(number), Node::Compressed(_))).collect()
}

/// No node within the depth is compressed, and every other one is if it has a long element, which is easy to compress.
fn check_depth(list: &List, depth: usize) {
    let mut list = list.clone();
    join_parts(&mut list);
    let ListForm::Quicklist(nodes) = &list.form else { return };
    let inner: Range<usize> = if depth == 0 { 0..0 } else { depth..nodes.node_count().saturating_sub(depth) };
    for (number, is_compressed) in compressed(&list).into_iter().enumerate() {
        let long =
            nodes.node(number).find_map(End::Head, 0, &mut |item| (item.text_len() >= 100).then_some(()));
        if !inner.contains(&number) {
            assert!(!is_compressed, "node {number} of {} is compressed", nodes.node_count());
        } else if long.is_some() {
            assert!(is_compressed, "node {number} of {} is not compressed", nodes.node_count());
        }
    }
}

fn payload(list: &List) -> Vec<u8> {
    dump_value(Value::List(list.clone()), Dialect::COMMON)
}

/// Joins the two parts of the first block, so that lists can be compared.
fn join_parts(list: &mut List) {
    if let ListForm::Quicklist(nodes) = &mut list.form {
        nodes.join_front();
    }
}

/// The encoding, and the number of elements in each block.
fn form(list: &List) -> (&'static str, Vec<usize>) {
    let mut list = list.clone();
    join_parts(&mut list);
    let sizes = match &list.form {
        ListForm::Listpack(listpack) => vec![listpack.len()],
        ListForm::Quicklist(nodes) => {
            (0..nodes.node_count()).map(|number| nodes.node(number).len()).collect()
        }
    };
    (list.encoding(), sizes)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn behaves_like_a_vector(
        ops in proptest::collection::vec(op(), 0..60), size in node_size(), depth in 0u32..4,
    ) {
        let plain = EncodingLimits { list_node_size: size, ..EncodingLimits::seeded(1) };
        let limits = EncodingLimits { list_compress_depth: depth, ..plain.clone() };
        let (mut list, mut model) = (List::default(), Vec::new());
        // This list is never compressed, and its first block is never in two parts.
        let mut whole = List::default();
        for op in ops {
            let before = (list.clone(), model.clone());
            apply(&mut list, &mut model, op.clone(), &limits);
            apply(&mut whole, &mut before.1.clone(), op, &plain);
            join_parts(&mut whole);
            prop_assert_eq!(form(&list), form(&whole));
            check_depth(&list, depth as usize);
            prop_assert!(before.0.copies(End::Head, 0, usize::MAX) == before.1);
        }
        check(&list, &model);
        join_parts(&mut list);
        prop_assert!(payload(&list) == payload(&whole));
        if !list.is_empty() {
            let Ok(Value::List(restored)) = restore(&payload(&list), &limits) else { panic!("no list") };
            prop_assert!(restored == list);
            check_depth(&restored, depth as usize);
        }
    }

    #[test]
    fn the_depth_may_change_at_any_time(ops in proptest::collection::vec((op(), 0u32..4), 0..40), size in node_size()) {
        let (mut list, mut model) = (List::default(), Vec::new());
        for (op, depth) in ops {
            let limits =
                EncodingLimits { list_node_size: size, list_compress_depth: depth, ..EncodingLimits::seeded(1) };
            apply(&mut list, &mut model, op, &limits);
            let compressed = compressed(&list);
            prop_assert!(compressed.first() != Some(&true) && compressed.last() != Some(&true));
        }
        check(&list, &model);
    }
}

fn node_size() -> impl Strategy<Value = i32> {
    prop_oneof![Just(-1), Just(1), Just(2), Just(7), Just(-2)]
}

/// Servers spell the length of an element of 16,378 bytes in two ways, so its block must be at hand for both.
#[test]
fn a_block_with_a_disputed_length_is_not_compressed() {
    let limits = EncodingLimits { list_node_size: -4, list_compress_depth: 1, ..EncodingLimits::seeded(1) };
    let mut list = List::default();
    for len in [20_000, 16_378, 20_000, 40_000, 20_000] {
        list.push(End::Tail, &vec![b'e'; len], &limits);
    }
    assert_eq!(compressed(&list), [false, false, true, true, false]);
}

#[test]
fn a_list_changes_its_encoding_as_in_redis() {
    let limits = EncodingLimits::seeded(1);
    let mut list = List::default();
    let element = [b'e'; 100];
    while list.encoding() == "listpack" {
        list.push(End::Tail, &element, &limits);
    }
    // Each element has a head of two bytes and a length of one.
    assert_eq!(list.len(), 8192 / 103 + 1);
    list.drop_end(End::Tail, 1, &limits);
    assert_eq!(list.encoding(), "quicklist");
    list.drop_end(End::Head, 39, &limits);
    assert_eq!(list.encoding(), "quicklist");
    list.drop_end(End::Head, 1, &limits);
    assert_eq!((list.encoding(), list.len()), ("listpack", 39));
    let counted = EncodingLimits { list_node_size: 4, ..limits };
    let mut list = List::default();
    (0..5).for_each(|_| list.push(End::Head, b"e", &counted));
    assert_eq!(list.encoding(), "quicklist");
}
