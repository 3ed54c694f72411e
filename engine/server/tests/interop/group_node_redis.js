// A subscriber of node-redis's Sentinel client, whose primary crashes: it gets the messages of the next one.
const { setTimeout: sleep } = require('node:timers/promises');
const { createClient, createSentinel } = require('redis');

const members = process.argv.slice(2).map((port) => ({ host: '127.0.0.1', port: Number(port) }));

// Sends one request over a connection of its own, and returns nothing if it fails.
async function ask(member, ...words) {
  const client = createClient({ socket: { ...member, reconnectStrategy: false } }).on('error', () => {});
  const reply = await client.connect().then(() => client.sendCommand(words)).catch(() => {});
  if (client.isOpen) client.destroy();
  return reply;
}

async function main() {
  const group = await createSentinel({ name: 'mymaster', sentinelRootNodes: members }).on('error', () => {}).connect();
  await group.subscribe('news', () => {
    console.log('all is well');
    process.exit(0);
  });
  const former = group.getMasterNode();
  await ask(former, 'DEBUG', 'SEGFAULT');
  for (const deadline = Date.now() + 20_000; Date.now() < deadline; ) {
    for (const member of members.filter(({ port }) => port !== former.port)) {
      if ((await ask(member, 'ROLE'))?.[0] === 'master') await ask(member, 'PUBLISH', 'news', 'hello');
    }
    await sleep(200);
  }
  throw new Error('the subscriber has not followed the primary');
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
