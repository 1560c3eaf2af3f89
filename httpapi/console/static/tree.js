// The tree of keys. It loads only the open directories, and draws only the visible rows.

import {directoryOf, show} from "./bytes.js";
import {h, redraw} from "./dom.js";
import {Feed} from "./feed.js";
import {number, short} from "./format.js";
import {icon} from "./icons.js";
import {list} from "./listing.js";

const rowPixels = 28;
const firstLimit = 500, maxLimit = 10_000;

export class Tree {
  /** Its data is the listing of the root. */
  feed;
  #root;
  #choose;
  #open = new Map(); // of each open directory: {limit, outdated, listing}
  #active = null; // the id of the row that the keyboard is on
  #rows = null;
  #element = null;
  #reveal = false;

  /** Shows the keys that begin with root. choose is called with a key that the user has chosen. */
  constructor(root, signal, choose) {
    [this.#root, this.#choose] = [root, choose];
    this.#open.set(root, {limit: firstLimit, outdated: true});
    this.feed = new Feed(signal, async () => {
      for (const [path, directory] of this.#open) {
        if (!directory.outdated) continue;
        directory.outdated = false;
        try {
          directory.listing = await list(path, directory.limit, signal);
        } catch (error) {
          directory.outdated = true;
          throw error;
        }
        this.#rows = null;
      }
      if (this.#reveal) requestAnimationFrame(() => this.#scrollToActive());
      this.#reveal = false;
      return this.#open.get(root).listing;
    });
  }

  /** The directory that the keyboard is in. */
  get directory() {
    return directoryOf(this.#active?.slice(1) ?? this.#root);
  }

  /** Loads the directories of some keys again, or all directories if keys is null. */
  refresh(keys) {
    const changed = keys && [...keys];
    for (const [path, directory] of this.#open) directory.outdated ||= !changed || changed.some(key => key.startsWith(path));
    this.feed.reload();
  }

  /** Opens the directories of a key, and moves the keyboard to it. */
  reveal(key) {
    if (!key.startsWith(this.#root)) return;
    for (let i = key.indexOf("/", this.#root.length); i >= 0; i = key.indexOf("/", i + 1)) this.#expand(key.slice(0, i + 1));
    [this.#active, this.#reveal] = ["k" + key, true];
  }

  #expand(path) {
    if (this.#open.has(path)) return;
    this.#open.set(path, {limit: firstLimit, outdated: true});
    this.#rows = null;
    this.feed.reload();
  }

  #collapse(path) {
    for (const open of this.#open.keys()) {
      if (open.startsWith(path)) this.#open.delete(open);
    }
    this.#rows = null;
  }

  #flatten(parent, level, rows) {
    const {listing, limit} = this.#open.get(parent);
    if (!listing) rows.push({id: "m" + parent, parent, level, note: "Loading…"});
    for (const entry of listing?.entries ?? []) {
      const open = entry.directory && this.#open.has(entry.path);
      rows.push({...entry, id: (entry.directory ? "d" : "k") + entry.path, parent, level, open});
      if (open) this.#flatten(entry.path, level + 1, rows);
    }
    if (listing?.more) rows.push({id: "m" + parent, parent, level, more: true, note: limit < maxLimit ? "Show more…" : "Type a prefix to see the rest"});
    return rows;
  }

  get #all() {
    return this.#rows ??= this.#flatten(this.#root, 1, []);
  }

  get #index() {
    return Math.max(0, this.#all.findIndex(row => row.id === this.#active));
  }

  #activate(row) {
    this.#active = row.id;
    if (row.more) {
      const directory = this.#open.get(row.parent);
      Object.assign(directory, {limit: Math.min(directory.limit * 2, maxLimit), outdated: true});
      this.#active = this.#all[this.#index - 1]?.id; // the new rows come after this one
      this.feed.reload();
    } else if (row.open) this.#collapse(row.path);
    else if (row.directory) this.#expand(row.path);
    else if (!row.note) this.#choose(row.path);
    redraw();
  }

  #scrollToActive() {
    const top = this.#index * rowPixels, element = this.#element;
    if (element) element.scrollTop = Math.min(top, Math.max(element.scrollTop, top + rowPixels + 12 - element.clientHeight));
  }

  #onkeydown(event) {
    const rows = this.#all, i = this.#index, row = rows[i], page = Math.floor(this.#element.clientHeight / rowPixels);
    const target = {
      ArrowDown: i + 1, ArrowUp: i - 1, PageDown: i + page, PageUp: i - page, Home: 0, End: rows.length - 1,
      ArrowRight: row.open ? i + 1 : i, ArrowLeft: row.level > 1 ? rows.findIndex(r => r.id === "d" + row.parent) : i,
    }[event.key];
    if (event.altKey || event.metaKey) return;
    if (event.key === "Enter" || event.key === " " || event.key === (row.open ? "ArrowLeft" : row.directory && "ArrowRight")) this.#activate(row);
    else if (target !== undefined) this.#active = rows[Math.max(0, Math.min(target, rows.length - 1))].id;
    else return;
    event.preventDefault();
    this.#scrollToActive();
    redraw();
  }

  #row(row, i, active, selected) {
    const name = row.note ?? (show(row.path.slice(directoryOf(row.parent).length)) || show(row.path));
    return h("div.row", {
      key: row.id, id: "row" + i, role: "treeitem", class: [i === active && "active", row.note && "note"].filter(Boolean).join(" "), title: row.path && show(row.path),
      "aria-level": row.level, "aria-expanded": row.directory ? row.open : null, "aria-selected": row.id === "k" + selected && selected !== undefined,
      style: {top: `${i * rowPixels}px`, paddingLeft: `${Math.min(row.level, 12) * 16 - (row.directory ? 12 : -8)}px`}, onclick: event => void (event.detail > 1 || this.#activate(row)),
    },
    row.directory && icon("chevron"), !row.note && icon(row.directory ? "folder" : "file"), h("span.name", name),
    row.expires && h("span.extra", {title: "This key expires"}, icon("clock")),
    row.keys !== undefined && h("span.extra", {title: `Keys: ${number(row.keys)}`}, short(row.keys)));
  }

  render(selected) {
    const rows = this.#all, active = this.#index;
    const first = Math.max(0, Math.floor((this.#element?.scrollTop ?? 0) / rowPixels) - 10), last = first + Math.ceil(screen.height / rowPixels) + 40;
    return h("div.tree", {
      key: "tree " + this.#root, role: "tree", tabindex: 0, "aria-label": "Keys", "aria-activedescendant": "row" + active,
      created: element => void (this.#element = element), onscroll: redraw, onkeydown: event => this.#onkeydown(event),
    }, h("div", {style: {height: `${rows.length * rowPixels}px`}},
      rows.map((row, i) => (i >= first && i < last || i === active) && this.#row(row, i, active, selected))));
  }
}
