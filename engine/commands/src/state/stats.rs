//! Counters for INFO: per command (indexed by the row's id), per error code, and in total. CONFIG RESETSTAT
//! resets them.

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::Nanos;
use squall_resp::Args;
use squall_store::{SLOT_COUNT, Slot};

use crate::table::{CommandId, CommandTable};

/// Error codes that are counted separately. The limit is needed because scripts can return any code.
const ERROR_CODES_MAX: usize = 128;

#[derive(Clone, Copy, Default, Debug)]
pub struct CommandStats {
    pub calls: u64,
    pub nanos: u64,
    /// Rejected before the handler ran: wrong number of arguments, missing permission, or state of the
    /// server.
    pub rejected: u64,
    /// The handler returned an error.
    pub failed: u64,
}

/// What has become of requests at `proxy-port`.
#[derive(Default)]
pub struct ProxyStats {
    pub forwarded: u64,
    /// Reads that this server has served as a replica, for its own proxy or another one.
    pub replica_reads: u64,
    /// Sent again after a refusal or the loss of a link.
    pub retried: u64,
    /// Answered with an error after `proxy-timeout`.
    pub timed_out: u64,
    /// Connections that were closed for a write of unknown outcome, or for state at a lost primary.
    pub closed: u64,
    /// Requests and stretches of pipelines that have run across slots, and the attempts of such that have failed.
    pub cross_shard: u64,
    pub cross_shard_retries: u64,
}

#[derive(Default)]
pub struct Stats {
    commands: Box<[CommandStats]>,
    /// The indexes into `commands` of the commands that had run before a reset.
    run_before_reset: BTreeSet<usize>,
    /// Whether a query of this node has ever needed another shard. A reset keeps this.
    pub(crate) has_queried_other_shards: bool,
    errors: BTreeMap<Vec<u8>, u64>,
    pub total_errors: u64,
    /// Errors on the link from the primary, which should never occur.
    pub unexpected_errors: u64,
    pub commands_processed: u64,
    pub connections_received: u64,
    pub connections_rejected: u64,
    pub input_bytes: u64,
    pub output_bytes: u64,
    pub replication_input_bytes: u64,
    pub replication_output_bytes: u64,
    /// Synchronizations of replicas: full, partial, and requests for a partial one that needed a full one.
    pub sync_full: u64,
    pub sync_partial_ok: u64,
    pub sync_partial_err: u64,
    pub defrag: squall_store::Moves,
    pub defrag_nanos: u64,
    pub reads_processed: u64,
    pub writes_processed: u64,
    /// What I/O threads have read and written of that, by their number. The first entry stays zero.
    pub io_threads: Vec<IoThreadStats>,
    /// Reads whose reply another thread has written.
    pub slow_reads: u64,
    /// Rounds, the requests that they have answered, and those that they have had to abandon.
    pub rounds: u64,
    pub round_requests: u64,
    pub round_requests_abandoned: u64,
    pub proxy: ProxyStats,
    pub evicted_clients: u64,
    pub expire_cycle_time_caps: u64,
    pub query_buffer_disconnections: u64,
    pub output_buffer_disconnections: u64,
    pub auth_denied: u64,
    /// Certificates that name no user.
    pub certificates_denied: u64,
    /// Requests rejected by ACL.
    pub commands_denied: u64,
    pub keys_denied: u64,
    pub channels_denied: u64,
    pub expire_cycle_nanos: u64,
    /// How long the dataset exceeded `maxmemory`, without the period that may be in progress.
    pub eviction_exceeded_ms: u64,
    /// The number of turns: how often the node was called, for input, completed disk operations or timers.
    pub turns: u64,
    /// The total duration of all turns.
    pub turn_nanos: u64,
    pub rates: Rates,
    pub memcached: Counters,
}

impl Stats {
    pub fn new(table: &CommandTable) -> Stats {
        Stats { commands: vec![CommandStats::default(); table.rows().len()].into(), ..Stats::default() }
    }

    /// Sets all counters to zero. What has been used stays known, because the log may not have named its preview yet.
    pub(crate) fn reset(&mut self, table: &CommandTable) {
        let old = std::mem::replace(self, Stats::new(table));
        self.has_queried_other_shards = old.has_queried_other_shards;
        self.run_before_reset = old.run_before_reset;
        for (index, counters) in old.commands.iter().enumerate() {
            if counters.calls > 0 {
                self.run_before_reset.insert(index);
            }
        }
    }

