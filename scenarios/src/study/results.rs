//! The results of a study: what its runs say about each point, and the files that show it.
//!
//! Each figure is about one outcome. So the results add an outcome to the plan for each distribution, after those
//! that were measured, and a [`View`] says where its numbers come from.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::Path;

use squall_runner::measures::statistics::Estimate;
use squall_scenario_format::amount::Unit;

use super::distribution::{Distribution, Quantity, QuantityWords, TimeCounts};
use super::freshness::FreshnessCurve;
use super::shard::Samples;
use super::units::DisplayUnit;
use super::{LinkDelay, StudyOutcome, StudyPlan, StudyRun, figure, page};

/// All runs of a study, in order.
pub struct StudyResults {
    pub plan: StudyPlan,
    pub(super) runs: Vec<StudyRun>,
    pub(crate) seeds: u64,
    /// Runs that panicked or violated an invariant.
    pub failed_runs: Vec<String>,
    samples: Samples,
    /// For each outcome of the plan.
    pub(super) views: Vec<(View, DisplayUnit)>,
}

/// What an outcome shows.
#[derive(Clone, PartialEq)]
pub(super) enum View {
    /// The mean of a measured value over the seeds.
    Mean,
    /// The distribution of that outcome over the seeds.
    OverSeeds(usize),
    /// The distribution of the samples in all runs. The value of one run is the mean of its samples.
    Samples(Quantity),
    /// The chance of a fresh read against the time since the write. The value of one run is its share of fresh reads.
    Freshness,
}

impl StudyResults {
    pub(super) fn new(
        plan: StudyPlan,
        seeds: u64,
        mut runs: Vec<StudyRun>,
        samples: Samples,
    ) -> StudyResults {
        runs.sort_by_key(|run| (run.sweep, run.point, run.seed));
        let failed_runs = plan.failures_of(&runs);
        let views = vec![(View::Mean, DisplayUnit::PLAIN); plan.outcomes.len()];
        let mut results = StudyResults { plan, runs, seeds, failed_runs, samples, views };
        for outcome in results.measured() {
            results.choose_unit(outcome, results.plan.outcomes[outcome].measure().map(|it| it.unit));
        }
        results.add_distributions();
        results
    }

    fn add_distributions(&mut self) {
        for outcome in self.measured() {
            let StudyOutcome { name, axis, .. } = &self.plan.outcomes[outcome];
            let axis = format!("the distribution of {axis} over the seeds");
            self.plan.outcomes.push(StudyOutcome::derived(format!("{name}-over-seeds"), axis));
            self.views.push((View::OverSeeds(outcome), self.unit_of(outcome)));
        }
        let quantities = BTreeSet::from_iter(self.samples.keys().map(|(_, _, quantity)| quantity.clone()));
        let mut add = |name: String, axis: String, view: View, unit: Unit| {
            self.plan.outcomes.push(StudyOutcome::derived(name, axis));
            self.views.push((view, DisplayUnit::PLAIN));
            self.choose_unit(self.views.len() - 1, Some(unit));
        };
        let has_reads = quantities.iter().any(|quantity| quantity.words().is_none());
        if has_reads {
            add(
                "freshness".to_owned(),
                "the probability of a fresh read".to_owned(),
                View::Freshness,
                Unit::Share,
            );
        }
        for quantity in quantities {
            let Some(QuantityWords { name, .. }) = quantity.words() else { continue };
            let axis = format!("the distribution of {name}");
            add(format!("{}-samples", name.replace(' ', "-")), axis, View::Samples(quantity), Unit::Time);
        }
    }

