//! Cuts a request with keys of several slots into pieces of one slot each, and makes its reply from their results. Which
//! shard gets which piece is left to each attempt, since slots can move in between.

use std::ops::Range;

use bytes::{Bytes, BytesMut};
use squall_commands::proxy::forwarded::TRUSTED;
use squall_commands::proxy::{Merge, Placement, Split, repeats_arguments};
use squall_commands::table::Row;
use squall_commands::{CommandError, Engine, Flag, Session, database_selected_by};
use squall_resp::{Args, OwnedArgs, encode_command};
use squall_store::{Slot, slot_of};

use super::queue::{Finish, Gather, Lane, Part, ProxyClient, Target};
use super::requests::{CROSS_SLOT, Request, Route, distinct_keys, put_directives};
use super::sending::put;
use super::splitting::{Pieces, is_well_formed, pieces_of, pieces_of_streams};
use super::streams::StreamRead;
use super::{Surroundings, merge};

/// How the arguments of MSETNX are split. It is no [`Placement::Split`], because its pieces depend on each other.
const MSETNX: Split = Split { head: 1, step: 2, tail: 0, merge: Merge::First };

/// What the client has asked for.
pub(super) enum Shape {
    Command(&'static Row),
    /// MSETNX, which runs only if none of its keys exists.
    IfAbsent(&'static Row),
    /// EXEC, with the SELECT commands of its transaction.
    Transaction(&'static Row, Vec<OwnedArgs>),
    /// A stretch of a pipeline, with one reply for each command.
    Run,
}

pub(super) struct Plan {
    pub shape: Shape,
    pub pieces: Vec<Piece>,
    /// The pieces in RESP, one after the other.
    pub encoded: BytesMut,
    /// How each of the client's commands gets its result.
    pub results: Vec<Source>,
    /// What precedes each message about this request on a link.
    pub directives: BytesMut,
}

/// A command whose keys are in one slot.
pub(super) struct Piece {
    /// `None` for a command without keys.
    pub slot: Option<Slot>,
    pub db: usize,
    /// Whether it has an effect, so that it must not run before the decision.
    pub writes: bool,
    pub place: Range<usize>,
    /// The index of the client's command that it belongs to.
    pub command: usize,
}

pub(super) enum Source {
    /// The results of so many pieces, merged in this way.
    Pieces(usize, Finish),
    /// No server is needed.
    Known(Bytes),
}

impl Plan {
    fn add(&mut self, row: &Row, db: usize, slot: Option<Slot>, args: Args<'_>) {
        let flags = row.command.flags;
        let writes = flags.has(Flag::Write) || flags.has(Flag::MayReplicate) && !flags.has(Flag::ReadOnly);
        let start = self.encoded.len();
        encode_command(&mut self.encoded, args.iter());
        self.pieces.push(Piece {
            slot,
            db,
            writes,
            place: start..self.encoded.len(),
            command: self.results.len(),
        });
    }

    fn add_whole(&mut self, row: &Row, db: usize, slot: Option<Slot>, args: Args<'_>) {
        self.add(row, db, slot, args);
        self.results.push(Source::Pieces(1, Finish::Merge(Merge::First)));
    }

    fn add_split(&mut self, row: &Row, db: usize, (pieces, finish): Pieces) {
        for (slot, piece) in &pieces {
            self.add(row, db, Some(*slot), piece.as_args());
        }
        self.results.push(Source::Pieces(pieces.len(), finish));
    }

    /// Stages the result of each command. `results` has those of the pieces, in their order.
    pub fn stage_results(
        self,
        engine: &mut Engine,
        client: &mut ProxyClient,
        session: &Session,
        results: Vec<Bytes>,
    ) {
        let mut results = results.into_iter();
        for source in self.results {
            match source {
                Source::Known(reply) => client.queue.staged.push_bytes(reply),
                Source::Pieces(1, Finish::Merge(Merge::First)) => {
                    client.queue.staged.push_bytes(results.next().expect("each piece has a result"))
                }
                Source::Pieces(count, finish) => {
                    let parts = results.by_ref().take(count).map(Part::answered).collect();
                    merge::finish(engine, client, session, *Gather::of(parts, finish));
                }
            }
        }
    }
}

impl<N: Surroundings> Request<'_, N> {
    pub fn empty_plan(&self, shape: Shape) -> Plan {
        let mut directives = BytesMut::new();
        let route = Route::to(Target::NearestPrimary, Lane::Shared);
        put_directives(&mut directives, self.engine, self.session, route, std::iter::empty());
        Plan { shape, pieces: Vec::new(), encoded: BytesMut::new(), results: Vec::new(), directives }
    }

    /// The plan of one command with keys in several slots, or `None` if it cannot be cut into pieces.
    pub fn plan_command(&self, row: &'static Row, args: Args<'_>) -> Option<Plan> {
        let db = self.session.db;
        let mut plan = self.empty_plan(Shape::Command(row));
        if row.command.name == "msetnx" && is_well_formed(MSETNX, args) {
            plan.shape = Shape::IfAbsent(row);
            plan.add_split(row, db, pieces_of(MSETNX, args));
        } else if self.add_to_plan(&mut plan, row, args, db).is_err() {
            let reads_values = matches!(row.placement, Placement::Combine | Placement::Split(_))
                || row.placement == Placement::Streams
                    && StreamRead::parse(args).is_some_and(|read| !read.blocks);
            if !reads_values {
                return None;
            }
            // The command runs here on copies. The user's rights were checked for it, and need not include DUMP.
            put(&mut plan.directives, &[TRUSTED]);
            let keys = distinct_keys(row, args);
            let dumps =
                keys.iter().map(|key| (slot_of(key), OwnedArgs::from_slices(&[b"DUMP", key]))).collect();
            plan.add_split(row, db, (dumps, Finish::Copies(OwnedArgs::from_args(args), keys)));
        }
        Some(plan)
    }

    /// The plan of the client's transaction, or the error that says which of its commands stands in the way.
    pub fn plan_transaction(&self, exec: &'static Row) -> Result<Plan, CommandError> {
        let mut plan = self.empty_plan(Shape::Run);
        let (mut db, mut selections) = (self.session.db, Vec::new());
        for request in self.session.transaction.iter().flat_map(|transaction| &transaction.queued) {
            let args = request.as_args();
            let row = self.engine.table.row_of(args).expect("only known commands are queued");
            let selected = database_selected_by(&self.engine.data, args);
            if selected.is_some() || row.placement == Placement::Unwatch {
                db = selected.unwrap_or(db);
                selections.extend(selected.map(|_| request.clone()));
                plan.results.push(Source::Known(Bytes::from_static(b"+OK\r\n")));
            } else if matches!(row.placement, Placement::Here | Placement::Publish | Placement::Info) {
                plan.add_whole(row, db, None, args);
            } else {
                self.add_to_plan(&mut plan, row, args, db)?;
            }
        }
        plan.shape = Shape::Transaction(exec, selections);
        Ok(plan)
    }

    /// Adds a command on keys. After an error the plan is unchanged.
    pub fn add_to_plan(
        &self,
        plan: &mut Plan,
        row: &Row,
        args: Args<'_>,
        db: usize,
    ) -> Result<(), CommandError> {
        let flags = row.command.flags;
        let has_keys = matches!(
            row.placement,
            Placement::Keys | Placement::Split(_) | Placement::Combine | Placement::Streams
        );
        // A stored part may run at another server than the one that took it, and must end in the turn in which it begins.
        if !has_keys
            || flags.has(Flag::NoMandatoryKeys)
            || flags.has(Flag::SendsKeys)
            || row.full_name.starts_with("himport")
        {
            return Err(CommandError::line(format!(
                "CROSSSLOT A transaction with keys of several slots cannot have '{}'. Send it outside the transaction, give \
                 all keys one hash tag, as in {{user1}}.a and {{user1}}.b, or use a database of cluster-whole-databases",
                row.full_name
            )));
        }
        match (self.slot_of_keys(row, args, db), row.placement) {
            (Ok(slot), _) => plan.add_whole(row, db, slot, args),
            (_, Placement::Split(split)) if !is_well_formed(split, args) => {
                let error = CommandError::Arity { command: row.full_name.clone() };
                plan.results.push(Source::Known([b"-", &error.text()[..], b"\r\n"].concat().into()));
            }
            // Each piece has its own budget for its reply, so a read that repeats its keys many times is not split.
            (_, Placement::Split(split))
                if split.merge != Merge::ByKey || !flags.has(Flag::ReadOnly) || !repeats_arguments(args) =>
            {
                plan.add_split(row, db, pieces_of(split, args))
            }
            (_, Placement::Streams)
                if let Some(read) =
                    StreamRead::parse(args).filter(|it| !it.blocks && !repeats_arguments(it.keys)) =>
            {
                plan.add_split(row, db, pieces_of_streams(&read))
            }
            _ => return Err(CommandError::line(CROSS_SLOT)),
        }
        Ok(())
    }
}
