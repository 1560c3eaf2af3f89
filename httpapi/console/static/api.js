// Sends requests to the node that has served the console.

import {query, toHex} from "./bytes.js";

const base = new URL("..", import.meta.url);

// The token is in the storage of this tab: it survives a reload, ends with the tab, and is sent only by this file.
const tokenName = "sett token " + base.pathname;

export const connection = {
  token: attempt(() => sessionStorage.getItem(tokenName)) ?? "",
  /** Whether reads of keys accept the node's own copy, which needs no quorum. */
  stale: false,
  /** Is called when the node rejects the token. */
  onUnauthenticated: () => {},
};

/** Returns the result of f, or null if it throws. Browsers throw at each use of a storage that the user has blocked. */
export function attempt(f) {
  try {
    return f();
  } catch {
    return null;
  }
}

export function setToken(token) {
  connection.token = token;
  attempt(() => token ? sessionStorage.setItem(tokenName, token) : sessionStorage.removeItem(tokenName));
}

/** An error with a code of the API, or with "unreachable" if no node has responded. */
export class Problem extends Error {
  constructor({code = "invalid-argument", detail, status, outcome, request_id}) {
    super(detail);
    Object.assign(this, {code, status, outcome, requestID: request_id});
  }
}

let skew = 0;

/** Returns the node's time in milliseconds. The browser's own clock may be wrong. */
export const now = () => Date.now() + skew;

/** Parses JSON. Integers that a Number would round become BigInt. */
export const parseJSON = text => JSON.parse(text, (_, value, context) =>
  typeof value === "number" && !Number.isSafeInteger(value) && /^-?\d+$/.test(context?.source) ? BigInt(context.source) : value);

const stringify = value => JSON.stringify(value, (_, v) => typeof v === "bigint" ? JSON.rawJSON?.(String(v)) ?? Number(v) : v);

export const randomBytes = n => crypto.getRandomValues(new Uint8Array(n));

function unreachable(method, cause) {
  return new Problem({code: "unreachable", detail: `the node did not respond (${cause})`, outcome: method === "GET" ? undefined : "unknown"});
}

/**
 * Sends a request, and returns the Response as soon as it begins. It throws a Problem unless the status is 2xx.
 * Keys go in `params` and never in the path, which a browser would normalise.
 */
export async function begin(method, path, {params, headers, body, json, signal} = {}) {
  const {token} = connection;
  const read = method === "GET";
  const url = new URL("v1/" + path + query({timeout: read ? "4s" : "10s", ...params}), base);
  const all = {
    ...token && {Authorization: "Bearer " + token},
    ...!read && {"Idempotency-Key": toHex(randomBytes(16)).join("")}, // lets the node retry after a change of leader
    ...json && {"Content-Type": "application/json"},
    ...headers,
  };
  // A node that hangs must not hold a connection for ever. An upload gets one more second for each 16 kB.
  const patience = new AbortController();
  const timer = setTimeout(() => patience.abort(new Error("timeout")), 15_000 + (body?.length ?? 0) / 16);
  let response;
  try {
    response = await fetch(url, {method, cache: "no-store", headers: all, body: json ? stringify(json) : body, signal: AbortSignal.any([patience.signal, signal ?? patience.signal])});
  } catch (error) {
    throw unreachable(method, error.message);
  } finally {
    clearTimeout(timer);
  }
  const ahead = Date.parse(response.headers.get("Date")) + 500 - Date.now();
  skew = Math.abs(ahead) > 3000 ? ahead : 0;
  if (response.ok) return response;
  const problem = await response.json().catch(() => null);
  if (!problem?.code) throw unreachable(method, `a proxy sent the status ${response.status}`);
  if (problem.code === "unauthenticated" && token === connection.token) connection.onUnauthenticated();
  throw new Problem(problem);
}

/** Is begin, and also reads the body, as an array of bytes. */
export async function send(method, path, options) {
  const response = await begin(method, path, options);
  try {
    return {headers: response.headers, body: new Uint8Array(await response.arrayBuffer())};
  } catch (error) {
    throw unreachable(method, error.message);
  }
}

const decode = body => parseJSON(new TextDecoder().decode(body) || "null");

/** Is send for a response in JSON. */
export const call = async (method, path, options) => decode((await send(method, path, options)).body);

/**
 * Reads a policy or a quota. `value` is null if it is not found. `unchanged` has the headers for a change that fails
 * with "precondition-failed" if somebody else has made one since this read.
 */
export async function readTagged(path, params) {
  const response = await send("GET", path, {params})
    .catch(error => error.code === "not-found" ? null : Promise.reject(error));
  const tag = response?.headers.get("ETag");
  return {value: response && decode(response.body), unchanged: tag ? {"If-Match": tag} : {"If-None-Match": "*"}};
}

export const get = (path, params, signal) => call("GET", path, {params, signal});

/** Adds the chosen consistency to the parameters of a read of keys. */
export const reading = params => ({...params, consistency: connection.stale ? "stale" : null});
