'use strict';
// Marks the commands of a worker thread for `squall test`. A thread has no operations, since nothing tells which call of
// the test it works for. With the markers, the summary can name the lines that were not judged.

const Module = require('module');
const { Clients, patchClient } = require('./squall_clients.cjs');
const { Sources } = require('./squall_sources.cjs');

function markCommands({ settings, root, redirects, channelName }) {
  const sources = new Sources(settings.sources, root);
  const tracker = {
    origin() {
      const calls = sources.stack();
      const call = calls.find((it) => it.role !== 'library') ?? calls.at(-1);
      return { frames: [], caller: call && sources.frameOf(call), doubt: 'a worker thread sends them' };
    },
    awaitReply() {},
    noteUnjudged(...entry) {
      const channel = new BroadcastChannel(channelName);
      channel.postMessage(entry);
      channel.close();
    },
  };
  const clients = new Clients(settings, tracker);
  clients.reset(redirects);
  // The text of an instrumented function can be run in a thread, so it has to find these.
  const call = (_key, _receiver, _scope, body, ...parameters) => body(...parameters);
  const steps = (_key, _receiver, generator) => generator;
  Object.defineProperty(globalThis, '__squall', { value: { clients, call, steps, scope() {} } });
  const compile = Module.prototype._compile;
  Module.prototype._compile = function (code, file, ...rest) {
    return compile.call(this, patchClient(file, code), file, ...rest);
  };
}

module.exports = { markCommands };
