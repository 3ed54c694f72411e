//! The commands of the user's program, as they pass the network. Only the names and the first arguments are kept.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use bytes::{Buf, BytesMut};
use squall_clock::Mono;
use squall_resp::{Value, decode};

use crate::run::program::ProgramCommand;

/// All commands of the program, in the order in which they were sent.
pub type ProgramCommands = Rc<RefCell<Vec<ProgramCommand>>>;

/// Reads one connection in both directions.
pub struct ConnectionLog {
    commands: ProgramCommands,
    connection: u64,
    node: String,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    requests: BytesMut,
    replies: BytesMut,
    /// The positions of the commands without a reply.
    waiting: VecDeque<usize>,
    /// The connection speaks another protocol, or replies no longer match commands.
    is_opaque: bool,
}

/// A larger value is not worth the memory of a second copy.
const BUFFER_BYTES_MAX: usize = 1 << 20;
const ARGUMENT_SHOWN_MAX: usize = 60;

impl ConnectionLog {
    pub fn new(commands: &ProgramCommands, connection: u64, node: String) -> ConnectionLog {
        ConnectionLog { commands: Rc::clone(commands), connection, node, state: RefCell::default() }
    }

    /// The program has sent these bytes.
    pub fn sent(&self, at: Mono, bytes: &[u8]) {
        let mut state = self.state.borrow_mut();
        let was_opaque = state.is_opaque;
        state.take(bytes, |state| &mut state.requests);
        let known = self.commands.borrow().len();
        while let Some(Value::Array(words)) = state.next(|state| &mut state.requests) {
            let words: Vec<String> = words.iter().take(2).map(text_of).collect();
            let name = words.first().map(|name| name.to_uppercase()).unwrap_or_default();
            let argument = words.get(1).map(|argument| format!(" {argument}")).unwrap_or_default();
            state.waiting.push_back(self.add(format!("{name}{argument}"), at));
            // From then on, messages come without a command.
            state.is_opaque = name.ends_with("SUBSCRIBE") || name == "MONITOR";
        }
        // An inline command or a very large one still shows that the program is at work.
        if state.is_opaque && !was_opaque && self.commands.borrow().len() == known {
            self.add("(unreadable)".to_owned(), at);
        }
    }

    /// Returns the position of the new command.
    fn add(&self, text: String, sent: Mono) -> usize {
        let (connection, node) = (self.connection, self.node.clone());
        let mut commands = self.commands.borrow_mut();
        commands.push(ProgramCommand {
            connection,
            node,
            text,
            sent,
            answered: None,
            abandoned: None,
            error: None,
        });
        commands.len() - 1
    }

    pub(crate) fn closed(&self, at: Mono) {
        let mut commands = self.commands.borrow_mut();
        for position in self.state.borrow_mut().waiting.drain(..) {
            // The report may have taken the commands.
            commands.get_mut(position).into_iter().for_each(|command| command.abandoned = Some(at));
        }
    }

    /// These bytes have reached the program.
    pub fn answered(&self, at: Mono, bytes: &[u8]) {
        let mut state = self.state.borrow_mut();
        state.take(bytes, |state| &mut state.replies);
        while let Some(reply) = state.next(|state| &mut state.replies) {
            if matches!(reply, Value::Push(_)) {
                continue;
            }
            let Some(position) = state.waiting.pop_front() else { continue };
            let command = &mut self.commands.borrow_mut()[position];
            command.answered = Some(at);
            if let Value::Error(error) = reply {
                command.error = Some(error);
            }
        }
    }
}

impl State {
    fn take(&mut self, bytes: &[u8], buffer: fn(&mut State) -> &mut BytesMut) {
        if buffer(self).len() + bytes.len() > BUFFER_BYTES_MAX {
            self.is_opaque = true;
        }
        if !self.is_opaque {
            buffer(self).extend_from_slice(bytes);
        }
    }

    fn next(&mut self, buffer: fn(&mut State) -> &mut BytesMut) -> Option<Value> {
        match decode(buffer(self)) {
            Ok(Some((value, len))) => {
                buffer(self).advance(len);
                Some(value)
            }
            Ok(None) => None,
            Err(_) => {
                self.is_opaque = true;
                buffer(self).clear();
                None
            }
        }
    }
}

fn text_of(word: &Value) -> String {
    match word {
        Value::Bulk(text) => text.escape_ascii().to_string().chars().take(ARGUMENT_SHOWN_MAX).collect(),
        _ => String::new(),
    }
}
