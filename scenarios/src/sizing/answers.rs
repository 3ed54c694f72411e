//! Plays the experiments of each question, and puts their results into words.

use std::cell::Cell;

use serde_json::Value;
use squall_scenario_format::file::Compatible;
use squall_scenario_format::system::{Release, seconds_of};
use squall_sim::{Size, Span};
use toml::Table;

use super::experiments::{BURST_FACTOR_MIN, Experiments, LAG_MAX, LATENCY_MAX, OVERLOAD_TIME};
use super::{Answer, change, remove_overrides};
use crate::study::search::{Extreme, SearchRange, Trial, Trials, Verdict};

/// A recommended size is this many times the smallest that passes, because the model and the measured load are not exact.
const MARGIN: f64 = 2.0;
/// A primary that throttles lets writes wait from a quarter of the limit on.
const THROTTLING_MARGIN: f64 = 4.0;
/// The servers keep their backlog in blocks of this size.
const BLOCK_BYTES: f64 = 16_384.0;
const INTERRUPTION_SECONDS_MAX: f64 = 600.0;
const LOAD_FACTOR_MAX: f64 = 1_000.0;
/// The `min-replicas-max-lag` that is tried. Replicas report once a second, so a smaller one refuses writes without need.
const REPLICAS_LAG_SECONDS: u32 = 3;
/// A link counts as full from this share of its bandwidth on.
const FULL_LINK: f64 = 0.9;

pub(super) struct Inquiry<'a> {
    pub(super) name: &'a str,
    pub(super) experiments: Experiments<'a>,
    pub(super) interruption: Span,
    pub(super) trials: &'a Trials<'a>,
    /// What a replica misses in the interruption, once the first answer has found it.
    pub(super) missed_bytes: Cell<f64>,
}

/// Why a question has no answer.
enum Obstacle {
    /// The runs could not judge it. The other questions go on.
    Doubt(String),
    /// A run could not be played.
    Error(String),
}

/// Where a search has ended.
enum Threshold {
    At(f64),
    /// Even the end of the range passes.
    Beyond(f64),
    /// No value passes, for this reason.
    Missing(String),
}

type Question<'a> = fn(&Inquiry<'a>, &mut Answer) -> Result<(), Obstacle>;

