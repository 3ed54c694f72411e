'use strict';
// Finds the operations of a test in Node.js, and tells `squall test` where each request comes from.
//
// An operation is an outermost call of the project's code while the test's body runs. It lasts until the call's promise
// settles or its callback is called. One request to an HTTP server in the same process is an operation too.

const { AsyncLocalStorage } = require('async_hooks');
const EventEmitter = require('events');
const http = require('http');
// Tests may replace the global timers with fakes.
const { setTimeout: sleep } = require('timers/promises');
const { inspect, types } = require('util');
const { CLIENT_PACKAGE, Clients } = require('./squall_clients.cjs');
const { contain, containAround } = require('./squall_errors.cjs');
const { Fakes } = require('./squall_fakes.cjs');
const { Effects, describe, findMocks, isError, isMachinery, isOpaque, wellFormed } = require('./squall_results.cjs');

const { nextTick } = process;
// An operation waits this long for the commands that it has sent without awaiting them.
const SETTLING_MILLISECONDS_MAX = 50;
// Deeper recursion adds nothing to a finding.
const CHAIN_LENGTH_MAX = 50;
// A context has the chain of the project's functions that has led to it, and perhaps an operation.
const UNKNOWN = { chain: [] };
const TEST = { chain: [], isTest: true };
const RAISED = { hasRaised: true };

class Operation {
  constructor(isBackground, effects) {
    // The call of a retry helper has no ID until it calls the project.
    this.id = undefined;
    this.isBackground = isBackground;
    // If it is a step of a generator: the ID of the first step.
    this.generator = undefined;
    // If it repeats a call of the test: the `number` of that order, the call's `id`, and `onEnd`.
    this.repetition = undefined;
    this.effects = effects;
    this.isOpen = true;
    this.hasSent = false;
    this.pendingReplies = 0;
    // How often it has printed something since its first request.
    this.logs = 0;
    // Once its function has returned, it waits for a `promise`, a `thenable`, a `callback`, a `step` or its `replies`.
    this.awaits = undefined;
    this.promise = undefined;
  }

