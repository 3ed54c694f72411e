//! What a dataset keeps because it belongs to a site, and its form in snapshots.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use squall_site::codec::{Put, Reader};
use squall_site::{FORMAT, Ledger, State, Writer};
use squall_store::Keyspace;
use squall_store::rdb::{Loaded, Loader};

use super::list_ids::ListIds;

/// The size of one auxiliary field of a snapshot.
const PIECE_BYTES: usize = 1 << 20;

#[derive(Default)]
pub struct Site {
    /// `None` until the site has founded a dataset or taken one.
    pub(super) shared: Option<Shared>,
    pub(super) copy: IncomingCopy,
    /// Set by the node while this server is the site's primary.
    pub writer: Option<Writer>,
    /// Set by the node: the error for writes, while the site must take none.
    pub refusal: Option<String>,
    /// Channels and messages that the node has not sent to the other sites yet.
    pub published: Vec<(Vec<u8>, Vec<u8>)>,
    /// How much was sent of values that are replicated whole (last writer wins) when a part of them changes.
    pub whole_bytes: u64,
    /// How often the dataset of another site has replaced one that this site had.
    pub copies: u64,
    /// Keys that have changed and have no effects yet.
    pub(super) changed: Vec<(usize, Vec<u8>)>,
    /// Database, key and name of members whose score is minus zero here, and has been sent as zero.
    pub(super) minus_zeros: Vec<(usize, Vec<u8>, Vec<u8>)>,
    /// The running command's arguments say all about its change.
    pub(super) knows_change: bool,
    /// The running command may tell its changes as edits, and has told these.
    pub(super) takes_edits: bool,
    pub(super) edits: BTreeMap<(usize, Vec<u8>), super::Edits>,
    /// Members that the running command has removed without naming them.
    pub removed_members: Vec<Vec<u8>>,
    /// Commands that the site's replicas have to run after the effects of the running one.
    pub own_commands: BytesMut,
}

/// What is the same at all sites that have the same batches.
pub(super) struct Shared {
    pub state: State,
    pub beside: BesideKeys,
    /// The site that has this dataset.
    pub home: String,
}

/// What merges and is not in the keyspace.
pub(super) struct BesideKeys {
    pub lists: ListIds,
    /// Search indexes, aliases and dictionaries, each as the commands that make it.
    pub definitions: BTreeMap<Vec<u8>, Vec<u8>>,
}

/// Another site's dataset, as far as it has come.
#[derive(Default)]
pub(super) struct IncomingCopy {
    /// A snapshot that begins meanwhile needs them.
    pub parts: Vec<Bytes>,
    pub decoded: Option<DecodedCopy>,
}

pub(super) struct DecodedCopy {
    pub parts: usize,
    pub keyspace: Keyspace,
    pub loader: Loader,
    pub input: BytesMut,
    pub loaded: Option<Loaded>,
}

impl Site {
    pub fn state(&self) -> Option<&State> {
        self.shared.as_ref().map(|shared| &shared.state)
    }

    pub fn ledger(&self) -> Option<&Ledger> {
        self.state().map(|state| &state.ledger)
    }

    pub fn has_copy_parts(&self) -> bool {
        !self.copy.parts.is_empty()
    }

    /// Whether it has a dataset, and is not outdated.
    #[inline]
    pub fn is_serving(&self) -> bool {
        self.shared.is_some() && self.refusal.is_none()
    }

    pub fn may_write(&self) -> bool {
        self.writer.is_some() && self.is_serving()
    }

    #[inline(never)]
    pub(crate) fn note_change(&mut self, db: usize, key: &[u8]) {
        if !self.knows_change && self.writer.is_some() {
            self.changed.push((db, key.to_vec()));
        }
    }

    /// The fields of a snapshot: how many parts of a copy there are, those, and the rest in pieces.
    pub fn to_fields(&self) -> Vec<Bytes> {
        let (mut head, mut rest) = (vec![FORMAT], Vec::new());
        head.number(self.copy.parts.len() as u64);
        rest.list(&self.shared, |out, Shared { state, beside, home }| {
            state.write(out);
            beside.lists.write(out);
            out.list(&beside.definitions, |out, (name, commands)| {
                out.string(name);
                out.string(commands);
            });
            out.string(home.as_bytes());
            out.flag(state.ledger.is_upgraded);
            out.number(state.clock.0);
        });
        let rest = Bytes::from(rest);
        let pieces = rest.chunks(PIECE_BYTES).map(|piece| rest.slice_ref(piece));
        [head.into()].into_iter().chain(self.copy.parts.iter().cloned()).chain(pieces).collect()
    }

    /// `None` if the fields are damaged, or of another version.
    pub(super) fn from_fields(fields: &[Bytes], seed: u64) -> Option<Site> {
        let Some((head, rest)) = fields.split_first() else { return Some(Site::default()) };
        let (parts, rest) = rest.split_at_checked(Reader(head.strip_prefix(&[FORMAT])?).index()?)?;
        let shared = Reader(&rest.concat()).option(|from| {
            let (mut state, lists) = (State::read(from, seed)?, ListIds::read(from, seed)?);
            let definitions = from.list(|from| Some((from.string()?.to_vec(), from.string()?.to_vec())))?;
            let home = from.text()?;
            state.ledger.is_upgraded = from.flag().unwrap_or(false);
            state.clock.0 = from.number().unwrap_or(0);
            Some(Shared { state, beside: BesideKeys { lists, definitions }, home })
        })?;
        Some(Site { shared, copy: IncomingCopy { parts: parts.to_vec(), decoded: None }, ..Site::default() })
    }
}
