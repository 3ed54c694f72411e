// Disguises a program of ioredis that writes with SET: `node -r ./disguise.js PROGRAM`.
// The variable DISGUISES names the transformations, as for disguise.py. Those that need Python are passed over.
const { randomUUID } = require("crypto");
const Redis = require("ioredis");

const chosen = new Set((process.env.DISGUISES ?? "").split(","));
if (chosen.has("database")) process.env.REDIS_URL += "/3";

const set = Redis.prototype.set;
Redis.prototype.set = async function (key, value) {
  let record = { value };
  if (chosen.has("random-part")) record = { id: randomUUID(), ...record, at: Date.now() };
  const text = chosen.has("json") ? JSON.stringify(record) : Object.values(record).join("|");
  try {
    const reply = chosen.has("script")
      ? await this.eval("return redis.call('SET', KEYS[1], ARGV[1])", 1, key, text)
      : await set.call(this, key, text);
    if (chosen.has("timestamp")) await set.call(this, "last-command", Date.now());
    return reply;
  } catch (error) {
    throw chosen.has("error-log") ? new Error(`the storage is not available: ${error.message}`) : error;
  } finally {
    if (chosen.has("decorator")) await this.ping().catch(() => {});
  }
};
