'use strict';
// Runs single tests for `squall test` in jest-jasmine2, which is the test framework of jest before version 27. Unlike
// jest-circus, it sends no events, so this changes its tree of tests before that runs.

/** Calls back when jasmine has put itself into the sandbox, which is before it loads the tests. */
function whenInstalled(sandbox, runtime, callback) {
  const { requireInternalModule } = runtime;
  runtime.requireInternalModule = function (...parameters) {
    if (sandbox.jasmine) {
      runtime.requireInternalModule = requireInternalModule;
      callback(sandbox.jasmine.getEnv());
    }
    return requireInternalModule.apply(this, parameters);
  };
}

function followJasmine(session, sandbox, runtime) {
  const { run } = session;
  whenInstalled(sandbox, runtime, (jasmine) => {
    // A concurrent test would begin while its file is loaded, and its commands would count as those of a fixture.
    sandbox.it.concurrent = sandbox.it;
    const { execute, fit } = jasmine;
    // Jasmine marks a focused suite in this way, but keeps its focused tests to itself.
    jasmine.fit = (...parameters) => Object.assign(fit.apply(jasmine, parameters), { isFocused: true });
    jasmine.execute = async () => {
      const root = jasmine.topSuite();
      keepOnly(root, run.choose(enabledTests(root, [])));
      const test = run.chosen;
      if (test) watchBody(session, test);
      await execute.call(jasmine, [root.id]);
      if (!test) return;
      test.result.failedExpectations.forEach((failure) => run.fail(failure));
      run.finish(test.result.status === 'passed' ? 'passed' : 'skipped');
    };
  });
}

function watchBody(session, test) {
  const { run } = session;
  const { queueableFn: body, beforeAndAfterFns, cancel } = test;
  if (run.timeoutMilliseconds) body.timeout = () => run.timeoutMilliseconds;
  test.beforeAndAfterFns = () => {
    const { befores, afters } = beforeAndAfterFns.call(test);
    const begin = (done) => {
      run.beginBody();
      done();
    };
    const end = (done) => void run.endBody().then(() => done());
    return { befores: [...befores, { fn: begin }], afters: [{ fn: end }, ...afters] };
  };
  // Jasmine removes all other listeners for uncaught errors, and cancels the test if there is one.
  test.cancel = () => {
    session.noteUncaught();
    cancel.call(test);
  };
}

function hasFocus(node) {
  return Boolean(node.isFocused || node.children?.some(hasFocus));
}

/** The tests that jasmine would run, with their titles. */
function enabledTests(suite, names) {
  const children = suite.children.some(hasFocus) ? suite.children.filter(hasFocus) : suite.children;
  return children.flatMap((child) => {
    if (child.disabled || child.markedPending || child.markedTodo) return [];
    const titles = [...names, child.description];
    return child.children ? enabledTests(child, titles) : [[titles, child]];
  });
}

/** Returns whether the suite still has a test. One without any must not run its hooks. */
function keepOnly(suite, tests) {
  suite.children = suite.children.filter((child) => (child.children ? keepOnly(child, tests) : tests.has(child)));
  if (suite.children.length === 0) Object.assign(suite, { beforeAllFns: [], afterAllFns: [] });
  return suite.children.length > 0;
}

module.exports = { followJasmine };
