//! The plugins of `squall test` for Node.js, through the binary: each runner, and the shapes of code that they have to judge.

use std::collections::BTreeSet;

use serde_json::Value;
use tempfile::TempDir;

use super::suite_verdicts::not_judged;
use super::test_suites::{finding, ids, result, write};
use crate::guests::{command, require};

const PACKAGES: &str = r#"node -e '["async-retry", "ioredis", "ioredis-mock", "jest", "mocha", "redis", "tsx", "vitest"]
    .map((name) => require.resolve(name))'"#;
const MOCHA: &str = "node_modules/.bin/mocha app.test.js";
const RACES: &[&str] = &["--only", "race"];

/// The blank lines and the types make a compiler move the lines.
const BANK: &str = r"import * as path from 'node:path';
import { Redis } from 'ioredis';

interface Account {
  name: string;
}

export const db = new Redis();
let calls = 0;

export class Bank {
  async add(account: Account, amount: number): Promise<number> {
    const key = path.basename(account.name);

    const total = Number(await db.get(key)) + amount;
    await db.set(key, total);
    return ++calls;
  }
}
";
/// It fails if a module keeps its state from an earlier run.
const BANK_TEST: &str = r"import assert from 'node:assert';
import { Bank, db } from './bank';

describe('a bank', () => {
  afterEach(() => db.disconnect());
  it('adds', async () => assert.equal(await new Bank().add({ name: 'ada' }, 5), 1));
  it.skip('is not ready', () => assert.fail());
});
";
/// The beginning of a test file for mocha. Its client does not repeat a command by itself.
const HEAD: &str = r"const Redis = require('ioredis');
const app = require('./app');
const connect = () => new Redis({ retryStrategy: null }).on('error', () => {});
let db;
beforeEach(() => (db = connect()).ping());
afterEach(() => db.disconnect());
";
const LOST_UPDATE: &str = r"exports.add = async (db) => {
  const total = Number(await db.get('sum')) + 1;
  await db.set('sum', total);
};
";

/// A project with these files and the installed packages. ES modules are not looked for in NODE_PATH, hence the link.
fn project(files: &[(&str, &str)]) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let link = "fs.symlinkSync(path.join(require.resolve('ioredis/package.json'), '../..'), 'node_modules')";
    assert!(command("node", folder.path()).args(["-e", link]).status().expect("node can be run").success());
    write(&folder, "package.json", "{}");
    for (name, content) in files {
        write(&folder, name, content);
    }
    folder
}

fn mocha_project(app: &str, tests: &str) -> TempDir {
    project(&[("app.js", app), ("app.test.js", &format!("{HEAD}{tests}"))])
}

#[track_caller]
fn assert_findings(result: &Value, expected: &[&str]) {
    let mut found = ids(result);
    found.sort_unstable();
    assert_eq!(found, expected, "{result:#}");
    assert_eq!(result["failed_tests"], serde_json::json!([]), "{result:#}");
}

#[track_caller]
fn assert_finds_the_race_of_the_bank(manifest: &str, imports: &str, line: &str) -> Value {
    let test = format!("{imports}\n{BANK_TEST}");
    let folder = project(&[("package.json", manifest), ("bank.ts", BANK), ("bank.test.ts", &test)]);
    // Only vitest looks for test files by itself.
    write(&folder, "page.test.ts", "// @vitest-environment jsdom\n");
    let result = result(folder, RACES, line);
    assert_findings(&result, &["race:Bank.add"]);
    let steps = result["findings"][0]["steps"].to_string();
    assert!(steps.contains("await db.get(key)") && steps.contains("await db.set(key, total)"), "{result:#}");
    result
}

