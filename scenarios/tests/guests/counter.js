// Writes for a minute through the sentinels.
const Redis = require("ioredis");
const { randomUUID } = require("crypto");
const { setTimeout: sleep } = require("timers/promises");

const sentinels = process.env.REDIS_SENTINELS.split(",").map((one) => ({ host: one.split(":")[0], port: Number(one.split(":")[1]) }));
const redis = new Redis({ sentinels, name: "mymaster", commandTimeout: 1000, failoverDetector: true }).on("error", () => {});

(async () => {
  let acknowledged = 0;
  for (const end = Date.now() + 60000; Date.now() < end; await sleep(Math.random() * 100)) {
    acknowledged += await redis.sadd("items", randomUUID()).catch(() => 0);
  }
  console.log(acknowledged, "acknowledged,", await redis.scard("items"), "kept");
  redis.disconnect();
})();
