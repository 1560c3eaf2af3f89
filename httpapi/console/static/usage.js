// The view of what directories hold, with their quotas.

import {call, connection, get, reading, readTagged} from "./api.js";
import {directoryOf, field, parse, show} from "./bytes.js";
import {dialog, invalid} from "./dialog.js";
import {h} from "./dom.js";
import {Feed} from "./feed.js";
import {count, number, size} from "./format.js";
import {isCounted} from "./listing.js";
import {has, mayAll, prefixesWith} from "./permissions.js";
import {loaded} from "./problem.js";
import {go, link} from "./route.js";
import {treemap} from "./treemap.js";
import {button, card, choice, code, heading, input, labelled, meter, muted, needs, readOnly, state, table, toast} from "./ui.js";

const maxDirectories = 10_000, maxDeepKeys = 1_000_000, shownTiles = 24, shownRows = 200;

async function load(prefix, signal) {
  const page = await get("usage", reading({prefix, limit: maxDirectories}), signal);
  const all = new Map(page.directories.map(d => [field(d, "prefix"), {...d, path: field(d, "prefix")}]));
  // The usage leaves out empty directories, which can have quotas too.
  for (const quota of has("members") && !connection.stale && !page.next ? (await get("quotas", {}, signal)).quotas : []) {
    const whole = field(quota, "prefix"), path = whole.slice(0, whole.indexOf("/", prefix.length) + 1 || undefined);
    if (whole.startsWith(prefix) && !all.has(path)) all.set(path, {path, keys: 0, bytes: 0, quota: path === whole ? quota : undefined});
  }
  const own = all.get(prefix) ?? {path: prefix, keys: 0, bytes: 0};
  all.delete(prefix);
  return {own, children: [...all.values()], partial: Boolean(page.next)};
}

// exactSize returns a size as the API reads it, without rounding.
function exactSize(bytes) {
  const units = ["", "KiB", "MiB", "GiB", "TiB"];
  let n = BigInt(bytes);
  for (; n % 1024n === 0n && units.length > 1; n /= 1024n) units.shift();
  return n + units[0];
}

function editQuota({path, quota = {}}, feed) {
  dialog({
    title: "Set a quota", submit: "Save",
    body: () => [
      h("p", "Writes that make the directory grow beyond a limit are rejected. Leave both limits empty to remove the quota."),
      labelled("Directory", input("prefix", {class: "mono", value: show(path), placeholder: "all keys"}), "It ends in a slash."),
      h("div.pair",
        labelled("Most keys", input("keys", {value: String(quota.keys ?? ""), placeholder: "no limit", inputmode: "numeric", autofocus: true})),
        labelled("Most bytes", input("bytes", {value: quota.bytes ? exactSize(quota.bytes) : "", placeholder: "no limit, or such as 64MiB"}))),
    ],
    async run(fields) {
      const keys = fields.keys.value.trim(), bytes = fields.bytes.value.trim();
      if (!/^([1-9]\d*)?$/.test(keys)) throw invalid(`“${keys}” is no number of keys. Write a whole number above 0, or nothing for no limit.`);
      const prefix = parse(fields.prefix.value);
      const seen = prefix === path ? quota : {};
      const {value: {quotas: [current = {}]}, unchanged} = await readTagged("quotas", {prefix});
      function conflict() {
        feed.reload();
        throw invalid(seen.keys || seen.bytes
          ? "Somebody has changed this quota meanwhile, so nothing was saved. Cancel, and look at it again."
          : "This directory has a quota already. Change it in the directory's row, where you see its limits.");
      }
      if (current.keys !== seen.keys || current.bytes !== seen.bytes) conflict();
      const json = {prefix_base64: btoa(prefix), ...keys && {keys: BigInt(keys)}, ...bytes && {bytes}};
      await call("PUT", "quotas", {json, headers: unchanged})
        .catch(error => error.code === "precondition-failed" ? conflict() : Promise.reject(error));
      toast(keys || bytes ? "The quota is set" : "The quota is removed");
      feed.reload();
    },
  });
}

function quotaUse(directory) {
  const uses = [["bytes", size], ["keys", n => count(n, "key")]].filter(([unit]) => directory.quota?.[unit]).map(([unit, format]) => {
    const share = Number(directory[unit]) / Number(directory.quota[unit]);
    return h("div.quota", `${Math.floor(share * 100)}%`, muted(` of ${format(directory.quota[unit])}`), meter(share, share >= 1 ? "bad" : share >= 0.8 && "warn"));
  });
  return uses.length ? uses : muted("none");
}

