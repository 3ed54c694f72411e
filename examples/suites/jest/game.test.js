const { Game } = require('./game');

const game = new Game();

beforeEach(() => game.redis.flushdb());
afterAll(() => game.redis.disconnect());

test('points add up', async () => {
  await game.award('ada', 5);
  expect(await game.award('ada', 7)).toBe('12');
});

test('a gift changes hands', async () => {
  await game.redis.rpush('items:ada', 'sword');
  expect(await game.gift('ada', 'bob')).toBe('sword');
  expect(await game.redis.lrange('items:bob', 0, -1)).toEqual(['sword']);
});

test('settings are stored', async () => {
  await game.configure('ada', 'music', 'off');
  await game.configure('ada', 'language', 'fi');
  expect(await game.redis.exists('settings:ada')).toBe(1);
});

describe('seasons', () => {
  test('one is closed after the other', async () => {
    expect(await game.closeSeason(1)).toBe(true);
    expect(await game.closeSeason(2)).toBe(true);
  });
});
