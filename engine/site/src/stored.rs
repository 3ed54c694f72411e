//! The [`State`] in snapshots. It is written and read in small steps, so that a large one does not pause
//! clients.
//!
//! ```text
//! first part:   head of the ledger | writers, each with its log | versions | periods
//! second part:  protocol | clock | agreed batches | the periods that are over | changed keys
//! ```
//!
//! There are two parts because the first release writes only the first one, and ignores the second.

use crate::codec::{Put, Reader, piece};
use crate::ledger::Ledger;
use crate::message::Protocol;
use crate::state::State;
use crate::version_vector::{VersionVector, Writer};

impl State {
    /// Encodes the first and the second part, each as a sequence of small pieces.
    pub fn into_pieces(self) -> (impl Iterator<Item = Vec<u8>>, impl Iterator<Item = Vec<u8>>) {
        let periods = piece(|out| {
            out.list(&self.periods, |out, (period, seen)| {
                out.number(*period);
                seen.write(out);
            })
        });
        let second = piece(|out| {
            out.number(self.ledger.protocol as u64);
            out.number(self.clock.0);
            self.ledger.agreed.write(out);
            self.versions.swept_periods().into_iter().for_each(|period| out.number(period));
            out.number(self.changed.keys_len() as u64);
        });
        (
            self.ledger.into_pieces().chain(self.versions.into_pieces()).chain(periods),
            second.chain(self.changed.into_pieces()),
        )
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        let (first, second) = self.clone().into_pieces();
        out.extend(first.chain(second).flatten());
    }

    /// Reads a whole state at once, with or without its second part.
    pub fn read(from: &mut Reader<'_>, seed: u64) -> Option<State> {
        let mut reader = StateReader::new(seed);
        while !(reader.is_at_end_of_part() && from.0.is_empty()) {
            reader.step(from)?;
        }
        Some(reader.state)
    }
}

/// Reads a [`State`] item by item, so that the caller can spread the work over many turns.
pub struct StateReader {
    pub state: State,
    next: Item,
}

/// The item that a [`StateReader`] expects next. The numbers say how many items of that sort are left.
#[derive(Clone, Copy)]
enum Item {
    Ledger,
    Writers(u64),
    Batches { writers: u64, of: Writer, left: u64 },
    Versions(u64),
    SecondPart,
    ChangedKeys(u64),
}

impl StateReader {
    /// `seed` seeds the hash function of the table of versions.
    pub fn new(seed: u64) -> StateReader {
        StateReader { state: State::new(0, seed), next: Item::Ledger }
    }

    /// Whether the input may end here.
    pub fn is_at_end_of_part(&self) -> bool {
        matches!(self.next, Item::SecondPart | Item::ChangedKeys(0))
    }

    /// Reads one item. Returns `None` if the item is incomplete or damaged. The state is then unchanged, so
    /// the caller can try the same item again with more bytes.
    pub fn step(&mut self, from: &mut Reader<'_>) -> Option<()> {
        let State { ledger, versions, changed, clock, periods, .. } = &mut self.state;
        self.next = match self.next {
            Item::Ledger => {
                let head = Ledger::read_head(from)?;
                let writers = from.number()?;
                *ledger = head;
                Item::Writers(writers)
            }
            Item::Writers(0) if !ledger.is_consistent() => return None,
            Item::Writers(0) => Item::Versions(versions.read_head(from)?),
            Item::Writers(writers) => {
                let (of, left) = ledger.read_writer(from)?;
                Item::Batches { writers: writers - 1, of, left }
            }
            Item::Batches { writers, left: 0, .. } => Item::Writers(writers),
            Item::Batches { writers, of, left } => {
                ledger.read_batch(of, from)?;
                Item::Batches { writers, of, left: left - 1 }
            }
            Item::Versions(0) => {
                *periods = from.list(|from| Some((from.number()?, VersionVector::read(from)?)))?;
                Item::SecondPart
            }
            Item::Versions(left) => versions.read_row(from).map(|()| Item::Versions(left - 1))?,
            // All fields are read before any is stored, since the item may turn out to be incomplete.
            Item::SecondPart => {
                let protocol = Protocol::read(from)?;
                let stamp = from.number()?;
                let agreed = VersionVector::read(from)?;
                let last_agreed = from.number()?;
                let last_stable = from.number()?;
                let keys = from.number()?;
                if !ledger.stable.covers(&agreed) {
                    return None;
                }
                clock.0 = stamp;
                ledger.agreed = agreed;
                // `agree` copies the stable period, so the agreed one has to be set through that first.
                versions.sweep_until(last_agreed);
                versions.agree();
                versions.sweep_until(last_stable);
                self.state.upgrade(protocol);
                Item::ChangedKeys(keys)
            }
            Item::ChangedKeys(left) => {
                let left = left.checked_sub(1)?;
                changed.read_row(from).map(|()| Item::ChangedKeys(left))?
            }
        };
        Some(())
    }
}
