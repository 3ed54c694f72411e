'use strict';
// Keeps one run of a test from affecting the next, for `squall test`. Node.js cannot fork, so all runs share a process.

const asyncHooks = require('async_hooks');
const { ChildProcess } = require('child_process');
const crypto = require('crypto');
const { once } = require('events');
const http = require('http');
const https = require('https');
const { syncBuiltinESMExports } = require('module');
const net = require('net');
const { clearTimeout } = require('timers');
const { setTimeout: sleep } = require('timers/promises');
const tls = require('tls');

// The test runners and compilers. They outlive the runs, and so do their modules, processes and threads.
const TOOL_PACKAGES = [
  'jest[^/]*|@jest|mocha|vitest|@vitest|vite|vite-node|nyc',
  'typescript|ts-node|tsx|tsconfig-paths|esbuild|esbuild-register|@swc|@swc-node|@babel/(?!runtime|polyfill)[^/]+',
  'pirates|source-map-support|@cspotcode',
];
const TOOL = new RegExp(`/node_modules/(${TOOL_PACKAGES.join('|')})/`);

/** V8 and OpenSSL keep their random state in memory, where the simulator cannot reseed it. This takes their place. */
class Entropy {
  constructor(base = crypto.randomBytes(16).toString('hex')) {
    this.base = base;
    this.reseed('');
    const fill = (buffer, first = 0, count = undefined) => {
      // The position and the count are in elements of the array.
      const width = buffer.BYTES_PER_ELEMENT ?? 1;
      const offset = first * width;
      const size = count === undefined ? buffer.byteLength - offset : count * width;
      this.bytes(size).copy(new Uint8Array(buffer.buffer ?? buffer, (buffer.byteOffset ?? 0) + offset, size));
      return buffer;
    };
    const randomUUID = () =>
      this.bytes(16)
        .toString('hex')
        .replace(/(.{8})(.{4}).(.{3}).(.{3})(.{12})/, '$1-$2-4$3-8$4-$5');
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
    Math.random = () => this.fraction();
    syncBuiltinESMExports();
  }

  reseed(name) {
    const key = crypto.createHash('sha256').update(`${this.base} ${name}`).digest();
    this.stream = crypto.createCipheriv('aes-256-ctr', key, Buffer.alloc(16));
    this.name = name;
    this.drawn = 0;
  }

  position() {
    return { name: this.name, drawn: this.drawn };
  }

  rewind({ name, drawn }) {
    this.reseed(name);
    this.bytes(drawn);
  }

  bytes(size) {
    this.drawn += size;
    return this.stream.update(Buffer.alloc(size));
  }

  fraction() {
    return this.bytes(6).readUIntBE(0, 6) / 2 ** 48;
  }
}

/** What a run has opened or started. If it stayed, a listener of one run would take part in the next. */
class Leftovers {
  constructor(sources) {
    this.sockets = new Set();
    this.servers = new Set();
    this.timers = new Set();
    this.children = new Set();
    this.threads = new Set();
    const { sockets, servers, timers, children, threads } = this;
    const { connect } = net.Socket.prototype;
    net.Socket.prototype.connect = function (...parameters) {
      sockets.add(this);
      return connect.apply(this, parameters);
    };
    const { listen } = net.Server.prototype;
    net.Server.prototype.listen = function (...parameters) {
      servers.add(this.on('connection', (socket) => sockets.add(socket)));
      return listen.apply(this, parameters);
    };
    const isForTool = () => TOOL.test(sources.stack()[0]?.file ?? '');
    const { spawn } = ChildProcess.prototype;
    ChildProcess.prototype.spawn = function (...parameters) {
      if (!isForTool()) children.add(this);
      return spawn.apply(this, parameters);
    };
    // `module.register` starts a thread through which all later imports pass.
    const isForLoader = () => new Error().stack.includes('node:internal/modules/esm/');
    const init = (_id, type, _trigger, resource) => {
      if (type === 'Timeout') timers.add(resource);
      if (type === 'WORKER' && sources.stack().length > 0 && !isForTool() && !isForLoader()) threads.add(resource);
    };
    asyncHooks.createHook({ init }).enable();
  }

  async close() {
    // A client that is not told of the end does not reconnect.
    for (const socket of this.sockets)
      socket
        .removeAllListeners()
        .on('error', () => {})
        .destroy();
    for (const server of this.servers) server.close(() => {});
    for (const thread of this.threads) thread.stopThread();
    for (const child of this.children) {
      // A server that a test has started has to free its port before the next run starts it again.
      const isRunning = child.pid !== undefined && child.exitCode === null && child.signalCode === null;
      if (isRunning && child.removeAllListeners().kill('SIGKILL')) {
        child.ref();
        await once(child, 'exit');
      }
    }
    await sleep(1);
    for (const timer of this.timers) clearTimeout(timer);
    for (const all of [this.sockets, this.servers, this.timers, this.children, this.threads]) all.clear();
  }
}

// The objects in which tests keep clients and put stubs for the network.
const SHARED = [globalThis, http, https, net, tls, http.Agent.prototype, https.Agent.prototype, net.Socket.prototype];

/** The global state that a run may change, where the test runner has no sandbox. */
class Globals {
  constructor() {
    this.properties = SHARED.map((owner) => [owner, Object.getOwnPropertyDescriptors(owner)]);
    this.environment = { ...process.env };
    this.folder = process.cwd();
    this.listeners = new Set(process.eventNames().flatMap((event) => process.rawListeners(event)));
  }

  restore() {
    // A client that is kept in a global variable would be the closed one of an earlier run. Symbols count too: a library
    // that found its mark of an earlier run would not install its stubs again, and requests would reach the network.
    for (const [owner, properties] of this.properties) {
      for (const name of Reflect.ownKeys(owner)) {
        if (Object.hasOwn(properties, name)) Reflect.defineProperty(owner, name, properties[name]);
        else Reflect.deleteProperty(owner, name);
      }
    }
    syncBuiltinESMExports();
    for (const name of Object.keys(process.env)) {
      if (!Object.hasOwn(this.environment, name)) delete process.env[name];
    }
    Object.assign(process.env, this.environment);
    process.chdir(this.folder);
    for (const event of process.eventNames()) {
      for (const listener of process.rawListeners(event)) {
        if (!this.listeners.has(listener)) process.removeListener(event, listener);
      }
    }
  }
}

module.exports = { Entropy, Globals, Leftovers, TOOL };
