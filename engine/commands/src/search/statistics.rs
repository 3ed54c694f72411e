//! What INFO tells of all indexes together.

use std::fmt::Write as _;

use squall_search::query::DIALECT_MAX;
use squall_search::schema::{Algorithm, Field, FieldKind};

use crate::Dataset;

/// The types of fields: in the name of their line, and in its value.
const TYPES: [(&str, &str); 6] = [
    ("text", "Text"),
    ("numeric", "Numeric"),
    ("tag", "Tag"),
    ("geo", "Geo"),
    ("vector", "Vector"),
    ("geoshape", "Geoshape"),
];

type Trait = (&'static str, fn(&Field) -> bool);

const TRAITS: [Trait; 6] = [
    ("Sortable", |field| field.is_sortable),
    ("NoIndex", |field| field.is_unindexed),
    ("CaseSensitive", |field| matches!(&field.kind, FieldKind::Tag(tag) if tag.is_case_sensitive)),
    ("Flat", |field| has_algorithm(field, Algorithm::Flat)),
    ("HNSW", |field| has_algorithm(field, Algorithm::Hnsw)),
    ("SVS_VAMANA", |field| has_algorithm(field, Algorithm::Vamana)),
];

fn has_algorithm(field: &Field, algorithm: Algorithm) -> bool {
    matches!(&field.kind, FieldKind::Vector(vector) if vector.algorithm == algorithm)
}

/// The section of INFO, with the headings that RediSearch has within it.
pub(crate) fn describe_indexes(data: &Dataset, text: &mut String) {
    let documents = data.indexes.iter().map(|index| index.documents.len()).sum::<usize>();
    add_part(text, "index", [("number_of_indexes", data.indexes.len()), ("total_docs", documents)]);
    let fields = TYPES
        .iter()
        .filter_map(|(name, title)| Some((format!("fields_{name}"), field_counts(data, name, title)?)));
    add_part(text, "fields_statistics", fields);
    let bytes = data.indexes.heap_bytes() as f64;
    add_part(
        text,
        "memory",
        [("used_memory_indexes", bytes), ("used_memory_indexes_human", bytes / 1_048_576.0)],
    );
    add_part(text, "cursors", [("global_idle", data.cursors.len()), ("global_total", data.cursors.len())]);
    // There is no garbage to collect, but monitoring expects the lines.
    add_part(text, "gc", [("bytes_collected", 0), ("total_cycles", 0), ("total_ms_run", 0)]);
    let dialects = (1..=DIALECT_MAX)
        .map(|dialect| (format!("dialect_{dialect}"), u8::from(data.indexes.has_dialect(dialect))));
    add_part(text, "dialect_statistics", dialects);
    let settings = [
        ("minimal_term_prefix", "search-min-prefix"),
        ("minimal_stem_length", "search-min-stem-len"),
        ("maximal_prefix_expansions", "search-max-prefix-expansions"),
        ("query_timeout_ms", "search-timeout"),
        ("timeout_policy", "search-on-timeout"),
        ("cursor_max_idle_time", "search-cursor-max-idle"),
        ("max_search_results", "search-max-search-results"),
        ("max_aggregate_results", "search-max-aggregate-results"),
        ("gc_scan_size", "search-gc-scan-size"),
        ("min_phonetic_term_length", "search-min-phonetic-term-len"),
    ];
    let value = |name: &str| Some(crate::config::Parameter::by_name(name.as_bytes())?.show(&data.config));
    add_part(
        text,
        "runtime_configurations",
        settings.into_iter().filter_map(|(line, name)| Some((line, value(name)?))),
    );
}

/// `Text=2,Sortable=1`. `None` if no field has this type.
fn field_counts(data: &Dataset, kind: &str, title: &str) -> Option<String> {
    let fields = data.indexes.iter().flat_map(|index| &index.definition.fields);
    let fields: Vec<&Field> = fields.filter(|field| field.kind.name().eq_ignore_ascii_case(kind)).collect();
    let traits = TRAITS.iter().map(|(name, has)| (*name, fields.iter().filter(|field| has(field)).count()));
    let counts = std::iter::once((title, fields.len())).chain(traits).filter(|(_, count)| *count > 0);
    (!fields.is_empty())
        .then(|| counts.map(|(name, count)| format!("{name}={count}")).collect::<Vec<_>>().join(","))
}

fn add_part<N: std::fmt::Display, V: std::fmt::Display>(
    text: &mut String,
    heading: &str,
    lines: impl IntoIterator<Item = (N, V)>,
) {
    let _ = write!(text, "\r\n# search_{heading}\r\n");
    for (name, value) in lines {
        let _ = write!(text, "search_{name}:{value}\r\n");
    }
}
