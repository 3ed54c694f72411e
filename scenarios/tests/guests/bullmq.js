// A BullMQ producer and worker behind the sentinels: five jobs a second for a minute.
const { Queue, Worker } = require("bullmq");
const { setTimeout: sleep } = require("timers/promises");

const sentinels = process.env.REDIS_SENTINELS.split(",").map((one) => ({ host: one.split(":")[0], port: Number(one.split(":")[1]) }));
const connection = { sentinels, name: "mymaster", failoverDetector: true };
const done = new Set();
const work = async (job) => { await sleep(Math.random() * 300); done.add(job.data); };
new Worker("jobs", work, { connection, concurrency: 4 }).on("error", (error) => console.log(error.message));
const queue = new Queue("jobs", { connection }).on("error", (error) => console.log(error.message));

(async () => {
  let last = 0;
  for (const end = Date.now() + 60000; Date.now() < end; await sleep(200)) await queue.add("job", ++last);
  await sleep(10000);
  console.log(last, "added,", done.size, "done");
  process.exit(done.has(last) ? 0 : 1);
})();
