// Listens with node-redis to four sharded channels. A cluster of three shards has two of them on one node.
const { createCluster } = require("redis");

const cluster = createCluster({ rootNodes: [{ url: process.env.REDIS_URL }] });
cluster.on("error", (error) => console.log("error:", error.message));
cluster.connect().then(async () => {
  for (const channel of ["north", "east", "south", "west"]) await cluster.sSubscribe(channel, console.log);
});