#[test]
#[ignore = "needs ptrace and Node.js"]
fn vitest_is_judged_with_the_lines_of_typescript() {
    require(PACKAGES);
    // Vitest reads the parameters of an `afterAll` in another way than those of other hooks.
    let imports = "import { afterAll, afterEach, describe, it } from 'vitest'; afterAll(() => {});";
    let result =
        assert_finds_the_race_of_the_bank(r#"{"type": "module"}"#, imports, "node_modules/.bin/vitest");
    assert_eq!(not_judged(&result, "their environment is not node"), ["page.test.ts"]);
    assert!(result["inconclusive"].to_string().contains("source lines were judged"), "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Node.js"]
fn mocha_is_judged_behind_an_npm_script_that_replaces_the_options_of_node() {
    require(PACKAGES);
    let manifest = r#"{"scripts": {"test": "NODE_OPTIONS=--no-warnings mocha -r tsx/cjs bank.test.ts"}}"#;
    assert_finds_the_race_of_the_bank(manifest, "", "npm test");
}

#[test]
#[ignore = "needs ptrace and Node.js"]
fn the_runner_of_node_is_judged_with_es_modules() {
    require(PACKAGES);
    let imports = "import { afterEach, describe, it } from 'node:test';";
    let line = "node --import tsx --test bank.test.ts";
    assert_finds_the_race_of_the_bank(r#"{"type": "module"}"#, imports, line);
}

const ES_MODULE: &str = r"export async function add(db) {
  await db.set('sum', Number(await db.get('sum')) + 1);
}
";
const CONCURRENT_TEST: &str = r"import Redis from 'ioredis';
import { add } from './app.js';
test.concurrent('adds', async () => {
  const db = new Redis();
  await add(db);
  db.disconnect();
});
";

#[test]
#[ignore = "needs ptrace and Node.js"]
fn jest_is_judged_with_es_modules() {
    require(PACKAGES);
    let folder = project(&[
        ("package.json", r#"{"type": "module", "jest": {"transform": {}}}"#),
        ("app.js", ES_MODULE),
        ("app.test.js", CONCURRENT_TEST),
    ]);
    let line = "NODE_OPTIONS=--experimental-vm-modules node_modules/.bin/jest";
    assert_findings(&result(&folder, RACES, line), &["race:add"]);
}

#[test]
#[ignore = "needs ptrace and Node.js"]
fn an_old_version_of_node_is_refused_by_name() {
    require(PACKAGES);
    let folder = mocha_project(LOST_UPDATE, "it('adds', () => app.add(db));");
    write(&folder, "old.js", "Object.defineProperty(process.versions, 'node', { value: '24.11.1' });");
    let result = result(folder, RACES, &format!("node --require ./old.js {MOCHA}"));
    let reason = result["inconclusive"].to_string();
    assert!(reason.contains("this is Node.js 24.11.1, but the plugin needs 26 or later"), "{result:#}");
}

const SHAPES: &str = r"const prefix = (() => 'sum:')();
exports.callback = (db, done) => {
  db.get(prefix + 1, (error, old) => (error ? done(error) : db.set(prefix + 1, Number(old) + 1, done)));
};
exports.generator = async function* (db) {
  yield db.set(prefix + 2, Number(await db.get(prefix + 2)) + 1);
};
exports.cancellable = (db) =>
  Object.assign(db.get(prefix + 3).then((old) => db.set(prefix + 3, Number(old) + 1)), { cancel() {} });
exports.lazy = (db) => {
  const work = () => db.get(prefix + 4).then((old) => db.set(prefix + 4, Number(old) + 1));
  return { then: (...handlers) => work().then(...handlers) };
};
const __awaiter = async (body) => {
  const steps = body();
  for (let step = steps.next(); !step.done; ) step = steps.next(await step.value);
};
exports.compiled = (db) => __awaiter(function* () {
  yield db.set(prefix + 5, Number(yield db.get(prefix + 5)) + 1);
});
";
const SHAPES_TEST: &str = r"it('calls back', (done) => app.callback(db, done));
it('yields', () => app.generator(db).next());
it('can be cancelled', async () => {
  const promise = app.cancellable(db);
  promise.cancel();
  await promise;
});
it('is lazy', async () => void (await app.lazy(db)));
it('is compiled', () => app.compiled(db));
";

#[test]
#[ignore = "needs ptrace and Node.js"]
fn a_lost_update_is_found_however_its_function_returns() {
    require(PACKAGES);
    let expected = ["race:callback", "race:cancellable", "race:compiled", "race:generator", "race:work"];
    assert_findings(&result(mocha_project(SHAPES, SHAPES_TEST), RACES, MOCHA), &expected);
}

const REPORTS: &str = r"class Outcome {
  constructor(isSaved) { this.isSaved = isSaved; }
}
exports.Store = class Store extends require('events') {
  constructor(db, onError) { super(); Object.assign(this, { db, onError, unsaved: [] }); }
  answer() { return this.db.set('a', 1).then(() => new Outcome(true), () => new Outcome(false)); }
  async tell() { await this.db.set('b', 1).catch(this.onError); }
  async announce() { await this.db.set('c', 1).catch((error) => this.emit('error', error)); }
  async keep() { await this.db.set('d', 1).catch(() => this.unsaved.push('d')); }
  async hide() { await this.db.set('e', 1).catch(() => {}); }
};
exports.Vault = class Vault {
  #error;
  async save(db) { await db.set('f', 1).catch((error) => (this.#error = error)); }
};
exports.main = (db) => db.set('g', 1).catch(() => (process.exitCode = 1)).then(() => {});
";
const REPORTS_TEST: &str = r"for (const method of ['answer', 'tell', 'announce', 'keep', 'hide']) {
  it(method, () => new app.Store(db, () => {}).on('error', Boolean)[method]());
}
it('keeps the error private', () => new app.Vault().save(db));
it('sets the exit code', () => app.main(db));
after(() => process.exit(0));
";

#[test]
#[ignore = "needs ptrace and Node.js"]
fn only_a_failure_that_is_reported_in_no_way_is_silent() {
    require(PACKAGES);
    let result = result(mocha_project(REPORTS, REPORTS_TEST), &["--only", "silent-failure"], MOCHA);
    assert_findings(&result, &["silent-failure:Store.hide"]);
    assert_eq!(not_judged(&result, "unclear whether the caller can tell"), ["app.js:14"]);
}

const QUEUE: &str = r"const jobs = [];
let wake;
(async function serve() {
  for (;;) {
    if (jobs.length === 0) await new Promise((resolve) => (wake = resolve));
    const { work, resolve, reject } = jobs.shift();
    await (work.db ? store(work.db) : work()).then(resolve, reject);
  }
})();
const enqueue = (work) => new Promise((resolve, reject) => wake(jobs.push({ work, resolve, reject })));
exports.hide = (db) => enqueue(async () => void (await db.set('a', 1).catch(() => {})));
exports.tell = (db) => enqueue(async () => void (await db.set('b', 1)));
const store = async (db) => void (await db.set('c', 1).catch(() => {}));
exports.submit = (db) => enqueue({ db });
exports.detach = async (db) => void enqueue(() => db.set('d', 1).catch(() => {}));
const polled = [];
const handle = (job) => job.db.set('e', 1).catch(() => {}).then(() => job.resolve());
(function poll() { polled.splice(0).forEach(handle); setTimeout(poll, 20); })();
exports.leave = (db) => new Promise((resolve) => polled.push({ db, resolve }));
";
const QUEUE_TEST: &str = r"for (const name of ['hide', 'tell', 'submit', 'leave']) it(name, () => app[name](db));
it('detach', () => app.detach(db).then(() => new Promise((resolve) => setTimeout(resolve, 100))));
";

#[test]
#[ignore = "needs ptrace and Node.js"]
fn a_job_whose_caller_waits_must_not_fail_silently() {
    require(PACKAGES);
    let result = result(mocha_project(QUEUE, QUEUE_TEST), &["--only", "silent-failure"], MOCHA);
    assert_findings(&result, &["silent-failure:hide", "silent-failure:submit"]);
    assert_eq!(not_judged(&result, "background work loses"), ["app.js:15", "app.js:17"], "{result:#}");
}

const LATER: &str = r"exports.acquire = async (db) => {
  await db.set('report', 'worker-7', 'PX', 5000, 'NX');
  return async function giveBack() { await db.del('report'); };
};
exports.remember = async (db) => {
  await db.set('code', 1);
  setTimeout(() => db.expire('code', 60), 10);
};
exports.count = async (db, user) => {
  await db.incr('total');
  if ((await db.incr(user)) === 1) await db.expire(user, 60);
};
";
const LATER_TEST: &str = r"it('unlocks', async () => (await app.acquire(db))());
it('overlaps', () => Promise.all([app.count(db, 'ada'), db.incr('total')]));
it('expires', () => app.remember(db).then(() => new Promise((resolve) => setTimeout(resolve, 100))));
";

#[test]
#[ignore = "needs ptrace and Node.js"]
fn an_unlock_in_a_closure_and_a_ttl_in_a_timer_or_in_a_disturbed_call_are_judged() {
    require(PACKAGES);
    let rules = ["--only", "foreign-unlock", "--only", "missing-ttl"];
    let result = result(mocha_project(LATER, LATER_TEST), &rules, MOCHA);
    assert_findings(&result, &["foreign-unlock:giveBack", "missing-ttl:count", "missing-ttl:remember"]);
}

/// After a `then`, as after a compiled `await`, the decorator is no longer on the stack.
const DECORATED: &str = r"const logged = (original) =>
  function wrapper(db) {
    return original(db);
  };
exports.add = logged(function add(db) {
  return db.get('sum').then((sum) => db.set('sum', Number(sum) + 1));
});
";

#[test]
#[ignore = "needs ptrace and Node.js"]
fn a_decorator_is_not_blamed_for_the_function_in_it() {
    require(PACKAGES);
    let result = result(mocha_project(DECORATED, "it('adds', () => app.add(db));"), RACES, MOCHA);
    assert_findings(&result, &["race:add"]);
}

const CHARGE: &str = "exports.charge = (connect) => connect().incrby('charged', 5);\n";
const RETRY_TEST: &str = "it('charges', () => require('async-retry')(() => app.charge(connect)));\n";

#[test]
#[ignore = "needs ptrace and Node.js"]
fn the_attempts_of_a_retry_helper_are_one_operation() {
    require(PACKAGES);
    let result = result(mocha_project(CHARGE, RETRY_TEST), &["--only", "doubled-write"], MOCHA);
    assert_findings(&result, &["doubled-write:charge"]);
}

const ELSEWHERE_TEST: &str = r"it('adds', async () => {
  const own = require('redis').createClient({ url: 'rediss://:secret@localhost:7001' });
  await app.add(await own.connect());
  own.destroy();
});
";

#[test]
#[ignore = "needs ptrace and Node.js"]
fn a_client_with_another_port_a_password_and_tls_is_judged() {
    require(PACKAGES);
    assert_findings(&result(mocha_project(LOST_UPDATE, ELSEWHERE_TEST), RACES, MOCHA), &["race:add"]);
}

const THREAD: &str = r"const db = new (require('ioredis'))();
require('./app').add(db).then(() => db.disconnect());
";
const UNSEEN_TEST: &str = r"it('looks into its fake', async () => {
  const fake = new (require('ioredis-mock'))();
  await app.add(fake);
  require('assert').ok(fake.data);
}).timeout(0);
it('uses a thread', (done) => {
  new (require('worker_threads').Worker)('./thread.js').on('exit', done);
}).timeout(0);
";

