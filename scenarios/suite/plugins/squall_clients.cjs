'use strict';
// Patches ioredis, iovalkey and node-redis for `squall test`: each command gets a marker that says where it comes from, and
// connections to other servers are led to the proxy or counted. `src/session/wire.rs` reads the markers.

const { createHash } = require('crypto');
const net = require('net');
const timers = require('timers');
const tls = require('tls');
const { contain } = require('./squall_errors.cjs');

const MARKER_START = '*2\r\n$6\r\nSQUALL\r\n';
// A marker, and the beginning of the command behind it. JSON has no line breaks.
const MARKED_COMMAND = /\*2\r\n\$6\r\nSQUALL\r\n\$\d+\r\n([^\r]*)\r\n(\*\d+\r\n\$\d+\r\n([^\r]*)\r\n)/g;
// Clients send these by themselves, and they touch no data.
const GREETING = /^(auth|client|cluster|hello|info|ping|quit|select|shutdown)$/i;
const LOCAL_HOST = /^(localhost|127\.[\d.]+|0\.0\.0\.0|::1?|redis|valkey)$/;
// The modules that are patched, and the method of `Clients` for each.
const PATCHES = [
  [/\/built\/Redis\.js$/, 'patchIoredis'],
  [/\/client\/dist\/lib\/client\/commands-queue\.js$/, 'patchNodeRedisQueue'],
  [/\/client\/dist\/lib\/RESP\/encoder\.js$/, 'patchNodeRedisEncoder'],
];
const CONNECTOR =
  /\/built\/connectors\/(StandaloneConnector|SentinelConnector\/index)\.js$|\/client\/dist\/lib\/client\/socket\.js$/;
