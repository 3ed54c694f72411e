//! Tells the source line that has chosen a command from the wrappers through which it passes.
//!
//! Many projects send all commands through a function of their own. If its line stood for those commands, one fault there
//! would count for the whole project, and the callers that decide what an error does would get none.

use std::collections::{BTreeMap, BTreeSet};

use crate::recording::{Frame, Origin, Recording, Request, command_names};

/// For each source line, the names of the commands of each kind of request that it has sent.
#[derive(Clone, Default)]
pub(crate) struct Sites(BTreeMap<Frame, BTreeSet<BTreeSet<&'static str>>>);

impl Sites {
    pub(crate) fn add(&mut self, recording: &Recording) {
        for request in &recording.requests {
            let names = command_names(request.data_commands());
            for frame in request.origin.frames.iter().filter(|_| !names.is_empty()) {
                if !self.0.get(frame).is_some_and(|known| known.contains(&names)) {
                    self.0.entry(frame.clone()).or_default().insert(names.clone());
                }
            }
        }
    }

    /// Whether the line has sent two requests that have no command in common. The pipelines of an ordinary line may
    /// differ too, but they share a command.
    fn is_wrapper(&self, frame: &Frame) -> bool {
        let Some(kinds) = self.0.get(frame) else { return false };
        kinds.iter().any(|one| kinds.iter().any(|other| one.is_disjoint(other)))
    }

    /// The calls down to the line that has chosen the commands.
    pub(crate) fn own_frames<'a>(&self, origin: &'a Origin) -> &'a [Frame] {
        let innermost = origin.frames.iter().rposition(|frame| !self.is_wrapper(frame));
        // If all lines look like wrappers, the test itself has chosen the commands, and no line is better than the
        // innermost.
        innermost.map_or(&origin.frames, |innermost| &origin.frames[..=innermost])
    }

    /// The call that stands for a request in reports.
    pub(crate) fn frame_of<'a>(&self, origin: &'a Origin) -> Option<&'a Frame> {
        self.own_frames(origin).last().or(origin.caller.as_ref())
    }

    /// The source line of a request, as reports name it.
    pub(crate) fn line_of(&self, origin: &Origin) -> Option<String> {
        let frame = self.frame_of(origin)?;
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
