//! `loadmodule` lines for the modules that are built in. Their arguments are older names of parameters.

use crate::{Config, Parameter};

/// An older name, and the name of its parameter.
pub type OldName = (&'static str, &'static str);

/// The arguments of RediSearch, which are also the options of FT.CONFIG.
pub const SEARCH_NAMES: &[OldName] = &[
    ("BG_INDEX_SLEEP_DURATION_US", "search-bg-index-sleep-duration-us"),
    ("BG_INDEX_SLEEP_GAP", "search-bg-index-sleep-gap"),
    ("BM25STD_TANH_FACTOR", "search-bm25std-tanh-factor"),
    ("CONNECT_TIMEOUT", "search-connect-timeout"),
    ("CONN_PER_SHARD", "search-conn-per-shard"),
    ("CURSOR_MAX_IDLE", "search-cursor-max-idle"),
    ("CURSOR_REPLY_THRESHOLD", "search-cursor-reply-threshold"),
    ("DEFAULT_DIALECT", "search-default-dialect"),
    ("DEFAULT_SCORER", "search-default-scorer"),
    ("ENABLE_UNSTABLE_FEATURES", "search-enable-unstable-features"),
    ("EXTLOAD", "search-ext-load"),
    ("FORKGC_SLEEP_BEFORE_EXIT", "search-fork-gc-sleep-before-exit"),
    ("FORK_GC_CLEAN_THRESHOLD", "search-fork-gc-clean-threshold"),
    ("FORK_GC_RETRY_INTERVAL", "search-fork-gc-retry-interval"),
    ("FORK_GC_RUN_INTERVAL", "search-fork-gc-run-interval"),
    ("FRISOINI", "search-friso-ini"),
    ("GCSCANSIZE", "search-gc-scan-size"),
    ("INDEXER_YIELD_EVERY_OPS", "search-indexer-yield-every-ops"),
    ("INDEX_CURSOR_LIMIT", "search-index-cursor-limit"),
    ("MAXAGGREGATERESULTS", "search-max-aggregate-results"),
    ("MAXDOCTABLESIZE", "search-max-doctablesize"),
    ("MAXEXPANSIONS", "search-max-prefix-expansions"),
    ("MAXPREFIXEXPANSIONS", "search-max-prefix-expansions"),
    ("MAXSEARCHRESULTS", "search-max-search-results"),
    ("MAX_AGGREGATE_GROUPS", "search-max-aggregate-groups"),
    ("MINPREFIX", "search-min-prefix"),
    ("MINSTEMLEN", "search-min-stem-len"),
    ("MIN_OPERATION_WORKERS", "search-min-operation-workers"),
    ("MIN_PHONETIC_TERM_LEN", "search-min-phonetic-term-len"),
    ("MULTI_TEXT_SLOP", "search-multi-text-slop"),
    ("NOGC", "search-no-gc"),
    ("NO_MEM_POOLS", "search-no-mem-pools"),
    ("ON_OOM", "search-on-oom"),
    ("ON_TIMEOUT", "search-on-timeout"),
    ("PARTIAL_INDEXED_DOCS", "search-partial-indexed-docs"),
    ("PRIVILEGED_THREADS_NUM", "search-workers-priority-bias-threshold"),
    ("RAW_DOCID_ENCODING", "search-raw-docid-encoding"),
    ("SEARCH_IO_THREADS", "search-io-threads"),
    ("SEARCH_THREADS", "search-threads"),
    ("TIERED_HNSW_BUFFER_LIMIT", "search-tiered-hnsw-buffer-limit"),
    ("TIMEOUT", "search-timeout"),
    ("TOPOLOGY_VALIDATION_TIMEOUT", "search-topology-validation-timeout"),
    ("UNION_ITERATOR_HEAP", "search-union-iterator-heap"),
    ("VSS_MAX_RESIZE", "search-vss-max-resize"),
    ("WORKERS", "search-workers"),
    ("WORKERS_PRIORITY_BIAS_THRESHOLD", "search-workers-priority-bias-threshold"),
    ("_BG_INDEX_MEM_PCT_THR", "search-_bg-index-mem-pct-thr"),
    ("_FREE_RESOURCE_ON_THREAD", "search-_free-resource-on-thread"),
    ("_MAX_TRIM_DELAY_MS", "search-_max-trim-delay-ms"),
    ("_MIN_TRIM_DELAY_MS", "search-_min-trim-delay-ms"),
    ("_NUMERIC_COMPRESS", "search-_numeric-compress"),
    ("_NUMERIC_RANGES_PARENTS", "search-_numeric-ranges-parents"),
    ("_PRINT_PROFILE_CLOCK", "search-_print-profile-clock"),
    ("_PRIORITIZE_INTERSECT_UNION_CHILDREN", "search-_prioritize-intersect-union-children"),
    ("_TRIMMING_STATE_CHECK_DELAY_MS", "search-_trimming-state-check-delay-ms"),
];

