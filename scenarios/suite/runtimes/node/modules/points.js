// An ES module that keeps a client, which is closed after each test. So each run has to evaluate the module anew.

import Redis from 'ioredis';

export const db = new Redis(process.env.REDIS_URL).on('error', () => {});

export default async function addPoints(user) {
  await db.set(user, Number(await db.get(user)) + 1);
}
