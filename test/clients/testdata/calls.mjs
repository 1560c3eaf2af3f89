// Tests the calls and the errors of the client.

import assert from "node:assert/strict";
import { once } from "node:events";
import test from "node:test";
import { Client } from "sett";

const db = new Client();
const { SETT_ENDPOINTS: NODE, PROXY, DEAD, OTHER_CA } = process.env;
const P = "app/js/";
const LONG = { ttlMs: 120_000 };

const fails = (call, code, reason = "") =>
  assert.rejects(call, { code, reason, maybeApplied: code === "outcome-unknown" });

async function all(items) {
  const list = [];
  for await (const item of items) list.push(item);
  return list;
}

test("any bytes", async () => {
  const value = Buffer.from([...Array(256).keys()]);
  for (const key of [Buffer.from(`${P}k/\xff\x00`, "latin1"), `${P}k//../a b+%2F&ü💀/`]) {
    const revision = await db.put(key, value, { contentType: "x/y", ifRevision: 0 });
    const item = await db.get(key);
    assert.deepEqual([item.value, item.modRevision, item.contentType], [value, revision, "x/y"]);
    assert.deepEqual(await all(db.list(`${P}k/`)), [item]);
    await fails(db.put(key, "", { ifRevision: 0 }), "precondition-failed");
    const { results } = await db.txn({ if: [{ key: item.key, value: { eq: value } }], then: [{ get: { key } }] });
    assert.deepEqual(results, [{ get: item }]);
    await db.put(key, "", { ifRevision: revision });
    assert.equal((await db.get(key)).text, "");
    assert.deepEqual([await db.delete(item.key), await db.delete(key), await db.get(key)], [true, false, null]);
  }
});

test("a list has one revision", async () => {
  const keys = [...Array(1500).keys()].map((n) => `${P}list/${1000 + n}`);
  await db.txn({ then: keys.map((key) => ({ put: { key, value: "" } })) });
  const items = db.list(`${P}list/`);
  const first = (await items.next()).value;
  await db.txn({ then: [{ delete: { prefix: `${P}list/` } }] });
  assert.deepEqual([first, ...(await all(items))].map((item) => item.key), keys);
});

test("counter and update", async () => {
  assert.equal(await db.incr(`${P}n`, { by: 5, max: 5, ttlMs: 3_600_000 }), 5);
  await fails(db.incr(`${P}n`, { max: 5 }), "conflict", "out-of-bounds");
  await fails(db.incr(`${P}n`, { by: Number.MAX_SAFE_INTEGER }), "conflict", "out-of-bounds");
  await Promise.all([...Array(12)].map(() => db.update(`${P}u`, (old) => `${old ?? ""}x`)));
  assert.equal((await db.get(`${P}u`)).text, "x".repeat(12));
});

test("watch", async () => {
  await db.put(`${P}w/a`, "1");
  const stop = new AbortController();
  const copies = db.watch(`${P}w/`, { signal: stop.signal });
  const first = (await copies.next()).value;
  const then = [{ delete: { key: `${P}w/a` } }, { put: { key: `${P}w/b`, value: Buffer.of(255) } }];
  const { revision } = await db.txn({ then });
  assert.deepEqual((await copies.next()).value, { revision, items: new Map([[`${P}w/b`, await db.get(`${P}w/b`)]]) });
  assert.deepEqual([...first.items.keys()], [`${P}w/a`]);
  const next = copies.next();
  stop.abort();
  assert.ok((await next).done);
});

test("lock", async () => {
  const first = await db.lock(`${P}lock`, async (lock) => {
    await fails(db.lock(`${P}lock`, () => {}, { ...LONG, waitMs: 0 }), "conflict", "lock-held");
    assert.ok(lock.held && (await db.txn({ if: [lock.condition] })).succeeded);
    return lock;
  }, LONG);
  assert.ok(!first.held && !(await db.txn({ if: [first.condition] })).succeeded);
  await db.elect(`${P}lock`, "me", async ({ fence }) => {
    assert.deepEqual([String(await db.leader(`${P}lock`)), fence > first.fence], ["me", true]);
  }, LONG);
  assert.equal(await db.leader(`${P}lock`), null);
});

test("a lost lock", async () => {
  const lose = (lock) => Promise.all([once(lock.signal, "abort"), db.delete(lock.condition.key)]);
  await assert.rejects(db.lock(`${P}lost`, lose, { ttlMs: 3000 }), { name: "SettError" });
});

test("a failed job returns and dies", async () => {
  const stop = new AbortController();
  const attempts = [];
  const id = await db.enqueue(`${P}q`, Buffer.of(255));
  await db.work(`${P}q`, (job) => {
    attempts.push([job.value[0], job.attempt]);
    if (job.attempt === 1) return [{ unknown: {} }];
    stop.abort();
    throw new Error("no luck");
  }, { ...LONG, attempts: 2, signal: stop.signal });
  assert.deepEqual(attempts, [[255, 1], [255, 2]]);
  assert.match((await db.get(`${P}q/_fail/${id}`)).text, /no luck/);
});

// These calls would outlast the test if they were retried until their deadline.
test("final errors", async () => {
  const patient = (options) => new Client({ timeoutMs: 480_000, ...options });
  await fails(patient({ token: "wrong" }).delete(`${P}none`), "unauthenticated");
  await fails(patient({ cacert: OTHER_CA }).delete(`${P}none`), "bad-endpoint");
  await fails(patient({ endpoints: NODE.replace("https", "http") }).delete(`${P}none`), "invalid-argument");
  for (const endpoints of [PROXY.replace("http", "https"), `${NODE}/path`, `${PROXY}/missing`]) {
    await fails(patient({ endpoints }).delete(`${P}none`), "bad-endpoint");
  }
  await fails(patient({ endpoints: `${PROXY}/login` }).get(`${P}none`), "bad-endpoint");
  await fails(db.work("other", () => {}), "forbidden");
  await fails(db.delete(""), "invalid-argument");
});

test("outcomes", async () => {
  const incr = (endpoints, options) => new Client({ endpoints, ...options }).incr(`${P}once`);
  assert.equal(await incr(`${PROXY}/lossy`), 1);
  const others = [DEAD, `${PROXY}/gateway`, `${PROXY}/standby`, `${PROXY}/missing`];
  assert.equal(await incr([...others, NODE.replace("https://", "")]), 2);
  await fails(incr(DEAD, { timeoutMs: 200 }), "not-ready");
  await fails(new Client({ endpoints: `${PROXY}/hung`, timeoutMs: 200 }).get(`${P}once`), "not-ready");
  // The rejection says nothing about the attempt before it.
  await fails(incr([`${PROXY}/gateway`, NODE], { token: "wrong" }), "outcome-unknown");
});
