const { connect, createChat, onCall } = require('./chat');

let client;
let chat;

beforeEach(async () => {
  client = await connect();
  chat = createChat(client);
  await client.flushDb();
});
afterEach(() => client.destroy());

test('a user is online', async () => {
  await chat.markOnline('ada', 'lobby');
  expect(await client.hGet('online:ada', 'room')).toBe('lobby');
});

test('messages are kept', async () => {
  expect(await chat.post('lobby', 'hello')).toEqual({ sent: true });
  expect(await client.lRange('history:lobby', 0, -1)).toEqual(['hello']);
});

test('a nickname is given once', async () => {
  expect(await chat.claimNickname('owl', 'ada')).toBe(true);
  expect(await chat.claimNickname('owl', 'bob')).toBe(false);
});

test('a call rings', async () => {
  let answer;
  const rung = new Promise((resolve) => (answer = resolve));
  const subscriber = await onCall(answer);
  await chat.ring('ada');
  expect(await rung).toBe('ada');
  subscriber.destroy();
});
