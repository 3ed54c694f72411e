//! FT.INFO: what an index is about, how much it holds, and what could not be indexed.

use serde::{Deserialize, Serialize};
use squall_resp::Reply;
use squall_search::index::{Failures, FieldValues};
use squall_search::query::DIALECT_MAX;
use squall_search::schema::{Algorithm, DocumentKind, Field, FieldKind};
use squall_search::{Index, STEPS_PER_MS, SearchError};

use super::query::{Replier, Shard, ShardedQuery, ask};
use super::results::reply_name;
use super::{ARITY, unknown_index};
use crate::config::Config;
use crate::{CommandResult, Context, Dataset};

/// More text fields imply the option MAXTEXTFIELDS.
const NARROW_TEXT_FIELDS: usize = 32;

/// A map whose length is known when it is written.
struct Map<'r, 'a> {
    reply: &'r mut Reply<'a>,
    len: usize,
}

impl<'a> Map<'_, 'a> {
    fn name(&mut self, name: &str) -> &mut Reply<'a> {
        self.len += 1;
        self.reply.simple(name);
        self.reply
    }

    fn text(&mut self, name: &str, text: &[u8]) {
        reply_name(self.name(name), text);
    }

    fn count(&mut self, name: &str, count: usize) {
        self.name(name).integer(count as i64);
    }

    fn number(&mut self, name: &str, number: f64) {
        self.name(name).double(number);
    }

    fn megabytes(&mut self, name: &str, bytes: usize) {
        self.number(name, bytes as f64 / 1_048_576.0);
    }

    fn map(&mut self, name: &str, write: impl FnOnce(&mut Map<'_, 'a>)) {
        self.len += 1;
        self.reply.simple(name);
        map(self.reply, write);
    }
}

fn map<'a>(reply: &mut Reply<'a>, write: impl FnOnce(&mut Map<'_, 'a>)) {
    let head = reply.deferred_map();
    let mut map = Map { reply, len: 0 };
    write(&mut map);
    let len = map.len;
    reply.set_length(head, len);
}

pub(super) fn info(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 2..)?;
    ask::<Info>(context, unknown_index())
}

pub(super) struct Info {
    index: Vec<u8>,
}

/// What is told of all shards together. Sizes are those of the node that is asked.
#[derive(Serialize, Deserialize)]
pub(super) struct Counts {
    documents: usize,
    failures: usize,
    progress: f64,
}

impl ShardedQuery for Info {
    type ShardResult = Counts;
    const NAME: &'static [u8] = b"INFO";
    const AWAITS_INDEX: bool = false;

    fn read(index: &Index, _: &[&[u8]], _: &Config) -> Result<Info, SearchError> {
        Ok(Info { index: index.definition.name.clone() })
    }

    fn run_on_shard(&self, Shard { view, progress, .. }: &Shard<'_>) -> Result<Counts, SearchError> {
        Ok(Counts {
            documents: view.documents_len(),
            failures: view.index.failures.count as usize,
            progress: *progress,
        })
    }

    fn reply(&self, parts: Vec<Counts>, to: &mut Replier<'_, '_>) -> CommandResult {
        let counts = Counts {
            documents: parts.iter().map(|part| part.documents).fold(0, usize::saturating_add),
            failures: parts.iter().map(|part| part.failures).fold(0, usize::saturating_add),
            progress: parts.iter().map(|part| part.progress).fold(1.0, f64::min),
        };
        let name = self.index.clone();
        to.task
            .reply_with_engine(to.reply, move |engine, reply| reply_info(reply, &engine.data, &name, &counts))
    }
}

