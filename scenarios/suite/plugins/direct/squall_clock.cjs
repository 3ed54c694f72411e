'use strict';
// Gives Node.js the date of the tester's server, and skips the time in which a test only waits for its timers.

const { openSync, readSync } = require('fs');
const { performance } = require('perf_hooks');
const { clearInterval, setInterval } = require('timers');
const settings = require('./direct.json');

// Work in the thread pool cannot be seen for certain. So the first skips are short, and each quiet millisecond allows for
// longer ones.
const SKIP_GROWTH_MILLISECONDS = 5;
const SKIP_MILLISECONDS_MAX = 500;
// A process that has used more CPU time than this between two ticks is working.
const IDLE_CPU_MICROS_MAX = 600;

const realNow = Date.now;
const file = openSync(`${__dirname}/clock`, 'r');
const bytes = Buffer.alloc(8);
let offsetMicros = 0n;
let skippedMilliseconds = 0;

function now() {
  // A new value is read twice, since the tester may be in the middle of writing it.
  while (readSync(file, bytes, 0, 8, 0) && bytes.readBigInt64LE() !== offsetMicros) offsetMicros = bytes.readBigInt64LE();
  return realNow() + Math.round(Number(offsetMicros) / 1000);
}

/** Each sandbox of jest has a `Date` of its own. */
function setDate(global) {
  const { Date: Real } = global;
  Real.now = now;
  global.Date = new Proxy(Real, {
    apply: () => new Real(now()).toString(),
    construct: (_, parameters, target) => Reflect.construct(Real, parameters.length > 0 ? parameters : [now()], target),
  });
  Real.prototype.constructor = global.Date;
}

function install() {
  setDate(globalThis);
  const prototype = Object.getPrototypeOf(performance);
  const elapsed = performance.now.bind(performance);
  prototype.now = () => elapsed() + skippedMilliseconds;
  // Programs add these two to get a precise date, so their sum has to follow `Date.now()`.
  const { timeOrigin } = performance;
  const movedOrigin = () => {
    now();
    return timeOrigin + Number(offsetMicros) / 1000 - skippedMilliseconds;
  };
  Object.defineProperty(prototype, 'timeOrigin', { get: movedOrigin });
  const { bigint: realNanos } = process.hrtime;
  const bigint = () => realNanos() + BigInt(Math.round(skippedMilliseconds * 1e6));
  const hrtime = ([seconds, nanos] = [0, 0]) => {
    const time = bigint() - BigInt(seconds) * 1_000_000_000n - BigInt(nanos);
    return [Number(time / 1_000_000_000n), Number(time % 1_000_000_000n)];
  };
  process.hrtime = Object.assign(hrtime, { bigint });
}

/** Looks every millisecond whether the process is idle, and then lets the tester move the clocks towards the next timer. */
class Skipper {
  /** `leftovers` has what the run has started, and `tester` is the connection to the port of the clock. */
  constructor(leftovers, tester) {
    Object.assign(this, { leftovers, tester, quietTicks: 0, usage: process.cpuUsage() });
    // For each timer that was brought forward: when that was, and how long it then had left.
    this.moved = new WeakMap();
    this.ticker = setInterval(() => this.tick(), 1);
  }

  stop() {
    clearInterval(this.ticker);
  }

  /** A test may sleep to give another process or server time, and that one would not get it. */
  isIdle() {
    const { sockets, servers, children, threads } = this.leftovers;
    const { user, system } = process.cpuUsage(this.usage);
    const ownPorts = [settings.redis_port, ...[...servers].map((server) => server.address()?.port).filter(Boolean)];
    const isOwn = (socket) => ownPorts.includes(socket.remotePort) || ownPorts.includes(socket.localPort);
    return (
      user + system <= IDLE_CPU_MICROS_MAX &&
      children.size + threads.size === 0 &&
      [...sockets].every((socket) => socket.destroyed || (!socket.connecting && isOwn(socket))) &&
      !process.getActiveResourcesInfo().some((kind) => /Req|Immediate/.test(kind))
    );
  }

  tick() {
    this.quietTicks = this.isIdle() ? this.quietTicks + 1 : 0;
    if (this.quietTicks > 1) this.skip();
    this.usage = process.cpuUsage();
  }

  /** The time by which Node.js runs its timers. */
  loopTime() {
    return this.ticker.refresh()._idleStart;
  }

  /** Each with the time at which it is due, the earliest first. */
  pendingTimers() {
    const timers = [...this.leftovers.timers].filter((it) => it !== this.ticker && !it._destroyed && it._idleNext);
    const withDue = (timer) => {
      const moved = this.moved.get(timer);
      return { timer, due: timer._idleStart + (moved?.at === timer._idleStart ? moved.left : timer._idleTimeout) };
    };
    return timers.map(withDue).sort((one, other) => one.due - other.due);
  }

  skip() {
    const pending = this.pendingTimers();
    const untilNext = (pending[0]?.due ?? Infinity) - this.loopTime() - 1;
    const wanted = Math.floor(Math.min(untilNext, this.quietTicks * SKIP_GROWTH_MILLISECONDS, SKIP_MILLISECONDS_MAX));
    if (wanted <= 0) return;
    const skipped = this.tester.ask('idle', { micros: wanted * 1000 }).micros / 1000;
    // The server has sent something.
    if (skipped < wanted) this.quietTicks = 0;
    skippedMilliseconds += skipped;
    for (const { timer, due } of pending) {
      // Node.js cannot bring a timer forward, but it can start one again with another duration.
      const duration = timer._idleTimeout;
      const left = Math.max(1, Math.ceil(due - skipped - this.loopTime()));
      timer._idleTimeout = left;
      timer.refresh();
      timer._idleTimeout = duration;
      this.moved.set(timer, { at: timer._idleStart, left });
    }
  }
}

module.exports = { Skipper, install, setDate };
