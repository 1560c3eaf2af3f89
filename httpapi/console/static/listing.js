// Lists one level of the tree of keys.

import {get, reading} from "./api.js";
import {compare, field, fields, prefixEnd} from "./bytes.js";
import {mayAll, rangeParams, rangesWith} from "./permissions.js";

const keyEntry = item => ({path: field(item, "key"), expires: item.expires_at !== undefined || item.lease !== undefined});
const directoryEntry = path => ({path, directory: true});

/** Reports whether the cluster counts the keys of a prefix. */
export const isCounted = prefix => /^([^/]*\/){0,3}$/.test(prefix) && prefix.length <= 128;

/** Returns about the first `limit` entries below a prefix, and whether there are more. A directory may have its number of keys. */
export async function list(prefix, limit, signal) {
  if (!mayAll("read", prefix)) return listRanges(prefix, limit, signal);
  const page = await get("kv", reading({prefix, delimiter: "/", keys_only: 1, limit}), signal);
  const directories = fields(page, "common_prefixes").map(directoryEntry);
  if (isCounted(prefix) && directories.some(entry => isCounted(entry.path))) {
    const usage = await get("usage", reading({prefix, limit: Math.min(directories.length + 1, 10_000)}), signal);
    const keys = new Map(usage.directories.map(d => [field(d, "prefix"), d.keys]));
    for (const entry of directories) entry.keys = keys.get(entry.path);
  }
  return {entries: [...directories, ...page.items.map(keyEntry)].sort((a, b) => compare(a.path, b.path)), more: page.more};
}

// The node lists a prefix only for a token that may read all of it. listRanges reads the allowed ranges instead, and skips the
// rest of each directory that it finds.
async function listRanges(prefix, limit, signal) {
  const entries = [];
  let from = prefix;
  for (const [start, end] of rangesWith("read", prefix)) {
    for (from = from > start ? from : start; from < end;) {
      if (entries.length >= limit) return {entries, more: true};
      const page = await get("kv", reading({...rangeParams(from, end), keys_only: 1, limit: 200}), signal);
      for (const entry of page.items.map(keyEntry)) {
        if (entry.path < from) continue;
        const slash = entry.path.indexOf("/", prefix.length);
        entries.push(slash < 0 ? entry : directoryEntry(entry.path.slice(0, slash + 1)));
        from = slash < 0 ? entry.path + "\0" : prefixEnd(entries.at(-1).path);
      }
      if (!page.more) break;
    }
  }
  return {entries, more: false};
}
