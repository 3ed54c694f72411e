//! Adds variables to the environment of a program that stands at its first instruction.
//!
//! The kernel has put these words on top of its stack, and the texts that they point to above them:
//!
//! ```text
//! number of arguments | arguments | 0 | variables | 0 | auxiliary vector, in pairs | AT_NULL, 0
//! ```
//!
//! There is no room for another variable between them, so a longer copy is made below, and becomes the top of the stack.

use rustix::io::Errno;

use super::tracee::Tracee;
use crate::Variable;

const WORD_BYTES: u64 = 8;
/// A program expects its first stack pointer to be a multiple of this.
const STACK_ALIGNMENT: u64 = 16;

impl Tracee {
    /// Returns the new top of the stack. It is the old one if the program has all that is `wanted` already.
    pub(super) fn add_variables(&self, stack: u64, wanted: &[Variable]) -> Result<u64, Errno> {
        if wanted.is_empty() {
            return Ok(stack);
        }
        let environment = std::fs::read(format!("/proc/{}/environ", self.tid)).map_err(|_| Errno::ACCESS)?;
        let own: Vec<&[u8]> = environment.split(|byte| *byte == 0).collect();
        let [argument_count] = self.read_words(stack)?;
        let arguments = self.read_list(stack + WORD_BYTES, 1)?;
        let variables_at = stack + WORD_BYTES * (argument_count + 2);
        let mut variables = self.read_list(variables_at, 1)?;
        let auxiliary_at = variables_at + WORD_BYTES * (variables.len() as u64 + 1);
        let auxiliary = self.read_list(auxiliary_at, 2)?;

        let mut top = stack;
        for variable in wanted {
            let prefix = format!("{}=", variable.name);
            let position = own.iter().position(|text| text.starts_with(prefix.as_bytes()));
            let own_value = position.map(|position| &own[position][prefix.len()..]);
            let Some(value) = variable.merged_with(own_value) else { continue };
            let text = [prefix.as_bytes(), &value, b"\0"].concat();
            top -= text.len() as u64;
            self.write(top, &text)?;
            match position.and_then(|position| variables.get_mut(position)) {
                Some(pointer) => *pointer = top,
                None => variables.push(top),
            }
        }
        if top == stack {
            return Ok(stack);
        }
        let words = [&[argument_count][..], &arguments, &[0], &variables, &[0], &auxiliary, &[0, 0]].concat();
        top -= WORD_BYTES * words.len() as u64;
        top -= top % STACK_ALIGNMENT;
        self.write_words(top, &words)?;
        Ok(top)
    }

    /// Reads entries of `width` words each, up to the first entry that begins with zero.
    fn read_list(&self, mut address: u64, width: usize) -> Result<Vec<u64>, Errno> {
        let mut words = Vec::new();
        loop {
            let [word] = self.read_words(address)?;
            if word == 0 && words.len() % width == 0 {
                return Ok(words);
            }
            words.push(word);
            address += WORD_BYTES;
        }
    }
}

impl Variable {
    /// The value that a program gets in place of its own, or `None` if it keeps its own.
    fn merged_with(&self, own: Option<&[u8]>) -> Option<Vec<u8>> {
        let value = self.value.as_bytes();
        match (own, self.separator) {
            (None, _) | (Some([]), Some(_)) => Some(value.to_vec()),
            (Some(_), None) => None,
            (Some(own), Some(_)) if own.windows(value.len()).any(|part| part == value) => None,
            (Some(own), Some(separator)) => Some([own, &[separator], value].concat()),
        }
    }
}