#[test]
#[ignore = "needs ptrace and Node.js"]
fn commands_to_a_fake_that_is_needed_and_from_a_thread_are_named_and_do_not_pass() {
    require(PACKAGES);
    let folder = mocha_project(LOST_UPDATE, UNSEEN_TEST);
    write(&folder, "thread.js", THREAD);
    let result = result(folder, RACES, MOCHA);
    assert_eq!(result["status"], "inconclusive", "{result:#}");
    for words in ["they go to a fake, ioredis-mock", "a worker thread sends them", "app.js"] {
        assert!(result.to_string().contains(words), "{words}: {result:#}");
    }
}

const INCREMENT: &str = "exports.charge = (db) => db.incrby('charged', 5);\n";
const TWO_CLIENTS_TEST: &str = r"it('gives up', () => app.charge(db));
it('retries', async () => {
  const own = new Redis().on('error', () => {});
  await own.ping();
  await app.charge(own);
  own.disconnect();
});
";

#[test]
#[ignore = "needs ptrace and Node.js"]
fn a_line_gets_a_lost_reply_with_each_setting_of_retries() {
    require(PACKAGES);
    let result = result(mocha_project(INCREMENT, TWO_CLIENTS_TEST), &["--only", "doubled-write"], MOCHA);
    assert_findings(&result, &["doubled-write:ioredis"]);
}

