// The load of the Node.js programs for `group_failures.py`. Each argument lists the ports for one client.
const { setTimeout: sleep } = require("node:timers/promises");

async function repeat(request) {
  for (let number = 0; ; number++) {
    await request(number).then(console.log, () => {});
    await sleep(100);
  }
}

// `connect` gets the members' addresses and a listener for messages, and returns the functions `add` and `count`.
module.exports = (library, connect) =>
  process.argv.slice(2).forEach(async (ports, client) => {
    const members = ports.split(",").map((port) => ({ host: "127.0.0.1", port: Number(port) }));
    const { add, count } = await connect(members, () => console.log(`message ${client}`));
    repeat(async (number) => {
      const value = `${library}:${client}:${number}`;
      await add("written", value);
      return `write ${client} ${value}`;
    });
    repeat(() => count("written").then(() => `read ${client}`));
  });
