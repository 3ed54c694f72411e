'use strict';
// Makes the project's functions report their calls, and finds source lines, for the jest plugin of `squall test`.
//
// JavaScript has no hook for calls, so the code is changed after jest has transformed it. The body of each function moves
// into an arrow function, which keeps `this`, `arguments` and `super`:
//
//     function f(a) { BODY }   becomes   function f(a) { return __squall.call(7, (a) => { BODY }, a) }

const fs = require('fs');
const path = require('path');
const { SourceMap } = require('module');

const TEST_FOLDERS = new Set(['test', 'tests', '__tests__', '__mocks__', '__fixtures__']);
const TEST_FILE = /[.-](test|spec|e2e-spec)\.[cm]?[jt]sx?$|^jest[.-]/;
const FUNCTIONS = new Set([
  'FunctionDeclaration',
  'FunctionExpression',
  'ArrowFunctionExpression',
  'ObjectMethod',
  'ClassMethod',
  'ClassPrivateMethod',
]);
// Babel and TypeScript add these to a file. They are no part of the project.
const COMPILER_HELPER = /^(_interop|_getRequireWildcard|_asyncToGenerator|asyncGeneratorStep|__[a-z][A-Za-z]+$)/;

/** The project's files, and all their functions by number. */
class Sources {
  constructor(ownFolders, testFiles) {
    this.root = process.cwd();
    this.ownFolders = ownFolders.map((folder) => path.resolve(folder) + path.sep);
    this.testFiles = testFiles;
    this.files = new Map();
    this.functions = [];
  }

  isProject(file) {
    const parts = path.relative(this.root, file).split(path.sep);
    const name = parts.pop();
    if (this.testFiles.has(file) || TEST_FILE.test(name) || parts.some((part) => TEST_FOLDERS.has(part))) {
      return false;
    }
    return !parts.includes('node_modules') || this.ownFolders.some((folder) => (file + path.sep).startsWith(folder));
  }

  /** The code with its functions wrapped. `parser` is Babel's, which every jest has. */
  instrument(file, transformed, parser) {
    let known = this.files.get(file);
    if (known?.original !== transformed.code) {
      known = new SourceFile(this, file, transformed, parser);
      this.files.set(file, known);
    }
    return known.code;
  }