fn reply_info(reply: &mut Reply<'_>, data: &Dataset, name: &[u8], counts: &Counts) -> CommandResult {
    let held = data.indexes.get(name).ok_or_else(unknown_index)?;
    let index = &held.index;
    map(reply, |info| {
        describe(info, index);
        measure(info, index, counts);
        info.count("indexing", usize::from(counts.progress < 1.0));
        info.number("percent_indexed", counts.progress);
        info.count("number_of_uses", held.uses as usize);
        info.count("cleaning", 0);
        // There is no garbage to collect.
        info.map("gc_stats", |collector| {
            let names = [
                "bytes_collected",
                "total_ms_run",
                "total_cycles",
                "average_cycle_time_ms",
                "last_run_time_ms",
                "gc_numeric_trees_missed",
                "gc_blocks_denied",
            ];
            names.iter().for_each(|name| {
                collector.number(name, if name.starts_with("average") { f64::NAN } else { 0.0 })
            });
        });
        info.map("cursor_stats", |cursors| {
            let (all, own) = data.cursors.counts(&index.definition.name);
            cursors.count("global_idle", all);
            cursors.count("global_total", all);
            cursors.count("index_capacity", data.config.search_cursors_max as usize);
            cursors.count("index_total", own);
        });
        if let Some(stop_words) = &index.definition.stop_words {
            let reply = info.name("stopwords_list");
            reply.array(stop_words.len());
            stop_words.iter().for_each(|word| reply.bulk(word));
        }
        info.map("dialect_stats", |dialects| {
            for dialect in 1..=DIALECT_MAX {
                dialects.count(&format!("dialect_{dialect}"), usize::from(held.has_dialect(dialect)));
            }
        });
        info.map("Index Errors", |errors| describe_failures(errors, &index.failures));
        let reply = info.name("field statistics");
        reply.array(index.fields.len());
        for (field, values) in index.definition.fields.iter().zip(&index.fields) {
            map(reply, |statistics| {
                statistics.text("identifier", &field.source.text);
                statistics.text("attribute", &field.name);
                statistics.map("Index Errors", |errors| describe_failures(errors, &values.failures));
            });
        }
    });
    Ok(())
}

fn describe_failures(errors: &mut Map<'_, '_>, failures: &Failures) {
    errors.count("indexing failures", failures.count as usize);
    let (text, key) = match &failures.last {
        Some((text, key)) => (text.as_str(), key.as_slice()),
        None => ("N/A", &b"N/A"[..]),
    };
    errors.text("last indexing error", text.as_bytes());
    errors.name("last indexing error key").bulk(key);
}

fn describe(info: &mut Map<'_, '_>, index: &Index) {
    let definition = &index.definition;
    info.text("index_name", &definition.name);
    let reply = info.name("index_options");
    let is_wide = definition.text_fields().count() > NARROW_TEXT_FIELDS
        && !definition.options.contains(&"MAXTEXTFIELDS");
    reply.array(definition.options.len() + usize::from(is_wide));
    definition
        .options
        .iter()
        .chain(is_wide.then_some(&"MAXTEXTFIELDS"))
        .for_each(|option| reply.simple(option));
    info.map("index_definition", |about| {
        let kind = if definition.kind == DocumentKind::Hash { "HASH" } else { "JSON" };
        about.text("key_type", kind.as_bytes());
        let reply = about.name("prefixes");
        reply.array(definition.prefixes.len());
        definition.prefixes.iter().for_each(|prefix| reply_name(reply, prefix));
        if let Some((text, _)) = &definition.filter {
            about.text("filter", text);
        }
        if definition.names_language {
            about.text("default_language", definition.language.name().as_bytes());
        }
        if let Some(field) = &definition.language_field {
            about.text("language_field", field);
        }
        about.number("default_score", definition.score);
        if let Some(field) = &definition.score_field {
            about.text("score_field", field);
        }
        if let Some(field) = &definition.payload_field {
            about.text("payload_field", field);
        }
        if let Some(indexes_all) = definition.indexes_all {
            about.text("indexes_all", indexes_all.to_string().as_bytes());
        }
    });
    let reply = info.name("attributes");
    reply.array(definition.fields.len());
    definition.fields.iter().for_each(|field| describe_field(reply, field));
}

