'use strict';
// Instruments the modules that Node.js loads itself, and has each run of `squall test` evaluate them anew, as jest does in
// its sandbox. Otherwise the state of a module, such as a client or a cache, would pass from one run to the next.
//
// This file handles CommonJS. `squall_module_hooks.cjs` handles ES modules.

const fs = require('fs');
const Module = require('module');
const path = require('path');
const { pathToFileURL } = require('url');
const { TOOL } = require('./squall_isolation.cjs');
const { Loaders } = require('./squall_loaders.cjs');
const { makeHooks } = require('./squall_module_hooks.cjs');

const MODULE_SYNTAX = /^\s*(import\s*[\s{*'"]|export\s)/m;
const { registerHooks } = Module;

/**
 * The hooks for ES modules. Those that are registered last see what the others have compiled. They run in the main thread,
 * where they also see what the hooks in the loader's thread have compiled.
 */
class ModuleHooks {
  /** The modules of `patches` get a text appended if they contain another: each entry has `folder`, `contains` and `text`. */
  constructor(sources, { replacements = {}, patches = [] } = {}) {
    // The hooks append this number to each URL, since Node.js evaluates a URL only once.
    this.generation = 0;
    // The hooks that tests have registered since.
    this.inner = new Set();
    const own = makeHooks({ sources, replacements, patches, generation: () => this.generation });
    const around = (name) => (value, context, next) => own[name](value, context, this.chain(name, context, next));
    registerHooks({ resolve: around('resolve'), load: around('load') });
  }

  /** Registers hooks as if that had happened before. They must not see instrumented code, or the generation in a URL. */
  registerInside({ resolve, load }) {
    const hooks = { resolve, load };
    this.inner.add(hooks);
    return { deregister: () => void this.inner.delete(hooks) };
  }

  chain(name, context, last) {
    const link = (next, hook) => (value, changes) => hook(value, Object.assign(context, changes), next);
    return [...this.inner].flatMap((hooks) => hooks[name] ?? []).reduce(link, last);
  }
}

class Modules {
  constructor(sources) {
    this.sources = sources;
    this.hooks = undefined;
    this.loaders = new Loaders(sources, (hooks) => this.hooks?.registerInside(hooks) ?? registerHooks(hooks));
    this.entry = undefined;
    const modules = this;
    const { _compile: compile, load } = Module.prototype;
    Module.prototype._compile = function (code, file, ...rest) {
      if (modules.isKept(file)) return modules.loaders.keepChangesOf(() => compile.call(this, code, file, ...rest));
      const changed = modules.sources.change(file, code);
      if (!modules.isEsModule(code, file, rest[0])) return compile.call(this, changed, file, ...rest);
      // An import is the better way for a file that the plugin loads itself, since it allows `await` at the top level.
      if (file === modules.entry) throw Object.assign(new Error(`${file} is an ES module`), { code: 'ERR_REQUIRE_ESM' });
      return modules.hooks ? modules.requireAnew(this, file, compile) : compile.call(this, changed, file, ...rest);
    };
    const started = new WeakSet();
    // The file that each request has loaded. A compiler's hooks may resolve a request without `_resolveFilename`.
    const requested = new Map();
    let pendingRequest;
    Module.prototype.load = function (file) {
      started.add(this);
      if (pendingRequest) requested.set(pendingRequest, file);
      pendingRequest = undefined;
      return load.call(this, file);
    };
    // An import puts the files that a CommonJS module exports again into the cache before they are evaluated. If Node.js
    // remembers the request from an earlier run, it takes that for a circular dependency. Without a parent it does not.
    const { _load: loadByName, _resolveFilename: resolve } = Module;
    // Node.js also remembers what the runner has loaded before the plugin began.
    const loadedBefore = new Set(Object.keys(Module._cache));
    const fileOf = (request, parent) => {
      try {
        return loadedBefore.has(parent?.filename) ? resolve.call(Module, request, parent) : undefined;
      } catch {
        return undefined;
      }
    };
    Module._load = function (request, parent, ...rest) {
      const key = `${parent?.path}\0${request}`;
      const cached = Module._cache[requested.get(key) ?? fileOf(request, parent)];
      const isPlaceholder = cached && !cached.loaded && !started.has(cached);
      pendingRequest = key;
      try {
        return isPlaceholder ? loadByName.call(this, cached.filename) : loadByName.call(this, request, parent, ...rest);
      } finally {
        pendingRequest = undefined;
      }
    };
  }

  useHooks(hooks) {
    this.hooks = hooks;
    this.loaders.save();
  }

  /** Native addons cannot be loaded twice. */
  isKept(file) {
    return TOOL.test(file) || file.endsWith('.node') || path.dirname(file) === __dirname;
  }

  isEsModule(code, file, format) {
    if (format?.startsWith('module')) return true;
    const isLibrary = this.sources.roleOf(file) === 'library';
    return isLibrary ? MODULE_SYNTAX.test(code) : this.sources.files.get(file).record.isModule;
  }

  /** `require` evaluates an ES module only once. So each run requires a new module, which imports it through the hooks. */
  requireAnew(module, file, compile) {
    const importer = new Module(`${file}.${this.hooks.generation}.mjs`);
    compile.call(importer, `export * as all from ${JSON.stringify(pathToFileURL(file))};`, importer.id, 'module');
    module.exports = exportsForRequire(importer.exports.all);
  }

  /** From now on, each module is evaluated anew when it is loaded. */
  forget() {
    for (const [file, module] of Object.entries(Module._cache)) {
      if (this.isKept(file)) module.children = module.children?.filter((child) => this.isKept(child.filename ?? ''));
      else delete Module._cache[file];
    }
    this.loaders.restore();
    this.hooks.generation++;
  }

  /** Loads a test or a setup file, and returns its exports. */
  async load(file) {
    if (!isInModulePackage(file)) {
      this.entry = file;
      try {
        return require(file);
      } catch (error) {
        if (error?.code !== 'ERR_REQUIRE_ESM') throw error;
      } finally {
        this.entry = undefined;
      }
    }
    return import(pathToFileURL(file));
  }
}

/** What Node.js gives to `require` for an ES module. Compiled code finds a default export by `__esModule`. */
function exportsForRequire(namespace) {
  if ('module.exports' in namespace) return namespace['module.exports'];
  if (!('default' in namespace) || '__esModule' in namespace) return namespace;
  const getters = Object.keys(namespace).map((name) => [name, { enumerable: true, get: () => namespace[name] }]);
  return Object.defineProperties({ __proto__: null, __esModule: true }, Object.fromEntries(getters));
}

function isInModulePackage(file) {
  if (/\.[cm][jt]s$/.test(file)) return /\.m[jt]s$/.test(file);
  for (let folder = path.dirname(file); folder !== path.dirname(folder); folder = path.dirname(folder)) {
    const manifest = path.join(folder, 'package.json');
    if (fs.existsSync(manifest)) return JSON.parse(fs.readFileSync(manifest, 'utf8')).type === 'module';
  }
  return false;
}

module.exports = { ModuleHooks, Modules };
