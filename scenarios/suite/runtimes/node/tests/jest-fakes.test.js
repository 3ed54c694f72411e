jest.mock('ioredis', () => require('ioredis-mock'));

require('./fakes.cjs')(test, 'ioredis');
