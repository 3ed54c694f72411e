//! Words and tags: FT.TAGVALS, synonyms, dictionaries and spell checks.

use std::collections::BTreeSet;
use std::ops::Bound;

use squall_resp::Reply;
use squall_search::index::FieldValues;
use squall_search::text::lowercase;
use squall_search::{Index, NearWords, SearchArgs, SearchError, add_near_words};

use super::options::QueryOptions;
use super::query::{Replier, Shard, ShardedQuery, ask};
use super::{ARITY, all_arguments, check_named_index, index, unknown_index};
use crate::config::Config;
use crate::tasks::Task;
use crate::{CommandError, CommandResult, Context};

/// `FT.TAGVALS index field`.
pub(super) fn tag_values(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    ask::<TagValues>(context, unknown_index())
}

pub(super) struct TagValues {
    field: Vec<u8>,
}

impl ShardedQuery for TagValues {
    type ShardResult = Vec<Vec<u8>>;
    const NAME: &'static [u8] = b"TAGVALS";

    fn read(_: &Index, words: &[&[u8]], _: &Config) -> Result<TagValues, SearchError> {
        Ok(TagValues { field: words.concat() })
    }

    fn reads_field(&self, index: &Index, field: usize) -> bool {
        index.definition.fields[field].name == self.field
    }

    fn run_on_shard(&self, Shard { view, .. }: &Shard<'_>) -> Result<Self::ShardResult, SearchError> {
        let field =
            view.index.definition.field(&self.field).ok_or_else(|| SearchError::new("No such field"))?;
        let FieldValues::Tag(tags) = &view.index.fields[field].values else {
            return Err(SearchError::new("Not a tag field"));
        };
        Ok(view.meter.each(20, tags.iter()).map(|tag| tag.text.to_vec()).collect())
    }

    fn reply(&self, parts: Vec<Self::ShardResult>, to: &mut Replier<'_, '_>) -> CommandResult {
        // The tags of one shard are distinct and in order already.
        let tags = match <[_; 1]>::try_from(parts) {
            Ok([tags]) => tags,
            Err(parts) => {
                let mut tags = BTreeSet::new();
                tags.extend(to.meter.each(20, parts.into_iter().flatten()));
                to.meter.each(2, tags).collect()
            }
        };
        to.reply.set(tags.len());
        to.meter.each(10, tags).for_each(|tag| to.reply.bulk(&tag));
        Ok(())
    }
}

/// `FT.SYNUPDATE index group [SKIPINITIALSCAN] word …`.
pub(super) fn add_synonyms(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 4..)?;
    let arguments = all_arguments(context);
    check_named_index(context, arguments[1])?;
    let skips = usize::from(arguments[3].eq_ignore_ascii_case(b"SKIPINITIALSCAN"));
    let data = &mut context.engine.data;
    let held = data.indexes.use_index(arguments[1]).ok_or_else(unknown_index)?;
    held.index_mut().synonyms.add(arguments[2], &arguments[3 + skips..]);
    data.dirty += 1;
    context.reply.ok();
    Ok(())
}

pub(super) fn dump_synonyms(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let arguments = all_arguments(context);
    let index = index(context, arguments[1], unknown_index())?;
    let words = index.synonyms.by_word();
    context.reply.map(words.len());
    for (word, groups) in words {
        context.reply.bulk(word);
        context.reply.array(groups.len());
        groups.iter().for_each(|group| context.reply.bulk(group));
    }
    Ok(())
}

/// `FT.DICTADD dictionary word …`.
pub(super) fn add_to_dictionary(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    let data = &mut context.engine.data;
    let added = data.indexes.dictionaries.add(context.args.at(1), context.args.skip(2).iter());
    data.dirty += added as u64;
    context.reply.integer(added as i64);
    Ok(())
}

