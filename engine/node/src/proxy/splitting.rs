//! Cuts requests with keys of several slots into one piece for each slot. Where the protocol across shards does not apply,
//! as for reads at replicas, each piece is sent by itself. That is done for MGET and the like and for XREAD, and with
//! `proxy-split-transactions` also for MSET and the like, and for a transaction of plain writes.
//!
//! Each part of a read has its own budget for the size of its reply. So a read that repeats its keys many
//! times is not split. It runs here on copies, where one budget limits the whole reply.

use std::collections::BTreeMap;

use squall_commands::proxy::{Merge, Placement, Split, repeats_arguments};
use squall_commands::table::Row;
use squall_commands::{Dispatched, Flag};
use squall_resp::{Args, OwnedArgs};
use squall_store::{Slot, slot_of};

use super::Surroundings;
use super::queue::{Finish, Gather, Kind, Lane, Part, Target};
use super::requests::{Request, Route};
use super::streams::StreamRead;

/// The requests into which one request has been split, and how their replies are merged.
pub(super) type Pieces = (Vec<(Slot, OwnedArgs)>, Finish);

impl<N: Surroundings> Request<'_, N> {
    pub fn split(&mut self, row: &'static Row, args: Args<'_>, split: Split) {
        let pieces = pieces_of(split, args);
        let returns_values = split.merge == Merge::ByKey && row.command.flags.has(Flag::ReadOnly);
        if returns_values && pieces.0.iter().any(|(_, piece)| repeats_arguments(piece.as_args())) {
            return self.combine(row, args);
        }
        self.send_pieces(row, pieces);
    }

    pub fn split_streams(&mut self, row: &'static Row, args: Args<'_>, read: StreamRead<'_>) {
        if repeats_arguments(read.keys) {
            return self.combine(row, args);
        }
        self.send_pieces(row, pieces_of_streams(&read));
    }

    fn send_pieces(&mut self, row: &'static Row, (pieces, finish): Pieces) {
        let parts = pieces.iter().map(|(slot, request)| self.part_for_slot(row, request.as_args(), *slot));
        let gather = Gather::of(parts.collect(), finish);
        self.enqueue(Kind::Gather(gather), false);
    }

    /// Makes the part for one piece. If the slot is here, the piece runs at once and the part is already
    /// answered.
    fn part_for_slot(&mut self, row: &'static Row, args: Args<'_>, slot: Slot) -> Part {
        if self.may_read_at_replica(row, args)
            && let Some(part) = self.part_at_replica(row, args, slot)
        {
            return part;
        }
        let route = Route::to(Target::Slot(slot), Lane::Shared);
        if self.is_local(route)
            && let (Dispatched::Done, reply) = self.answer_here(args)
        {
            self.note_local_write(row);
            return Part::answered(reply);
        }
        self.part(row, args, route, &[])
    }

    /// Splits the client's transaction into one for each slot. `None` unless it has only plain writes.
    pub fn split_transaction(&mut self) -> Option<Box<Gather>> {
        let mut slots = Groups::default();
        let mut commands = Vec::new();
        for request in &self.session.transaction.as_ref()?.queued {
            let (pieces, finish) = self.pieces_of_write(request.as_args())?;
            let parts = pieces.into_iter().map(|(slot, piece)| slots.add(slot, [piece]));
            commands.push((parts.collect(), finish));
        }
        let parts = slots.groups.iter().map(|(slot, queued)| {
            self.transaction_part(Route::to(Target::Slot(*slot), Lane::Shared), queued, slots.groups.len())
        });
        Some(Gather::of(parts.collect(), Finish::Transactions(commands)))
    }

    /// Splits one command of a transaction, or returns `None` if it is not a plain write. Scripts and reads
    /// are excluded, because whoever puts them into a transaction relies on a consistent view.
    fn pieces_of_write(&self, args: Args<'_>) -> Option<Pieces> {
        let row = self.engine.table.row_of(args).filter(|row| row.command.flags.has(Flag::Write))?;
        match (self.slot_of_keys(row, args, self.session.db), row.placement) {
            (Ok(slot), Placement::Keys | Placement::Split(_)) => {
                Some((vec![(slot?, OwnedArgs::from_args(args))], Finish::Merge(Merge::First)))
            }
            (_, Placement::Split(split)) if is_well_formed(split, args) => Some(pieces_of(split, args)),
            _ => None,
        }
    }
}

/// Items by slot, with the slots in the order of their first items.
struct Groups<T> {
    numbers: BTreeMap<Slot, usize>,
    groups: Vec<(Slot, Vec<T>)>,
}

impl<T> Groups<T> {
    /// Adds items to the slot's group, and returns the number of that group.
    fn add(&mut self, slot: Slot, items: impl IntoIterator<Item = T>) -> usize {
        let number = *self.numbers.entry(slot).or_insert(self.groups.len());
        if number == self.groups.len() {
            self.groups.push((slot, Vec::new()));
        }
        self.groups[number].1.extend(items);
        number
    }
}

impl<T> Default for Groups<T> {
    fn default() -> Groups<T> {
        Groups { numbers: BTreeMap::new(), groups: Vec::new() }
    }
}

/// Makes one request for each slot, from the head of `args`, that slot's keys with their arguments, and the
/// tail.
pub(super) fn pieces_of(split: Split, args: Args<'_>) -> Pieces {
    let mut slots = Groups::default();
    let add = |index| slots.add(slot_of(args.at(index)), args.skip(index).first(split.step));
    let part_of_key = keys_of(split, args).map(add).collect();
    let pieces = slots.groups.into_iter().map(|(slot, own)| {
        let words = args.first(split.head).iter().chain(own).chain(args.skip(args.len() - split.tail));
        (slot, OwnedArgs::from_slices(&words.collect::<Vec<_>>()))
    });
    let finish =
        if split.merge == Merge::ByKey { Finish::ByKey(part_of_key) } else { Finish::Merge(split.merge) };
    (pieces.collect(), finish)
}

/// Makes one XREAD for each stream.
pub(super) fn pieces_of_streams(read: &StreamRead<'_>) -> Pieces {
    let pieces = read.keys.iter().zip(read.ids.iter()).map(|(key, id)| {
        let words: Vec<_> = read.head.iter().chain([key, id]).collect();
        (slot_of(key), OwnedArgs::from_slices(&words))
    });
    (pieces.collect(), Finish::Streams(read.limits))
}

/// Whether each key has all its arguments.
pub(super) fn is_well_formed(split: Split, args: Args<'_>) -> bool {
    (args.len() - split.head - split.tail).is_multiple_of(split.step)
}

/// The indexes of the keys among the arguments.
pub(super) fn keys_of(split: Split, args: Args<'_>) -> impl Iterator<Item = usize> + use<> {
    (split.head..args.len().saturating_sub(split.tail)).step_by(split.step)
}
