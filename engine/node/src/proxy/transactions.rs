//! WATCH and EXEC. This server queues a transaction's commands, and sends them with EXEC as one request, or
//! across shards if they have keys of several slots. Keys are watched on the client's own links. If such a link or its
//! server is lost, EXEC fails as it does after a change of these keys.

use bytes::{Bytes, BytesMut};
use squall_commands::proxy::forwarded::{DO, PARTS, QUEUE};
use squall_commands::proxy::{Merge, Placement, Split};
use squall_commands::table::Row;
use squall_commands::{CommandError, Dispatched, Flag, database_selected_by};
use squall_resp::{Args, OwnedArgs};
use squall_store::Slot;

use super::queue::{Finish, Gather, Kind, Lane, Part, Repeat, State, Target};
use super::requests::{CROSS_SLOT, CrossSlot, Request, Route, Taken, put_directives, repeat_of};
use super::sending::put;
use super::splitting::pieces_of;
use super::{Surroundings, Wait};

const MIXED: &str =
    "ERR At proxy-port a transaction that uses data cannot have commands such as AUTH, HELLO or CLIENT REPLY";

const MIXED_WITH_SHARDS: &str =
    "ERR With 'shards' above 1 a transaction that uses data cannot have commands such as AUTH or HELLO";

const WATCH: Split = Split { head: 1, step: 1, tail: 0, merge: Merge::First };

/// What the commands of a transaction need.
struct Needs {
    /// The one slot of all their keys, including the watched ones.
    slot: Option<Slot>,
    has_keys: bool,
    /// Whether a command has to run at a primary.
    primary: bool,
    /// Whether a replica may serve all of them.
    suits_replica: bool,
    /// Whether a command such as AUTH is among them, which must not run on a link.
    changes_session: bool,
    /// The commands such as SELECT that change the connection. They run on the link, and then again here.
    changes: Vec<OwnedArgs>,
}

