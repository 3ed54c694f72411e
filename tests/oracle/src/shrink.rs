//! Reduces a sequence as long as the servers still differ in the same way: first steps are removed, then words, then
//! settings.

use std::io;

use crate::comparison::{Comparison, Difference};
use crate::sequence::Sequence;

/// The maximum number of sequences to try.
const ATTEMPTS_MAX: usize = 600;
/// The same if each attempt waits for a reply that never comes.
const HANGING_ATTEMPTS_MAX: usize = 12;

/// The shortest sequence found that still shows the difference, and the difference itself.
pub fn shrink(
    comparison: &mut Comparison,
    sequence: Sequence,
    difference: Difference,
) -> io::Result<(Sequence, Difference)> {
    let kind = difference.kind();
    let mut search = Shrinker { comparison, kind, attempts: 0, best: (sequence, difference) };
    search.drop_steps()?;
    search.drop_words()?;
    search.shorten_words()?;
    search.drop_steps()?;
    search.drop_settings()?;
    Ok(search.best)
}

struct Shrinker<'a> {
    comparison: &'a mut Comparison,
    kind: String,
    attempts: usize,
    best: (Sequence, Difference),
}

impl Shrinker<'_> {
    /// Keeps the candidate if it still shows the difference.
    fn try_candidate(&mut self, candidate: Sequence) -> io::Result<bool> {
        let attempts_max =
            if self.kind.starts_with("BROKE OFF") { HANGING_ATTEMPTS_MAX } else { ATTEMPTS_MAX };
        if self.attempts == attempts_max {
            return Ok(false);
        }
        self.attempts += 1;
        match self.comparison.play(&candidate)? {
            Some(found) if found.kind() == self.kind => {
                self.best = (candidate, found);
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    fn drop_steps(&mut self) -> io::Result<()> {
        let mut count = self.best.0.steps.len().div_ceil(2);
        while count > 0 {
            let mut at = self.best.0.steps.len();
            while at > 0 {
                at = at.saturating_sub(count);
                let mut candidate = self.best.0.clone();
                let end = (at + count).min(candidate.steps.len());
                candidate.steps.drain(at..end);
                self.try_candidate(candidate)?;
                at = at.min(self.best.0.steps.len());
            }
            count /= 2;
        }
        Ok(())
    }

    fn drop_words(&mut self) -> io::Result<()> {
        for step in 0..self.best.0.steps.len() {
            let mut at = self.best.0.steps[step].words.len();
            let mut count = at / 2;
            while count > 0 {
                while at > count {
                    at -= count;
                    let mut candidate = self.best.0.clone();
                    let words = &mut candidate.steps[step].words;
                    let end = (at + count).min(words.len());
                    words.drain(at..end);
                    self.try_candidate(candidate)?;
                    at = at.min(self.best.0.steps[step].words.len());
                }
                at = self.best.0.steps[step].words.len();
                count /= 2;
            }
        }
        Ok(())
    }

    fn shorten_words(&mut self) -> io::Result<()> {
        for step in 0..self.best.0.steps.len() {
            for word in 0..self.best.0.steps[step].words.len() {
                let len = self.best.0.steps[step].words[word].len();
                for shorter in [1, 2, 8, 44, 60, 65].into_iter().filter(|shorter| *shorter < len && len > 8) {
                    let mut candidate = self.best.0.clone();
                    candidate.steps[step].words[word].truncate(shorter);
                    if self.try_candidate(candidate)? {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    fn drop_settings(&mut self) -> io::Result<()> {
        let without_events = Sequence { keyspace_events: false, ..self.best.0.clone() };
        self.try_candidate(without_events)?;
        let in_resp2 = Sequence { protocols: [2; 3], ..self.best.0.clone() };
        self.try_candidate(in_resp2)?;
        for at in (0..self.best.0.settings.len()).rev() {
            let mut candidate = self.best.0.clone();
            candidate.settings.remove(at);
            self.try_candidate(candidate)?;
        }
        let mut alone = self.best.0.clone();
        alone.steps.iter_mut().for_each(|step| step.client = step.client.saturating_sub(1));
        self.try_candidate(alone)?;
        Ok(())
    }
}
