//! New series, with the defaults of the `ts-*` parameters. Replicas and the append-only file get a TS.CREATE that names every
//! option, so their own parameters do not matter.

use squall_config::{Config, DefaultRule, SeriesEncoding};
use squall_dataset::edits::Edits;
use squall_dataset::{CommandError, CommandResult, DataContext, Dataset};
use squall_resp::Args;
use squall_store::Collection;
use squall_store::time_series::{Labels, Rule, SeriesOptions, TimeSeries};

use super::options::{parse_labels, parse_options};

fn default_options(config: &Config) -> SeriesOptions {
    SeriesOptions {
        retention: config.ts_retention_ms,
        chunk_bytes: config.ts_chunk_bytes,
        is_compressed: true,
        duplicates: Some(config.ts_duplicate_policy),
        ignored_distance: config.ts_ignore_time_diff_max_ms,
        ignored_change: config.ts_ignore_value_diff_max,
    }
}

/// An empty series with the options and labels in `args`.
pub(super) fn parse_series(config: &Config, args: Args<'_>) -> Result<TimeSeries, CommandError> {
    let mut options = default_options(config);
    parse_options(args, &mut options)?;
    Ok(TimeSeries::new(options, parse_labels(args)?.unwrap_or_default()))
}

/// Stores an empty series, and propagates its creation instead of the current command.
pub(super) fn store(data: &mut Dataset, db: usize, key: &[u8], series: TimeSeries) {
    let options = series.options;
    let numbers = [options.retention, options.chunk_bytes.into(), options.ignored_distance];
    let ([retention, chunk_bytes, distance], change) =
        (numbers.map(|n| n.to_string()), format!("{:e}", options.ignored_change));
    let encoding = if options.is_compressed { "COMPRESSED" } else { "UNCOMPRESSED" };
    let mut explicit = vec!["RETENTION", &retention, "ENCODING", encoding, "CHUNK_SIZE", &chunk_bytes];
    explicit.extend(["IGNORE", &distance, &change]);
    explicit.extend(options.duplicates.into_iter().flat_map(|policy| ["DUPLICATE_POLICY", policy.name()]));
    explicit.extend((!series.labels().is_empty()).then_some("LABELS"));
    let mut command = vec![b"TS.CREATE", key];
    command.extend(explicit.iter().map(|argument| argument.as_bytes()));
    command.extend(series.labels().iter().flat_map(|(name, value)| [name, value]));
    data.propagation.replace(&command);
    data.insert(db, key, series.into_value(), None);
    data.record_edits(db, key, Edits::default());
}

/// Creates the series that a sample is added to, and the compactions of `ts-compaction-policy`.
pub(super) fn create_for_sample(context: &mut DataContext<'_>, key: &[u8], args: Args<'_>) -> CommandResult {
    let (db, data) = (context.db, &mut *context.data);
    let config = data.config.clone();
    let series = parse_series(&config, args)?;
    let labels = series.labels().clone();
    store(data, db, key, series);
    for rule in &config.ts_compaction_policy.rules {
        add_default_rule(data, db, key, &labels, rule);
    }
    Ok(())
}

/// Does nothing if the target's key is taken, or is in another slot of a cluster.
fn add_default_rule(data: &mut Dataset, db: usize, key: &[u8], labels: &Labels, rule: &DefaultRule) {
    let aggregation = rule.aggregation.name().to_ascii_uppercase();
    let (duration, align) = (rule.buckets.duration.to_string(), rule.buckets.align.to_string());
    let mut name = vec![key, aggregation.as_bytes(), duration.as_bytes()];
    name.extend((rule.buckets.align != 0).then_some(align.as_bytes()));
    let target = name.join(&b'_');
    let is_elsewhere =
        data.config.cluster_enabled && data.slot_of_key(db, &target) != data.slot_of_key(db, key);
    if is_elsewhere || data.lookup_no_notify(db, &target).is_some() {
        return;
    }
    let options = SeriesOptions {
        retention: rule.retention,
        is_compressed: data.config.ts_compaction_encoding == SeriesEncoding::Compressed,
        ..default_options(&data.config)
    };
    let added = [("aggregation", &aggregation), ("time_bucket", &duration)];
    let labels = labels.iter().chain(added.map(|(name, value)| (name.as_bytes(), value.as_bytes())));
    store(data, db, &target, TimeSeries::new(options, labels.collect()));
    super::compaction::link(data, db, key, Rule::new(&target, rule.buckets, rule.aggregation));
    let rule = ["AGGREGATION", &aggregation, &duration, &align].map(str::as_bytes);
    data.propagation.replace(&[&[b"TS.CREATERULE", key, &target], &rule[..]].concat());
}
