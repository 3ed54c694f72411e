'use strict';
// Repeats the calls of a test on the orders of `squall test`, while the test is paused before its clean-up.
//
// A repetition runs the project's real code, with the receiver, the arguments and the entropy that the call had in its test.
// Other memory is not put back. The session notices that by the call's path, and then runs the whole test instead.

const { Duplex } = require('stream');
const { clearTimeout, setTimeout } = require('timers');
const { types } = require('util');
const { Outside } = require('./squall_outside.cjs');
const { isMachinery } = require('./squall_results.cjs');

const OBJECTS_MAX = 1000;
const UNCAUGHT_EVENTS = ['uncaughtException', 'unhandledRejection'];
const FRAMING_HEADER = /^(content-length|transfer-encoding)$/i;

/** The attributes of some objects, and the plain data that they lead to. It can be put back into the same objects. */
class Memory {
  constructor(roots) {
    this.roots = roots;
    this.objects = new Map();
    const pending = roots.filter((it) => typeof it === 'object' && it !== null && !isMachinery(it));
    for (const object of pending) {
      if (this.objects.has(object) || this.objects.size >= OBJECTS_MAX || ArrayBuffer.isView(object)) continue;
      const properties = Object.getOwnPropertyDescriptors(object);
      const entries = isCollection(object) ? [...object.entries()] : [];
      this.objects.set(object, { properties, entries });
      const values = [...Object.values(properties).map((it) => it.value), ...entries.map(([, value]) => value)];
      // An instance of a class further down may be a pool or a queue, whose old state would not fit its sockets and timers.
      for (const value of values.filter(isPlain)) pending.push(value);
    }
  }

  restore() {
    for (const [object, { properties, entries }] of this.objects) {
      for (const name of Reflect.ownKeys(object)) {
        if (!Object.hasOwn(properties, name)) Reflect.deleteProperty(object, name);
      }
      for (const name of Reflect.ownKeys(properties)) Reflect.defineProperty(object, name, properties[name]);
      if (isCollection(object)) object.clear();
      for (const [key, value] of entries) {
        if (types.isMap(object)) object.set(key, value);
        else object.add(value);
      }
    }
  }
}

const isCollection = (value) => types.isMap(value) || types.isSet(value);

function isPlain(value) {
  if (typeof value !== 'object' || value === null || types.isProxy(value)) return false;
  const prototype = Object.getPrototypeOf(value);
  // Each sandbox of jest has an `Object` of its own, so the prototype is known only by having none itself.
  return Array.isArray(value) || isCollection(value) || prototype === null || Object.getPrototypeOf(prototype) === null;
}

class Repetitions {
  constructor({ settings, sources, leftovers, tracker, control, entropy }) {
    Object.assign(this, { tracker, control, entropy });
    this.outside = new Outside(settings, sources, leftovers);
    this.reset({});
  }

  /** Prepares for another run. */
  reset(order) {
    this.wanted = new Set(order.keeps);
    this.calls = new Map();
  }

  /**
   * Notes how an operation that is about to begin can be repeated. `subjects` are its receiver and its arguments, and `start`
   * begins it again in the context that it is given.
   */
  noteCall(operation, subjects, start) {
    operation.contactsBefore = this.outside.contacts;
    // The call of a retry helper has no ID yet.
    const mayBeWanted = operation.id ? this.wanted.has(operation.id) : this.wanted.size > 0;
    if (!mayBeWanted || this.outside.isSealed) return;
    operation.call = { start, memory: new Memory(subjects), entropy: this.entropy.position() };
  }

  /** The same for a request that `server` has got. Its body is still on its way. */
  noteWebRequest(operation, server, request) {
    const chunks = [];
    const { method, url, rawHeaders, socket, push } = request;
    const { remoteAddress, remotePort, remoteFamily, localAddress, localPort } = socket;
    const addresses = { remoteAddress, remotePort, remoteFamily, localAddress, localPort };
    this.noteCall(operation, [], (context) =>
      resend(server, { ...addresses, squallContext: context }, encode(method, url, rawHeaders, Buffer.concat(chunks))),
    );
    if (!operation.call) return;
    request.push = function (chunk, ...rest) {
      if (chunk) chunks.push(Buffer.from(chunk));
      return push.call(this, chunk, ...rest);
    };
  }

  /** Keeps an operation that has ended, if the order wants it. Returns whether it can be repeated. */
  noteEnd(operation) {
    const staysInside = operation.contactsBefore === this.outside.contacts && this.outside.isWatched();
    const isRepeatable = staysInside && !operation.isBackground && !operation.generator;
    if (isRepeatable && operation.call && this.wanted.has(operation.id)) this.calls.set(operation.id, operation.call);
    return isRepeatable;
  }

  /** Repeats calls until the session lets the test go on. `onUncaught` gets the errors that nothing catches meanwhile. */
  async pause(onUncaught) {
    if (this.wanted.size === 0) return;
    const atPause = [...this.calls.values()].map(({ memory }) => new Memory(memory.roots));
    // The runner would take such an error for the end of the test, and begin to clean up.
    const listeners = UNCAUGHT_EVENTS.map((event) => [event, process.rawListeners(event)]);
    for (const event of UNCAUGHT_EVENTS) process.removeAllListeners(event).on(event, onUncaught);
    this.outside.isSealed = true;
    try {
      let order = this.control.ask('paused', { is_valid: true });
      while (order.order === 'repeat') order = this.control.ask('paused', { is_valid: await this.repeat(order) });
    } finally {
      for (const [event, earlier] of listeners) {
        process.removeAllListeners(event);
        for (const listener of earlier) process.on(event, listener);
      }
      // The clean-up has to find what the test has left, such as the IDs of the rows to delete.
      for (const memory of atPause) memory.restore();
    }
  }

  /** Returns whether the call has ended, and has stayed inside. */
  async repeat(order) {
    const call = this.calls.get(order.operation);
    if (!call || !this.outside.isWatched()) return false;
    const { contacts } = this.outside;
    this.control.ask('start');
    call.memory.restore();
    this.entropy.rewind(call.entropy);
    this.tracker.target = order.target;
    process.exitCode = undefined;
    let timer;
    let connection;
    const hasEnded = await new Promise((resolve) => {
      timer = setTimeout(resolve, order.timeout_seconds * 1000, false);
      const repetition = { number: order.number, id: order.operation, onEnd: () => resolve(true) };
      connection = call.start({ chain: [], isTest: true, repetition });
    });
    clearTimeout(timer);
    connection?.destroy();
    return hasEnded && this.outside.contacts === contacts;
  }
}

/** The bytes of an HTTP request. */
function encode(method, url, rawHeaders, body) {
  const lines = [`${method} ${url} HTTP/1.1`];
  for (let position = 0; position < rawHeaders.length; position += 2) {
    const name = rawHeaders[position];
    lines.push(FRAMING_HEADER.test(name) ? `Content-Length: ${body.length}` : `${name}: ${rawHeaders[position + 1]}`);
  }
  return Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'), body]);
}

/** Returns the connection, which is a stream in memory, since the test may have closed the server's port by now. */
function resend(server, attributes, bytes) {
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() });
  const ignore = () => socket;
  Object.assign(socket, attributes, { setTimeout: ignore, setNoDelay: ignore, setKeepAlive: ignore });
  server.emit('connection', socket);
  socket.push(bytes);
  return socket;
}

module.exports = { Repetitions };
