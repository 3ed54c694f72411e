'use strict';
// Knows which files are the project's, has them instrumented, and finds their source lines, for `squall test`.

const { createHash } = require('crypto');
const fs = require('fs');
const { SourceMap } = require('module');
const path = require('path');
const { fileURLToPath } = require('url');
const { patchClient } = require('./squall_clients.cjs');
const { divertFake } = require('./squall_fakes.cjs');
const { instrument } = require('./squall_instrumenter.cjs');

// Tests may replace these with mocks.
const { existsSync, readFileSync } = fs;

const TEST_FOLDERS = new Set(['test', 'tests', '__tests__', '__mocks__', '__fixtures__']);
const TEST_FILE = /[.-](test|spec|e2e-spec)\.[cm]?[jt]sx?$|^(jest|vitest)[.-]/;
// These are matched against a path below `node_modules`.
const RETRY_HELPER = /^(?!.*redis).*(retry|backoff|cockatiel|opossum|attempt)/i;
const FAKE = /^(ioredis-mock|redis-mock|fakeredis|redis-js)\//;
const INLINE_MAP = /\/\/# sourceMappingURL=data:application\/json;(?:charset=utf-?8;)?base64,([\w+/=]+)/g;
// Each call of the project takes about eight frames, with those of the plugin.
const STACK_DEPTH_MAX = 180;

/** The files that have been loaded, and their functions by key. */
class Sources {
  constructor(ownFolders, root = process.cwd()) {
    this.root = root;
    this.ownFolders = ownFolders.map((folder) => path.resolve(root, folder) + path.sep);
    this.testFiles = new Set();
    this.roles = new Map();
    this.files = new Map();
    this.functions = new Map();
  }

  addTestFiles(files) {
    for (const file of files) {
      this.testFiles.add(file);
      this.roles.delete(file);
      this.files.delete(file);
    }
  }

  /** One of `project`, `test`, `retry` for a package that repeats calls, `fake` for one that imitates Redis, and `library`. */
  roleOf(file) {
    if (!this.roles.has(file)) this.roles.set(file, this.findRole(file));
    return this.roles.get(file);
  }

  findRole(file) {
    if (!path.isAbsolute(file) || path.dirname(file) === __dirname || file.endsWith('.json')) return 'library';
    const parts = this.nameOf(file).split(path.sep);
    if (parts.includes('node_modules') && !this.ownFolders.some((folder) => (file + path.sep).startsWith(folder))) {
      const inPackages = parts.slice(parts.lastIndexOf('node_modules') + 1).join('/');
      if (FAKE.test(inPackages)) return 'fake';
      return RETRY_HELPER.test(inPackages) ? 'retry' : 'library';
    }
    const isTest = this.testFiles.has(file) || TEST_FILE.test(parts.pop()) || parts.some((it) => TEST_FOLDERS.has(it));
    return isTest ? 'test' : 'project';
  }

  nameOf(file) {
    return path.relative(this.root, file);
  }

  /** The code to run for a file, in place of what its compilers have made of it. A source map is inline or in `mapFile`. */
  change(file, original, mapFile) {
    const role = this.roleOf(file);
    if (role === 'library') return patchClient(file, original);
    if (this.files.get(file)?.record.original !== original) {
      const name = this.nameOf(file);
      const key = createHash('sha256').update(`${name} ${original}`).digest('hex').slice(0, 10);
      const record = { file, name, role, original, map: findSourceMap(file, original, mapFile) };
      try {
        Object.assign(record, instrument(original, key, name));
      } catch (error) {
        // If the file runs all the same, the run has to say that it was not judged.
        const report = `globalThis.__squall?.noteUninstrumented(${JSON.stringify([name, error.message])})`;
        Object.assign(record, { code: `${original}\n;${report};`, functions: [], insertions: [], hasFailed: true });
      }
      if (role === 'fake') record.code = divertFake(file, record.code);
      this.add(record);
    }
    return this.files.get(file).record.code;
  }

  add(record) {
    const file = new SourceFile(record);
    this.files.set(record.file, file);
    for (const it of record.functions) this.functions.set(it.key, { ...it, file, role: record.role });
  }

  functionOf(key) {
    return this.functions.get(key);
  }

