//! Small sorted sets: a listpack of member, score, member, score, in the order of the scores.

use super::leaf::order;
use super::score::{ListpackScore, score_of};
use crate::listpack::{Item, Iter, Listpack, Position};

/// A listpack of members that are in order. `None` if they exceed what any listpack can hold.
pub(super) fn of_sorted<'a>(members: impl Iterator<Item = (Item<'a>, f64)>) -> Option<Listpack> {
    let mut listpack = Listpack::empty();
    for (member, score) in members {
        let score = ListpackScore::of(score);
        if !listpack.has_room_for(2, member.text_len() + score.item().text_len()) {
            return None;
        }
        listpack.extend([member.canonical(), score.item()].into_iter());
    }
    Some(listpack)
}

/// The position of a member, and its score.
pub(super) fn find(listpack: &Listpack, member: &[u8]) -> Option<(Position, f64)> {
    let at = listpack.find(listpack.first(), Item::of(member), 2)?;
    Some((at, score_at(listpack, at)))
}

/// The rank of a member, and its score.
pub(super) fn rank(listpack: &Listpack, member: &[u8]) -> Option<(usize, f64)> {
    let (wanted, mut items) = (Item::of(member), listpack.iter());
    let mut unparsed = std::iter::from_fn(|| items.next().zip(items.next())).enumerate();
    unparsed.find(|(_, (other, _))| *other == wanted).map(|(rank, (_, score))| (rank, decode_score(score)))
}

/// Inserts a member that does not exist.
pub(super) fn insert(listpack: &mut Listpack, member: &[u8], score: f64) {
    let listpack_score = ListpackScore::of(score);
    let (_, next) =
        bisect(listpack, |other_score, other| order((other_score, other), (score, member)).is_le());
    match next {
        Some(position) => {
            listpack.insert_before(position, listpack_score.item());
            listpack.insert_before(position, Item::of(member));
        }
        None => {
            listpack.push_back(Item::of(member));
            listpack.push_back(listpack_score.item());
        }
    }
}

/// How many members at the beginning `is_before` is true for, and the position of the next one. Passing an element takes
/// much less time than parsing a score, so this is a binary search even though it has to walk.
pub(super) fn bisect(
    listpack: &Listpack,
    is_before: impl Fn(f64, &[u8]) -> bool,
) -> (usize, Option<Position>) {
    let mut digits = itoa::Buffer::new();
    let (mut low, mut high, mut at_low) = (0, listpack.len() / 2, listpack.first());
    let next_member = |at| listpack.next(score_position(listpack, at));
    while low < high {
        let middle = (low + high) / 2;
        let at =
            (low..middle).fold(at_low, |at, _| next_member(at?)).expect("there is a member of this rank");
        if is_before(score_at(listpack, at), listpack.get(at).as_bytes(&mut digits)) {
            (low, at_low) = (middle + 1, next_member(at));
        } else {
            high = middle;
        }
    }
    (low, at_low)
}

/// Members with their scores, in order.
pub(super) fn pairs(listpack: &Listpack) -> impl Iterator<Item = (Item<'_>, f64)> {
    let mut items = listpack.iter();
    std::iter::from_fn(move || next_pair(&mut items))
}

#[inline]
pub(super) fn next_pair<'a>(items: &mut Iter<'a>) -> Option<(Item<'a>, f64)> {
    let member = items.next()?;
    Some((member, decode_score(items.next().expect("a member has a score"))))
}

#[inline]
pub(super) fn previous_pair<'a>(items: &mut Iter<'a>) -> Option<(Item<'a>, f64)> {
    let score = items.next_back()?;
    Some((items.next_back().expect("a score has a member"), decode_score(score)))
}

/// The position of a member's score.
fn score_position(listpack: &Listpack, member: Position) -> Position {
    listpack.next(member).expect("a member has a score")
}

fn score_at(listpack: &Listpack, member: Position) -> f64 {
    decode_score(listpack.get(score_position(listpack, member)))
}

fn decode_score(item: Item<'_>) -> f64 {
    score_of(item).expect("every second element is a score")
}
