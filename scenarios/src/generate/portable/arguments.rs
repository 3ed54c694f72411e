//! Draws a command from the grammar that COMMAND DOCS gives for it. The caller supplies the keys, numbers and texts.

use rand_chacha::ChaCha8Rng;
use squall_sim::random::chance;

use super::description::{Argument, Command};
use crate::generate::swarm::pick;

/// The probability of each optional argument.
const OPTION_SHARE: f64 = 0.35;

struct Walk<'a, F> {
    rng: &'a mut ChaCha8Rng,
    value_of: F,
    /// How often each repeated argument occurs. One number serves the whole command, so that keys, their weights and
    /// their count agree.
    repetitions: u64,
    words: Vec<String>,
}

/// Returns the words of a command. `value_of` draws a value for an argument that is neither a token nor made of others.
pub(super) fn draw_command(
    rng: &mut ChaCha8Rng,
    command: &Command,
    value_of: impl FnMut(&mut ChaCha8Rng, &Argument) -> String,
) -> Vec<String> {
    let words = command.name.split('|').map(str::to_uppercase).collect();
    let repetitions = *pick(rng, &[1, 1, 1, 2, 2, 3]);
    let mut walk = Walk { rng, value_of, repetitions, words };
    command.arguments.iter().for_each(|argument| walk.add(argument));
    walk.words
}

/// One of the words of a list with spaces between them.
pub(super) fn one_of(rng: &mut ChaCha8Rng, list: &str) -> String {
    (*pick(rng, &Vec::from_iter(list.split(' ')))).to_owned()
}

impl<F: FnMut(&mut ChaCha8Rng, &Argument) -> String> Walk<'_, F> {
    fn add(&mut self, argument: &Argument) {
        if argument.has_flag("optional") && !chance(self.rng, OPTION_SHARE) {
            return;
        }
        for number in 0..if argument.has_flag("multiple") { self.repetitions } else { 1 } {
            if number == 0 || argument.has_flag("multiple_token") {
                self.words.extend(argument.token.clone());
            }
            match argument.kind.as_str() {
                "pure-token" => {}
                "oneof" if !argument.parts.is_empty() => {
                    let part = pick(self.rng, &argument.parts);
                    self.add(part);
                }
                "block" => argument.parts.iter().for_each(|part| self.add(part)),
                // Such as `numkeys` and `numfields`.
                "integer" if argument.name.starts_with("num") => {
                    self.words.push(self.repetitions.to_string())
                }
                _ => self.words.push((self.value_of)(self.rng, argument)),
            }
        }
    }
}