const DUAL_STACK_TEST: &str = r"for (const address of [[0, '::'], [{ host: '::', port: 0 }]]) {
  before((done) => void require('net').createServer().listen(...address, done).unref());
}
it('adds', () => app.add(db));
";

#[test]
#[ignore = "needs ptrace and Node.js"]
fn a_server_may_listen_at_all_addresses_of_ipv6() {
    require(PACKAGES);
    assert_findings(&result(mocha_project(LOST_UPDATE, DUAL_STACK_TEST), RACES, MOCHA), &["race:add"]);
}

const FAKE_TIMERS_TEST: &str = r"it('charges', async () => {
  const db = new (require('ioredis'))().on('error', () => {});
  await db.ping();
  jest.useFakeTimers();
  await require('./app').charge(db);
  await require('./app').greet(db);
  db.disconnect();
});
";
const WAITING_RETRY: &str = r"exports.charge = (db) => db.incr('charges');
exports.greet = async (db) => {
  db.options.maxRetriesPerRequest = 0;
  await db.set('greeting', 'hi').catch(() => new Promise((resolve) => setTimeout(resolve, 100)));
};
";

#[test]
#[ignore = "needs ptrace and Node.js"]
fn a_client_reconnects_in_spite_of_fake_timers_and_a_retry_that_waits_for_them_is_not_accused() {
    require(PACKAGES);
    let folder = project(&[("app.js", WAITING_RETRY), ("app.test.js", FAKE_TIMERS_TEST)]);
    let result = result(folder, &["--only", "stall", "--only", "doubled-write"], "node_modules/.bin/jest");
    assert_eq!(ids(&result), ["doubled-write:ioredis"], "{result:#}");
    assert_eq!(not_judged(&result, "fake timers"), ["app.js:4"], "{result:#}");
}

