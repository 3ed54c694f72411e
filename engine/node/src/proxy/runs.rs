//! Sends a stretch of a pipeline through the protocol across shards, as one request. Such a *run* costs three commits. In
//! order and one by one, its commands would cost one for each change of shard.
//!
//! Requests stay in the client's input while the protocol works on them, and this holds for a single MSET or EXEC too. When
//! they are offered again, they are either skipped because they have their replies, or take the ordinary way.

use squall_commands::{BlockedOn, Engine, Flag, Frontend, ReplyMode, Session};
use squall_resp::{Args, Parsed, RequestParser};

use super::plans::{Plan, Shape};
use super::queue::ProxyClient;
use super::requests::{Request, Taken};
use super::{Surroundings, Wait};

const COMMANDS_MAX: usize = 1024;
const BYTES_MAX: usize = 512 << 10;
/// With fewer changes of shard, the commands are as fast one by one.
const CHANGES_MIN: usize = 4;
/// A run may have so many reads for each part that the client may have in flight, since long replies fill the proxy's memory.
const READS_PER_WINDOW: usize = 8;
/// After a change of shard, so many searches for a run may fail before the proxy stops searching.
const SEARCHES: u8 = 16;
/// Less input behind the arguments of a request cannot hold a run.
const PIPELINED_BYTES_MIN: u64 = 48;

/// How the next requests of a client differ from ordinary ones. A client that stays within slots has none of this.
#[derive(Default)]
pub(super) struct Detour {
    /// So many requests already have their replies.
    answered: usize,
    /// So many after these begin no run.
    alone: usize,
    /// A shard lacks the protocol, so the next request is split or refused.
    pub is_unsupported: bool,
    searches_left: u8,
    /// The next request may begin a run, and the request loop has yet to show the input behind it.
    wants_input: bool,
    /// The last run was refused at the command with this index.
    cut: Option<usize>,
    /// The number of runs in a row that were refused.
    refusals: u32,
}

impl ProxyClient {
    /// Notes that a request has waited for another shard, or has needed several. Later ones are likely to do the same.
    pub fn note_change_of_shard(&mut self) -> &mut Detour {
        let detour = self.detour.get_or_insert_default();
        detour.searches_left = SEARCHES;
        detour
    }
}

impl Detour {
    /// A single request has got its reply.
    pub fn note_answer(&mut self) {
        self.answered = 1;
        self.alone = self.alone.saturating_sub(1);
    }

    pub fn note_run(&mut self, commands: usize) {
        self.answered = commands;
        // `alone` is set if this was the beginning of a run that has been cut.
        self.refusals = if self.alone == 0 { 0 } else { self.refusals };
    }

    /// A run never waits for a hold, or all pipelines that increment one counter would take turns. It is cut at that
    /// command instead, and at its first one after any other refusal, so that each command gets its own error.
    pub fn note_refused_run(&mut self, at: usize) {
        self.cut = Some(at);
        self.refusals += 1;
    }

    /// How many commands go alone behind a cut. The number doubles, so that a lasting cause does not cost a whole attempt for
    /// each command.
    fn pause(&self) -> usize {
        2_usize.saturating_pow(self.refusals.saturating_sub(1)).min(COMMANDS_MAX)
    }
}

/// Begins a run with the request at the start of `input`, if that request has asked for it and there is one.
#[cold]
pub(crate) fn look_ahead<N: Surroundings>(
    engine: &mut Engine,
    node: &mut N,
    session: &mut Session,
    input: &[u8],
) {
    let Some(mut client) = node.proxy().0.take(session.id) else { return };
    if client.detour.as_mut().is_some_and(|detour| std::mem::take(&mut detour.wants_input)) {
        client.awaits_drain |=
            Request { engine, node, session, client: &mut client }.search_run(input).is_err();
        if client.is_blocked() {
            session.blocked = Some(BlockedOn::Proxy);
        }
    }
    node.proxy().0.put_back(client);
}

