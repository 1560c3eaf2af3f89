// The view of the keys: the tree beside the chosen key.

import {parse, show} from "./bytes.js";
import {follow} from "./changes.js";
import {h} from "./dom.js";
import {createKey} from "./editor.js";
import {askToDeleteFolder, askToSearch} from "./folder.js";
import {icon} from "./icons.js";
import {keyPane} from "./key.js";
import {mayAll, prefixesWith, rangesWith} from "./permissions.js";
import {loaded} from "./problem.js";
import {go, link} from "./route.js";
import {Tree} from "./tree.js";
import {button, code, input, needs, state, status} from "./ui.js";

export function keysView({signal, params: first}) {
  let params = {}, tree, pane, treeLife, paneLife, typing, live = false;
  const within = life => AbortSignal.any([signal, life.signal]);
  const root = () => params.prefix ?? "";
  const open = key => go("keys", {...params, key});

  function refresh(keys = null) {
    tree.refresh(keys);
    if (!keys || keys.has(params.key)) pane?.refresh();
  }

  function navigate(next) {
    const before = params, filter = document.querySelector("input[name=prefix]");
    params = next;
    if (!tree || params.prefix !== before.prefix) {
      treeLife?.abort();
      treeLife = new AbortController();
      tree = new Tree(root(), within(treeLife), open);
      follow(root(), within(treeLife), (keys, watching) => {
        live = watching;
        refresh(keys);
      });
      if (filter && filter !== document.activeElement) filter.value = show(root());
    }
    if (params.key && (params.key !== before.key || params.prefix !== before.prefix)) tree.reveal(params.key);
    if (params.key !== before.key || params.prefix !== before.prefix) {
      paneLife?.abort();
      paneLife = new AbortController();
      // The watch covers only the tree.
      pane = params.key && keyPane(params.key, within(paneLife), refresh, params.key.startsWith(root()) ? Infinity : 2000);
    }
  }

  function filterBy(text) {
    clearTimeout(typing);
    if (!signal.aborted) location.replace(link("keys", {...params, prefix: parse(text) || null}));
  }

  const filter = () => h("label.search", icon("search"), input("prefix", {
    placeholder: "Filter by prefix", "aria-label": "Filter by prefix", "aria-keyshortcuts": "/", created: element => void (element.value = show(root())),
    oninput({target}) {
      clearTimeout(typing);
      typing = setTimeout(() => filterBy(target.value), 200);
    },
    onkeydown({key, target}) {
      if (key === "Enter") filterBy(target.value);
      if (key === "ArrowDown") document.querySelector(".tree")?.focus();
    },
  }));

  function create() {
    createKey(tree.directory, key => {
      refresh();
      go("keys", {prefix: key.startsWith(root()) ? params.prefix : null, key});
    });
  }

  function empty() {
    if (rangesWith("read", root()).length === 0) return state("lock", "Your token may not read these keys", "Ask an administrator for the permission “read”, or change the prefix.");
    if (root()) return state("search", "No key has this prefix", "Shorten the prefix. It must match from the first character.");
    return state("key", "There are no keys yet", ["Choose New key, or run ", code("sett put greeting hello"), "."]);
  }

  const tools = () => h("div.actions",
    button("Search", () => askToSearch(root()), {icon: "search", kind: "quiet", shortcut: "s", label: "Search within names"}),
    tree.directory && button("Delete folder", () => askToDeleteFolder(tree.directory, () => refresh()), {
      icon: "trash", kind: "quiet", label: `Delete the folder ${show(tree.directory)}`,
      denied: needs(mayAll("read", tree.directory), "read") ?? needs(mayAll("delete", tree.directory), "delete"),
    }));

  const render = () => h("div.browser", {class: pane && "chosen"},
    h("h1.unseen", "Keys"),
    h("section.card.list", {"aria-label": "Tree of keys"},
      h("header", filter(), button("New key", create, {icon: "plus", kind: "primary", shortcut: "n", denied: needs(prefixesWith("write").length, "write")})),
      loaded(tree.feed, listing => listing.entries.length ? tree.render(params.key) : empty()),
      h("footer", live ? status("Live", "good") : status("Refreshes every 2 s"), !mayAll("read", root()) && "Only keys that your token may read", tools())),
    h("section.card.pane", {key: "pane " + params.key, "aria-label": "Chosen key"}, pane ? pane.render(params) : state("file", "Choose a key",
      "Its value, attributes and history appear here.", [h("kbd", "/"), " filters, the arrow keys move, ", h("kbd", "Enter"), " opens, ", h("kbd", "n"), " creates."])));

  navigate(first);
  return {render, navigate, refresh};
}
