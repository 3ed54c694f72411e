'use strict';
// Puts the real client in the place of ioredis-mock, so that its commands reach the server and get faults.
//
// The fake stays in a run that leaves connections alone. That happens after a test has failed, perhaps because it looks
// into its fake. `squall_operations.cjs` then names its commands as not judged, as it always does for other fakes.

const { createRequire } = require('module');
const path = require('path');
const { retrySettings } = require('./squall_clients.cjs');
const { contain } = require('./squall_errors.cjs');

const MAIN_FILE = /\/node_modules\/ioredis-mock\/lib\/index\.js$/;
// A server has these unless it is configured otherwise.
const DATABASES = Array.from({ length: 16 }, (_, number) => number);

/** The code of a fake's module. That of the main file first asks for a replacement, in its first line. */
function divertFake(file, code) {
  if (!MAIN_FILE.test(file)) return code;
  const replacement = 'globalThis.__squall?.fakes?.replaceIoredisMock({ require, file: __filename })';
  return `{const real = ${replacement}; if (real) { module.exports = real; return; }}${code}`;
}

class Fakes {
  constructor(clients) {
    this.clients = clients;
    this.reset();
  }

  /** Prepares for another run. */
  reset() {
    // By the address and the database of a fake: the database of the server that stands for it.
    this.databases = new Map();
  }

  /** Two fake servers share no data, so each gets databases of its own. */
  databaseFor(address, own = 0) {
    const key = `${address}/${own}`;
    if (!this.databases.has(key)) {
      const taken = [...this.databases.values()];
      const free = DATABASES.filter((number) => !taken.includes(number));
      // The test fails, and is run again with its fakes.
      if (free.length === 0) throw new Error('squall test has no database left for another fake server');
      this.databases.set(key, free.includes(Number(own)) ? Number(own) : free[0]);
    }
    return this.databases.get(key);
  }

  /** The fake depends on ioredis, but tests map that name to the fake. So this takes the class from its own file. */
  replaceIoredisMock({ require: requireInFake, file }) {
    if (!this.clients.redirects) return undefined;
    const built = path.dirname(createRequire(file).resolve('ioredis'));
    const load = (name) => requireInFake(path.join(built, name)).default;
    const fakes = this;
    class RedisMock extends load('Redis') {
      constructor(...parameters) {
        super(...parameters);
        // A fake never loses its connection, so a test that makes one has had no reason to listen for errors.
        this.on('error', () => {});
        // The settings are noted now, since `sendCommand` changes one of them for a moment.
        retrySettings(this.options);
        this.once('ready', () => Object.defineProperty(this, 'squallWasReady', { value: true }));
        for (const [key, value] of Object.entries(this.options.data ?? {})) store(this, key, value);
      }

      parseOptions(...parameters) {
        super.parseOptions(...parameters);
        const { options } = this;
        options.db = fakes.databaseFor(`${options.host}:${options.port}`, options.db);
        // The fake knows no sentinels, and the server is none.
        options.sentinels = null;
      }

      /** The fake is connected at once, so commands wait for the first connection. Later, the client's own setting holds. */
      sendCommand(...parameters) {
        const { options } = this;
        const { enableOfflineQueue } = options;
        if (!this.squallWasReady && this.status !== 'wait') options.enableOfflineQueue = true;
        try {
          return super.sendCommand(...parameters);
        } finally {
          options.enableOfflineQueue = enableOfflineQueue;
        }
      }
    }
    class Cluster extends RedisMock {
      constructor(_nodes, options) {
        super(options?.redisOptions);
      }

      nodes(role) {
        return role === 'slave' ? [] : [this];
      }
    }
    this.clients.hasRedirected = true;
    const exported = { Cluster, Command: load('Command'), Pipeline: load('Pipeline'), default: RedisMock };
    // Once the main file of ioredis is loaded, the real class has getters of these names, which refuse an assignment.
    return Object.defineProperties(RedisMock, Object.getOwnPropertyDescriptors(exported));
  }
}

contain(Fakes, ['replaceIoredisMock']);

/** Stores a value of the option `data` of ioredis-mock, whose type says what the key holds. */
function store(client, key, value) {
  const type = Object.prototype.toString.call(value).slice(8, -1);
  const commands = {
    Array: () => ['rpush', ...value],
    Set: () => ['sadd', ...value],
    Map: () => ['zadd', ...[...value.values()].flatMap((member) => [member.score, member.value])],
    Object: () => ['hset', ...Object.entries(value).flat()],
  };
  const [name, ...words] = commands[type]?.() ?? ['set', value];
  client.del(key);
  if (words.length > 0) client[name](key, ...words);
}

module.exports = { Fakes, divertFake };
