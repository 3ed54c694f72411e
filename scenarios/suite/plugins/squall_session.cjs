'use strict';
// Serves the orders of `squall test` for any test runner of Node.js. `src/session/plugins.rs` describes the messages.
//
// A runner's plugin passes an object to `Session.serve` that has the runner's `name`, its test `files`, perhaps the files
// that it has `leftOut` with the reasons and the `globals` that its runs share, and a method `load(file, run)`. That loads
// the file anew, offers its tests to `run.choose`, and runs those that are kept.

const { once } = require('events');
const { readSync, writeSync } = require('fs');
const net = require('net');
const { setImmediate: nextTurn, setTimeout: sleep } = require('timers/promises');
const { stripVTControlCharacters } = require('util');
const v8 = require('v8');
const threads = require('worker_threads');
const { notePluginError, onPluginError } = require('./squall_errors.cjs');
const { parser } = require('./squall_instrumenter.cjs');
const { Entropy, Leftovers } = require('./squall_isolation.cjs');
const { Tracker } = require('./squall_operations.cjs');
const { Repetitions } = require('./squall_repetitions.cjs');
const { wellFormed } = require('./squall_results.cjs');
const { Sources } = require('./squall_sources.cjs');

const NODE_VERSION_MIN = 26;
const LINGER_POLL_MILLISECONDS = 100;
const CONNECTING_MILLISECONDS_MAX = 200;
// A client that has connected needs a few more round trips until it is ready.
const GREETING_MILLISECONDS = 20;
// Node.js never frees an ES module. Beyond this, the process ends after a run, and the session starts the command again.
const HEAP_GROWTH_BYTES_MAX = 600 << 20;
const STACK_LINES_MAX = 20;
const THREAD_CHANNEL = 'squall-unjudged';
// Test runners replace this to keep tests from ending the process.
const exit = process.exit.bind(process);

/** The connection to the session. It blocks, so that nothing else happens while the session reads the data. */
class Control {
  async connect({ host, port }) {
    this.socket = new net.Socket().pause();
    await once(require('./squall_node.cjs').connect.call(this.socket, port, host), 'connect');
    this.socket._handle.setBlocking(true);
  }

  ask(event, details) {
    const { fd } = this.socket._handle;
    const message = Buffer.from(`${JSON.stringify({ event, ...details })}\n`);
    for (let written = 0; written < message.length; ) written += writeSync(fd, message, written);
    let answer = Buffer.alloc(0);
    while (answer.at(-1) !== 10) {
      const chunk = Buffer.alloc(4096);
      const length = readSync(fd, chunk);
      if (length === 0) exit(1);
      answer = Buffer.concat([answer, chunk.subarray(0, length)]);
    }
    return JSON.parse(answer);
  }
}

/** One loading of a file, with the run of the test that the order names, if it names one. */
class Run {
  constructor(session, order) {
    this.session = session;
    this.order = order;
    // A fault may delay the test, and only the session decides what counts as a hang.
    this.timeoutMilliseconds = order.timeout_seconds ? order.timeout_seconds * 1000 : undefined;
    this.ids = [];
    this.chosen = undefined;
    this.hasStarted = false;
    this.hasPluginError = false;
    this.cleansUpOutside = false;
    this.outcome = undefined;
    this.error = undefined;
  }

  /** Takes the enabled tests of the file, each as its titles and any object. Returns the objects of those that have to run. */
  choose(entries) {
    const { test, file, companions } = this.order;
    const tests = new Map();
    for (const [titles, object] of entries) {
      const name = wellFormed([this.session.sources.nameOf(file), ...titles].join(' > '));
      let id = name;
      for (let count = 2; tests.has(id); count++) id = `${name} (${count})`;
      tests.set(id, object);
    }
    this.ids = [...tests.keys()];
    this.chosen = tests.get(test);
    if (this.chosen === undefined) return new Set();
    this.start();
    const all = [...tests.values()];
    const position = all.indexOf(this.chosen);
    return new Set(companions === 'file' ? all : all.slice(companions === 'earlier' ? 0 : position, position + 1));
  }

  start() {
    this.hasStarted = true;
    this.session.control.ask('start');
    this.session.entropy.reseed(`test ${this.order.take}`);
  }

  /**
   * Is called before each test and its `beforeEach` hooks. In a plain run, a client connects while earlier tests run,
   * but in the simulator those take no time. A test that passes alone gets no such wait, since it may itself be
   * listening for the client's `connect` event.
   */
  async letClientsConnect() {
    if (this.order.companions === 'none') return;
    // A new client opens its socket only after the code that has made it has run to its end.
    await nextTurn();
    const isConnecting = () => [...this.session.leftovers.sockets].some((socket) => socket.connecting);
    if (!isConnecting()) return;
    for (let waited = 0; waited < CONNECTING_MILLISECONDS_MAX && isConnecting(); waited++) await sleep(1);
    await sleep(GREETING_MILLISECONDS);
  }

