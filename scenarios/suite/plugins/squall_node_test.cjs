'use strict';
// The plugin of `squall test` for node:test.
//
// `node --test` would start a process for each file. The plugin notes these files, and starts one process for all of them,
// with this file as its script. There the test files get a stand-in for the module node:test, which passes only the chosen
// tests on to the real one, as subtests of a test that stands for the run.

const { AsyncLocalStorage, AsyncResource } = require('async_hooks');
const { spawnSync } = require('child_process');
const fs = require('fs');
const Module = require('module');
const { setImmediate: nextTurn } = require('timers/promises');
const { Globals } = require('./squall_isolation.cjs');
const { ModuleHooks, Modules } = require('./squall_modules.cjs');
const { Session, takeSettings } = require('./squall_session.cjs');

// These would apply to the tests that stand for the session and the run. The plugin applies the filters itself.
const OWN_OPTION =
  /^--(test-(name-pattern|skip-pattern|only|timeout|force-exit|reporter|reporter-destination|coverage-\w+)|experimental-test-coverage)(?:=(.*))?$/s;
const TAKES_NO_VALUE = /only|force-exit|experimental/;

let collected;

/** Notes the file of a process that node:test is about to start, and returns the options for one that does nothing. */
function collect(options) {
  const [program, ...rest] = options.args;
  if (!collected) {
    collected = [];
    process.once('exit', () => launch(rest.slice(0, -1), collected));
  }
  collected.push(rest.at(-1));
  return { ...options, args: [program, '--version'] };
}

/** Runs the session in a process with these options of Node.js. */
function launch(nodeOptions, files) {
  const passed = [];
  const filters = { 'name-pattern': [], 'skip-pattern': [], only: [] };
  for (const rest = [...nodeOptions]; rest.length > 0; ) {
    const option = rest.shift();
    const [isOwn, , name, given] = OWN_OPTION.exec(option) ?? [];
    if (!isOwn) passed.push(option);
    const value = isOwn && (given ?? (TAKES_NO_VALUE.test(option) || rest.shift()));
    filters[name]?.push(value);
  }
  const input = JSON.stringify({ files: files.map((file) => fs.realpathSync(file)), filters });
  const parameters = [...passed, '--test-reporter=dot', __filename];
  process.exitCode =
    spawnSync(process.execPath, parameters, { input, stdio: ['pipe', 'inherit', 'inherit'] }).status ?? 1;
}

/** A file, or a `describe` in it. Its `path` has the position of each block among the children of the one around it. */
class Block {
  constructor(path = '', titles = [], isFocused = false) {
    Object.assign(this, { path, titles, isFocused, children: 0 });
  }

  child(name, options) {
    return new Block(
      `${this.path}${this.children++}/`,
      [...this.titles, name],
      this.isFocused || Boolean(options.only),
    );
  }
}

/** Takes the calls of a file while its tests are listed. */
class Listing {
  constructor(filters) {
    this.filters = filters;
    this.entries = [];
    this.pending = [];
  }

  suite(block, _options, body) {
    this.pending.push(body({ name: block.titles.at(-1), signal: new AbortController().signal }));
  }

  test({ titles, path, isFocused }) {
    const names = [...titles, titles.join(' ')];
    const matches = (text) =>
      names.some((name) => new RegExp(...(/^\/(.*)\/([a-z]*)$/.exec(text)?.slice(1) ?? [text])).test(name));
    const { 'name-pattern': wanted, 'skip-pattern': unwanted, only } = this.filters;
    const isWanted = (wanted.length === 0 || wanted.some(matches)) && !unwanted.some(matches);
    if (isWanted && (isFocused || only.length === 0)) this.entries.push([titles, path]);
  }

  hook() {}
}

/** Takes the calls of a file while one of its tests is run. It has to be made within the test that stands for the run. */
class Execution {
  constructor(real, run, kept) {
    Object.assign(this, { real, run, kept, pending: [], context: undefined });
    // node:test finds the parent of a test through the asynchronous resource that is running.
    this.scope = new AsyncResource('squall');
  }

  define(isTopLevel, action) {
    const result = isTopLevel ? this.scope.runInAsyncScope(action) : action();
    if (isTopLevel) this.pending.push(result);
    return result;
  }

  suite(block, options, body) {
    // A suite without any test must not run its hooks.
    if (![...this.kept].some((path) => path.startsWith(block.path))) return undefined;
    const own = {
      ...options,
      only: undefined,
      concurrency: 1,
      timeout: this.run.timeoutMilliseconds ? Infinity : options.timeout,
    };
    return this.define(block.titles.length === 1, () => this.real.describe(block.titles.at(-1), own, body));
  }

  test(block, options, body) {
    if (!this.kept.has(block.path)) return undefined;
    const isChosen = block.path === this.run.chosen;
    // `only: false` would leave the test out.
    const own = { ...options, only: undefined, timeout: (isChosen && this.run.timeoutMilliseconds) || options.timeout };
    const ownBody = isChosen ? (context) => this.runBody(body, context) : body;
    return this.define(block.titles.length === 1, () => this.real.test(block.titles.at(-1), own, ownBody));
  }

