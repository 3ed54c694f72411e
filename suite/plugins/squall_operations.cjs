'use strict';
// Finds the operations of a jest test, and tells the proxy of `squall test` where each request comes from.
//
// An operation is an outermost call from a test into the project's code, up to the end of the promise that it returns,
// or one request to an HTTP server in the same process.

const { AsyncLocalStorage } = require('async_hooks');
const http = require('http');
const util = require('util');
// Tests may replace the global timers with fakes.
const { setTimeout: sleep } = require('timers/promises');

const MARKER_START = '*2\r\n$6\r\nSQUALL\r\n';
const RESULT_CHARACTERS_MAX = 4000;
// An operation waits this long for the commands that it has sent without awaiting them.
const SETTLING_MILLISECONDS_MAX = 50;
// Deeper recursion adds nothing to a finding.
const CHAIN_LENGTH_MAX = 50;

class Tracker {
  constructor(sources, redisPorts, control) {
    this.sources = sources;
    this.redisPorts = redisPorts;
    this.control = control;
    // What is running: the operation, and the chain of the project's functions that has led here.
    this.context = new AsyncLocalStorage();
    this.pipelines = new WeakMap();
    this.lastPipeline = 0;
    this.reset(null, () => {});
    this.trackWebRequests();
  }

  /** Prepares for another run. `onTarget` is called when the operation `target` begins. */
  reset(target, onTarget) {
    this.target = target;
    this.onTarget = onTarget;
    this.calls = new Map();
    this.isInTest = false;
  }

  /** Each function of the project calls this with its number, its body and its arguments. */
  call(number, body, ...parameters) {
    const outer = this.context.getStore();
    const chain = outer?.chain ?? [];
    const inner = { operation: outer?.operation, chain: chain.length < CHAIN_LENGTH_MAX ? [...chain, number] : chain };
    if (outer || !this.isInTest) return this.context.run(inner, body, ...parameters);

    const operation = this.begin(this.sources.functions[number].name);
    let result;
    try {
      result = this.context.run({ ...inner, operation }, body, ...parameters);
    } catch (error) {
      this.end(operation, null);
      throw error;
    }
    if (!util.types.isPromise(result)) {
      this.end(operation, result instanceof Object || typeof result === 'object' ? '<object>' : resultText(result));
      return result;
    }
    return result.then(
      (value) => this.settle(operation, () => resultText(value)).then(() => value),
      (error) => this.settle(operation, () => null).then(() => Promise.reject(error)),
    );
  }

  begin(name) {
    const count = (this.calls.get(name) ?? 0) + 1;
    this.calls.set(name, count);
    const operation = { id: `${name}#${count}`, isOpen: true, hasSent: false, pending: 0 };
    if (operation.id === this.target) this.onTarget();
    return operation;
  }

  async settle(operation, describe) {
    for (let waited = 0; operation.pending > 0 && waited < SETTLING_MILLISECONDS_MAX; waited++) await sleep(1);
    this.end(operation, operation.hasSent ? describe() : null);
  }

  /** A result of null stands for an error. */
  end(operation, result) {
    if (operation.isOpen && operation.hasSent) this.control.ask('end', { operation: operation.id, result });
    operation.isOpen = false;
  }

  /** Middleware returns before the handler has finished, so the whole request has to be the operation. */
  trackWebRequests() {
    const tracker = this;
    const { emit } = http.Server.prototype;
    http.Server.prototype.emit = function (event, ...parameters) {
      if (event !== 'request' || !tracker.isInTest || tracker.context.getStore()?.operation?.isOpen) {
        return emit.call(this, event, ...parameters);
      }
      const operation = tracker.begin('web request');
      const response = parameters[1];
      const { end } = response;
      response.end = function (body, ...rest) {
        const text = typeof body === 'string' || Buffer.isBuffer(body) ? String(body) : '';
        tracker.end(operation, this.statusCode >= 500 ? null : wellFormed(`${this.statusCode} ${text}`.trim()));
        return end.call(this, body, ...rest);
      };
      return tracker.context.run({ operation, chain: [] }, () => emit.call(this, event, ...parameters));
    };
  }

  /** Where a command comes from that is being queued. Commands with the same `pipeline` form one request. */
  origin(client, pipeline) {
    const { operation, chain = [] } = this.context.getStore() ?? {};
    const origin = { client, frames: chain.length > 0 ? this.sources.frames(chain) : [] };
    if (operation?.isOpen) {
      operation.hasSent = true;
      origin.operation = operation.id;
    }
    if (pipeline) {
      if (!this.pipelines.has(pipeline)) this.pipelines.set(pipeline, ++this.lastPipeline);
      origin.pipeline = this.pipelines.get(pipeline);
    }
    return origin;
  }

