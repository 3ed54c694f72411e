import { describe, it, test } from 'node:test';
import defineTestsWithFakes from './fakes.cjs';
import defineTests from './real.cjs';

defineTests(test);
describe('with fakes', () => defineTestsWithFakes(it));