const RACING: &str = r"const increment = async (db, key) => db.set(key, Number(await db.get(key)) + 1);
exports.watches = async (db) => {
  do await db.watch('a');
  while (!(await db.multi().set('a', Number(await db.get('a')) + 1).exec()));
};
exports.waits = async (db) => {
  while (!(await db.set('lock', 1, 'NX'))) await new Promise((resolve) => setTimeout(resolve, 50));
  await db.set('b', Number(await db.get('b')) + 1);
  await db.del('lock');
};
exports.refuses = async (db) => {
  const isFree = (await db.incr('users')) === 1;
  if (isFree) await db.set('c', Number(await db.get('c')) + 1);
  await db.decr('users');
  return isFree;
};
exports.ignoresItsLock = async (db) => {
  await db.set('lock', 1, 'NX');
  await db.set('d', Number(await db.get('d')) + 1);
  await db.del('lock');
};
let queue = Promise.resolve();
exports.queues = (db) => (queue = queue.then(() => increment(db, 'e')));
exports.sells = async (db) => {
  if (Number(await db.get('sold')) < 10) await db.incr('sold');
};
let hasRun = false;
exports.remembers = async (db) => {
  if (!hasRun) await db.set('f', Number(await db.get('f')) + 1);
  hasRun = true;
};
";
const RACING_TEST: &str = "for (const name in app) it(name, () => app[name](db));\n";

