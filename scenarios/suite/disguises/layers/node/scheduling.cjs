'use strict';
// Ways to have work done later, and to wait for its value or its error.

function inTimer(work) {
  return new Promise((resolve, reject) => {
    setTimeout(() => work().then(resolve, reject), 1);
  });
}

/** One loop that takes its work from a queue, so the work does not run in the async context of its caller. */
class Worker {
  constructor() {
    this.jobs = [];
    this.serve();
  }

  async serve() {
    for (;;) {
      if (this.jobs.length === 0) await new Promise((resolve) => (this.wake = resolve));
      const job = this.jobs.shift();
      await job.work().then(job.resolve, job.reject);
    }
  }

  run(work) {
    return new Promise((resolve, reject) => {
      this.jobs.push({ work, resolve, reject });
      this.wake();
    });
  }
}

module.exports = { inTimer, Worker };
