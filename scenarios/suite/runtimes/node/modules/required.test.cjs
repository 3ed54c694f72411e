const assert = require('assert');
const points = require('./points.js');

after(() => points.db.disconnect());
it('adds', () => points.default('ada'));
it('has a default export for compiled code', () => assert.ok(points.__esModule));
