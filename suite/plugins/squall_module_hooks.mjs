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
  // A tool imports its dependencies by name, and must keep the instances that it has. It imports the tests' modules by path.
  const isInRun =
    GENERATION.test(context.parentURL) || /^(file:|\/)/.test(specifier) || !parentURL?.includes('/node_modules/');
  if (generation === 0 || !isInRun || TOOL.test(result.url) || !result.url.startsWith('file:')) return result;
  const url = new URL(result.url);
  url.search += `${url.search ? '&' : '?'}squall-run=${generation}`;
  return { ...result, url: url.href };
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
  const isFile = url.startsWith('file:');
  // Without a source, Node.js hands a file to the loader for CommonJS, where it is instrumented and can be forgotten.
  if (isFile && format?.startsWith('commonjs')) return { format, source: null };
  const text = () => (typeof source === 'string' ? source : new TextDecoder().decode(source));
  // A buffer is moved to the main thread, and could not be sent a second time.
  if (!isFile || !format?.startsWith('module'))
    return { format, source: source && format !== 'wasm' ? text() : source };
  const file = pathOf(url);
  const code = format === 'module-typescript' ? Module.stripTypeScriptTypes(text()) : text();
  const patch = data.patches.find((it) => file.includes(it.path) && code.includes(it.contains));
  const changed = patch ? `${code}\n${patch.text}` : sources.change(file, code);
  if (sources.files.has(file)) data.port.postMessage(sources.files.get(file).record);
  return { format: 'module', source: changed };
}
