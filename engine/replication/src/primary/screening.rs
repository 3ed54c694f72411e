//! Replicas that may not understand all that this server writes. The server finds out what such a replica is, and reads the
//! stream before the replica does. This file has the means with which it keeps data from the replica meanwhile.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::ops::Range;

use bytes::Bytes;
use squall_base::Address;

use super::attached_replica::Phase;
use super::{Primary, ReplicaKey};
use crate::{Backlog, ReplOffset};

/// The server's number for a form of the dataset. Replicas share a transfer only if they have the same one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub struct DatasetFormat(pub usize);

/// What a connection has said of itself with REPLCONF.
#[derive(Clone, Debug)]
pub struct Introduction {
    /// The port is zero if it has named none, as tools do.
    pub address: Address,
    /// Valkey and Squall name a version of Valkey. Redis names none.
    pub version: Option<String>,
    /// Only Squall can rewind.
    pub can_rewind: bool,
    /// Redis asks for a separate channel for its full sync from version 8 on.
    pub has_rdb_channel: bool,
}

/// The part of the stream that a replica may be sent.
#[derive(Default, Debug)]
pub(super) struct Screen {
    cleared_up_to: ReplOffset,
    /// Bytes that the replica gets in place of as many bytes of the stream, each with the offset at which they begin.
    substitutes: VecDeque<(ReplOffset, Bytes)>,
}

/// The screen of a replica that may get every byte as it is.
pub(super) static NO_SCREEN: Screen =
    Screen { cleared_up_to: ReplOffset(u64::MAX), substitutes: VecDeque::new() };

impl Screen {
    /// Fills `slices` with the beginning of this part of the stream, as far as it is cleared.
    pub(super) fn slices<'a>(
        &'a self,
        backlog: &'a Backlog,
        part: Range<ReplOffset>,
        slices: &mut [IoSlice<'a>],
    ) -> usize {
        let mut filled = 0;
        let mut at = part.start;
        let limit = part.end.min(self.cleared_up_to);
        let mut substitutes = self.substitutes.iter().peekable();
        while filled < slices.len() && at < limit {
            let piece = match substitutes.next_if(|(start, _)| *start <= at) {
                Some((start, bytes)) => &bytes[at.bytes_since(*start) as usize..],
                None => {
                    let end = substitutes.peek().map_or(limit, |(start, _)| *start);
                    let piece = backlog.pieces(at).next().expect("what is cleared lies in the backlog");
                    &piece[..piece.len().min(end.bytes_since(at) as usize)]
                }
            };
            let piece = &piece[..piece.len().min(limit.bytes_since(at) as usize)];
            slices[filled] = IoSlice::new(piece);
            filled += 1;
            at.0 += piece.len() as u64;
        }
        filled
    }

    pub(super) fn forget_before(&mut self, sent: ReplOffset) {
        while self.substitutes.pop_front_if(|(start, bytes)| start.0 + bytes.len() as u64 <= sent.0).is_some()
        {
        }
    }
}

impl Primary {
    /// `None` for a connection that has sent no REPLCONF, or has sent PSYNC already.
    pub fn introduction(&self, key: ReplicaKey) -> Option<Introduction> {
        let replica = self.replicas.get(&key).filter(|replica| !replica.is_attached())?;
        Some(Introduction {
            address: replica.address.clone(),
            version: replica.version.clone(),
            can_rewind: replica.capabilities.rewind,
            has_rdb_channel: replica.capabilities.rdb_channel,
        })
    }

    /// Sets the form in which the replica gets a dataset. With `None` it waits, and its connection is kept alive.
    pub fn set_format(&mut self, key: ReplicaKey, format: Option<DatasetFormat>) {
        if let Some(replica) = self.replicas.get_mut(&key) {
            replica.dataset_options.format = format;
        }
    }

    /// Sets whether the replica is sent only what [`Primary::clear_stream`] has cleared.
    pub fn set_screened(&mut self, key: ReplicaKey, is_screened: bool) {
        if let Some(replica) = self.replicas.get_mut(&key) {
            replica.screen = is_screened.then(Screen::default);
        }
    }

    /// Lets a screened replica have the stream before `end`.
    pub fn clear_stream(&mut self, key: ReplicaKey, end: ReplOffset) {
        if let Some(screen) = self.screen_of(key) {
            screen.cleared_up_to = end;
        }
    }

    /// Sends a screened replica `bytes` in place of as many bytes from `start` on, which have not been cleared yet.
    pub fn substitute(&mut self, key: ReplicaKey, start: ReplOffset, bytes: Bytes) {
        if let Some(screen) = self.screen_of(key) {
            screen.substitutes.push_back((start, bytes));
        }
    }

    /// How far a replica has been sent the stream. `None` while it does not read the stream.
    pub fn sent_up_to(&self, key: ReplicaKey) -> Option<ReplOffset> {
        match self.replicas.get(&key)?.phase {
            Phase::Online { sent } => Some(sent),
            _ => None,
        }
    }

    /// Closes the connection of a replica, if it is attached.
    pub fn disconnect(&mut self, key: ReplicaKey, reason: &str) {
        if self.is_attached(key) {
            self.detach(key, reason);
        }
    }

    fn screen_of(&mut self, key: ReplicaKey) -> Option<&mut Screen> {
        self.replicas.get_mut(&key)?.screen.as_mut()
    }
}
