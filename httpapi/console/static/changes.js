// Tells a view which keys have changed. A tab has at most one watch, because a browser without TLS has only six connections.

import {begin} from "./api.js";
import {field} from "./bytes.js";
import {pause, visible} from "./feed.js";
import {rangeParams, rangesWith} from "./permissions.js";

const pollMS = 2000;
const batchMS = 250;
const silenceMS = 25_000; // a node reports progress at least every 10 s
// Beyond this many bytes of events in one batch, reading the visible keys again is cheaper than following the watch.
const floodBytes = 256 << 10;

// watchedRange returns one range that the token may watch and that covers all it may read of a prefix, or undefined.
function watchedRange(prefix) {
  const readable = rangesWith("read", prefix);
  return readable.length ? rangesWith("watch", prefix).find(([start, end]) => start <= readable[0][0] && end >= readable.at(-1)[1]) : undefined;
}

// watch returns when the watch ends, falls silent or floods.
async function watch(range, signal, changed) {
  const life = new AbortController(), decoder = new TextDecoder();
  const end = () => life.abort();
  let keys = new Set(), bytes = 0, heard = Date.now(), rest = "";
  const timer = setInterval(() => {
    if (keys.size > 0) changed(keys, true);
    if (document.hidden || Date.now() - heard > silenceMS) end();
    [keys, bytes] = [new Set(), rest.length];
  }, batchMS);
  try {
    const reader = (await begin("GET", "watch", {params: rangeParams(...range), signal: AbortSignal.any([signal, life.signal])})).body.getReader();
    changed(null, true);
    for (let piece; !(piece = await reader.read()).done && (bytes += piece.value.length) < floodBytes; heard = Date.now()) {
      const lines = (rest + decoder.decode(piece.value, {stream: true})).split("\n");
      rest = lines.pop();
      for (const event of lines.map(line => JSON.parse(line))) {
        if (event.mod_revision) keys.add(field(event, "key"));
      }
    }
  } catch {
    // The caller reads the keys again, and the view shows the error of that.
  } finally {
    clearInterval(timer);
    end();
  }
}

/**
 * Calls changed(keys, live) for the changes below a prefix until the signal aborts. keys is a Set, or null if any key may have
 * changed. live is false while there is no watch; the calls then come at intervals.
 */
export async function follow(prefix, signal, changed) {
  const range = watchedRange(prefix);
  for (await visible(); !signal.aborted; await visible()) {
    if (range) await watch(range, signal, changed);
    if (!signal.aborted) changed(null, false);
    await pause(pollMS, signal);
  }
}