// An alias in package.json gives a package another folder, such as `ioredis5`.
const CLIENT_PACKAGE = /\/(io(redis|valkey)[^/]*\/built\/|@(redis|valkey)\/client\/dist\/)/;
// The options of ioredis that decide what follows a broken connection.
const RETRY_OPTION = /retry|retries|resend|offline|commandTimeout/i;
// Where ioredis sets and clears the timer after which it reconnects.
const RECONNECTION_TIMER = /(?<=\.reconnectTimeout = )setTimeout(?=\()|clearTimeout(?=\(\w+\.reconnectTimeout\))/g;
// Where node-redis refuses a command before it has queued that.
const REFUSING_MODULE = /\/client\/dist\/lib\/client\/index\.js$/;
const REFUSAL = /new errors_1\.Client(?:Closed|Offline)Error\(\)/g;
const NEVER_SENT = 'they never reach the server, since their client is not connected';
// Tests may replace these with fakes, also in their module.
const REAL_TIMERS = { ...timers, nextTick: process.nextTick };

/** The code of a library's module, changed if it is one of those that have to be patched. */
function patchClient(file, original) {
  if (!CLIENT_PACKAGE.test(file)) return original;
  const code = original
    .replace(RECONNECTION_TIMER, '(globalThis.__squall?.clients.timers?.$& ?? $&)')
    .replace(/\bprocess(?=\.nextTick\()/g, '(globalThis.__squall?.clients.timers ?? process)');
  if (REFUSING_MODULE.test(file)) return code.replace(REFUSAL, '(globalThis.__squall?.clients.origin("node-redis"), $&)');
  if (CONNECTOR.test(file)) return code.replace(/require\(["'](?:node:)?(net|tls)["']\)/g, '(globalThis.__squall?.clients.$1 ?? $&)');
  const method = PATCHES.find(([pattern]) => pattern.test(file))?.[1];
  return method ? `${code}\n;globalThis.__squall?.clients.${method}(module.exports);` : code;
}

class Clients {
  /** `tracker` has the methods `origin`, `awaitReply` and `noteUnjudged`. */
  constructor(settings, tracker) {
    this.settings = settings;
    this.tracker = tracker;
    // What stands in for the simulator in the direct mode.
    this.direct = settings.is_simulated ? undefined : require('./squall_direct.cjs');
    this.pipelines = new WeakMap();
    this.lastPipeline = 0;
    this.watchTimers(globalThis);
    // The clients get these in place of the modules of Node.js, so that no other connection is touched.
    const plain = (options) => this.connect(net, options);
    this.net = { ...net, connect: plain, createConnection: plain };
    this.tls = { ...tls, connect: (options) => this.connect(tls, options) };
    this.reset(false);
  }

  /** `global` is the global object that the clients see, before a test has run in it. */
  watchTimers(global) {
    const { setTimeout: real } = global;
    // The fakes of jest can be in place from the start, and are recognised by these properties.
    this.hasFakeTimers = () => global.setTimeout !== real || Boolean(real.clock || real._isMockFunction);
  }

  /** Prepares for another run. */
  reset(redirects, hasFault = false) {
    this.redirects = redirects;
    // A test does not expect the fault, so it would never advance its fake timers for the client to reconnect.
    this.timers = hasFault ? REAL_TIMERS : undefined;
    this.hasRedirected = false;
    this.stoppedServers = new Set();
    this.lastSubscription = undefined;
    this.unsent = new Set();
    if (this.direct) this.direct.network.state.hasRefused = false;
    this.direct?.children.servers.clear();
  }

  connect(transport, options) {
    const { host: proxyHost, redis_port: proxyPort, redis_ports: ports } = this.settings;
    const host = options.host ?? 'localhost';
    const port = Number(options.port);
    const isLocal = LOCAL_HOST.test(host);
    const isProxy = (isLocal && ports.includes(port)) || (host === proxyHost && port === proxyPort);
    if (isProxy && transport === net && !options.path) return net.connect(options);

    const address = options.path ?? (isLocal ? `port ${port}` : `${host}:${port}`);
    if (!this.redirects || this.stoppedServers.has(address)) {
      if (this.direct) return this.direct.network.refusedSocket();
      return this.withoutMarkers(transport.connect(options), `they go to another server, at ${address}`);
    }
    this.hasRedirected = true;
    const socket = net.connect({ host: proxyHost, port: proxyPort, noDelay: true, signal: options.signal });
    if (transport === tls) socket.once('connect', () => socket.emit('secureConnect'));
    let login = '';
    return rewriteCommands(socket, (text) =>
      text.replace(MARKED_COMMAND, (whole, _origin, start, name, offset) => {
        const command = () => text.slice(offset + whole.length - start.length).split(MARKER_START)[0];
        if (/^(auth|hello)$/i.test(name)) login = command();
        if (/^shutdown$/i.test(name)) {
          // The test wants to stop its own server. The proxy's would be lost for all other tests.
          this.stoppedServers.add(address);
          this.shutDown(transport, options, login + command(), (error) => socket.destroy(error));
          socket.cork();
        }
        // The proxy's server has no password. It takes any for a named user, but refuses one that comes alone.
        const isBarePassword = /^auth$/i.test(name) && start.startsWith('*2\r');
        return isBarePassword ? `${whole.slice(0, -start.length)}*3\r\n$4\r\nAUTH\r\n$7\r\ndefault\r\n` : whole;
      }),
    );
  }

  /** Stops the server that the test has started, and then calls `done`, with an error if there was one. */
  shutDown(transport, options, commands, done) {
    if (this.direct) {
      this.direct.children.stopOwnServer(options.path ?? options.port);
      process.nextTick(done);
    } else {
      const real = transport.connect(options).on('error', done);
      real.on('close', () => done());
      real.resume().end(commands, 'latin1');
    }
  }

  /** Whether the direct mode has kept a client away from a server, and the test has started one itself. */
  needsSimulator() {
    return !this.redirects && this.direct?.network.state.hasRefused && this.direct.children.servers.size > 0;
  }

  /** Any other server than the proxy would reject the markers. The proxy cannot count what it never sees, so this does. */
  withoutMarkers(socket, reason) {
    return rewriteCommands(socket, (text) =>
      text.replace(MARKED_COMMAND, (_whole, json, start, name) => {
        const { frames, caller, sender } = JSON.parse(Buffer.from(json, 'latin1').toString());
        const [, file, line] = frames?.at(-1) ?? caller ?? ['', '', 0];
        if (!sender && !GREETING.test(name)) this.tracker.noteUnjudged(file, line, reason, 1);
        return start;
      }),
    );
  }

  /** Where a command comes from that is being queued. Commands with the same `pipeline` form one request. */
  origin(client, name, pipeline, options) {
    const origin = { client, ...this.tracker.origin() };
    // A client sends nothing for a subscription that it already has.
    if (origin.operation && !GREETING.test(name) && !/subscribe$/i.test(name)) this.unsent.add(origin);
    if (options) origin.retry_settings = retrySettings(options);
    if (this.hasFakeTimers()) origin.fake_timers = true;
    if (pipeline) {
      if (!this.pipelines.has(pipeline)) this.pipelines.set(pipeline, ++this.lastPipeline);
      origin.pipeline = this.pipelines.get(pipeline);
    }
    return origin;
  }

  /** The marker for a command that is being written to its socket. */
  marker(origin) {
    this.unsent.delete(origin);
    const text = JSON.stringify(origin);
    return `${MARKER_START}$${Buffer.byteLength(text)}\r\n${text}\r\n`;
  }

  /** Code that goes on after an error passes its test although its client has refused a command. The proxy never sees that. */
  noteUnsent() {
    for (const { frames, caller } of this.unsent) {
      const [, file, line] = frames.at(-1) ?? caller ?? ['', '', 0];
      this.tracker.noteUnjudged(file, line, NEVER_SENT, 1);
    }
  }

  // Each run loads the client libraries anew, and their modules then call the following with their exports.

  patchIoredis(exported) {
    const clients = this;
    const { prototype } = exported.default;
    const { sendCommand } = prototype;
    prototype.sendCommand = function (command, stream, ...rest) {
      if (!command.squallOrigin) {
        const origin = clients.origin('ioredis', command.name, stream, this.options);
        const { toWritable } = command;
        command.squallOrigin = origin;
        command.toWritable = function (...parameters) {
          const bytes = toWritable.apply(this, parameters);
          const text = clients.marker(origin);
          origin.resent = true;
          return typeof bytes === 'string' ? text + bytes : Buffer.concat([Buffer.from(text), bytes]);
        };
        clients.tracker.awaitReply(command.promise);
      }
      return sendCommand.call(this, command, stream, ...rest);
    };
  }

  /** node-redis writes its commands in a later turn, when their caller is no longer on the stack. */
  patchNodeRedisQueue(exported) {
    const clients = this;
    const { prototype } = exported.default;
    const { addCommand, addBatch, commandsToWrite } = prototype;
    if (!commandsToWrite) throw new Error('the plugin needs node-redis 5 or later');
    const withOrigin = (words, options) => {
      const own = Object.assign([...words], words);
      own.squallOrigin = clients.origin('node-redis', words[0], options?.chainId);
      return own;
    };
    prototype.addCommand = function (words, options, ...rest) {
      const reply = addCommand.call(this, withOrigin(words, options), options, ...rest);
      clients.tracker.awaitReply(reply);
      return reply;
    };
    // This queues a whole pipeline or transaction.
    prototype.addBatch = function (commands, options, ...rest) {
      const own = commands.map((command) => ({ ...command, args: withOrigin(command.args, options) }));
      const replies = addBatch.call(this, own, options, ...rest);
      replies.forEach((reply) => clients.tracker.awaitReply(reply));
      return replies;
    };
    for (const name of ['subscribe', 'unsubscribe']) {
      const method = prototype[name];
      prototype[name] = function (...parameters) {
        clients.lastSubscription = { ...clients.lastSubscription, [name]: clients.origin('node-redis', name) };
        return method.apply(this, parameters);
      };
    }
  }

  patchNodeRedisEncoder(exported) {
    const encode = exported.default;
    exported.default = (words) => {
      const kind = /^[ps]?((?:un)?subscribe)$/i.exec(words[0])?.[1].toLowerCase();
      const origin = words.squallOrigin ?? this.lastSubscription?.[kind] ?? { client: 'node-redis' };
      // The marker and the name of its command have to reach the socket in one piece.
      const [first, ...rest] = encode(words);
      return [this.marker(origin) + first, ...rest];
    };
  }
}

// A version of a client that is built in another way must still load.
contain(Clients, PATCHES.map(([, method]) => method));

const retryDigests = new WeakMap();

/** A short text that differs between clients that retry differently. A strategy counts by its source code. */
function retrySettings(options) {
  if (!retryDigests.has(options)) {
    const names = Object.keys(options).filter((name) => RETRY_OPTION.test(name));
    const settings = names.sort().map((name) => `${name}=${options[name]}`);
    retryDigests.set(options, createHash('sha256').update(settings.join()).digest('hex').slice(0, 8));
  }
  return retryDigests.get(options);
}

/** Passes what is written with markers through `rewrite`, as Latin-1, which keeps all bytes. */
function rewriteCommands(socket, rewrite) {
  const { write } = socket;
  socket.write = function (chunk, ...rest) {
    const text = Buffer.from(chunk).toString('latin1');
    return write.call(this, text.startsWith(MARKER_START) ? Buffer.from(rewrite(text), 'latin1') : chunk, ...rest);
  };
  return socket;
}

module.exports = { CLIENT_PACKAGE, Clients, patchClient, retrySettings };
