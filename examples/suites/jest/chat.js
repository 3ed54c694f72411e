// A chat's backend on node-redis. Each function has one bug, and `FIXED=1` selects its correct twin.

const { createClient } = require('redis');

const FIXED = process.env.FIXED === '1';

const connect = (socket) => createClient({ url: process.env.REDIS_URL, socket }).on('error', () => {}).connect();

function createChat(client) {
  return {
    // Missing TTL: after a crash, the user is online for ever.
    async markOnline(user, room) {
      if (FIXED) return client.multi().hSet(`online:${user}`, 'room', room).expire(`online:${user}`, 60).exec();
      await client.hSet(`online:${user}`, 'room', room);
      await client.expire(`online:${user}`, 60);
    },

    // Silent failure: nobody waits for the write, so nobody learns that it has failed.
    async post(room, text) {
      const stored = client.rPush(`history:${room}`, text);
      if (FIXED) await stored;
      else stored.catch(() => {});
      return { sent: true };
    },

    // Race: two users both find the nickname free.
    async claimNickname(nickname, user) {
      if (FIXED) return Boolean(await client.hSetNX('nicknames', nickname, user));
      if (await client.hExists('nicknames', nickname)) return false;
      await client.hSet('nicknames', nickname, user);
      return true;
    },

    ring: (user) => client.publish('calls', user),
  };
}

// Stall: the subscriber never reconnects.
async function onCall(listener) {
  const subscriber = await connect(FIXED ? {} : { reconnectStrategy: false });
  await subscriber.subscribe('calls', listener);
  return subscriber;
}

module.exports = { connect, createChat, onCall };
