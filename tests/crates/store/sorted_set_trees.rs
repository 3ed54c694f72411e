//! The tree compared with an ordered set, and its invariants.

use std::collections::BTreeSet;

use proptest::prelude::*;
use squall_store::zset::leaf::{LEAF_MEMBERS_MAX, LEAF_TEXT_BYTES_MAX, order};
use squall_store::zset::tree::Tree;
use squall_store::zset::tree::node::{BRANCH_CHILDREN_MAX, LEAF_OVERHEAD_BYTES, Node};

/// A score that is not NaN, so that it has an order.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Score(f64);

impl Eq for Score {}

impl PartialOrd for Score {
    fn partial_cmp(&self, other: &Score) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Score {
    fn cmp(&self, other: &Score) -> std::cmp::Ordering {
        self.0.partial_cmp(&other.0).expect("a number")
    }
}

type Model = BTreeSet<(Score, Vec<u8>)>;

/// Checks the invariants of a tree: counts and memory size are correct, no node is empty or too large,
/// all leaves have the same depth.
fn check(tree: &Tree) {
    fn walk(node: &Node, is_root: bool) -> (usize, usize) {
        match node {
            Node::Leaf(leaf) => {
                assert!(is_root || leaf.len() > 0);
                // A long member may leave a half with too much text; the next insertion splits it.
                let texts = || (0..leaf.len()).map(|index| leaf.get(index).1.len());
                let longest = texts().max().unwrap_or(0);
                assert!(leaf.len() <= LEAF_MEMBERS_MAX);
                assert!(texts().sum::<usize>() <= LEAF_TEXT_BYTES_MAX + longest);
                (0, leaf.heap_bytes() + LEAF_OVERHEAD_BYTES)
            }
            Node::Branch(branch) => {
                assert!((if is_root { 2 } else { 1 }..=BRANCH_CHILDREN_MAX).contains(&branch.children.len()));
                let mut depths = Vec::new();
                let mut bytes = 0;
                for child in &branch.children {
                    assert_eq!(child.len, child.node.len());
                    let (depth, child_bytes) = walk(&child.node, false);
                    depths.push(depth);
                    bytes += child_bytes;
                }
                assert!(depths.windows(2).all(|pair| pair[0] == pair[1]));
                (depths[0] + 1, bytes)
            }
        }
    }
    let (_, bytes) = walk(&tree.root, true);
    assert_eq!(tree.root.len(), tree.len());
    assert_eq!(tree.heap_bytes(), bytes);
}

fn content(tree: &Tree) -> Vec<(Score, Vec<u8>)> {
    tree.range(0..tree.len(), false).map(|(score, text)| (Score(score), text.to_vec())).collect()
}

fn compare(tree: &Tree, model: &Model) {
    check(tree);
    assert!(content(tree).iter().eq(model.iter()));
    let backwards: Vec<_> = tree.range(0..tree.len(), true).map(|(_, text)| text).collect();
    assert!(backwards.iter().copied().eq(model.iter().rev().map(|(_, text)| &text[..])));
    for (rank, (score, text)) in model.iter().enumerate() {
        assert_eq!(tree.rank(score.0, text), Some(rank));
        let before = tree.partition_point(|other, member| order((other, member), (score.0, text)).is_lt());
        assert_eq!(before, rank);
        let below = model.iter().filter(|other| other.0 <= *score).count();
        assert_eq!(tree.partition_point(|other, _| other <= score.0), below);
    }
}

/// Members with many equal scores and common prefixes, some of them long.
fn member() -> impl Strategy<Value = (f64, Vec<u8>)> {
    let text = prop_oneof![
        6 => "[ab]{0,7}".prop_map(String::into_bytes),
        1 => (500..900usize).prop_map(|len| vec![b'a'; len]),
    ];
    let score = prop_oneof![4 => (-3..4i8).prop_map(f64::from), 1 => Just(-0.0), 1 => Just(f64::INFINITY)];
    (score, text)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]
    #[test]
    fn behaves_like_an_ordered_set(steps in prop::collection::vec((member(), 0..3u8), 1..900)) {
        let (mut tree, mut model) = (Tree::default(), Model::new());
        let mut copy = None;
        for (number, ((score, text), action)) in steps.iter().enumerate() {
            let is_there = model.contains(&(Score(*score), text.clone()));
            if *action == 0 {
                assert_eq!(tree.remove(*score, text), is_there);
                model.remove(&(Score(*score), text.clone()));
            } else if !is_there {
                tree.insert(*score, text);
                model.insert((Score(*score), text.clone()));
            }
            if number == steps.len() / 2 {
                copy = Some((tree.clone(), model.clone()));
            }
        }
        compare(&tree, &model);
        let (copy, old) = copy.expect("half of the steps were made");
        assert!(content(&copy).iter().eq(old.iter()));
    }
}

