// Works on the jobs of the queue "words", and stores each result once, at results/ID.
import {call} from "./call.mjs";

const QUEUE = "/v1/queues/words";
const ATTEMPTS = 10; // the delays between them add up to 17 minutes

// Returns the result of a job. Put your own work here. This one fails unless the value is UTF-8.
async function work(value) {
  const text = new TextDecoder("utf-8", {fatal: true}).decode(value);
  return Buffer.from(text.toUpperCase());
}

// Returns the bytes of a field. A field that is not UTF-8 arrives in base64.
function field(job, name) {
  return name in job ? Buffer.from(job[name]) : Buffer.from(job[`${name}_base64`], "base64");
}

// Deletes the job and stores its result in one transaction, unless the job was lost or has changed.
async function finish(job, result) {
  const key = field(job, "key").toString("base64");
  const claim = field(job, "claim").toString("base64");
  const resultKey = Buffer.concat([Buffer.from("results/"), field(job, "id")]).toString("base64");
  const txn = {
    if: [{key_base64: claim, fence: job.fence}, {key_base64: key, mod_revision: job.fence}],
    then: [
      {delete: {key_base64: key}},
      {delete: {key_base64: claim}},
      {put: {key_base64: resultKey, value_base64: result.toString("base64")}},
    ],
  };
  const response = JSON.parse(await call("POST", "/v1/txn", {body: JSON.stringify(txn)}));
  return response.succeeded ? "finished" : "lost";
}

// Releases the job with a delay that doubles, or gives it up after the last attempt.
async function fail(job, reason) {
  const id = field(job, "id").toString("hex").replace(/../g, "%$&");
  const path = `${QUEUE}/release?id=${id}&fence=${job.fence}`;
  if (job.attempt < ATTEMPTS) {
    await call("POST", `${path}&delay=${2 ** job.attempt}s`, {expect: ["not-holder"]});
    return "failed";
  }
  const query = new URLSearchParams({dead: true, reason: reason.slice(0, 200)});
  await call("POST", `${path}&${query}`, {expect: ["not-holder"]});
  return "gave up";
}

async function handle(job) {
  let result;
  try {
    result = await work(field(job, "value"));
  } catch (error) {
    return fail(job, String(error));
  }
  return finish(job, result);
}

async function main() {
  for (;;) {
    const taken = await call("POST", `${QUEUE}/take?ttl=30s&attempts=${ATTEMPTS}`, {expect: ["not-holder"]});
    if (taken) console.log(await handle(JSON.parse(taken)));
  }
}

main();
