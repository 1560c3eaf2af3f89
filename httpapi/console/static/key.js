// The pane of one key: its attributes, its value and its history.

import {now} from "./api.js";
import {directoryOf, show} from "./bytes.js";
import {ask, dialog} from "./dialog.js";
import {h, redraw} from "./dom.js";
import {createKey, editKey, ifUnchanged} from "./editor.js";
import {Feed} from "./feed.js";
import {date, sentence, size, span} from "./format.js";
import {historyTab} from "./history.js";
import {may} from "./permissions.js";
import {loaded} from "./problem.js";
import {link} from "./route.js";
import {expire, read, remove, whole} from "./store.js";
import {button, choice, code, copyButton, input, labelled, needs, state, toast} from "./ui.js";
import {download, forms} from "./value.js";

function attributes(item) {
  const expiry = item.lease ? ["with lease ", h("a.mono", {href: link("leases", {lease: item.lease})}, item.lease)]
    : item.expires_at ? h("span", {title: date(item.expires_at)}, `in ${span((Date.parse(item.expires_at) - now()) / 1000)}`) : "never";
  const all = {Revision: item.mod_revision, Created: item.create_revision, Version: item.version, Size: size(item.size), Type: item.content_type ?? "none", Expires: expiry};
  return h("dl.attributes", Object.entries(all).map(([name, value]) => h("div", h("dt", name), h("dd", value))));
}

function askToDelete(item, changed) {
  ask("Delete this key?", [code(show(item.key)), ` is deleted if it is still at revision ${item.mod_revision}. You can restore it as long as its history is kept.`], "Delete", async () => {
    await ifUnchanged(remove(item)).finally(changed);
    toast("Deleted");
  });
}

function askForExpiry(item, changed) {
  dialog({
    title: "Set the expiry", submit: "Set expiry",
    body: () => [
      h("p", code(show(item.key)), " is deleted when this time has passed.", item.lease && " It no longer ends with its lease."),
      labelled("Expires after", input("ttl", {required: true, placeholder: "1h"}), "Such as 30s, 15m, 12h or 7d. With “never” the key stays."),
    ],
    async run({ttl}) {
      await ifUnchanged(expire(item, ttl.value.trim())).finally(changed);
      toast("The expiry is set");
    },
  });
}

/** onChange is called after the user has changed the key. */
export function keyPane(key, signal, onChange, intervalMS) {
  const changed = () => onChange(null);
  const feed = new Feed(signal, (_, known) => read(key, signal, known), intervalMS);
  const history = historyTab(key, signal, changed);
  const write = () => needs(may("write", key), "write");
  const withWhole = (item, use) => ifUnchanged(whole(item, signal)).then(use, error => toast(sentence(error.message), "alert"));
  let form;

  const actions = item => [
    button("Edit", () => withWhole(item, all => editKey(all, changed)), {icon: "edit", shortcut: "e", denied: write()}),
    button("Expiry", () => askForExpiry(item, changed), {icon: "clock", denied: write()}),
    button("Download", () => withWhole(item, all => download(show(key.slice(directoryOf(key).length)) || "value", all.bytes)), {icon: "download"}),
    button("Delete", () => askToDelete(item, changed), {icon: "trash", shortcut: "Delete", denied: needs(may("delete", key), "delete")}),
  ];

  function body(item, params) {
    const all = item ? forms(item) : new Map(), name = all.has(form) ? form : [...all.keys()][0], inHistory = params.tab === "history";
    const tab = (text, value) => h("a", {href: link("keys", {...params, tab: value}), "aria-current": inHistory === Boolean(value) ? "page" : null}, text);
    return [
      item && attributes(item),
      h("div.tabs", h("nav", {"aria-label": "Parts of the key"}, tab("Value", null), tab("History", "history")),
        !inHistory && all.size > 1 && choice("Form", [...all.keys()].map(n => [n, n]), name, n => (form = n, redraw()))),
      h("div.body", {key: inHistory}, inHistory ? history.render(item) : item ? all.get(name)() : state("file", "This key does not exist",
        "If it was deleted or has expired, you can restore it from its history.", button("Create it", () => createKey(key, changed), {denied: write()}))),
    ];
  }

  return {
    refresh() {
      feed.reload();
      history.refresh();
    },
    render: params => [
      h("header",
        h("a.back", {href: link("keys", {prefix: params.prefix})}, "All keys"),
        h("div.title", h("h2.mono", show(key)), copyButton("Copy the key", show(key))),
        h("div.actions", feed.data && actions(feed.data))),
      loaded(feed, item => body(item, params)),
    ],
  };
}
