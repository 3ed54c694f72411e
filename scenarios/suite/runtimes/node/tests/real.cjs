'use strict';
// Tests for any runner, with real clients. `run.py` says what `squall test` has to make of them.

const shop = require('../shop.cjs');

async function withIoredis(action) {
  const Redis = require('ioredis');
  const db = new Redis(process.env.REDIS_URL).on('error', () => {});
  await action(db).finally(() => db.disconnect());
}

module.exports = (test) => {
  test('ioredis', () => withIoredis(shop.addWithIoredis));

  test('node-redis', async () => {
    const db = require('redis').createClient({ url: process.env.REDIS_URL });
    await db.on('error', () => {}).connect();
    await shop.addWithNodeRedis(db);
    await db.quit();
  });

  test('breaks the plugin', async () => {
    const { sources } = globalThis.__squall;
    sources.functionOf = null;
    const opened = shop.openShop({ set: async () => {} });
    delete sources.functionOf;
    await opened;
  });

  test('fails', () => {
    console.log('a clue');
    throw new Error('no luck');
  });
};
