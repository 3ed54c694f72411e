//! As much of HTTP/1.1 ([RFC 9112](https://www.rfc-editor.org/rfc/rfc9112)) as two pages need: GET and HEAD without a
//! body, persistent connections, and a plain reply to everything else.

use bytes::{Buf, Bytes, BytesMut};

/// Longest request line and headers.
const REQUEST_BYTES_MAX: usize = 8 * 1024;
const HEADERS_MAX: usize = 64;

/// What a request asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wants {
    Metrics,
    Readiness,
    Refused(Refusal),
}

/// What is wrong with a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// There is no such page.
    Path,
    /// A method other than GET and HEAD.
    Method,
    /// Not HTTP, or too long.
    Nonsense,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Request {
    pub wants: Wants,
    head_only: bool,
    /// Another request may follow.
    pub(super) keep: bool,
}

/// What a request gets.
#[derive(Clone, Copy, Debug)]
pub enum Response<'a> {
    /// The text of an [`Exposition`](super::Exposition).
    Metrics(&'a str),
    /// The error says why the process is not ready.
    Readiness(Result<(), &'a str>),
    Refused(Refusal),
}

impl Response<'_> {
    pub(super) fn answers(self) -> Wants {
        match self {
            Response::Metrics(_) => Wants::Metrics,
            Response::Readiness(_) => Wants::Readiness,
            Response::Refused(refusal) => Wants::Refused(refusal),
        }
    }
}

impl Request {
    const NONSENSE: Request =
        Request { wants: Wants::Refused(Refusal::Nonsense), head_only: false, keep: false };

    /// The bytes that carry the response to this request.
    pub fn reply(&self, response: Response<'_>) -> Bytes {
        let (status, body) = match response {
            Response::Metrics(page) => ("200 OK", page),
            Response::Readiness(Ok(())) => ("200 OK", "OK"),
            Response::Readiness(Err(cause)) => ("503 Service Unavailable", cause),
            Response::Refused(Refusal::Path) => ("404 Not Found", "This port serves /metrics and /ready."),
            Response::Refused(Refusal::Method) => ("405 Method Not Allowed", "GET and HEAD only."),
            Response::Refused(Refusal::Nonsense) => ("400 Bad Request", "This is not a request."),
        };
        let (kind, end) = match response {
            Response::Metrics(_) => ("text/plain; version=0.0.4; charset=utf-8", ""),
            _ => ("text/plain", "\n"),
        };
        let connection = if self.keep { "keep-alive" } else { "close" };
        let allow = if self.wants == Wants::Refused(Refusal::Method) { "Allow: GET, HEAD\r\n" } else { "" };
        let mut text = format!(
            "HTTP/1.1 {status}\r\nContent-Type: {kind}\r\nContent-Length: {}\r\nConnection: {connection}\r\n{allow}\r\n",
            body.len() + end.len()
        );
        if !self.head_only {
            text.extend([body, end]);
        }
        Bytes::from(text)
    }
}

/// Takes a complete request from `input`. After a request that cannot be parsed, nothing is left of `input`.
pub(super) fn read(input: &mut BytesMut) -> Option<Request> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut parsed = httparse::Request::new(&mut headers);
    match parsed.parse(input) {
        Ok(httparse::Status::Complete(length)) if length <= REQUEST_BYTES_MAX => {
            let request = understood(&parsed);
            input.advance(length);
            // The body is not read, so nothing after it could be parsed.
            let keep = request.keep && input.is_empty();
            input.clear();
            Some(Request { keep, ..request })
        }
        Ok(httparse::Status::Partial) if input.len() <= REQUEST_BYTES_MAX => None,
        _ => {
            input.clear();
            Some(Request::NONSENSE)
        }
    }
}

fn understood(parsed: &httparse::Request<'_, '_>) -> Request {
    let method = parsed.method.unwrap_or_default();
    let path = parsed.path.unwrap_or_default().split('?').next().unwrap_or_default();
    let header = |name: &str| {
        let found = parsed.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
        found.map(|header| String::from_utf8_lossy(header.value).to_ascii_lowercase())
    };
    let connection = header("connection").unwrap_or_default();
    let newer = parsed.version == Some(1);
    let has_body = header("content-length").is_some_and(|length| length.trim() != "0")
        || header("transfer-encoding").is_some();
    let wants = match (method, path) {
        ("GET" | "HEAD", "/metrics") => Wants::Metrics,
        ("GET" | "HEAD", "/ready") => Wants::Readiness,
        ("GET" | "HEAD", _) => Wants::Refused(Refusal::Path),
        _ => Wants::Refused(Refusal::Method),
    };
    let keep = match newer {
        true => !connection.contains("close"),
        false => connection.contains("keep-alive"),
    };
    Request { wants, head_only: method == "HEAD", keep: keep && !has_body }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_text(text: &str) -> Option<Request> {
        read(&mut BytesMut::from(text.as_bytes()))
    }

    #[test]
    fn requests_are_read_when_they_are_whole() {
        let whole = "GET /metrics?x=1 HTTP/1.1\r\nHost: a\r\n\r\n";
        for end in 1..whole.len() {
            assert_eq!(read_text(&whole[..end]), None, "{end}");
        }
        let request = read_text(whole).expect("whole");
        assert_eq!(request, Request { wants: Wants::Metrics, head_only: false, keep: true });
        let head = read_text("HEAD / HTTP/1.0\r\n\r\n").expect("whole");
        assert_eq!(head, Request { wants: Wants::Refused(Refusal::Path), head_only: true, keep: false });
        let post = read_text("POST /metrics HTTP/1.1\r\nContent-Length: 3\r\n\r\nabc").expect("whole");
        assert_eq!(post, Request { wants: Wants::Refused(Refusal::Method), head_only: false, keep: false });
    }

    #[test]
    fn nonsense_and_excess_are_answered_and_end_the_connection() {
        assert_eq!(read_text("\u{0}\u{1}\r\n\r\n"), Some(Request::NONSENSE));
        let endless = format!("GET /{} HTTP/1.1\r\n", "a".repeat(REQUEST_BYTES_MAX));
        assert_eq!(read_text(&endless), Some(Request::NONSENSE));
        let headers = "A: b\r\n".repeat(HEADERS_MAX + 1);
        assert_eq!(read_text(&format!("GET / HTTP/1.1\r\n{headers}\r\n")), Some(Request::NONSENSE));
    }

    #[test]
    fn an_answer_says_how_long_it_is() {
        let request = Request { wants: Wants::Metrics, head_only: false, keep: true };
        let text = request.reply(Response::Metrics("redis_up 1\n"));
        assert!(text.starts_with(b"HTTP/1.1 200 OK\r\n") && text.ends_with(b"\r\n\r\nredis_up 1\n"));
        assert!(text.windows(18).any(|part| part == b"Content-Length: 11"));
        let head = Request { head_only: true, ..request }.reply(Response::Metrics("redis_up 1\n"));
        assert!(head.ends_with(b"\r\n\r\n"));
    }
}
