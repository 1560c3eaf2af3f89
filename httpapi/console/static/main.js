// Starts the console: signs the user in, follows the cluster, and shows the view that the URL names.

import {accessView} from "./access.js";
import {Activity} from "./activity.js";
import {attempt, connection, get, setToken} from "./api.js";
import {banner, clusterStatus, clusterView, standbyOf} from "./cluster.js";
import {closeDialogs} from "./dialog.js";
import {h, mount, redraw} from "./dom.js";
import {Feed} from "./feed.js";
import {icon} from "./icons.js";
import {keysView} from "./keys.js";
import {leasesView} from "./leases.js";
import {setIdentity} from "./permissions.js";
import {loaded, loading} from "./problem.js";
import {queuesView} from "./queues.js";
import {current, link} from "./route.js";
import {signInPage} from "./signin.js";
import {timelineView} from "./timeline.js";
import {topView} from "./top.js";
import {button, setPhase} from "./ui.js";
import {usageView} from "./usage.js";

// open({signal, params, session}) returns {render, navigate, refresh}. A view without navigate is opened again for new parameters.
const views = new Map([
  ["cluster", {title: "Cluster", symbol: "cluster", open: clusterView}],
  ["keys", {title: "Keys", symbol: "key", open: keysView}],
  ["leases", {title: "Leases and locks", symbol: "lock", open: leasesView}],
  ["usage", {title: "Usage", symbol: "usage", open: usageView}],
  ["access", {title: "Access", symbol: "shield", open: accessView}],
  ["top", {title: "Top", symbol: "pulse", open: topView}],
  ["changes", {title: "Changes", symbol: "undo", open: timelineView}],
  ["queues", {title: "Queues", symbol: "queue", open: queuesView}],
]);

let session = null; // null while the user is signed out
let rejected = false;
let shown = null;

function signIn(token) {
  signOut();
  setToken(token);
  const life = new AbortController(), activity = new Activity();
  const cluster = new Feed(life.signal, async signal => {
    const c = await get("cluster", {health: 1}, signal);
    c.health.findings ??= [];
    activity.add(c.health.nodes);
    const phase = standbyOf(c)?.phase, wasStale = connection.stale;
    setPhase(phase);
    connection.stale = Boolean(phase) || wasStale && !c.health.quorum; // a standby serves no other reads
    if (connection.stale && !wasStale) shown?.refresh?.();
    return c;
  }, 2000);
  const identity = new Feed(life.signal, async (signal, before) => {
    try {
      const id = await get("auth/whoami", {}, signal);
      setIdentity(id);
      if (JSON.stringify(id) !== JSON.stringify(before)) closeView();
      return id;
    } finally {
      if (!signal.aborted && !shown) openView(); // without a quorum too
    }
  });
  session = {life, activity, cluster, identity, signIn, refresh: () => shown?.refresh?.()};
  redraw();
}

function signOut() {
  session?.life.abort();
  closeDialogs();
  closeView();
  setIdentity(null);
  setToken("");
  session = null;
  rejected = connection.stale = false;
}

function closeView() {
  shown?.life.abort();
  shown = null;
}

function openView() {
  const {view, params} = current(), name = views.has(view) ? view : "cluster";
  if (shown?.name === name && shown.navigate) return shown.navigate(params);
  closeView();
  const life = new AbortController();
  shown = {name, life, ...views.get(name).open({signal: life.signal, params, session})};
  document.title = `${views.get(name).title} · Sett`;
}

function switchTheme() {
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light", {dataset} = document.documentElement;
  const theme = (dataset.theme || system) === "dark" ? "light" : "dark";
  dataset.theme = theme === system ? "" : theme;
  attempt(() => localStorage.setItem("sett theme", dataset.theme));
}

function header() {
  const user = session.identity.data?.name;
  return h("header.top",
    h("button.skip", {type: "button", onclick: () => document.querySelector("main").focus()}, "Skip to the content"),
    h("a.brand", {href: link("cluster")}, h("img", {src: "icon.svg", alt: ""}), "Sett"),
    h("nav", {"aria-label": "Views"}, [...views].map(([name, {title, symbol}], i) =>
      h("a", {href: link(name), "aria-current": shown?.name === name ? "page" : null, "aria-keyshortcuts": i + 1, title: `Shortcut: ${i + 1}`}, icon(symbol), title))),
    h("div.actions",
      clusterStatus(session.cluster),
      user && h("span.user", {title: "The name of your token"}, user),
      button("", switchTheme, {icon: "theme", kind: "quiet", label: "Switch between light and dark"}),
      connection.token && button("", () => (signOut(), redraw()), {icon: "signOut", kind: "quiet", label: "Sign out"})));
}

function page() {
  if (!session) return signInPage(signIn, rejected);
  if (!session.cluster.data && !session.identity.data) return h("main.alone", loaded(session.cluster));
  return [header(), h("main", {key: shown?.name, class: shown?.name, tabindex: -1}, banner(session), shown ? shown.render() : loading())];
}

connection.onUnauthenticated = () => {
  const hadToken = connection.token !== "";
  if (!session) return;
  signOut();
  rejected = hadToken;
  redraw();
};

addEventListener("hashchange", () => {
  if (!shown) return;
  const before = shown.name;
  closeDialogs();
  openView();
  if (shown.name !== before) session.identity.reload(); // the policy may have changed
  redraw();
});

addEventListener("keydown", event => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.closest("input, textarea, select") || document.querySelector("dialog")) return;
  const target = [...document.querySelectorAll("[aria-keyshortcuts]")].find(element => element.getAttribute("aria-keyshortcuts") === event.key);
  if (!target) return;
  event.preventDefault();
  if (target.matches("input")) target.select();
  else target.click();
});

document.documentElement.dataset.theme = attempt(() => localStorage.getItem("sett theme")) ?? "";
signIn(connection.token);
mount(document.getElementById("app"), page);
