'use strict';
// Puts real clients in the place of ioredis-mock and redis-mock, so that their commands reach the server and get faults.
//
// The fakes stay in a run that leaves connections alone. That happens after a test has failed, perhaps because it looks
// into its fake. `squall_operations.cjs` then names their commands as not judged.

const fs = require('fs');
const { createRequire } = require('module');
const path = require('path');
const { patchClient, retrySettings } = require('./squall_clients.cjs');
const { contain } = require('./squall_errors.cjs');

// Tests may replace this with a mock.
const { readFileSync } = fs;

// The main file of each fake, and the method of `Fakes` that makes its replacement.
const ENTRIES = [
  [/\/node_modules\/ioredis-mock\/lib\/index\.js$/, 'replaceIoredisMock'],
  [/\/node_modules\/redis-mock\/lib\/(index|redis-mock)\.js$/, 'replaceRedisMock'],
];
// A server has these unless it is configured otherwise.
const DATABASES = Array.from({ length: 16 }, (_, number) => number);

/** The code of a fake's module. That of a main file first asks for a replacement, in its first line. */
function divertFake(file, code) {
  const method = ENTRIES.find(([pattern]) => pattern.test(file))?.[1];
  if (!method) return code;
  const replacement = `globalThis.__squall?.fakes?.${method}({ require, file: __filename, realm: globalThis })`;
  // A directive counts only at the beginning, and an old fake may not work in the strict mode.
  const directive = /^['"]use strict['"]/m.test(code) ? "'use strict';" : '';
  return `${directive}{const real = ${replacement}; if (real) { module.exports = real; return; }}${code}`;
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
    const { version } = createRequire(file)(path.join(built, '../package.json'));
    const hasCapitals = parseInt(version, 10) >= 5;
    const load = (name) => {
      const exported = requireInFake(path.join(built, hasCapitals ? name : name.toLowerCase()));
      // Early versions of ioredis 4 export the class itself.
      return exported.default ?? exported;
    };
    const fakes = this;
    class RedisMock extends load('Redis') {
      constructor(...parameters) {
        super(...parameters);
        ignoreErrors(this);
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

      /** Older versions of the fake have this for a second client of the same data. */
      createConnectedClient(options) {
        return ignoreErrors(this.duplicate(options));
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

  /** The fake imitates node-redis before version 4. It stays if the project has no such version. */
  replaceRedisMock({ file, realm }) {
    const entry = this.clients.redirects && findCallbackClient(file);
    if (!entry) return undefined;
    const real = loadPrivately(entry, realm, new Map());
    const createClient = (...parameters) => {
      const client = real.createClient(...parameters);
      // The fake has one server for all addresses. The client selects its database once it has connected.
      client.selected_db = this.databaseFor('redis-mock', client.selected_db) || undefined;
      // The fake is connected at once, so commands wait for the first connection.
      const { enable_offline_queue: ownSetting } = client;
      client.enable_offline_queue = true;
      client.once('ready', () => (client.enable_offline_queue = ownSetting));
      return ignoreErrors(client);
    };
    this.clients.hasRedirected = true;
    return { ...real, createClient };
  }
}

contain(
  Fakes,
  ENTRIES.map(([, method]) => method),
);

/** A fake never loses its connection, so a test that makes one has had no reason to listen for errors. */
function ignoreErrors(client) {
  return client.on('error', () => {});
}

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

/** The main file of the project's node-redis, if that is a version with callbacks. */
function findCallbackClient(fakeFile) {
  const folders = [fakeFile, path.resolve('package.json')].flatMap((from) => createRequire(from).resolve.paths('redis'));
  const installed = folders.map((folder) => path.join(folder, 'redis')).find((it) => fs.existsSync(it));
  const isOld = installed && fs.existsSync(path.join(installed, 'lib/createClient.js'));
  return isOld ? fs.realpathSync(path.join(installed, 'index.js')) : undefined;
}

/**
 * Evaluates a module and those that it requires by path, with the global object `realm`. The runner's loader cannot do
 * that: the files of node-redis require their own main file, which the tests have mapped to the fake.
 */
function loadPrivately(file, realm, modules) {
  if (!modules.has(file)) {
    const module = { exports: {} };
    modules.set(file, module);
    const requireInFile = createRequire(file);
    const own = (name) =>
      name.startsWith('.') ? loadPrivately(requireInFile.resolve(name), realm, modules) : requireInFile(name);
    const code = patchClient(file, readFileSync(file, 'utf8'));
    new realm.Function('exports', 'require', 'module', code)(module.exports, own, module);
  }
  return modules.get(file).exports;
}

module.exports = { Fakes, divertFake };
