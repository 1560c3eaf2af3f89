// Takes changes back after a preview, and words the time and the author of a change.

import {Problem, begin, parseJSON} from "./api.js";
import {field, fromText, show} from "./bytes.js";
import {dialog, invalid} from "./dialog.js";
import {difference} from "./diff.js";
import {h, redraw} from "./dom.js";
import {count, date, number} from "./format.js";
import {failure, loading} from "./problem.js";
import {read} from "./store.js";
import {badge, button, checkbox, muted, toast} from "./ui.js";
import {preview as valueOf} from "./value.js";

const shownKeys = 200; // of those that change, and as many of those that stay
const shownValues = 10; // the others are read on request
const causes = {expiry: "expiry", "lease-end": "end of a lease", restore: "restore", undo: "undo"};
const actions = {return: ["Returns", "good"], revert: ["Reverts", "accent"], remove: ["Is removed", "bad"], skip: ["Stays", "warn"]};
const reasons = {
  changed: "changed again since", "lease-ended": "its lease has ended", expired: "its time to live has run out", claim: "the claim of a lock",
  "foreign-lease": "its lease belongs to another token", "too-large": "larger than the cluster's settings allow",
};

export const timeOf = change => change.time ? (change.approximate ? "about " : "") + date(change.time) : "";
export const authorOf = change => [change.author && show(fromText(change.author)), causes[change.cause]].filter(Boolean).join(", ");

// undo sends an undo or its dry run. It returns the last line, with the first keys that change and that stay.
async function undo(method, params, signal) {
  const reader = (await begin(method, "undo", {params, signal})).body.pipeThrough(new TextDecoderStream()).getReader();
  const changing = [], staying = [];
  for (let piece, rest = ""; !(piece = await reader.read().catch(() => ({done: true}))).done;) {
    const lines = (rest + piece.value).split("\n");
    rest = lines.pop();
    for (const line of lines.map(parseJSON)) {
      if (line.error) throw new Problem(line.error);
      if (line.end) return {skipped: 0, ...line, changing, staying, changed: (line.returned ?? 0) + (line.reverted ?? 0) + (line.removed ?? 0)};
      const list = line.action === "skip" ? staying : changing;
      if (line.action && list.length < shownKeys) list.push(line);
    }
  }
  throw new Problem({code: "unreachable", detail: "the node's response ended early", outcome: method === "GET" ? undefined : "unknown"});
}

// showValues reads the present and the earlier value of a line's key, and sets line.values to their difference.
async function showValues(line, plan, signal) {
  const key = field(line, "key"), at = line.state_at ?? BigInt(plan.from) - 1n;
  line.values = muted("Loading…");
  redraw();
  try {
    const present = await read(key, signal), earlier = await read(key, signal, null, at);
    line.values = earlier ? difference(present, earlier) : present ? valueOf(present) : muted("The key is gone.");
  } catch (error) {
    // No read reaches the data that a restore has replaced.
    line.values = error.code === "compacted" ? muted("The earlier value can't be shown.") : failure(error);
  }
  redraw();
}

// open, if given, shows the values of a line.
const keyList = (lines, total, open) => total > 0 && h("ul.keylist", {tabindex: 0, "aria-label": "Keys"},
  lines.map(line => h("li", badge(...actions[line.action]), h("span.mono", show(field(line, "key"))),
    line.reason && muted(reasons[line.reason] ?? line.reason),
    line.values ? h("div.values", line.values) : open && button("Show values", () => open(line), {kind: "quiet"}))),
  total > lines.length && h("li", muted(`and ${number(total - lines.length)} more; sett undo --dry-run lists all`)));

function outlook(plan) {
  const parts = [[plan.returned, "return"], [plan.reverted, "get an earlier value"], [plan.removed, "be removed"], [plan.skipped, "stay unchanged"]];
  return parts.filter(([n]) => n).map(([n, verb]) => `${count(n, "key")} would ${verb}.`).join(" ") || "There is nothing to undo: the keys are as they were before.";
}

/** selection has the parameters from, to, prefix and author. changed is called after each attempt. */
export function askToUndo(title, selection, changed) {
  let life, plan, error, overwrite = false, partial = false, refused = false;
  const leavesSome = () => plan?.changed > 0 && Boolean(plan.skipped || plan.torn);
  const open = line => showValues(line, plan, life.signal);
  async function preview() {
    life?.abort();
    const {signal} = life = new AbortController();
    plan = error = null;
    redraw();
    await undo("GET", {...selection, overwrite, partial: true}, signal)
      .then(p => signal.aborted || (plan = p), e => signal.aborted || (error = e)).then(redraw);
    for (const line of plan?.changing.slice(0, shownValues) ?? []) {
      if (!signal.aborted) await open(line);
    }
  }
  preview();
  dialog({
    title, submit: "Undo", wide: true, danger: true, closed: () => life.abort(),
    body: () => [
      error ? failure(error) : !plan ? loading()
        : [h("p", outlook(plan), plan.torn && ` A part of revision ${plan.torn} would stay.`), keyList([...plan.staying, ...plan.changing], plan.skipped + plan.changed, open)],
      (overwrite || plan?.staying.some(line => line.reason === "changed")) &&
        checkbox("Overwrite the later changes", {checked: overwrite, onchange: ({target}) => (overwrite = target.checked, preview())}),
      (partial || leavesSome() || refused) &&
        checkbox("Undo only a part", {checked: partial, onchange: ({target}) => void (partial = target.checked)}),
    ],
    async run() {
      if (!plan) return false;
      if (plan.changed === 0) return true;
      if (leavesSome() && !partial) throw invalid("Some of the changes would stay. Choose “Undo only a part” if you want that.");
      const done = await undo("POST", {...selection, overwrite, partial, to: plan.to}).finally(changed).catch(error => {
        if (error.code !== "precondition-failed") throw error;
        refused = true;
        preview();
        throw invalid("Nothing was changed, because the undo can't be complete. Look at its keys again.");
      });
      toast(`Undone: ${count(done.changed, "key")}`);
      if (done.skipped > plan.skipped) dialog({title: "More keys have changed meanwhile", submit: "Close", wide: true, body: () => keyList(done.staying, done.skipped)});
    },
  });
}