    /// Whether a command has run since the start of this node, even if its counters were reset afterwards.
    pub fn has_ever_run(&self, id: CommandId) -> bool {
        self.command(id).calls > 0 || self.run_before_reset.contains(&(id.0 as usize))
    }

    /// Whether a query such as FT.SEARCH has needed another shard since the start of this node.
    pub fn has_queried_other_shards(&self) -> bool {
        self.has_queried_other_shards
    }

    #[inline]
    pub fn command_mut(&mut self, id: CommandId) -> &mut CommandStats {
        &mut self.commands[id.0 as usize]
    }

    pub fn command(&self, id: CommandId) -> CommandStats {
        self.commands[id.0 as usize]
    }

    #[inline]
    pub fn io_thread_mut(&mut self, number: usize) -> &mut IoThreadStats {
        if number >= self.io_threads.len() {
            self.io_threads.resize(number + 1, IoThreadStats::default());
        }
        &mut self.io_threads[number]
    }

    /// The sum over all I/O threads.
    pub fn io_threaded(&self) -> IoThreadStats {
        self.io_threads.iter().fold(IoThreadStats::default(), |sum, thread| IoThreadStats {
            reads: sum.reads + thread.reads,
            writes: sum.writes + thread.writes,
        })
    }

    /// The total duration of the commands that write. Those in scripts and transactions count, but not the script itself.
    pub fn write_nanos(&self, table: &CommandTable) -> u64 {
        let writes = table.rows().iter().filter(|row| row.command.flags.has(crate::Flag::Write));
        writes.map(|row| self.command(row.id).nanos).sum()
    }

    /// The total duration of all commands.
    pub fn command_nanos(&self) -> u64 {
        self.commands.iter().map(|counters| counters.nanos).sum()
    }

    /// Counts an error by its code, the first word of the line.
    pub fn count_error(&mut self, line: &[u8]) {
        self.total_errors += 1;
        let code = line.split(|&byte| byte == b' ').next().unwrap_or_default();
        let mut code = std::borrow::Cow::Borrowed(code);
        // These would end the field's name, or the line.
        let is_special = |byte: &u8| b"#:\r\n".contains(byte);
        if code.iter().any(is_special) {
            code = code.iter().map(|byte| if is_special(byte) { b'_' } else { *byte }).collect();
        }
        if let Some(count) = self.errors.get_mut(code.as_ref()) {
            *count += 1;
        } else if self.errors.len() < ERROR_CODES_MAX {
            self.errors.insert(code.into_owned(), 1);
        }
    }

    /// Takes the counts of errors by their codes.
    pub(crate) fn take_errors(&mut self) -> BTreeMap<Vec<u8>, u64> {
        std::mem::take(&mut self.errors)
    }

    pub fn errors(&self) -> impl Iterator<Item = (&[u8], u64)> {
        self.errors.iter().map(|(code, &count)| (code.as_slice(), count))
    }

    /// Takes one sample of each rate. The node calls this about ten times a second.
    pub fn sample_rates(&mut self, now: squall_clock::Mono) {
        self.rates.commands.sample(self.commands_processed, now);
        self.rates.input_bytes.sample(self.input_bytes, now);
        self.rates.output_bytes.sample(self.output_bytes, now);
        self.rates.replication_input_bytes.sample(self.replication_input_bytes, now);
        self.rates.replication_output_bytes.sample(self.replication_output_bytes, now);
        self.rates.turns.sample(self.turns, now);
        self.rates.turn_nanos.sample(self.turn_nanos, now);
    }
}

/// What a thread has read from clients and written to them.
#[derive(Clone, Copy, Default, Debug)]
pub struct IoThreadStats {
    pub reads: u64,
    pub writes: u64,
}

/// Samples over which the `instantaneous_*` fields average.
const RATE_SAMPLES: usize = 16;

/// Recent rates, from samples that the node takes periodically.
#[derive(Clone, Default)]
pub struct Rates {
    pub commands: Rate,
    pub input_bytes: Rate,
    pub output_bytes: Rate,
    pub replication_input_bytes: Rate,
    pub replication_output_bytes: Rate,
    pub turns: Rate,
    pub turn_nanos: Rate,
}

