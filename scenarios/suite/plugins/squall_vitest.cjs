'use strict';
// The plugin of `squall test` for vitest.
//
// Vitest would start a worker for each file. The plugin starts vitest through its API, and lets it start only one. That
// worker serves the session, and runs single tests of any file on order. The main process goes on compiling for it.

const fs = require('fs');
const Module = require('module');
const os = require('os');
const path = require('path');
const { pathToFileURL } = require('url');
const vm = require('vm');
const { Globals } = require('./squall_isolation.cjs');
const { ModuleHooks, Modules } = require('./squall_modules.cjs');
const { Session, refuse, requireVersion, takeSettings } = require('./squall_session.cjs');
const { Sources } = require('./squall_sources.cjs');

const VERSION_MIN = 5;
// The worker sends this when it is done. Vitest would take its mere end for a crash.
const QUIT_SIGNAL = 'SIGUSR2';
// What vitest puts around the code of a module.
const WRAPPED_MODULE = /^('use strict';\s*async \([^)]*\)\s*=>\s*\{\{)([^]*)(\n\}\})$/;
// Vitest has no hooks for these three functions, so this is appended to the module that defines them.
const RUNNER_PATCH = {
  folder: '/vitest/dist/',
  contains: 'async function startTests(',
  text: `({ startTests, withFixtures, withTimeout } =
    globalThis[Symbol.for('squall.vitest')]({ startTests, withFixtures, withTimeout, getFn, setFn }));`,
};
// A module has its source map only under a debugger. Findings need it for their lines.
const SOURCE_MAP_PATCH = {
  folder: '/vitest/dist/',
  contains: 'this.options.inlineSourceMap ?',
  text: `VitestTransport.prototype.invoke = new Proxy(VitestTransport.prototype.invoke, {
    apply(invoke, transport, parameters) {
      Object.defineProperty(transport.options, 'inlineSourceMap', { value: true });
      return invoke.apply(transport, parameters);
    },
  });`,
};

/** Takes the place of vitest's command line. */
async function launch(script) {
  const settings = await takeSettings();
  const requireInVitest = Module.createRequire(script);
  const { version } = requireInVitest('./package.json');
  await requireVersion(settings, 'vitest', version, VERSION_MIN);
  const { parseCLI, startVitest } = await import(pathToFileURL(path.join(path.dirname(script), 'dist/node.js')));

  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'squall-'));
  const planFile = path.join(folder, 'plan.json');
  process.on('exit', () => fs.rmSync(folder, { recursive: true })).on(QUIT_SIGNAL, () => process.exit(0));
  process.env.SQUALL_VITEST = JSON.stringify({ settings, planFile });
  class Sequencer {
    shard = (specifications) => specifications;

    /** Vitest passes all files that it is about to run, and runs those that are returned. */
    async sort(specifications) {
      const { first, ...plan } = await makePlan(settings, specifications);
      fs.writeFileSync(planFile, JSON.stringify(plan));
      return [first];
    }
  }
  const { filter, options } = parseCLI(['vitest', ...process.argv.slice(2)]);
  const vitest = await startVitest('test', filter, {
    ...options,
    run: true,
    watch: false,
    // Threads and sandboxes have no socket that blocks, or a module loader of their own.
    pool: 'forks',
    coverage: { enabled: false },
    reporter: ['dot'],
    // What a failing test prints has to reach the session.
    disableConsoleIntercept: true,
    sequence: { ...options.sequence, shuffle: false, sequencer: Sequencer },
  });
  await vitest?.close();
  // A worker that the plugin has taken over ends this process with a signal, before vitest has finished.
  if (fs.existsSync(planFile)) await refuse(settings, `the plugin for vitest has not taken over a worker of vitest ${version}`);
  process.exit();
}

/** One worker has the configuration of one project, and one environment. */
async function makePlan(settings, specifications) {
  const all = specifications.map((specification) => {
    const { project, moduleId: file } = specification;
    const named = /@(?:vitest|jest)-environment\s+([\w-]+)/.exec(fs.readFileSync(file, 'utf8'))?.[1];
    return { specification, config: project.config, file, environment: named ?? project.config.environment };
  });
  all.sort((one, other) => one.file.localeCompare(other.file));
  if (all.some(({ config }) => config !== all[0].config)) {
    await refuse(settings, 'vitest runs several projects. Give each one a `squall test` of its own, with --project');
  }
  const first = all.find((it) => it.environment === 'node') ?? all[0];
  const files = all.filter((it) => it.environment === first.environment).map((it) => it.file);
  const others = all.filter((it) => it.environment !== first.environment).map((it) => path.relative('', it.file));
  const reason = `their environment is not ${first.environment}. Give them a \`squall test\` of their own`;
  return { first: first.specification, files, leftOut: others.map((file) => [file, reason]) };
}

class Vitest {
  constructor(settings, planFile) {
    this.name = 'vitest';
    this.settings = settings;
    this.planFile = planFile;
    this.sources = new Sources(settings.sources);
    this.hooks = new ModuleHooks(this.sources, { patches: [RUNNER_PATCH, SOURCE_MAP_PATCH] });
    // Whether the chosen test is between the set-up of its fixtures and its end.
    this.isInTest = false;
  }

