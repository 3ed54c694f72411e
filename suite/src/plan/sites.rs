//! Tells the source line that has chosen a command from the wrappers through which it passes.
//!
//! Many projects send all commands through a function of their own. If its line stood for those commands, one fault there
//! would count for the whole project, and the callers that decide what an error does would get none.

use std::collections::{BTreeMap, BTreeSet};

use crate::recording::{Frame, Origin, Recording, Request, command_names};

/// For each source line, the names of the commands that its requests have had.
#[derive(Default)]
pub(crate) struct Sites(BTreeMap<Frame, Usage>);

enum Usage {
    Only(BTreeSet<&'static str>),
    Various,
}

impl Sites {
    pub(crate) fn add(&mut self, recording: &Recording) {
        for request in &recording.requests {
            let names = command_names(request.data_commands());
            if names.is_empty() {
                continue;
            }
            for frame in &request.origin.frames {
                match self.0.get_mut(frame) {
                    Some(Usage::Only(known)) if *known == names => {}
                    Some(usage) => *usage = Usage::Various,
                    None => drop(self.0.insert(frame.clone(), Usage::Only(names.clone()))),
                }
            }
        }
    }

    /// The calls down to the line that has chosen the commands. A line below it has sent other commands as well.
    fn own_frames<'a>(&self, origin: &'a Origin) -> &'a [Frame] {
        let is_own = |frame: &Frame| !matches!(self.0.get(frame), Some(Usage::Various));
        let innermost = origin.frames.iter().rposition(is_own).unwrap_or(0);
        origin.frames.get(..=innermost).unwrap_or_default()
    }

    /// The source line of a request, as reports name it.
    pub(crate) fn line_of(&self, origin: &Origin) -> Option<String> {
        let frame = self.own_frames(origin).last().or(origin.caller.as_ref())?;
        Some(format!("{}:{}", frame.file, frame.line))
    }

    /// That line and its callers, `depth` lines in all, and the names of the commands.
    pub(super) fn identity(&self, request: &Request, depth: usize) -> String {
        lines_and_names(request, self.own_frames(&request.origin), depth)
    }
}

/// The innermost `depth` lines among `frames`, and the names of the request's commands.
pub(super) fn lines_and_names(request: &Request, frames: &[Frame], depth: usize) -> String {
    if frames.is_empty() {
        return request.label.signature.to_string();
    }
    let lines = frames.iter().rev().take(depth).map(|frame| format!("{}:{} ", frame.file, frame.line));
    let names: Vec<&str> = command_names(&request.commands).into_iter().collect();
    lines.collect::<String>() + &names.join(" ")
}
