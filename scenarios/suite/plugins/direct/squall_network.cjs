'use strict';
// Keeps a process of Node.js away from every real Redis, whatever client it uses. A connection to one of the ports of Redis
// is led to the tester. Any other may not begin with a command of Redis.

const { writeFileSync } = require('fs');
const net = require('net');
const settings = require('./direct.json');

const COMMAND = /^\*\d+\r\n(\$|$)/;
const state = { hasRefused: false };

function refusal() {
  state.hasRefused = true;
  const message = 'connect ECONNREFUSED: the direct mode of squall test lets no client reach a real Redis';
  return Object.assign(new Error(message), { code: 'ECONNREFUSED', syscall: 'connect' });
}

/** A socket that behaves as if nobody listened at its address. It fails in the look-up, so nothing is contacted. */
function refusedSocket() {
  const lookup = (_host, _options, callback) => setImmediate(callback, refusal());
  return net.connect({ host: 'refused.invalid', port: settings.redis_port, lookup });
}

function install() {
  // The connections to other servers that have not sent anything yet.
  const unused = new WeakSet();
  const { connect, _writeGeneric: write } = net.Socket.prototype;
  net.Socket.prototype.connect = function (...parameters) {
    // `net.connect` passes its parameters as one array.
    const [options, callback] = Array.isArray(parameters[0]) ? parameters[0] : net._normalizeArgs(parameters);
    const port = options.path ? undefined : Number(options.port);
    if (settings.redis_ports.includes(port)) {
      return connect.call(this, { ...options, host: '127.0.0.1', port: settings.redis_port, family: 4 }, callback);
    }
    if (port !== settings.redis_port) unused.add(this);
    return connect.apply(this, parameters);
  };
  net.Socket.prototype._writeGeneric = function (isList, data, encoding, callback) {
    const start = unused.has(this) ? (isList ? data[0].chunk : data).slice(0, 32).toString() : '';
    if (COMMAND.test(start)) return callback(refusal());
    if (start) unused.delete(this);
    return write.call(this, isList, data, encoding, callback);
  };

  const { dlopen } = process;
  process.dlopen = function (module, file, ...rest) {
    if (/valkey-glide/.test(file)) {
      const reason = 'the direct mode cannot keep GLIDE away from real servers. Leave out the tests that load it';
      writeFileSync(`${__dirname}/refusal`, reason);
      throw new Error(reason);
    }
    return dlopen.call(this, module, file, ...rest);
  };
}

module.exports = { install, refusedSocket, state };
