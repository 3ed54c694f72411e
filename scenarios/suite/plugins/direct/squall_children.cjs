'use strict';
// Follows the programs and threads that Node.js starts: they get the plugins, and programs are vetted if a real Redis is running.

const childProcess = require('child_process');
const { syncBuiltinESMExports } = require('module');
const { basename } = require('path');
const threads = require('worker_threads');
const settings = require('./direct.json');

const SHELL = '/bin/sh';
const SERVER = /\b(redis|valkey)-server\b/;
const { spawnSync } = childProcess;
// The servers of Redis that the current run has started.
const servers = new Set();

/** Puts back the variables that a wrapper such as cross-env has replaced. */
function withPlugins(environment) {
  const result = { PATH: '/usr/bin:/bin', ...environment };
  for (const [name, separator, value] of settings.variables) {
    const own = (result[name] ??= value);
    if (separator && !own.includes(value)) result[name] = own ? value + separator + own : value;
  }
  return result;
}

function vet(words, cwd, env) {
  // A port that was free at the start may be taken by now. That is no danger if the test has started a server itself.
  if (!settings.occupied_port && servers.size > 0) return;
  const { status, error } = spawnSync(SHELL, [`${__dirname}/vet.sh`, settings.vetted_ports, ...words], { cwd, env });
  // In a folder that does not exist, the program fails by itself.
  if (error?.code === 'ENOENT') return;
  if (status !== 0) throw new Error(`squall test cannot keep \`${words.join(' ')}\` away from the real Redis`);
}

/** A server that is named by its path passes no shim. One that is detached leaves its group as a daemon does. */
function withPlainTitle({ file, args, detached, cwd }) {
  const isDaemon = () => spawnSync(SHELL, [`${__dirname}/is_daemon.sh`, ...args.slice(1)], { cwd }).status === 0;
  return SERVER.test(basename(file)) && (detached || isDaemon()) ? [...args, '--set-proc-title', 'no'] : args;
}

/** Stands for SHUTDOWN, which is not sent: a real server may have had that port before the test's own. */
function stopOwnServer(address) {
  const named = [...servers].filter((server) => server.spawnargs.join(' ').includes(address));
  for (const server of named.length > 0 ? named : servers) server.kill();
}

function install() {
  const { spawn } = childProcess.ChildProcess.prototype;
  childProcess.ChildProcess.prototype.spawn = function (options) {
    const env = withPlugins(Object.fromEntries(options.envPairs.map((pair) => pair.split(/=(.*)/s))));
    vet([options.file, ...options.args.slice(1)], options.cwd, env);
    if (SERVER.test(options.args.join(' '))) servers.add(this);
    const envPairs = Object.entries(env).map((entry) => entry.join('='));
    return spawn.call(this, { ...options, args: withPlainTitle(options), envPairs });
  };
  // The functions that block do not pass through that method.
  for (const name of ['spawnSync', 'execFileSync', 'execSync']) {
    const original = childProcess[name];
    childProcess[name] = (program, ...rest) => {
      const parameters = rest.find(Array.isArray) ?? [];
      const given = rest.find((it) => it && !Array.isArray(it)) ?? {};
      const options = { ...given, env: withPlugins(given.env ?? process.env) };
      const words = [program, ...parameters];
      const shell = typeof options.shell === 'string' ? options.shell : SHELL;
      vet(name === 'execSync' || options.shell ? [shell, '-c', words.join(' ')] : words, options.cwd, options.env);
      return name === 'execSync' ? original(program, options) : original(program, parameters, options);
    };
  }
  // A thread with its own variables or options does not inherit the loaded plugins, but reads NODE_OPTIONS again.
  threads.Worker = class Worker extends threads.Worker {
    constructor(script, options = {}) {
      const startsAfresh = (options.env || options.execArgv) && options.env !== threads.SHARE_ENV;
      super(script, startsAfresh ? { ...options, env: withPlugins(options.env ?? process.env) } : options);
    }
  };
  syncBuiltinESMExports();
}

module.exports = { install, servers, stopOwnServer };