  beginBody() {
    this.session.control.ask('body', { running: true });
    this.session.tracker.isInBody = true;
    // Only a run with a fault has a timeout that is long enough to survive a skip at the wrong moment.
    const { direct, leftovers, clockControl } = this.session;
    if (direct && this.timeoutMilliseconds) this.skipper ??= new direct.clock.Skipper(leftovers, clockControl);
  }

  /** It may be called more than once, since a body that times out ends for the runner before it ends by itself. */
  async endBody() {
    const { control, tracker, run } = this.session;
    if (run !== this || !tracker.isInBody) return;
    this.ending ??= (async () => {
      await tracker.endBody();
      while (this.order.lingers && control.ask('linger').wait) await sleep(LINGER_POLL_MILLISECONDS);
      await tracker.repetitions.pause(() => this.session.noteUncaught());
      tracker.repetitions.outside.isCleaningUp = true;
      tracker.isInBody = false;
      control.ask('body', { running: false });
    })();
    await this.ending;
  }

  /** The test, a hook or the loading has failed. The first error is most likely the cause of the others. */
  fail(error) {
    this.error ??= describeFailure(error);
  }

  /** The test has ended. Unless something has failed, it has `passed` or was `skipped`. */
  finish(outcome) {
    this.outcome = outcome;
  }

  report() {
    // A test that has silently not run would count as one without commands.
    if (this.chosen === undefined)
      this.fail('its file no longer has a test of this name. Does the name have a random part?');
    if (!this.outcome && !this.error) notePluginError('a test that its runner did not start');
    const failure = this.session.tracker.clients.needsSimulator() ? 'needs-simulator' : 'failed';
    return { outcome: this.error || !this.outcome ? failure : this.outcome, message: this.error ?? '' };
  }
}

class Session {
  /** Connects to the session that `takeSettings` has described, and begins to track this process. */
  static async open(settings, sources = new Sources(settings.sources)) {
    try {
      parser();
    } catch (error) {
      await refuse(
        settings,
        `this Node.js has no parser for JavaScript (${firstWords(error)}). Install the package acorn`,
      );
    }
    const control = new Control();
    await control.connect(settings);
    const clockControl = settings.is_simulated ? undefined : new Control();
    await clockControl?.connect({ host: settings.host, port: require('./squall_direct.cjs').clockPort });
    return new Session(settings, sources, control, clockControl);
  }

  constructor(settings, sources, control, clockControl) {
    this.settings = settings;
    this.control = control;
    this.sources = sources;
    this.tracker = new Tracker(settings, this.sources, control);
    this.direct = this.tracker.clients.direct;
    this.clockControl = clockControl;
    this.entropy = new Entropy(this.direct?.seed);
    // While a test waits for something that never happens, the process must not end for lack of work.
    setInterval(() => {}, 2 ** 30);
    this.leftovers = new Leftovers(this.sources);
    if (settings.is_simulated) listenWithoutIpv6();
    this.tracker.repetitions = new Repetitions(this);
    this.run = undefined;
    this.fromThreads = new threads.BroadcastChannel(THREAD_CHANNEL);
    Object.defineProperty(globalThis, '__squall', { value: this.tracker });
    onPluginError((message) => this.notePluginError(message));
    // Between two runs, the runner has no handlers for what the last one still throws.
    for (const event of ['uncaughtException', 'unhandledRejection']) process.on(event, () => this.noteUncaught());
  }

  notePluginError(message) {
    if (!this.run || this.run.hasPluginError) return;
    this.control.ask('plugin-error', { message: wellFormed(message) });
    this.run.hasPluginError = true;
  }

  noteUncaught() {
    if (this.tracker.isInBody) this.control.ask('uncaught');
  }

  /** Never returns. `runner.quit`, if there is one, is called before the process ends. */
  async serve(runner) {
    try {
      await this.obey(runner);
    } catch (error) {
      this.control.ask('problem', { message: `the plugin for ${runner.name} has failed: ${firstWords(error.stack)}` });
      exit(1);
    }
    // The handlers of the last run for `exit` could send what its repeated calls have left in memory.
    runner.globals?.restore();
    runner.quit?.();
    exit(0);
  }

