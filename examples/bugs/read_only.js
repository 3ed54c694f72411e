// Records its progress through one address that follows the primary, as a managed service has.
//
// The bug: after a planned failover the connection stays with the old primary, which answers READONLY for good.
// The fix (--fixed): connect again on that error.
const Redis = require("ioredis");
const { setTimeout: sleep } = require("timers/promises");

const fix = { reconnectOnError: (error) => error.message.startsWith("READONLY") };
const redis = new Redis(process.env.REDIS_URL, { socketTimeout: 2000, ...(process.argv.includes("--fixed") ? fix : {}) });
redis.on("error", () => {});

(async () => {
  let last;
  // The last write is repeated for a while, in case a failover is just under way.
  for (let step = 0; step < 50 || (last instanceof Error && step < 100); step++) {
    last = await redis.set("step", step).catch((error) => error);
    await sleep(200);
  }
  redis.disconnect();
  if (last instanceof Error) {
    console.log("the last write failed:", last.message);
    process.exitCode = 1;
  }
})();
