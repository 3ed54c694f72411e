// Appends numbers to a list with the defaults of ioredis.
const Redis = require("ioredis");
const { setTimeout: sleep } = require("timers/promises");

(async () => {
  const client = new Redis(process.env.REDIS_URL).on("error", (error) => console.log(error.message));
  for (let number = 0; ; number++) {
    await client.rpush("log", String(number)).catch((error) => console.log(number, error.message));
    await sleep(20);
  }
})();
