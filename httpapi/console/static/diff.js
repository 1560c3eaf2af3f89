// Shows the difference between two values.

import {h} from "./dom.js";
import {count, size} from "./format.js";
import {kubernetesText} from "./kubernetes.js";
import {indent, preview, textOf} from "./value.js";

const maxBytes = 256 << 10, maxCells = 4_000_000, maxRows = 2000, context = 3, shortLines = 20;

// edits returns the lines of both lists as [sign, line], with a longest common subsequence unchanged. If the lists are too long
// for that, it replaces everything between their common beginning and end.
function edits(a, b) {
  let head = 0, tail = 0;
  const shorter = Math.min(a.length, b.length);
  while (head < shorter && a[head] === b[head]) head++;
  while (head + tail < shorter && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  const n = a.length - head - tail, m = b.length - head - tail;
  const common = n * m <= maxCells ? new Uint16Array((n + 1) * (m + 1)) : null;
  const length = (i, j) => common?.[i * (m + 1) + j] ?? 0, equal = (i, j) => i < n && j < m && a[head + i] === b[head + j];
  for (let i = n - 1; common && i >= 0; i--) {
    for (let j = m - 1; j >= 0; j--) common[i * (m + 1) + j] = equal(i, j) ? length(i + 1, j + 1) + 1 : Math.max(length(i + 1, j), length(i, j + 1));
  }
  const out = a.slice(0, head).map(line => [" ", line]);
  for (let i = 0, j = 0; i < n || j < m;) {
    if (equal(i, j)) out.push([" ", a[head + i++]]), j++;
    else if (j === m || i < n && length(i + 1, j) >= length(i, j + 1)) out.push(["−", a[head + i++]]);
    else out.push(["+", b[head + j++]]);
  }
  return out.concat(a.slice(a.length - tail).map(line => [" ", line]));
}

function lines(before, after) {
  const indented = [before, after].map(text => text === "" ? "" : indent(text)?.join(""));
  const texts = indented.includes(undefined) || indented[0] === indented[1] ? [before, after] : indented;
  const all = edits(...texts.map(text => text === "" ? [] : text.split("\n"))), rows = [];
  let skipped = 0;
  const endGap = () => {
    if (skipped > 0) rows.push(h("div.gap", count(skipped, "unchanged line")));
    skipped = 0;
  };
  for (const [i, [sign, line]] of all.entries()) {
    if (rows.length >= maxRows) return [...rows, h("div.gap", "The rest is not shown")];
    if (all.length > shortLines && all.slice(Math.max(0, i - context), i + context + 1).every(([s]) => s === " ")) skipped++;
    else endGap(), rows.push(h({" ": "div", "+": "ins", "−": "del"}[sign], h("span", sign), line));
  }
  endGap();
  return rows;
}

function values(before, after) {
  const texts = [before, after].map(item => !item ? "" : item.size > maxBytes ? null : kubernetesText(item.bytes) ?? textOf(item.bytes));
  if (before?.size === after.size && before.bytes.length === after.bytes.length && before.bytes.length === before.size && before.bytes.every((b, i) => b === after.bytes[i])) {
    return h("p.remark", "The value is the same.");
  }
  if (!before && after.size === 0) return preview(after);
  if (!texts.includes(null)) return h("div.diff", {tabindex: 0, role: "group", "aria-label": "Difference"}, lines(...texts));
  return h("div.sides", [["Before", before], ["After", after]].map(([title, item]) => item && h("div", h("p.remark", `${title}: ${size(item.size)}`), preview(item))));
}

/** Shows how the item `after` differs from `before`, which may be null. */
export function difference(before, after) {
  const [from, to] = [before, after].map(item => item?.content_type || "none");
  return [before && from !== to && h("p.remark", `Content type: ${from} → ${to}`), values(before, after)];
}
