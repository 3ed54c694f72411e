'use strict';
// A decorator for async functions, and for functions that take a callback.

const debug = require('util').debuglog('timed');

function timed(original) {
  return async function wrapper(...parameters) {
    const start = Date.now();
    try {
      return await original.apply(this, parameters);
    } finally {
      debug('%s took %d ms', original.name, Date.now() - start);
    }
  };
}

module.exports = { timed };
