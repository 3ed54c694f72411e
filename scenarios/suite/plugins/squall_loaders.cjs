'use strict';
// Lets tests change how Node.js loads modules, as they do for stubs and compilers, and undoes that before the next run of
// `squall test`. Each run makes its changes again, so they would otherwise pile up, and reach the tests of other files.

const Module = require('module');
const { inspect } = require('util');
const { TOOL } = require('./squall_isolation.cjs');

/** The functions that are replaced to change the loading of CommonJS. */
function currentFunctions() {
  const { _load, _resolveFilename, _extensions, prototype } = Module;
  return [
    [Module, { _load, _resolveFilename }],
    [prototype, { _compile: prototype._compile, load: prototype.load, require: prototype.require }],
    [_extensions, { ..._extensions }],
  ];
}

class Loaders {
  /** `registerHooks` takes the hooks for the main thread, in place of the function of Node.js. */
  constructor(sources, registerHooks) {
    this.saved = undefined;
    this.registrations = [];
    const { register } = Module;
    const lasting = new Set();
    const isNew = (key) => !lasting.has(key) && lasting.add(key);
    const callingTool = () => sources.stack()[0]?.file.match(TOOL)?.input;
    // Nothing removes the hooks in the thread of the loader, so the same ones are registered once. New ports need new hooks.
    Module.register = (...parameters) => {
      const tool = callingTool();
      const hasPorts = !tool && parameters.some((it) => it?.transferList?.length > 0);
      if (hasPorts || isNew(`register ${tool ?? inspect(parameters, { depth: null })}`)) register(...parameters);
    };
    Module.registerHooks = (hooks) => {
      // A compiler is evaluated once for all runs, so its hooks have to stay.
      const tool = callingTool();
      if (tool && !isNew(`registerHooks ${tool}`)) return { deregister() {} };
      const registration = registerHooks(hooks);
      if (!tool) this.registrations.push(registration);
      return registration;
    };
    Module.syncBuiltinESMExports();
  }

  /** Each run begins with the functions that Node.js has now. */
  save() {
    this.saved = currentFunctions();
  }

  /** Evaluates a module that outlives the runs. If it installs a compiler, it will not do so again. */
  keepChangesOf(evaluate) {
    const flat = () => currentFunctions().flatMap(([, functions]) => Object.values(functions));
    const before = flat();
    const result = evaluate();
    if (flat().some((it, position) => it !== before[position])) this.save();
    return result;
  }

  restore() {
    for (const registration of this.registrations.splice(0)) registration.deregister();
    for (const extension of Object.keys(Module._extensions)) delete Module._extensions[extension];
    for (const [owner, functions] of this.saved) Object.assign(owner, functions);
  }
}

module.exports = { Loaders };
