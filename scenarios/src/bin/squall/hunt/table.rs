//! What a hunt tells people: its status line, and the summary at its end.

use std::collections::BTreeMap;
use std::fmt::Write;

use squall_scenarios::catalog::{BUILTIN_SCENARIOS, load};
use squall_scenarios::hunt::{HuntSummary, Occurrences};

use super::timer::HuntTimer;

pub fn status_line(name: &str, summary: &HuntSummary, timer: &HuntTimer) -> String {
    let left = timer.left().map(|left| format!(", {}:{:02} left", left.as_secs() / 60, left.as_secs() % 60));
    format!(
        "{name}: {} seeds ({:.0}/s), {} simulated, {} of {} probes, {} findings, {} MB{}",
        summary.seeds,
        summary.seeds as f64 / timer.elapsed().as_secs_f64().max(0.001),
        hours(summary),
        summary.probes.len(),
        summary.probes.len() + summary.unreached().count(),
        summary.findings.len() + harm_beside_failures(summary).count(),
        resident_megabytes("VmRSS:"),
        left.unwrap_or_default(),
    )
}

/// The summary. It begins with what was not tested, because that limits the meaning of everything else. A merged
/// hunt has no timer.
pub fn summary_text(summary: &HuntSummary, timer: Option<&HuntTimer>) -> String {
    let mut text = headline(summary);
    let not_tested = summary.not_tested();
    for part in &not_tested {
        let _ = writeln!(text, "  not tested {part}");
    }
    if summary.inconclusive.count > 0 && !summary.has_tested_nothing() {
        let Occurrences { count, seed, text: reason } = &summary.inconclusive;
        let _ = writeln!(text, "  not tested anything in {count} seeds, such as seed {seed}: {reason}");
    }
    for Occurrences { count, seed, text: part } in summary.not_judged.values() {
        let _ = writeln!(text, "  not judged in {count} seeds, such as seed {seed}: {part}");
    }
    if summary.failovers > 0 {
        let under_traffic = summary.failovers_under_traffic;
        let _ =
            writeln!(text, "  failovers  in {} seeds, under traffic in {under_traffic}", summary.failovers);
    }
    if let Some(servers) = &summary.subject.imitation {
        let _ = writeln!(text, "  servers    {servers}");
    }
    write_effort(&mut text, summary, timer);
    text.push_str(&summary.comparisons.to_string());
    text.push_str(&summary.excuses.to_string());
    if summary.subject.seeks_probes {
        write_probes(&mut text, summary);
    }
    write_findings(&mut text, summary);
    text
}

fn headline(summary: &HuntSummary) -> String {
    let why_inconclusive = summary.why_inconclusive();
    let verdict = if why_inconclusive.is_some() { "INCONCLUSIVE: " } else { "" };
    let mut text =
        format!("{}: {verdict}{} seeds, {} failed", summary.subject.name, summary.seeds, summary.failed());
    if summary.harmed > 0 {
        let _ = write!(text, ", {} did harm", summary.harmed);
    }
    if !summary.known.is_empty() {
        let _ = write!(text, ", {} known findings set aside", summary.known.len());
    }
    if summary.inconclusive.count > 0 {
        let _ = write!(text, ", {} tested nothing", summary.inconclusive.count);
    }
    let seen: Vec<String> =
        summary.seen().map(|(measure, seeds)| format!("{} with {measure}", seeds.count)).collect();
    if !seen.is_empty() {
        let _ = write!(text, "; {}", seen.join(", "));
    }
    // If nothing was tested, the first row of the summary has the reason.
    if let Some(reason) = why_inconclusive.filter(|_| !summary.has_tested_nothing()) {
        let _ = write!(text, "\n{reason}");
    }
    text + "\n\n"
}

fn write_effort(text: &mut String, summary: &HuntSummary, timer: Option<&HuntTimer>) {
    let _ = writeln!(
        text,
        "  simulated  {}, {} operations, {} events",
        hours(summary),
        summary.operations,
        summary.events
    );
    if let Some(timer) = timer {
        write_resources(text, summary, timer);
    }
    if summary.skipped > 0 {
        let _ = writeln!(text, "  skipped    {} seeds that the server cannot run", summary.skipped);
    }
}