impl<'a> Inquiry<'a> {
    /// Passes each answer to `tell` as soon as it is found.
    pub(super) fn answers(&self, tell: &dyn Fn(&str)) -> Result<Vec<Answer>, String> {
        let questions: [(&str, Question<'a>); 4] = [
            ("How long an interruption does the backlog cover?", Inquiry::backlog),
            ("Does a full sync end under this load?", Inquiry::full_sync),
            ("How many writes does a failover lose?", Inquiry::failover),
            ("How much more load do the replicas bear?", Inquiry::headroom),
        ];
        let mut answers = Vec::new();
        for (question, find) in questions {
            let mut answer = Answer { question, ..Answer::default() };
            let found = match self.experiments.system.write_rate() > 0.0 {
                true => find(self, &mut answer),
                false => {
                    Err(Obstacle::Doubt("[system] has no writes; measure the server at peak load".to_owned()))
                }
            };
            let answer = match found {
                Ok(()) => answer,
                Err(Obstacle::Error(error)) => return Err(error),
                Err(Obstacle::Doubt(doubt)) => Answer {
                    question,
                    headline: format!("INCONCLUSIVE: {doubt}"),
                    doubt: Some(doubt),
                    searches: answer.searches,
                    ..Answer::default()
                },
            };
            tell(&answer.to_text());
            answers.push(answer);
        }
        Ok(answers)
    }

    fn search(
        &self,
        answer: &mut Answer,
        file: &Table,
        range: &str,
        estimate: f64,
        extreme: Extreme,
    ) -> Result<Threshold, Obstacle> {
        let range = range.parse::<SearchRange>().map_err(Obstacle::Error)?.starting_at(estimate);
        let mut file = file.clone();
        remove_overrides(&mut file, &range.place);
        let result = self.trials.search(self.name, &file, &range, extreme).map_err(Obstacle::Error)?;
        let threshold = match (result.doubt(), result.best(), result.nearest_failure()) {
            (Some(doubt), ..) => Err(Obstacle::Doubt(doubt)),
            (_, Some(best), Some(_)) => Ok(Threshold::At(best.number)),
            (_, Some(best), None) => Ok(Threshold::Beyond(best.number)),
            (_, None, _) => Ok(Threshold::Missing(result.trials.last().map(reason_of).unwrap_or_default())),
        };
        answer.searches.push(result);
        threshold
    }

    fn play(&self, file: &Table, label: &str) -> Result<Trial, Obstacle> {
        let trial = self.trials.play(self.name, file, label).map_err(Obstacle::Error)?;
        match &trial.verdict {
            Verdict::Inconclusive(doubt) => Err(Obstacle::Doubt(format!("{label}: {doubt}"))),
            _ => Ok(trial),
        }
    }

    /// The smallest size that the model can tell from zero.
    fn resolution(&self) -> f64 {
        BLOCK_BYTES * self.experiments.system.scale().bytes
    }

    /// Fails if the stream alone exceeds the link. Then no replica ever catches up, so no run can be judged.
    fn check_link(&self) -> Result<(), Obstacle> {
        let system = self.experiments.system;
        let bandwidth = system.bandwidth.map_or(f64::INFINITY, |rate| rate.bytes_per_second as f64);
        if system.stream_rate() < bandwidth {
            return Ok(());
        }
        Err(Obstacle::Doubt(format!(
            "the stream has {} a second and the link carries {}, so no replica keeps up; raise `bandwidth`, or add shards",
            bytes(system.stream_rate()),
            bytes(bandwidth)
        )))
    }

    /// The interruption in which a replica misses as much of the even load as it would in the worst stretch.
    fn even_interruption(&self) -> Span {
        let seconds = self.experiments.system.even_seconds(seconds_of(self.interruption));
        Span::from_millis((seconds * 1e3).round() as u64)
    }

    fn describe_bursts(&self, seconds: f64, even_seconds: f64) -> String {
        let rate = self.experiments.system.stream_rate();
        format!(
            "The load comes in bursts, so this holds for the worst {seconds:.1} s, which have up to {} instead of {}.",
            bytes(rate * even_seconds),
            bytes(rate * seconds)
        )
    }

    fn backlog(&self, answer: &mut Answer) -> Result<(), Obstacle> {
        self.check_link()?;
        let Experiments { scenario, primary, .. } = self.experiments;
        let mut file = self.experiments.interruption(self.even_interruption());
        // A full sync is what fails here. One that never ends would only take longer to play.
        change(&mut file, "server.client-output-buffer-limit", "replica 0 0 0");
        let usable = scenario.usable_backlog_bytes(primary);
        if usable < scenario.backlog_bytes(primary) {
            change(&mut file, "server.repl-backlog-size", &usable.to_string());
            answer.details.push(format!(
                "Before Redis 7, a replica can use only the {} of it that fit into its buffer.",
                bytes(usable as f64)
            ));
        }
        self.covered_time(answer, &file)?;

        // The search is for the size, and no size helps once the primary has freed its backlog.
        change(&mut file, "server.repl-backlog-ttl", "0");
        let (smallest, bound) = self.smallest_backlog(answer, &file)?;
        self.missed_bytes.set(smallest);
        answer.figure("smallest_backlog_bytes", smallest);
        answer.figure("smallest_backlog_is_upper_bound", !bound.is_empty());
        let seconds = seconds_of(self.interruption);
        answer.details.push(format!(
            "An interruption of {seconds} s needs {bound}{} to avoid a full sync.",
            bytes(smallest)
        ));
        let even_seconds = seconds_of(self.even_interruption());
        if even_seconds >= BURST_FACTOR_MIN * seconds {
            answer.details.push(self.describe_bursts(seconds, even_seconds));
        }

        let replicas = (scenario.nodes.len() - 1) as f64;
        if self.experiments.number("min-replicas-to-write").is_some_and(|needed| needed >= replicas) {
            answer.details.push(
                "With `min-replicas-to-write`, the primary refuses writes once the connection is closed. If it only goes \
                 silent, the backlog also has to hold the writes of `min-replicas-max-lag` seconds."
                    .to_owned(),
            );
        }
        let lifetime = self.experiments.number("repl-backlog-ttl");
        if let Some(lifetime) = lifetime.filter(|it| replicas == 1.0 && *it > 0.0 && *it <= seconds) {
            answer.details.push(format!("The primary frees its backlog after {lifetime} s without a replica, so `repl-backlog-ttl` has to rise."));
            answer.settings.push(format!("repl-backlog-ttl {:.0}", MARGIN * seconds));
        }
        if scenario.backlog_bytes(primary) as f64 >= MARGIN * smallest {
            answer
                .details
                .push(format!("`repl-backlog-size` is at least {MARGIN} times that, and can stay."));
        } else {
            answer.recommend(MARGIN, format!("repl-backlog-size {}", megabytes(MARGIN * smallest)));
        }
        Ok(())
    }

    /// Searches the longest interruption that today's backlog covers.
    fn covered_time(&self, answer: &mut Answer, file: &Table) -> Result<(), Obstacle> {
        let Experiments { scenario, system, primary, .. } = self.experiments;
        let backlog = scenario.usable_backlog_bytes(primary) as f64;
        let mut filling = (backlog + self.resolution()) / system.stream_rate();
        if let Some(lifetime) = self.experiments.number("repl-backlog-ttl").filter(|it| *it > 0.0) {
            filling = filling.min(lifetime);
        }
        let longest = (2.0 * filling).clamp(0.2, INTERRUPTION_SECONDS_MAX);
        let shortest = longest / 16.0;
        // The primary may write less than usual meanwhile.
        let longest = longest.max(seconds_of(self.even_interruption()));
        let range = format!("fault.1.for={shortest:.3}s..{longest:.3}s");
        let threshold = self.search(answer, file, &range, filling * 1e9, Extreme::Largest)?;
        let seconds = match threshold {
            Threshold::At(nanos) | Threshold::Beyond(nanos) => system.worst_seconds(nanos / 1e9),
            Threshold::Missing(_) => 0.0,
        };
        let covered = match threshold {
            Threshold::Missing(_) => format!("less than {shortest:.2} s"),
            _ if seconds == 0.0 => "less than one burst".to_owned(),
            Threshold::At(_) => format!("{seconds:.2} s"),
            Threshold::Beyond(_) => format!("at least {seconds:.0} s"),
        };
        let size = bytes(scenario.backlog_bytes(primary) as f64);
        answer.headline = format!("The backlog of {size} covers {covered}.");
        answer.figure("covered_seconds", seconds);
        answer.figure("covered_is_lower_bound", matches!(threshold, Threshold::Beyond(_)));
        if system.bytes_per_write.0 as f64 >= backlog {
            answer
                .details
                .push("A single write fills it, so that time depends on when the next one comes.".to_owned());
        }
        Ok(())
    }

    /// Returns the size, and words to put before it if even smaller ones may do.
    fn smallest_backlog(&self, answer: &mut Answer, file: &Table) -> Result<(f64, &'static str), Obstacle> {
        let stream_rate = self.experiments.system.stream_rate();
        let missed = stream_rate * seconds_of(self.even_interruption());
        // The primary may write less than usual meanwhile.
        let lowest = self.resolution().min(missed / 2.0);
        let range = sizes(lowest, 2.0 * (missed + 2.0 * stream_rate) + self.resolution());
        let range = format!("server.repl-backlog-size={range}");
        match self.search(answer, file, &range, missed, Extreme::Smallest)? {
            Threshold::At(size) => Ok((size, "")),
            Threshold::Beyond(size) => Ok((size, "at most ")),
            Threshold::Missing(reason) => Err(Obstacle::Doubt(format!("no backlog has helped: {reason}"))),
        }
    }

    fn full_sync(&self, answer: &mut Answer) -> Result<(), Obstacle> {
        self.check_link()?;
        let Experiments { scenario, system, .. } = self.experiments;
        let is_squall = scenario.compatible.unwrap_or_default() == Compatible::Squall;
        let throttles =
            self.experiments.setting("repl-throttle-writes").map_or(is_squall, |value| value == "yes");

        let stretch = self.experiments.stretch_of_sync();
        let today = self.play(&self.experiments.full_sync(stretch), "a full sync")?;
        let ends = today.verdict == Verdict::Passed;
        answer.figure("full_sync_ends", ends);
        let mut is_unhindered = ends;
        answer.headline = if ends {
            let price = if throttles { price_of_throttling(&today)? } else { None };
            is_unhindered = price.is_none();
            // The stretched sync has the bytes of the real one, but not its duration.
            let even = (stretch > 1.0).then(|| self.play(&self.experiments.full_sync(1.0), "an even load"));
            let seconds = highest(even.transpose()?.as_ref().unwrap_or(&today), "recovery")?;
            answer.figure("full_sync_seconds", seconds);
            format!("Yes, after {seconds:.1} s{}.", price.unwrap_or_default())
        } else {
            match highest(&today, "full-resyncs")? {
                attempts if attempts > 1.0 => {
                    format!("No. The replica started over, and began {attempts} full syncs.")
                }
                _ => format!("No: {}.", reason_of(&today)),
            }
        };

        if stretch > 1.0 {
            let seconds = system.sync_seconds();
            answer.details.push(self.describe_bursts(seconds, stretch * seconds));
        }
        self.size_buffer(answer, stretch, throttles, is_unhindered)
    }

    /// Searches the smallest buffer with which a full sync ends, and plays whether today's has the margin.
    fn size_buffer(
        &self,
        answer: &mut Answer,
        stretch: f64,
        throttles: bool,
        is_unhindered: bool,
    ) -> Result<(), Obstacle> {
        let Experiments { scenario, system, primary, .. } = self.experiments;
        let limit = scenario.output_limit(primary);
        let is_old = scenario.measured_release().is_some_and(Release::is_before_redis_7);
        // Newer servers raise a limit that is below their backlog.
        let lowest = self.resolution().max(if is_old { 0.0 } else { scenario.backlog_bytes(primary) as f64 });
        let written = system.stream_rate() * (stretch * system.sync_seconds() + 2.0);
        let range = sizes(lowest, 2.0 * lowest + 4.0 * written);
        let range = format!("server.client-output-buffer-limit=replica {range} 0 0");
        // With throttling a sync ends at any limit, so only a run without it shows what the buffer has to hold.
        let mut file = self.experiments.full_sync(stretch);
        change(&mut file, "server.repl-throttle-writes", "no");
        let estimate = stretch * scenario.estimated_buffer_bytes(system, primary);
        let smallest = match self.search(answer, &file, &range, estimate, Extreme::Smallest)? {
            Threshold::At(smallest) | Threshold::Beyond(smallest) => smallest,
            Threshold::Missing(reason) => {
                answer.details.push(format!(
                    "No buffer is enough ({reason}). Check `repl-timeout`, and whether the replicas bear the load at all."
                ));
                return Ok(());
            }
        };
        let is_upper_bound = smallest <= lowest + 1_024.0;
        let bound = if is_upper_bound { "at most " } else { "" };
        answer.figure("smallest_buffer_bytes", smallest);
        answer.figure("smallest_buffer_is_upper_bound", is_upper_bound);
        answer.details.push(format!("One full sync needs a replica buffer of {bound}{}.", bytes(smallest)));
        let missed = if is_old { self.missed_bytes.get() } else { 0.0 };
        if missed > smallest {
            answer.details.push(format!(
                "Before Redis 7, that buffer also has to hold the {} of an interruption.",
                bytes(missed)
            ));
        }

        let margin = if throttles { THROTTLING_MARGIN } else { MARGIN };
        let hard = if limit.hard == 0 { f64::INFINITY } else { limit.hard as f64 };
        self.experiments.divide_limits(&mut file, margin);
        let has_margin = is_unhindered
            && hard >= margin * missed
            && self.play(&file, "a full sync with the margin")?.verdict == Verdict::Passed;
        answer.figure("buffer_has_margin", has_margin);
        if has_margin {
            answer.details.push(format!(
                "A sync also ends with the sizes and the time of `client-output-buffer-limit` divided by {margin}, so it can stay."
            ));
            return Ok(());
        }
        if throttles {
            let text = "With less, the primary throttles writes. It begins to at a quarter of its limit.";
            answer.details.push(text.to_owned());
        }
        let needed = smallest.max(missed);
        if limit.soft > 0 && hard >= margin * needed {
            answer.details.push("The hard limit is large enough, but the soft one is not.".to_owned());
        }
        let size = (margin * needed).max(limit.hard as f64);
        answer.recommend(margin, format!("client-output-buffer-limit replica {} 0 0", megabytes(size)));
        if let Some(own) = scenario.own_buffer_limit(primary) {
            answer
                .settings
                .push(format!("replica-full-sync-buffer-limit {}", megabytes(margin * own as f64)));
        }
        Ok(())
    }

    fn failover(&self, answer: &mut Answer) -> Result<(), Obstacle> {
        self.check_link()?;
        let scenario = self.experiments.scenario;
        let lost = |file: &Table, label: &str| {
            let trial = self.play(file, label)?;
            if highest(&trial, "promotions")? == 0.0 {
                return Err(Obstacle::Doubt(format!("{label}: no replica was promoted")));
            }
            highest(&trial, "lost-writes")
        };
        // The model loses whole operations, so it cannot tell fewer writes than one of them stands for.
        let step = self.experiments.with_short_sync().scale().writes.ceil();
        let writes = |count: f64| match count {
            0.0 if step > 1.0 && !scenario.has_group() => format!("fewer than {step}"),
            _ => count.to_string(),
        };
        let in_crash = lost(&self.experiments.failover(false), "a crash of the primary")?;
        let mut partition = self.experiments.failover(true);
        let in_partition = lost(&partition, "a partition")?;
        answer.figure("lost_in_crash", in_crash);
        answer.figure("lost_in_partition", in_partition);
        answer.figure("lost_resolution", step);
        let noun = if in_crash == 1.0 { "write" } else { "writes" };
        answer.headline =
            format!("A crash loses {} {noun}, and a partition {}.", writes(in_crash), writes(in_partition));
        let seconds = seconds_of(self.experiments.absence());
        answer
            .details
            .push(format!("The partition lasts {seconds} s, and the clients stay with the old primary until it becomes a replica."));
        change(&mut partition, "server.min-replicas-to-write", "1");
        change(&mut partition, "server.min-replicas-max-lag", &REPLICAS_LAG_SECONDS.to_string());
        let guarded = if in_partition > 0.0 {
            lost(&partition, "a partition with min-replicas-to-write")?
        } else {
            0.0
        };
        if guarded + step < in_partition {
            answer.figure("lost_with_min_replicas", guarded);
            answer.details.push(format!(
                "These settings reduce that to {}, but the primary then refuses writes while it has no replica:",
                writes(guarded)
            ));
            answer.settings.push("min-replicas-to-write 1".to_owned());
            answer.settings.push(format!("min-replicas-max-lag {REPLICAS_LAG_SECONDS}"));
        } else if in_partition > 0.0 {
            answer.details.push("Only WAIT after each write, or a group, loses fewer.".to_owned());
        }
        Ok(())
    }

    fn headroom(&self, answer: &mut Answer) -> Result<(), Obstacle> {
        let system = self.experiments.system;
        let link = system.bandwidth.map_or(0.0, |rate| system.stream_rate() / rate.bytes_per_second as f64);
        let busiest = system.primary_cpu().max(system.replica_cpu()).max(link);
        let highest_load = (2.0 * system.load / busiest).clamp(0.01, LOAD_FACTOR_MAX);
        let range = format!("system.load={:.4}..{highest_load:.4}", highest_load / 8.0);
        let (factor, bound) = match self.search(
            answer,
            &self.experiments.steady_load(),
            &range,
            system.load / busiest,
            Extreme::Largest,
        )? {
            Threshold::At(load) => (load / system.load, ""),
            Threshold::Beyond(load) => (load / system.load, "At least "),
            Threshold::Missing(reason) => {
                return Err(Obstacle::Doubt(format!("no load has passed: {reason}")));
            }
        };
        answer.figure("load_factor", factor);
        let rate = rate(system.write_rate() * factor);
        answer.headline = format!("{bound}{factor:.1} times this load, which is {rate} writes a second.");
        answer
            .details
            .push(format!("Up to there, lag and latency stay below {LAG_MAX} for {OVERLOAD_TIME}."));
        let Some(failure) = answer.searches.last().and_then(|search| search.nearest_failure()) else {
            return Ok(());
        };
        let lags = failure.never_began()
            || highest(failure, "peak-lag")? > seconds_of(LAG_MAX)
            || highest(failure, "full-resyncs")? > 0.0;
        let (limit, remedy) = match lags {
            true if link * failure.number / system.load >= FULL_LINK => {
                ("link", "Beyond it the link to the replicas is full. Raise `bandwidth`, or add shards.")
            }
            true => ("replica", "Beyond it the replicas fall behind. Give them faster cores, or add shards."),
            false => (
                "primary",
                "Beyond it the primary's core is full, while the replicas keep up. Raise `io-threads`, or add shards.",
            ),
        };
        answer.figure("limited_by", limit);
        answer.details.push(remedy.to_owned());
        Ok(())
    }
}

impl Answer {
    fn to_text(&self) -> String {
        let mut text = format!("\n{}\n  {}\n", self.question, self.headline);
        text.extend(self.details.iter().flat_map(|detail| ["  ", detail, "\n"]));
        text.extend(self.settings.iter().flat_map(|setting| ["    ", setting, "\n"]));
        text
    }

