import { after, test } from 'node:test';
import addPoints, { db } from './points.js';

const user: string = 'ada';

after(() => db.disconnect());
test('adds', () => addPoints(user));