impl<N: Surroundings> Request<'_, N> {
    #[inline(never)]
    pub fn take_on_detour(&mut self, args: Args<'_>) -> Taken {
        let may_begin_run = self.may_begin_run(args);
        let detour = self.client.detour.as_mut().expect("the caller has looked");
        if detour.answered > 0 {
            detour.answered -= 1;
            return Ok(());
        }
        if detour.alone == 0 && !detour.is_unsupported {
            if may_begin_run && detour.searches_left > 0 {
                detour.wants_input = true;
                return Err(Wait::Input);
            }
            detour.searches_left = detour.searches_left.saturating_sub(1);
            detour.cut = None;
        }
        self.take_directly(args)?;
        self.client.detour.take_if(|detour| {
            detour.alone = detour.alone.saturating_sub(1);
            detour.is_unsupported = false;
            detour.alone == 0 && detour.searches_left == 0
        });
        Ok(())
    }

    /// Whether more requests follow this one, and the client is in no state that changes how its commands run.
    fn may_begin_run(&self, args: Args<'_>) -> bool {
        let session = &*self.session;
        session.input_end - session.request_start >= args.span_bytes() as u64 + PIPELINED_BYTES_MIN
            && matches!(session.frontend, Frontend::Proxy)
            && session.authenticated
            && session.reply_mode == ReplyMode::On
            && session.transaction.is_none()
            && !(session.is_subscribed || session.is_tracking || session.read_only)
            && self.client.watch.is_none()
            && self.client.replays.is_empty()
            && self.node.stopping_error(session).is_none()
            && self.may_cross_shards()
    }

    /// Begins the run at the start of `input`, or else notes how many requests go alone.
    fn search_run(&mut self, input: &[u8]) -> Taken {
        let cut = self.client.detour.as_ref().and_then(|detour| detour.cut);
        let (plan, changes) = self.plan_run(input, cut.unwrap_or(COMMANDS_MAX));
        let is_run = changes >= CHANGES_MIN;
        if is_run {
            self.drain()?;
        }
        let detour = self.client.detour.get_or_insert_default();
        let pause = detour.cut.take().map_or(0, |_| detour.pause());
        if !is_run {
            detour.alone = (plan.results.len() + pause).max(1);
            detour.searches_left = detour.searches_left.saturating_sub(1);
            return Ok(());
        }
        detour.alone = pause;
        self.cross_shards(plan)
    }

    /// Plans the longest run of at most `commands_max` commands, and counts its changes of shard.
    fn plan_run(&mut self, mut input: &[u8], commands_max: usize) -> (Plan, usize) {
        let mut plan = self.empty_plan(Shape::Run);
        let limits = self.session.frontend.limits(&self.engine.config, true);
        let mut parser = RequestParser::new();
        let mut reads_left = READS_PER_WINDOW * self.client.queue.window();
        let (mut changes, mut last_owner) = (0, None);
        while plan.results.len() < commands_max
            && let Ok(Parsed::Command { consumed }) = parser.parse(input, &limits)
            && plan.encoded.len() + consumed <= BYTES_MAX
        {
            let args = parser.args(input);
            let Some(row) = self.engine.table.row_of(args) else { break };
            let flags = row.command.flags;
            let first_piece = plan.pieces.len();
            // Within a transaction, a blocking command would not block.
            if [Flag::Blocking, Flag::NoMulti].into_iter().any(|flag| flags.has(flag))
                || flags.has(Flag::ReadOnly) && reads_left == 0
                || self.engine.command_renames.renamed_request(args).is_some()
                || !self.engine.permits(self.session, args)
                || self.add_to_plan(&mut plan, row, args, self.session.db).is_err()
            {
                break;
            }
            reads_left -= usize::from(flags.has(Flag::ReadOnly));
            match &plan.pieces[first_piece..] {
                [piece] if let Some(slot) = piece.slot => {
                    let owner = self.node.proxy().0.routes.owner(slot);
                    let has_changed = last_owner.replace(owner).is_some_and(|last| last != owner);
                    changes += usize::from(has_changed && self.client.keeps_order);
                }
                // Alone, a command on several slots would have the client wait for its reply.
                pieces => changes += usize::from(pieces.len() > 1),
            }
            input = &input[consumed..];
        }
        (plan, changes)
    }
}
