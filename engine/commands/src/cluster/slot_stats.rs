//! CLUSTER SLOT-STATS: the number of keys, CPU time and traffic of each slot. CPU time and traffic are only
//! counted with `cluster-slot-stats-enabled`. Specified by the documentation of Valkey 8 and Redis 8.2.

use squall_resp::Args;
use squall_store::{SLOT_COUNT, Slot, parse_i64};

use super::{check_enabled, parse_slot};
use crate::stats::SlotStats;
use crate::{CommandError, CommandResult, Context, Dataset};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Metric {
    Keys,
    Cpu,
    BytesIn,
    BytesOut,
}

const METRICS: [(&str, Metric); 4] = [
    ("key-count", Metric::Keys),
    ("cpu-usec", Metric::Cpu),
    ("network-bytes-in", Metric::BytesIn),
    ("network-bytes-out", Metric::BytesOut),
];

struct SlotOrder {
    metric: Metric,
    limit: usize,
    ascending: bool,
}

pub(super) fn slot_stats(context: &mut Context<'_>) -> CommandResult {
    check_enabled(context)?;
    let engine = &*context.engine;
    let of_shard = engine.routing.iter().flat_map(|routing| routing.slots_of_shard());
    let slots = match context.arg(2).to_ascii_lowercase().as_slice() {
        b"slotsrange" if context.args.len() == 5 => {
            let (first, last) = (parse_slot(context.arg(3))?, parse_slot(context.arg(4))?);
            if first > last {
                return Err(CommandError::line(format!(
                    "ERR Start slot number {} is greater than end slot number {}",
                    first.number(),
                    last.number()
                )));
            }
            let is_within = |slot: &Slot| *slot >= first && *slot <= last;
            of_shard.filter(is_within).collect()
        }
        b"orderby" => {
            let order = SlotOrder::parse(context.args.skip(3), engine.config.cluster_slot_stats_enabled)?;
            let measured = |slot| (order.metric.of(slot, &engine.data, &engine.slot_stats), slot);
            order.first(of_shard.map(measured).collect())
        }
        _ => return Err(CommandError::Syntax),
    };
    write(context, &slots);
    Ok(())
}

fn write(context: &mut Context<'_>, slots: &[Slot]) {
    let engine = &*context.engine;
    let shown = if engine.config.cluster_slot_stats_enabled { &METRICS[..] } else { &METRICS[..1] };
    let reply = &mut context.reply;
    reply.array(slots.len());
    for slot in slots {
        reply.array(2);
        reply.integer(i64::from(slot.number()));
        reply.map(shown.len());
        for (name, metric) in shown {
            reply.bulk_str(name);
            reply.integer(metric.of(*slot, &engine.data, &engine.slot_stats) as i64);
        }
    }
}

impl SlotOrder {
    /// Parses `metric [LIMIT limit] [ASC|DESC]`.
    fn parse(words: Args<'_>, all_counted: bool) -> Result<SlotOrder, CommandError> {
        let name = words.get(0).ok_or(CommandError::Syntax)?.to_ascii_lowercase();
        let metric = METRICS.iter().find(|(known, _)| known.as_bytes() == name).map(|(_, metric)| *metric);
        let metric = metric.filter(|metric| all_counted || *metric == Metric::Keys);
        let metric = metric.ok_or(CommandError::line("ERR Unrecognized sort metric for ORDERBY."))?;
        let mut order = SlotOrder { metric, limit: SLOT_COUNT, ascending: false };
        let mut rest = words.reader_at(1);
        let (mut limited, mut directed) = (false, false);
        while let Some(word) = rest.next_arg() {
            match word.to_ascii_lowercase().as_slice() {
                b"limit" if !limited => {
                    limited = true;
                    let limit = parse_i64(rest.value()?);
                    let limit = limit.and_then(|limit| usize::try_from(limit).ok());
                    let limit = limit.filter(|limit| (1..=SLOT_COUNT).contains(limit));
                    order.limit = limit.ok_or(CommandError::line(
                        "ERR Limit has to lie in between 1 and 16384 (maximum number of slots).",
                    ))?;
                }
                b"asc" if !directed => (directed, order.ascending) = (true, true),
                b"desc" if !directed => directed = true,
                _ => return Err(CommandError::Syntax),
            }
        }
        Ok(order)
    }

    fn first(&self, mut slots: Vec<(u64, Slot)>) -> Vec<Slot> {
        // Equal values are ordered by ascending slot, also with DESC.
        slots.sort_by(|(one, first), (other, second)| {
            let by_metric = if self.ascending { one.cmp(other) } else { other.cmp(one) };
            by_metric.then(first.cmp(second))
        });
        slots.into_iter().take(self.limit).map(|(_, slot)| slot).collect()
    }
}

impl Metric {
    fn of(self, slot: Slot, data: &Dataset, stats: &SlotStats) -> u64 {
        let usage = stats.of(slot);
        match self {
            Metric::Keys => data.keys_in_slot(slot) as u64,
            Metric::Cpu => usage.cpu.as_micros(),
            Metric::BytesIn => usage.bytes_in,
            Metric::BytesOut => usage.bytes_out,
        }
    }
}
