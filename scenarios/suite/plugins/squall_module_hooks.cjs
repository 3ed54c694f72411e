'use strict';
// The hooks through which `squall test` instruments ES modules and has each run evaluate them anew. `squall_modules.cjs`
// registers them, and describes their data. They run in the main thread, or in older versions of Node.js in the thread of
// the loader, where the next hook returns a promise.

const Module = require('module');
const { TOOL } = require('./squall_isolation.cjs');
const { Sources, pathOf } = require('./squall_sources.cjs');

const GENERATION = /[?&]squall-run=\d+/;
const REPLACEMENT = 'squall:';

const whenReady = (result, next) => (typeof result.then === 'function' ? result.then(next) : next(result));
// Hooks in the main thread also see `require`, which `squall_modules.cjs` handles.
const isRequire = ({ conditions }) => conditions !== undefined && ![...conditions].includes('import');

function makeHooks(data) {
  const sources = new Sources(data.folders, data.root);
  sources.addTestFiles(data.testFiles);
  // The other hooks, such as compilers, are asked only once for each module, and never see the generation.
  const resolved = new Map();
  const loaded = new Map();

  function resolve(specifier, context, next) {
    if (isRequire(context)) return next(specifier, context);
    if (Object.hasOwn(data.replacements, specifier)) return { url: REPLACEMENT + specifier, shortCircuit: true };
    // Node.js merges what is passed to the next hook into this context.
    const importer = context.parentURL;
    const parentURL = importer?.replace(GENERATION, '');
    const key = `${parentURL} ${specifier}`;
    const found = resolved.get(key) ?? next(specifier.replace(GENERATION, ''), { ...context, parentURL });
    return whenReady(found, (result) => {
      resolved.set(key, result);
      // A tool imports its dependencies by name, and must keep the instances that it has. It imports the tests' modules by path.
      const isInRun = GENERATION.test(importer) || /^(file:|\/)/.test(specifier) || !parentURL?.includes('/node_modules/');
      return { ...result, url: isInRun ? withGeneration(result.url) : result.url, shortCircuit: true };
    });
  }

  function withGeneration(plainUrl) {
    const generation = Atomics.load(data.generation, 0);
    if (generation === 0 || TOOL.test(plainUrl) || !plainUrl.startsWith('file:')) return plainUrl;
    const url = new URL(plainUrl);
    url.search += `${url.search ? '&' : '?'}squall-run=${generation}`;
    return url.href;
  }

  function load(ownUrl, context, next) {
    if (isRequire(context)) return next(ownUrl, context);
    if (ownUrl.startsWith(REPLACEMENT)) {
      return { format: 'module', source: data.replacements[ownUrl.slice(REPLACEMENT.length)], shortCircuit: true };
    }
    const url = ownUrl.replace(GENERATION, '');
    const changed = loaded.get(url) ?? whenReady(next(url, context), (result) => change(url, result));
    return whenReady(changed, (result) => {
      loaded.set(url, result);
      return { ...result, responseURL: ownUrl, shortCircuit: true };
    });
  }

  function change(url, { format, source }) {
    const isFile = url.startsWith('file:');
    // Without a source, Node.js hands a file to the loader for CommonJS, where it is instrumented and can be forgotten.
    if (isFile && format?.startsWith('commonjs')) return { format, source: null };
    const text = () => (typeof source === 'string' ? source : new TextDecoder().decode(source));
    // A buffer is moved to the main thread, and could not be sent a second time.
    if (!isFile || !format?.startsWith('module')) return { format, source: source && format !== 'wasm' ? text() : source };
    const file = pathOf(url);
    const code = format === 'module-typescript' ? Module.stripTypeScriptTypes(text()) : text();
    const patch = data.patches.find((it) => it.folders.some((folder) => file.includes(folder)) && code.includes(it.contains));
    const changed = patch ? `${code}\n${patch.text}` : sources.change(file, code);
    if (sources.files.has(file)) data.port.postMessage(sources.files.get(file).record);
    return { format: 'module', source: changed };
  }

  return { resolve, load };
}

module.exports = { makeHooks };
