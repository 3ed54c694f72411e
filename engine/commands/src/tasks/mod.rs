//! Commands that take several turns: long queries, and those that ask other shards.
//!
//! Such a command is a task with a stack of its own, as a script is. It never borrows the engine: it hands over a closure and
//! suspends. Its first slice runs at once, and most tasks end there. Otherwise its client is blocked, and the node gives the
//! tasks their slices in turn, between the requests of other clients.
//!
//! `scatter` asks all shards of a cluster for a task, and `coverage` tells which slots each one answers for.

pub(crate) mod coverage;
pub(crate) mod scatter;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::mpsc;

use bytes::Bytes;
use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};
use squall_clock::{Mono, Nanos};
use squall_resp::{Output, Protocol, Reply, Value};

use crate::slow_reads::{FinishedRead, Outcome};
use crate::state::routing::NodeAddress;
use crate::{BlockedOn, ClientId, CommandError, CommandResult, Context, Dataset, Engine};

/// Enough for the deepest query over the deepest document. Only used pages take memory.
const STACK_BYTES: usize = 4 << 20;
const SPARE_STACKS_MAX: usize = 64;

/// The tasks that have not ended in their first slice.
#[derive(Default)]
pub struct Tasks {
    suspended: BTreeMap<u64, Suspended>,
    /// When tasks go on. Those that are due at once take turns by the second number.
    due: BTreeSet<(Mono, u64, u64)>,
    /// Numbers tasks and their turns.
    counter: u64,
    unsent: Vec<ShardCall>,
    spare_stacks: Vec<DefaultStack>,
    /// The running command comes from another node, and is not passed on.
    pub(crate) is_forwarded: bool,
    /// It is not a change either: that node offers what it has.
    pub(crate) is_offered: bool,
}

/// A request for another node of the cluster. The node sends it, and passes the outcome to [`Tasks::answer`].
pub struct ShardCall {
    pub id: CallId,
    pub to: NodeAddress,
    pub request: Bytes,
}

#[derive(Clone, Copy, Debug)]
pub struct CallId {
    task: u64,
    place: usize,
}

struct Suspended {
    coroutine: Coroutine<Vec<Value>, Suspension, Result<Output, CommandError>, DefaultStack>,
    client: Option<ClientId>,
    /// CLIENT REPLY has turned the reply off.
    is_silent: bool,
    /// Whether the reply may show data, and so has to wait for a group's commit.
    shows_data: bool,
    /// One for each call.
    answers: Vec<Option<Value>>,
    awaits_answers: bool,
    /// Its entry in `due`, while it waits for a notification.
    deadline: Option<(Mono, u64, u64)>,
}

enum Suspension {
    WithEngine(Box<dyn FnOnce(&mut Engine)>),
    OnThread(Box<dyn FnOnce() + Send>),
    Call(NodeAddress, Bytes),
    Answers,
    Sleep(Nanos),
    Wait(Mono),
}

/// What a task can ask for.
pub(crate) struct Task<'y> {
    yielder: &'y Yielder<Vec<Value>, Suspension>,
    pub id: u64,
    /// False in a transaction or a script, where the task has to run to its end.
    pub may_wait: bool,
}

impl Task<'_> {
    pub fn with_engine<R: 'static>(&self, work: impl FnOnce(&mut Engine) -> R + 'static) -> R {
        let result = Rc::new(Cell::new(None));
        let place = Rc::clone(&result);
        self.yielder.suspend(Suspension::WithEngine(Box::new(move |engine| place.set(Some(work(engine))))));
        result.take().expect("the engine has run the closure")
    }

    /// Waits until another thread has done the work.
    pub fn on_thread<R: Send + 'static>(&self, work: impl FnOnce() -> R + Send + 'static) -> R {
        assert!(self.may_wait, "a transaction stays on the command thread");
        let (sender, result) = mpsc::sync_channel(1);
        // Nobody takes the result if the client has gone.
        self.yielder.suspend(Suspension::OnThread(Box::new(move || drop(sender.send(work())))));
        result.try_recv().expect("the thread has run the closure")
    }

    /// Lets a closure with the engine write a part of the reply.
    pub fn reply_with_engine(
        &self,
        reply: &mut Reply<'_>,
        write: impl FnOnce(&mut Engine, &mut Reply<'_>) -> CommandResult + 'static,
    ) -> CommandResult {
        let (mut output, protocol) = (std::mem::take(reply.output()), reply.protocol());
        let result;
        (result, *reply.output()) =
            self.with_engine(move |engine| (write(engine, &mut Reply::new(&mut output, protocol)), output));
        result
    }

    /// Ends the slice.
    pub fn pause(&self) {
        self.sleep(Nanos::ZERO);
    }

    pub fn sleep(&self, time: Nanos) {
        if self.may_wait {
            self.yielder.suspend(Suspension::Sleep(time));
        }
    }

    /// Waits for [`Tasks::notify_all`], at most until `deadline`.
    pub fn wait(&self, deadline: Mono) {
        self.yielder.suspend(Suspension::Wait(deadline));
    }

    /// The request leaves at the end of the slice.
    pub fn call<'w>(&self, to: &NodeAddress, args: impl Iterator<Item = &'w [u8]>) {
        assert!(self.may_wait, "a transaction asks no other node");
        let mut request = bytes::BytesMut::new();
        squall_resp::encode_command(&mut request, args.collect::<Vec<_>>().into_iter());
        self.yielder.suspend(Suspension::Call(to.clone(), request.freeze()));
    }

    /// Waits for the replies to all calls, and returns them in the order of the calls.
    pub fn answers(&self) -> Vec<Value> {
        self.yielder.suspend(Suspension::Answers)
    }
}

