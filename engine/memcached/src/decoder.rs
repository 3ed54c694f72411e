//! Cuts the input of one connection into requests. The first byte decides between the text and the binary protocol.

use memchr::memchr;

use crate::operation::{Form, Operation};
use crate::request::{Head, Keys};
use crate::text::{BAD_FORMAT, Line, Retrieval};
use crate::words::Words;
use crate::{Addressee, Answer, Call, KEY_BYTES_MAX, Problem, Request, binary, text};

/// Longest line, but for those of `get` and its kin.
const LINE_BYTES_MAX: usize = 2048;
/// Longest name and password.
const LOGIN_BYTES_MAX: usize = 16 << 10;

/// They come with each call, because they change when the client logs in and when the server is reconfigured.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// A longer value is dropped while it arrives.
    pub value_bytes_max: usize,
    /// Longest line of keys.
    pub keys_bytes_max: usize,
    /// A request with more keys becomes several calls.
    pub keys_per_call: usize,
    /// Otherwise the client can only log in.
    pub is_authenticated: bool,
}

/// The state of a connection between two requests. A caller that may have to decode a request again keeps a copy.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Decoder {
    is_binary: Option<bool>,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    /// At the start of a request. So many of its bytes are known to hold no line end, and so many are needed.
    Start { scanned: usize, needed: usize },
    /// So many bytes of an answered request are still to come.
    Skips(usize),
    /// In a line of keys, all of which has arrived. `end` is the length of its line end.
    Keys { retrieval: Retrieval, left: usize, end: usize },
}

impl Default for State {
    fn default() -> State {
        State::Start { scanned: 0, needed: 0 }
    }
}

/// A request, and the bytes of the input that it has used.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Decoded<'a> {
    pub consumed: usize,
    pub request: Request<'a>,
    pub addressee: Addressee,
    /// The connection ends after the reply.
    pub closes: bool,
}

impl<'a> Decoded<'a> {
    #[inline]
    fn new(consumed: usize, request: Request<'a>, addressee: Addressee) -> Decoded<'a> {
        Decoded { consumed, request, addressee, closes: request == Request::Answer(Answer::Quit) }
    }

    /// Where the next request begins cannot be told.
    fn fatal(input: &[u8], problem: Problem, addressee: Addressee) -> Decoded<'a> {
        Decoded { consumed: input.len(), request: refusal(problem), addressee, closes: true }
    }
}

fn refusal<'a>(problem: Problem) -> Request<'a> {
    Request::Answer(Answer::Refused(problem))
}

