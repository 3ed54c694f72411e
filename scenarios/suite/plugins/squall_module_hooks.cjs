'use strict';
// The hooks through which `squall test` instruments ES modules and has each run evaluate them anew. `squall_modules.cjs`
// registers them, and describes their data.

const { existsSync, readFileSync } = require('fs');
const Module = require('module');
const { TOOL } = require('./squall_isolation.cjs');
const { pathOf } = require('./squall_sources.cjs');

const GENERATION = /([?&])squall-run=\d+(&?)/;
const REPLACEMENT = 'squall:';

const withoutGeneration = (url) => url.replace(GENERATION, (_, before, after) => after && before);
// The hooks also see `require`, which `squall_modules.cjs` handles.
const isRequire = ({ conditions }) => conditions !== undefined && ![...conditions].includes('import');
const textOnDisk = (file) => existsSync(file) && new TextDecoder().decode(readFileSync(file));

function makeHooks(data) {
  // The next hooks, such as compilers, never see the generation.
  function resolve(specifier, context, next) {
    if (isRequire(context)) return next(specifier, context);
    if (Object.hasOwn(data.replacements, specifier)) return { url: REPLACEMENT + specifier, shortCircuit: true };
    // Node.js merges what is passed to the next hook into this context.
    const importer = context.parentURL;
    const parentURL = importer && withoutGeneration(importer);
    const result = next(withoutGeneration(specifier), { ...context, parentURL });
    // A tool imports its dependencies by name, and must keep the instances that it has. It imports the tests' modules by path.
    const isInRun = GENERATION.test(importer) || /^(file:|\/)/.test(specifier) || !parentURL?.includes('/node_modules/');
    return { ...result, url: isInRun ? withGeneration(result.url) : result.url, shortCircuit: true };
  }

  function withGeneration(plainUrl) {
    const generation = data.generation();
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
    const url = withoutGeneration(ownUrl);
    return { ...change(url, next(url, context)), responseURL: ownUrl, shortCircuit: true };
  }

  function change(url, { format, source }) {
    const isFile = url.startsWith('file:');
    const text = () => (typeof source === 'string' ? source : new TextDecoder().decode(source));
    if (isFile && format?.startsWith('commonjs')) {
      // Without a source, Node.js hands a file to the loader for CommonJS, where it is compiled, instrumented and can be
      // forgotten. That would run the real file in place of the JavaScript that another hook has supplied.
      const isSupplied = source && /\.c?js$/.test(pathOf(url)) && text() !== textOnDisk(pathOf(url));
      return { format, source: isSupplied ? text() : null };
    }
    if (!isFile || !format?.startsWith('module')) return { format, source };
    const file = pathOf(url);
    const code = format === 'module-typescript' ? Module.stripTypeScriptTypes(text()) : text();
    const patch = data.patches.find((it) => file.includes(it.folder) && code.includes(it.contains));
    return { format: 'module', source: patch ? `${code}\n${patch.text}` : data.sources.change(file, code) };
  }

  return { resolve, load };
}

module.exports = { makeHooks };
