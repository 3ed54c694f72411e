// The Sentinel client of node-redis at a group.
const { createSentinel } = require("redis");

require("./load")("node-redis", async (sentinelRootNodes, listener) => {
  const options = {
    sentinelRootNodes,
    name: "mymaster",
    nodeClientOptions: { password: "secret" },
    // The client hears the events of only one member, and has to notice if that one freezes.
    sentinelClientOptions: { password: "secret", pingInterval: 1000, socket: { socketTimeout: 2000 } },
  };
  const connect = (more) => createSentinel({ ...options, ...more }).on("error", () => {}).connect();
  // The subscriber has a client of its own. Otherwise a failed write would lead it to the next primary.
  const [group, subscriber] = await Promise.all([connect({ replicaPoolSize: 1 }), connect()]);
  await subscriber.subscribe("news", listener);
  return { add: (key, value) => group.sAdd(key, value), count: (key) => group.sCard(key) };
});