  /** Keeps the current operation open until the command has its reply. */
  awaitReply(promise) {
    const operation = this.context.getStore()?.operation;
    if (!operation?.isOpen) return;
    operation.pending++;
    const done = () => operation.pending--;
    promise.then(done, done);
  }

  // Each run loads the client libraries anew, and their modules then call the following with their exports.

  patchIoredis(exported) {
    const tracker = this;
    const { prototype } = exported.default;
    const { sendCommand } = prototype;
    prototype.sendCommand = function (command, stream, ...rest) {
      const { port, tls, path } = this.options;
      if (!command.squallOrigin && !tls && !path && tracker.redisPorts.includes(Number(port))) {
        const origin = tracker.origin('ioredis', stream);
        const { toWritable } = command;
        command.squallOrigin = origin;
        command.toWritable = function (...parameters) {
          const bytes = toWritable.apply(this, parameters);
          const text = marker(origin);
          origin.resent = true;
          return typeof bytes === 'string' ? text + bytes : Buffer.concat([Buffer.from(text), bytes]);
        };
        tracker.awaitReply(command.promise);
      }
      return sendCommand.call(this, command, stream, ...rest);
    };
  }

  /** node-redis writes its commands in a later turn, when their caller is no longer on the stack. */
  patchNodeRedisQueue(exported) {
    const tracker = this;
    const { prototype } = exported.default;
    const { addCommand, addBatch, subscribe } = prototype;
    const chains = new Map();
    const withOrigin = (words, options) => {
      // The ID of a chain is a symbol, which older versions of Node.js do not take as the key of a WeakMap.
      if (options?.chainId && !chains.has(options.chainId)) chains.set(options.chainId, {});
      const own = Object.assign([...words], words);
      own.squallOrigin = tracker.origin('node-redis', chains.get(options?.chainId));
      return own;
    };
    prototype.addCommand = function (words, options, ...rest) {
      const reply = addCommand.call(this, withOrigin(words, options), options, ...rest);
      tracker.awaitReply(reply);
      return reply;
    };
    // Newer versions queue a pipeline or a transaction at once. Older ones never call this.
    prototype.addBatch = function (commands, options, ...rest) {
      const own = commands.map((command) => ({ ...command, args: withOrigin(command.args, options) }));
      const replies = addBatch.call(this, own, options, ...rest);
      replies.forEach((reply) => tracker.awaitReply(reply));
      return replies;
    };
    prototype.subscribe = function (...parameters) {
      tracker.lastSubscription = tracker.origin('node-redis');
      return subscribe.apply(this, parameters);
    };
  }

  patchNodeRedisEncoder(exported) {
    const encode = exported.default;
    exported.default = (words) => {
      const isSubscription = /^[ps]?subscribe$/i.test(words[0]);
      const origin = words.squallOrigin ?? (isSubscription ? this.lastSubscription : undefined);
      return [marker(origin ?? {}), ...encode(words)];
    };
  }

  /** The encoder of node-redis cannot know its socket. Any other server than the proxy must not get markers. */
  guard(socket, port) {
    if (this.redisPorts.includes(Number(port))) return;
    const { write } = socket;
    socket.write = function (chunk, ...rest) {
      return (typeof chunk === 'string' && chunk.startsWith(MARKER_START)) || write.call(this, chunk, ...rest);
    };
  }
}

function marker(origin) {
  const text = JSON.stringify(origin);
  return `${MARKER_START}$${Buffer.byteLength(text)}\r\n${text}\r\n`;
}

/** What the caller has been told. It runs none of the project's code, which might send commands. */
function resultText(value) {
  const options = { depth: 3, sorted: true, customInspect: false, breakLength: Infinity, compact: true };
  // An object with methods may hold a whole client, whose counters differ from run to run.
  const isData = (it, depth) =>
    typeof it !== 'function' &&
    (it === null ||
      typeof it !== 'object' ||
      depth === 0 ||
      (typeof it.on !== 'function' &&
        Object.values(Object.getOwnPropertyDescriptors(it)).every((field) => isData(field.value, depth - 1))));
  return isData(value, 3) ? wellFormed(util.inspect(value, options)) : '<object>';
}

/** JSON could carry a lone surrogate, but no UTF-8 can. */
function wellFormed(text) {
  return Buffer.from(text.slice(0, RESULT_CHARACTERS_MAX)).toString();
}

module.exports = { Tracker, wellFormed };
