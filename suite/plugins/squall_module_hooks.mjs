// The hooks through which `squall test` instruments ES modules and has each run evaluate them anew. They run in the thread
// of the loader. `squall_modules.cjs` registers them, and describes their data.

import Module from 'node:module';

const require = Module.createRequire(import.meta.url);
const { TOOL } = require('./squall_isolation.cjs');
const { Sources, pathOf } = require('./squall_sources.cjs');

const GENERATION = /[?&]squall-run=\d+/;
const REPLACEMENT = 'squall:';

let data;
let sources;
// The other hooks, such as compilers, are asked only once for each module, and never see the generation.
const resolved = new Map();
const loaded = new Map();

export function initialize(given) {
  data = given;
  sources = new Sources(data.folders, data.root);
  sources.addTestFiles(data.testFiles);
}

export async function resolve(specifier, context, next) {
  if (Object.hasOwn(data.replacements, specifier)) return { url: REPLACEMENT + specifier, shortCircuit: true };
  const parentURL = context.parentURL?.replace(GENERATION, '');
  const key = `${parentURL} ${specifier}`;
  if (!resolved.has(key)) resolved.set(key, await next(specifier.replace(GENERATION, ''), { ...context, parentURL }));
  const result = { ...resolved.get(key), shortCircuit: true };
  const generation = Atomics.load(data.generation, 0);
  // A tool imports its own dependencies by name, and must keep the instances that it has. It imports tests by path.
  const isForTool = TOOL.test(result.url) || (!GENERATION.test(context.parentURL) && isLibrary(parentURL) && !/^(file:|\/)/.test(specifier));
  if (generation === 0 || isForTool || !result.url.startsWith('file:')) return result;
  const url = new URL(result.url);
  url.search += `${url.search ? '&' : '?'}squall-run=${generation}`;
  return { ...result, url: url.href };
}

function isLibrary(url) {
  return url?.startsWith('file:') && sources.roleOf(pathOf(url)) === 'library' && (TOOL.test(url) || isImportedByTool(url));
}

function isImportedByTool(url) {
  return loaded.get(url)?.format === 'module';
}

export async function load(ownUrl, context, next) {
  if (ownUrl.startsWith(REPLACEMENT)) {
    return { format: 'module', source: data.replacements[ownUrl.slice(REPLACEMENT.length)], shortCircuit: true };
  }
  const url = ownUrl.replace(GENERATION, '');
  if (!loaded.has(url)) loaded.set(url, change(url, await next(url, context)));
  return { ...loaded.get(url), responseURL: ownUrl, shortCircuit: true };
}

function change(url, { format, source }) {
  // Without a source, Node.js hands a file to the loader for CommonJS, where it is instrumented and can be forgotten.
  if (!url.startsWith('file:') || format?.startsWith('commonjs')) return { format, source: url.startsWith('file:') ? null : source };
  const text = typeof source === 'string' || !source ? source : Buffer.from(source);
  if (!format?.startsWith('module')) return { format, source: format === 'json' ? String(text) : source };
  const file = pathOf(url);
  const code = format === 'module-typescript' ? Module.stripTypeScriptTypes(String(text)) : String(text);
  const patch = data.patches.find((it) => file.includes(it.path) && code.includes(it.contains));
  const changed = patch ? `${code}\n${patch.text}` : sources.change(file, code);
  if (sources.files.has(file)) data.port.postMessage(sources.files.get(file).record);
  return { format: 'module', source: changed };
}
