// The view of the work queues: how many jobs wait, who has which, and why jobs are dead.

import {call, get, now} from "./api.js";
import {field, parse, percentEncode, show} from "./bytes.js";
import {ask} from "./dialog.js";
import {h} from "./dom.js";
import {Feed} from "./feed.js";
import {count, number, span} from "./format.js";
import {icon} from "./icons.js";
import {mayAll} from "./permissions.js";
import {loaded} from "./problem.js";
import {go, link} from "./route.js";
import {button, card, code, heading, input, muted, needs, state, table, toast} from "./ui.js";

const pathOf = name => "queues/" + percentEncode(name).replaceAll("/", "%2F");
const oldest = queue => queue.waiting ? span(queue.oldest_age_ms / 1000) : muted("none");

function queueRow(queue) {
  const name = field(queue, "name");
  return [name, h("a.mono", {href: link("queues", {name})}, show(name)),
    ...[queue.waiting, queue.delayed, queue.taken, queue.dead].map(number), oldest(queue)];
}

function queueList({queues}) {
  return queues.length ? table(["Name", "Waiting>", "Delayed>", "Taken>", "Dead>", "Oldest>"], queues.map(queueRow))
    : state("queue", "No queue was found", ["Add a job with ", code("sett queue add mail hello"), "."]);
}

const jobLink = (name, directory, id) =>
  h("a.mono", {href: link("keys", {prefix: name + "/_", key: name + directory + id})}, show(id));

function holderRow(name, holder) {
  const id = field(holder, "id"), {lease, expires_at: end} = holder;
  const returns = lease ? ["with the lease ", h("a.mono", {href: link("leases", {lease})}, lease)]
    : end ? `in ${span(Math.max(0, Date.parse(end) - now()) / 1000)}` : muted("never");
  return [id, jobLink(name, "/_jobs/", id), show(field(holder, "worker")), returns, number(holder.attempt),
    String(holder.fence)];
}

function queueCard(name, feed) {
  const keys = (directory, n, text) => h("a", {href: link("keys", {prefix: name + directory})}, `${number(n)} ${text}`);
  const {waiting, delayed = 0, taken, dead, holders} = feed.data ?? {};
  return card(`Queue ${show(name)}`,
    feed.data && [keys("/_jobs/", waiting, "waiting"), muted("·"), keys("/_idle/", delayed, "delayed"), muted("·"),
      keys("/_held/", taken, "taken"), muted("·"), keys("/_dead/", dead, "dead")],
    loaded(feed, () => holders.length === 0 ? state("clock", "No worker has a job")
      : table([holders.length < taken ? `The oldest ${holders.length} jobs` : "Job", "Worker", "Returns", "Attempt>",
        "Fence>"], holders.map(holder => holderRow(name, holder)))));
}

function deadCard(name, feed) {
  const {dead, dead_jobs: jobs} = feed.data;
  const denied = needs(mayAll("write", name + "/_jobs/"), "write") ?? needs(mayAll("delete", name + "/_dead/"), "delete");
  const retry = (title, text, params) => ask(title, text, "Retry", async () => {
    const result = await call("POST", pathOf(name) + "/retry", {params}).finally(() => feed.reload());
    toast(result?.skipped ? `${count(result.skipped, "job")} stayed dead: other jobs have their ids` : "Returned");
  });
  function row(job) {
    const id = field(job, "id"), reason = field(job, "reason");
    const one = () => retry("Retry this job?", ["The job ", code(show(id)), " goes to the next worker."], {id});
    return [id, jobLink(name, "/_dead/", id), reason ? show(reason) : muted("No attempts left"),
      button("Retry", one, {label: `Retry ${show(id)}`, denied})];
  }
  const all = () => retry("Retry all dead jobs?", `Workers get ${count(dead, "job")} again.`, {all: "true"});
  return card("Dead jobs", button("Retry all", all, {denied}),
    table([jobs.length < dead ? `The first ${jobs.length} jobs` : "Job", "Reason", ""], jobs.map(row)));
}

export function queuesView({signal, params: {name, after}}) {
  const feed = new Feed(signal, () => name ? get(pathOf(name), {}, signal) : get("queues", {after}, signal), 2000);
  const search = () => h("label.search", icon("search"), input("name", {
    placeholder: "Open a queue by name", "aria-label": "Open a queue by name",
    onkeydown({key, target}) {
      if (key === "Enter") go("queues", {name: parse(target.value) || null});
    },
  }));
  const next = () => go("queues", {after: field(feed.data.queues.at(-1), "name")});
  const render = () => [
    heading("Queues", !name && "The list has the queues with jobs that you may read.", search(),
      after && button("First page", () => go("queues")), feed.data?.more && button("Next page", next)),
    name ? queueCard(name, feed) : card("Queues with jobs", null, loaded(feed, queueList)),
    feed.data?.dead_jobs?.length > 0 && deadCard(name, feed),
  ];
  return {render, refresh: () => feed.reload()};
}