#[test]
fn members_can_be_added_and_removed_in_any_order() {
    let text = |number: usize| format!("member:{number}").into_bytes();
    for stride in [1, 7_919, 9_999] {
        let mut tree = Tree::default();
        (0..10_000)
            .for_each(|step| tree.insert((step * stride % 10_000) as f64, &text(step * stride % 10_000)));
        check(&tree);
        assert!(tree.range(0..10_000, false).enumerate().all(|(rank, (score, _))| score == rank as f64));
        for (rank, (score, member)) in tree.range(4_000..4_100, true).enumerate() {
            assert_eq!((score, member), ((4_099 - rank) as f64, &text(4_099 - rank)[..]));
        }
        (0..9_990)
            .for_each(|step| assert!(tree.remove((step * 7 % 10_000) as f64, &text(step * 7 % 10_000))));
        check(&tree);
        assert_eq!(tree.len(), 10);
    }
}

#[test]
fn members_added_in_order_fill_their_leaves() {
    // A snapshot begins with the highest score.
    for direction in [1, -1] {
        let mut tree = Tree::default();
        (0..100_000).for_each(|number| {
            tree.insert(f64::from(number * direction), format!("{number:012}").as_bytes())
        });
        check(&tree);
        assert!(tree.heap_bytes() < 100_000 * 27, "{}", tree.heap_bytes());
    }
}

#[test]
fn ranges_are_removed_across_leaves_and_branches() {
    let mut tree = Tree::default();
    (0..10_000)
        .for_each(|number| tree.insert(f64::from(number * 7_919 % 10_000), number.to_string().as_bytes()));
    let mut model = content(&tree);
    for ranks in [9_990..10_000, 0..1, 30..100, 4_000..4_000, 500..9_000, 0..700, 1..718, 0..2] {
        let (copy, before) = (tree.clone(), model.clone());
        tree.remove_range(ranks.clone());
        model.drain(ranks);
        check(&tree);
        assert_eq!((content(&tree), content(&copy)), (model.clone(), before));
    }
    assert_eq!(tree.len(), 0);
}

#[test]
fn a_score_changes_in_place_only_between_its_neighbours() {
    let mut tree = Tree::default();
    (0..50).for_each(|number| tree.insert(f64::from(number), b"m"));
    assert!(tree.set_score_in_place(7.0, b"m", 7.5));
    assert!(!tree.set_score_in_place(7.5, b"m", 8.0));
    assert!(!tree.set_score_in_place(7.5, b"m", 6.0));
    assert!(!tree.set_score_in_place(0.0, b"m", 0.5));
    check(&tree);
    assert_eq!(tree.rank(7.5, b"m"), Some(7));
}

#[test]
fn a_tree_is_freed_in_steps_unless_it_is_shared() {
    let mut tree = Tree::default();
    (0..10_000).for_each(|number| tree.insert(f64::from(number), b"m"));
    let copy = tree.clone();
    assert!(!tree.pop_leaf());
    drop(tree);
    let mut tree = copy;
    assert_eq!(content(&tree).len(), 10_000);
    let mut steps = 0;
    while tree.pop_leaf() {
        steps += 1;
    }
    assert!(steps > 100);
}
