// The Sentinel client of ioredis at a group.
const Redis = require("ioredis");

require("./load")("ioredis", async (sentinels, listener) => {
  const options = {
    sentinels,
    name: "mymaster",
    password: "secret",
    sentinelPassword: "secret",
    // Without these, a request and a look-up would wait for a frozen member.
    socketTimeout: 2000,
    sentinelCommandTimeout: 2000,
  };
  const connect = (more) => new Redis({ ...options, ...more }).on("error", () => {});
  const primary = connect();
  const replica = connect({ role: "slave" });
  // A subscriber sends no request that could time out, so it has to hear of the failover.
  const subscriber = connect({ failoverDetector: true });
  await subscriber.on("message", listener).subscribe("news");
  return { add: (key, value) => primary.sadd(key, value), count: (key) => replica.scard(key) };
});
