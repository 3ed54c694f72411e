//! A server saves the writes that it is about to discard for another server's data, so that an operator can look at
//! them and apply them again. The sync is put off until that copy is on the disk (`persistence::copies`).
//!
//! The copy has the commands since the two histories parted. If those are not known, it is a snapshot.

use bytes::{Bytes, BytesMut};
use squall_commands::{Engine, cross_shard};
use squall_lineage::{Keeping, Loss, Verdict};
use squall_replication::{Position, ReplOffset, last_common_position};
use squall_resp::{Limits, Parsed, RequestParser, encode_command};

use super::Replication;
use super::needless_copy::Comparison;
use super::stream::is_for_replicas_alone;
use crate::effect::Effects;
use crate::facts::Fact;
use crate::persistence::Persistence;

/// The commands are collected in one turn, so a longer stream is kept as a snapshot.
const COMMAND_BYTES_MAX: u64 = 64 << 20;

#[derive(Default)]
pub(super) struct Copying {
    /// Whether the data may have writes that no other server has, because this server has led or its primary has lost them.
    pub may_have_last_copy: bool,
    /// The position of the data of which the latest copy has been begun.
    copied: Option<Position>,
    is_running: bool,
    pub comparison: Option<Box<Comparison>>,
}

impl Copying {
    pub fn is_running(&self) -> bool {
        self.is_running
    }

    pub fn note_leading(&mut self) {
        self.may_have_last_copy = true;
        self.copied = None;
    }
}

impl Replication {
    /// Decides whether this server may bear a loss for a history with the ids `theirs`, and begins the copy that it needs.
    pub(super) fn weigh(
        &mut self,
        engine: &Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        loss: Loss,
        theirs: &[Position],
    ) -> Verdict {
        match loss.judge(None) {
            Verdict::CopyFirst => loss.judge(Some(self.keep_copy(engine, persistence, effects, theirs))),
            verdict => verdict,
        }
    }

    /// Whether a file has the present data, or its writes since it has parted from another history.
    pub(super) fn has_copy(&self, engine: &Engine, persistence: &Persistence) -> bool {
        self.copying.copied == Some(self.primary.history().position())
            && persistence.copies.progress(engine.data.now.mono) == Some(Keeping::Done)
    }

    /// Makes sure that a copy has this server's writes beyond a history with the ids `theirs`.
    fn keep_copy(
        &mut self,
        engine: &Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        theirs: &[Position],
    ) -> Keeping {
        // A group discards only writes that it has never acknowledged.
        if !engine.config.replica_keep_dataset || engine.node_status.group.is_some() {
            return Keeping::Done;
        }
        let position = self.primary.history().position();
        let known = persistence.copies.progress(engine.data.now.mono);
        if let Some(known) =
            known.filter(|known| self.copying.copied == Some(position) || *known == Keeping::Pending)
        {
            return known;
        }
        let common = last_common_position(&self.primary.ids(), theirs);
        let commands = common.and_then(|common| self.writes_since(common.offset));
        if commands.as_ref().map_or(!engine.has_data(), Bytes::is_empty) {
            return Keeping::Done;
        }
        if !persistence.keeps_files(engine) {
            return Keeping::Impossible;
        }
        self.copying.copied = Some(position);
        self.copying.is_running = true;
        persistence.copies.begin(effects, commands, engine.data.now);
        Keeping::Pending
    }

    /// Leaves the primary for now unless the copy is made or cannot be. Returns whether the sync may go on.
    pub(super) fn may_discard(
        &mut self,
        engine: &Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        loss: Loss,
        theirs: &[Position],
    ) -> bool {
        let is_pending = self.weigh(engine, persistence, effects, loss, theirs) == Verdict::CopyFirst;
        if let Some(link) = self.role.link_mut().filter(|_| is_pending) {
            link.await_copy(engine.data.now.mono);
        }
        !is_pending
    }

