//! The source of a full sync: a snapshot with its versions, encoded in slices as fast as the other site takes
//! it.

use bytes::Bytes;
use squall_commands::Engine;
use squall_site::{Connection, Exchange, Message, SlotRange, VersionVector};
use squall_store::rdb::{Aux, Dialect};
use squall_store::{SnapshotOptions, SnapshotState};

use super::range;
use crate::{slice, snapshot};

/// How many bytes may have been sent that the other site has not confirmed.
const WINDOW_BYTES: u64 = 16 << 20;

pub(crate) struct FullSync {
    pub to: Connection,
    /// The version vector of the snapshot.
    seen: VersionVector,
    sent_bytes: u64,
    uses_cursor: bool,
}

impl FullSync {
    /// Begins a snapshot of the range for another site. The snapshot cursor has to be free.
    pub fn begin(engine: &mut Engine, slots: SlotRange, to: Connection, mut aux: Aux) -> FullSync {
        let range = range(engine, slots).expect("the range is served");
        let seen = range.ledger().map(|ledger| ledger.seen.clone()).unwrap_or_default();
        aux.attachments.site = range.to_fields_with_backlog();
        // The other site may still run the previous release, whatever this one is configured to write for other servers.
        let dialect = Dialect::COMMON;
        let options =
            SnapshotOptions { compress: true, checksum: true, dialect, ..snapshot::options(engine) };
        engine.data.keyspace.begin_snapshot(options, &aux).expect("the cursor is free");
        if !slots.is_all() {
            engine.data.keyspace.limit_snapshot(slots.first..=slots.last);
        }
        FullSync { to, seen, sent_bytes: 0, uses_cursor: true }
    }

    pub fn wants_slice(&self, exchange: &Exchange) -> bool {
        self.uses_cursor
            && exchange
                .synced_bytes(self.to)
                .is_some_and(|taken| self.sent_bytes.saturating_sub(taken) < WINDOW_BYTES)
    }

    pub fn take_slice(&mut self, engine: &mut Engine) -> Vec<Bytes> {
        let (pieces, state) = engine.data.keyspace.take_snapshot_slice(slice::BYTES);
        self.sent_bytes += pieces.iter().map(|piece| piece.len() as u64).sum::<u64>();
        self.uses_cursor = state == SnapshotState::Running;
        pieces
    }

    /// Ends the full sync if it is complete or its connection is gone. Otherwise returns it.
    pub fn advance(
        self,
        engine: &mut Engine,
        exchange: &Exchange,
        messages: &mut Vec<(Connection, Message)>,
    ) -> Option<FullSync> {
        if exchange.owner(self.to).is_none() {
            self.abort(engine);
            return None;
        }
        // The end waits until all batches in the snapshot are safe here:
        // 1. fra's snapshot has the result of a batch that fra's replica lacks, and nyc installs it.
        // 2. fra fails over, and loses the batch.
        // 3. fra cannot get the batch back, because it is in nyc's dataset but in no log.
        if self.uses_cursor || !exchange.is_secured(&self.seen) {
            return Some(self);
        }
        messages.push((self.to, Message::FullSyncEnd));
        None
    }

    pub fn abort(self, engine: &mut Engine) {
        if self.uses_cursor {
            snapshot::abort(engine);
        }
    }
}