/// Whether the command may take several turns.
pub(crate) fn may_wait(context: &Context<'_>) -> bool {
    !context.session.deny_blocking && !context.session.is_primary_link()
}

/// Lets a task answer the running command.
pub(crate) fn start(
    context: &mut Context<'_>,
    body: impl FnOnce(&Task<'_>, &mut Reply<'_>) -> CommandResult + 'static,
) -> CommandResult {
    start_showing(context, true, body)
}

/// The same. Without `shows_data`, the reply leaves also at a member whose group commits nothing.
pub(crate) fn start_showing(
    context: &mut Context<'_>,
    shows_data: bool,
    body: impl FnOnce(&Task<'_>, &mut Reply<'_>) -> CommandResult + 'static,
) -> CommandResult {
    let may_wait = may_wait(context);
    let (id, mut task) = context.engine.tasks.create(context.reply.protocol(), may_wait, body)?;
    (task.client, task.is_silent) = (Some(context.session.id), context.session.suppresses_replies());
    task.shows_data = shows_data;
    match context.engine.resume_task(id, task) {
        Some(ended) => context.reply.output().append(ended?),
        None => context.session.blocked = Some(BlockedOn::Pending { only_reads: true }),
    }
    Ok(())
}

impl Tasks {
    /// When [`Engine::run_task_slice`] is due, or calls have to be taken.
    #[inline]
    pub fn next_timeout(&self) -> Option<Mono> {
        if self.unsent.is_empty() { self.due.first().map(|(at, ..)| *at) } else { Some(Mono(0)) }
    }

    pub fn take_calls(&mut self) -> Vec<ShardCall> {
        std::mem::take(&mut self.unsent)
    }

    /// The reply to a call, or an error that says why there is none.
    pub fn answer(&mut self, call: CallId, reply: Value) {
        let Some(task) = self.suspended.get_mut(&call.task) else { return };
        task.answers[call.place] = Some(reply);
        if task.awaits_answers && task.answers.iter().all(Option::is_some) {
            self.wake(call.task);
        }
    }

    /// What the task waited for is there.
    pub(crate) fn wake(&mut self, task: u64) {
        self.schedule(task, Mono(0));
    }

    /// Lets the tasks that wait for a condition look at it again.
    pub fn notify_all(&mut self) {
        for entry @ (_, turn, task) in self.suspended.values_mut().filter_map(|task| task.deadline.take()) {
            if self.due.remove(&entry) {
                self.due.insert((Mono(0), turn, task));
            }
        }
    }

