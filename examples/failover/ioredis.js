// A program that must survive a failover, with ioredis:
//
//     squall real examples/failover/failover.toml --exec 'node examples/failover/ioredis.js'
const Redis = require("ioredis");

const [host, port] = process.env.REDIS_SENTINELS.split(":");
const redis = new Redis({
  sentinels: [{ host, port: Number(port) }],
  name: process.env.REDIS_SENTINEL_MASTER,
  commandTimeout: 500,
  // A partition closes no connection. This gives up a silent one, and the client asks Sentinel again.
  // Don't call `disconnect(true)` for that: while the client is connecting, it ends the client for good.
  socketTimeout: 500,
  maxRetriesPerRequest: 1,
  // After a planned failover, the connection may stay with the old primary.
  reconnectOnError: (error) => error.message.startsWith("READONLY"),
});
redis.on("error", () => {});

const end = Date.now() + Number(process.env.SQUALL_FAULTS_SECONDS) * 1000;
let served = 0, failed = 0, last = 0;
const work = async () => {
  while (Date.now() < end) {
    try {
      // The library repeats a command whose reply was lost. That does no harm to a SET, but would double an INCR.
      await redis.set("visits", served + 1);
      served++;
      last = Date.now();
    } catch {
      failed++;
    }
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  console.log(`${served} requests served, ${failed} failed`);
  process.exit(end - last < 1000 ? 0 : 1);
};
work();
