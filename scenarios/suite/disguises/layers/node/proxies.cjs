'use strict';
// A wrapper that counts the commands of a client, and forwards them all through one function.

const calls = new Map();

function proxy(client) {
  return new Proxy(client, {
    get(target, name) {
      if (typeof target[name] !== 'function') return target[name];
      return function forward(...parameters) {
        calls.set(name, (calls.get(name) ?? 0) + 1);
        return target[name](...parameters);
      };
    },
  });
}

module.exports = { proxy };
