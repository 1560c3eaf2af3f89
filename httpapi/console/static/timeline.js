// The view of who has changed which keys and when.

import {get} from "./api.js";
import {field, fromText, parse, show} from "./bytes.js";
import {h} from "./dom.js";
import {Feed} from "./feed.js";
import {count, date, number} from "./format.js";
import {moment} from "./moment.js";
import {has, prefixesWith} from "./permissions.js";
import {loaded} from "./problem.js";
import {go, link} from "./route.js";
import {badge, button, card, choice, heading, input, muted, needs, state, table} from "./ui.js";
import {askToUndo, authorOf, timeOf} from "./undo.js";

const pageRevisions = 50, pageRequests = 5, shownKeys = 3;
const kinds = [["created", "Created", "good"], ["updated", "Changed"], ["deleted", "Deleted", "bad"], ["expired", "Expired", "warn"]];

// The node ends a page after a bounded search, so a narrow filter may need several requests.
async function load({prefix, author, kind, since, until, to}, signal) {
  const revisions = [];
  for (let requests = 1; ; requests++) {
    const bounds = {since: moment(since), until: to ? null : moment(until, true), to};
    const limits = {limit: pageRevisions - revisions.length, key_limit: shownKeys};
    const page = await get("changes", {prefix, author, kind, ...bounds, ...limits}, signal);
    revisions.push(...page.revisions);
    if (!(to = page.next) || revisions.length === pageRevisions || requests === pageRequests) return {...page, revisions, requests};
  }
}

function summary(r) {
  if (r.cause === "restore") return "Replaced all data by a backup";
  const total = kinds.reduce((sum, [name]) => sum + (r[name] ?? 0), 0), prefix = field(r, "prefix");
  const badges = kinds.map(([name, word, tone]) => r[name] && badge(total > 1 ? `${word} ${count(r[name], "key")}` : word, tone));
  const keys = r.keys.map(k => field(k, "key")).map(key => h("a.mono", {href: link("keys", {key, tab: "history"})}, show(total > 1 && key.slice(prefix.length) || key)));
  if (total === 1) return h("div.rights", badges, keys);
  return [h("div.rights", badges, prefix && [muted("in"), h("span.mono", show(prefix))]),
    h("div.sample", keys, total > keys.length && muted(`and ${number(total - keys.length)} more`))];
}

export function timelineView({signal, params}) {
  const {prefix, author, kind, since, until} = params, filters = {prefix, author, kind, since, until};
  const narrow = change => go("changes", {...filters, ...change});
  // A long search is not repeated every few seconds.
  let outdated = true;
  const feed = new Feed(signal, async (_, known) => {
    if (!outdated && known.requests > 1) return known;
    const page = await load(params, signal);
    outdated = false;
    return page;
  }, params.to ? Infinity : 3000);
  const refresh = () => (outdated = true, feed.reload());
  const denied = () => needs(prefixesWith("write").length + prefixesWith("delete").length, "write");
  const scope = (prefix ? ` in ${show(prefix)}` : "") + (author ? ` by ${show(author)}` : "");

  const row = r => [r.revision, h("strong", r.revision), h("span.time", timeOf(r)),
    r.author ? h("a", {href: link("changes", {...filters, author: fromText(r.author)})}, authorOf(r))
      : muted(authorOf(r)), summary(r),
    [
      !r.only_claims &&
      button("Undo", () => askToUndo(`Undo revision ${r.revision}${scope}?`, {prefix, author, from: r.revision, to: r.revision}, refresh),
        {icon: "undo", label: `Undo revision ${r.revision}`, denied: denied()}),
      button("Undo all since", () => askToUndo(`Undo all changes${scope} from revision ${r.revision} on?`,
        {prefix, author, from: r.revision}, refresh),
        {kind: "quiet", label: `Undo all since revision ${r.revision}`, denied: denied()})]];

  const filter = (name, label) => input(name, {
    placeholder: label, "aria-label": label, value: show(params[name] ?? ""), onchange: ({target}) => narrow({[name]: parse(target.value) || null}),
  });
  const timeFilter = (name, label, example) => input(name, {
    placeholder: `${label}: ${example}`, "aria-label": label, value: show(params[name] ?? ""),
    onchange: ({target}) => narrow({[name]: fromText(target.value.trim().replace(/\s+/g, " ")) || null}),
  });
  const inputs = () => [filter("prefix", "Prefix"), has("audit") && filter("author", "Author"),
    timeFilter("since", "Since", "2h"), timeFilter("until", "Until", "yesterday 14:00")];
  const reach = page => page.oldest_revision <= 1 ? "The history has all changes."
    : `The history has the changes after revision ${page.oldest_revision}${page.oldest_time ? ` of ${date(page.oldest_time)}` : ""}.`;
  const render = () => [
    heading("Changes", ["Who has changed which keys, and when. ", feed.data && reach(feed.data)],
      choice("Kind", [[undefined, "All"], ["create", "Created"], ["update", "Changed"], ["delete", "Deleted"], ["expire", "Expired"]], kind, kind => narrow({kind}))),
    card("Timeline", inputs(), loaded(feed, page => [
      page.revisions.length ? table(["Revision", "Time", "By", "Change", ""], page.revisions.map(row))
        : state("clock", page.next ? `No change after revision ${page.next} matches` : "No change matches", "Changes of the keys that your token may read appear here."),
      (page.next || params.to) && h("p.remark.actions", params.to && button("Newest", () => narrow({})), page.next && button("Older", () => narrow({to: page.next}))),
    ])),
  ];
  return {render, refresh};
}