  /** Takes functions of vitest's runner, and returns those to use in their place. */
  patch(internals) {
    this.internals = internals;
    const plugin = this;
    // The fixtures of `test.extend` are set up within the function that vitest keeps for a test, but are not its body.
    const asBody = (body) => {
      function own(...parameters) {
        if (plugin.isInTest) plugin.session.run.beginBody();
        plugin.isInTest = false;
        return body.apply(this, parameters);
      }
      // Vitest reads which fixtures a function needs from its text, and from properties that are not enumerable.
      return Object.assign(Object.setPrototypeOf(own, body), { toString: () => body.toString() });
    };
    return {
      startTests: (_specifications, runner) => this.serve(runner),
      withFixtures: (body, options) => internals.withFixtures(asBody(body), options),
      withTimeout: (body, timeout, isHook, ...rest) =>
        internals.withTimeout(body, (!isHook && this.session?.run.timeoutMilliseconds) || timeout, isHook, ...rest),
    };
  }

  async serve(runner) {
    Object.assign(this, JSON.parse(fs.readFileSync(this.planFile, 'utf8')));
    this.runner = runner;
    const { sources } = this;
    this.session = await Session.open(this.settings, sources);
    sources.addTestFiles(runner.config.setupFiles);
    this.modules = new Modules(sources);
    this.modules.useHooks(this.hooks);
    const { runInThisContext } = vm;
    vm.runInThisContext = (code, options) => {
      const [, opening, inner, closing] = WRAPPED_MODULE.exec(code) ?? [];
      const isModule = opening && options?.filename;
      return runInThisContext(isModule ? opening + sources.change(options.filename, inner) + closing : code, options);
    };
    // The main process would keep the results of all runs.
    for (const name of ['onCollectStart', 'onTaskUpdate', 'onAfterRunFiles']) runner[name] = async () => {};
    runner.onCollected = ([file]) => this.choose(file, this.session.run);
    this.globals = new Globals();
    await this.session.serve(this);
  }

  /** What vitest does between two files if they share a worker, and what a new worker would not have. */
  reset(file) {
    const {
      __vitest_worker__: worker,
      __vitest_mocker__: mocker,
      __vitest_index__: { vi },
    } = globalThis;
    vi.useRealTimers().restoreAllMocks().unstubAllGlobals().unstubAllEnvs().resetConfig();
    mocker.reset();
    vi.resetModules();
    for (const [id, module] of worker.evaluatedModules.idToModuleMap) {
      if (id.startsWith('mock:')) Object.assign(module, { promise: undefined, exports: undefined, evaluated: false });
    }
    this.globals.restore();
    this.modules.forget();
    worker.filepath = file;
  }

  async load(file, run) {
    this.reset(file);
    const [task] = await this.internals.startTests([{ filepath: file }], this.runner);
    // A file or a suite fails by itself if it cannot be loaded, or if one of its hooks fails.
    const failSuite = (suite) => {
      const errors = suite.result?.errors?.filter((error) => !/^No test (suite )?found in/.test(error.message));
      errors?.forEach((error) => run.fail(error));
      suite.tasks.filter((child) => child.tasks).forEach(failSuite);
    };
    const result = run.chosen?.result;
    result?.errors?.forEach((error) => run.fail(error));
    failSuite(task);
    if (result?.state === 'pass') run.finish('passed');
    if (result?.state === 'skip' || run.chosen?.mode === 'skip') run.finish('skipped');
  }

  choose(file, run) {
    keepOnly(file, run.choose(enabledTests(file, [])));
    const test = run.chosen;
    if (!test) return;
    // A second attempt would begin with other data.
    Object.assign(test, { retry: 0, repeats: 0 });
    const withFixtures = this.internals.getFn(test);
    this.internals.setFn(test, async (...parameters) => {
      this.isInTest = true;
      try {
        return await withFixtures(...parameters);
      } finally {
        this.isInTest = false;
        await run.endBody();
      }
    });
  }

  quit() {
    process.kill(process.ppid, QUIT_SIGNAL);
    // The main process has to end first. It closes the channel to this one.
    const parent = process.ppid;
    while (process.ppid === parent) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
  }
}

/** The tests that vitest would run, with their titles. */
function enabledTests(suite, names) {
  return suite.tasks.flatMap((task) => {
    if (task.mode !== 'run' && task.mode !== 'queued') return [];
    return task.tasks ? enabledTests(task, [...names, task.name]) : [[[...names, task.name], task]];
  });
}

/** Returns whether the suite still has a test. One without any must not run its hooks. */
function keepOnly(suite, tests) {
  suite.tasks = suite.tasks.filter((task) => (task.tasks ? keepOnly(task, tests) : tests.has(task)));
  // Concurrent companions take turns, or their calls would count as those of the chosen test.
  for (const task of suite.tasks) task.concurrent = false;
  if (suite.tasks.length === 0) suite.mode = 'skip';
  return suite.tasks.length > 0;
}

/** Called in the worker, before it loads vitest. */
function takeOverWorker() {
  const { settings, planFile } = JSON.parse(process.env.SQUALL_VITEST);
  delete process.env.SQUALL_VITEST;
  const plugin = new Vitest(settings, planFile);
  globalThis[Symbol.for('squall.vitest')] = (internals) => plugin.patch(internals);
}

module.exports = { launch, takeOverWorker };
