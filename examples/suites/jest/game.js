// A game's backend on ioredis. Each method has one bug, and `FIXED=1` selects its correct twin.

const { randomUUID } = require('crypto');
const Redis = require('ioredis');

const FIXED = process.env.FIXED === '1';
const RELEASE = "if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('DEL', KEYS[1]) end";

class Game {
  constructor() {
    // Doubled write: by default, ioredis sends a command again if its reply was lost.
    const options = FIXED ? { autoResendUnfulfilledCommands: false, commandTimeout: 5000 } : {};
    this.redis = new Redis(process.env.REDIS_URL, options).on('error', () => {});
  }

  async award(player, points) {
    return this.redis.zincrby('scores', points, player);
  }

  // Partial operation: after a crash, the gift has left one player and not reached the other.
  async gift(from, to) {
    if (FIXED) return this.redis.lmove(`items:${from}`, `items:${to}`, 'LEFT', 'RIGHT');
    const item = await this.redis.lpop(`items:${from}`);
    if (item) await this.redis.rpush(`items:${to}`, item);
    return item;
  }

  // Race: two changes of different settings overwrite each other.
  async configure(player, name, value) {
    if (FIXED) return this.redis.hset(`settings:${player}`, name, value);
    const settings = JSON.parse((await this.redis.get(`settings:${player}`)) ?? '{}');
    await this.redis.set(`settings:${player}`, JSON.stringify({ ...settings, [name]: value }));
  }

  // Foreign unlock: a slow holder deletes the lock of the next one.
  async closeSeason(season) {
    const token = randomUUID();
    if (!(await this.redis.set('lock:season', token, 'PX', 10000, 'NX'))) return false;
    try {
      await this.redis.set('closed-season', season);
    } finally {
      await (FIXED ? this.redis.eval(RELEASE, 1, 'lock:season', token) : this.redis.del('lock:season'));
    }
    return true;
  }
}

module.exports = { Game };
