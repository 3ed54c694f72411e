'use strict';
// The tests of `verdicts.cjs`, for mocha. `run.py` says what `squall test` has to make of them.

const assert = require('assert');
const verdicts = require('../verdicts.cjs');

const db = require('redis').createClient({ url: process.env.REDIS_URL });

before(async () => {
  await db.on('error', () => {}).connect();
  await verdicts.prepare(db);
});

it('takes a job', async () => {
  await db.rPush('jobs', ['a', 'b']);
  for await (const job of verdicts.jobs(db)) assert.equal(job, 'a');
});

it('counts', async () => {
  await verdicts.countRequest(db);
  await verdicts.countInSilence(db);
});
