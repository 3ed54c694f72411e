// A BullMQ worker, and a producer that adds a job every two seconds. With --sentinels they ask those for the primary.
const { Queue, Worker } = require("bullmq");

const { REDIS_HOST, REDIS_SENTINELS, REDIS_SENTINEL_MASTER } = process.env;
const sentinels = REDIS_SENTINELS.split(",").map((one) => ({ host: one.split(":")[0], port: Number(one.split(":")[1]) }));
const connection = process.argv.includes("--sentinels") ? { sentinels, name: REDIS_SENTINEL_MASTER } : { host: REDIS_HOST };
const log = (error) => console.log("error:", error.message);

new Worker("mail", async (job) => console.log("done", job.id), { connection }).on("error", log);
const queue = new Queue("mail", { connection }).on("error", log);
setInterval(() => queue.add("welcome", {}).catch(log), 2000);