    /// Whether this replica of a cluster may drop its data. Without a link, it may have writes that its primary has lost.
    pub fn may_leave_shard(
        &mut self,
        engine: &Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
    ) -> bool {
        let loss = Loss::if_last_copy(self.role.lacks_stream() && !engine.data.keyspace.is_empty());
        self.weigh(engine, persistence, effects, loss, &[]) == Verdict::Follow
    }

    /// Tells the observer that the data is about to be replaced by that at the position `next`, or by none.
    pub(super) fn report_discard(&self, effects: &mut Effects, next: Option<Position>) {
        let own = self.primary.history().position();
        if next.is_none_or(|next| next.id != own.id || next.offset < own.offset) {
            effects.report(|| Fact::Discarded { has_tried_copy: self.copying.copied == Some(own) });
        }
    }

    /// Tries the sync again as soon as the copy has ended.
    pub(super) fn review_copy(&mut self, engine: &Engine, persistence: &Persistence) {
        let now = engine.data.now.mono;
        if self.copying.is_running && persistence.copies.progress(now) != Some(Keeping::Pending) {
            self.copying.is_running = false;
            self.role.link_mut().into_iter().for_each(|link| link.replica.retry_by(now));
        }
    }

    /// The writes of the stream after `from`, as a client could send them. `None` if they are not known.
    fn writes_since(&self, from: ReplOffset) -> Option<Bytes> {
        let backlog = self.primary.backlog().filter(|backlog| backlog.contains(from))?;
        if backlog.end().bytes_since(from) > COMMAND_BYTES_MAX {
            return None;
        }
        writes_in(&Vec::from_iter(backlog.pieces(from)).concat(), self.stream_db)
    }
}

/// Extracts the writes from the end of a stream, after which `last_db` is selected.
fn writes_in(mut stream: &[u8], last_db: usize) -> Option<Bytes> {
    let mut parser = RequestParser::new();
    let mut kept = BytesMut::new();
    let mut writes = 0;
    let mut writes_before_select = None;
    while !stream.is_empty() {
        let Ok(Parsed::Command { consumed }) = parser.parse(stream, &Limits::OF_SERVERS) else { return None };
        let args = parser.args(stream);
        if !is_for_replicas_alone(args) && cross_shard::record_in(args).is_none() {
            match &args.at(0).to_ascii_uppercase()[..] {
                b"SELECT" => _ = writes_before_select.get_or_insert(writes),
                b"MULTI" | b"EXEC" => {}
                _ => writes += 1,
            }
            kept.extend_from_slice(&stream[..consumed]);
        }
        stream = &stream[consumed..];
    }
    let mut file = BytesMut::new();
    match writes_before_select {
        _ if writes == 0 => return Some(Bytes::new()),
        None => encode_command(&mut file, [&b"SELECT"[..], last_db.to_string().as_bytes()].into_iter()),
        Some(0) => {}
        // The database of the first writes was selected before this part of the stream.
        Some(_) => return None,
    }
    file.unsplit(kept);
    Some(file.freeze())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stream(commands: &[&str]) -> Bytes {
        let mut bytes = BytesMut::new();
        for command in commands {
            encode_command(&mut bytes, Vec::from_iter(command.split(' ').map(str::as_bytes)).into_iter());
        }
        bytes.freeze()
    }

    #[test]
    fn a_copy_has_only_writes_and_names_their_database() {
        let copy = |commands| writes_in(&stream(commands), 3);
        assert_eq!(copy(&["PING", "SET a 1", "PUBLISH c m"]), Some(stream(&["SELECT 3", "SET a 1"])));
        assert_eq!(copy(&["SELECT 3", "SET a 1"]), Some(stream(&["SELECT 3", "SET a 1"])));
        assert_eq!(copy(&["SELECT 3", "MULTI", "PUBLISH c m", "EXEC", "PING"]), Some(Bytes::new()));
        assert_eq!(copy(&["SET a 1", "SELECT 3", "SET b 1"]), None);
    }
}