  /** An operation stays open for a moment after its function has ended, and then waits for no work that it has queued. */
  isWaiting() {
    if (!this.isOpen || this.awaits === 'replies') return false;
    // There is no other way to read the state of a promise at once.
    return !this.promise || /^[^{]*\{\s*<pending>/.test(inspect(this.promise, { depth: 0, customInspect: false }));
  }
}

class Tracker {
  constructor(settings, sources, control) {
    this.sources = sources;
    this.control = control;
    this.clients = new Clients(settings, this);
    this.fakes = new Fakes(this.clients);
    this.context = new AsyncLocalStorage();
    this.open = new Set();
    this.active = undefined;
    // The session sets this.
    this.repetitions = undefined;
    this.reset({}, () => {});
    this.trackWebRequests();
    this.trackErrorEvents();
    this.trackLogs();
  }

  /** Prepares for another run. `onTarget` is called when the operation that the order names begins. */
  reset(order, onTarget) {
    for (const operation of this.open) operation.isOpen = false;
    this.open.clear();
    this.target = order.target;
    this.onTarget = onTarget;
    this.loops = new Set(order.loops);
    this.counts = new Map();
    this.mocks = new Map();
    this.unjudged = new Map();
    this.isInBody = false;
    this.clients.reset(order.redirects ?? false, Boolean(order.timeout_seconds));
    this.fakes.reset();
  }

  current() {
    const context = this.context.getStore() ?? UNKNOWN;
    return [context, context.operation?.isOpen ? context.operation : undefined];
  }

  /** Each instrumented function keeps this for the closures that it creates. */
  scope() {
    const context = this.context.getStore();
    if (context?.operation?.id && !context.operation.isBackground) this.noteActive(context);
    return context;
  }

  /** Remembers the context until all promise callbacks have run that its code has set off. */
  noteActive(context) {
    if (!this.active) Promise.resolve().then(() => nextTick(() => (this.active = undefined)));
    this.active = context;
  }

  /**
   * The context for a function that was created in `scope`. A queue or a pool runs a job in the context of its own loop. If
   * the operation that has handed it over is still waiting, the job is part of that operation, and no background work.
   */
  contextFor(scope) {
    const [outer, open] = this.current();
    if (open || outer.isTest) return [outer, open];
    if (scope?.operation?.isWaiting()) return [scope, scope.operation];
    // A job that is plain data has no scope. If a loop wakes before any timer or socket had a turn, the operation has woken it.
    const waker = this.active?.operation;
    const hasWoken = outer.chain.length > 0 && waker?.pendingReplies === 0 && waker.isWaiting();
    return hasWoken ? [{ operation: waker, chain: this.active.chain.slice(0, 1) }, waker] : [outer, open];
  }

  /** Each instrumented function calls this with its key, its `this`, the scope around it, its body and its arguments. */
  call(key, receiver, scope, body, ...parameters) {
    return containAround(body, parameters, (standIn) => this.follow(key, receiver, scope, standIn, parameters));
  }

  follow(key, receiver, scope, body, parameters) {
    const callee = this.sources.functionOf(key);
    if (callee.role === 'test') return this.callTest(callee, body, parameters);
    if (callee.role === 'fake') return this.callFake(callee, body, parameters);
    if (callee.role === 'retry') {
      const [outer, open] = this.current();
      if (open || !this.isInBody) return body(...parameters);
      // If each attempt were an operation, a write that the helper repeats would not be seen as doubled.
      const context = this.begin(outer);
      this.noteCall(context.operation, key, receiver, body, parameters);
      return this.perform(context, callee, body, parameters);
    }

    const isLoop = this.loops.has(callee.name);
    const [outer, open] = isLoop ? this.current() : this.contextFor(scope);
    const subjects = outer.chain.length === 0 || !open?.id ? subjectsOf(receiver, parameters) : [];
    if (outer.chain.length === 0) findMocks(subjects, this.mocks);
    if (open || isLoop || !this.isInBody) {
      if (open && !open.id && !isLoop) this.identify(open, callee.name, subjects);
      // A loop that calls itself again would otherwise give each round other frames.
      const above = !open && isLoop ? this.loopsOf(outer).filter((it) => it.key !== key) : outer.chain;
      const chain = above.length < CHAIN_LENGTH_MAX ? [...above, callOf(callee)] : above;
      return this.context.run({ operation: open, chain }, body, ...parameters);
    }
    const context = this.begin(outer, callOf(callee));
    this.identify(context.operation, callee.name, subjects);
    // A constructor cannot call `super` a second time.
    if (!callee.isConstructor) this.noteCall(context.operation, key, receiver, body, parameters);
    return this.perform(context, callee, body, parameters);
  }

  /** Notes how to make the outermost call of an operation again. */
  noteCall(operation, key, receiver, body, parameters) {
    const given = [...parameters];
    const callback = this.sources.functionOf(key).takesCallback ? given.findLastIndex(isFunction) : -1;
    // The test's own callback would go on with the test.
    if (callback >= 0) given[callback] = () => {};
    const start = (context) => {
      const attempt = async () => this.call(key, receiver, undefined, body, ...given);
      // The end of the operation reports an error.
      this.context.run(context, attempt).catch(() => {});
    };
    const subjects = subjectsOf(receiver, given).map(([, value]) => value);
    this.repetitions.noteCall(operation, subjects, start);
  }

  callTest(callee, body, parameters) {
    const [outer, open] = this.current();
    if (open?.awaits === 'replies') {
      // The function has returned long ago, so this is its way to report the end.
      this.end(open, outcomeOfCallback(parameters));
    } else if (open) {
      const isFromProject = outer.chain.length > 0 && !this.isInClientEvent;
      if (isFromProject)
        open.effects.noteCall(`${callee.file.record.name}:${callee.file.sourceLine(callee.start)}`, parameters);
      return body(...parameters);
    }
    // Whoever has called the test's code, what it calls in turn is no background work.
    return this.context.run(TEST, body, ...parameters);
  }

  /** The proxy sees nothing of a fake that is left alone, and without this a test that uses one would count as judged. */
  callFake(callee, body, parameters) {
    const [outer] = this.current();
    if (this.isInFake) return body(...parameters);
    if (this.isInBody && outer.chain.length > 0 && !callee.isConstructor) {
      const caller = this.sources.stack().find((call) => call.file !== callee.file.record.file);
      if (caller?.role === 'project') {
        const name = callee.file.record.file.split('/node_modules/').at(-1).split('/')[0];
        this.noteUnjudged(this.sources.nameOf(caller.file), caller.line, `they go to a fake, ${name}`, 1);
      }
    }
    this.isInFake = true;
    try {
      return body(...parameters);
    } finally {
      this.isInFake = false;
    }
  }

  /** Each instrumented generator passes its steps through this. A step that the test asks for is an operation. */
  steps(key, receiver, generator) {
    if (this.sources.functionOf(key).role !== 'project') return generator;
    let unfinished;
    let firstStep;
    const step = (method) => (value) => {
      const advance = () => {
        const [, operation] = this.current();
        firstStep ??= operation?.id;
        if (operation) operation.generator = firstStep;
        const result = generator[method](value);
        // A coroutine yields what it waits for. If that ended the operation, its read and its write could not race.
        unfinished = !result.done && isThenable(result.value) ? this.context.getStore() : undefined;
        if (unfinished?.operation) unfinished.operation.awaits = 'step';
        return result;
      };
      if (unfinished?.operation?.isOpen) return this.perform(unfinished, {}, advance, []);
      // Within an operation, the commands count as those of the function that drives the generator.
      return this.current()[1]?.id ? generator[method](value) : this.call(key, receiver, undefined, advance);
    };
    const steps = { next: step('next'), throw: step('throw'), return: step('return') };
    return { [Symbol.asyncIterator in generator ? Symbol.asyncIterator : Symbol.iterator]: () => steps };
  }

  loopsOf(context) {
    return context.chain.filter((it) => this.loops.has(it.name));
  }

  /** Returns the context of a new operation. */
  begin(outer, ...callees) {
    const operation = new Operation(outer.chain.length > 0, new Effects(this.mocks));
    if (outer.repetition && !outer.repetition.hasBegun) {
      outer.repetition.hasBegun = true;
      operation.repetition = outer.repetition;
    }
    this.open.add(operation);
    return { operation, chain: [...this.loopsOf(outer), ...callees], isTest: outer.isTest && callees.length === 0 };
  }

  identify(operation, name, subjects) {
    const count = (this.counts.get(name) ?? 0) + 1;
    this.counts.set(name, count);
    operation.id = operation.repetition?.id ?? `${name}#${count}`;
    operation.effects.subjects = subjects;
    if (operation.id === this.target) this.onTarget();
  }

  /** Runs the outermost function of an operation, and arranges for the end of the operation. */
  perform(context, callee, body, parameters) {
    const { operation } = context;
    const callback = callee.takesCallback ? this.watchCallback(operation, parameters) : undefined;
    let result;
    operation.awaits = undefined;
    try {
      result = this.context.run(context, body, ...parameters);
    } catch (error) {
      this.end(operation, RAISED);
      throw error;
    }
    if (operation.awaits === 'step') return result;
    if (types.isPromise(result)) return this.followPromise(operation, result);
    operation.returned = { value: result };
    if (isThenable(result)) {
      this.followThenable(context, result);
    } else if (callback && !callback.wasCalled) {
      operation.awaits = 'callback';
    } else {
      operation.awaits = 'replies';
      operation.settling = this.settle(operation, operation.returned);
    }
    return result;
  }

  /** Replaces the last function among the arguments with one that ends the operation. */
  watchCallback(operation, parameters) {
    const position = parameters.findLastIndex(isFunction);
    if (position < 0) return undefined;
    const [caller] = this.current();
    const state = { wasCalled: false };
    const apply = (callback, receiver, values) => {
      state.wasCalled = true;
      // A function that returns a promise may call its argument for other reasons, such as work under a lock.
      const isEnd = operation.awaits === 'callback' || (operation.awaits === 'promise' && values[0] === null);
      if (isEnd) {
        this.end(operation, outcomeOfCallback(values));
        return this.context.run(caller, () => Reflect.apply(callback, receiver, values));
      }
      if (operation.isOpen) operation.effects.noteCall('callback', values);
      return Reflect.apply(callback, receiver, values);
    };
    parameters[position] = new Proxy(parameters[position], { apply });
    return state;
  }

  followPromise(operation, promise) {
    operation.awaits = 'promise';
    operation.promise = promise;
    const followed = promise.then(
      (value) => this.settle(operation, { value })?.then(() => value) ?? value,
      (error) => this.settle(operation, RAISED)?.then(() => Promise.reject(error)) ?? Promise.reject(error),
    );
    // The caller should wait until the operation has settled, but a promise that carries methods cannot be replaced.
    if (Object.getOwnPropertyNames(promise).length === 0 && promise.constructor.name === 'Promise') return followed;
    // The caller gets the rejection through the original.
    followed.then(undefined, () => {});
    return promise;
  }

  /** A query builder starts its work at each call of `then`, so this has to wait for the caller's call. */
  followThenable(context, thenable) {
    const { operation } = context;
    const { then } = thenable;
    const own = Object.getOwnPropertyDescriptor(thenable, 'then');
    const follow = (onValue, onError) => {
      if (own) Object.defineProperty(thenable, 'then', own);
      else delete thenable.then;
      operation.awaits = 'promise';
      const [caller] = this.current();
      const ending = (outcome, handler) => (value) => {
        this.end(operation, outcome ?? { value });
        return this.context.run(caller, handler, value);
      };
      const rethrow = (error) => {
        throw error;
      };
      const handlers = [ending(undefined, onValue ?? ((value) => value)), ending(RAISED, onError ?? rethrow)];
      return this.context.run(context, () => then.apply(thenable, handlers));
    };
    operation.awaits = 'thenable';
    Reflect.defineProperty(thenable, 'then', { value: follow, configurable: true, writable: true });
  }

  /** Ends the operation when its commands have their replies. Returns a promise if that takes time. */
  settle(operation, outcome, waited = 0) {
    const isWaiting = operation.isOpen && operation.pendingReplies > 0 && waited < SETTLING_MILLISECONDS_MAX;
    return isWaiting ? sleep(1).then(() => this.settle(operation, outcome, waited + 1)) : this.end(operation, outcome);
  }

  end(operation, { hasRaised, value, text, isUnknown }) {
    if (!operation.isOpen) return;
    operation.isOpen = false;
    this.open.delete(operation);
    operation.repetition?.onEnd();
    if (!operation.hasSent) return;
    this.control.ask('end', {
      operation: operation.id,
      result: hasRaised ? null : (text ?? describe(value)),
      effects: operation.effects.summary(),
      logs: operation.logs,
      is_repeatable: !isUnknown && this.repetitions.noteEnd(operation),
      is_opaque: Boolean(isUnknown) || isOpaque(value) || operation.effects.mayHideError(),
    });
  }

  /** Called when the test's body has ended. */
  async endBody() {
    await Promise.all([...this.open].map((operation) => operation.settling));
    for (const operation of this.open) {
      // Nobody has waited for it, and nothing is under way. If it stayed open, it would look like a call that hangs.
      const isAbandoned = ['callback', 'thenable'].includes(operation.awaits) && operation.pendingReplies === 0;
      if (isAbandoned) this.end(operation, { isUnknown: true });
    }
  }

  /** Middleware returns before the handler has finished, so the whole request has to be the operation. */
  trackWebRequests() {
    const tracker = this;
    http.Server.prototype.emit = function (event, ...parameters) {
      const emit = () => EventEmitter.prototype.emit.call(this, event, ...parameters);
      if (event !== 'request' || !tracker.isInBody || tracker.current()[1]?.id) return emit();
      const [request, response] = parameters;
      const context = tracker.begin({ ...UNKNOWN, repetition: request.socket?.squallContext?.repetition });
      tracker.identify(context.operation, 'web request', []);
      if (request.socket) tracker.repetitions.noteWebRequest(context.operation, this, request);
      const { write, end } = response;
      const textOf = (chunk) =>
        typeof chunk === 'string' || types.isUint8Array(chunk) ? String(Buffer.from(chunk)) : '';
      let body = '';
      response.write = function (chunk, ...rest) {
        body = wellFormed(body + textOf(chunk));
        return write.call(this, chunk, ...rest);
      };
      response.end = function (chunk, ...rest) {
        // Session middleware sets its cookie when the headers are written, which may be now.
        const result = end.call(this, chunk, ...rest);
        const headers = this._header?.match(/^(location|set-cookie):.*/gim) ?? [];
        const text = wellFormed([this.statusCode, ...headers, body + textOf(chunk)].join(' ').trim());
        tracker.end(context.operation, this.statusCode >= 500 ? RAISED : { text });
        return result;
      };
      return tracker.context.run(context, emit);
    };
  }

  /** An error that the project emits has been reported. One that a client emits says nothing about a single call. */
  trackErrorEvents() {
    const tracker = this;
    const { emit } = EventEmitter.prototype;
    EventEmitter.prototype.emit = function (event, ...parameters) {
      const [, open] = tracker.current();
      if (!open) return emit.call(this, event, ...parameters);
      const { isInClientEvent } = tracker;
      tracker.isInClientEvent ||= isMachinery(this) && /error|close|end|connect|ready/.test(String(event));
      const isHeard = EventEmitter.prototype.listenerCount.call(this, event) > 0;
      if (isHeard && !tracker.isInClientEvent && /error|fail/i.test(String(event))) {
        open.effects.noteCall(`event ${String(event)}`, parameters);
      }
      try {
        return emit.call(this, event, ...parameters);
      } finally {
        tracker.isInClientEvent = isInClientEvent;
      }
    };
  }

  /** The console and most loggers end in one of the two standard streams. */
  trackLogs() {
    for (const stream of [process.stdout, process.stderr]) {
      const { write } = stream;
      stream.write = (...parameters) => {
        this.noteLog();
        return write.apply(stream, parameters);
      };
    }
  }

  noteLog() {
    const [, open] = this.current();
    if (open?.hasSent) open.logs++;
  }

  /** Where the command comes from that is being queued. */
  origin() {
    const [context, open] = this.current();
    const origin = { frames: context.chain.length > 0 ? this.sources.frames(context.chain) : [] };
    const calls = context.chain.length > 0 ? [] : this.sources.stack();
    // The innermost one counts, since a callback of the test has the project's function above it.
    const caller = calls.find((it) => it.role === 'project' || it.role === 'test');
    const shown = caller ?? calls.find((it) => !CLIENT_PACKAGE.test(it.file));
    if (shown) origin.caller = this.sources.frameOf(shown);

    if (open?.id) {
      open.hasSent = true;
      open.effects.noteRequest();
      const { id, generator, isBackground, repetition } = open;
      return { ...origin, operation: id, generator, background: isBackground, repetition: repetition?.number };
    }
    if (!this.isInBody) return { ...origin, sender: 'fixture' };
    if (context.chain.length > 0) {
      const isInLoop = this.loops.has(context.chain.at(-1).name);
      const doubt = isInLoop
        ? 'a long-running loop sends them itself'
        : 'they are sent after the call that has started them';
      return { ...origin, doubt };
    }
    if (caller?.role === 'project') {
      const doubt = caller.isInstrumented ? 'no tracked function sends them' : 'their file could not be instrumented';
      return { ...origin, doubt };
    }
    return caller || context.isTest ? { ...origin, sender: 'test' } : origin;
  }

  /** Keeps the current operation open until the command has its reply. */
  awaitReply(promise) {
    const [, operation] = this.current();
    if (!operation) return;
    operation.pendingReplies++;
    const done = () => operation.pendingReplies--;
    promise.then(done, done);
  }

  noteUnjudged(file, line, reason, commands) {
    const key = `${file}:${line} ${reason}`;
    if (!this.unjudged.has(key)) this.unjudged.set(key, { file, line, reason, commands: 0 });
    this.unjudged.get(key).commands += commands;
  }

  noteUninstrumented([file, error]) {
    this.noteUnjudged(file, 0, wellFormed(`it could not be instrumented: ${error}`), 0);
  }
}

// These also run outside of `call`: when a promise settles, or when a client queues a command.
contain(Tracker, ['end', 'awaitReply']);
contain(Tracker, ['origin'], {});

/** An entry of a chain. It stands for one call of the function, so that `Sources.frames` can note where that was made. */
function callOf({ key, name, file, start }) {
  return { key, name, file, start, site: undefined };
}

function subjectsOf(receiver, parameters) {
  // A function of a sloppy script that is called without a receiver gets the global object.
  const own = receiver && !types.isProxy(receiver) && Object.hasOwn(receiver, '__squall') ? undefined : receiver;
  return [['this', own], ...parameters.map((value, position) => [`argument ${position + 1}`, value])];
}

function isFunction(value) {
  return typeof value === 'function';
}

function isThenable(value) {
  for (let it = value; typeof it === 'object' && it !== null && !types.isProxy(it); it = Object.getPrototypeOf(it)) {
    if (Object.hasOwn(it, 'then')) return typeof Object.getOwnPropertyDescriptor(it, 'then').value === 'function';
  }
  return false;
}

/** By the convention of Node.js, the first argument of a callback is the error. */
function outcomeOfCallback(values) {
  if (isError(values[0])) return RAISED;
  return { value: values[0] == null && values.length <= 2 ? values[1] : values };
}

module.exports = { Tracker };