impl Decoder {
    /// The first request of `input`. `None` if it is incomplete: the next call gets the same bytes, and more.
    #[inline]
    pub fn decode<'a>(&mut self, input: &'a [u8], limits: &Limits) -> Option<Decoded<'a>> {
        let is_binary = *self.is_binary.get_or_insert(*input.first()? == binary::REQUEST_MAGIC);
        match self.state {
            State::Start { needed, .. } if input.len() < needed => None,
            State::Start { .. } if is_binary => self.decode_binary(input, limits),
            State::Start { scanned, .. } => self.decode_text(input, scanned, limits),
            State::Skips(left) => {
                let consumed = left.min(input.len());
                self.skip(left - consumed);
                Some(Decoded::new(consumed, Request::Skipped, Addressee::Silent))
            }
            State::Keys { left, end, .. } if input.len() < left + end => None,
            State::Keys { retrieval, left, end } => {
                Some(self.next_keys(retrieval, &input[..left], end, limits))
            }
        }
    }

    /// How many more bytes the incomplete request needs, as far as that is known.
    pub fn bytes_wanted(&self, input_len: usize) -> usize {
        match self.state {
            State::Start { needed, .. } => needed.saturating_sub(input_len),
            State::Skips(_) | State::Keys { .. } => 0,
        }
    }

    /// The last call has failed, so the keys after it in its line are left out.
    pub fn skip_keys(&mut self) {
        if let State::Keys { left, end, .. } = self.state {
            self.skip(left + end);
        }
    }

    #[inline]
    fn skip(&mut self, bytes: usize) {
        self.state = if bytes == 0 { State::default() } else { State::Skips(bytes) };
    }

    fn wait_for<T>(&mut self, needed: usize) -> Option<T> {
        self.state = State::Start { scanned: 0, needed };
        None
    }

    #[inline]
    fn decode_text<'a>(&mut self, input: &'a [u8], scanned: usize, limits: &Limits) -> Option<Decoded<'a>> {
        let scanned = scanned.min(input.len());
        let line_len = memchr(b'\n', &input[scanned..]).map(|at| scanned + at);
        let len = line_len.unwrap_or(input.len());
        if len > LINE_BYTES_MAX {
            let has_keys = Words(&input[..LINE_BYTES_MAX]).next().is_some_and(text::is_retrieval);
            if !has_keys || !limits.is_authenticated || len > limits.keys_bytes_max {
                return Some(Decoded::fatal(input, Problem::Garbage, Addressee::Text));
            }
        }
        self.state = State::Start { scanned: if line_len.is_some() { 0 } else { len }, needed: 0 };
        let consumed = line_len? + 1;
        let line = input[..len].strip_suffix(b"\r").unwrap_or(&input[..len]);
        let (parsed, addressee) = text::parse_line(line);
        let answer = |request| Some(Decoded::new(consumed, request, addressee));
        match parsed {
            Line::Http => Some(Decoded::fatal(input, Problem::Garbage, addressee)),
            _ if !limits.is_authenticated => self.decode_login(input, consumed, line, parsed),
            Line::Other(request) => answer(request),
            Line::Refused { problem, skips } => {
                self.skip(skips);
                answer(refusal(problem))
            }
            Line::Retrieval(_, keys)
                if keys.0.len() > KEY_BYTES_MAX && { keys }.any(|key| key.len() > KEY_BYTES_MAX) =>
            {
                answer(refusal(BAD_FORMAT))
            }
            Line::Retrieval(retrieval, Words(keys)) => {
                let spaces = keys.iter().rev().take_while(|byte| **byte == b' ').count();
                let end = consumed - line.len() + spaces;
                let first = self.next_keys(retrieval, &keys[..keys.len() - spaces], end, limits);
                Some(Decoded { consumed: first.consumed + line.len() - keys.len(), ..first })
            }
            Line::Item { operation, keys, data_len } => {
                let mut call =
                    Call { command: operation.command(), head: Head::AsSent(line), keys, value: None };
                let Some(len) = data_len else { return answer(Request::Call(call)) };
                if len > limits.value_bytes_max {
                    self.skip(len + 2);
                    return answer(Request::Call(call));
                }
                let end = consumed + len + 2;
                let Some(block) = input.get(consumed..end) else { return self.wait_for(end) };
                call.value = block.strip_suffix(b"\r\n");
                let request = match call.value {
                    Some(_) => Request::Call(call),
                    None => refusal(Problem::Malformed("bad data chunk")),
                };
                Some(Decoded::new(end, request, addressee))
            }
        }
    }

    /// A client logs in with a `set` whose value is its name and its password, or only the password.
    #[cold]
    fn decode_login<'a>(
        &mut self,
        input: &'a [u8],
        start: usize,
        line: &[u8],
        parsed: Line<'a>,
    ) -> Option<Decoded<'a>> {
        let refuse = |consumed, problem| Some(Decoded::new(consumed, refusal(problem), Addressee::Text));
        let len = match parsed {
            Line::Item {
                data_len: Some(len),
                operation: Operation { form: Form::Status | Form::Silent, .. },
                ..
            } if Words(line).next() == Some(b"set") && len <= LOGIN_BYTES_MAX => len,
            Line::Item { data_len: Some(len), .. } => {
                self.skip(len + 2);
                return refuse(start, Problem::Unauthenticated);
            }
            Line::Other(quit @ Request::Answer(Answer::Quit)) => {
                return Some(Decoded::new(start, quit, Addressee::Text));
            }
            _ => return refuse(start, Problem::Unauthenticated),
        };
        let end = start + len + 2;
        let Some(block) = input.get(start..end) else { return self.wait_for(end) };
        let Some(block) = block.strip_suffix(b"\r\n") else {
            return refuse(end, Problem::Malformed("bad command line termination"));
        };
        let (user, password) =
            memchr(b' ', block).map_or((&[][..], block), |at| (&block[..at], &block[at + 1..]));
        Some(Decoded::new(end, Request::Login { user, password }, Addressee::Text))
    }

    /// `keys` is the rest of a line, without spaces at its end.
    #[inline]
    fn next_keys<'a>(
        &mut self,
        mut retrieval: Retrieval,
        keys: &'a [u8],
        end: usize,
        limits: &Limits,
    ) -> Decoded<'a> {
        let mut rest = Words(keys);
        rest.by_ref().take(limits.keys_per_call.max(1)).for_each(drop);
        let (taken, left) = (keys.len() - rest.0.len(), rest.0.len());
        retrieval.is_last = left == 0;
        let keys = Keys::Several(Words(&keys[..taken]));
        let call =
            Call { command: retrieval.operation().command(), head: Head::Part(retrieval), keys, value: None };
        if left == 0 {
            self.state = State::default();
            return Decoded::new(taken + end, Request::Call(call), Addressee::Text);
        }
        self.state = State::Keys { retrieval, left, end };
        Decoded::new(taken, Request::Call(call), Addressee::MoreKeys)
    }

    #[inline]
    fn decode_binary<'a>(&mut self, input: &'a [u8], limits: &Limits) -> Option<Decoded<'a>> {
        let Some(header) = binary::Header::read(input) else { return self.wait_for(binary::HEADER_BYTES) };
        let addressee = Addressee::Binary(header.echo);
        let value_len = match header.check(limits.is_authenticated) {
            Ok(len) if header.is_login() && len > LOGIN_BYTES_MAX => Err(Problem::WrongPassword),
            checked => checked,
        };
        let value_len = match value_len {
            Ok(len) => len,
            Err(problem) => return Some(Decoded::fatal(input, problem, addressee)),
        };
        if !header.is_known() {
            self.skip(header.body_len);
            return Some(Decoded::new(binary::HEADER_BYTES, refusal(Problem::UnknownCommand), addressee));
        }
        let is_dropped = value_len > limits.value_bytes_max && !header.is_login();
        let skips = if is_dropped { value_len } else { 0 };
        let end = binary::HEADER_BYTES + header.body_len - skips;
        let Some(packet) = input.get(..end) else { return self.wait_for(end) };
        self.skip(skips);
        Some(Decoded::new(end, header.request(packet, is_dropped), addressee))
    }
}