impl<N: Surroundings> Request<'_, N> {
    pub fn watch(&mut self, row: &'static Row, args: Args<'_>) -> Taken {
        if self.session.transaction.is_some() {
            // WATCH within MULTI gets an error, which leaves the transaction intact.
            return self.run_here(args);
        }
        self.drain()?;
        let pieces = match self.slot_of_keys(row, args, self.session.db) {
            Ok(Some(slot)) => vec![(slot, OwnedArgs::from_args(args))],
            _ => pieces_of(WATCH, args).0,
        };
        let mut watched = self.client.watch.iter().flat_map(|watch| watch.links.keys());
        let is_one_slot = pieces.len() == 1 && watched.all(|slot| *slot == pieces[0].0);
        if !is_one_slot && !self.may_cross_shards() {
            return self.refuse(row, CommandError::line(CROSS_SLOT));
        }
        let parts = pieces.iter().map(|(slot, piece)| {
            self.part(row, piece.as_args(), Route::to(Target::Slot(*slot), Lane::Own), &[])
        });
        let gather = Gather::of(parts.collect(), Finish::Watch);
        self.enqueue(Kind::Gather(gather), true);
        Ok(())
    }

    pub fn exec(&mut self, row: &'static Row, args: Args<'_>) -> Taken {
        let has_watch = self.client.watch.is_some();
        if let Some(transaction) =
            self.session.transaction.as_mut().filter(|transaction| transaction.is_aborted)
        {
            // The queued commands would be routed by their keys, although none of them runs.
            transaction.queued.clear();
        }
        // A changed key could abort only the part for its own slot, so a transaction with WATCH is not split.
        let may_split = self.engine.config.proxy_split_transactions && !has_watch;
        let transaction = self.session.transaction.as_ref().filter(|transaction| !transaction.is_aborted);
        let needs = match transaction.map(|transaction| self.needs_of(&transaction.queued)) {
            Some(Ok(needs)) if needs.changes_session && (needs.primary || has_watch) => {
                Err(if self.engine.config.shard.is_some() { MIXED_WITH_SHARDS } else { MIXED })
            }
            Some(Ok(needs)) if needs.primary || has_watch => Ok(needs),
            Some(Err(CrossSlot)) if self.may_cross_shards() => {
                self.drain()?;
                return match self.plan_transaction(row) {
                    Ok(plan) => self.cross_shards(plan),
                    Err(error) => {
                        self.end_watch();
                        self.refuse(row, error)
                    }
                };
            }
            Some(Err(CrossSlot)) if may_split && let Some(gather) = self.split_transaction() => {
                self.keep_order(None, false)?;
                self.session.discard_transaction(&mut self.engine.data);
                self.enqueue(Kind::Gather(gather), false);
                return Ok(());
            }
            Some(Err(CrossSlot)) => Err(CROSS_SLOT),
            // No other server is needed: there is no transaction, or it is aborted, or it uses no data.
            _ => return self.change_connection(row, args),
        };
        // Watched keys are on the client's own link. A command such as SELECT needs that link too, and later
        // requests have to wait until it is known whether the command has run.
        let is_exclusive = has_watch || needs.as_ref().is_ok_and(|needs| !needs.changes.is_empty());
        if is_exclusive {
            self.drain()?;
        }
        let needs = match needs {
            Ok(needs) => needs,
            Err(error) => {
                self.end_watch();
                return self.refuse(row, CommandError::line(error));
            }
        };
        let target = needs.slot.map_or(Target::NearestPrimary, Target::Slot);
        let lane = if is_exclusive { Lane::Own } else { Lane::Shared };
        let at_replica = needs.slot.filter(|_| needs.suits_replica).and_then(|slot| self.replica_route(slot));
        if at_replica.is_none() {
            self.keep_order(Some(target), false)?;
        }
        let route = at_replica.unwrap_or(Route { target, lane, is_guarded: !needs.has_keys });
        // The queue has to be empty, because a script in the transaction may answer in a later turn, too late
        // for its reply to be put behind the others.
        if !is_exclusive
            && self.client.queue.entries.is_empty()
            && self.is_local(route)
            && self.try_here(args)?
        {
            self.note_local_write(row);
            return Ok(());
        }
        let queued =
            self.session.transaction.take().map(|transaction| transaction.queued).unwrap_or_default();
        let mut part = self.transaction_part(route, &queued, 1);
        // The transaction may run only where its keys are watched:
        // 1. The client watches a key at A, and another client changes it.
        // 2. The slot moves to B.
        // 3. EXEC follows the slot, and succeeds because B knows of no watch.
        if let Some(watch) = &self.client.watch {
            let link = watch.links.values().next().filter(|_| !watch.is_lost);
            let server = link.and_then(|link| self.node.proxy().0.links.get(*link)?.server);
            match server {
                Some(server) => part.target = Target::Server(server),
                None => part.state = State::Missing,
            }
        }
        self.session.discard_transaction(&mut self.engine.data);
        let kind = if is_exclusive {
            Kind::Gather(Gather::of(vec![part], Finish::Exec(needs.changes)))
        } else {
            Kind::One(part)
        };
        self.enqueue(kind, is_exclusive);
        self.release_links();
        Ok(())
    }

    fn needs_of(&self, queued: &[OwnedArgs]) -> Result<Needs, CrossSlot> {
        let mut watched_slots = self.client.watch.iter().flat_map(|watch| watch.links.keys().copied());
        let (watched, None) = (watched_slots.next(), watched_slots.next()) else { return Err(CrossSlot) };
        let mut needs = Needs {
            slot: watched,
            has_keys: false,
            primary: false,
            suits_replica: watched.is_none(),
            changes_session: false,
            changes: Vec::new(),
        };
        let mut db = self.session.db;
        for args in queued.iter().map(OwnedArgs::as_args) {
            let row = self.engine.table.row_of(args).expect("only known commands are queued");
            needs.suits_replica &= self.may_read_at_replica(row, args);
            let slot = match row.placement {
                Placement::Here | Placement::Server | Placement::Unwatch => continue,
                Placement::Connection => {
                    db = database_selected_by(&self.engine.data, args).unwrap_or(db);
                    needs.changes.push(OwnedArgs::from_args(args));
                    continue;
                }
                Placement::Session => {
                    needs.changes_session = true;
                    continue;
                }
                Placement::Keys | Placement::Split(_) | Placement::Combine | Placement::Streams => {
                    needs.has_keys = true;
                    self.slot_of_keys(row, args, db)?
                }
                // Within a transaction, SCAN or DBSIZE cannot reach other shards. Its reply is complete only
                // in a whole database.
                Placement::Scan | Placement::Database(_) if self.engine.config.cluster_enabled => Some(
                    self.engine
                        .data
                        .slot_of_database(db)
                        .filter(|_| !row.command.flags.has(Flag::AllDatabases))
                        .ok_or(CrossSlot)?,
                ),
                _ => None,
            };
            needs.primary = true;
            if slot.is_some_and(|slot| *needs.slot.get_or_insert(slot) != slot) {
                return Err(CrossSlot);
            }
        }
        Ok(needs)
    }

    /// Encodes a transaction for a link. `parts` is the number of parts into which the client's transaction
    /// has been split.
    pub fn transaction_part(&mut self, route: Route, queued: &[OwnedArgs], parts: usize) -> Part {
        let mut request = BytesMut::new();
        let mut repeat = Repeat::Always;
        let mut scripts = Vec::new();
        put_directives(&mut request, self.engine, self.session, route, queued.iter().map(OwnedArgs::as_args));
        put(&mut request, &[DO, b"MULTI"]);
        for args in queued.iter().map(OwnedArgs::as_args) {
            let row = self.engine.table.row_of(args).expect("only known commands are queued");
            put(&mut request, &[QUEUE].into_iter().chain(args).collect::<Vec<_>>());
            scripts.extend(self.engine.script_to_forward(row, args));
            if repeat_of(row, args) == Repeat::IfRefused {
                repeat = Repeat::IfRefused;
            }
        }
        // The parts share one budget for their replies. Otherwise splitting would multiply the memory that
        // one transaction may take.
        if parts > 1 {
            put(&mut request, &[PARTS, parts.to_string().as_bytes()]);
        }
        put(&mut request, &[b"EXEC"]);
        Part { scripts, ..Part::of(route.target, route.lane, repeat, request.freeze()) }
    }

    /// Repeats in the client's session the commands, such as SELECT, with which the last transaction has
    /// changed its link.
    #[cold]
    pub fn replay(&mut self) -> Taken {
        self.client.context = Bytes::new();
        while let Some(change) = self.client.replays.pop_front() {
            if let (Dispatched::Postponed(hold), _) = self.answer_here(change.as_args()) {
                self.client.replays.push_front(change);
                return Err(Wait::Hold(hold));
            }
        }
        Ok(())
    }

    pub fn end_watch(&mut self) {
        self.client.watch = None;
        self.release_links();
    }
}
