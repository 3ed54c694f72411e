require('./real.cjs')(it);
require('./fakes.cjs')(it);
