// BullMQ jobs that note their number. `produce` submits ten a second, and `work` runs them.
const { appendFileSync } = require("node:fs");
const { setTimeout } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");

const connection = { host: "127.0.0.1", port: Number(process.env.PORT), db: 2 };
const note = (file, number) => appendFileSync(file, `${number}\n`);
// A connection ends with the node that it leads to, and the client opens another one.
const report = (error) => console.error(`BullMQ: ${error.message}`);

async function produce() {
  const queue = new Queue("jobs", { connection }).on("error", report);
  for (let number = 0; ; number++) {
    await queue.add("note", { number }).then(() => note("bullmq.accepted", number), report);
    await setTimeout(100);
  }
}

if (process.argv[2] === "produce") {
  produce();
} else {
  const options = { connection, lockDuration: 5000, stalledInterval: 5000 };
  new Worker("jobs", async (job) => note("bullmq.done", job.data.number), options).on("error", report);
}