fn describe_field(reply: &mut Reply<'_>, field: &Field) {
    let is_resp3 = reply.is_resp3();
    let flags = flags_of(field);
    let write = |about: &mut Map<'_, '_>| {
        about.text("identifier", &field.source.text);
        about.text("attribute", &field.name);
        about.text("type", field.kind.name().as_bytes());
        match &field.kind {
            FieldKind::Text(text) => about.number("WEIGHT", text.weight),
            FieldKind::Tag(tag) => about.text("SEPARATOR", tag.separator.as_slice()),
            FieldKind::Vector(vector) => {
                about.text("algorithm", vector.algorithm.name().as_bytes());
                about.text("data_type", vector.element.name().as_bytes());
                about.count("dim", vector.dimension);
                about.text("distance_metric", vector.metric.name().as_bytes());
                match vector.algorithm {
                    Algorithm::Flat => {}
                    Algorithm::Hnsw => {
                        about.count("M", vector.links);
                        about.count("ef_construction", vector.candidates);
                    }
                    Algorithm::Vamana => {
                        about.count("graph_max_degree", 2 * vector.links);
                        about.count("construction_window_size", vector.candidates);
                    }
                }
            }
            FieldKind::Shape { is_flat } => {
                about.text("coord_system", if *is_flat { b"FLAT" } else { b"SPHERICAL" });
            }
            FieldKind::Numeric | FieldKind::Geo => {}
        }
    };
    if is_resp3 {
        return map(reply, |about| {
            write(about);
            let reply = about.name("flags");
            reply.array(flags.len());
            flags.iter().for_each(|flag| reply.simple(flag));
        });
    }
    // The flags follow the pairs one by one.
    let head = reply.deferred_array();
    let mut about = Map { reply, len: 0 };
    write(&mut about);
    let len = 2 * about.len + flags.len();
    flags.iter().for_each(|flag| reply.simple(flag));
    reply.set_length(head, len);
}

fn flags_of(field: &Field) -> Vec<&'static str> {
    let (is_unstemmed, is_case_sensitive, has_suffixes) = match &field.kind {
        FieldKind::Text(text) => (!text.is_stemmed, false, text.has_suffixes),
        FieldKind::Tag(tag) => (false, tag.is_case_sensitive, tag.has_suffixes),
        _ => (false, false, false),
    };
    let flags = [
        (is_case_sensitive, "CASESENSITIVE"),
        (field.is_sortable, "SORTABLE"),
        (field.is_sortable && field.is_unnormalized, "UNF"),
        (is_unstemmed, "NOSTEM"),
        (field.is_unindexed, "NOINDEX"),
        (has_suffixes, "WITHSUFFIXTRIE"),
        (field.indexes_empty, "INDEXEMPTY"),
        (field.indexes_missing, "INDEXMISSING"),
    ];
    flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, name)| name).collect()
}

fn measure(info: &mut Map<'_, '_>, index: &Index, counts: &Counts) {
    let documents = index.documents.len();
    let (mut tags, mut shapes, mut vectors, mut sorted, mut records) = (0, 0, 0, 0, index.word_records);
    for field in &index.fields {
        match &field.values {
            FieldValues::Tag(values) => {
                tags += values.heap_bytes();
                records += values.records;
            }
            FieldValues::Shape(values) => shapes += values.heap_bytes(),
            FieldValues::Vector(values) => {
                vectors += values.heap_bytes();
                records += values.len();
            }
            FieldValues::Numbers(numbers) => {
                sorted += numbers.heap_bytes();
                records += numbers.len();
            }
            FieldValues::Text => {}
        }
        sorted += field.sorted.as_ref().map_or(0, |texts| texts.heap_bytes());
    }
    let (text, each) = (index.text_bytes(), |amount: usize| amount as f64 / documents as f64);
    let per_record = |amount: usize| if records == 0 { f64::NAN } else { amount as f64 / records as f64 };
    info.count("num_docs", counts.documents);
    info.count("max_doc_id", index.documents.end() as usize);
    info.count("num_terms", index.dictionary.len());
    info.count("num_records", records);
    info.megabytes("inverted_sz_mb", text + tags);
    info.megabytes("vector_index_sz_mb", vectors);
    info.count("total_inverted_index_blocks", index.dictionary.len());
    // Places of words are kept with the documents.
    info.megabytes("offset_vectors_sz_mb", 0);
    info.megabytes("doc_table_size_mb", index.documents.heap_bytes());
    info.megabytes("sortable_values_size_mb", sorted);
    info.megabytes("key_table_size_mb", 0);
    info.megabytes("tag_overhead_sz_mb", 0);
    info.megabytes("text_overhead_sz_mb", 0);
    info.megabytes("total_index_memory_sz_mb", index.heap_bytes());
    info.megabytes("geoshapes_sz_mb", shapes);
    info.number("records_per_doc_avg", each(records));
    info.number("bytes_per_record_avg", per_record(text + tags));
    info.number("offsets_per_term_avg", per_record(0));
    info.number("offset_bits_per_record_avg", per_record(0));
    info.count("hash_indexing_failures", counts.failures);
    info.number("total_indexing_time", index.indexing_steps as f64 / STEPS_PER_MS as f64);
}