    /// Takes the unit that fits the highest mean, and names it in the heading. Without `unit`, the heading has one.
    fn choose_unit(&mut self, outcome: usize, unit: Option<Unit>) {
        let points = self.runs.chunk_by(|one, next| (one.sweep, one.point) == (next.sweep, next.point));
        let means = points.filter_map(|runs| self.estimate(runs[0].sweep, runs[0].point, outcome));
        let highest = means.map(|estimate| estimate.mean).fold(0.0, f64::max);
        let mut shown = unit.map_or(DisplayUnit::PLAIN, |unit| DisplayUnit::fitting(unit, highest));
        shown.is_whole = shown.scale == 1.0
            && unit != Some(Unit::Time)
            && self.runs.iter().filter_map(|run| self.value(run, outcome)).all(|value| value.fract() == 0.0);
        self.views[outcome].1 = shown;
        self.plan.outcomes[outcome].axis = shown.heading(&self.plan.outcomes[outcome].axis).into();
    }

    /// The outcomes that each run has measured.
    pub(super) fn measured(&self) -> Range<usize> {
        0..self.views.iter().take_while(|(view, _)| *view == View::Mean).count()
    }

    pub(super) fn unit_of(&self, outcome: usize) -> DisplayUnit {
        self.views[outcome].1
    }

    fn runs_at(&self, sweep: usize, point: usize) -> &[StudyRun] {
        let before = self.runs.partition_point(|run| (run.sweep, run.point) < (sweep, point));
        &self.runs[before..self.runs.partition_point(|run| (run.sweep, run.point) <= (sweep, point))]
    }

    /// The value of an outcome in one run: a count, bytes, seconds or a share of 1, unless its heading has the unit.
    pub(super) fn value(&self, run: &StudyRun, outcome: usize) -> Option<f64> {
        let total =
            |wanted: &Quantity| run.totals.iter().find(|(it, _)| it == wanted).map(|(_, total)| *total);
        match &self.views[outcome].0 {
            View::Mean => Some(run.values[outcome]?.0),
            View::OverSeeds(measured) => self.value(run, *measured),
            View::Samples(quantity) => total(quantity).map(|it| it.nanos as f64 / it.count as f64 / 1e9),
            View::Freshness => {
                let [fresh, stale] = [Quantity::DelayOfFreshReads, Quantity::DelayOfStaleReads]
                    .map(|quantity| total(&quantity).unwrap_or_default().count);
                (fresh + stale > 0).then(|| fresh as f64 / (fresh + stale) as f64)
            }
        }
    }

    /// Mean and confidence interval of one outcome at one point. For samples, the extremes are those of single ones.
    pub fn estimate(&self, sweep: usize, point: usize, outcome: usize) -> Option<Estimate> {
        let values = self.runs_at(sweep, point).iter().filter_map(|run| self.value(run, outcome));
        let mut estimate = Estimate::from_samples(&Vec::from_iter(values))?;
        // The sum of equal values is rounded, which would pass for a spread.
        if estimate.least == estimate.most {
            estimate = Estimate { mean: estimate.least, half_width: 0.0, ..estimate };
        }
        if let (View::Samples(_), Some(all)) =
            (&self.views[outcome].0, self.distribution(sweep, point, outcome))
        {
            estimate = Estimate { least: all.least(), most: all.most(), ..estimate };
        }
        Some(estimate)
    }

    fn samples_of(&self, sweep: usize, point: usize, quantity: Quantity) -> Option<&TimeCounts> {
        self.samples.get(&(sweep, point, quantity))
    }

    fn distribution(&self, sweep: usize, point: usize, outcome: usize) -> Option<Distribution> {
        match &self.views[outcome].0 {
            View::Samples(quantity) => self.samples_of(sweep, point, quantity.clone())?.distribution(),
            View::OverSeeds(_) => {
                let runs = self.runs_at(sweep, point).iter();
                Distribution::of(runs.filter_map(|run| Some((self.value(run, outcome)?, 1))))
            }
            View::Mean | View::Freshness => None,
        }
    }

    /// The points of a sweep that have a distribution of this outcome, each with it.
    pub(super) fn distributions(&self, sweep: usize, outcome: usize) -> Vec<(usize, Distribution)> {
        let points = 0..self.plan.sweeps[sweep].points.len();
        points.filter_map(|point| Some((point, self.distribution(sweep, point, outcome)?))).collect()
    }

