'use strict';
// A wrapper around ioredis or node-redis that encodes the values which it stores.

const crypto = require('crypto');
const v8 = require('v8');
const zlib = require('zlib');

const DIGEST_BYTES = 8;
// For each command that takes a value, its position. The scripts of the examples have one key.
const VALUE_POSITIONS = { set: 1, rpush: 1, publish: 1, hset: 2, hsetnx: 2, zincrby: 2, eval: 3 };
const REPLY_WITH_VALUES = new Set(['get', 'hget', 'lpop', 'lmove', 'lrange']);

const hash = (data, outputLength) => crypto.createHash('shake128', { outputLength }).update(data).digest();
const masked = (data, digest) => hash(digest, data.length).map((byte, position) => byte ^ data[position]);

/** Equal records give equal bytes, and others have nothing in common, as with deterministic encryption. */
function scramble(record) {
  const data = Buffer.from(JSON.stringify(record));
  const digest = hash(data, DIGEST_BYTES);
  return Buffer.concat([digest, masked(data, digest)]);
}

const unscramble = (data) => JSON.parse(masked(data.subarray(DIGEST_BYTES), data.subarray(0, DIGEST_BYTES)));

/** Both clients reply with text, so bytes are stored in Base64. */
const inBase64 = (dump, load) => ({
  dump: (record) => dump(record).toString('base64'),
  load: (text) => load(Buffer.from(text, 'base64')),
});

const FORMATS = {
  text: {
    dump: (record) => Object.values(record).join('|'),
    load: (text) => ({ value: text.slice(0, text.lastIndexOf('|')) }),
  },
  json: { dump: JSON.stringify, load: JSON.parse },
  pickle: inBase64(v8.serialize, v8.deserialize),
  compressed: inBase64(
    (record) => zlib.deflateSync(JSON.stringify(record)),
    (data) => JSON.parse(zlib.inflateSync(data)),
  ),
  opaque: inBase64(scramble, unscramble),
};
const RANDOM_PARTS = { token: () => crypto.randomBytes(6).toString('base64url'), time: () => new Date().toISOString() };

function serializing(client, format, randomPart) {
  function encode(value) {
    const record = { value: String(value) };
    if (randomPart) record[randomPart] = RANDOM_PARTS[randomPart]();
    return FORMATS[format].dump(record);
  }

  function decode(reply) {
    if (Array.isArray(reply)) return Array.from(reply, decode);
    return reply === null ? null : FORMATS[format].load(reply).value;
  }

  function send(name, parameters) {
    const command = name.toLowerCase();
    if (command === 'subscribe') return client.subscribe(parameters[0], (message) => parameters[1](decode(message)));
    const encoded = parameters.map((it, position) => (position === VALUE_POSITIONS[command] ? encode(it) : it));
    const reply = client[name](...encoded);
    // The commands of a transaction are chained, and need encoding too.
    if (command === 'multi' || reply === client) return serializing(reply, format, randomPart);
    return REPLY_WITH_VALUES.has(command) ? reply.then(decode) : reply;
  }

  const isMethod = (name) => typeof name === 'string' && typeof client[name] === 'function';
  return new Proxy(client, {
    get: (_, name) => (isMethod(name) ? (...parameters) => send(name, parameters) : client[name]),
  });
}

module.exports = { serializing };
