//! Judges a finished run: each request has happened wholly or not at all, and one order explains all replies and respects
//! real time.

use crate::world::{List, World};

pub fn judge(world: &World) -> Result<(), String> {
    let list_of = |(key, owner): (usize, &usize)| {
        world.shards[*owner].lists.get(&(key as u8)).cloned().unwrap_or_default()
    };
    let lists: Vec<List> = world.owners.iter().enumerate().map(list_of).collect();
    let mut happened = Vec::new();
    for (index, request) in world.requests.iter().enumerate() {
        let written = request.accesses.iter().filter(|(_, writes)| *writes);
        let count_in = |key: u8| lists[usize::from(key)].iter().filter(|(who, _)| *who == index).count();
        let counts = Vec::from_iter(written.map(|(key, _)| count_in(*key)));
        let is_whole = counts.iter().all(|count| *count == 1);
        if !is_whole && (request.results.is_some() || counts.iter().any(|count| *count > 0)) {
            return Err(format!("request {index} has appended {counts:?} times"));
        }
        if request.results.is_some() || is_whole && !counts.is_empty() {
            happened.push(index);
        }
    }
    match has_order(world, &lists, &vec![0; lists.len()], &happened) {
        true => Ok(()),
        false => Err(format!("no order explains the replies and the lists {lists:?}")),
    }
}

/// Whether the `rest` of the requests can follow each other, when the lists have these lengths.
fn has_order(world: &World, lists: &[List], lengths: &[usize], rest: &[usize]) -> bool {
    rest.is_empty()
        || rest.iter().any(|next| {
            let request = &world.requests[*next];
            let is_earlier = |other: &usize| {
                world.requests[*other].results.is_some() && world.requests[*other].ended < request.began
            };
            let mut lengths = lengths.to_vec();
            for key in request.accesses.iter().filter(|(_, writes)| *writes).map(|(key, _)| usize::from(*key))
            {
                if lists[key][lengths[key]].0 != *next {
                    return false;
                }
                lengths[key] += 1;
            }
            let is_right =
                |(key, seen): &(u8, List)| *seen == lists[usize::from(*key)][..lengths[usize::from(*key)]];
            let others = Vec::from_iter(rest.iter().copied().filter(|other| other != next));
            !rest.iter().any(is_earlier)
                && request.results.iter().flatten().all(is_right)
                && has_order(world, lists, &lengths, &others)
        })
}
