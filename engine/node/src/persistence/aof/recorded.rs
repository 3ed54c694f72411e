//! The inputs of the writer: the commands to record, and the policy for syncing them.

use std::ops::Range;

use bytes::Bytes;
use squall_commands::config::AppendFsync;
use squall_replication::Position;

/// The sync policy of the configuration.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SyncPolicy {
    pub fsync: AppendFsync,
    /// Whether `no-appendfsync-on-rewrite` suspends syncs, because a snapshot is being written.
    pub suspended: bool,
    /// Whether this server is a member of a group, whose replies wait for the commit and not for this log.
    pub is_member: bool,
}

impl SyncPolicy {
    /// Whether replies wait for syncs.
    pub fn holds_replies(self) -> bool {
        self.fsync == AppendFsync::Always && !self.suspended
    }

    /// Whether a failed append or sync ends the process, as it does in Redis. A member stays, because equal logs fill
    /// their disks together, and the whole group would end.
    pub fn exits_on_failure(self) -> bool {
        self.fsync == AppendFsync::Always && !self.is_member
    }
}

/// Commands to record, and how they continue the previous ones.
pub(crate) struct Recorded<'a> {
    /// The commands, in one part unless they have long arguments.
    pub stream: &'a [Bytes],
    /// Ranges of `stream` that are only for replicas, in order.
    pub unlogged: &'a [Range<usize>],
    /// The database that must be selected at the start. None if the stream selects one.
    pub begins_in: Option<usize>,
    /// The database that is selected at the end, if known.
    pub ends_in: Option<usize>,
    /// The replication offset at the end.
    pub position: Option<Position>,
}

impl Recorded<'_> {
    /// The parts of the stream that are logged.
    pub fn logged(&self) -> impl Iterator<Item = Bytes> {
        self.logged_ranges().flat_map(|range| {
            let mut end = 0;
            self.stream.iter().filter_map(move |part| {
                let start = end;
                end += part.len();
                let from = range.start.max(start);
                let to = range.end.min(end);
                (from < to).then(|| part.slice(from - start..to - start))
            })
        })
    }

    pub fn logged_bytes(&self) -> usize {
        match (self.stream, self.unlogged) {
            ([whole], []) => whole.len(),
            _ => self.logged_ranges().map(|range| range.len()).sum(),
        }
    }

    fn logged_ranges(&self) -> impl Iterator<Item = Range<usize>> {
        let len = self.stream.iter().map(Bytes::len).sum();
        let ends = self.unlogged.iter().map(|part| part.start).chain([len]);
        let begins = [0].into_iter().chain(self.unlogged.iter().map(|part| part.end));
        begins.zip(ends).map(|(begin, end)| begin..end)
    }

    pub fn is_for_replicas_alone(&self) -> bool {
        self.logged_bytes() == 0
    }

    /// Where the last write ends in the stream, if there is one. The messages of sentinels are no writes, and neither is the
    /// SELECT before them, although that is logged.
    #[inline]
    pub fn end_of_writes(&self) -> Option<usize> {
        let mut end = self.stream.iter().map(Bytes::len).sum();
        for range in self.unlogged.iter().rev() {
            if range.end != end {
                break;
            }
            // Only a long argument begins another part. A SELECT behind one counts as a write, which errs on the safe side.
            let before = self.stream.first().and_then(|first| first.get(..range.start));
            end = before.map_or(range.start, |before| without_last_select(before).len());
        }
        (end > 0).then_some(end)
    }
}

fn without_last_select(stream: &[u8]) -> &[u8] {
    const SELECT: &[u8] = b"*2\r\n$6\r\nSELECT\r\n";
    // The number of a database is short, and nothing in the command but its first byte is an asterisk.
    let tail = stream.len().saturating_sub(2 * SELECT.len());
    let start = stream[tail..].iter().rposition(|byte| *byte == b'*').map(|index| tail + index);
    start.filter(|start| stream[*start..].starts_with(SELECT)).map_or(stream, |start| &stream[..start])
}
