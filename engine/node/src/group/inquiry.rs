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
    /// `None` while no questions are open.
    deadline: Option<Mono>,
}

struct Question {
    link: PeerLink,
    /// The error with which the login was answered. The question may still succeed, at a server without a password.
    login_error: Option<String>,
    /// The status line of the reply, or why there is none.
    answer: Option<Result<String, Failure>>,
}

/// A server that has not answered as it should.
#[derive(Clone)]
pub(crate) struct Failure {
    pub address: Address,
    /// Its error reply, or a sentence about the connection.
    pub cause: String,
    /// Whether the server has answered, and waiting does not mend the cause.
    pub is_refusal: bool,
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
        self.deadline = Some(engine.data.now.mono + timeout);
        for address in addresses {
            let mut link = PeerLink::connect(engine, effects, Purpose::Group, address.clone());
            link.command(effects, words.iter().map(String::as_bytes));
            link.expect_replies(1, engine.data.now.mono);
            self.questions.push(Question { link, login_error: None, answer: None });
        }
    }

    pub fn deadline(&self) -> Option<Mono> {
        self.deadline
    }

    /// The answers in the order of the addresses, once all have come, or else the first failure.
    pub fn take_answers(&mut self, effects: &mut Effects, now: Mono) -> Option<Result<Vec<String>, Failure>> {
        if let Some(failure) = self.questions.iter().find_map(|question| question.answer.clone()?.err()) {
            self.end(effects);
            return Some(Err(failure));
        }
        Some(self.take_outcomes(effects, now)?.into_iter().map(|(_, outcome)| outcome).collect())
    }

    /// What has become of each question, once all are answered or the time is up.
    pub fn take_outcomes(
        &mut self,
        effects: &mut Effects,
        now: Mono,
    ) -> Option<Vec<(Address, Result<String, Failure>)>> {
        if self.deadline.is_some_and(|deadline| deadline <= now) {
            self.questions
                .iter_mut()
                .for_each(|question| question.fail("it does not answer".to_owned(), false));
        }
        let outcome = |question: &Question| Some((question.link.to.clone(), question.answer.clone()?));
        let outcomes = self.questions.iter().map(outcome).collect::<Option<_>>()?;
        self.end(effects);
        Some(outcomes)
    }

    pub fn end(&mut self, effects: &mut Effects) {
        self.deadline = None;
        self.questions.drain(..).for_each(|question| effects.close_link(question.link.id));
    }

    pub fn owns(&self, id: LinkId) -> bool {
        self.questions.iter().any(|question| question.link.id == id)
    }

    pub fn opened(&mut self, effects: &mut Effects, id: LinkId) {
        self.find(id).into_iter().for_each(|question| question.link.opened(effects));
    }

    pub fn closed(&mut self, id: LinkId, reason: &io::Error) {
        let Some(question) = self.find(id) else { return };
        match question.login_error.take().or_else(|| peers::tls_failure(reason)) {
            Some(refusal) => question.refuse(refusal),
            None => question.fail(format!("the connection has failed: {reason}"), false),
        }
    }

    pub fn data(&mut self, id: LinkId, input: &mut BytesMut) {
        let Some(question) = self.find(id) else { return input.clear() };
        while question.answer.is_none() {
            let Some(reply) = question.link.next_reply(input).transpose() else { return };
            match reply.map(|reply| reply.value) {
                Ok(Value::Error(error)) if question.link.awaits_reply() => question.login_error = Some(error),
                Ok(Value::Simple(line)) => question.answer = Some(Ok(line)),
                Ok(Value::Error(error)) | Err(PeerError::Tls(error) | PeerError::Login(error)) => {
                    // A wrong password makes the question fail as if there were none.
                    let login_error =
                        question.login_error.take().filter(|it| peers::login_advice(it).is_some());
                    question.refuse(login_error.unwrap_or(error));
                }
                Ok(_) | Err(PeerError::Protocol) => question.refuse("its reply is not understood".to_owned()),
            }
        }
        input.clear();
    }

    fn find(&mut self, id: LinkId) -> Option<&mut Question> {
        self.questions.iter_mut().find(|question| question.link.id == id)
    }
}

impl Question {
    fn refuse(&mut self, error: String) {
        let is_lasting = !error.starts_with("LOADING");
        self.fail(peers::login_advice(&error).map_or(error, str::to_owned), is_lasting);
    }

    fn fail(&mut self, cause: String, is_refusal: bool) {
        self.answer.get_or_insert(Err(Failure { address: self.link.to.clone(), cause, is_refusal }));
    }
}
