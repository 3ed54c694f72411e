'use strict';
// Patches ioredis, iovalkey and node-redis for `squall test`: each command gets a marker that says where it comes from, and
// connections to other servers are led to the proxy or counted. `src/session/wire.rs` reads the markers.

const { AsyncResource } = require('async_hooks');
const { createHash } = require('crypto');
const net = require('net');
const timers = require('timers');
const { setTimeout: sleep } = require('timers/promises');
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
  [/\/built\/(Redis|redis|redis\/index)\.js$/, 'patchIoredis'],
  [/\/client\/dist\/lib\/client\/commands-queue\.js$/, 'patchNodeRedisQueue'],
  [/\/client\/dist\/lib\/(client\/RESP2|RESP)\/encoder\.js$/, 'patchNodeRedisEncoder'],
];
const CONNECTOR =
  /\/built\/connectors\/(StandaloneConnector|SentinelConnector\/index)\.js$|\/client\/dist\/lib\/client\/socket\.js$/;
// An alias in package.json gives a package another folder, such as `ioredis4`.
const CLIENT_PACKAGE =
  /\/(io(redis|valkey)[^/]*\/built\/|@(redis|valkey)\/client\/dist\/|node_modules\/redis[-v\d]*\/(index\.js$|lib\/))/;
// Before version 4, one module of node-redis has the client and opens its connections.
const CALLBACK_CLIENT = /^function RedisClient ?\(/m;
const MULTI_METHODS = ['exec', 'EXEC', 'exec_atomic', 'exec_batch', 'exec_transaction'];
// The options of ioredis, and of node-redis before version 4, that decide what follows a broken connection.
const RETRY_OPTION = /retry|retries|resend|offline|commandTimeout|max_attempts/i;
// Where ioredis, and node-redis before version 4, set and clear the timer after which they reconnect.
const RECONNECTION_TIMER =
  /(?<=\.(?:reconnectTimeout|retry_timer) = )setTimeout(?=\()|clearTimeout(?=\(\w+\.(?:reconnectTimeout|retry_timer)\))/g;
// Where node-redis since version 4 refuses a command before it has queued that.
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
  const redirected = () =>
    code.replace(/require\(["'](?:node:)?(net|tls)["']\)/g, '(globalThis.__squall?.clients.$1 ?? $&)');
  if (REFUSING_MODULE.test(file)) return code.replace(REFUSAL, '(globalThis.__squall?.clients.origin("node-redis"), $&)');
  if (CONNECTOR.test(file)) return redirected();
  if (CALLBACK_CLIENT.test(code)) return `${redirected()}\n;globalThis.__squall?.clients.patchCallbackClient(exports);`;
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
    const plain = (...parameters) => this.connect(net, optionsOf(...parameters));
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
    // The oldest versions of node-redis connect the same socket again, to the address that they were given.
    socket.connect = () => net.Socket.prototype.connect.call(socket, proxyPort, proxyHost);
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
    // Early versions of ioredis 4 export the class itself.
    const { prototype } = exported.default ?? exported;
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
    const { addCommand, addBatch } = prototype;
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
    // Newer versions queue a pipeline or a transaction at once. Older ones never call this.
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

  /** node-redis before version 4. A command passes through here again when it leaves the offline queue, or is resent. */
  patchCallbackClient({ RedisClient: { prototype }, Multi }) {
    const clients = this;
    const origins = new WeakMap();
    let pipeline;
    const track = (client, command, callback) => {
      const origin = this.origin('node-redis', command, pipeline, client.options);
      if (!callback) {
        // A callback of the plugin's own would keep the client from throwing or emitting the error.
        if (origin.operation) this.tracker.awaitReply(whenIdle(client));
        return [origin, callback];
      }
      let noteReply;
      this.tracker.awaitReply(new Promise((resolve) => (noteReply = resolve)));
      // The client would call it in the context of whoever has opened the connection.
      const bound = AsyncResource.bind(function (...values) {
        noteReply();
        return callback.apply(this, values);
      });
      origins.set(bound, origin);
      return [origin, bound];
    };

    const name = prototype.internal_send_command ? 'internal_send_command' : 'send_command';
    const send = prototype[name];
    prototype[name] = function (command, words, callback, ...rest) {
      if (typeof command === 'object') {
        let origin = origins.get(command);
        if (!origin) [origin, command.callback] = track(this, command.command, command.callback);
        origins.set(command, origin);
        return withMarker(clients, this, origin, () => send.call(this, command));
      }
      // Older versions make an object for the command later, and pass its words and its callback again.
      const isValid = Array.isArray(words) && (!callback || typeof callback === 'function');
      if (!isValid) return send.call(this, command, words, callback, ...rest);
      let origin = origins.get(callback || words);
      const own = [...words];
      if (!origin) {
        if (!callback && typeof own.at(-1) === 'function') callback = own.pop();
        [origin, callback] = track(this, command, callback);
      }
      origins.set(own, origin);
      return withMarker(clients, this, origin, () => send.call(this, command, own, callback, ...rest));
    };

    for (const method of MULTI_METHODS.filter((it) => Multi.prototype[it])) {
      const execute = Multi.prototype[method];
      Multi.prototype[method] = function (...parameters) {
        const outer = pipeline;
        pipeline ??= {};
        try {
          return execute.apply(this, parameters);
        } finally {
          pipeline = outer;
        }
      };
    }
  }
}

// A version of a client that is built in another way must still load.
contain(Clients, [...PATCHES.map(([, method]) => method), 'patchCallbackClient']);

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

/** The oldest versions of node-redis pass a port and a host, or a path, to `net.createConnection`. */
function optionsOf(first, host) {
  if (typeof first === 'object') return first;
  return Number.isNaN(Number(first)) ? { path: first } : { port: first, host };
}

/** Calls `send`, and puts a marker before the first thing that it writes for a node-redis before version 4. */
function withMarker(clients, client, origin, send) {
  // Since version 2, the client collects the writes of a pipeline before it passes them to the socket.
  const writer = client.write ? client : client.stream;
  const before = writer.write;
  // If the command is refused, its callback may send another one at once, which must not get both markers.
  const write = before.unmarked ?? before;
  const marking = (text, ...rest) => {
    const marked = clients.marker(origin) + text;
    origin.resent = true;
    writer.write = write;
    return write.call(writer, marked, ...rest);
  };
  writer.write = Object.assign(marking, { unmarked: write });
  try {
    return send();
  } finally {
    writer.write = before;
  }
}

/** Resolves when a node-redis before version 4 waits for no reply. */
async function whenIdle(client) {
  do await sleep(1);
  while (client.command_queue.length > 0 && !client.stream.destroyed);
}

/** Passes what is written with markers through `rewrite`, as Latin-1, which keeps all bytes. */
function rewriteCommands(socket, rewrite) {
  const { write, connect } = socket;
  const rewriting = function (chunk, ...rest) {
    const text = Buffer.from(chunk).toString('latin1');
    return write.call(this, text.startsWith(MARKER_START) ? Buffer.from(rewrite(text), 'latin1') : chunk, ...rest);
  };
  socket.write = rewriting;
  // Node.js puts its own `write` back if the socket is connected again.
  socket.connect = (...parameters) => Object.assign(connect.apply(socket, parameters), { write: rewriting });
  return socket;
}

module.exports = { CLIENT_PACKAGE, Clients, patchClient, retrySettings };
