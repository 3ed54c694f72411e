jest.mock('ioredis', () => require('ioredis-mock'));
jest.mock('redis', () => require('redis-mock'));

require('./fakes.cjs')(test, { ioredis: 'ioredis', redis: 'redis' });
