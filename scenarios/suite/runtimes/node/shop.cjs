'use strict';
// Each function but the last loses an update, with another client.

exports.addWithIoredis = async (db) => {
  await db.set('ioredis', Number(await db.get('ioredis')) + 1);
};

exports.addWithNodeRedis = async (db) => {
  await db.set('node-redis', Number(await db.get('node-redis')) + 1);
};

exports.addWithIoredisMock = async (db) => {
  await db.set('ioredis-mock', Number(await db.get('ioredis-mock')) + 1);
};

exports.openShop = async (db) => {
  await db.set('open', 1);
};
