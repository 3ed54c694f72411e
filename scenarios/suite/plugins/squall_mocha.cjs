'use strict';
// The plugin of `squall test` for mocha. It replaces the run of all files with a session that runs single tests on order,
// each with a new instance of mocha.

const fs = require('fs');
const Module = require('module');
const path = require('path');
const { Globals } = require('./squall_isolation.cjs');
const { ModuleHooks, Modules } = require('./squall_modules.cjs');
const { Session, requireVersion, takeSettings } = require('./squall_session.cjs');

const VERSION_MIN = 12;
const HOOKS = ['beforeAll', 'beforeEach', 'afterEach', 'afterAll'];

class Mocha {
  /** It is made before mocha loads the modules of `--require`, since each run has to begin without their effects. */
  constructor(session, requires, resolve) {
    this.name = 'mocha';
    this.session = session;
    this.modules = new Modules(session.sources);
    this.globals = new Globals();
    this.requires = requires.map(resolve);
    session.sources.addTestFiles(this.requires);
  }

  /** `original` is the instance that the command line has configured, and `firstFiles` are those of `--file`. */
  serve(original, firstFiles) {
    this.original = original;
    this.files = original.files.map((file) => fs.realpathSync(file));
    this.sharedFiles = new Set(firstFiles.map((file) => fs.realpathSync(file)));
    this.extensions = { ...Module._extensions };
    this.modules.useHooks(new ModuleHooks(this.session.sources));
    return this.session.serve(this);
  }

  /** Loads all files together, as mocha does. Only that shows which of them the others need, and what `only` leaves. */
  async prepare() {
    await this.session.leftovers.close();
    this.errors = new Map();
    const { error } = await this.session.perform({}, async () => {
      const mocha = await this.create();
      const { suite } = mocha;
      const countHooks = () => HOOKS.reduce((sum, kind) => sum + suite[`_${kind}`].length, 0);
      for (const file of this.files) {
        const [hooks, tests] = [countHooks(), suite.total()];
        await this.add(mocha, file).catch((it) => this.errors.set(file, it));
        // A hook outside of any `describe` is for all files, and a file without tests is there to prepare something.
        if (!this.errors.has(file) && (countHooks() > hooks || suite.total() === tests)) this.sharedFiles.add(file);
      }
      this.listed = new Map(
        this.files.map((file) => [file, enabledTests(mocha, file).map(([titles]) => [titles, null])]),
      );
    });
    if (error) throw new Error(error);
  }

  /** A new instance, with the modules of `--require` loaded anew. */
  async create() {
    this.globals.restore();
    this.modules.forget();
    const plugins = [];
    for (const file of this.requires) {
      const exported = await this.modules.load(file);
      plugins.push({ ...exported?.default, ...exported });
      // A setup file that registers its compiler in each run would pile them up.
      Object.assign(Module._extensions, this.extensions);
    }
    const all = (name) => plugins.flatMap((plugin) => plugin[name] ?? []);
    const mocha = new this.original.constructor({
      ...this.original.options,
      rootHooks: undefined,
      globalSetup: all('mochaGlobalSetup'),
      globalTeardown: all('mochaGlobalTeardown'),
      reporter: function Silent() {},
      // The plugin has a global variable, and a companion that fails must not keep the chosen test from running.
      checkLeaks: false,
      bail: false,
      parallel: false,
    });
    for (const hooks of all('mochaHooks')) mocha.rootHooks(typeof hooks === 'function' ? await hooks() : hooks);
    return mocha;
  }

  async add(mocha, file) {
    mocha.suite.emit('pre-require', globalThis, file, mocha);
    mocha.suite.emit('require', await this.modules.load(file), file, mocha);
    mocha.suite.emit('post-require', globalThis, file, mocha);
  }

  async load(file, run) {
    if (this.errors.has(file)) throw this.errors.get(file);
    if (!run.order.test) return void run.choose(this.listed.get(file));
    const mocha = await this.create();
    for (const each of this.files) {
      if (each === file || this.sharedFiles.has(each)) await this.add(mocha, each);
    }
    keepOnly(mocha.suite, run.choose(enabledTests(mocha, file)));
    const test = run.chosen;
    if (!test) return;
    watchBody(run, test);
    waitBeforeEach(run, mocha.suite);
    // Some suites end the process in their last hook, in place of closing their clients.
    const { exit } = process;
    process.exit = (code) => (run.outcome && !code ? undefined : exit.call(process, code));
    await new Promise((resolve) => {
      const runner = mocha.run(resolve);
      runner.on('pass', (it) => it === test && run.finish('passed'));
      runner.on('pending', (it) => it === test && run.finish('skipped'));
      runner.on('fail', (it, error) => (it === test || it.type !== 'test') && run.fail(error));
    });
    process.exit = exit;
    mocha.dispose();
  }
}

/** Adds a hook that comes before all others of its kind. A test that runs alone needs none. */
function waitBeforeEach(run, suite) {
  if (run.order.companions === 'none') return;
  suite.beforeEach(() => run.letClientsConnect());
  suite._beforeEach.unshift(suite._beforeEach.pop());
}

function watchBody(run, test) {
  const { run: runBody, timeout } = test;
  if (run.timeoutMilliseconds) {
    // The test may set its own timeout while it runs.
    test.timeout = (...given) => (given.length > 0 ? timeout.call(test, run.timeoutMilliseconds) : timeout.call(test));
    test.timeout(run.timeoutMilliseconds);
  }
  // A second attempt would run a copy of the test, which is not tracked.
  test.retries = () => 0;
  test.run = (done) => {
    run.beginBody();
    runBody.call(test, (error) => void run.endBody().then(() => done(error)));
  };
}

/** The tests of a file that mocha would run, with their titles. */
function enabledTests({ suite, options }, file) {
  if (suite.hasOnly()) suite.filterOnly();
  const tests = [];
  suite.eachTest((test) => {
    const isMatched = !options.grep || test.fullTitle().search(options.grep) >= 0 !== Boolean(options.invert);
    if (test.file === file && isMatched && !test.isPending()) tests.push([test.titlePath(), test]);
  });
  return tests;
}

/** Returns whether the suite still has a test. */
function keepOnly(suite, tests) {
  suite.tests = suite.tests.filter((test) => tests.has(test));
  suite.suites = suite.suites.filter((child) => keepOnly(child, tests));
  // Mocha would otherwise bring back the tests that are marked with `only`.
  suite._onlyTests = [];
  suite._onlySuites = [];
  return suite.tests.length + suite.suites.length > 0;
}

/** Replaces two functions of mocha's command line: the one that loads `--require`, and the one that runs all files. */
function takeOver(helpers, helpersFile) {
  const { handleRequires, runMocha } = helpers;
  const requireInMocha = Module.createRequire(helpersFile);
  const resolve = (name) => {
    const isFile = fs.existsSync(name) || fs.existsSync(`${name}.js`);
    return requireInMocha.resolve(isFile ? path.resolve(name) : name);
  };
  let plugin;
  helpers.handleRequires = async (requires = [], ...rest) => {
    const settings = await takeSettings();
    await requireVersion(settings, 'mocha', requireInMocha('../../package.json').version, VERSION_MIN);
    plugin = new Mocha(await Session.open(settings), requires, resolve);
    return handleRequires(requires, ...rest);
  };
  helpers.runMocha = async (original, options, ...rest) => {
    // When mocha calls this, it has found the files.
    original.loadFilesAsync = () => plugin.serve(original, options.file ?? []);
    return runMocha(original, { ...options, parallel: false, watch: false }, ...rest);
  };
}

module.exports = { takeOver };
