// The changes of a key, with their differences.

import {show} from "./bytes.js";
import {dialog} from "./dialog.js";
import {difference} from "./diff.js";
import {h, redraw} from "./dom.js";
import {ifUnchanged} from "./editor.js";
import {Feed} from "./feed.js";
import {size} from "./format.js";
import {icon} from "./icons.js";
import {may} from "./permissions.js";
import {loaded} from "./problem.js";
import {history, keptExpiry, put} from "./store.js";
import {badge, button, code, muted, needs, state, toast} from "./ui.js";
import {authorOf, timeOf} from "./undo.js";
import {preview} from "./value.js";

const pageChanges = 20;

function askToRestore(version, current, changed) {
  const shown = difference(current, version);
  dialog({
    title: `Restore revision ${version.revision}?`, submit: "Restore", wide: true, danger: true,
    body: () => [h("p", code(show(version.key)), current ? " gets this value as a new revision, and keeps its present expiry." : " is created again with this value, and does not expire."), shown],
    async run() {
      await ifUnchanged(put(version.key, current, version, keptExpiry(current))).finally(changed);
      toast(`Restored revision ${version.revision}`);
    },
  });
}

/** It loads nothing until it is rendered. */
export function historyTab(key, signal, changed) {
  let feed, limit = pageChanges, opened; // opened is a revision, null for none, or undefined for the newest
  const shown = new WeakMap();

  function content(change, earlier) {
    if (!shown.has(change)) shown.set(change, change.version === 1 || earlier?.type !== "put" ? preview(change) : difference(earlier, change));
    return shown.get(change);
  }

  function row(change, i, changes, current) {
    const isPut = change.type === "put", open = isPut && change.revision === (opened === undefined ? changes[0].revision : opened);
    const [word, tone] = !isPut ? [change.type === "expire" ? "Expired" : "Deleted", "bad"] : change.version === 1 ? ["Created", "good"] : ["Changed"];
    const toggle = () => {
      opened = open ? null : change.revision;
      redraw();
    };
    return h("li", {key: change.revision},
      h("div.change",
        h("button", {type: "button", disabled: !isPut, "aria-expanded": open, onclick: toggle},
          icon("chevron"), h("strong", `Revision ${change.revision}`), badge(word, tone), isPut && muted(size(change.size))),
        h("span.by", [timeOf(change), authorOf(change)].filter(Boolean).join(" · ")),
        change.revision === current?.mod_revision ? badge("Current", "accent") : isPut && button("Restore this version", () => askToRestore(change, current, changed),
          {kind: "quiet", label: `Restore revision ${change.revision}`, denied: needs(may("write", key), "write")})),
      open && content(change, changes[i + 1]));
  }

  function older() {
    limit += pageChanges;
    feed.reload();
  }

  function render(current) {
    feed ??= new Feed(signal, () => history(key, limit, signal));
    return loaded(feed, ({changes, more, oldest}) => changes.length === 0
      ? state("clock", "No change of this key is kept", ["The cluster's settings ", code("history-retention"), " and ", code("undo-window"), " say how long changes stay."])
      : [h("ol.history", changes.map((change, i) => row(change, i, changes, current))),
        h("p.remark", more ? button("Show older changes", older) : oldest > 1 && `Changes before revision ${oldest} are no longer kept.`)]);
  }

  return {render, refresh: () => feed?.reload()};
}
