'use strict';
// Code whose verdict depends on what the plugin says about its fixtures, generators and logs.

exports.prepare = async (db) => {
  await db.set('prepared', 1);
};

exports.jobs = async function* jobs(db) {
  yield await db.lIndex('jobs', 0);
  await db.lPop('jobs');
};

exports.countRequest = async (db) => {
  await db.multi().incr('rate').expire('rate', 60).exec().catch(console.error);
};

exports.countInSilence = async (db) => {
  await db.multi().incr('quota').expire('quota', 60).exec().catch(() => {});
};
