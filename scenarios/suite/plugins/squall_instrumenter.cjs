'use strict';
// Changes the code of a file so that its functions report their calls to the tracker of `squall test`.
//
// JavaScript has no hook for calls, so the code is changed after all compilers have had their turn. The body of each
// function moves into an arrow function, which keeps `this`, `arguments` and `super`. No line is added:
//
//     function f(a) { BODY }
//
// becomes
//
//     function f(a) { return __squall.call("5e0c:7", this, scope, (a, scope = __squall.scope()) => { BODY }, a) }
//
// Through `scope`, a closure knows the call that has created it.

const FUNCTIONS = new Set(['FunctionDeclaration', 'FunctionExpression', 'ArrowFunctionExpression']);
// Babel, TypeScript, swc, esbuild and Istanbul add these to a file. They are no part of the project.
const COMPILER_HELPER =
  /^(_interop|_getRequireWildcard|_asyncToGenerator|_async_to_generator|asyncGeneratorStep|_ts_[a-z]+$|cov_\w{8,}$|__[a-z][A-Za-z]+$)/;
// Compilers turn an async function into a generator, which they pass to one of these.
const COROUTINE_HELPER = /\b(__awaiter|__async|_asyncToGenerator\d*|_async_to_generator)\b/;
// They turn exports into getters, which they pass to one of these.
const EXPORT_HELPER =
  /^(__export|_export|__vite_ssr_exportName__)\(|^Object\.defineProperty\((__vite_ssr_exports__|exports),\s*['"]\w+['"],\s*\{\s*enumerable/;
const CALLBACK_NAME = /^_?(cb|callback|done|next|fn|\w+(Cb|Callback))$/;
// A function whose text is sent to a browser or to another process finds no tracker there.
const TRACKER = '(globalThis.__squall??{call:(k,r,s,f,...a)=>f(...a),steps:(k,r,g)=>g})';
const OWN_SCOPE = '__squallScope=globalThis.__squall?.scope()';
const OUTER_SCOPE = 'typeof __squallScope=="object"?__squallScope:void 0';

let acorn;

/** Node.js carries a parser for its own use, which knows all syntax that this version can run. */
function parser() {
  if (!acorn) {
    const source = process.binding('natives')['internal/deps/acorn/acorn/dist/acorn'];
    const exported = {};
    // Some distributions build Node.js with acorn as a separate package.
    if (source) new Function('exports', 'module', source)(exported, {});
    acorn = source ? exported : require(require.resolve('acorn', { paths: [process.cwd()] }));
  }
  return acorn;
}

function parse(code) {
  const options = { ecmaVersion: 'latest', allowHashBang: true, allowAwaitOutsideFunction: true };
  try {
    return parser().parse(code, { ...options, sourceType: 'script', allowReturnOutsideFunction: true });
  } catch (scriptError) {
    try {
      return parser().parse(code, { ...options, sourceType: 'module' });
    } catch (moduleError) {
      // The attempt that came further has the real complaint.
      throw moduleError.pos > scriptError.pos ? moduleError : scriptError;
    }
  }
}

class Instrumenter {
  constructor(code, fileKey) {
    this.code = code;
    this.fileKey = fileKey;
    this.functions = [];
    this.insertions = [];
  }

  visit(node, parent, scope) {
    let closing = null;
    if (node.type === 'VariableDeclarator' && COMPILER_HELPER.test(node.id.name ?? '')) return;
    if (node.type === 'CallExpression') {
      if (EXPORT_HELPER.test(this.code.slice(node.start, node.start + 200))) return;
      // esbuild passes functions through this helper to keep their names.
      if (node.callee.name === '__name' && node.arguments.length > 0) {
        return this.visit(
          node.arguments[0],
          parent.value === node ? { ...parent, value: node.arguments[0] } : parent,
          scope,
        );
      }
    } else if (node.type === 'ClassDeclaration' || node.type === 'ClassExpression') {
      scope = { ...scope, className: nameOf(node, parent) };
    } else if (FUNCTIONS.has(node.type)) {
      const own = nameOf(node, parent);
      if (own && COMPILER_HELPER.test(own)) return;
      const isMember = parent.type === 'MethodDefinition' || parent.type === 'PropertyDefinition';
      // A callback without a name counts as the function that contains it.
      const name = own && isMember && scope.className ? `${scope.className}.${own}` : (own ?? scope.name);
      scope = { ...scope, name };
      closing = this.wrap(node, parent, name);
    }
    for (const value of Object.values(node)) {
      for (const child of Array.isArray(value) ? value : [value]) {
        if (typeof child?.type === 'string') this.visit(child, node, scope);
      }
    }
    if (closing) this.insertions.push(closing);
  }

  text(node) {
    return this.code.slice(node.start, node.end);
  }

  /** Adds the opening of the wrapper, and returns its closing. */
  wrap(node, parent, name) {
    const { body } = node;
    if (node.generator && !this.canWrapGenerator(node, parent)) return null;
    const key = `${this.fileKey}:${this.functions.length}`;
    const isConstructor = parent.kind === 'constructor';
    const start = parent.type === 'MethodDefinition' || parent.method ? parent.start : node.start;
    const takesCallback = this.takesCallback(node);
    this.functions.push({ key, name, start, bodyStart: body.start, bodyEnd: body.end, isConstructor, takesCallback });

    // In a constructor, and in the arrow functions in it, reading `this` before `super()` throws.
    const hasReceiver = node.type === 'ArrowFunctionExpression' ? parent.type === 'PropertyDefinition' : !isConstructor;
    const common = `"${key}",${hasReceiver ? 'this' : 'void 0'}`;
    const modifier = node.async ? 'async ' : '';
    // The parameters are passed on, or a `var` of the same name in the body would hide them.
    const names = [...new Set(node.params.flatMap(boundNames))];
    const passed = names.map((it) => `,${it}`).join('');
    let opening = `${TRACKER}.call(${common},${OUTER_SCOPE},${modifier}(${[...names, OWN_SCOPE]})=>`;
    let closing = `${passed})`;
    if (node.generator) {
      // An arrow function cannot yield.
      const readsArguments = /\barguments\b/.test(this.text(body));
      opening = `yield*${TRACKER}.steps(${common},${modifier}function*(${readsArguments ? '' : names})`;
      closing = readsArguments ? '.apply(this,arguments))' : `.call(this${passed}))`;
    }
    if (body.type !== 'BlockStatement') {
      // An object that an arrow function returns stands in parentheses, which are not part of the body.
      this.insertions.push({ offset: body.start, text: `${opening}(` });
      return { offset: body.end, text: `)${closing}` };
    }
    const offset = body.body.findLast((statement) => statement.directive)?.end ?? body.start + 1;
    this.insertions.push({ offset, text: `;return ${opening}{` });
    return { offset: body.end - 1, text: `}${closing}` };
  }

  /** A compiled async function is tracked as the function around its generator. Only an arrow function keeps `super`. */
  canWrapGenerator(node, parent) {
    const isCoroutine = parent.type === 'CallExpression' && COROUTINE_HELPER.test(this.text(parent.callee));
    return !isCoroutine && !/\bsuper\b/.test(this.text(node.body));
  }

  /**
   * Whether the last parameter looks like a callback that reports the end of the call. A listener that is stored does not:
   * it may never be called, and the tracker's stand-in for it could not be removed again.
   */
  takesCallback(node) {
    const last = node.params.at(-1);
    const name = (last?.left ?? last)?.name;
    if (!name || !CALLBACK_NAME.test(name)) return false;
    const stores = '(on|once|off|\\w*Listener|\\w*[sS]ubscribe|push|indexOf)';
    const isStored = new RegExp(`[^=!]=\\s*${name}\\s*[;,}\\n]|\\.${stores}\\([^()]*\\b${name}\\s*\\)|\\barguments\\b`);
    return !isStored.test(this.text(node.body));
  }
}

function boundNames(pattern) {
  if (!pattern) return [];
  if (pattern.type === 'Identifier') return [pattern.name];
  const parts = pattern.properties ?? pattern.elements ?? [pattern.left ?? pattern.argument ?? pattern.value];
  return parts.flatMap(boundNames);
}

/** The name of a function or class, also from what it is assigned to. A route's handler is named after the route. */
function nameOf(node, parent) {
  const keyName = (key) => (key?.name ?? key?.value)?.toString();
  if (node.id) return node.id.name;
  if (parent.type === 'VariableDeclarator') return parent.id.name?.replace('__vite_ssr_export_default__', 'default');
  if (parent.type === 'AssignmentExpression') return keyName(parent.left.property) ?? parent.left.name;
  if (parent.value === node) return keyName(parent.key);
  const route = parent.type === 'CallExpression' && parent.arguments[0]?.value;
  if (typeof route === 'string' && route.startsWith('/') && parent.callee.property?.name) {
    return `${parent.callee.property.name.toUpperCase()} ${route}`;
  }
  return undefined;
}

/**
 * The changed code, its functions, and the texts that were inserted. The keys of the functions begin with `fileKey`, and
 * those without any name are called `fileName`. It throws if the code cannot be parsed.
 */
function instrument(original, fileKey, fileName) {
  const program = parse(original);
  const instrumenter = new Instrumenter(original, fileKey);
  instrumenter.visit(program, null, { name: fileName, className: null });
  // The sort is stable, so an inner function ends before the outer one that ends at the same place.
  const insertions = instrumenter.insertions.sort((one, other) => one.offset - other.offset);
  let copied = 0;
  let code = '';
  for (const { offset, text } of insertions) {
    code += original.slice(copied, offset) + text;
    copied = offset;
  }
  code += original.slice(copied);
  return { code, functions: instrumenter.functions, insertions, isModule: program.sourceType === 'module' };
}

module.exports = { instrument, parser };