pub(super) fn remove_from_dictionary(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    let (data, name) = (&mut context.engine.data, context.args.at(1));
    let removed = data.indexes.dictionaries.remove_words(name, context.args.skip(2).iter());
    data.dirty += removed as u64;
    context.reply.integer(removed as i64);
    Ok(())
}

pub(super) fn dump_dictionary(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let known = context.engine.data.indexes.dictionaries.get(context.args.at(1));
    let known = known.ok_or_else(|| CommandError::line("could not open dict key"))?;
    context.reply.set(known.len());
    known.iter().for_each(|word| context.reply.bulk(word));
    Ok(())
}

/// `FT.SPELLCHECK index query [DISTANCE distance] [TERMS INCLUDE | EXCLUDE dictionary] … [FULLSCOREINFO]`.
pub(super) fn check_spelling(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    ask::<SpellCheck>(context, unknown_index())
}

pub(super) struct SpellCheck {
    /// Each with the text fields in which it counts.
    words: Vec<(Vec<u8>, u128)>,
    distance: usize,
    /// Names of dictionaries, each with whether it is included.
    dictionaries: Vec<(Vec<u8>, bool)>,
    /// Scores are numbers of documents instead of shares, and the reply has the number of all.
    shows_counts: bool,
    options: QueryOptions,
}

impl ShardedQuery for SpellCheck {
    /// The number of documents, and what is near to each word.
    type ShardResult = (usize, Vec<NearWords>);
    const NAME: &'static [u8] = b"SPELLCHECK";

    fn read(index: &Index, arguments: &[&[u8]], config: &Config) -> Result<SpellCheck, SearchError> {
        let (mut distance, mut dictionaries, mut shows_counts) = (1, Vec::new(), false);
        let (mut options, mut common) = (SearchArgs::new(arguments), QueryOptions::new(index, config));
        let query = options.text("query")?;
        while let Some(option) = options.next_arg() {
            match option.to_ascii_uppercase().as_slice() {
                b"DISTANCE" => {
                    let number = options.next_arg().and_then(squall_store::parse_i64);
                    let number = number.filter(|number| (1..=4).contains(number));
                    distance = number.ok_or(SearchError::new(
                        "bad distance given, distance must be a natural number between 1 to 4",
                    ))? as usize;
                }
                b"TERMS" => {
                    let [Some(kind), Some(name)] = [options.next_arg(), options.next_arg()] else {
                        return Err(SearchError::new("TERM arg is given but no TERM params comes after"));
                    };
                    let is_included = match kind.to_ascii_uppercase().as_slice() {
                        b"INCLUDE" => true,
                        b"EXCLUDE" => false,
                        _ => {
                            return Err(SearchError::new(
                                "bad format, exclude/include operation was not given",
                            ));
                        }
                    };
                    dictionaries.push((name.to_vec(), is_included));
                }
                b"FULLSCOREINFO" => shows_counts = true,
                b"DIALECT" | b"PARAMS" => drop(common.read(option, &mut options)?),
                // The documented syntax has terms behind a dictionary. They have no effect in RediSearch either.
                _ if !dictionaries.is_empty() => {}
                _ => return Err(SearchError::about("Unknown argument `", option, "`")),
            }
        }
        let mut words = Vec::new();
        common.parse_query(index, query)?.root.words_to_check(index, u128::MAX, &mut words);
        Ok(SpellCheck { words, distance, dictionaries, shows_counts, options: common })
    }

    fn options(&self) -> Option<&QueryOptions> {
        Some(&self.options)
    }

    fn run_on_shard(&self, Shard { view, .. }: &Shard<'_>) -> Result<Self::ShardResult, SearchError> {
        let near = self.words.iter().map(|(word, fields)| view.near_words(word, *fields, self.distance));
        let near = near.collect::<Result<_, _>>()?;
        match view.meter.has_timed_out() && !self.options.accepts_partial {
            true => Err(SearchError::timeout()),
            false => Ok((view.index.documents.len(), near)),
        }
    }

