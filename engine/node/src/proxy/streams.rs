//! XREAD and XREADGROUP: the options that decide where they run, and one reply from those of several streams.

use squall_resp::{Args, Reply};
use squall_store::parse_i64;

use super::frames::elements;

pub(super) struct StreamRead<'a> {
    /// The arguments before the keys.
    pub head: Args<'a>,
    pub keys: Args<'a>,
    pub ids: Args<'a>,
    pub blocks: bool,
    pub limits: ReplyLimits,
}

/// MAXCOUNT and MAXSIZE, which are about all streams together.
#[derive(Clone, Copy)]
pub(super) struct ReplyLimits {
    entries_max: usize,
    bytes_max: usize,
}

impl<'a> StreamRead<'a> {
    /// Parses a request, or returns `None` if it is malformed. The server that runs it checks the values.
    pub fn parse(args: Args<'a>) -> Option<StreamRead<'a>> {
        let mut limits = ReplyLimits { entries_max: usize::MAX, bytes_max: usize::MAX };
        let limit = |text| parse_i64(text).and_then(|number| number.try_into().ok()).unwrap_or(usize::MAX);
        let mut options = args.reader_at(1);
        let mut blocks = false;
        while !options.take_before("STREAMS", 1) {
            if let Some(value) = options.take_value("MAXCOUNT") {
                limits.entries_max = limit(value);
            } else if let Some(value) = options.take_value("MAXSIZE") {
                limits.bytes_max = limit(value);
            } else if options.take_value("BLOCK").is_some() {
                blocks = true;
            } else {
                let values =
                    options.take_one_of(&[("COUNT", 1), ("CLAIM", 1), ("GROUP", 2), ("NOACK", 0)])?;
                options.values(values).ok()?;
            }
        }
        let streams = options.rest();
        let head = args.first(args.len() - streams.len());
        let half = streams.len() / 2;
        let read = StreamRead { head, keys: streams.first(half), ids: streams.skip(half), blocks, limits };
        streams.len().is_multiple_of(2).then_some(read)
    }

    /// Whether the request blocks with an id that depends on where the stream ends when the request arrives.
    pub fn blocks_from_the_end(&self) -> bool {
        self.blocks && self.ids.iter().any(|id| matches!(id, b"$" | b"+"))
    }
}

/// Writes the streams of `replies`, each of which has one stream or none, as far as the limits allow. Like
/// XREAD itself, this counts the header of an array only when the array is complete, and always takes the
/// first entry.
pub(super) fn merge(limits: ReplyLimits, replies: &[&[u8]], reply: &mut Reply<'_>) {
    let start = reply.output().len();
    let is_resp3 = reply.is_resp3();
    let has_room = |reply: &mut Reply<'_>, taken: usize| {
        taken == 0 || taken < limits.entries_max && reply.output().len() - start < limits.bytes_max
    };
    let all = if is_resp3 { reply.deferred_map() } else { reply.deferred_array() };
    let mut streams = 0;
    let mut taken = 0;
    for one in replies {
        let mut pair = elements(if is_resp3 { one } else { elements(one).next().unwrap_or_default() });
        let (Some(key), Some(entries), true) = (pair.next(), pair.next(), has_room(reply, taken)) else {
            continue;
        };
        if !is_resp3 {
            reply.array(2);
        }
        reply.raw(key);
        let length = reply.deferred_array();
        let before = taken;
        for entry in elements(entries) {
            if has_room(reply, taken) {
                reply.raw(entry);
                taken += 1;
            }
        }
        reply.set_length(length, taken - before);
        streams += 1;
    }
    if streams == 0 { reply.null_array() } else { reply.set_length(all, streams) }
}
