'use strict';
// Tests for any runner, with fakes. `run.py` says what `squall test` has to make of them.

const assert = require('assert');
const shop = require('../shop.cjs');

module.exports = (test, fake = 'ioredis-mock') => {
  test('two servers of ioredis-mock', async () => {
    // The main file of the real client adds properties to the class on which the replacement builds.
    require('ioredis');
    const Redis = require(fake);
    const other = new Redis({ port: 7001, data: { 'ioredis-mock': '7', user: { name: 'ada' } } });
    await shop.addWithIoredisMock(new Redis());
    assert.equal(await new Redis().get('ioredis-mock'), '1');
    assert.equal(await other.get('ioredis-mock'), '7');
    assert.equal(await other.hget('user', 'name'), 'ada');
  });

  test('looks into its fake', async () => {
    const db = new (require(fake))();
    await shop.openShop(db);
    assert.ok(db.data.has('open'));
  });
};
