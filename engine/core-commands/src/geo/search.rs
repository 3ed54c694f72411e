//! GEOSEARCH, GEOSEARCHSTORE, and the four forms of GEORADIUS.

use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::budget::Budget;
use squall_store::listpack::Item;
use squall_store::work;
use squall_store::{UnsortedMembers, ZSet};

use super::area::Area;
use super::coordinates::Coordinates;
use super::query::{Order, Query, ReplyFields, SearchCommand};
use crate::sorted_sets::store_as_members;

/// The most members of a listpack by default.
const SMALL_LEN_MAX: usize = 128;

/// A member that lies in the area.
struct Match {
    member: Vec<u8>,
    score: f64,
    position: Coordinates,
    distance_m: f64,
}

pub(super) fn geosearch(context: &mut DataContext<'_>) -> CommandResult {
    search(context, 1, SearchCommand::Search)
}

pub(super) fn geosearchstore(context: &mut DataContext<'_>) -> CommandResult {
    search(context, 2, SearchCommand::SearchStore)
}

pub(super) fn georadius(context: &mut DataContext<'_>) -> CommandResult {
    search(context, 1, SearchCommand::Radius { by_member: false, may_store: true })
}

pub(super) fn georadius_ro(context: &mut DataContext<'_>) -> CommandResult {
    search(context, 1, SearchCommand::Radius { by_member: false, may_store: false })
}

pub(super) fn georadiusbymember(context: &mut DataContext<'_>) -> CommandResult {
    search(context, 1, SearchCommand::Radius { by_member: true, may_store: true })
}

pub(super) fn georadiusbymember_ro(context: &mut DataContext<'_>) -> CommandResult {
    search(context, 1, SearchCommand::Radius { by_member: true, may_store: false })
}

fn search(context: &mut DataContext<'_>, source: usize, command: SearchCommand) -> CommandResult {
    let (db, key) = (context.db, context.arg(source));
    let zset = context.data.read::<ZSet>(db, key)?;
    let zset = zset.as_deref();
    let query = Query::parse(context.args.at(0), context.args.skip(source), command, zset)?;
    let mut found = match (zset, &query.area) {
        (Some(zset), Some(area)) => {
            find(zset, area, if query.any { query.count } else { 0 }, context.budget)?
        }
        _ => Vec::new(),
    };
    if let Some(order) = query.order {
        work::count_sort(found.len());
        found.sort_by(|one, other| match order {
            Order::NearestFirst => one.distance_m.total_cmp(&other.distance_m),
            Order::FarthestFirst => other.distance_m.total_cmp(&one.distance_m),
        });
    }
    if query.count > 0 {
        found.truncate(query.count);
    }
    match (command, query.destination) {
        (SearchCommand::SearchStore, _) => {
            store_found(context, context.arg(1), &query, found, "geosearchstore")
        }
        (_, Some(target)) => store_found(context, target, &query, found, "georadiusstore"),
        (_, None) => {
            reply_found(context, &found, &query);
            Ok(())
        }
    }
}

/// The members in an area. If `count` is not zero, the search ends after this many.
fn find(zset: &ZSet, area: &Area, count: usize, budget: &Budget) -> Result<Vec<Match>, CommandError> {
    // Each search in a small set would walk through it again.
    let small: Option<Vec<(Item<'_>, f64)>> = (zset.len() <= SMALL_LEN_MAX).then(|| zset.iter().collect());
    let rank_of = |bound: u64, is_included: bool| {
        let is_before = |score: f64| score < bound as f64 || is_included && score == bound as f64;
        match &small {
            Some(members) => members.partition_point(|(_, score)| is_before(*score)),
            None => zset.partition_point(|score, _| is_before(score)),
        }
    };
    let mut found = Vec::new();
    for scores in area.scores() {
        let start = rank_of(*scores.start(), false);
        let ranks = start..rank_of(*scores.end(), true).max(start);
        let of_small = small.iter().flat_map(|members| &members[ranks.clone()]).copied();
        let of_large = small.is_none().then(|| zset.range(ranks.clone(), false));
        for (member, score) in of_small.chain(of_large.into_iter().flatten()) {
            budget.spend_steps(area.steps())?;
            let position = Coordinates::from_score(score);
            if let Some(distance_m) = area.distance_m(position) {
                found.push(Match { member: member.to_vec(), score, position, distance_m });
                if found.len() == count {
                    return Ok(found);
                }
            }
        }
    }
    Ok(found)
}

fn reply_found(context: &mut DataContext<'_>, found: &[Match], query: &Query<'_>) {
    let reply = &mut context.reply;
    let ReplyFields { position, distance, hash } = query.with;
    let extra_fields = [position, distance, hash].into_iter().filter(|wanted| *wanted).count();
    reply.array(found.len());
    for member in found {
        if extra_fields > 0 {
            reply.array(1 + extra_fields);
        }
        reply.bulk(&member.member);
        if distance {
            reply.bulk_str(&format!("{:.4}", member.distance_m / query.unit.0));
        }
        if hash {
            reply.integer(member.score as i64);
        }
        if position {
            reply.array(2);
            reply.double(member.position.longitude);
            reply.double(member.position.latitude);
        }
    }
}

fn store_found(
    context: &mut DataContext<'_>,
    target: &[u8],
    query: &Query<'_>,
    found: Vec<Match>,
    event: &'static str,
) -> CommandResult {
    let score =
        |member: &Match| if query.stores_distance { member.distance_m / query.unit.0 } else { member.score };
    let members: UnsortedMembers<'_> =
        found.iter().map(|member| (Item::Bytes(&member.member), score(member))).collect();
    let result = ZSet::of_sorted(members.sorted().iter().copied(), context.data.keyspace.limits());
    // Each stored member counts as a change.
    context.data.dirty += found.len().saturating_sub(1) as u64;
    // Other servers may choose other members with ANY, miss those at longitude 180, or not know the shape.
    store_as_members(context, target, result, event)
}
