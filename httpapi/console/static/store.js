// Reads and changes one key. Every change has a condition, so it never replaces a version that the user has not seen.
//
// An item is the API's JSON form of a key, with `key` as a byte string, `bytes` as an array with the value or its beginning,
// and the value's `size`.

import {Problem, call, get, now, reading, send} from "./api.js";
import {toArray} from "./bytes.js";
import {imageType} from "./value.js";

const previewBytes = 256 << 10, minTTLMS = 100;

const unchanged = item => item ? {"If-Match": `"${item.mod_revision}"`} : {"If-None-Match": "*"};

async function readValue(params, headers, signal) {
  try {
    const response = await send("GET", "kv", {params: reading(params), headers, signal});
    return {bytes: response.body, size: Number(response.headers.get("Content-Range")?.split("/")[1] ?? response.body.length)};
  } catch (error) {
    if (error.status === 416) return {bytes: new Uint8Array(), size: 0}; // an empty value has no range
    throw error;
  }
}

/**
 * Returns the item of a key with the beginning of its value, or null if there is none. It returns `known` if that is
 * current. `at` is an optional revision.
 */
export async function read(key, signal, known, at) {
  // Unlike the headers of a value, a listing tells whether a content type was stored.
  const listing = reading({start: key, end: key + "\0", keys_only: 1, revision: at});
  const {items: [attributes], revision} = await get("kv", listing, signal);
  if (!attributes) return null;
  if (attributes.mod_revision === known?.mod_revision) return known;
  const start = await readValue({key, revision}, {Range: `bytes=0-${previewBytes - 1}`}, signal);
  return {...attributes, key, ...start.bytes.length < start.size && imageType(start.bytes) ? await readValue({key, revision}, {}, signal) : start};
}

/** Returns an item with all of its value, if the key has not changed. It names no revision, because that may be compacted by now. */
export const whole = async (item, signal) => item.bytes.length === item.size ? item : {...item, ...await readValue({key: item.key}, unchanged(item), signal)};

/** Returns at least `limit` changes of a key if it has so many, the newest first. A put is an item. */
export async function history(key, limit, signal) {
  const changes = [];
  for (let page = {more: true}; ;) {
    page = await get("history", reading({key, limit: Math.min(limit - changes.length, 1000), after: page.next}), signal);
    for (const {value, value_base64, ...change} of page.changes) {
      const bytes = value_base64 ? toArray(atob(value_base64)) : new TextEncoder().encode(value ?? "");
      changes.push({...change, key, bytes, size: bytes.length});
    }
    // Big values end a page early. Two changes are enough for a difference, and the user can ask for more.
    const enough = changes.length >= limit || changes.length >= limit / 10 && changes.reduce((sum, c) => sum + c.size, 0) > 1 << 20;
    if (!page.more || enough) return {changes, more: page.more, oldest: page.oldest_revision};
  }
}

/** Returns the parameters with which a put keeps the lease or the expiry of an item. If that has passed, the put's condition fails. */
export const keptExpiry = item => item?.expires_at ? {ttl: Math.max(minTTLMS, Math.round(Date.parse(item.expires_at) - now())) + "ms"} : {lease: item?.lease};

/** Stores a value if the key still is as `seen`, which is null for a new key. expiry has the parameter ttl or lease. */
export function put(key, seen, {bytes, content_type}, expiry) {
  return send("PUT", "kv", {params: {key, ...expiry}, headers: {...unchanged(seen), ...content_type && {"Content-Type": content_type}}, body: bytes});
}

export const remove = item => send("DELETE", "kv", {params: {key: item.key}, headers: unchanged(item)});

/** Sets when a key ends. Unlike a touch, this also takes "never", and a key with a lease. */
export async function expire(item, ttl) {
  const key_base64 = btoa(item.key), put = {key_base64, keep_value: true, ...ttl.toLowerCase() !== "never" && {ttl}};
  const {succeeded} = await call("POST", "txn", {json: {if: [{key_base64, mod_revision: {eq: item.mod_revision}}], then: [{put}]}});
  if (!succeeded) throw new Problem({code: "precondition-failed", detail: "the key has changed"});
}