  /** For each of the functions, from the outermost on: its name, its file, and the line at which it stands. */
  frames(chain) {
    const positions = [];
    for (const site of callSites()) {
      const file = this.files.get(site.getFileName()?.replace(/^file:\/\//, ''));
      if (file) positions.push(file.locate(site.getLineNumber(), site.getColumnNumber() - 1));
    }
    return chain.map((number) => {
      const { name, file, firstLine } = this.functions[number];
      // After an `await`, a caller is on the stack only if it awaits its callee.
      const position = positions.find((candidate) => candidate.function === number);
      return [name, file.name, position ? position.line : firstLine];
    });
  }
}

class SourceFile {
  constructor(sources, file, transformed, parser) {
    this.sources = sources;
    this.name = path.relative(sources.root, file);
    this.original = transformed.code;
    this.map = readSourceMap(transformed.sourceMapPath);
    this.bodies = [];
    this.insertions = [];
    this.positions = new Map();
    try {
      const options = { sourceType: 'unambiguous', allowReturnOutsideFunction: true, errorRecovery: true };
      this.visit(parser.parse(this.original, options).program, null, { name: this.name, className: null });
    } catch {
      // Jest reports the syntax error when it runs the file.
      this.insertions = [];
    }
    // The sort is stable, so an inner function ends before the outer one that ends at the same place.
    this.insertions.sort((one, other) => one.offset - other.offset);
    let copied = 0;
    this.code = '';
    for (const { offset, text } of this.insertions) {
      this.code += this.original.slice(copied, offset) + text;
      copied = offset;
    }
    this.code += this.original.slice(copied);
  }

  visit(node, parent, scope) {
    let closing = null;
    if (node.type === 'ClassDeclaration' || node.type === 'ClassExpression') {
      scope = { ...scope, className: node.id?.name ?? nameOf(node, parent) };
    } else if (FUNCTIONS.has(node.type)) {
      const own = nameOf(node, parent);
      if (own && COMPILER_HELPER.test(own)) return;
      const isMember = node.type.startsWith('Class') || parent.type.startsWith('ClassP');
      // A callback without a name counts as the function that contains it.
      const name = own && isMember && scope.className ? `${scope.className}.${own}` : (own ?? scope.name);
      scope = { ...scope, name };
      // An arrow function cannot yield.
      if (!node.generator) closing = this.wrap(node, name);
    }
    for (const [key, value] of Object.entries(node)) {
      if (key.endsWith('Comments')) continue;
      for (const child of Array.isArray(value) ? value : [value]) {
        if (typeof child?.type === 'string') this.visit(child, node, scope);
      }
    }
    if (closing) this.insertions.push(closing);
  }

  /** Adds the opening of the wrapper, and returns its closing. */
  wrap(node, name) {
    const { body } = node;
    const number = this.sources.functions.length;
    this.sources.functions.push({ name, file: this, firstLine: this.originalLine(node.loc.start) });
    this.bodies.push({ number, start: body.start, end: body.end });
    // The parameters are passed on, or a `var` of the same name in the body would hide them.
    const names = node.params.map((it) => (it.left ?? it.argument ?? it).name).filter(Boolean);
    const opening = `__squall.call(${number},${node.async ? 'async' : ''}(${names})=>`;
    const closing = `${names.map((it) => `,${it}`).join('')})`;
    if (body.type !== 'BlockStatement') {
      // An object that an arrow function returns stands in parentheses, which are not part of the body.
      this.insertions.push({ offset: body.start, text: `${opening}(` });
      return { offset: body.end, text: `)${closing}` };
    }
    const start = body.directives.length > 0 ? body.directives.at(-1).end : body.start + 1;
    this.insertions.push({ offset: start, text: `;return ${opening}{` });
    return { offset: body.end - 1, text: `}${closing}` };
  }

  originalLine({ line, column }) {
    const entry = this.map?.findEntry(line - 1, column);
    return entry?.originalLine === undefined ? line : entry.originalLine + 1;
  }

  /** The function and the source line for a position in the changed code. The wrappers have added no lines. */
  locate(line, column) {
    const key = `${line}:${column}`;
    if (!this.positions.has(key)) {
      const lineStart = this.original.split('\n', line - 1).reduce((sum, text) => sum + text.length + 1, 0);
      let offset = lineStart + column;
      let isInWrapper = false;
      for (const insertion of this.insertions) {
        if (insertion.offset < lineStart || insertion.offset > offset) continue;
        isInWrapper = offset < insertion.offset + insertion.text.length;
        if (isInWrapper) break;
        offset -= insertion.text.length;
      }
      const body = this.bodies.findLast(({ start, end }) => start <= offset && offset < end);
      const sourceLine = this.originalLine({ line, column: offset - lineStart });
      this.positions.set(key, { function: isInWrapper ? undefined : body?.number, line: sourceLine });
    }
    return this.positions.get(key);
  }
}

/** The name of a function or class, also from what it is assigned to. A route's handler is named after the route. */
function nameOf(node, parent) {
  const keyName = (key) => key?.name ?? key?.id?.name ?? key?.value;
  const own = keyName(node.key) ?? node.id?.name;
  if (own !== undefined) return String(own);
  if (parent.type === 'VariableDeclarator') return parent.id.name;
  if (parent.type === 'AssignmentExpression') return keyName(parent.left.property) ?? parent.left.name;
  if (parent.value === node) return keyName(parent.key)?.toString();
  const route = parent.type === 'CallExpression' && parent.arguments[0].value;
  if (typeof route === 'string' && route.startsWith('/') && parent.callee.property?.name) {
    return `${parent.callee.property.name.toUpperCase()} ${route}`;
  }
  return undefined;
}

function readSourceMap(file) {
  try {
    return new SourceMap(JSON.parse(fs.readFileSync(file, 'utf8')));
  } catch {
    // A file that was not transformed has none.
    return null;
  }
}

/** The stack, with the functions that await the current one. */
function callSites() {
  const { prepareStackTrace, stackTraceLimit } = Error;
  Error.prepareStackTrace = (_, sites) => sites;
  Error.stackTraceLimit = 100;
  try {
    const { stack } = new Error();
    return Array.isArray(stack) ? stack : [];
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  }
}

module.exports = { Sources };