  async obey(runner) {
    this.sources.addTestFiles(runner.files);
    await runner.prepare?.();
    const heapBytesMax = v8.getHeapStatistics().used_heap_size + HEAP_GROWTH_BYTES_MAX;
    let order = this.control.ask('hello', { name: runner.name, isolation: 'reload' });
    while (order.order !== 'quit') {
      if (order.order === 'list') {
        order = this.control.ask('tests', await this.list(runner));
        continue;
      }
      process.stdout.write(`${order.heading}\n`);
      const run = await this.perform(order, (it) => runner.load(order.file, it));
      // The session only hears the outcome of a run that has started.
      if (!run.hasStarted) run.start();
      const { clients, unjudged, repetitions } = this.tracker;
      this.control.ask('done', {
        ...run.report(),
        redirected: clients.hasRedirected,
        unjudged: [...unjudged.values()],
        has_unwatched_way: repetitions.outside.hasUnwatchedWay(),
        cleans_up_outside: run.cleansUpOutside,
      });
      if (v8.getHeapStatistics().used_heap_size > heapBytesMax) return;
      order = this.control.ask('ready');
    }
  }

  async list(runner) {
    const tests = [];
    const errors = [];
    for (const file of [...runner.files].sort()) {
      const { ids, error } = await this.perform({ file }, (run) => runner.load(file, run));
      tests.push(...ids.map((id) => ({ id, file })));
      if (error) errors.push([this.sources.nameOf(file), error]);
    }
    const unmapped = this.sources.unmappedFiles();
    const notes = [];
    if (unmapped.length > 0) {
      notes.push(
        `Line numbers may be wrong in ${unmapped.slice(0, 3).join(', ')}: the compiler writes no source maps.`,
      );
    }
    const hasUnwatchedWay = this.tracker.repetitions.outside.hasUnwatchedWay();
    return { tests, errors, notes, left_out: runner.leftOut, has_unwatched_way: hasUnwatchedWay };
  }

  /** Calls `action` with a fresh run, and cleans up after it. Without an order to run a test, files are only loaded. */
  async perform(details, action) {
    const order = { take: 0, redirects: true, ...details };
    const run = new Run(this, order);
    this.run = run;
    process.exitCode = undefined;
    this.entropy.reseed(`loading ${order.take}`);
    this.tracker.reset(order, () => {
      this.control.ask('begin');
      this.entropy.reseed(`target ${order.take}`);
    });
    this.tracker.repetitions.reset(order);
    const { settings, sources } = this;
    threads.setEnvironmentData('squall', {
      settings,
      root: sources.root,
      redirects: order.redirects,
      channelName: THREAD_CHANNEL,
    });
    try {
      await action(run);
    } catch (error) {
      run.fail(error);
    }
    await run.endBody();
    run.skipper?.stop();
    await this.leftovers.close();
    this.tracker.clients.noteUnsent();
    run.cleansUpOutside = this.tracker.repetitions.outside.endRun();
    for (let next; (next = threads.receiveMessageOnPort(this.fromThreads)); )
      this.tracker.noteUnjudged(...next.message);
    return run;
  }
}

/** The settings of the session. A test runner that a test starts is no part of it, and finds the variable empty. */
async function takeSettings() {
  const settings = JSON.parse(process.env.SQUALL_PLUGIN);
  process.env.SQUALL_PLUGIN = '';
  await requireVersion(settings, 'Node.js', process.versions.node, NODE_VERSION_MIN);
  return settings;
}

/** Refuses the run if the major version of Node.js or of a runner is too low. */
async function requireVersion(settings, name, version, majorMin) {
  if (parseInt(version, 10) >= majorMin) return;
  await refuse(settings, `this is ${name} ${version}, but the plugin needs ${majorMin} or later`);
}

/** Makes the whole run inconclusive, and ends the process. */
async function refuse(settings, message) {
  const control = new Control();
  await control.connect(settings);
  control.ask('problem', { message });
  exit(1);
}

function firstWords(error) {
  const text = stripVTControlCharacters(String(error?.message || error?.stack || error));
  return (
    wellFormed(
      text
        .trim()
        .split(/\s*\n\s*/, 3)
        .join(' '),
    ) || 'an error without a message'
  );
}

/** The text of a failure as the session takes it: one line, and then the stack without the plugin and Node.js. */
function describeFailure(error) {
  // A plugin throws the text of an earlier failure again for each test of a file that could not be loaded.
  if (typeof error === 'string' && error) return wellFormed(error);
  const lines = stripVTControlCharacters(String(error?.stack ?? '')).split('\n');
  const shown = lines.filter((line) => line.trim() && !line.includes(__dirname) && !/[ (]node:/.test(line));
  return wellFormed([firstWords(error), ...shown.slice(0, STACK_LINES_MAX)].join('\n'));
}

/** `::` stands for all addresses. The simulator has only those of IPv4, and would refuse the socket. */
function listenWithoutIpv6() {
  const { listen } = net.Server.prototype;
  const withIpv4 = (parameter) => {
    if (parameter === '::') return '0.0.0.0';
    return parameter?.host === '::' && !parameter.ipv6Only ? { ...parameter, host: '0.0.0.0' } : parameter;
  };
  net.Server.prototype.listen = function (...parameters) {
    return listen.apply(this, parameters.map(withIpv4));
  };
}

module.exports = { Session, refuse, requireVersion, takeSettings };
