// Reads a key so many times in one of two ways, and prints the gets a second.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import https from "node:https";
import { text } from "node:stream/consumers";
import { createSecureContext } from "node:tls";
import { Client } from "sett";

const { SETT_ENDPOINTS, SETT_CACERT, SETT_TOKEN } = process.env;
const db = new Client();
const secureContext = createSecureContext({ ca: readFileSync(SETT_CACERT) });
const options = { agent: false, secureContext, headers: { Authorization: `Bearer ${SETT_TOKEN}` } };
const get = {
  client: async () => (await db.get("app/key")).text,
  plain: async () => text((await once(https.get(`${SETT_ENDPOINTS}/v1/kv/app/key`, options), "response"))[0]),
}[process.argv[2]];

const count = Number(process.argv[3]);
const began = performance.now();
for (let n = 0; n < count; n++) assert.equal(await get(), "value");
console.log((1000 * count) / (performance.now() - began));
