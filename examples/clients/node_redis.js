// Appends numbers to a list with the defaults of node-redis.
const { createClient } = require("redis");
const { setTimeout: sleep } = require("timers/promises");

(async () => {
  const client = await createClient({ url: process.env.REDIS_URL }).on("error", (error) => console.log(error.message)).connect();
  for (let number = 0; ; number++) {
    await client.rPush("log", String(number)).catch((error) => console.log(number, error.message));
    await sleep(20);
  }
})();
