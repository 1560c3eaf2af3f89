// The view of the work queues: how many jobs wait, and who has which.

import {get, now} from "./api.js";
import {field, parse, percentEncode, show} from "./bytes.js";
import {h} from "./dom.js";
import {Feed} from "./feed.js";
import {number, span} from "./format.js";
import {icon} from "./icons.js";
import {isCounted} from "./listing.js";
import {mayAll, prefixesWith} from "./permissions.js";
import {loaded} from "./problem.js";
import {go, link} from "./route.js";
import {card, code, heading, input, muted, state, table} from "./ui.js";

const searchedDirectories = 10_000, countedLevels = 3;

// The cluster has no list of queues. findQueues looks for their directories among those that it counts.
async function findQueues(signal) {
  const queues = new Map();
  for (const prefix of prefixesWith("read").filter(p => isCounted(p) && mayAll("read", p))) {
    const depth = countedLevels + 1 - prefix.split("/").length;
    for (const directory of (await get("usage", {prefix, depth, limit: searchedDirectories}, signal)).directories) {
      const [, name, kind] = /^(.+)\/_(jobs|held|dead)\/$/s.exec(field(directory, "prefix")) ?? [];
      if (name) queues.set(name, {jobs: 0, held: 0, dead: 0, ...queues.get(name), [kind]: directory.keys});
    }
  }
  return [...queues];
}

function queueRow([name, {jobs, held, dead}]) {
  const taken = Math.min(jobs, held);
  return [name, h("a.mono", {href: link("queues", {name})}, show(name)), ...[jobs - taken, taken, dead].map(number)];
}

function holderRow(name, holder) {
  const id = field(holder, "id"), {lease, expires_at: end} = holder;
  const returns = lease ? ["with the lease ", h("a.mono", {href: link("leases", {lease})}, lease)]
    : end ? `in ${span(Math.max(0, Date.parse(end) - now()) / 1000)}` : muted("never");
  return [id, h("a.mono", {href: link("keys", {prefix: name + "/_", key: `${name}/_jobs/${id}`})}, show(id)),
    show(field(holder, "worker")), returns, number(holder.attempt), String(holder.fence)];
}

function queueCard(name, feed) {
  const keys = (directory, n, text) => h("a", {href: link("keys", {prefix: name + directory})}, `${number(n)} ${text}`);
  const {waiting, taken, dead, holders} = feed.data ?? {};
  return card(`Queue ${show(name)}`,
    feed.data && [keys("/_jobs/", waiting, "waiting"), muted("·"), keys("/_held/", taken, "taken"), muted("·"),
      keys("/_dead/", dead, "dead")],
    loaded(feed, () => holders.length === 0 ? state("clock", "No worker has a job")
      : table([holders.length < taken ? `The oldest ${holders.length} jobs` : "Job", "Worker", "Returns", "Attempt>",
        "Fence>"], holders.map(holder => holderRow(name, holder)))));
}

export function queuesView({signal, params: {name}}) {
  const status = () => get("queues/" + percentEncode(name).replaceAll("/", "%2F"), {}, signal);
  const feed = new Feed(signal, name ? status : findQueues, 2000);
  const search = () => h("label.search", icon("search"), input("name", {
    placeholder: "Open a queue by name", "aria-label": "Open a queue by name",
    onkeydown({key, target}) {
      if (key === "Enter") go("queues", {name: parse(target.value) || null});
    },
  }));
  const list = queues => queues.length ? table(["Name", "Waiting>", "Taken>", "Dead>"], queues.map(queueRow))
    : state("queue", "No queue was found", ["Add a job with ", code("sett queue add mail hello"), "."]);
  const render = () => [
    heading("Queues", !name && "The list has the queues with at most one slash in their name, within the first "
      + `${number(searchedDirectories)} directories.`, search()),
    name ? queueCard(name, feed) : card("Queues with jobs", null, loaded(feed, list)),
  ];
  return {render, refresh: () => feed.reload()};
}
