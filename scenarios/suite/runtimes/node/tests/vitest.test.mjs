import { test } from 'vitest';
import defineTestsWithFakes from './fakes.cjs';
import defineTests from './real.cjs';

defineTests(test);
defineTestsWithFakes(test);

// Unlike the files in CommonJS, this one passes vitest's compiler, which moves its lines.
test('a compiled module', async () => {
  const { default: addPoints, db } = await import('../modules/points.js');
  await addPoints('ada').finally(() => db.disconnect());
});
