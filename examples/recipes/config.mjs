// Keeps a copy of the keys below config/, and prints it after each change.
import {setTimeout as sleep} from "node:timers/promises";
import {randomNode} from "./call.mjs";

// Yields the events of a watch. A node sends a line every few seconds, so silence means that it hangs.
async function* watch(url) {
  const stop = new AbortController();
  const silence = setTimeout(() => stop.abort(), 30000);
  try {
    const response = await fetch(url, {signal: stop.signal});
    if (!response.ok) throw new Error(await response.text());
    let rest = "";
    for await (const text of response.body.pipeThrough(new TextDecoderStream())) {
      silence.refresh();
      const lines = (rest + text).split("\n");
      rest = lines.pop();
      for (const line of lines) yield JSON.parse(line);
    }
  } finally {
    clearTimeout(silence);
  }
}

// Prints the copies until the watch ends.
async function follow(node) {
  const config = new Map();
  for await (const {type, key, value = null, last} of watch(`${node}/v1/watch?prefix=config/&initial=1`)) {
    if (type === "reset") config.clear();
    else if (key && type === "put") config.set(key, value);
    else if (key) config.delete(key);
    if (type === "synced" || last) console.log(JSON.stringify(Object.fromEntries(config)));
  }
}

async function main() {
  for (;;) {
    try {
      await follow(randomNode());
    } catch (error) {
      console.error("reconnecting:", error.message);
    }
    await sleep(500);
  }
}

main();
