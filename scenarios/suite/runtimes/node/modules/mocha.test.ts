import addPoints, { db } from './points.js';

const user: string = 'ada';

after(() => db.disconnect());
it('adds', () => addPoints(user));
