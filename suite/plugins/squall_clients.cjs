'use strict';
// Patches ioredis, iovalkey and node-redis for `squall test`: each command gets a marker that says where it comes from, and
// connections to other servers are led to the proxy or counted. `src/session/wire.rs` reads the markers.

const net = require('net');
const tls = require('tls');

const MARKER_START = '*2\r\n$6\r\nSQUALL\r\n';
// A marker, and the beginning of the command behind it. JSON has no line breaks.
const MARKED_COMMAND = /\*2\r\n\$6\r\nSQUALL\r\n\$\d+\r\n([^\r]*)\r\n(\*\d+\r\n\$\d+\r\n([^\r]*)\r\n)/g;
// Clients send these by themselves, and they touch no data.
const GREETING = /^(auth|client|cluster|hello|info|ping|quit|select|shutdown)$/i;
const LOCAL_HOST = /^(localhost|127\.[\d.]+|0\.0\.0\.0|::1?|redis|valkey)$/;
// The modules that are patched, and the method of `Clients` for each.
const PATCHES = [
  [/\/built\/(Redis|redis\/index)\.js$/, 'patchIoredis'],
  [/\/client\/dist\/lib\/client\/commands-queue\.js$/, 'patchNodeRedisQueue'],
  [/\/client\/dist\/lib\/(client\/RESP2|RESP)\/encoder\.js$/, 'patchNodeRedisEncoder'],
];
const CONNECTOR =
  /\/built\/connectors\/(StandaloneConnector|SentinelConnector\/index)\.js$|\/client\/dist\/lib\/client\/socket\.js$/;
// An alias in package.json gives a package another folder, such as `ioredis4`.
const CLIENT_PACKAGE = /\/(io(redis|valkey)[^/]*\/built|@(redis|valkey)\/client\/dist)\//;

/** The code of a library's module, changed if it is one of those that have to be patched. */
function patchClient(file, code) {
  if (!CLIENT_PACKAGE.test(file)) return code;
  if (CONNECTOR.test(file)) {
    return code.replace(/require\("(?:node:)?(net|tls)"\)/g, '(globalThis.__squall?.clients.$1 ?? $&)');
  }
  const method = PATCHES.find(([pattern]) => pattern.test(file))?.[1];
  return method ? `${code}\n;globalThis.__squall?.clients.${method}(exports);` : code;
}

class Clients {
  /** `tracker` has the methods `origin`, `awaitReply` and `noteUnjudged`. */
  constructor(settings, tracker) {
    this.settings = settings;
    this.tracker = tracker;
    this.pipelines = new WeakMap();
    this.lastPipeline = 0;
    // The clients get these in place of the modules of Node.js, so that no other connection is touched.
    const plain = (options) => this.connect(net, options);
    this.net = { ...net, connect: plain, createConnection: plain };
    this.tls = { ...tls, connect: (options) => this.connect(tls, options) };
    this.reset(false);
  }

  /** Prepares for another run. */
  reset(redirects) {
    this.redirects = redirects;
    this.hasRedirected = false;
    this.stoppedServers = new Set();
    this.lastSubscription = undefined;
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
          const real = transport.connect(options).on('error', (error) => socket.destroy(error));
          real
            .on('close', () => socket.destroy())
            .resume()
            .end(login + command(), 'latin1');
          socket.cork();
        }
        // The proxy's server has no password. It takes any for a named user, but refuses one that comes alone.
        const isBarePassword = /^auth$/i.test(name) && start.startsWith('*2\r');
        return isBarePassword ? `${whole.slice(0, -start.length)}*3\r\n$4\r\nAUTH\r\n$7\r\ndefault\r\n` : whole;
      }),
    );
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
  origin(client, pipeline) {
    const origin = { client, ...this.tracker.origin() };
    if (pipeline) {
      if (!this.pipelines.has(pipeline)) this.pipelines.set(pipeline, ++this.lastPipeline);
      origin.pipeline = this.pipelines.get(pipeline);
    }
    return origin;
  }

  // Each run loads the client libraries anew, and their modules then call the following with their exports.

  patchIoredis(exported) {
    const clients = this;
    const { prototype } = exported.default;
    const { sendCommand } = prototype;
    prototype.sendCommand = function (command, stream, ...rest) {
      if (!command.squallOrigin) {
        const origin = clients.origin('ioredis', stream);
        const { toWritable } = command;
        command.squallOrigin = origin;
        command.toWritable = function (...parameters) {
          const bytes = toWritable.apply(this, parameters);
          const text = marker(origin);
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
    const chains = new Map();
    const withOrigin = (words, options) => {
      // The ID of a chain is a symbol, which older versions of Node.js do not take as the key of a WeakMap.
      if (options?.chainId && !chains.has(options.chainId)) chains.set(options.chainId, {});
      const own = Object.assign([...words], words);
      own.squallOrigin = clients.origin('node-redis', chains.get(options?.chainId));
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
        clients.lastSubscription = { ...clients.lastSubscription, [name]: clients.origin('node-redis') };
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
      return [marker(origin) + first, ...rest];
    };
  }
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

function marker(origin) {
  const text = JSON.stringify(origin);
  return `${MARKER_START}$${Buffer.byteLength(text)}\r\n${text}\r\n`;
}

module.exports = { CLIENT_PACKAGE, Clients, patchClient };
