//! One question to each of several servers, with which a procedure finds out beforehand whether it can succeed. The
//! connections log in as those between members do, so a wrong address or password shows before anything has changed.

use std::io;

use bytes::BytesMut;
use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_resp::Value;

use crate::effect::{Effects, LinkId};
use crate::peers::{self, PeerError, PeerLink, Purpose};

#[derive(Default)]
pub(crate) struct Inquiry {
    questions: Vec<Question>,
    deadline: Mono,
}

struct Question {
    link: PeerLink,
    /// The status line of the reply, or why there is none.
    answer: Option<Result<String, String>>,
}

/// A server that has not answered as it should.
pub(crate) struct Failure {
    pub address: Address,
    /// Its error reply, or a sentence about the connection.
    pub cause: String,
}

impl Inquiry {
    /// Sends `words` to each address, in place of any earlier questions.
    pub fn begin(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        addresses: &[Address],
        words: &[String],
        timeout: Nanos,
    ) {
        self.end(effects);
        self.deadline = engine.data.now.mono + timeout;
        for address in addresses {
            let mut link = PeerLink::connect(engine, effects, Purpose::Group, address.clone());
            link.command(effects, words.iter().map(String::as_bytes));
            self.questions.push(Question { link, answer: None });
        }
    }

    /// The answers in the order of the addresses, once all have come, or else the first failure.
    pub fn take_answers(&mut self, effects: &mut Effects, now: Mono) -> Option<Result<Vec<String>, Failure>> {
        let failure = self.questions.iter().find_map(|question| {
            let cause = match &question.answer {
                Some(Err(cause)) => cause.clone(),
                None if self.deadline <= now => "it does not answer".to_owned(),
                Some(Ok(_)) | None => return None,
            };
            Some(Err(Failure { address: question.link.to.clone(), cause }))
        });
        let answers =
            || self.questions.iter().map(|question| question.answer.clone()?.ok()).collect::<Option<_>>();
        let result = failure.or_else(|| answers().map(Ok))?;
        self.end(effects);
        Some(result)
    }

    pub fn end(&mut self, effects: &mut Effects) {
        self.questions.drain(..).for_each(|question| effects.close_link(question.link.id));
    }

    pub fn owns(&self, id: LinkId) -> bool {
        self.questions.iter().any(|question| question.link.id == id)
    }

    pub fn opened(&mut self, effects: &mut Effects, id: LinkId) {
        self.find(id).into_iter().for_each(|question| question.link.opened(effects));
    }

    pub fn closed(&mut self, id: LinkId, reason: &io::Error) {
        if let Some(question) = self.find(id) {
            question.answer.get_or_insert_with(|| Err(format!("the connection has failed: {reason}")));
        }
    }

    pub fn data(&mut self, id: LinkId, input: &mut BytesMut) {
        let Some(question) = self.find(id).filter(|question| question.answer.is_none()) else {
            return input.clear();
        };
        let Some(reply) = question.link.next_reply(input).transpose() else { return };
        input.clear();
        question.answer = Some(match reply.map(|reply| reply.value) {
            Ok(Value::Simple(line)) => Ok(line),
            Ok(Value::Error(error)) | Err(PeerError::Tls(error) | PeerError::Login(error)) => {
                Err(peers::login_advice(&error).map_or(error, str::to_owned))
            }
            Ok(_) | Err(PeerError::Protocol) => Err("its reply is not understood".to_owned()),
        });
    }

    fn find(&mut self, id: LinkId) -> Option<&mut Question> {
        self.questions.iter_mut().find(|question| question.link.id == id)
    }
}