    fn reply(&self, parts: Vec<Self::ShardResult>, to: &mut Replier<'_, '_>) -> CommandResult {
        let (mut documents, mut near) = (0, vec![NearWords::new(); self.words.len()]);
        for (count, found) in parts {
            documents = count.saturating_add(documents);
            for (all, found) in near.iter_mut().zip(found) {
                for (word, having) in found {
                    all.entry(word).and_modify(|sum| *sum = having.saturating_add(*sum)).or_insert(having);
                }
            }
        }
        let mut wrong: Vec<_> = self.words.iter().map(|(word, _)| word).zip(near).collect();
        wrong.retain(|(word, near)| !near.contains_key(*word));
        let mut seen = BTreeSet::new();
        for (name, is_included) in self.dictionaries.iter().filter(|dictionary| seen.insert(*dictionary)) {
            let mut after = None;
            loop {
                let mut listed = dictionary_part(to.task, name, after)?;
                to.meter.spend(5 * listed.len());
                match is_included {
                    true => wrong.iter_mut().try_for_each(|(word, near)| {
                        add_near_words(near, word, self.distance, &listed, to.meter)
                    })?,
                    false => {
                        let excluded: BTreeSet<_> =
                            to.meter.each(10, &listed).map(|word| lowercase(word)).collect();
                        wrong.retain(|(word, _)| {
                            to.meter.spend(5);
                            !excluded.contains(*word)
                        });
                    }
                }
                after = listed.pop();
                if after.is_none() {
                    break;
                }
            }
        }
        let divisor = if self.shows_counts { 1.0 } else { documents.max(1) as f64 };
        let checked = wrong.into_iter().map(|(word, near)| {
            let mut near: Vec<_> = near.into_iter().collect();
            to.meter.sort(&mut near, &|one, other| other.1.cmp(&one.1));
            (word.clone(), near.into_iter().map(|(text, having)| (having as f64 / divisor, text)).collect())
        });
        reply_suggestions(to.reply, checked.collect(), self.shows_counts.then_some(documents));
        Ok(())
    }
}

/// The next words of a dictionary, in order. Other requests run between two parts.
fn dictionary_part(
    task: &Task<'_>,
    name: &[u8],
    after: Option<Vec<u8>>,
) -> Result<Vec<Vec<u8>>, SearchError> {
    const WORDS: usize = 1000;
    let name = name.to_vec();
    task.with_engine(move |engine| {
        let known = engine.data.indexes.dictionaries.get(&name);
        let known = known.ok_or_else(|| SearchError::about("the given dict ", &name, " does not exist"))?;
        Ok(known
            .range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
            .take(WORDS)
            .cloned()
            .collect())
    })
}

/// A word, and what may have been meant, with scores.
type Suggestions = (Vec<u8>, Vec<(f64, Vec<u8>)>);

fn reply_suggestions(reply: &mut Reply<'_>, checked: Vec<Suggestions>, documents: Option<usize>) {
    if reply.is_resp3() {
        reply.map(1 + usize::from(documents.is_some()));
        if let Some(documents) = documents {
            reply.simple("total_docs");
            reply.integer(documents as i64);
        }
        reply.simple("results");
        reply.map(checked.len());
        for (word, suggestions) in checked {
            reply.bulk(&word);
            reply.array(suggestions.len());
            for (score, suggestion) in suggestions {
                reply.map(1);
                reply.bulk(&suggestion);
                reply.double(score);
            }
        }
        return;
    }
    reply.array(checked.len() + usize::from(documents.is_some()));
    documents.into_iter().for_each(|documents| reply.integer(documents as i64));
    for (word, suggestions) in checked {
        reply.array(3);
        reply.simple("TERM");
        reply.bulk(&word);
        reply.array(suggestions.len());
        for (score, suggestion) in suggestions {
            reply.array(2);
            reply.double(score);
            reply.bulk(&suggestion);
        }
    }
}
