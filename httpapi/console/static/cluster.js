// The view of the nodes, and the cluster's health above all other views.

import {attempt, call, connection, now} from "./api.js";
import {chart} from "./chart.js";
import {dialog} from "./dialog.js";
import {h, redraw} from "./dom.js";
import {count, date, latency, number, sentence, short, size, span} from "./format.js";
import {has} from "./permissions.js";
import {loaded} from "./problem.js";
import {badge, button, card, code, heading, meter, muted, needs, notice, state, status, table, toast} from "./ui.js";

const reportOf = (cluster, member) => cluster.health.nodes.find(node => node.server_id === member.server_id);

// A node names a leader that has died until its election timeout passes.
const leaderOf = cluster => cluster.health.quorum ? cluster.leader : "";

// healthOf returns a word, a tone and perhaps an explanation.
function healthOf(cluster, member) {
  const report = reportOf(cluster, member), failed = report?.checks?.find(check => !check.ok);
  if (!report?.responded) return ["Down", "bad", report?.problem];
  if (member.install) return ["Catching up", "warn", `it has received ${size(member.install.received_bytes)} of ${size(member.install.total_bytes)}`];
  if (!failed && report.status?.disk.full) return ["Nearly full", "warn"];
  return failed ? ["Not ready", "warn", failed.name === "leader" ? "it knows no leader" : failed.detail] : ["Healthy", "good"];
}

/** Returns the state of a standby or of a fenced source. The leader knows it first. */
export function standbyOf({health, leader}) {
  const states = health.nodes.flatMap(node => node.status ?? []);
  return (states.find(s => s.id === leader) ?? states[0])?.standby;
}

// fold keeps the first finding of each group, and names the other nodes in its message.
const fold = findings => findings.flatMap(f => {
  const [first, ...others] = f.group ? findings.filter(other => other.group === f.group) : [f];
  const names = others.map(other => other.node).join(", ");
  if (first !== f) return [];
  return names ? {...f, message: `${f.message} (the same for ${names})`} : f;
});

const findingsOf = (cluster, gravity) => fold(cluster.health.findings).filter(f => f.gravity === gravity);
const describe = f => `${sentence(f.message)} ${sentence(f.remedy)} `;

// stateNotice tells the grave findings and the role of a standby. It returns null if there is neither.
function stateNotice(cluster) {
  const grave = findingsOf(cluster, "grave").map(describe).join("");
  const {phase, kind, source_id, lag_ms, compared_at} = standbyOf(cluster) ?? {};
  if (!phase) return grave ? notice("bad", grave) : null;
  const other = `${kind === "sett" ? "Sett" : kind} ${source_id.slice(0, 8)}`;
  const role = phase === "fenced" ? `fenced by its standby, ${other}` : `a standby of ${other}`;
  const proof = compared_at ? `was equal at ${date(Date.parse(compared_at))}` : "has not been compared yet";
  return notice(grave ? "bad" : "accent", h("strong", `This cluster is ${role}, and takes no writes. `),
    grave || `It is ${number(lag_ms)} ms behind, and ${proof}.`);
}

function summary({data, error}) {
  if (error) return [error.code === "unreachable" ? "Disconnected" : "Unknown", "bad"];
  if (!data.health.quorum) return ["No quorum", "bad"];
  const standby = standbyOf(data)?.phase, [grave] = findingsOf(data, "grave");
  const words = {"old-source": "Two writers", "fenced": "Fenced", "data-differs": "Data differs"};
  if (grave) return [words[grave.code] ?? (standby ? "Standby at risk" : "At risk"), "bad"];
  if (!data.members.every(member => healthOf(data, member)[1] === "good")) return ["Degraded", "warn"];
  if (findingsOf(data, "warning").length) return ["Needs attention", "warn"];
  return [standby ? "Standby" : "Healthy", "good"];
}

export const clusterStatus = feed => feed.data && status(...summary(feed));

function otherConsoles(cluster) {
  return cluster.members.flatMap(member => {
    const url = attempt(() => new URL(`${location.protocol}//${member.http_addr}/console/${location.hash}`));
    return url && url.host !== location.host ? [" ", h("a", {href: url.href}, member.id)] : [];
  });
}

/** Returns the notice that every view shows on a standby, with a grave finding, and while the node or the quorum is lost. */
export function banner(session) {
  const {data, error} = session.cluster;
  if (error?.code === "unreachable") {
    const others = data ? otherConsoles(data) : [];
    return notice("bad", h("strong", "This node does not respond. "), "The console keeps trying.", others.length > 0 && [" You can open it on another node:", others]);
  }
  if (error || !data) return null;
  if (data.health.quorum) return stateNotice(data);
  const readCopy = () => {
    connection.stale = true;
    session.refresh();
    redraw();
  };
  return notice("bad", h("strong", "The cluster has no quorum, so it takes no writes. "), data.health.reason && sentence(data.health.reason), " ",
    connection.stale ? h("strong", "You see this node's copy of the keys, which may be old.") : button("Read this node's copy", readCopy));
}

const tile = (label, value, detail) => h("div.card.tile", h("dt", label), h("dd.value", value), h("dd", detail));