#[test]
#[ignore = "slow, and needs ptrace and Node.js"]
fn real_code_is_the_second_client_unless_its_call_cannot_be_repeated() {
    require(PACKAGES);
    let result = result(mocha_project(RACING, RACING_TEST), RACES, MOCHA);
    assert_findings(&result, &["race:ignoresItsLock", "race:increment", "race:remembers", "race:sells"]);
    let coverage = &result["coverage"];
    assert_eq!(coverage["lines_judged"], coverage["lines"], "{result:#}");
    // Only the call that remembers needs runs of its whole test.
    assert_eq!(coverage["faults"]["second client"], 7, "{result:#}");
    assert_eq!(coverage["faults_in_place"], 6, "{result:#}");
}

const ROWS: &str = r"const insert = (row) => require('fs').appendFileSync('rows', `${process.env.RUN} ${row}\n`);
exports.order = async (db) => insert(await db.set('order', 1));
exports.ship = (db) => db.set('shipped', 1).catch((error) => (insert('failure'), Promise.reject(error)));
exports.note = (db) => db.set('note', 1);
";
const ROWS_TEST: &str = r"const fs = require('fs');
process.env.RUN = fs.readFileSync('runs', 'utf8').length;
fs.appendFileSync('runs', '.');
for (const name in app) it(name, () => app[name](db));
";

#[test]
#[ignore = "slow, and needs ptrace and Node.js"]
fn a_repeated_call_writes_no_file_a_second_time() {
    require(PACKAGES);
    let folder = mocha_project(ROWS, ROWS_TEST);
    write(&folder, "runs", "");
    let result = result(&folder, &["--mode", "direct", "--only", "silent-failure"], MOCHA);
    assert_eq!(result["status"], "passed", "{result:#}");
    assert_eq!(result["coverage"]["faults_in_place"], 2, "only those of `note`, in {result:#}");
    let rows = std::fs::read_to_string(folder.path().join("rows")).expect("the tests have written it");
    let runs: BTreeSet<&str> = rows.lines().filter_map(|row| row.split(' ').next()).collect();
    assert_eq!(runs.len(), rows.lines().count(), "a run has written twice:\n{rows}");
    assert_eq!(rows.matches("failure").count(), 2, "one for each whole run with a fault:\n{rows}");
}

const DEFERRED: &str = r"const insert = (row) => require('fs').appendFileSync('rows', `${process.env.RUN} ${row}\n`);
const outbox = [];
exports.flush = () => outbox.splice(0).forEach(insert);
exports.queue = async (db) => void outbox.push(await db.set('queued', 1));
exports.delay = async (db) => void setTimeout(insert, 100, await db.set('delayed', 1));
exports.complain = (db) => db.set('sent', 1).catch((error) => (outbox.push('failure'), Promise.reject(error)));
";
const DEFERRED_TEST: &str = r"const fs = require('fs');
process.env.RUN = fs.readFileSync('runs', 'utf8').length;
fs.appendFileSync('runs', '.');
afterEach(() => new Promise((resolve) => setTimeout(resolve, 200)).then(app.flush));
for (const name of ['queue', 'delay', 'complain']) it(name, () => app[name](db));
";

