'use strict';
// Puts into words what an operation has told its caller, so that `squall test` can compare two runs. Nothing here runs the
// project's code, which might send commands: getters, proxies and custom inspectors are left alone.

const { inspect, types } = require('util');
const { contain } = require('./squall_errors.cjs');

const CHARACTERS_MAX = 4000;
const DEPTH_MAX = 4;
const ENTRIES_MAX = 100;
// The objects of a framework refer to each other, so that even a few levels can be very many.
const OBJECTS_MAX = 500;
// The state of these changes with each broken connection, and tells the caller nothing about its own call.
const MACHINERY_CLASS =
  /^(Redis|Commander|Cluster|RedisClient\w*|RedisCluster|RedisSentinel|_?RedisMock|Stream|Server|Console|\w*Logger|Pino|Timeout|\w*Pool|Promise)$/;
const MACHINERY_ATTRIBUTE = /^(_?log|_?logger|_events|_eventsCount|_maxListeners)$/;
const CATCH_INTO_PRIVATE_FIELD = /catch\b[^}]{0,200}this\.#(?!log)/;
// What the instrumenter puts before the body of each function, such as that of a promise's `catch`.
const WRAPPER = /\(globalThis\.__squall\?\?.*?__squall\?\.scope\(\)\)=>/g;

const isObject = (value) => typeof value === 'object' && value !== null;
const ownValue = (object, name) => Object.getOwnPropertyDescriptor(object, name)?.value;

function classesOf(object) {
  const classes = [];
  for (let it = Object.getPrototypeOf(object); it && !types.isProxy(it); it = Object.getPrototypeOf(it)) {
    const constructor = ownValue(it, 'constructor');
    if (typeof constructor === 'function' && !types.isProxy(constructor)) classes.push(constructor);
  }
  return classes;
}

function isMachinery(object) {
  return types.isProxy(object) || classesOf(object).some((it) => MACHINERY_CLASS.test(ownValue(it, 'name')));
}

function isError(value) {
  return isObject(value) && !types.isProxy(value) && classesOf(value).some((it) => ownValue(it, 'name') === 'Error');
}

/** The names and values of the attributes that can be read safely. */
function attributesOf(object) {
  if (!isObject(object) || isMachinery(object) || ArrayBuffer.isView(object)) return [];
  // Node.js keeps this state private, and its own getters run no code of the project.
  if (ownValue(classesOf(object)[0] ?? {}, 'name') === 'AbortController') {
    return [['signal', { aborted: object.signal.aborted }]];
  }
  const names = Object.keys(object).filter((name) => !MACHINERY_ATTRIBUTE.test(name));
  return names.slice(0, ENTRIES_MAX).map((name) => [name, ownValue(object, name)]);
}

/** A copy that consists of plain data. */
function plain(value, depth, budget) {
  if (typeof value === 'function') return '<function>';
  if (!isObject(value)) return value;
  if (depth === 0 || --budget.objects < 0 || isMachinery(value)) return '<object>';
  if (types.isDate(value) || types.isRegExp(value) || ArrayBuffer.isView(value)) return value;
  const copy = (it) => plain(it, depth - 1, budget);
  if (Array.isArray(value)) return [...attributesOf(value).map(([, it]) => copy(it)), ...beyondLimit(value.length)];
  if (types.isMap(value)) return copy([...Map.prototype.entries.call(value)]);
  if (types.isSet(value)) return copy([...Set.prototype.values.call(value)]);
  const attributes = attributesOf(value).filter(([, it]) => typeof it !== 'function');
  if (isError(value)) attributes.push(['message', ownValue(value, 'message')]);
  return Object.fromEntries(attributes.map(([name, it]) => [name, copy(it)]));
}

function beyondLimit(length) {
  return length > ENTRIES_MAX ? [`<${length} items>`] : [];
}

function describe(value) {
  const options = {
    depth: null,
    sorted: true,
    customInspect: false,
    breakLength: Infinity,
    compact: true,
    maxArrayLength: null,
  };
  return wellFormed(inspect(plain(value, DEPTH_MAX, { objects: OBJECTS_MAX }), options));
}