  /** The calls on the stack that lie outside of Node.js and of this plugin, from the innermost on. */
  stack() {
    return callSites().flatMap((site) => {
      const file = pathOf(site.getFileName() ?? '');
      if (!path.isAbsolute(file) || path.dirname(file) === __dirname) return [];
      const known = this.files.get(file);
      const place = known?.locate(site.getLineNumber(), site.getColumnNumber() - 1) ?? { line: site.getLineNumber() };
      return [{ ...place, file, site, role: this.roleOf(file), isInstrumented: known && !known.record.hasFailed }];
    });
  }

  /** For each of the functions, from the outermost on: its name, its file, and the line at which it stands. */
  frames(chain) {
    const calls = this.stack().filter((call) => call.role === 'project' && call.key);
    return chain.map((entry, depth) => {
      const { key, name, file, start } = entry;
      const callee = chain[depth + 1];
      // After an `await`, a caller is on the stack only if it awaits its callee.
      let call = calls.find((it) => it.key === key);
      // Babel moves the body of an async function out of it.
      if (!callee) call ??= calls.find((it) => it.file === file.record.file);
      const line = call?.line ?? file.sourceLine(start);
      // All requests of one call need the same line in its caller, or they would look like those of two calls.
      if (callee && callee.site?.caller !== entry) callee.site = { caller: entry, line };
      return [name, file.record.name, callee?.site.line ?? line];
    });
  }

  /** The frame for a call of `stack`. */
  frameOf({ key, file, line, site }) {
    return [this.functions.get(key)?.name ?? site.getFunctionName() ?? '', this.nameOf(file), line];
  }

  /** The project's files in which a compiler has moved lines without saying where. */
  unmappedFiles() {
    const records = [...this.files.values()].map((file) => file.record);
    return records.filter((it) => it.role === 'project' && it.map === 'missing').map((it) => it.name);
  }
}

/** Translates positions in an instrumented file. */
class SourceFile {
  constructor(record) {
    this.record = record;
    this.places = new Map();
  }

  /** The line in the file on disk for an offset in the compiled code. */
  sourceLine(offset) {
    const line = this.lineStarts().findLastIndex((start) => start <= offset);
    const { map } = this.record;
    if (map?.mappings) this.map ??= new SourceMap(map);
    return (this.map?.findEntry(line, offset - this.lineStarts()[line]).originalLine ?? line) + 1;
  }

  lineStarts() {
    this.starts ??= [
      0,
      ...Array.from(this.record.original.matchAll(/\r\n|[\n\r\u2028\u2029]/g), (it) => it.index + it[0].length),
    ];
    return this.starts;
  }

  /** The function and the source line for a position in the changed code. A position in a wrapper has no function. */
  locate(line, column) {
    const position = `${line}:${column}`;
    if (!this.places.has(position)) {
      const lineStart = this.lineStarts()[line - 1];
      let offset = lineStart + column;
      let isInWrapper = false;
      for (const insertion of this.record.insertions) {
        if (insertion.offset < lineStart || insertion.offset > offset) continue;
        isInWrapper = offset < insertion.offset + insertion.text.length;
        offset = isInWrapper ? insertion.offset : offset - insertion.text.length;
        if (isInWrapper) break;
      }
      const around = this.record.functions.findLast((it) => it.bodyStart <= offset && offset < it.bodyEnd);
      this.places.set(position, { key: isInWrapper ? undefined : around?.key, line: this.sourceLine(offset) });
    }
    return this.places.get(position);
  }
}

/** The map from compiled code to the file on disk, null if none is needed, or `missing`. */
function findSourceMap(file, code, mapFile) {
  if (mapFile && existsSync(mapFile)) return JSON.parse(readFileSync(mapFile, 'utf8'));
  const onDisk = existsSync(file) ? readFileSync(file, 'utf8') : code;
  const inline = [...code.matchAll(INLINE_MAP)].at(-1)?.[1];
  // A map that the file itself contains leads to another file than the one that findings name.
  if (inline && !onDisk.includes(inline)) return JSON.parse(Buffer.from(inline, 'base64').toString());
  const countLines = (text) => text.trimEnd().split('\n').length;
  return countLines(onDisk) === countLines(code) ? null : 'missing';
}

function pathOf(name) {
  return name.startsWith('file:') ? fileURLToPath(name) : name;
}

/** The stack, with the functions that await the current one. */
function callSites() {
  const { prepareStackTrace, stackTraceLimit } = Error;
  Error.prepareStackTrace = (_, sites) => sites;
  Error.stackTraceLimit = STACK_DEPTH_MAX;
  try {
    const { stack } = new Error();
    return Array.isArray(stack) ? stack : [];
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  }
}

module.exports = { Sources, pathOf };