#[test]
#[ignore = "slow, and needs ptrace and Node.js"]
fn a_repeated_call_writes_nothing_through_a_timer_or_the_clean_up() {
    require(PACKAGES);
    let folder = mocha_project(DEFERRED, DEFERRED_TEST);
    write(&folder, "runs", "");
    let result = result(&folder, &["--mode", "direct", "--jobs", "1", "--only", "silent-failure"], MOCHA);
    let rows = std::fs::read_to_string(folder.path().join("rows")).expect("the tests have written it");
    let runs: BTreeSet<&str> = rows.lines().filter_map(|row| row.split(' ').next()).collect();
    assert_eq!(runs.len(), rows.lines().count(), "a run has written twice:\n{rows}");
    assert!(!rows.contains("failure"), "only repeated calls have failed:\n{rows}");
    assert_eq!(result["coverage"]["lines_judged"], 3, "{result:#}");
    assert_eq!(result["coverage"]["faults_in_place"], 2, "only those of `complain`, in {result:#}");
}

const LIKES: &str = r"exports.likes = {
  async add(db) { await db.set('likes', Number(await db.get('likes')) + 1); },
};
";

#[test]
#[ignore = "needs ptrace and Node.js"]
fn an_accepted_finding_hides_no_other_function_of_the_same_name() {
    require(PACKAGES);
    let folder = mocha_project(LIKES, "for (const name in app) it(name, () => app[name].add(db));");
    assert_eq!(result(&folder, &["--only", "race", "--accept"], MOCHA)["status"], "passed");
    write(&folder, "app.js", &(LIKES.replace("likes", "balance") + LIKES));
    let requests = |result: &Value| -> Vec<Value> {
        let locations = finding(result, "race:add")["locations"].as_array().into_iter().flatten();
        locations.map(|location| location["request"].clone()).collect()
    };
    let later = result(&folder, RACES, MOCHA);
    assert_eq!(later["status"], "failed", "{later:#}");
    assert_eq!(requests(&later), ["GET balance"], "{later:#}");
    write(&folder, "squall-accepted.toml", "");
    assert_eq!(requests(&result(&folder, RACES, MOCHA)), ["GET balance", "GET likes"]);
}

/// Without a queue, the client refuses each command until it has connected.
const EAGER_TEST: &str = r"const db = new (require('ioredis'))({ enableOfflineQueue: false }).on('error', () => {});
it('takes some time', () => {});
it('adds', () => require('./app').add(db));
";

#[test]
#[ignore = "needs ptrace and Node.js"]
fn a_test_may_rely_on_a_client_having_connected_during_earlier_tests() {
    require(PACKAGES);
    for line in [MOCHA, "node_modules/.bin/jest --transform '{}'"] {
        let folder = project(&[("app.js", LOST_UPDATE), ("app.test.js", EAGER_TEST)]);
        assert_findings(&result(folder, RACES, line), &["race:add"]);
    }
}

const FAILING_OPEN: &str = r"exports.count = async (db) => {
  try { await db.set('used', Number(await db.get('used')) + 1); } catch {}
};
exports.early = (db) => db.incr('early').catch(() => {});
exports.closed = (db) => db.incr('closed').catch(() => {});
";
const FAILING_OPEN_TEST: &str = r"const options = { enableOfflineQueue: false };
it('has a fake', async () => {
  const fake = new (require('ioredis-mock'))(options);
  await app.count(fake);
  require('assert').equal(fake.options.enableOfflineQueue, false);
});
it('does not wait for its client', () => app.early(new Redis(options)));
it('does not connect', () => app.closed(require('redis').createClient()));
";

#[test]
#[ignore = "needs ptrace and Node.js"]
fn a_fake_is_connected_at_once_and_a_command_that_a_client_refuses_is_not_judged() {
    require(PACKAGES);
    let result = result(mocha_project(FAILING_OPEN, FAILING_OPEN_TEST), RACES, MOCHA);
    assert_findings(&result, &["race:count"]);
    assert_eq!(not_judged(&result, "never reach the server"), ["app.js:4", "app.js:5"], "{result:#}");
}