/** Whether a result may hold more than `describe` shows. Two equal texts then do not prove that the caller was told the same. */
function isOpaque(value) {
  if (!isObject(value)) return typeof value === 'function';
  if (isMachinery(value)) return true;
  if (Array.isArray(value) || types.isMap(value) || types.isSet(value) || types.isDate(value)) return false;
  if (ArrayBuffer.isView(value) || isError(value)) return false;
  const classes = classesOf(value).filter((it) => ownValue(it, 'name') !== 'Object');
  if (classes.some((it) => Function.prototype.toString.call(it).includes('this.#'))) return true;
  const hasData = attributesOf(value).some(([, it]) => it !== undefined && typeof it !== 'function');
  return !hasData && (classes.length > 0 || Object.keys(value).length > 0);
}

/** The arguments of each call so far, if this is a mock of jest, vitest, sinon or node:test. */
function callsOfMock(mock) {
  if (typeof mock !== 'function') return undefined;
  if (ownValue(mock, 'isSinonProxy')) return mock.args;
  const calls = types.isProxy(mock) || ownValue(mock, '_isMockFunction') ? mock.mock?.calls : undefined;
  return Array.isArray(calls) ? calls.map((call) => call.arguments ?? call) : undefined;
}

/** Adds the mocks among the values and their attributes to a map from mocks to names. */
function findMocks(entries, mocks, depth = 2) {
  for (const [name, value] of entries) {
    if (callsOfMock(value) && !mocks.has(value)) mocks.set(value, `mock ${mocks.size + 1} (${name})`);
    if (depth > 0) findMocks(attributesOf(value), mocks, depth - 1);
  }
}

/** The ways besides its result in which an operation may tell its caller of a failure. */
class Effects {
  constructor(mocks) {
    this.mocks = mocks;
    this.callsBefore = new Map([...mocks.keys()].map((mock) => [mock, callsOfMock(mock).length]));
    this.calls = new Map();
    this.subjects = [];
    this.before = undefined;
  }

  noteCall(name, parameters) {
    const earlier = this.calls.get(name) ?? '';
    if (earlier.length < CHARACTERS_MAX)
      this.calls.set(name, `${earlier}(${describe(parameters).slice(1, -1).trim()})`);
  }

  /** What the operation changes before its first request cannot depend on a fault. */
  noteRequest() {
    this.before ??= this.state();
  }

  state() {
    const named = this.subjects.flatMap(([subject, object]) => {
      const isCollection = Array.isArray(object) || types.isMap(object) || types.isSet(object);
      return isCollection ? [[subject, object]] : attributesOf(object).map(([name, it]) => [`${subject}.${name}`, it]);
    });
    // This is how a script tells its caller. A bare number would be taken for a statistic.
    named.push(['process', { exitCode: process.exitCode }]);
    return new Map(named.map(([name, value]) => [name, describe(value)]));
  }

  /** Whether the receiver or an argument may keep an error in a private field, which nothing here can read. */
  mayHideError() {
    const codeOf = (it) => Function.prototype.toString.call(it).replace(WRAPPER, '');
    const catchesIntoField = (it) => CATCH_INTO_PRIVATE_FIELD.test(codeOf(it));
    return this.subjects.some(([, it]) => isObject(it) && !isMachinery(it) && classesOf(it).some(catchesIntoField));
  }

  summary() {
    for (const [mock, name] of this.mocks) {
      for (const call of callsOfMock(mock).slice(this.callsBefore.get(mock) ?? 0)) this.noteCall(name, call);
    }
    const changed = [...this.state()].filter(([name, text]) => this.before.get(name) !== text);
    return Object.fromEntries([...this.calls, ...changed].map((entry) => entry.map(wellFormed)));
  }
}

// The stand-ins for the user's callbacks and events call this.
contain(Effects, ['noteCall']);

/** JSON could carry a lone surrogate, but no UTF-8 can. */
function wellFormed(text) {
  return Buffer.from(text.slice(0, CHARACTERS_MAX)).toString();
}

module.exports = { Effects, describe, findMocks, isError, isMachinery, isOpaque, wellFormed };
