//! The replica's side of a catch-up's transfer (see `fetch`): it sends the end of its stream if its backlog reaches
//! back to the primary's position, and otherwise its whole dataset.

use squall_base::Address;
use squall_commands::Engine;
use squall_lineage::Report;
use squall_replication::ReplOffset;
use squall_store::SnapshotState;

use super::PlainSide;
use super::fetch::OPTION;
use crate::effect::{Effects, LinkId};
use crate::peers::{PeerLink, Purpose};
use crate::replication::full_sync::WINDOW_BYTES;
use crate::replication::{Replication, fresh_id};
use crate::{slice, snapshot};

/// The longest piece, which has to stay below any sensible `proto-max-bulk-len` of the primary.
const PIECE_BYTES_MAX: usize = 256 * 1024;

pub(super) struct Gift {
    attempt: u64,
    link: PeerLink,
    rest: Rest,
}

/// What is still to be sent.
enum Rest {
    Stream {
        from: ReplOffset,
    },
    /// The whole dataset, once the snapshot cursor is free.
    Dataset,
    /// The remainder of the dataset, and then this mark.
    Keys {
        mark: String,
    },
    Nothing,
}

impl Gift {
    fn send(&mut self, effects: &mut Effects, bytes: &[u8]) {
        bytes.chunks(PIECE_BYTES_MAX).for_each(|piece| self.send_piece(effects, piece));
    }

    fn send_piece(&mut self, effects: &mut Effects, piece: &[u8]) {
        let attempt = self.attempt.to_string();
        self.link.command(effects, [b"REPLCONF", OPTION.as_bytes(), attempt.as_bytes(), piece].into_iter());
    }

    fn finish(&mut self, effects: &mut Effects) {
        self.send_piece(effects, b"");
        self.rest = Rest::Nothing;
    }

    fn stop(&mut self, engine: &mut Engine) {
        if matches!(std::mem::replace(&mut self.rest, Rest::Nothing), Rest::Keys { .. }) {
            snapshot::abort(engine);
        }
    }
}

impl Replication {
    /// Begins or ends a transfer, as the answer of the primary at this address asks.
    pub(super) fn give(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        primary: Address,
        answer: &Report,
    ) {
        let lineage = self.lineage(engine);
        let Some(side) = self.authority.plain_mut() else { return };
        if side.gift.as_ref().map(|gift| gift.attempt) == answer.fetch {
            return;
        }
        side.end_gift(engine, effects);
        let (Some(attempt), Some(lineage)) = (answer.fetch, lineage) else { return };
        effects.notice(format!("The primary {primary} lacks writes of this server, which sends them back"));
        let link = PeerLink::connect(engine, effects, Purpose::Lineage, primary);
        let mut gift = Gift { attempt, link, rest: Rest::Dataset };
        let history = self.primary.history();
        let is_in_backlog = |offset| self.primary.backlog().is_some_and(|backlog| backlog.contains(offset));
        if let Some(from) =
            answer.position.filter(|from| history.contains(*from) && is_in_backlog(from.offset))
        {
            gift.send(effects, format!("+CONTINUE {} {lineage}\r\n", history.id).as_bytes());
            gift.rest = Rest::Stream { from: from.offset };
        }
        side.gift = Some(gift);
    }

    /// Whether `advance_gift` has work. `is_queued` tells whether the gift is in the queue for the snapshot cursor.
    #[inline]
    pub fn has_gift_to_send(&self, effects: &Effects, is_queued: impl Fn() -> bool) -> bool {
        self.authority.plain().and_then(|side| side.gift.as_ref()).is_some_and(|gift| match gift.rest {
            Rest::Nothing => false,
            Rest::Dataset => !is_queued(),
            Rest::Stream { .. } | Rest::Keys { .. } => gift.link.waiting_bytes(effects) < WINDOW_BYTES,
        })
    }

    /// Sends the next slice. Returns true if the gift has to queue for the snapshot cursor instead.
    pub fn advance_gift(&mut self, engine: &mut Engine, effects: &mut Effects) -> bool {
        let Some(gift) = self.authority.plain_mut().and_then(|side| side.gift.as_mut()) else { return false };
        match &gift.rest {
            &Rest::Stream { from } => {
                let backlog = self.primary.backlog().filter(|backlog| backlog.contains(from));
                match backlog.and_then(|backlog| backlog.pieces(from).next()) {
                    Some(piece) => {
                        gift.send(effects, piece);
                        gift.rest = Rest::Stream { from: ReplOffset(from.0 + piece.len() as u64) };
                    }
                    None => gift.finish(effects),
                }
            }
            Rest::Dataset => return true,
            Rest::Keys { mark } => {
                let mark = mark.clone();
                let (pieces, state) = engine.data.keyspace.take_snapshot_slice(slice::BYTES);
                pieces.iter().for_each(|piece| gift.send(effects, piece));
                if state == SnapshotState::Done {
                    gift.send(effects, mark.as_bytes());
                    gift.finish(effects);
                }
            }
            Rest::Nothing => {}
        }
        false
    }

    /// Begins to send the whole dataset if that is still wanted. The snapshot cursor has to be free.
    pub fn begin_gift_of_dataset(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let aux = self.snapshot_aux(engine);
        let gift = self.authority.plain_mut().and_then(|side| side.gift.as_mut());
        let Some(gift) = gift.filter(|gift| matches!(gift.rest, Rest::Dataset)) else { return };
        let options = snapshot::options(engine);
        engine.data.keyspace.begin_snapshot(options, &aux).expect("the cursor is free");
        let mark = fresh_id(engine).to_string();
        let history = self.primary.history();
        let header = format!("+FULLRESYNC {} {}\r\n$EOF:{mark}\r\n", history.id, history.offset);
        gift.send(effects, header.as_bytes());
        gift.rest = Rest::Keys { mark };
    }
}

impl PlainSide {
    /// Ends the transfer, because the primary no longer asks for it, or this server needs its data or the cursor.
    pub fn end_gift(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if let Some(mut gift) = self.gift.take() {
            gift.stop(engine);
            effects.close_link(gift.link.id);
        }
    }

    pub(super) fn gift_opened(&mut self, effects: &mut Effects, id: LinkId) {
        if let Some(gift) = self.gift.as_mut().filter(|gift| gift.link.id == id) {
            gift.link.opened(effects);
        }
    }

    /// Notes that a connection has closed. If it was the transfer's, the primary's next answer may ask again.
    pub(super) fn gift_closed(&mut self, engine: &mut Engine, id: LinkId) {
        if let Some(mut gift) = self.gift.take_if(|gift| gift.link.id == id) {
            gift.stop(engine);
        }
    }
}
