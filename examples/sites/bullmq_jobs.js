// `add PORT...` adds a hundred jobs to each queue at each site. `work PORT` runs them, and prints queue and name of each.
const { randomUUID } = require("node:crypto");
const { Queue, Worker } = require("bullmq");

const [action, ...ports] = process.argv.slice(2);
// Without `jobId`, BullMQ takes the id from INCR, and two sites get the same.
const queues = { "default-ids": () => ({}), "own-ids": () => ({ jobId: randomUUID() }) };

async function add(name, connection) {
  const queue = new Queue(name, { connection });
  for (let number = 0; number < 100; number++) {
    await queue.add(`${connection.port}-${number}`, {}, queues[name]());
  }
  await queue.close();
}

function work(name, connection) {
  const worker = new Worker(name, async (job) => console.log(name, job.name), { connection });
  worker.once("drained", () => worker.close());
}

for (const name in queues) {
  for (const port of ports) {
    ({ add, work })[action](name, { host: "127.0.0.1", port: Number(port) });
  }
}
