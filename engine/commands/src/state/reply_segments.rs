//! Divides a client's output into parts that wait for different things, so that each can leave as soon as it is safe.
//!
//! ```text
//! output:     [ +OK +OK ][ +OK ][ :7 +OK ][ +OK +OK +OK ]
//! waits for:   offset 60   90      150      Session::reply_wait
//! ```
//!
//! The bytes behind the last segment wait for what the session says, and each further request moves that on. Without
//! segments, a client that keeps sending would therefore never get a reply.

use std::collections::VecDeque;

use super::session::ReplyWait;

/// Beyond this number, new output joins the last segment. The earlier ones still leave in time, and so make room.
const SEGMENTS_MAX: usize = 256;

/// The segments at the start of one output, in order.
#[derive(Default)]
pub struct ReplySegments {
    segments: VecDeque<Segment>,
    /// The sum of their lengths.
    bytes: usize,
}

struct Segment {
    bytes: usize,
    wait: ReplyWait,
}

impl ReplySegments {
    /// Ends a segment after the first `output_bytes` of the output. It has the bytes that no earlier segment has.
    pub fn end_at(&mut self, output_bytes: usize, wait: ReplyWait) {
        let bytes = output_bytes.saturating_sub(self.bytes);
        if bytes == 0 {
            return;
        }
        self.bytes = output_bytes;
        let is_full = self.segments.len() == SEGMENTS_MAX;
        match self.segments.back_mut() {
            // A later wait includes the earlier ones, so merging releases nothing too early.
            Some(last) if is_full || last.wait == wait => *last = Segment { bytes: last.bytes + bytes, wait },
            _ => self.segments.push_back(Segment { bytes, wait }),
        }
    }

    /// The number of bytes before the first segment whose wait is not over.
    pub fn released_bytes(&self, is_over: impl Fn(ReplyWait) -> bool) -> usize {
        self.segments.iter().take_while(|segment| is_over(segment.wait)).map(|segment| segment.bytes).sum()
    }

    /// Notes that the first `count` bytes have left the output.
    #[inline]
    pub fn advance(&mut self, mut count: usize) {
        while let Some(first) = self.segments.front_mut() {
            let gone = count.min(first.bytes);
            first.bytes -= gone;
            self.bytes -= gone;
            count -= gone;
            if first.bytes > 0 {
                return;
            }
            self.segments.pop_front();
        }
    }

    /// Forgets the segments, so that all output waits for what the session says.
    pub fn clear(&mut self) {
        *self = ReplySegments::default();
    }
}
