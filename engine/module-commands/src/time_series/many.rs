//! The commands that find series by labels: TS.MRANGE, MREVRANGE, MGET, QUERYINDEX and QUERYLABELS.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use squall_dataset::{CommandError, Dataset};
use squall_resp::{Args, Reply};
use squall_store::budget::Budget;
use squall_store::time_series::{Sample, TimeSeries};

use super::filter::Filters;
use super::groups::Groups;
use super::query::{Query, Row, reply_rows};
use super::range::latest_bucket;
use super::values::Values;
use super::{ARITY, reply_sample, series};

/// One of these commands, parsed.
pub struct Lookup<'a> {
    filters: Filters<'a>,
    shown: ShownLabels<'a>,
    wanted: Wanted<'a>,
}

enum Wanted<'a> {
    Keys,
    /// The names of labels, or the values of those that are shown.
    Labels,
    LastSamples {
        with_latest: bool,
    },
    Ranges {
        query: Query,
        excludes_empty: bool,
    },
    /// COUNT limits each series and then the group, whose first times are among the first ones of each series that has them.
    Groups {
        query: Query,
        groups: Groups<'a>,
    },
}

/// A series that was found, with what the reply needs of it.
#[derive(Serialize, Deserialize)]
pub struct Found {
    pub key: Vec<u8>,
    labels: Vec<(Vec<u8>, Vec<u8>)>,
    rows: Vec<Row>,
}

/// Which labels are part of the reply.
enum ShownLabels<'a> {
    None,
    All,
    Some(Args<'a>),
}

impl<'a> ShownLabels<'a> {
    /// Parses the arguments before FILTER.
    fn parse(options: Args<'a>) -> Result<ShownLabels<'a>, CommandError> {
        const NEXT_OPTIONS: [&str; 9] = [
            "LATEST",
            "WITHLABELS",
            "COUNT",
            "ALIGN",
            "AGGREGATION",
            "FILTER_BY_TS",
            "FILTER_BY_VALUE",
            "EMPTY",
            "EXCLUDEEMPTY",
        ];
        let selected = options.position("SELECTED_LABELS");
        match (options.position("WITHLABELS"), selected) {
            (Some(_), Some(_)) => {
                Err(CommandError::line("ERR TSDB: cannot accept WITHLABELS and SELECT_LABELS together"))
            }
            (Some(_), None) => Ok(ShownLabels::All),
            (None, Some(at)) => {
                let args = options.skip(at + 1);
                let is_option = |arg: &[u8]| {
                    NEXT_OPTIONS.iter().any(|option| arg.eq_ignore_ascii_case(option.as_bytes()))
                };
                let len = args.iter().position(is_option).unwrap_or(args.len());
                match len {
                    0 => Err(CommandError::line("ERR TSDB: SELECT_LABELS should have at least 1 parameter")),
                    len => Ok(ShownLabels::Some(args.first(len))),
                }
            }
            (None, None) => Ok(ShownLabels::None),
        }
    }

    fn contains(&self, label: &[u8]) -> bool {
        match self {
            ShownLabels::None => false,
            ShownLabels::All => true,
            ShownLabels::Some(names) => names.iter().any(|name| name == label),
        }
    }

    fn reply(&self, reply: &mut Reply<'_>, labels: &[(Vec<u8>, Vec<u8>)]) {
        match self {
            ShownLabels::None => reply_labels(reply, std::iter::empty()),
            ShownLabels::All => {
                reply_labels(reply, labels.iter().map(|(name, value)| (&name[..], Some(&value[..]))))
            }
            ShownLabels::Some(names) => {
                let value = |name| labels.iter().find(|(own, _)| own == name).map(|(_, value)| &value[..]);
                let pairs: Vec<_> = names.iter().map(|name| (name, value(name))).collect();
                reply_labels(reply, pairs.into_iter());
            }
        }
    }
}

/// A map, or in RESP2 an array of pairs.
pub fn reply_labels<'l>(
    reply: &mut Reply<'_>,
    labels: impl ExactSizeIterator<Item = (&'l [u8], Option<&'l [u8]>)>,
) {
    match reply.is_resp3() {
        true => reply.map(labels.len()),
        false => reply.array(labels.len()),
    }
    for (name, value) in labels {
        if !reply.is_resp3() {
            reply.array(2);
        }
        reply.bulk(name);
        match value {
            Some(value) => reply.bulk(value),
            None => reply.null(),
        }
    }
}

