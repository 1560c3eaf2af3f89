// Turns the request counters of the nodes into rates and latencies of the whole cluster.

const keptMS = 5 * 60_000;

const sum = numbers => numbers.reduce((a, b) => a + b, 0);

// quantile estimates a duration in milliseconds from a map of each bucket's upper bound to its lower bound and count.
function quantile(buckets, q) {
  const sorted = [...buckets].sort(([a], [b]) => a - b);
  let rank = q * sum(sorted.map(([, bucket]) => bucket.count));
  for (const [upper, {lower, count}] of sorted) {
    if (count > 0 && rank <= count) return (upper === Infinity ? lower : lower + (upper - lower) * rank / count) / 1000;
    rank -= count;
  }
  return null;
}

export class Activity {
  /** Each has a time, the rates reads, writes and failed, and for both kinds the median and the 99th percentile. */
  samples = [];
  #last = new Map();

  /** Takes the nodes of a health report. */
  add(nodes) {
    const sample = {time: Date.now(), reads: 0, writes: 0, failed: 0}, buckets = {reads: new Map(), writes: new Map()};
    const last = this.#last;
    let measured = false;
    this.#last = new Map(nodes.map(node => [node.server_id, node.activity]));
    for (const [id, now] of this.#last) {
      const before = last.get(id);
      if (!now || !before || now.elapsed_ms <= before.elapsed_ms) continue;
      const added = kind => now[kind].map((n, i) => n - (before[kind][i] ?? 0));
      if ([...added("reads"), ...added("writes")].some(n => n < 0)) continue; // the node has restarted
      const seconds = (now.elapsed_ms - before.elapsed_ms) / 1000;
      measured = true;
      sample.failed += (now.failed - before.failed) / seconds;
      for (const kind in buckets) {
        sample[kind] += sum(added(kind)) / seconds;
        added(kind).forEach((n, i) => {
          const upper = now.bounds_us[i] ?? Infinity;
          buckets[kind].set(upper, {lower: now.bounds_us[i - 1] ?? 0, count: n + (buckets[kind].get(upper)?.count ?? 0)});
        });
      }
    }
    for (const kind in buckets) Object.assign(sample, {[kind + "50"]: quantile(buckets[kind], 0.5), [kind + "99"]: quantile(buckets[kind], 0.99)});
    if (measured) this.samples = [...this.samples.filter(s => s.time > sample.time - keptMS), sample];
  }
}