    /// The points of a sweep that have reads after writes, each with its curve.
    pub(super) fn freshness_curves(&self, sweep: usize) -> Vec<(usize, FreshnessCurve)> {
        let curve = |point| {
            let fresh = self.samples_of(sweep, point, Quantity::DelayOfFreshReads);
            let stale = self.samples_of(sweep, point, Quantity::DelayOfStaleReads);
            Some((point, FreshnessCurve::of(fresh, stale)?))
        };
        (0..self.plan.sweeps[sweep].points.len()).filter_map(curve).collect()
    }

    /// The delay of a point's link, if arithmetic can predict its reads from that.
    pub(super) fn link_delay(&self, sweep: usize, point: usize) -> Option<LinkDelay> {
        self.runs_at(sweep, point).iter().find_map(|run| run.link_delay)
    }

    /// A value of one outcome, in the unit of its heading.
    pub(super) fn rounded(&self, outcome: usize, value: f64) -> String {
        self.unit_of(outcome).number(value)
    }

    /// `± 0.4`. A single run tells nothing of the interval.
    pub(super) fn interval(&self, outcome: usize, estimate: Estimate) -> Option<String> {
        (estimate.runs > 1).then(|| format!("± {}", self.unit_of(outcome).half_width(estimate)))
    }

    /// A remark for a mean that leaves out runs.
    pub(super) fn runs_without_value(&self, sweep: usize, point: usize, outcome: usize) -> String {
        let runs = self.runs_at(sweep, point);
        match runs.iter().filter(|run| self.value(run, outcome).is_none()).count() {
            0 => String::new(),
            absent => format!(" (no value in {absent} of {})", runs.len()),
        }
    }

    /// The figure of an outcome, unless it would show nothing.
    fn figure(&self, sweep: usize, outcome: usize) -> Option<io::Result<String>> {
        let points = self.distributions(sweep, outcome);
        let words = match &self.views[outcome].0 {
            View::Mean => return figure::means::draw(self, sweep, outcome),
            View::Freshness => {
                let curves = self.freshness_curves(sweep);
                return (!curves.is_empty()).then(|| figure::freshness::draw(self, sweep, &curves));
            }
            View::Samples(quantity) => quantity.words().filter(|_| !points.is_empty())?,
            View::OverSeeds(measured) => {
                // If all seeds of each point agree, the means say everything.
                points.iter().find(|(_, distribution)| distribution.least() < distribution.most())?;
                let measured = &self.plan.outcomes[*measured];
                let (name, meaning) = match measured.measure() {
                    Some(measure) => (measure.name, measure.meaning),
                    None => (&*measured.axis, ""),
                };
                QuantityWords { name: name.to_owned(), cases: "runs", meaning }
            }
        };
        Some(figure::distribution::draw(&self.plan.sweeps[sweep], &points, &words, self.unit_of(outcome)))
    }

    /// Writes tables, figures and the page to a directory.
    #[allow(clippy::disallowed_methods, reason = "a study is written for people")]
    pub fn write(&self, directory: &Path) -> io::Result<()> {
        std::fs::create_dir_all(directory)?;
        for (name, table) in self.csv_files() {
            std::fs::write(directory.join(name), table)?;
        }
        let mut figures = Vec::new();
        for (sweep, parameter) in self.plan.sweeps.iter().enumerate() {
            for (outcome, shown) in self.plan.outcomes.iter().enumerate() {
                let Some(svg) = self.figure(sweep, outcome).transpose()? else { continue };
                std::fs::write(directory.join(format!("{}-{}.svg", parameter.name, shown.name)), &svg)?;
                figures.push((sweep, outcome, svg));
            }
        }
        std::fs::write(directory.join("index.html"), page::render(self, &figures))
    }
}
