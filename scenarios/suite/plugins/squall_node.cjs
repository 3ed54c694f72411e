'use strict';
// The entry point of `squall test` in Node.js. NODE_OPTIONS loads it into each process and thread, so it only finds out
// whether a known test runner is starting, and leaves the rest to that runner's plugin.

const { ChildProcess } = require('child_process');
const fs = require('fs');
const Module = require('module');
const net = require('net');
const threads = require('worker_threads');

// The plugin's own connections must not pass through a stub that a later `--require` installs.
exports.connect = net.Socket.prototype.connect;

/** Calls `take` with the exports and the path of the first module that is required by such a name, and has such a path. */
function whenLoaded(name, path, take) {
  const load = Module._load;
  let isTaken = false;
  Module._load = function (request, parent, ...rest) {
    const exported = load.call(this, request, parent, ...rest);
    const file = !isTaken && name.test(request) && Module._resolveFilename(request, parent);
    if (file && path.test(file)) {
      isTaken = true;
      take(exported, file);
    }
    return exported;
  };
}

function watchForRunners() {
  whenLoaded(/(^|\/)jest-runner(\/build\/\w+\.js)?$/, /jest-runner/, (exported, file) =>
    require('./squall_jest.cjs').takeOver(exported.default ?? exported, file),
  );
  whenLoaded(/\/run-helpers(\.c?js)?$/, /\/lib\/cli\/run-helpers/, (exported, file) =>
    require('./squall_mocha.cjs').takeOver(exported, file),
  );
  // `node --test` and `run()` of node:test start a process for each file, and mark it with this variable.
  const { spawn } = ChildProcess.prototype;
  ChildProcess.prototype.spawn = function (options) {
    const isTestFile = options.envPairs?.some((pair) => pair.startsWith('NODE_TEST_CONTEXT=child'));
    const isWanted = isTestFile && process.env.SQUALL_PLUGIN;
    return spawn.call(this, isWanted ? require('./squall_node_test.cjs').collect(options) : options);
  };

  const script = process.argv[1] ?? '';
  if (process.execArgv.includes('--test') || !fs.statSync(script, { throwIfNoEntry: false })?.isFile()) return;
  const main = fs.realpathSync(script);
  if (main.endsWith('/vitest/vitest.mjs')) {
    Module.runMain = () => require('./squall_vitest.cjs').launch(main);
  } else if (main.endsWith('/nyc/bin/nyc.js')) {
    // Its counters would move the code to other lines, and findings would show the wrong ones.
    process.argv.splice(2, 0, '--instrument=false');
  } else if (!main.includes('/node_modules/') && !main.startsWith(__dirname) && definesTests(main)) {
    Module.runMain = () => require('./squall_node_test.cjs').launch(process.execArgv, [main]);
  }
}

/** A file that uses node:test can be run without `--test`. */
function definesTests(file) {
  const text = fs.readFileSync(file, 'utf8');
  return /(from|require\()\s*['"]node:test['"]/.test(text) && /(?<![.\w])(test|it|describe|suite)\(/.test(text);
}

if (!threads.isMainThread) {
  const connections = threads.getEnvironmentData('squall');
  if (connections) require('./squall_threads.cjs').markCommands(connections);
} else if (process.env.SQUALL_VITEST && process.argv[1]?.includes('/vitest/dist/')) {
  require('./squall_vitest.cjs').takeOverWorker();
} else if (process.env.SQUALL_PLUGIN) {
  watchForRunners();
}