fn write_resources(text: &mut String, summary: &HuntSummary, timer: &HuntTimer) {
    let elapsed = timer.elapsed().as_secs_f64();
    let cpu = timer.cpu_time().as_secs_f64().max(0.001);
    let _ = writeln!(
        text,
        "  speed      {:.0} simulated seconds and {:.2} seeds per CPU second ({elapsed:.0} s of time, {cpu:.0} s of CPU)",
        summary.simulated.0 as f64 / 1e9 / cpu,
        summary.seeds as f64 / cpu,
    );
    let _ = writeln!(
        text,
        "  memory     {} MB, {} MB at most",
        resident_megabytes("VmRSS:"),
        resident_megabytes("VmHWM:")
    );
}

fn write_probes(text: &mut String, summary: &HuntSummary) {
    let label = |number: usize, title: &str| match number {
        0 => format!("\n  {title:7}"),
        _ => " ".repeat(9),
    };
    let mut probes: Vec<_> = summary.probes.iter().collect();
    probes.sort_by_key(|(_, (count, _))| std::cmp::Reverse(*count));
    for (number, (probe, (count, first))) in probes.into_iter().enumerate() {
        let share = *count as f64 * 100.0 / summary.seeds.max(1) as f64;
        let label = label(number, "reached");
        let _ = writeln!(text, "{label}  {:22} {share:5.1} % of seeds, first {first}", probe.name());
    }
    let scenarios = scenarios_by_probe();
    for (number, probe) in summary.unreached().enumerate() {
        let label = label(number, "never");
        let reached = scenarios.get(probe.name()).map(|name| format!("covered by `squall run {name}`"));
        let _ = writeln!(text, "{label}  {:22} {}", probe.name(), reached.unwrap_or_default());
    }
}

fn write_findings(text: &mut String, summary: &HuntSummary) {
    let mut write_entry = |label: &str, what: &str, seeds: String, seed: u64| {
        let replay = summary.subject.replay_command(seed);
        let _ = writeln!(text, "\n  {label:<10} {what}\n             {seeds}; {replay}");
    };
    for (measure, seen) in summary.seen() {
        let advice = if summary.subject.could_bound(measure) { ", which [[expect]] can bound" } else { "" };
        let seeds = format!("{} seeds with `{measure}`{advice}", seen.count);
        write_entry("seen", &seen.text, seeds, seen.seed);
    }
    for (measure, harm) in harm_beside_failures(summary) {
        write_entry("harm", &harm.text, format!("{} seeds with `{measure}`", harm.count), harm.seed);
    }
    for known in summary.known.values() {
        write_entry("known", &known.text, format!("{} seeds", known.count), known.seed);
    }
    for finding in &summary.findings {
        let first = &finding.first;
        let cause = finding.cause.as_ref().map(|cause| format!(" at {cause}")).unwrap_or_default();
        let seeds = format!("{} seeds{cause}", finding.count);
        let what = format!("{}\n  signature  {}", first.failures.join("; "), finding.signature);
        write_entry("finding", &what, seeds, first.seed);
    }
    if summary.harmed > 0 && summary.failed() == 0 {
        text.push_str("\nHarm fails a hunt with --strict, or with `strict = true` in the file.\n");
    }
}

/// The kinds of harm that are not already shown as a failure of a strict scenario.
fn harm_beside_failures(summary: &HuntSummary) -> impl Iterator<Item = (&&'static str, &Occurrences)> {
    let is_shown =
        |text: &String| summary.findings.iter().any(|finding| finding.first.failures.contains(text));
    summary.harm.iter().filter(move |(_, harm)| !is_shown(&harm.text))
}

/// For each probe, the first scenario that covers it.
fn scenarios_by_probe() -> BTreeMap<String, &'static str> {
    let mut by_probe = BTreeMap::new();
    for entry in BUILTIN_SCENARIOS {
        for probe in load(entry.name).map_or_else(|_| Vec::new(), |found| found.scenario.covers) {
            by_probe.entry(probe).or_insert(entry.name);
        }
    }
    by_probe
}

fn hours(summary: &HuntSummary) -> String {
    format!("{:.1} hours", summary.simulated.0 as f64 / 3.6e12)
}

/// Memory of this process in megabytes, from /proc; 0 if unavailable.
fn resident_megabytes(field: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    let kilobytes = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kilobytes.unwrap_or(0) >> 10
}