function forbidden(prefix) {
  const readable = [...new Set(prefixesWith("read").map(p => p && directoryOf(p) === p && p))].filter(p => p && p.length <= 128 && mayAll("read", p));
  return card("Directories", null, state("lock", "Your token may not read all of this directory",
    readable.length ? ["Choose one that it may read:", readable.map(p => [" ", h("a.mono", {href: link("usage", {prefix: p})}, show(p))])]
      : ["Ask an administrator for the permission “read” on all of ", prefix ? code(show(prefix)) : "a directory", "."]));
}

// editOwnQuota reads the quota first, because a token may set the quota of a directory whose usage it can't see.
async function editOwnQuota(path, feed) {
  const own = feed.data?.own ?? {path, quota: (await get("quotas", {prefix: path}).catch(() => null))?.quotas[0]};
  editQuota(own, feed || {reload() {}});
}

export function usageView({signal, params}) {
  const prefix = params.prefix ?? "", unit = params.by === "keys" ? "keys" : "bytes", format = unit === "keys" ? n => count(n, "key") : size;
  const feed = mayAll("read", prefix) && new Feed(signal, () => load(prefix, signal), isCounted(prefix + "/") ? 3000 : 30_000);
  const name = path => show(path.slice(prefix.length)), here = path => link("usage", {prefix: path || null, by: params.by});
  const denied = () => needs(has("members"), "members") ?? readOnly();

  function picture(own, children) {
    const parts = children.slice(0, shownTiles).map((d, i) => ({label: name(d.path), href: here(d.path), weight: Number(d[unit]), colour: `colour${i % 6}`}));
    const rest = parts.reduce((left, part) => left - part.weight, Number(own[unit]));
    const others = isCounted(prefix + "/") || own.keys <= maxDeepKeys ? "Keys directly here" : "All keys; too many to count by directory";
    parts.push({label: children.length > shownTiles ? "Everything else" : others, href: link("keys", {prefix: prefix || null}), weight: rest});
    const shown = parts.filter(part => part.weight > 0).sort((a, b) => b.weight - a.weight);
    // The table has the same links, so the keyboard skips these.
    return h("div.treemap", treemap(shown.map(part => part.weight), Math.min(innerWidth, 1200) / 320).map(({x, y, width, height}, i) => {
      const {label, href, weight, colour} = shown[i];
      return h("a", {key: href, href, class: colour, tabindex: -1, title: `${label}: ${format(weight)}`, style: {left: x + "%", top: y + "%", width: width + "%", height: height + "%"}},
        h("strong", label), h("span", format(weight)));
    }));
  }

  const row = (d, label, own) => [d.path, label, number(d.keys), size(d.bytes), `${(Number(d[unit]) / Number(own[unit]) * 100 || 0).toFixed(1)}%`, quotaUse(d),
    button("Quota", () => editQuota(d, feed), {icon: "edit", kind: "quiet", label: `Set the quota of ${show(d.path) || "all keys"}`, denied: denied()})];

  function content({own, children, partial}) {
    children.sort((a, b) => Number(b[unit]) - Number(a[unit]));
    return [
      card(`${count(own.keys, "key")} · ${size(own.bytes)}`, choice("Measure", [["bytes", "By size"], ["keys", "By keys"]], unit, by => go("usage", {...params, by})),
        own.keys > 0 ? picture(own, children) : state("usage", "There are no keys here", ["Create some under ", h("a", {href: link("keys")}, "Keys"), ". Slashes in their names make directories."])),
      card("Directories", h("a", {href: link("keys", {prefix: prefix || null})}, "Browse the keys"),
        table(["Directory", "Keys>", "Size>", "Share>", "Quota", ""], [
          row(own, h("strong", prefix ? ["All of ", h("span.mono", show(prefix))] : "All keys"), own),
          ...children.slice(0, shownRows).map(d => row(d, h("a.mono", {href: here(d.path)}, name(d.path)), own)),
        ]),
        children.length > shownRows && h("p.remark", `These are the biggest ${shownRows} of ${partial ? "the first " : ""}${number(children.length)} directories.`)),
    ];
  }

  const trail = () => h("span.trail", h("a", {href: here("")}, "All keys"),
    [...prefix.matchAll(/[^/]*\//g)].map(part => h("a.mono", {href: here(prefix.slice(0, part.index) + part[0])}, show(part[0]))));
  const render = () => [
    heading("Usage", prefix ? trail() : "The size of the keys and values in each directory.",
      button("Set a quota", () => editOwnQuota(prefix, feed), {denied: denied()})),
    feed ? loaded(feed, content) : forbidden(prefix),
  ];
  return {render, refresh: () => feed && feed.reload()};
}
