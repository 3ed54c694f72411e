//! Splits what a machine's processes print into lines.

use std::os::fd::OwnedFd;

use crate::{Halt, Surroundings};

/// Longer lines are split.
const LINE_BYTES_MAX: usize = 2_000;
/// Printing takes almost no simulated time, so a program could fill the trace with it.
const LINES_MAX: usize = 1_000_000;
const MEGABYTES_MAX: usize = 200;

#[derive(Default)]
pub(super) struct Output {
    line: Vec<u8>,
    lines: usize,
    bytes: usize,
}

impl Output {
    /// Empties the pipe.
    pub(super) fn read(&mut self, pipe: &OwnedFd, surroundings: &dyn Surroundings) {
        let mut buffer = [0; 4096];
        while let Ok(len @ 1..) = rustix::io::read(pipe, &mut buffer) {
            for &byte in &buffer[..len] {
                let continues_character = byte & 0xc0 == 0x80 && self.line.len() < LINE_BYTES_MAX + 3;
                if byte == b'\n' || self.line.len() >= LINE_BYTES_MAX && !continues_character {
                    self.end_line(surroundings);
                }
                if byte != b'\n' {
                    self.line.push(byte);
                }
            }
        }
    }

    pub(super) fn check_limits(&self) -> Result<(), Halt> {
        match self.lines > LINES_MAX || self.bytes >> 20 > MEGABYTES_MAX {
            true => Err(Halt::not_modelled(format_args!(
                "more than {LINES_MAX} lines or {MEGABYTES_MAX} MB of output"
            ))),
            false => Ok(()),
        }
    }

    /// Passes on a last line that has no end.
    pub(super) fn finish(&mut self, surroundings: &dyn Surroundings) {
        if !self.line.is_empty() {
            self.end_line(surroundings);
        }
    }

    fn end_line(&mut self, surroundings: &dyn Surroundings) {
        surroundings.output(&plain(&String::from_utf8_lossy(&self.line)));
        (self.lines, self.bytes) = (self.lines + 1, self.bytes + self.line.len());
        self.line.clear();
    }
}

/// The text without colours and other control characters.
fn plain(text: &str) -> String {
    let (mut plain, mut rest) = (String::new(), text.chars().peekable());
    while let Some(character) = rest.next() {
        if character == '\x1b' && rest.next_if_eq(&'[').is_some() {
            rest.find(|last| ('@'..='~').contains(last));
        } else if character == '\t' || !character.is_control() {
            plain.push(character);
        }
    }
    plain
}
