//! FT.EXPLAIN, FT.EXPLAINCLI and FT.PROFILE: how a query is read, and what it looked at.

use serde::{Deserialize, Serialize};
use squall_resp::Reply;
use squall_search::aggregate::ShardRows;
use squall_search::execute::{Measured, Request};
use squall_search::query::{Node, Pattern, Query, Tree};
use squall_search::{Index, STEPS_PER_MS, SearchArgs, SearchError};

use super::aggregate::Aggregation;
use super::find::Search;
use super::options::{QueryOptions, SearchOptions};
use super::query::{Replier, Shard, ShardedQuery, ask};
use super::results::{Best, reply_name};
use super::{ARITY, all_arguments, index, no_such_index};
use crate::config::Config;
use crate::{CommandError, CommandResult, Context};

/// The tree of a query, a line for each node.
fn explained(context: &mut Context<'_>) -> Result<String, CommandError> {
    ARITY.check(context.args, 3..)?;
    let arguments = all_arguments(context);
    let index = index(context, arguments[1], no_such_index(arguments[1]))?;
    let (rest, config) = (&arguments[2..], &context.engine.config);
    let (query, options) = match SearchOptions::parse(&index, rest, config) {
        Ok(options) => (options.query(&index)?, options.common),
        Err(error) => {
            let aggregation = Aggregation::read(&index, rest, config).map_err(|_| error)?;
            (aggregation.query, aggregation.options.common)
        }
    };
    Ok(query.explain(&index, options.request.language))
}

pub(super) fn explain(context: &mut Context<'_>) -> CommandResult {
    let text = explained(context)?;
    context.reply.bulk_str(&text);
    Ok(())
}

/// A line for each element, since redis-cli would show the text on one line.
pub(super) fn explain_lines(context: &mut Context<'_>) -> CommandResult {
    let text = explained(context)?;
    let lines: Vec<&str> = text.split('\n').collect();
    context.reply.array(lines.len());
    lines.iter().for_each(|line| reply_name(&mut context.reply, line.as_bytes()));
    Ok(())
}

/// `FT.PROFILE index SEARCH | AGGREGATE [LIMITED] QUERY query …`: the reply of the query, and what its parts find and
/// cost. Times are counted steps, since queries read no clock.
pub(super) fn profile(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 5..)?;
    ask::<Profile>(context, no_such_index(context.arg(1)))
}

pub(super) enum Profile {
    Search(Box<Search>),
    Aggregation(Box<Aggregation>),
}

/// What a shard has looked at.
#[derive(Serialize, Deserialize)]
pub(super) struct ShardProfile {
    steps: usize,
    /// The query's tree, each part before those in it. The timeout may have ended the list.
    parts: Vec<Measured>,
    /// What documents pass through, by name.
    stages: Vec<(String, Measured)>,
    has_timed_out: bool,
}

impl Profile {
    fn query(&self) -> (&Query, &Request) {
        match self {
            Profile::Search(search) => (&search.query, &search.options.common.request),
            Profile::Aggregation(aggregation) => (&aggregation.query, &aggregation.options.common.request),
        }
    }
}

impl ShardedQuery for Profile {
    /// The half that belongs to the other kind of query is empty.
    type ShardResult = (ShardProfile, (Best, ShardRows));
    const NAME: &'static [u8] = b"MEASURED-PROFILE";

    fn read(index: &Index, arguments: &[&[u8]], config: &Config) -> Result<Profile, SearchError> {
        let mut args = SearchArgs::new(arguments);
        let is_search = args.take("SEARCH");
        if !is_search && !args.take("AGGREGATE") {
            return Err(SearchError::new("No `SEARCH` or `AGGREGATE` provided"));
        }
        args.take("LIMITED");
        if !args.take("QUERY") {
            return Err(SearchError::new("The QUERY keyword is expected"));
        }
        let rest = &arguments[args.position()..];
        Ok(match is_search {
            true => Profile::Search(Box::new(Search::read(index, rest, config)?)),
            false => match Aggregation::read(index, rest, config)? {
                aggregation if aggregation.options.cursor.is_none() => {
                    Profile::Aggregation(Box::new(aggregation))
                }
                _ => return Err(SearchError::new("FT.PROFILE does not support cursor")),
            },
        })
    }

    fn options(&self) -> Option<&QueryOptions> {
        match self {
            Profile::Search(search) => search.options(),
            Profile::Aggregation(aggregation) => aggregation.options(),
        }
    }

    fn scored(&mut self) -> Option<(&Query, &mut Request)> {
        match self {
            Profile::Search(search) => search.scored(),
            Profile::Aggregation(aggregation) => aggregation.scored(),
        }
    }