const SERIES_NAMES: &[OldName] = &[
    ("CHUNK_SIZE_BYTES", "ts-chunk-size-bytes"),
    ("CHUNK_TYPE", "ts-encoding"),
    ("COMPACTION_POLICY", "ts-compaction-policy"),
    ("DUPLICATE_POLICY", "ts-duplicate-policy"),
    ("ENCODING", "ts-encoding"),
    ("IGNORE_MAX_TIME_DIFF", "ts-ignore-max-time-diff"),
    ("IGNORE_MAX_VAL_DIFF", "ts-ignore-max-val-diff"),
    ("NUM_THREADS", "ts-num-threads"),
    ("RETENTION_POLICY", "ts-retention-policy"),
];

const FILTER_NAMES: &[OldName] = &[
    ("CF_MAX_EXPANSIONS", "cf-max-expansions"),
    ("ERROR_RATE", "bf-error-rate"),
    ("INITIAL_SIZE", "bf-initial-size"),
];

/// Arguments that take no value.
const FLAGS: [&str; 5] =
    ["CONCURRENT_WRITE_MODE", "FORK_GC_CLEAN_NUMERIC_EMPTY_NODES", "NOGC", "NO_MEM_POOLS", "SAFEMODE"];

/// The older names of the module at this path. `None` if it is not built in.
pub(super) fn built_in(path: &[u8]) -> Option<&'static [OldName]> {
    let path = String::from_utf8_lossy(path).to_ascii_lowercase();
    let name = path.rsplit('/').next().and_then(|file| file.split('.').next()).unwrap_or_default();
    match name.strip_prefix("lib").unwrap_or(name) {
        "rejson" | "redisjson" => Some(&[]),
        "redisearch" => Some(SEARCH_NAMES),
        "redistimeseries" => Some(SERIES_NAMES),
        "redisbloom" => Some(FILTER_NAMES),
        _ => None,
    }
}

/// One argument of a module with its value.
pub(super) struct ModuleArgument<'a> {
    pub name: String,
    /// `None` if the argument is unknown.
    pub parameter: Option<&'static Parameter>,
    pub value: &'a [u8],
}

/// Pairs the arguments with their values. A parameter's own name is accepted, too.
pub(super) fn arguments<'a>(
    names: &[OldName],
    words: &[&'a [u8]],
) -> Result<Vec<ModuleArgument<'a>>, String> {
    let (mut words, mut arguments) = (words.iter().copied().filter(|word| !word.is_empty()), Vec::new());
    while let Some(word) = words.next() {
        let name = String::from_utf8_lossy(word).to_ascii_uppercase();
        let is_of_module = ["BF-", "CF-", "SEARCH-", "TS-"].iter().any(|prefix| name.starts_with(prefix));
        let parameter = match names.iter().find(|(old, _)| *old == name) {
            Some((_, new)) => Parameter::by_name(new.as_bytes()),
            None => Parameter::by_name(word).filter(|_| is_of_module),
        };
        let value = match FLAGS.contains(&name.as_str()) {
            true => b"yes",
            false => words.next().ok_or_else(|| format!("the module's argument {name} needs a value"))?,
        };
        arguments.push(ModuleArgument { name, parameter, value });
    }
    Ok(arguments)
}

impl Parameter {
    /// Sets the value as module arguments and FT.CONFIG write it: `true` or `1` for `yes`, and a negative number of results for
    /// no limit.
    pub fn set_old_value(&self, config: &mut Config, value: &[u8]) -> Result<(), String> {
        let is_switch = matches!(self.show(config).as_str(), "yes" | "no");
        let is_limit = matches!(self.name, "search-max-search-results" | "search-max-aggregate-results");
        let value: &[u8] = match value.to_ascii_lowercase().as_slice() {
            b"true" | b"1" if is_switch => b"yes",
            b"false" | b"0" if is_switch => b"no",
            _ if is_limit && squall_store::parse_i64(value).is_some_and(|limit| limit < 0) => b"2147483648",
            _ => value,
        };
        self.set_value(config, value)
    }
}
