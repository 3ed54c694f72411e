require('./real.cjs')(test);
