'use strict';
// The plugin of `squall test` for jest. It replaces the run of all files with a session that runs single tests on order.
// Jest loads all modules anew for each file, in a sandbox of its own.

const fs = require('fs');
const Module = require('module');
const { format } = require('util');
const vm = require('vm');
const { Session, refuse, requireVersion, takeSettings } = require('./squall_session.cjs');

const VERSION_MIN = 30;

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

/** Jest keeps what a test prints for a report that is never written. The session shows it if the test fails. */
function printSilencedOutput(runnerModule, tracker) {
  const { NullConsole } = Module.createRequire(runnerModule)('@jest/console');
  // Jest's reporter has replaced the stream's own method with one that holds the text back.
  const { write } = Object.getPrototypeOf(process.stderr);
  for (const name of ['debug', 'error', 'info', 'log', 'warn']) {
    NullConsole.prototype[name] = (...values) => {
      tracker.noteLog();
      write.call(process.stderr, `${format(...values)}\n`);
    };
  }
}

class Jest {
  /** `runFile` has jest run one of the `tests`, as it calls its files. */
  constructor(session, tests, runFile) {
    this.name = 'jest';
    this.session = session;
    this.tests = new Map(tests.map((test) => [test.path, test]));
    this.files = [...this.tests.keys()];
    this.runFile = runFile;
  }

  async instrumentSources(runnerModule) {
    // Jest also uses its transformers for code outside of the tests' sandbox, such as a custom environment.
    const change = (file, result) =>
      this.isInSandbox
        ? { ...result, code: this.session.sources.change(file, result.code, result.sourceMapPath) }
        : result;
    const [{ context }] = this.tests.values();
    const { createScriptTransformer } = Module.createRequire(runnerModule)('@jest/transform');
    const prototype = Object.getPrototypeOf(await createScriptTransformer(context.config));
    const { transform, transformAsync } = prototype;
    prototype.transform = function (file, ...rest) {
      return change(file, transform.call(this, file, ...rest));
    };
    prototype.transformAsync = async function (file, ...rest) {
      return change(file, await transformAsync.call(this, file, ...rest));
    };
  }

  async load(file, run) {
    const failure = await this.runFile(this.tests.get(file));
    this.isInSandbox = false;
    if (failure) run.fail(failure);
  }

  /** Jest has made the sandbox for a file. */
  enter(environment) {
    const { run, tracker, entropy } = this.session;
    this.isInSandbox = true;
    Object.defineProperty(environment.global, '__squall', { value: tracker });
    environment.global.Math.random = () => entropy.fraction();
    tracker.clients.watchTimers(environment.global);
    this.session.direct?.clock.setDate(environment.global);
    const own = environment.handleTestEvent?.bind(environment);
    environment.handleTestEvent = async (event, state) => {
      // Jest does not wait for the handlers of some events, so this one comes first.
      const handled = this.handle(run, event, state);
      await own?.(event, state);
      await handled;
    };
  }

  async handle(run, event, state) {
    if (event.name === 'run_start') {
      keepOnly(state.rootDescribeBlock, run.choose(enabledTests(state)));
      if (run.chosen) watchBody(run, run.chosen);
    } else if (event.name === 'test_start') {
      await run.letClientsConnect();
    } else if (event.name === 'error') {
      this.session.noteUncaught();
    } else if (event.name === 'hook_failure') {
      run.fail(event.error);
    } else if (event.test === undefined || event.test !== run.chosen) {
      return;
    } else if (event.name === 'test_fn_success' || event.name === 'test_fn_failure') {
      await run.endBody();
    } else if (event.name === 'test_done') {
      event.test.errors
        .flat()
        .filter(Boolean)
        .forEach((error) => run.fail(error));
      run.finish('passed');
    }
  }
}

/** Jest's event `test_fn_start` also comes for a test that does not run, because one of its hooks has failed. */
function watchBody(run, test) {
  test.timeout = run.timeoutMilliseconds ?? test.timeout;
  test.fn = new Proxy(test.fn, {
    apply(...call) {
      if (!run.ending) run.beginBody();
      return Reflect.apply(...call);
    },
  });
}

/** The tests that jest would run, with their titles. */
function enabledTests(state, block = state.rootDescribeBlock, names = [], isFocused = false) {
  return block.children.flatMap((child) => {
    if (child.mode === 'skip' || child.mode === 'todo') return [];
    const titles = [...names, child.name];
    const isWanted = isFocused || child.mode === 'only';
    if (child.children) return enabledTests(state, child, titles, isWanted);
    const isEnabled = (isWanted || !state.hasFocusedTests) && (state.testNamePattern?.test(titles.join(' ')) ?? true);
    return isEnabled ? [[titles, child]] : [];
  });
}

/** Returns whether the block still has a test. One without any must not run its hooks. */
function keepOnly(block, tests) {
  block.children = block.children.filter((child) => (child.children ? keepOnly(child, tests) : tests.has(child)));
  if (block.children.length === 0) block.hooks = [];
  return block.children.length > 0;
}

let jest;
let framework;

/** Replaces the method by which jest's runner runs all files. */
function takeOver(Runner, runnerModule) {
  const { runTests } = Runner.prototype;
  Runner.prototype.runTests = async function (tests, watcher, ...rest) {
    if (!process.env.SQUALL_PLUGIN) return runTests.call(this, tests, watcher, ...rest);
    const settings = await takeSettings();
    const { version } = require(runnerModule.replace(/build\/\w+\.js$/, 'package.json'));
    await requireVersion(settings, 'jest', version, VERSION_MIN);
    if (tests.some((test) => test.context.config.testRunner.includes('jest-jasmine2'))) {
      await refuse(settings, "the plugin for jest needs jest's default test framework, and not jasmine2");
    }
    // Concurrent companions take turns, or their calls would count as those of the chosen test.
    const overrides = { collectCoverage: false, detectOpenHandles: false, silent: true, maxConcurrency: 1 };
    // Nobody listens to this runner, so nothing is reported.
    const runner = new Runner({ ...this._globalConfig, ...overrides }, this._context);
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
    const session = await Session.open(settings);
    jest = new Jest(session, tests, runFile);
    await jest.instrumentSources(runnerModule);
    printSilencedOutput(runnerModule, session.tracker);
    cacheLibraries();
    return session.serve(jest);
  };
}

// Jest calls this as its test framework, with the sandbox of each file.
module.exports = (globalConfig, config, environment, ...rest) => {
  jest.enter(environment);
  const exported = require(framework);
  return (exported.default ?? exported)(globalConfig, config, environment, ...rest);
};
module.exports.takeOver = takeOver;
