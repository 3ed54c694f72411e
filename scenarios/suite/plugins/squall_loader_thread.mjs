// Runs the hooks of `squall_module_hooks.cjs` in the thread of the loader, for versions of Node.js that have no others.

import { createRequire } from 'node:module';

const { makeHooks } = createRequire(import.meta.url)('./squall_module_hooks.cjs');

let hooks;

export function initialize(data) {
  hooks = makeHooks(data);
}

export async function resolve(specifier, context, next) {
  return hooks.resolve(specifier, context, next);
}

export async function load(url, context, next) {
  return hooks.load(url, context, next);
}
