// Sends requests to Sett, and retries them safely.
import {setTimeout as sleep} from "node:timers/promises";

const NODES = process.env.SETT_ENDPOINTS.split(",");
const PATIENCE = 9 * 60 * 1000; // the cluster remembers an idempotency key for ten minutes
const UNAVAILABLE = [429, 502, 503, 504];

export function randomNode() {
  return NODES[Math.floor(Math.random() * NODES.length)];
}

// Makes one attempt. A lost response and the response of a standby count as 503.
async function send(url, request) {
  try {
    const response = await fetch(url, {...request, signal: AbortSignal.timeout(15000)});
    const text = await response.text();
    if (response.headers.has("Sett-Standby")) return {status: 503, text: "the node belongs to a standby"};
    return {status: response.status, text};
  } catch (error) {
    return {status: 503, text: String(error.cause ?? error)};
  }
}

// Returns the body of the response, or "" if the request is rejected for one of the reasons in expect.
// All attempts have the same idempotency key, so a write is applied once.
export async function call(method, path, {body, expect = []} = {}) {
  const headers = {"Idempotency-Key": crypto.randomUUID()};
  const deadline = Date.now() + PATIENCE;
  for (let pause = 50; ; pause = Math.min(2 * pause, 1000)) {
    const {status, text} = await send(randomNode() + path, {method, headers, body});
    if (status < 300) return text;
    if ([404, 409].includes(status) && expect.includes(JSON.parse(text).reason)) return "";
    if (!UNAVAILABLE.includes(status) || Date.now() > deadline) {
      throw new Error(`${method} ${path}: ${status} ${text}`);
    }
    await sleep(pause);
  }
}