function backup({nodes, findings}, leader) {
  const states = nodes.flatMap(node => node.status?.backup ? {id: node.id, ...node.status.backup} : []);
  const schedules = nodes.flatMap(node => node.backups ?? []);
  if (!states.length && !schedules.length) return ["Not scheduled", ["Set ", code("backup-target"), " on the nodes"]];
  const state = states.find(s => s.id === leader), known = state ?? states[0];
  const warned = findings.some(f => f.code.startsWith("backup-") && f.gravity !== "advice");
  const time = Date.parse(known?.restorable_time);
  const problem = warned ? "See the findings" : !state && "No leader checks the backup target";
  if (!time) return [status("Nothing known", problem ? "bad" : "warn"), problem || "The target is being checked"];
  const age = `${span(Math.max(now() - time, 0) / 1000)} ago`;
  if (problem) return [status(age, "bad"), `${date(time)}. ${problem}`];
  const every = span(Math.min(...schedules.map(b => b.interval_s)));
  const what = schedules.some(b => b.changes_interval_s) ? "All changes, and a full one" : "A full backup";
  return [age, `${date(time)}. ${state.notice ? sentence(state.notice) : `${what} every ${every}`}`];
}

function tolerance({voters, may_fail}) {
  if (voters === 1) return "The only voter must not fail";
  return may_fail ? `${count(may_fail, "more voter")} may fail` : "No more voters may fail";
}

const findingRow = (f, i) => [i,
  badge(f.gravity === "grave" ? "critical" : f.gravity, {grave: "bad", warning: "warn"}[f.gravity]),
  h("div.finding", sentence(f.message), h("small", f.remedy)),
  code(f.code)];

function tiles(feed) {
  const {members, health, term} = feed.data;
  const newest = health.nodes.flatMap(node => node.status ?? []).reduce((a, b) => b.revision > a.revision ? b : a, {revision: 0});
  return h("dl.tiles",
    tile("Health", status(...summary(feed)), [
      `${members.filter(m => healthOf(feed.data, m)[1] === "good").length} of ${count(members.length, "node")} ready`,
      health.margin && h("div", tolerance(health.margin)),
    ]),
    tile("Leader", leaderOf(feed.data) || "None", `Term ${number(term)}`),
    newest.disk && tile("Keys", number(newest.keys), `${size(newest.disk.live_bytes)} at revision ${newest.revision}`),
    tile("Restorable up to", ...backup(health, leaderOf(feed.data))));
}

function transfer(feed, member) {
  dialog({
    title: "Transfer leadership?", submit: "Transfer",
    body: () => h("p", h("strong", member.id), " becomes the leader. Writes wait for a moment meanwhile."),
    async run() {
      const {leader} = await call("POST", "cluster/transfer", {json: {to: member.id}});
      toast(`${leader} is the leader`);
      feed.reload();
    },
  });
}

function disk({data_bytes, log_bytes, other_bytes, free_bytes, full}) {
  const used = Number(data_bytes) + Number(log_bytes) + Number(other_bytes), share = used / (used + Number(free_bytes));
  return [size(used), muted(` · ${size(free_bytes)} free`), meter(share, full ? "bad" : share > 0.8 && "warn")];
}

function nodeRow(feed, member) {
  const own = reportOf(feed.data, member)?.status, [health, tone, why] = healthOf(feed.data, member), leads = member.id === leaderOf(feed.data);
  const role = leads ? "Leader" : !member.voter ? "Read replica" : tone === "bad" ? "Voter" : member.role === "candidate" ? "Candidate" : "Follower";
  return [member.server_id,
    [h("strong", member.id), h("small", member.http_addr)],
    badge(role, leads && "accent"),
    [status(health, tone), why && h("small.why", sentence(why))],
    tone === "bad" ? "–" : h("span", {title: "Committed log entries that the node does not have yet"}, number(member.lag)),
    own ? disk(own.disk) : "–",
    [member.version || "–", own && h("small", `up ${span(own.uptime_s)}`)],
    leaderOf(feed.data) && !leads && member.voter && tone === "good" &&
      button("Make leader", () => transfer(feed, member), {label: `Make ${member.id} the leader`, denied: needs(has("members"), "members")})];
}

export function clusterView({session: {cluster, activity}}) {
  const requests = chart([
    {name: "reads", label: "Reads", style: "first filled"}, {name: "writes", label: "Writes", style: "second filled"}, {name: "failed", label: "Failed", style: "failed"},
  ], short);
  const latencies = chart([
    {name: "reads50", label: "Read p50", style: "first"}, {name: "reads99", label: "Read p99", style: "first dashed"},
    {name: "writes50", label: "Write p50", style: "second"}, {name: "writes99", label: "Write p99", style: "second dashed"},
  ], latency);
  const plot = draw => {
    if (!has("debug")) return state("lock", "Your token may not see this", "Ask an administrator for the permission “debug”.");
    return activity.samples.length ? draw(activity.samples) : state("spinner", "Measuring", "The first values come in a few seconds.");
  };
  const render = () => loaded({data: cluster.data, error: cluster.error?.code === "unreachable" ? null : cluster.error}, c => [
    heading("Cluster", [c.name, " · ", c.id || "not formed yet"]),
    tiles(cluster),
    card("Nodes", null, c.members.length
      ? table(["Node", "Role", "Health", "Lag>", "Disk", "Version", ""], c.members.map(member => nodeRow(cluster, member)))
      : state("cluster", "This node is in no cluster yet", ["The cause is above, and in the output of ", code("sett status"), "."])),
    c.health.findings.length > 0 &&
      card("Findings", null, table(["Severity", "Finding", "Code"], fold(c.health.findings).map(findingRow))),
    h("div.pair", card("Requests a second", muted("all nodes"), plot(requests)), card("Latency", muted("all nodes"), plot(latencies))),
  ]);
  return {render};
}
