'use strict';
// The plugin of `squall test` for jest. NODE_OPTIONS loads it into each process of Node.js, but it acts only where jest
// is about to run tests. There it replaces the run of all files with a loop that runs single tests on order.
//
// Node.js cannot fork. Jest loads all modules anew for each file, so a run only has to close what the last one left open.
// `src/session/plugins.rs` describes the messages.

const asyncHooks = require('async_hooks');
const crypto = require('crypto');
const { once } = require('events');
const fs = require('fs');
const Module = require('module');
const net = require('net');
const path = require('path');
const { setTimeout: sleep } = require('timers/promises');
const vm = require('vm');
const { Tracker, wellFormed } = require('./squall_operations.cjs');
const { Sources } = require('./squall_sources.cjs');

const LINGER_POLL_MILLISECONDS = 100;
// The modules of the client libraries that are patched, and the method of the tracker for each.
const PATCHES = [
  [/\/(ioredis|iovalkey)\/built\/(Redis|redis\/index)\.js$/, 'patchIoredis'],
  [/\/@redis\/client\/dist\/lib\/client\/commands-queue\.js$/, 'patchNodeRedisQueue'],
  [/\/@redis\/client\/dist\/lib\/(client\/RESP2|RESP)\/encoder\.js$/, 'patchNodeRedisEncoder'],
];

/** The connection to the session. It blocks, so that nothing else happens while the session reads the data. */
class Control {
  async connect({ host, port }) {
    this.socket = new net.Socket().pause();
    await once(this.socket.connect(port, host), 'connect');
    this.socket._handle.setBlocking(true);
  }

  ask(event, details) {
    const { fd } = this.socket._handle;
    const message = Buffer.from(`${JSON.stringify({ event, ...details })}\n`);
    for (let written = 0; written < message.length; ) written += fs.writeSync(fd, message, written);
    let answer = Buffer.alloc(0);
    while (answer.at(-1) !== 10) {
      const chunk = Buffer.alloc(4096);
      const length = fs.readSync(fd, chunk);
      if (length === 0) process.exit(1);
      answer = Buffer.concat([answer, chunk.subarray(0, length)]);
    }
    return JSON.parse(answer);
  }
}

/** V8 and OpenSSL keep their random state in memory, where the simulator cannot reseed it. This takes their place. */
class Entropy {
  constructor() {
    this.base = crypto.randomBytes(16).toString('hex');
    this.reseed('');
    const fill = (buffer, offset = 0, size = buffer.byteLength - offset) => {
      this.bytes(size).copy(new Uint8Array(buffer.buffer ?? buffer, (buffer.byteOffset ?? 0) + offset, size));
      return buffer;
    };
    const randomUUID = () =>
      this.bytes(16).toString('hex').replace(/(.{8})(.{4}).(.{3}).(.{3})(.{12})/, '$1-$2-4$3-8$4-$5');
    const withCallback = (value, callback) => (callback ? process.nextTick(callback, null, value) : value);
    crypto.randomBytes = (size, callback) => withCallback(this.bytes(size), callback);
    crypto.randomFillSync = fill;
    crypto.randomUUID = randomUUID;
    crypto.randomInt = (...parameters) => {
      const [max, min = 0] = parameters.filter((it) => typeof it === 'number').reverse();
      const callback = parameters.find((it) => typeof it === 'function');
      return withCallback(min + Math.floor(this.fraction() * (max - min)), callback);
    };
    Object.assign(crypto.webcrypto, { getRandomValues: (buffer) => fill(buffer), randomUUID });
  }

  reseed(name) {
    const key = crypto.createHash('sha256').update(`${this.base} ${name}`).digest();
    this.stream = crypto.createCipheriv('aes-256-ctr', key, Buffer.alloc(16));
  }

  bytes(size) {
    return this.stream.update(Buffer.alloc(size));
  }

  fraction() {
    return this.bytes(6).readUIntBE(0, 6) / 2 ** 48;
  }
}

/** The sockets, servers and timers of a run. If they stayed, a listener of one run would take part in the next. */
class Leftovers {
  constructor(tracker) {
    this.sockets = new Set();
    this.servers = new Set();
    this.timers = new Set();
    const { sockets, servers, timers } = this;
    const { connect } = net.Socket.prototype;
    net.Socket.prototype.connect = function (...parameters) {
      const [first] = parameters.flat();
      sockets.add(this);
      tracker.guard(this, this.encrypted ? undefined : (first?.port ?? first));
      return connect.apply(this, parameters);
    };
    const { listen } = net.Server.prototype;
    net.Server.prototype.listen = function (...parameters) {
      servers.add(this.on('connection', (socket) => sockets.add(socket)));
      return listen.apply(this, parameters);
    };
    const init = (_id, type, _trigger, resource) => type === 'Timeout' && timers.add(resource);
    asyncHooks.createHook({ init }).enable();
  }

  async close() {
    // A client that is not told of the end does not reconnect.
    for (const socket of this.sockets) socket.removeAllListeners().on('error', () => {}).destroy();
    for (const server of this.servers) server.close(() => {});
    await sleep(1);
    for (const timer of this.timers) clearTimeout(timer);
    for (const all of [this.sockets, this.servers, this.timers]) all.clear();
  }
}