/// The ways in which libraries such as proxyquire, mock-require and esmock put a stub in the place of a module. Each
/// loads `shop`, which has to get the stub of this very run.
const STUBBINGS: [&str; 7] = [
    r"const usual = require.extensions['.js'];
      require.extensions['.js'] = (loaded, file) => usual(Object.assign(loaded, { require: () => stub }), file);
      return require('./shop.js');",
    r"const resolve = Module._resolveFilename;
      require.cache.stub = { loaded: true, exports: stub, children: [] };
      Module._resolveFilename = (name, ...rest) => (name === './payments.js' ? 'stub' : resolve(name, ...rest));
      return require('./shop.js');",
    r"Module.registerHooks({ load: (url, context, next) => (url.endsWith('/payments.js')
        ? { format: 'commonjs', source: `exports.charge = () => ${stub.charge()}`, shortCircuit: true }
        : next(url, context)) });
      return import('./shop.mjs');",
    r"const source = `export const charge = () => ${stub.charge()}`;
      Module.registerHooks({ resolve: (name, context, next) => (name === './payments.js'
        ? { url: `data:text/javascript,${source}`, shortCircuit: true }
        : next(name, context)) });
      return import('./shop.mjs');",
    r"context.mock.module('./payments.js', { exports: stub });
      return import('./shop.mjs');",
    r"context.mock.module('./payments.js', { exports: stub });
      return require('./shop.js');",
    r"const hooks = `export const resolve = (name, context, next) => (name === './lasting.js'
        ? { url: 'data:text/javascript,export const checkout = () => ${stub.charge()}', shortCircuit: true }
        : next(name, context))`;
      Module.register(`data:text/javascript,${encodeURIComponent(hooks)}`);
      return import('./lasting.js');",
];

#[test]
#[ignore = "slow, and needs ptrace and Node.js"]
fn a_stub_is_used_in_each_run_of_its_test_and_in_no_other_file() {
    require(PACKAGES);
    let head =
        "const { test } = require('node:test'), assert = require('assert'), Module = require('module');";
    let real = format!(
        "{head} test('is real', async () => assert.equal((await import('./shop.mjs')).checkout(), 'real'));
        test('is required', () => assert.equal(require('./shop.js').checkout(), 'real'));"
    );
    let folder = project(&[
        ("payments.js", "exports.charge = () => 'real';"),
        ("shop.js", "const { charge } = require('./payments.js'); exports.checkout = () => charge();"),
        ("shop.mjs", "import { charge } from './payments.js'; export const checkout = () => charge();"),
        ("a.test.js", &real),
        ("z.test.js", &real),
    ]);
    for (number, stubbing) in STUBBINGS.iter().enumerate() {
        let test = format!(
            "{head} const stub = {{ charge: () => {number} }};
             function load(context) {{ {stubbing} }}
             for (const name of ['first', 'second']) {{
               test(name, async (context) => assert.equal((await load(context)).checkout(), {number}));
             }}"
        );
        write(&folder, &format!("stub{number}.test.js"), &test);
    }
    let result = result(folder, RACES, "node --experimental-test-module-mocks --test");
    assert_findings(&result, &[]);
    assert_eq!(result["coverage"]["tests_recorded"], 18, "{result:#}");
}

/// Libraries such as nock and msw install their stubs once, and leave a mark that says so.
#[test]
#[ignore = "slow, and needs ptrace and Node.js"]
fn a_stub_for_the_network_is_installed_in_each_run() {
    require(PACKAGES);
    let head = "const { test } = require('node:test'), assert = require('assert'), http = require('http');";
    let stubbed = format!(
        "{head} const mark = Symbol.for('stubs');
        if (!globalThis[mark]) globalThis[mark] = globalThis.fetch = http.get = () => 'stub';
        for (const name of ['first', 'second']) test(name, () => assert.equal(fetch('http://shop'), 'stub'));"
    );
    let real = format!("{head} test('is real', () => assert.equal(http.get.name, 'get'));");
    let result = result(project(&[("a.test.js", &stubbed), ("z.test.js", &real)]), RACES, "node --test");
    assert_eq!(result["coverage"]["tests_recorded"], 3, "{result:#}");
}
