// Keeps the data of a view up to date.

import {Problem} from "./api.js";
import {redraw} from "./dom.js";

/** Waits for a time, or until the signal aborts. */
export function pause(ms, signal) {
  return new Promise(resolve => {
    const end = () => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = ms === Infinity && !signal.aborted ? 0 : setTimeout(end, signal.aborted ? 0 : ms);
    signal.addEventListener("abort", end);
  });
}

/** Waits until the tab is visible. A hidden tab sends nothing, and so leaves the browser's few connections to the others. */
export async function visible() {
  while (document.hidden) await new Promise(resolve => document.addEventListener("visibilitychange", resolve, {once: true}));
}

/**
 * Calls load(signal, previous data) now, after each interval and after each reload(), one call at a time, until the signal
 * aborts. It retries after an error. `data` is the last result, and `error` that of the last call.
 */
export class Feed {
  data;
  error;
  #wake;

  constructor(signal, load, intervalMS = Infinity) {
    this.#run(signal, load, intervalMS);
  }

  reload() {
    this.#wake?.abort();
  }

  async #run(signal, load, intervalMS) {
    for (await visible(); !signal.aborted; await visible()) {
      this.#wake = new AbortController();
      try {
        this.data = await load(signal, this.data);
        this.error = undefined;
      } catch (error) {
        if (!(error instanceof Problem)) reportError(error);
        if (error.code === "forbidden") this.data = undefined;
        this.error = error;
      }
      if (signal.aborted) return;
      redraw();
      const retryMS = this.error?.code === "forbidden" ? Infinity : 1000; // each rejection is a line of the audit log
      await pause(this.error ? retryMS : intervalMS, AbortSignal.any([signal, this.#wake.signal]));
    }
  }
}