/** Reading and compiling the libraries again would be most of a run. A script, unlike a function, fits any sandbox. */
function cacheLibraries() {
  const isLibrary = (file) => typeof file === 'string' && file.includes('/node_modules/');
  const texts = new Map();
  const { readFileSync } = fs;
  const readCached = (file, encoding) => {
    if (!isLibrary(file) || encoding !== 'utf8') return readFileSync(file, encoding);
    if (!texts.has(file)) texts.set(file, readFileSync(file, encoding));
    return texts.get(file);
  };
  // Jest reads through its own copy of `fs`.
  for (const { id, exports } of Object.values(Module._cache)) {
    if (id.endsWith('/graceful-fs/graceful-fs.js')) exports.readFileSync = readCached;
  }
  const scripts = new Map();
  const { compileFunction } = vm;
  vm.compileFunction = (code, parameters, options) => {
    // A dynamic import is bound to the sandbox for which it was compiled.
    if (!isLibrary(options?.filename) || !options.parsingContext || code.includes('import(')) {
      return compileFunction(code, parameters, options);
    }
    const key = `${options.filename} ${parameters}`;
    if (scripts.get(key)?.code !== code) {
      const script = new vm.Script(`(function (${parameters}) {${code}\n})`, { filename: options.filename });
      scripts.set(key, { code, script });
    }
    return scripts.get(key).script.runInContext(options.parsingContext);
  };
}

/** Serves the orders of `squall test`. */
class Session {
  constructor(settings, files, runFile) {
    this.settings = settings;
    // By path.
    this.files = files;
    this.runFile = runFile;
    this.control = new Control();
    this.sources = new Sources(settings.sources, new Set(files.keys()));
    this.tracker = new Tracker(this.sources, settings.redis_ports, this.control);
  }

  async serve(runnerModule) {
    await this.control.connect(this.settings);
    await this.instrumentSources(runnerModule);
    cacheLibraries();
    this.entropy = new Entropy();
    this.leftovers = new Leftovers(this.tracker);
    // Between two runs, jest has no handlers for what the last one still throws.
    process.on('uncaughtException', () => {}).on('unhandledRejection', () => {});
    let order = this.control.ask('hello', { name: 'jest', isolation: 'reload' });
    while (order.order !== 'quit') {
      order = order.order === 'list' ? await this.list() : await this.run(order);
    }
    process.exit(0);
  }

  async instrumentSources(runnerModule) {
    const from = (file, name) => Module.createRequire(file).resolve(name);
    const transformPath = from(runnerModule, '@jest/transform');
    const parser = require(from(from(transformPath, '@babel/core'), '@babel/parser'));
    const change = (file, transformed) => {
      const patch = PATCHES.find(([pattern]) => pattern.test(file));
      if (patch) return { ...transformed, code: `${transformed.code}\n;globalThis.__squall?.${patch[1]}(exports);` };
      // Jest also uses its transformers for code outside of the tests' sandbox, such as a custom environment.
      if (!this.isInSandbox || !this.sources.isProject(file)) return transformed;
      return { ...transformed, code: this.sources.instrument(file, transformed, parser) };
    };
    const [{ context }] = this.files.values();
    const prototype = Object.getPrototypeOf(await require(transformPath).createScriptTransformer(context.config));
    const { transform, transformAsync } = prototype;
    prototype.transform = function (file, ...rest) {
      return change(file, transform.call(this, file, ...rest));
    };
    prototype.transformAsync = async function (file, ...rest) {
      return change(file, await transformAsync.call(this, file, ...rest));
    };
  }

  async list() {
    const tests = [];
    const errors = [];
    for (const file of [...this.files.keys()].sort()) {
      const { ids, error } = await this.load({ file, take: 0 });
      tests.push(...ids.map((id) => ({ id, file })));
      if (error) errors.push([path.relative(process.cwd(), file), error]);
    }
    return this.control.ask('tests', { tests, errors });
  }

  async run(order) {
    const { outcome, error } = await this.load(order);
    this.control.ask('done', { outcome: error ? 'failed' : outcome, message: error ?? '' });
    return this.control.ask('ready');
  }

  /** Loads a file, and runs the test of the order, if it names one. */
  async load(order) {
    this.order = order;
    this.result = { ids: [], outcome: 'skipped', error: undefined };
    this.entropy.reseed(`loading ${order.take}`);
    this.tracker.reset(order.target, () => {
      this.control.ask('begin');
      this.entropy.reseed(`target ${order.take}`);
    });
    const failure = await this.runFile(this.files.get(order.file));
    this.isInSandbox = false;
    await this.leftovers.close();
    return { ...this.result, error: this.result.error ?? (failure && firstWords(failure)) };
  }

  /** Jest has made the sandbox for a file. */
  enter(environment) {
    this.isInSandbox = true;
    Object.defineProperty(environment.global, '__squall', { value: this.tracker });
    environment.global.Math.random = () => this.entropy.fraction();
    const own = environment.handleTestEvent?.bind(environment);
    environment.handleTestEvent = async (event, state) => {
      // Jest does not wait for the handlers of some events, so this one comes first.
      const handled = this.handle(event, state);
      await own?.(event, state);
      await handled;
    };
  }

