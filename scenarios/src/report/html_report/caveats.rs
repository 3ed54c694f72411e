//! What limits the meaning of a run's figures, and the same for several seeds.

use std::collections::BTreeMap;

use crate::report::Report;

/// The caveats of a run, each with the label that it has in the summary. `unjudged` has those of the last label.
pub(super) fn caveats(report: &Report, unjudged: Vec<String>) -> Vec<(&'static str, String)> {
    let untested = report.untested.iter().map(|text| ("not tested", text.clone()));
    let differences = report.differences.iter().map(|difference| ("differs", difference.text.clone()));
    untested.chain(differences).chain(unjudged.into_iter().map(|text| ("not judged", text))).collect()
}

/// The caveats of several seeds. Those that differ only in their numbers count as one.
#[derive(Clone, Debug, Default)]
pub struct SeedCaveats(BTreeMap<(&'static str, String), Vec<(u64, String)>>);

impl SeedCaveats {
    pub fn add(&mut self, report: &Report) {
        for (label, text) in caveats(report, report.not_judged()) {
            let words = text.replace(|letter: char| letter.is_ascii_digit(), "");
            self.0.entry((label, words)).or_default().push((report.seed, text));
        }
    }

    /// Each caveat with its label. One that does not hold alike for all of these `runs` is told as its first seed has it.
    pub(crate) fn rows(&self, runs: usize) -> Vec<(&'static str, String)> {
        let mut rows = Vec::new();
        for ((label, _), cases) in &self.0 {
            let mut seeds = Vec::from_iter(cases.iter().map(|(seed, _)| *seed));
            seeds.dedup();
            let (first_seed, first_text) = &cases[0];
            let is_alike = seeds.len() == runs && cases.iter().all(|(_, text)| text == first_text);
            let scope = match is_alike || runs == 1 {
                true => String::new(),
                false => format!(" (in seed {first_seed}; {} of {runs} seeds have such a case)", seeds.len()),
            };
            let of_first_seed = cases.iter().take_while(|(seed, _)| seed == first_seed);
            rows.extend(of_first_seed.map(|(_, text)| (*label, format!("{text}{scope}"))));
        }
        rows
    }
}
