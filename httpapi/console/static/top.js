// The view of the busiest prefixes, keys and clients.

import {get} from "./api.js";
import {field, show} from "./bytes.js";
import {h} from "./dom.js";
import {Feed} from "./feed.js";
import {short, size} from "./format.js";
import {has} from "./permissions.js";
import {loaded} from "./problem.js";
import {go, link} from "./route.js";
import {card, choice, heading, meter, muted, notice, state, table} from "./ui.js";

export function topView({signal, params}) {
  const by = params.by === "bytes" ? "bytes" : "requests", depth = ["1", "3"].includes(params.depth) ? params.depth : "2";
  if (!has("debug")) return {render: () => [heading("Top"), card("Traffic", null, state("lock", "Your token may not see this", "It needs the permission “debug”."))]};
  const feed = new Feed(signal, () => get("top", {by, depth}, signal), 2000);
  const measure = row => by === "bytes" ? row.bytes : row.reads + row.writes;

  function list(column, rows, total, label) {
    if (!rows.length) return state("pulse", "Nothing to show", measure(total) ? "The busiest ones are not among those that you may see, or the traffic concerns none." : "There was no traffic in the last seconds.");
    return table([column, "Reads/s>", "Writes/s>", "Bytes/s>"], rows.map(row => {
      const name = field(row, "name");
      return [name, [label(name), meter(measure(row) / measure(total))], short(row.reads), short(row.writes), size(Math.round(row.bytes))];
    }));
  }

  const prefixLink = prefix => prefix ? h("a.mono", {href: link("keys", {prefix})}, show(prefix)) : muted("no prefix");
  const keyLink = key => h("a.mono", {href: link("keys", {key})}, show(key));
  const summary = ({reads, writes, bytes}) => `All nodes together: ${short(reads)} reads, ${short(writes)} writes and ${size(Math.round(bytes))} a second.`;
  const render = () => [
    heading("Top", feed.data ? summary(feed.data.total) : "The busiest prefixes, keys and clients of all nodes.",
      choice("Rank by", [["requests", "By requests"], ["bytes", "By bytes"]], by, by => go("top", {by, depth}))),
    loaded(feed, top => [
      top.missing && notice("warn", `The figures lack the clients of ${top.missing.join(", ")}: no response, or an older version.`),
      card("Prefixes", choice("Levels", [["1", "1 level"], ["2", "2 levels"], ["3", "3 levels"]], depth, depth => go("top", {by, depth})),
        list("Prefix", top.prefixes, top.total, prefixLink)),
      h("div.pair",
        card("Keys", null, list("Key", top.keys, top.total, keyLink)),
        card("Clients", null, list("Client", top.clients, top.total, name => h("span.mono", show(name))))),
    ]),
  ];
  return {render};
}
