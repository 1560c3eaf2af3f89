// The scenario that scenario_test.go describes.

import { Client } from "sett";

const P = "app/js/";
const db = new Client();
let stopped = false;

async function repeat(step) {
  let count = 0;
  while (!stopped) await step(count++);
  return count;
}

const counters = [...Array(8)].map(() => repeat(() => db.incr("app/counters/js")));
const producer = repeat((n) => db.enqueue(`${P}queue`, String(n)));
for (let n = 0; n < 4; n++) db.work(`${P}queue`, (job) => [{ incr: { key: `${P}results/${job.value}` } }]);
const report = {};
for await (const { items } of db.watch(P)) {
  if (items.has(`${P}stop`) && !stopped) {
    stopped = true;
    report.increments = (await Promise.all(counters)).reduce((a, b) => a + b);
    report.jobs = await producer;
    await db.put("app/stopped/js", "");
  }
  if (items.has(`${P}end`)) {
    report.copy = Object.fromEntries([...items].map(([key, item]) => [key, item.text]));
    break;
  }
}
await db.put("app/reports/js", JSON.stringify(report));