/// The average growth of a counter per second over the last samples.
#[derive(Clone, Default)]
pub struct Rate {
    samples: [u64; RATE_SAMPLES],
    next: usize,
    last_count: u64,
    last_at: Option<squall_clock::Mono>,
}

impl Rate {
    pub fn sample(&mut self, count: u64, now: squall_clock::Mono) {
        if let Some(last_at) = self.last_at {
            let elapsed_us = now.since(last_at).as_micros().max(1);
            let growth = u128::from(count.saturating_sub(self.last_count));
            let per_second = growth * 1_000_000 / u128::from(elapsed_us);
            self.samples[self.next] = u64::try_from(per_second).unwrap_or(u64::MAX);
            self.next = (self.next + 1) % RATE_SAMPLES;
        }
        self.last_count = count;
        self.last_at = Some(now);
    }

    pub fn per_second(&self) -> u64 {
        let total: u128 = self.samples.iter().map(|&sample| u128::from(sample)).sum();
        (total / RATE_SAMPLES as u128) as u64
    }
}

/// What Memcached's clients have asked for. `stats reset` and CONFIG RESETSTAT reset it.
#[derive(Clone, Copy, Default, Debug)]
pub struct Counters {
    pub(crate) cmd_set: u64,
    pub(crate) cmd_flush: u64,
    /// Misses and hits.
    pub(crate) gets: [u64; 2],
    pub(crate) touches: [u64; 2],
    pub(crate) increments: [u64; 2],
    pub(crate) decrements: [u64; 2],
    pub(crate) delete_hits: u64,
    pub(crate) delete_misses: u64,
    pub(crate) cas_hits: u64,
    pub(crate) cas_misses: u64,
    pub(crate) cas_badval: u64,
    pub(crate) store_too_large: u64,
    pub(crate) store_no_memory: u64,
    pub(crate) get_expired: u64,
    /// Clients of any port that `timeout` has closed.
    pub idle_kicks: u64,
    pub(crate) total_items: u64,
    pub(crate) auth_cmds: u64,
    pub(crate) auth_errors: u64,
}

impl Counters {
    #[inline]
    pub(crate) fn count_fetch(&mut self, touches: bool, is_hit: bool) {
        (if touches { &mut self.touches } else { &mut self.gets })[usize::from(is_hit)] += 1;
    }

    pub(crate) fn count_arithmetic(&mut self, is_decrement: bool, is_hit: bool) {
        (if is_decrement { &mut self.decrements } else { &mut self.increments })[usize::from(is_hit)] += 1;
    }
}

/// The running pass of defragmentation, for INFO. All zero if there is none.
#[derive(Clone, Copy, Default, Debug)]
pub struct DefragProgress {
    /// Its share of the command thread.
    pub effort_percent: u64,
    pub running_for: Nanos,
}

/// CPU time and traffic per slot.
#[derive(Default)]
pub struct SlotStats {
    /// Empty until something is counted.
    usages: Vec<SlotUsage>,
}

/// CPU time and traffic of a request, or of all requests for a slot.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct SlotUsage {
    pub cpu: Nanos,
    pub bytes_in: u64,
    pub bytes_out: u64,
}

impl SlotStats {
    pub(crate) fn add(&mut self, slot: Slot, usage: SlotUsage) {
        if self.usages.is_empty() {
            self.usages = vec![SlotUsage::default(); SLOT_COUNT];
        }
        let total = &mut self.usages[slot.index()];
        total.cpu = Nanos(total.cpu.0 + usage.cpu.0);
        total.bytes_in += usage.bytes_in;
        total.bytes_out += usage.bytes_out;
    }

    /// Resets a slot that moved to another shard.
    pub fn forget(&mut self, slot: Slot) {
        if let Some(usage) = self.usages.get_mut(slot.index()) {
            *usage = SlotUsage::default();
        }
    }

    pub(crate) fn of(&self, slot: Slot) -> SlotUsage {
        self.usages.get(slot.index()).copied().unwrap_or_default()
    }
}

/// The size of a request in RESP.
#[doc(hidden)]
pub fn encoded_len(args: Args<'_>) -> u64 {
    let head = |number: usize| 3 + number.max(1).ilog10() as u64 + 1;
    args.iter().map(|arg| head(arg.len()) + arg.len() as u64 + 2).sum::<u64>() + head(args.len())
}