    fn run_on_shard(&self, shard: &Shard<'_>) -> Result<Self::ShardResult, SearchError> {
        let (view, (query, request)) = (&shard.view, self.query());
        let so_far = |count| Measured { count, steps: view.meter.spent() };
        let mut stages = Vec::new();
        let (best, part) = match self {
            Profile::Search(search) => {
                // The meter of this thread has to count the steps.
                let found = search.found(&Shard { other_thread: None, ..*shard })?;
                stages.push(("Sorter", so_far(found.hits.len())));
                let best = search.shown(shard, found)?;
                stages.extend(
                    (!search.options.shown.no_content).then(|| ("Loader", so_far(best.documents.len()))),
                );
                (best, ShardRows::default())
            }
            Profile::Aggregation(aggregation) => {
                let part = aggregation.run_on_shard(shard)?;
                stages.push(("Pipeline", so_far(part.len())));
                (Best::default(), part)
            }
        };
        let steps = view.meter.spent();
        if request.needs_scores {
            stages.insert(0, ("Scorer", view.measure(query, request, true)?));
        }
        stages.insert(0, ("Index", view.measure(query, request, false)?));
        // Each measure includes the stages before it.
        let mut before = 0;
        let own = |(name, Measured { count, steps }): (&str, _)| {
            let own = steps.saturating_sub(before);
            before += own;
            (name.to_owned(), Measured { count, steps: own })
        };
        let (stages, mut parts) = (stages.into_iter().map(own).collect(), Vec::new());
        view.measure_parts((&query.root, &[]), request, &mut parts)?;
        Ok((ShardProfile { steps, parts, stages, has_timed_out: view.meter.has_timed_out() }, (best, part)))
    }

    fn reply(&self, parts: Vec<Self::ShardResult>, to: &mut Replier<'_, '_>) -> CommandResult {
        let (shards, (best, parts)): (Vec<ShardProfile>, (Vec<Best>, Vec<ShardRows>)) =
            parts.into_iter().unzip();
        reply_results(to.reply);
        match self {
            Profile::Search(search) => search.reply(best, to)?,
            Profile::Aggregation(aggregation) => aggregation.reply(parts, to)?,
        }
        let reply = &mut *to.reply;
        if reply.is_resp3() {
            reply.simple("Profile");
        }
        reply.map(2);
        reply.simple("Shards");
        reply.array(shards.len());
        shards.into_iter().for_each(|shard| reply_shard(reply, shard, &self.query().0.root));
        reply.simple("Coordinator");
        reply.map(0);
        Ok(())
    }
}

/// RESP3 names the two halves of the reply.
fn reply_results(reply: &mut Reply<'_>) {
    if reply.is_resp3() {
        reply.map(2);
        reply.simple("Results");
    } else {
        reply.array(2);
    }
}

fn reply_shard(reply: &mut Reply<'_>, profile: ShardProfile, root: &Tree) {
    reply.map(6);
    // Reading the query is not counted, and planning belongs to its parts.
    for (name, steps) in
        [("Total profile time", profile.steps), ("Parsing time", 0), ("Pipeline creation time", 0)]
    {
        reply_time(reply, name, steps);
    }
    reply.simple("Warning");
    reply.simple(if profile.has_timed_out { "Timeout limit was reached" } else { "None" });
    reply.simple("Iterators profile");
    reply_part(reply, &mut profile.parts.into_iter(), root);
    reply.simple("Result processors profile");
    reply.array(profile.stages.len());
    for (name, measured) in profile.stages {
        reply.map(3);
        reply.simple("Type");
        reply.simple(&name);
        reply_measured(reply, measured);
    }
}

fn reply_time(reply: &mut Reply<'_>, name: &str, steps: usize) {
    reply.simple(name);
    reply.double(steps as f64 / STEPS_PER_MS as f64);
}

fn reply_measured(reply: &mut Reply<'_>, measured: Measured) {
    reply_time(reply, "Time", measured.steps);
    reply.simple("Counter");
    reply.integer(measured.count as i64);
}

/// A part of the query, with what it finds and costs by itself. Clients look for that number under `Size`, too.
fn reply_part(reply: &mut Reply<'_>, measures: &mut std::vec::IntoIter<Measured>, tree: &Tree) {
    let (kind, term): (&str, Option<String>) = match &tree.node {
        Node::Word(word) => ("TEXT", Some(String::from_utf8_lossy(&word.text).into_owned())),
        Node::EmptyText => ("TEXT", Some(String::new())),
        Node::Phrase(_) => ("EXACT", None),
        Node::Pattern(Pattern::Prefix(_)) => ("PREFIX", None),
        Node::Pattern(Pattern::Fuzzy(..)) => ("FUZZY", None),
        Node::Pattern(_) => ("WILDCARD", None),
        Node::Tags { .. } => ("TAG", None),
        Node::Numbers { .. } => ("NUMERIC", None),
        Node::Near { .. } => ("GEO", None),
        Node::Shape { .. } => ("GEOSHAPE", None),
        Node::VectorRange(_) => ("VECTOR", None),
        Node::Missing(_) => ("MISSING", None),
        Node::All => ("WILDCARD", None),
        Node::Empty => ("EMPTY", None),
        Node::And(_) => ("INTERSECT", None),
        Node::Or(_) => ("UNION", None),
        Node::Not(_) => ("NOT", None),
        Node::Optional(_) => ("OPTIONAL", None),
    };
    let (parts, measured) = (tree.parts(), measures.next().unwrap_or_default());
    let size = term.as_ref().map(|_| measured.count);
    reply.map(3 + if size.is_some() { 2 } else { 0 } + usize::from(!parts.is_empty()));
    reply.simple("Type");
    reply.simple(kind);
    if let Some(term) = &term {
        reply.simple("Term");
        reply_name(reply, term.as_bytes());
    }
    reply_measured(reply, measured);
    if let Some(size) = size {
        reply.simple("Size");
        reply.integer(size as i64);
    }
    if !parts.is_empty() {
        reply.simple("Child iterators");
        reply.array(parts.len());
        parts.iter().for_each(|part| reply_part(reply, measures, part));
    }
}