  async runBody(body, context) {
    const { run } = this;
    this.context = context;
    run.finish('passed');
    const { skip, test } = context;
    context.skip = (...parameters) => (run.finish('skipped'), skip.apply(context, parameters));
    // Subtests are part of the body, also if it does not wait for them.
    const subtests = [];
    context.test = (...parameters) => subtests[subtests.push(test.apply(context, parameters)) - 1];
    run.beginBody();
    try {
      await callWithContext(body, context);
      await Promise.all(subtests);
    } catch (error) {
      run.fail(error);
      throw error;
    } finally {
      await run.endBody();
    }
  }

  hook(block, kind, body, options) {
    const ownBody = async (context) => {
      // After a timeout, the hooks begin although the body has not ended.
      await this.run.endBody();
      try {
        await callWithContext(body, context);
      } catch (error) {
        this.run.fail(error);
        throw error;
      }
    };
    this.define(block.titles.length === 0, () => this.real[kind](ownBody, options));
  }
}

/** A test or hook with a second parameter ends when it calls that. */
function callWithContext(body, context) {
  if (body.length < 2) return body.call(context, context);
  return new Promise((resolve, reject) => body.call(context, context, (error) => (error ? reject(error) : resolve())));
}

class NodeTest {
  constructor(session, real, { files, filters }) {
    Object.assign(this, { name: 'node:test', session, real, files, filters });
    // The block that is being defined. Within a running test it is null, and calls go straight to the real module.
    this.block = new AsyncLocalStorage();
    this.listings = new Map();
    const standIn = this.makeStandIn();
    const source = `const all = __squall.nodeTest; export default all; export const { ${Object.keys(standIn)} } = all;`;
    const hooks = new ModuleHooks(session.sources, { replacements: { 'node:test': source } });
    // The first mock of a module replaces `Module._load` for good, and would drop what the plugin has put there.
    real.mock.module?.('node:os').restore();
    const load = Module._load;
    Module._load = function (request, ...rest) {
      return request === 'node:test' ? standIn : load.call(this, request, ...rest);
    };
    session.tracker.nodeTest = standIn;
    this.modules = new Modules(session.sources);
    this.modules.useHooks(hooks);
    this.globals = new Globals();
  }

  makeStandIn() {
    const within = (block, body) => {
      const { block: storage } = this;
      return new Proxy(body, { apply: (...call) => storage.run(block, Reflect.apply, ...call) });
    };
    const definer =
      (kind, realName, overrides) =>
      (...parameters) => {
        const body = parameters.find((it) => typeof it === 'function') ?? (() => {});
        const options = { ...parameters.find((it) => typeof it === 'object'), ...overrides };
        const name = typeof parameters[0] === 'string' ? parameters[0] : options.name || body.name || '<anonymous>';
        if (this.block.getStore() === null) return this.real[realName](name, options, body);
        const block = (this.block.getStore() ?? this.root).child(name, options);
        if (options.skip || options.todo) return Promise.resolve();
        return Promise.resolve(this.receiver[kind](block, options, within(kind === 'suite' ? block : null, body)));
      };
    const withVariants = (kind, realName) => {
      const variants = ['skip', 'todo', 'only'].map((name) => [name, definer(kind, realName, { [name]: true })]);
      return Object.assign(definer(kind, realName, {}), Object.fromEntries(variants));
    };
    const test = withVariants('test', 'test');
    const suite = withVariants('suite', 'describe');
    const own = { test, it: test, suite, describe: suite };
    for (const kind of ['before', 'after', 'beforeEach', 'afterEach']) {
      own[kind] = (body, options) => {
        if (this.block.getStore() === null) return this.real[kind](body, options);
        return this.receiver.hook(this.block.getStore() ?? this.root, kind, within(null, body), options);
      };
    }
    return Object.assign(test, { ...this.real, ...test, ...own });
  }

  /** A test may begin while its file is still loading, so the tests have to be known before a run. */
  async prepare() {
    for (const file of this.files) {
      const listing = new Listing(this.filters);
      const { error } = await this.session.perform({}, () => this.evaluate(file, listing));
      this.listings.set(file, { entries: listing.entries, error });
    }
  }

  async evaluate(file, receiver) {
    this.real.mock.reset();
    this.globals.restore();
    this.modules.forget();
    this.root = new Block();
    this.receiver = receiver;
    process.argv[1] = file;
    await this.modules.load(file);
    while (receiver.pending.length > 0) await receiver.pending.shift();
  }

  async load(file, run) {
    const { entries, error } = this.listings.get(file);
    if (error) throw error;
    const kept = run.choose(entries);
    if (kept.size === 0) return;
    let execution;
    await this.real.test('run', async (context) => {
      // As at the top level of a file, the first test waits until the code below its definition has run.
      context.before(() => nextTurn());
      execution = new Execution(this.real, run, kept);
      await this.evaluate(file, execution).catch((it) => run.fail(it));
    });
    // A timeout, an uncaught exception or a subtest can fail a test whose own function has not thrown.
    const failure = execution.context?.error;
    if (failure) run.fail(failure.cause ?? failure);
  }
}

async function main() {
  const settings = await takeSettings();
  const real = require('node:test');
  const input = JSON.parse(fs.readFileSync(0, 'utf8'));
  const session = await Session.open(settings);
  // Whenever its last test has ended, node:test takes the file for finished. This one never ends.
  await real.test('session', () => session.serve(new NodeTest(session, real, input)));
}

module.exports = { collect, launch };

if (require.main === module) main();
