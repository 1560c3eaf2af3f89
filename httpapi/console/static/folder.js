// Actions on all keys with a prefix: searching their names, and deleting them.

import {call, get, reading} from "./api.js";
import {field, parse, show} from "./bytes.js";
import {dialog, invalid} from "./dialog.js";
import {h, redraw} from "./dom.js";
import {Feed} from "./feed.js";
import {count, number} from "./format.js";
import {rangeParams, rangesWith} from "./permissions.js";
import {loaded} from "./problem.js";
import {link} from "./route.js";
import {code, input, labelled, muted, toast} from "./ui.js";

const shownKeys = 200, pageKeys = 10_000;

const lower = bytes => bytes.replace(/[A-Z]/g, c => c.toLowerCase());

// search reads the names of the keys page by page, and notes its progress in result.
async function search(prefix, text, result, signal) {
  Object.assign(result, {keys: [], read: 0});
  for (const range of rangesWith("read", prefix)) {
    for (let page = {more: true}; page.more && result.keys.length <= shownKeys; redraw()) {
      page = await get("kv", reading({...rangeParams(...range), keys_only: 1, limit: pageKeys, after: page.next}), signal);
      result.keys.push(...page.items.map(item => field(item, "key")).filter(key => lower(key).includes(text)));
      result.read += page.items.length;
    }
  }
  return true;
}

export function askToSearch(prefix) {
  let life, feed, result;
  const progress = ({keys, read}) => keys.length > shownKeys ? `These are the first ${shownKeys} keys. Type more to narrow them.`
    : `${feed.data ? "Found" : "Searching… So far"} ${number(keys.length)} of ${count(read, "key")}.`;
  dialog({
    title: prefix ? `Search in ${show(prefix)}` : "Search all keys", submit: "Search", wide: true, closed: () => life?.abort(),
    body: () => [
      labelled("Part of a name", input("text", {required: true, autofocus: true}), "Upper and lower case of ASCII letters don't matter."),
      feed?.error ? loaded(feed) : feed && [h("p", {role: "status"}, progress(result)), result.keys.length > 0 &&
        h("ul.keylist", result.keys.slice(0, shownKeys).map(key => h("li", h("a.mono", {href: link("keys", {prefix: prefix || null, key})}, show(key)))))],
    ],
    run(fields) {
      life?.abort();
      const text = lower(parse(fields.text.value)), own = result = {keys: [], read: 0};
      feed = new Feed((life = new AbortController()).signal, signal => search(prefix, text, own, signal));
      return false;
    },
  });
}

/** Deletes the keys with a prefix, unless one was written after the preview. */
export function askToDeleteFolder(prefix, changed) {
  const life = new AbortController();
  const feed = new Feed(life.signal, async signal => {
    const page = await get("kv", {prefix, keys_only: 1, limit: shownKeys}, signal);
    return {...page, count: (await get("kv", {prefix, count_only: 1, revision: page.revision}, signal)).count};
  });
  dialog({
    title: "Delete this folder?", submit: "Delete", wide: true, danger: true, closed: () => life.abort(),
    body: () => loaded(feed, ({items, count: total}) => [
      h("p", `This deletes ${count(total, "key")} in `, code(show(prefix)), ". You can undo it under Changes, as long as the history is kept."),
      h("ul.keylist", {tabindex: 0, "aria-label": "Keys"}, items.map(item => h("li", h("span.mono", show(field(item, "key"))))),
        total > items.length && h("li", muted(`and ${number(total - items.length)} more`))),
    ]),
    async run() {
      if (!feed.data) return false;
      const prefix_base64 = btoa(prefix), unchanged = {prefix_base64, mod_revision: {le: feed.data.revision}};
      const {succeeded, revision} = await call("POST", "txn", {json: {if: [unchanged], then: [{delete: {prefix_base64}}]}}).finally(changed);
      if (succeeded) return toast(`Deleted at revision ${revision}`);
      feed.data = undefined;
      feed.reload();
      throw invalid("Somebody has written to this folder meanwhile, so nothing was deleted. Look at its keys again.");
    },
  });
}