    /// Starts a task for no client, in a later turn.
    pub(crate) fn spawn(&mut self, body: impl FnOnce(&Task<'_>) + 'static) {
        let silent = |task: &Task<'_>, _: &mut Reply<'_>| {
            body(task);
            Ok(())
        };
        if let Ok((id, task)) = self.create(Protocol::Resp2, true, silent) {
            self.suspended.insert(id, task);
            self.schedule(id, Mono(0));
        }
    }

    fn create(
        &mut self,
        protocol: Protocol,
        may_wait: bool,
        body: impl FnOnce(&Task<'_>, &mut Reply<'_>) -> CommandResult + 'static,
    ) -> Result<(u64, Suspended), CommandError> {
        let stack = self.spare_stacks.pop().or_else(|| DefaultStack::new(STACK_BYTES).ok());
        let stack = stack.ok_or(CommandError::line("OOM there is no memory for another query"))?;
        self.counter += 1;
        let id = self.counter;
        // A coroutine takes at most a kilobyte along.
        let body = Box::new(body);
        let coroutine = Coroutine::with_stack(stack, move |yielder, _| {
            let mut output = Output::new();
            body(&Task { yielder, id, may_wait }, &mut Reply::new(&mut output, protocol)).map(|()| output)
        });
        let (client, answers, deadline) = (None, Vec::new(), None);
        Ok((
            id,
            Suspended {
                coroutine,
                client,
                is_silent: false,
                shows_data: true,
                answers,
                awaits_answers: false,
                deadline,
            },
        ))
    }

    fn schedule(&mut self, task: u64, at: Mono) {
        self.counter += 1;
        self.due.insert((at, self.counter, task));
    }

    /// The task whose turn it is. Those that have slept long enough line up behind the others.
    fn take_due(&mut self, now: Mono) -> Option<(u64, Suspended)> {
        while let Some(woken) =
            self.due.range((Mono(1), 0, 0)..).next().copied().filter(|(at, ..)| *at <= now)
        {
            self.due.remove(&woken);
            self.schedule(woken.2, Mono(0));
        }
        self.due.first().filter(|(at, ..)| *at <= now)?;
        self.suspended.remove_entry(&self.due.pop_first()?.2)
    }

    /// Ends the task of a client that has gone.
    pub(crate) fn cancel(&mut self, client: ClientId, data: &mut Dataset) {
        if let Some((id, _)) = self.suspended.extract_if(.., |_, task| task.client == Some(client)).next() {
            data.end_reading(id);
        }
    }
}

impl Engine {
    /// Gives one task a slice. Returns its client if the task has ended: the client has its reply and is unblocked.
    pub fn run_task_slice(&mut self) -> Option<ClientId> {
        let (id, task) = self.tasks.take_due(self.data.now.mono)?;
        let (client, is_silent, shows_data) = (task.client, task.is_silent, task.shows_data);
        let ended = self.resume_task(id, task)?;
        let client = client?;
        if let (Err(error), false) = (&ended, is_silent) {
            self.stats.count_error(&error.text());
        }
        self.clients.complete(client.into(), |reply| match ended {
            _ if is_silent => {}
            Ok(output) => reply.output().append(output),
            Err(error) => reply.error_bytes(&error.text()),
        })?;
        // A group holds the reply back until all that it may show is committed.
        self.must_await_commit |= shows_data;
        Some(client)
    }

    /// Runs a task until it ends or has to wait.
    fn resume_task(&mut self, id: u64, mut task: Suspended) -> Option<Result<Output, CommandError>> {
        while !task.awaits_answers || task.answers.iter().all(Option::is_some) {
            let answers = match std::mem::take(&mut task.awaits_answers) {
                true => task.answers.drain(..).flatten().collect(),
                false => Vec::new(),
            };
            let tasks = &mut self.tasks;
            match task.coroutine.resume(answers) {
                CoroutineResult::Yield(Suspension::WithEngine(work)) => work(self),
                CoroutineResult::Yield(Suspension::OnThread(work)) => {
                    self.slow_reads.add_for_task(task.client, id, work);
                    break;
                }
                CoroutineResult::Yield(Suspension::Call(to, request)) => {
                    let id = CallId { task: id, place: task.answers.len() };
                    tasks.unsent.push(ShardCall { id, to, request });
                    task.answers.push(None);
                }
                CoroutineResult::Yield(Suspension::Answers) => task.awaits_answers = true,
                CoroutineResult::Yield(Suspension::Sleep(time)) => {
                    // The driver's timers round up, and a time long past costs no wait.
                    tasks.schedule(id, if time == Nanos::ZERO { Mono(0) } else { self.data.now.mono + time });
                    break;
                }
                CoroutineResult::Yield(Suspension::Wait(deadline)) => {
                    tasks.schedule(id, deadline);
                    task.deadline = Some((deadline, tasks.counter, id));
                    break;
                }
                CoroutineResult::Return(ended) => {
                    if tasks.spare_stacks.len() < SPARE_STACKS_MAX {
                        tasks.spare_stacks.push(task.coroutine.into_stack());
                    }
                    return Some(ended);
                }
            }
        }
        self.tasks.suspended.insert(id, task);
        None
    }

    /// Returns the client if it has its reply now, and is unblocked.
    pub fn finish_slow_read(&mut self, finished: FinishedRead) -> Option<ClientId> {
        self.slow_reads.running -= 1;
        self.stats.slow_reads += 1;
        match finished.0 {
            Outcome::Reply(id, output) => {
                self.clients.complete(id.into(), |reply| reply.output().append(output))
            }
            Outcome::Task(task) => {
                self.tasks.wake(task);
                None
            }
        }
    }
}