    fn figure(&mut self, name: &str, value: impl Into<Value>) {
        self.figures.insert(name.to_owned(), value.into());
    }

    fn recommend(&mut self, margin: f64, setting: String) {
        self.details.push(format!("To have {margin} times that as a margin, set on every server:"));
        self.settings.push(setting);
    }
}

/// A size for a setting, rounded up to whole megabytes.
fn megabytes(bytes: f64) -> Size {
    Size((bytes.ceil() as u64).next_multiple_of(1 << 20))
}

/// The highest value of a measure in all seeds, as a count, bytes or seconds.
fn highest(trial: &Trial, measure: &str) -> Result<f64, Obstacle> {
    let amount =
        trial.highest(measure).map_err(|doubt| Obstacle::Doubt(format!("{}: {doubt}", trial.value)))?;
    Ok(amount.as_f64().expect("the amount is a number"))
}

/// The end of a sentence about what clients suffer while the primary throttles them, if anything.
fn price_of_throttling(trial: &Trial) -> Result<Option<String>, Obstacle> {
    // In a long sync the waits add up, and a write that has timed out has no latency.
    if highest(trial, "unknown-operations")? + highest(trial, "unsent-operations")? > 0.0 {
        return Ok(Some(", but writes wait until they time out".to_owned()));
    }
    let wait = highest(trial, "latency-p99-after")?;
    Ok((wait > seconds_of(LATENCY_MAX)).then(|| format!(", but writes wait for {wait:.1} s")))
}

fn reason_of(trial: &Trial) -> String {
    match &trial.verdict {
        Verdict::Failed(reason) | Verdict::Inconclusive(reason) => reason.clone(),
        Verdict::Passed => String::new(),
    }
}

/// A range of sizes in whole kilobytes.
fn sizes(low: f64, high: f64) -> String {
    format!("{:.0}kb..{:.0}kb", (low / 1_024.0).ceil(), (high / 1_024.0).ceil())
}

/// A number of writes a second. Only a small one has decimals.
pub(super) fn rate(writes: f64) -> String {
    let decimals = if writes < 10.0 { 2 } else { 0 };
    format!("{writes:.decimals$}")
}

/// A size in the units of redis.conf.
pub(super) fn bytes(count: f64) -> String {
    let units = [("GB", 30), ("MB", 20), ("kB", 10)].map(|(name, bits)| (name, count / f64::from(1 << bits)));
    let fitting = units.into_iter().find(|(_, number)| *number >= 1.0);
    fitting.map_or(format!("{count:.0} bytes"), |(name, number)| format!("{number:.1} {name}"))
}
