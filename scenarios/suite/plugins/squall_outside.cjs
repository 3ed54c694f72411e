'use strict';
// Keeps a repeated call of `squall test` from reaching anything but Redis: other servers, files and processes.
//
// A call that has reached one of these in its test is not repeated. Under a fault it may take a new path that does, or leave
// such work to a timer or in an outbox. Nobody can tell who has caused a later contact, so the process is *sealed* from the
// pause to the end of the run: all contacts fail. A test whose clean-up needs the outside is therefore never paused.
// Nothing is repeated in a process that has a way out which cannot be watched.

const asyncHooks = require('async_hooks');
const childProcess = require('child_process');
const dgram = require('dgram');
const fs = require('fs');
const Module = require('module');
const net = require('net');

const FILE_CHANGE =
  /^(appendFile|[fl]?chmod|[fl]?chown|copyFile|cp|(sym)?link|mkdir|mkdtemp|rename|rm|rmdir|f?truncate|unlink|[fl]?utimes|writev?|writeFile)(Sync)?$/;
// These native modules compute or belong to the test runners. Any other may be the driver of a database.
const HARMLESS_ADDON =
  /\/node_modules\/(@?(rollup|rolldown|oxc|unrs|parcel|swc|lightningcss|fsevents|msgpackr-extract|bcrypt|argon2|hiredis|bufferutil|utf-8-validate))/;
const LOCAL_HOST = /^(localhost|(::ffff:)?127\.[\d.]+|0\.0\.0\.0|::1?)$/;
const MODULE_LOADER = /\/node_modules\/(jest-runtime|@babel\/register|pirates|ts-node|tsx|append-transform)\//;

class Outside {
  constructor(settings, sources, leftovers) {
    Object.assign(this, { sources, leftovers });
    this.isSealed = false;
    this.isCleaningUp = false;
    this.isNeededByCleanUp = false;
    // How often the process has reached the outside, or has tried to.
    this.contacts = 0;
    this.hasNativeWay = Object.keys(Module._cache).some(isUnknownAddon);
    // The sockets to Redis, and to the servers of this process.
    this.harmlessSockets = new WeakSet();
    this.watchSockets([settings.redis_port, ...settings.redis_ports]);
    this.watchFiles();
    for (const name of ['spawnSync', 'execSync', 'execFileSync']) this.guard(childProcess, name);
    this.guard(childProcess.ChildProcess.prototype, 'spawn');
    this.guard(dgram.Socket.prototype, 'send');
    this.watchNativeCode();
    Module.syncBuiltinESMExports();
  }

  /** Called when the run's timers and sockets are gone. Returns whether its clean-up has reached the outside. */
  endRun() {
    const { isNeededByCleanUp } = this;
    Object.assign(this, { isSealed: false, isCleaningUp: false, isNeededByCleanUp: false });
    return isNeededByCleanUp;
  }

  /** Whether the process has loaded code that reaches the outside unseen. That lasts for all its runs. */
  hasUnwatchedWay() {
    return this.hasNativeWay || process.moduleLoadList.includes('NativeModule sqlite');
  }

  /** Whether each contact of the present run would be noticed, and could be refused without harm. */
  isWatched() {
    const { children, threads, sockets } = this.leftovers;
    // A process or a thread could write on a call's behalf.
    const hasHelper = threads.size > 0 || [...children].some((it) => it.exitCode === null && it.signalCode === null);
    // A refused write would break the connection with which the test's clean-up deletes its rows.
    const isConnected = [...sockets].some((it) => !it.destroyed && !it.server && !this.harmlessSockets.has(it));
    return !this.hasUnwatchedWay() && !hasHelper && !isConnected;
  }

  /** Counts a contact, and returns the error with which it has to fail, if it has to. */
  contact() {
    // A compiler may fill its cache when a call loads a module.
    const caller = this.sources.stack().find((it) => it.role !== 'library' || MODULE_LOADER.test(it.file));
    if (caller?.role === 'library') return undefined;
    this.contacts++;
    this.isNeededByCleanUp ||= this.isCleaningUp;
    return this.isSealed ? new Error('squall test lets a repeated call reach nothing but Redis') : undefined;
  }

  guard(owner, name, isContact = () => true) {
    const apply = (original, receiver, parameters) => {
      const error = isContact.apply(receiver, parameters) && this.contact();
      if (!error) return Reflect.apply(original, receiver, parameters);
      if (owner === fs.promises) return Promise.reject(error);
      throw error;
    };
    // Unlike a new function, a proxy keeps the properties that `util.promisify` looks for.
    owner[name] = new Proxy(owner[name], { apply });
  }

  watchSockets(redisPorts) {
    const { leftovers, harmlessSockets } = this;
    const toRedis = new WeakSet();
    // A call cannot be repeated without the requests that it makes to the test's own server, but a clean-up may make them.
    const isInside = (socket) => toRedis.has(socket) || (this.isCleaningUp && harmlessSockets.has(socket));
    this.guard(net.Socket.prototype, 'connect', function (...parameters) {
      // `net.connect` passes its parameters as one array.
      const [options] = Array.isArray(parameters[0]) ? parameters[0] : net._normalizeArgs(parameters);
      const port = options.path ? undefined : Number(options.port);
      if (redisPorts.includes(port)) toRedis.add(this);
      const isLocal = port && LOCAL_HOST.test(options.host || 'localhost');
      const isOwn = isLocal && [...leftovers.servers].some((server) => server.address()?.port === port);
      if (toRedis.has(this) || isOwn) harmlessSockets.add(this);
      return !isInside(this);
    });
    this.guard(net.Socket.prototype, '_writeGeneric', function () {
      // A socket that a server of this process has accepted leads to the test.
      return !isInside(this) && !this.server && this !== process.stdout && this !== process.stderr;
    });
  }

  watchFiles() {
    const isForWriting = (flags) =>
      typeof flags === 'number' ? (flags & ~fs.constants.O_SYNC) !== fs.constants.O_RDONLY : /[wa+]/.test(textOf(flags));
    for (const owner of [fs, fs.promises]) {
      for (const name of Object.keys(owner).filter((it) => FILE_CHANGE.test(it) && owner[it])) {
        this.guard(owner, name, (file) => file !== process.stdout.fd && file !== process.stderr.fd);
      }
    }
    for (const name of ['open', 'openSync']) this.guard(fs, name, (_, flags) => isForWriting(flags));
    this.guard(fs.promises, 'open', (_, flags) => {
      // The methods of a file handle call native code directly.
      this.hasNativeWay ||= isForWriting(flags);
      return isForWriting(flags);
    });
  }

  watchNativeCode() {
    this.guard(process, 'dlopen', (_, file) => {
      this.hasNativeWay ||= isUnknownAddon(file);
      return isUnknownAddon(file);
    });
    const init = (_id, type) => void (this.hasNativeWay ||= type === 'HTTP2SESSION');
    asyncHooks.createHook({ init }).enable();
  }
}

const textOf = (value) => (typeof value === 'string' ? value : '');

function isUnknownAddon(file) {
  return file.endsWith('.node') && !HARMLESS_ADDON.test(file);
}

module.exports = { Outside };
