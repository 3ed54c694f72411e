//! The writes that a site refuses, because a concurrent write at another site would undo them or be undone.
//!
//! A refusal comes before the handler, so it changes nothing. Its error names the cause and an alternative.

use squall_dataset::arguments::float::parse_float;
use squall_dataset::table::{Footprint, Part};
use squall_dataset::{CommandError, CommandResult};
use squall_resp::Args;
use squall_site::{Content, Key, Kind, Merging, Protocol, State, Step};
use squall_store::time_series::{DuplicatePolicy, TimeSeries};
use squall_store::{Entry, parse_i64};

use crate::capture::SiteCommand;
use crate::elements::{content_of, kind_of};
use crate::numbers::COUNTER_MAX;
use crate::site::SiteData;

/// The most samples that one TS.DEL may remove. The other sites remove them one by one, in a single pause.
const DELETED_SAMPLES_MAX: usize = 4096;

const COMPACTION: &str = "a compaction rule would miss the samples that other sites add to a bucket. \
                          Use TS.RANGE with AGGREGATION, and remove rules with TS.DELETERULE and from ts-compaction-policy";

impl SiteData<'_> {
    /// Refuses a write to the selected range that sites cannot merge.
    #[inline]
    pub(crate) fn check_merges<H>(&self, request: &SiteCommand<'_, H>) -> CommandResult {
        let SiteCommand { full_name, footprint, db, args, .. } = *request;
        let reason = match footprint {
            Footprint::SwapDatabases => Some(
                "other sites' writes may be on their way. Use MOVE, or have the clients SELECT the other database",
            ),
            Footprint::Retention => Some(
                "other sites would not learn of it. Use HEXPIRE on a hash for members that expire, and a \
                 volatile eviction policy for keys that must stay",
            ),
            Footprint::ItemFlags => {
                Some("other sites would not learn the flags of items. Use a Redis client")
            }
            // A log from before the server became a site may have any write, and so may its definitions.
            _ if self.data.is_replaying() || request.is_offered => None,
            Footprint::Within(Part::Value) => {
                of_command(full_name, args).or_else(|| self.of_series(full_name, db, args))
            }
            Footprint::WholeKeys | Footprint::Definitions => of_command(full_name, args),
            Footprint::Within(part) => self.of_part(part, db, args),
            _ => None,
        };
        let Some(reason) = reason else { return Ok(()) };
        Err(CommandError::line(format!(
            "ERR {} is not allowed with site-id: {reason}",
            full_name.to_uppercase()
        )))
    }

    fn selected_state(&self) -> Option<&State> {
        self.site.ranges.get(self.site.selected)?.state()
    }

    fn living_entry(&self, key: Key<'_>) -> Option<&Entry> {
        let entry = self.data.keyspace.db(key.db).lookup(key.name);
        entry.filter(|entry| !entry.is_expired(self.data.now.unix_ms()))
    }

    /// Why a change of a number, a score or an integer within a string cannot be merged.
    fn of_part(&self, part: Part, db: usize, args: Args<'_>) -> Option<&'static str> {
        match part {
            Part::Counter(None, _) | Part::Number(None) => {
                self.of_increment(Key { db, name: args.at(1) }, Kind::String, b"", Step::Add(0))
            }
            Part::Float(field) => self.of_float_increment(db, args, field),
            Part::Integers if has_bounded_increment(args) => {
                Some("concurrent increments could pass the bound of OVERFLOW SAT or FAIL. Use OVERFLOW WRAP")
            }
            Part::Integers | Part::GreaterScores | Part::LesserScores => {
                (self.selected_state()?.ledger.protocol < Protocol::Seventh).then_some(
                    "it does not merge before this site has met all others. Try again when SITES shows them connected",
                )
            }
            _ => None,
        }
    }

    /// Why an increment of an element could only be sent as its result, which would replace concurrent increments.
    fn of_increment(&self, key: Key<'_>, kind: Kind, element: &[u8], step: Step) -> Option<&'static str> {
        if self.selected_state()?.versions.base_of(key, kind, element, step).is_some() {
            return None;
        }
        let content = content_of(self.living_entry(key).filter(|entry| kind_of(entry) == kind)?, element)?;
        content.decimal().map(|_| {
            "the number has a change of another sort that not all sites have yet. Try again after SITES WAIT"
        })
    }

    /// Why INCRBYFLOAT, HINCRBYFLOAT or INCREX with BYFLOAT cannot be merged. `field` is the place of the field's name.
    fn of_float_increment(&self, db: usize, args: Args<'_>, field: Option<usize>) -> Option<&'static str> {
        let key = Key { db, name: args.at(1) };
        let (kind, element) = field.map_or((Kind::String, &b""[..]), |at| (Kind::Hash, args.at(at)));
        let entry = self.living_entry(key).filter(|entry| kind_of(entry) == kind);
        let old = entry.and_then(|entry| content_of(entry, element)).unwrap_or_else(|| Content::of("0"));
        let amount_at =
            args.skip(2).position("BYFLOAT").filter(|_| field.is_none()).map_or(args.len() - 1, |at| at + 3);
        let from = parse_float(&old.bytes)?;
        let sum = from + parse_float(args.get(amount_at)?)?;
        if old.decimal().is_none() || from.abs().max(sum.abs()) >= COUNTER_MAX as f64 {
            return Some(
                "sites add up only numbers below 2^59, without an exponent and with up to 17 decimals. \
                 Use such a number, or ZINCRBY",
            );
        }
        self.of_increment(key, kind, element, Step::AddDecimal(0))
    }

    fn series(&self, db: usize, name: &[u8]) -> Option<&TimeSeries> {
        self.living_entry(Key { db, name })?.collection::<TimeSeries>()
    }

    /// Why a change of a time series cannot be merged.
    fn of_series(&self, command: &str, db: usize, args: Args<'_>) -> Option<&'static str> {
        match command {
            "ts.add" if args.len() >= 4 => self.of_sample(self.series(db, args.at(1)), args.skip(4)),
            "ts.madd" => {
                let mut series = args.iter().skip(1).step_by(3).filter_map(|name| self.series(db, name));
                series.find_map(|series| self.of_sample(Some(series), args.first(0)))
            }
            "ts.alter" => of_alteration(self.series(db, args.get(1)?)?, args.skip(2)),
            "ts.del" if args.len() == 4 => self.of_deletion(db, args),
            _ => None,
        }
    }

    /// Why a sample cannot be added with these options. `series` is `None` if the command would create it.
    fn of_sample(&self, series: Option<&TimeSeries>, options: Args<'_>) -> Option<&'static str> {
        let config = &self.data.config;
        if series.map_or(!config.ts_compaction_policy.rules.is_empty(), |series| !series.rules().is_empty()) {
            return Some(COMPACTION);
        }
        let own = series.and_then(|series| series.options.duplicates).unwrap_or(config.ts_duplicate_policy);
        let policy = option(options, "ON_DUPLICATE")
            .or_else(|| option(options, "DUPLICATE_POLICY").filter(|_| series.is_none()))
            .unwrap_or(own.name().as_bytes());
        let combining = [DuplicatePolicy::Sum, DuplicatePolicy::Min, DuplicatePolicy::Max];
        combining.iter().any(|it| policy.eq_ignore_ascii_case(it.name().as_bytes())).then_some(
            "the policies SUM, MIN and MAX cannot combine the samples of two sites. Use ON_DUPLICATE LAST, or ZINCRBY \
             or ZADD GT with the timestamp as the member",
        )
    }

    /// Why TS.DEL cannot be merged. The retention counts back from the last sample. Removing that one would show older
    /// samples again, which sites drop at different moments.
    fn of_deletion(&self, db: usize, args: Args<'_>) -> Option<&'static str> {
        let key = Key { db, name: args.at(1) };
        let series = self.series(db, key.name)?;
        let time = |text: &[u8]| match text {
            b"-" => Some(0),
            b"+" => Some(u64::MAX),
            _ => u64::try_from(parse_i64(text)?).ok(),
        };
        let (from, to) = time(args.at(2)).zip(time(args.at(3))).filter(|(from, to)| from <= to)?;
        let count = series.samples(from, to).take(DELETED_SAMPLES_MAX + 1).count();
        // A series that another site has created concurrently may have a retention, and end with one of these samples.
        let may_be_united = |state: &State| match &state.versions.values(key)[..] {
            [(.., only)] => only.merging == Merging::First,
            values => !values.is_empty(),
        };
        if !series.rules().is_empty() {
            Some(COMPACTION)
        } else if count > DELETED_SAMPLES_MAX {
            Some("sites remove at most 4096 samples at a time. Use smaller ranges, or DEL")
        } else if series.options.retention > 0
            && series.last().is_some_and(|last| (from..=to).contains(&last.time))
        {
            Some(
                "the RETENTION counts from the last sample, so that has to stay. Use a range that ends before it, or DEL",
            )
        } else if count > 0 && self.selected_state().is_some_and(may_be_united) {
            Some("not all sites have this series yet. Try again after SITES WAIT")
        } else {
            None
        }
    }
}

/// Why a command cannot be merged, whatever its key holds.
fn of_command(command: &str, args: Args<'_>) -> Option<&'static str> {
    Some(match command {
        "cf.add" | "cf.addnx" | "cf.insert" | "cf.insertnx" | "cf.del" | "cf.compact" => {
            "sites cannot merge cuckoo filters. Use a Bloom filter, or a set if items have to be removed"
        }
        "topk.add" | "topk.incrby" => "sites cannot merge top-k sketches. Use ZINCRBY or CMS.INCRBY",
        "tdigest.merge" if args.iter().skip(4).any(|word| word.eq_ignore_ascii_case(b"override")) => {
            return None;
        }
        "tdigest.add" | "tdigest.merge" => {
            "sites cannot merge t-digests. Use a sorted set, or count buckets with HINCRBY"
        }
        "ft.sugadd" | "ft.sugdel" => {
            "sites cannot merge dictionaries of suggestions. Use ZRANGE BYLEX, or a prefix query of FT.SEARCH"
        }
        "ft.alter" | "ft._alterifnx" => {
            "the new schema would replace a concurrent change of the index. Use FT.CREATE and FT.ALIASUPDATE"
        }
        "ft.synadd" | "ft.synupdate" => {
            "the synonyms would replace a concurrent change of the index. Use alternatives in the query, as in car|auto"
        }
        "ft.dictadd" | "ft.dictdel" => {
            "the dictionary would replace concurrent changes of it. Use an indexed document that has the words"
        }
        "json.nummultby" | "json.numpowby" | "json.strappend" | "json.toggle" => {
            "its result would replace a concurrent change. Use JSON.NUMINCRBY, JSON.ARRAPPEND or JSON.SET"
        }
        "arinsert" | "arring" => "two sites would choose the same index. Use RPUSH with LTRIM, or ARSET",
        "ts.incrby" | "ts.decrby" => {
            "its sample would lack the increments of other sites. Use INCRBYFLOAT, and TS.ADD for its result"
        }
        "ts.createrule" => COMPACTION,
        _ => return None,
    })
}

/// Why TS.ALTER cannot be merged. The options, labels and rules of a series travel as one element, so only one of them may
/// change, or two sites would undo each other's changes of different ones.
fn of_alteration(series: &TimeSeries, options: Args<'_>) -> Option<&'static str> {
    // The handler finds these even among the labels.
    let has_option = ["RETENTION", "CHUNK_SIZE", "DUPLICATE_POLICY", "IGNORE"]
        .iter()
        .any(|it| options.position(it).is_some());
    if has_option || options.position("LABELS").is_none() {
        Some(
            "sites merge only a change of the LABELS. Use ON_DUPLICATE of TS.ADD for another policy, and a new \
             series for other options",
        )
    } else if !series.rules().is_empty() || series.source.is_some() {
        Some("the labels would undo a concurrent change of a compaction rule. Use TS.DELETERULE first")
    } else {
        None
    }
}

/// Whether BITFIELD has an INCRBY that saturates or fails at the bounds of its integer.
fn has_bounded_increment(args: Args<'_>) -> bool {
    let mut is_bounded = false;
    args.iter().skip(2).any(|word| {
        let is = |name: &str| word.eq_ignore_ascii_case(name.as_bytes());
        is_bounded = is("sat") || is("fail") || is_bounded && !is("wrap");
        is_bounded && is("incrby")
    })
}

/// The value behind a keyword.
fn option<'a>(options: Args<'a>, keyword: &str) -> Option<&'a [u8]> {
    options.get(options.position(keyword)? + 1)
}
