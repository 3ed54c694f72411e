//! What limits the meaning of a study's figures, and when that makes the study inconclusive.

use std::collections::{BTreeMap, BTreeSet};

use squall_analysis::anomalies::Tally;
use squall_runner::measures::judged_share::too_little_judged;

use super::{Fingerprint, StudyResults, StudyRun};

/// The row `not tested` of a parameter that has changed nothing.
pub(super) fn same_runs_for(place: &str) -> String {
    format!(
        "{place}: all its values gave the same result in every measure, so it is overridden, ignored or never needed"
    )
}

impl StudyResults {
    /// What limits the meaning of the figures, each with its label, such as `not tested` or `not judged`.
    pub fn gaps(&self) -> Vec<(&'static str, String)> {
        let mut gaps =
            Vec::from_iter(self.plan.ignored_settings.iter().map(|text| ("not tested", text.clone())));
        gaps.extend(self.idle_parameters().into_iter().map(|place| ("not tested", same_runs_for(place))));
        let total = self.runs.len();
        let imitations = BTreeSet::from_iter(self.runs.iter().filter_map(|run| run.imitation.as_ref()));
        gaps.extend(imitations.into_iter().map(|servers| ("servers", servers.clone())));
        let met = Vec::from_iter(self.runs.iter().flat_map(|run| &run.differences));
        for text in BTreeSet::from_iter(&met) {
            let count = met.iter().filter(|other| *other == text).count();
            gaps.push(("differs", format!("in {count} of {total} runs: {text}")));
        }
        let without_faults = self.runs.iter().filter(|run| run.lacks_faults).count();
        if without_faults > 0 {
            let text =
                format!("faults: {without_faults} of {total} runs had none; --random-faults draws some");
            gaps.push(("not tested", text));
        }
        let parts: [fn(&StudyRun) -> &Option<String>; 2] = [|run| &run.doubt, |run| &run.unfollowed_writes];
        for part in parts {
            let doubts: Vec<_> =
                self.runs.iter().filter_map(|run| Some((run, part(run).as_ref()?))).collect();
            if let Some((run, doubt)) = doubts.first() {
                let text =
                    format!("in {} of {total} runs, such as {}: {doubt}", doubts.len(), self.plan.label(run));
                gaps.push(("not judged", text));
            }
        }
        for outcome in self.measured().filter(|outcome| self.plan.outcomes[*outcome].measure().is_some()) {
            if let Some((count, run, reason)) = self.absences(outcome) {
                let (name, run) = (&self.plan.outcomes[outcome].name, self.plan.label(run));
                gaps.push((
                    "not measured",
                    format!("{name} in {count} of {total} runs, such as {run}: {reason}"),
                ));
            }
        }
        gaps
    }

    /// The varied parameters that have changed no run. Comparing the runs finds them whatever the reason is.
    fn idle_parameters(&self) -> Vec<&String> {
        let Some(first) = &self.plan.first_place else { return Vec::new() };
        let (others, values_of_others) = &self.plan.others;
        let sweep = &self.plan.sweeps[0];
        let is_idle = |index: usize| {
            // Runs that differ only in this parameter form a group.
            let mut groups: BTreeMap<_, Vec<&Option<Fingerprint>>> = BTreeMap::new();
            for run in &self.runs {
                let mut values = vec![sweep.value_at(sweep.points[run.point].x)];
                values.extend_from_slice(&values_of_others[run.point]);
                values.remove(index);
                groups.entry((values, run.seed)).or_default().push(&run.fingerprint);
            }
            let is_uniform =
                |group: &Vec<&Option<Fingerprint>>| group.iter().all(|run| run.is_some() && *run == group[0]);
            groups.values().any(|group| group.len() > 1) && groups.values().all(is_uniform)
        };
        let places = std::iter::once(first).chain(others).enumerate();
        places.filter(|(index, _)| is_idle(*index)).map(|(_, place)| place).collect()
    }

    /// The number of runs that were judged and yet lack this outcome, and the first of them with its reason.
    fn absences(&self, outcome: usize) -> Option<(usize, &StudyRun, &String)> {
        let mut absences = self.runs.iter().filter_map(|run| Some((run, run.absences.get(&outcome)?)));
        let (run, reason) = absences.next()?;
        Some((absences.count() + 1, run, reason))
    }

    /// Why the study is inconclusive: many runs are in doubt, or no run has a value for what was asked.
    pub fn why_inconclusive(&self) -> Option<String> {
        let unjudged = self.runs.iter().filter(|run| run.doubt.is_some()).count() as u64;
        let runs = Tally { judged: self.runs.len() as u64 - unjudged, unjudged };
        // No floor is so low that a study without any value passes.
        if runs.is_below(self.plan.min_judged) || runs.judged == 0 && unjudged > 0 {
            return Some(too_little_judged(runs, "runs", self.plan.min_judged));
        }
        let is_empty = |outcome: &usize| self.runs.iter().all(|run| run.values[*outcome].is_none());
        let has_nothing = self.measured().all(|outcome| is_empty(&outcome));
        let mut needed = self.measured().filter(|it| has_nothing || !self.plan.outcomes[*it].is_optional);
        let outcome = needed.find(is_empty)?;
        let reason = self.absences(outcome).map(|(_, _, reason)| reason);
        let reason = reason.or_else(|| self.runs.iter().find_map(|run| run.doubt.as_ref()));
        let reason = reason.map_or("no run came to its end", String::as_str);
        Some(format!("no run has a value for `{}`: {reason}", self.plan.outcomes[outcome].name))
    }
}
