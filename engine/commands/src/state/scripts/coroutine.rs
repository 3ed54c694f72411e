//! Scripts run on a stack of their own, which a VM keeps: a [`Runner`] is a coroutine that runs one script after the
//! other. A [`ScriptCoroutine`] is a script on it. It is resumed, and returns with a request or when it ends.

use std::cell::RefCell;
use std::rc::Rc;

use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};
use mlua::{Function, Lua, Value};
use squall_base::budget::Budget;
use squall_clock::Nanos;
use squall_lua::errors::{self, Failure, LuaError};
use squall_lua::{Item, Stack};
use squall_resp::{Protocol, Reply};

use super::channel::{Ended, EngineResponse, Job, ScriptCall, ScriptChannel, ScriptRequest};
use super::to_reply::{self, Reader};

/// Stack size of a script. Only used pages take memory. It must be large enough for 200 nested calls through
/// C, for the deepest reply, and for the recursion of the longest pattern.
const STACK_BYTES: usize = 32 << 20;

/// A coroutine that runs scripts. Between two scripts it is suspended.
pub(crate) struct Runner(Coroutine<(), (), (), DefaultStack>);

/// The place of a VM's runner while no script runs.
pub(crate) type IdleRunner = Rc<RefCell<Option<Runner>>>;

impl Runner {
    /// `run` calls a script with an error handler.
    pub fn new(lua: &Lua, channel: &Rc<ScriptChannel>, run: Function) -> Runner {
        let (lua, channel) = (lua.clone(), channel.clone());
        let body = move |yielder: &Yielder<(), ()>, ()| serve(yielder, &lua, &channel, &run);
        let stack = DefaultStack::new(STACK_BYTES).expect("there is address space for a script's stack");
        let mut coroutine = Coroutine::with_stack(stack, body);
        coroutine.resume(());
        Runner(coroutine)
    }
}

impl Drop for Runner {
    /// Without a job, the coroutine returns.
    fn drop(&mut self) {
        if !self.0.done() {
            self.0.resume(());
        }
    }
}

/// Runs jobs until there is none when it is resumed.
fn serve(yielder: &Yielder<(), ()>, lua: &Lua, channel: &ScriptChannel, run: &Function) {
    let suspend = || yielder.suspend(());
    loop {
        suspend();
        let Some(function) = channel.job.borrow().as_ref().map(|job| job.function.clone()) else { return };
        channel.is_running.set(true);
        let outcome = channel.suspender.lend(&suspend, || run.call::<Value>(&*function));
        channel.is_running.set(false);
        channel.job.take();
        // A script that has not reached `finish` has failed.
        channel.ended.borrow_mut().get_or_insert_with(|| {
            squall_lua::resume_panic(lua);
            Err(match outcome {
                Ok(reason) => channel.failure.take().unwrap_or_else(|| Failure::without_position(&reason)),
                Err(error) => {
                    Failure { line: [b"ERR ", errors::message(&error).as_slice()].concat(), position: None }
                }
            })
        });
    }
}

/// For `prelude.lua`: KEYS and ARGV.
pub(super) fn push_arguments(stack: &mut Stack<'_>, channel: &ScriptChannel) -> mlua::Result<usize> {
    let Some(Job { arguments: Some((command, keys)), .. }) = &*channel.job.borrow() else { return Ok(0) };
    let all = command.as_args().skip(3);
    for words in [all.first(*keys), all.skip(*keys)] {
        let list = stack.push_table(words.len(), 0)?;
        for (word, index) in words.iter().zip(1..) {
            stack.push(Item::String(word))?;
            stack.set_element(list, index)?;
        }
    }
    Ok(2)
}

/// For `prelude.lua`: makes the reply of the script's result.
pub(super) fn finish(stack: &mut Stack<'_>, channel: &ScriptChannel) -> mlua::Result<usize> {
    let client = channel.job.borrow().as_ref().map_or(Protocol::Resp2, |job| job.client);
    let (mut output, budget) = (channel.reply.borrow_mut(), channel.budget.borrow());
    let reader = Reader { client, script: channel.protocol.get(), budget: &budget };
    output.clear();
    if let Err(error) = to_reply::write(stack, &mut Reply::new(&mut output, client), 1, reader) {
        output.clear();
        // No handler is left to turn a table into an error line.
        let Some(LuaError::Line(line)) = error.downcast_ref() else { return Err(error) };
        Reply::new(&mut output, client).error_bytes(line);
    }
    *channel.ended.borrow_mut() = Some(Ok(()));
    Ok(0)
}

/// A script that has started and not ended.
pub(crate) struct ScriptCoroutine {
    pub(super) runner: Option<Runner>,
    pub(super) home: IdleRunner,
    pub(super) channel: Rc<ScriptChannel>,
}

/// Why a coroutine returned.
pub(crate) enum Step {
    Asks(ScriptRequest),
    Ended(Ended),
}

/// The error raised in a suspended script when its VM is removed.
const GONE: &str = "ERR the server has no more use for the script";

impl ScriptCoroutine {
    pub fn set_budget(&self, budget: Budget) {
        *self.channel.budget.borrow_mut() = budget;
        self.channel.call.borrow_mut().steps = 0;
    }

    /// Sets the time that `os.clock` returns.
    pub fn set_clock(&self, uptime: Nanos) {
        self.channel.clock_s.set(uptime.as_micros() as f64 / 1e6);
    }

    /// Resumes the script. `answer` is the response to its last request, or `None` at the start. `execute` gives each of its
    /// commands a reply.
    #[inline]
    pub fn resume(
        &mut self,
        answer: Option<EngineResponse>,
        mut execute: impl FnMut(&mut ScriptCall),
    ) -> Step {
        *self.channel.answer.borrow_mut() = answer;
        let runner = self.runner.as_mut().expect("the script has not been retired");
        loop {
            let resumed = runner.0.resume(());
            assert!(matches!(resumed, CoroutineResult::Yield(())), "a runner ends when it has no job");
            if !self.channel.is_calling.take() {
                break;
            }
            execute(&mut self.channel.call.borrow_mut());
        }
        // The hook may end a slice between `finish` and the end of the prelude.
        match self.channel.ask.take() {
            Some(request) => Step::Asks(request),
            None => Step::Ended(self.channel.ended.take().expect("a script without a request has ended")),
        }
    }

    /// [`ScriptCoroutine::resume`] for a library that is being loaded, or a script that was killed.
    pub fn resume_without_commands(&mut self, answer: Option<EngineResponse>) -> Step {
        self.resume(answer, |call| {
            Reply::new(&mut call.reply, Protocol::Resp2).error("ERR no command can be called here")
        })
    }
}

impl Drop for ScriptCoroutine {
    /// A stack with active Lua frames must not be dropped, so the script is ended by an error first.
    fn drop(&mut self) {
        if self.runner.is_none() {
            return;
        }
        self.channel.job.take();
        let is_running = self.channel.is_running.get();
        if is_running {
            self.channel.killed.set(Some(GONE));
            while let Step::Asks(_) = self.resume_without_commands(Some(EngineResponse::Kill(GONE))) {}
        }
        *self.home.borrow_mut() = self.runner.take();
    }
}
