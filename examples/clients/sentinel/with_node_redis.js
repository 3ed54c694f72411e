// The Sentinel client of node-redis at a group.
const { createSentinel } = require("redis");

require("./load")("node-redis", async (sentinelRootNodes, listener) => {
  const group = createSentinel({
    sentinelRootNodes,
    name: "mymaster",
    replicaPoolSize: 1,
    nodeClientOptions: { password: "secret" },
    // The client hears the events of only one member, and has to notice if that one freezes.
    sentinelClientOptions: { password: "secret", pingInterval: 1000, socket: { socketTimeout: 2000 } },
  });
  await group.on("error", () => {}).connect();
  await group.subscribe("news", listener);
  return { add: (key, value) => group.sAdd(key, value), count: (key) => group.sCard(key) };
});