  async handle(event, state) {
    if (event.name === 'run_start') {
      this.choose(state);
    } else if (event.name === 'error' && this.tracker.isInTest) {
      this.control.ask('uncaught');
    } else if (event.test === undefined || event.test !== this.chosen) {
      return;
    } else if (event.name === 'test_fn_start') {
      this.tracker.isInTest = true;
    } else if (event.name === 'test_fn_success' || event.name === 'test_fn_failure') {
      while (this.order.lingers && this.control.ask('linger').wait) await sleep(LINGER_POLL_MILLISECONDS);
      this.tracker.isInTest = false;
    } else if (event.name === 'test_done') {
      const [error] = event.test.errors.flat().filter(Boolean);
      this.result.outcome = 'passed';
      this.result.error = error && firstWords(error);
    }
  }

  /** Lists the tests of the file, and removes all but those of the order. */
  choose(state) {
    const { order } = this;
    const tests = enabledTests(state, path.relative(process.cwd(), order.file));
    const all = [...tests.values()];
    this.result.ids = [...tests.keys()];
    this.chosen = tests.get(order.test);
    const position = all.indexOf(this.chosen);
    keepOnly(state.rootDescribeBlock, all.slice(order.with_predecessors ? 0 : Math.max(position, 0), position + 1));
    if (!this.chosen) return;
    // A fault may delay the test, and only the session decides what counts as a hang.
    if (order.timeout_seconds) this.chosen.timeout = order.timeout_seconds * 1000;
    this.control.ask('start');
    this.entropy.reseed(`test ${order.take}`);
  }
}

/** The tests that jest would run, by ID. */
function enabledTests(state, file) {
  const tests = new Map();
  const visit = (block, names, isFocused) => {
    for (const child of block.children) {
      if (child.mode === 'skip' || child.mode === 'todo') continue;
      const titles = [...names, child.name];
      const isWanted = isFocused || child.mode === 'only';
      if (child.children) {
        visit(child, titles, isWanted);
      } else if ((isWanted || !state.hasFocusedTests) && (state.testNamePattern?.test(titles.join(' ')) ?? true)) {
        const name = wellFormed([file, ...titles].join(' > '));
        let id = name;
        for (let count = 2; tests.has(id); count++) id = `${name} (${count})`;
        tests.set(id, child);
      }
    }
  };
  visit(state.rootDescribeBlock, [], false);
  return tests;
}

/** Returns whether the block still has a test. One without any must not run its hooks. */
function keepOnly(block, tests) {
  block.children = block.children.filter((child) => (child.children ? keepOnly(child, tests) : tests.includes(child)));
  if (block.children.length === 0) block.hooks = [];
  return block.children.length > 0;
}

function firstWords(error) {
  const text = String(error.message ?? error).replace(/\u001b\[[\d;]*m/g, '');
  return wellFormed(text.trim().split(/\s*\n\s*/, 3).join(' ')) || 'an error without a message';
}

let session;
let framework;

/** Replaces the method by which jest's runner runs all files. */
function takeOver(Runner, runnerModule) {
  const { runTests } = Runner.prototype;
  Runner.prototype.runTests = function (tests, watcher) {
    const settings = JSON.parse(process.env.SQUALL_PLUGIN);
    // A jest that a test starts is no part of the session.
    delete process.env.SQUALL_PLUGIN;
    const globalConfig = { ...this._globalConfig, collectCoverage: false, detectOpenHandles: false, silent: true };
    // Nobody listens to this runner, so nothing is reported.
    const runner = new Runner(globalConfig, this._context);
    let failure;
    runner.on('test-file-failure', ([, error]) => void (failure = error));
    runner.on('test-file-success', ([, result]) => void (failure = result.testExecError));
    const configs = new Map();
    const runFile = async (test) => {
      const { config } = test.context;
      if (!configs.has(config)) configs.set(config, { ...config, testRunner: __filename });
      framework = config.testRunner;
      const context = { ...test.context, config: configs.get(config) };
      await runTests.call(runner, [{ ...test, context }], watcher, { serial: true });
      return failure;
    };
    session = new Session(settings, new Map(tests.map((test) => [test.path, test])), runFile);
    return session.serve(runnerModule).catch((error) => {
      console.error(error);
      process.exit(1);
    });
  };
}

if (process.env.SQUALL_PLUGIN) {
  const load = Module._load;
  Module._load = function (request, parent, ...rest) {
    const exported = load.call(this, request, parent, ...rest);
    if (/(^|\/)jest-runner(\/build\/index\.js)?$/.test(request) && exported.default) {
      Module._load = load;
      takeOver(exported.default, Module._resolveFilename(request, parent));
    }
    return exported;
  };
}

// Jest calls this as its test framework, with the sandbox of each file.
module.exports = (globalConfig, config, environment, ...rest) => {
  session.enter(environment);
  const exported = require(framework);
  return (exported.default ?? exported)(globalConfig, config, environment, ...rest);
};