/// Begins the reply with `len` series: a map, or in RESP2 an array of arrays.
fn begin_series(reply: &mut Reply<'_>, len: usize) {
    match reply.is_resp3() {
        true => reply.map(len),
        false => reply.array(len),
    }
}

/// Begins one series with its name. `len`: how many parts follow.
fn begin_one(reply: &mut Reply<'_>, name: &[u8], len: usize) {
    if reply.is_resp3() {
        reply.bulk(name);
        reply.array(len);
    } else {
        reply.array(1 + len);
        reply.bulk(name);
    }
}

/// A map with one array.
fn reply_names<'n>(reply: &mut Reply<'_>, title: &str, names: impl ExactSizeIterator<Item = &'n [u8]>) {
    reply.map(1);
    reply.bulk_str(title);
    reply.array(names.len());
    names.for_each(|name| reply.bulk(name));
}

impl<'a> Lookup<'a> {
    /// Parses a whole command, which has its original name.
    pub fn parse(args: Args<'a>) -> Result<Lookup<'a>, CommandError> {
        match args.at(0).to_ascii_lowercase().as_slice() {
            b"ts.mget" => Lookup::parse_mget(args),
            b"ts.mrange" => Lookup::parse_ranges(args, false),
            b"ts.mrevrange" => Lookup::parse_ranges(args, true),
            b"ts.querylabels" => Lookup::parse_labels(args),
            b"ts.queryindex" => {
                ARITY.check(args, 2..)?;
                Ok(Lookup {
                    filters: Filters::parse(args.skip(1))?,
                    shown: ShownLabels::None,
                    wanted: Wanted::Keys,
                })
            }
            _ => Err(CommandError::line("ERR TSDB: this command finds no series")),
        }
    }

    /// TS.MGET [LATEST] [WITHLABELS | SELECTED_LABELS label …] FILTER filter …
    fn parse_mget(args: Args<'a>) -> Result<Lookup<'a>, CommandError> {
        ARITY.check(args, 3..)?;
        let at = args.position("FILTER").ok_or_else(|| ARITY.error(args))?;
        let options = args.first(at).skip(1);
        let shown = ShownLabels::parse(options)?;
        let wanted = Wanted::LastSamples { with_latest: options.position("LATEST").is_some() };
        Ok(Lookup { filters: Filters::parse(args.skip(at + 1))?, shown, wanted })
    }

    /// TS.MRANGE from to [options] [EXCLUDEEMPTY] FILTER filter … [GROUPBY label REDUCE reducer]
    fn parse_ranges(args: Args<'a>, is_reverse: bool) -> Result<Lookup<'a>, CommandError> {
        ARITY.check(args, 4..)?;
        let at = args.position("FILTER").ok_or(CommandError::line("ERR TSDB: missing FILTER argument"))?;
        let groups_at = args.position("GROUPBY").unwrap_or(args.len());
        if groups_at < at {
            return Err(CommandError::line("ERR TSDB: GROUPBY should always come after filter"));
        }
        if at < 3 {
            return Err(ARITY.error(args));
        }
        let query = Query::parse(args.first(at).skip(1), is_reverse, 1)?;
        let shown = ShownLabels::parse(args.first(at).skip(3))?;
        let excludes_empty = args.first(at).position("EXCLUDEEMPTY").is_some();
        if groups_at == at + 1 {
            return Err(CommandError::line("ERR TSDB: missing labels for filter argument"));
        }
        let filters = Filters::parse(args.first(groups_at).skip(at + 1))?;
        if groups_at == args.len() {
            return Ok(Lookup { filters, shown, wanted: Wanted::Ranges { query, excludes_empty } });
        }
        let groups = Groups::parse(args.skip(groups_at), args)?;
        if excludes_empty {
            return Err(CommandError::line("ERR TSDB: EXCLUDEEMPTY is not allowed with GROUPBY"));
        }
        if query.aggregation_names().len() > 1 {
            return Err(CommandError::line(
                "ERR TSDB: GROUPBY is not allowed when multiple aggregators are specified",
            ));
        }
        Ok(Lookup { filters, shown, wanted: Wanted::Groups { query, groups } })
    }

    /// TS.QUERYLABELS LABELS | VALUES label [FILTER filter …]: the names of labels, or the values of one.
    fn parse_labels(args: Args<'a>) -> Result<Lookup<'a>, CommandError> {
        ARITY.check(args, 2..)?;
        let (shown, rest) = match args.at(1).to_ascii_lowercase().as_slice() {
            b"labels" => (ShownLabels::All, args.skip(2)),
            b"values" if args.len() > 2 => (ShownLabels::Some(args.skip(2).first(1)), args.skip(3)),
            b"values" => return Err(ARITY.error(args)),
            _ => return Err(CommandError::Syntax),
        };
        let filters = match rest.get(0) {
            None => Filters::default(),
            Some(arg) if !arg.eq_ignore_ascii_case(b"FILTER") => return Err(CommandError::Syntax),
            Some(_) if rest.len() == 1 => {
                return Err(CommandError::line("ERR TSDB: missing labels for filter argument"));
            }
            Some(_) => Filters::parse(rest.skip(1))?,
        };
        Ok(Lookup { filters, shown, wanted: Wanted::Labels })
    }

    /// The series of a database, in the order of their keys.
    pub fn find(
        &self,
        data: &mut Dataset,
        db: usize,
        budget: &Budget,
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Result<Vec<Found>, CommandError> {
        budget.spend_steps(self.filters.steps_max(data, db))?;
        let mut keys = self.filters.keys(data, db);
        keys.retain(|key| is_wanted(key));
        if let Wanted::Ranges { query, .. } | Wanted::Groups { query, .. } = &self.wanted
            && query.fills_gaps()
        {
            let found =
                keys.iter().filter_map(|key| data.keyspace.db(db).lookup(key)?.collection::<TimeSeries>());
            budget.check_bytes(
                found.map(|series| query.empty_bytes_min(series)).fold(0, usize::saturating_add),
            )?;
        }
        keys.into_iter().map(|key| self.read(data, db, key, budget)).collect()
    }

    fn read(
        &self,
        data: &mut Dataset,
        db: usize,
        key: Vec<u8>,
        budget: &Budget,
    ) -> Result<Found, CommandError> {
        let latest = latest_bucket(data, db, &key);
        let found = match self.wanted {
            Wanted::Keys => return Ok(Found { key, labels: Vec::new(), rows: Vec::new() }),
            _ => series(data, db, &key)?,
        };
        let is_needed = |name: &[u8]| match &self.wanted {
            Wanted::Groups { groups, .. } => name == groups.label,
            _ => self.shown.contains(name),
        };
        let labels = found.labels().iter().filter(|(name, _)| is_needed(name));
        let labels: Vec<_> = labels.map(|(name, value)| (name.to_vec(), value.to_vec())).collect();
        budget.spend_bytes(self.repeated_bytes(&labels))?;
        let rows = match &self.wanted {
            Wanted::Keys | Wanted::Labels => Vec::new(),
            Wanted::LastSamples { with_latest } => {
                let last = latest.filter(|_| *with_latest).or(found.last());
                last.into_iter().map(|sample| (sample.time, Values::One(sample.value))).collect()
            }
            Wanted::Ranges { query, .. } | Wanted::Groups { query, .. } => {
                query.rows(found, latest, 0, budget)?
            }
        };
        Ok(Found { key, labels, rows })
    }

    /// What the reply repeats of the request for a series with these labels, beyond what a usual request does.
    fn repeated_bytes(&self, labels: &[(Vec<u8>, Vec<u8>)]) -> usize {
        const FREE_BYTES: usize = 2048;
        const NAME_BYTES: usize = 16;
        let mut bytes = 0;
        if let ShownLabels::Some(names) = &self.shown {
            let value_len =
                |name| labels.iter().find(|(own, _)| own == name).map_or(0, |(_, value)| value.len());
            bytes += names.iter().map(|name| NAME_BYTES + name.len() + value_len(name)).sum::<usize>();
        }
        if let Wanted::Ranges { query, .. } = &self.wanted {
            bytes += NAME_BYTES * query.aggregation_names().len();
        }
        bytes.saturating_sub(
            FREE_BYTES + labels.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>(),
        )
    }

    /// What a user with limited rights gets. As in RedisTimeSeries, anybody may find keys.
    pub fn restrict(
        &self,
        mut found: Vec<Found>,
        may_read: impl Fn(&[u8]) -> bool,
    ) -> Result<Vec<Found>, CommandError> {
        match self.wanted {
            Wanted::Keys => {}
            Wanted::Labels => found.retain(|series| may_read(&series.key)),
            _ if found.iter().all(|series| may_read(&series.key)) => {}
            _ => {
                return Err(CommandError::line(
                    "ERR TSDB: current user doesn't have read permission to one or more keys that match the specified filter",
                ));
            }
        }
        Ok(found)
    }

    pub fn reply(&self, reply: &mut Reply<'_>, mut found: Vec<Found>) {
        match &self.wanted {
            Wanted::Keys => {
                reply.set(found.len());
                found.iter().for_each(|series| reply.bulk(&series.key));
            }
            Wanted::Labels => {
                let texts: BTreeSet<&Vec<u8>> = match self.shown {
                    ShownLabels::All => {
                        found.iter().flat_map(|series| &series.labels).map(|(name, _)| name).collect()
                    }
                    _ => found
                        .iter()
                        .filter_map(|series| series.labels.first())
                        .map(|(_, value)| value)
                        .collect(),
                };
                reply.set(texts.len());
                texts.iter().for_each(|text| reply.bulk(text));
            }
            Wanted::LastSamples { .. } => {
                begin_series(reply, found.len());
                for Found { key, labels, rows } in &found {
                    begin_one(reply, key, 2);
                    self.shown.reply(reply, labels);
                    match rows.first() {
                        Some((time, values)) => reply_sample(reply, Sample { time: *time, value: values[0] }),
                        None => reply.array(0),
                    }
                }
            }
            Wanted::Ranges { query, excludes_empty } => {
                found.retain(|series| !(*excludes_empty && series.rows.is_empty()));
                begin_series(reply, found.len());
                for Found { key, labels, rows } in &found {
                    begin_one(reply, key, if reply.is_resp3() { 3 } else { 2 });
                    self.shown.reply(reply, labels);
                    if reply.is_resp3() {
                        reply_names(reply, "aggregators", query.aggregation_names().map(str::as_bytes));
                    }
                    reply_rows(reply, rows);
                }
            }
            Wanted::Groups { query, groups } => self.reply_groups(reply, found, query, groups),
        }
    }

    fn reply_groups(&self, reply: &mut Reply<'_>, found: Vec<Found>, query: &Query, groups: &Groups<'_>) {
        let mut members: BTreeMap<Vec<u8>, Vec<Found>> = BTreeMap::new();
        for series in found {
            if let Some((_, value)) = series.labels.first() {
                members.entry(value.clone()).or_default().push(series);
            }
        }
        begin_series(reply, members.len());
        for (value, members) in members {
            let (keys, rows): (Vec<_>, Vec<_>) =
                members.into_iter().map(|series| (series.key, series.rows)).unzip();
            let mut rows = groups.reduce(rows.into_iter());
            if query.is_reverse {
                rows.reverse();
            }
            rows.truncate(query.count);
            begin_one(reply, &[groups.label, b"=", &value].concat(), if reply.is_resp3() { 4 } else { 2 });
            let (mut labels, reducer) =
                (vec![(groups.label.to_vec(), value)], groups.reducer.name().as_bytes());
            // In RESP2 the reducer and the sources have no place of their own.
            if matches!(self.shown, ShownLabels::All) && !reply.is_resp3() {
                labels.push((b"__reducer__".to_vec(), reducer.to_vec()));
                labels.push((b"__source__".to_vec(), keys.join(&b',')));
            }
            self.shown.reply(reply, &labels);
            if reply.is_resp3() {
                reply_names(reply, "reducers", [reducer].into_iter());
                reply_names(reply, "sources", keys.iter().map(Vec::as_slice));
            }
            reply_rows(reply, &rows);
        }
    }
}
