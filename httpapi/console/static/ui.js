// The parts that all views share.

import {build, h} from "./dom.js";
import {icon} from "./icons.js";

/** options: icon, kind ("primary", "danger" or "quiet"), shortcut (a key), label (for a button without text), denied (a reason). */
export function button(text, onclick, options = {}) {
  const {kind, shortcut, label, denied} = options;
  return h("button.button", {
    type: "button", class: kind, onclick: denied ? () => toast(denied, "info") : onclick, "aria-disabled": denied ? true : null, "aria-label": label,
    "aria-keyshortcuts": shortcut, title: denied || [label, shortcut && `Shortcut: ${shortcut}`].filter(Boolean).join(". ") || null,
  }, options.icon && icon(options.icon), text);
}

let takesWrites = true;

/** Takes the phase of a standby or of a fenced source, which is missing in an ordinary cluster. */
export function setPhase(phase) {
  takesWrites = !phase;
}

/** Returns the reason why the cluster takes no writes, or null if it takes them. */
export const readOnly = () => takesWrites ? null : "This cluster is a standby or is fenced, and takes no writes.";

/** Returns the reason for a button that the token or the cluster does not allow, or null if it is allowed. */
export function needs(allowed, permission) {
  if (!allowed) return `Your token lacks the permission “${permission}” for this. Ask an administrator.`;
  return permission === "write" || permission === "delete" ? readOnly() : null;
}

/** The tone of a badge, a notice or a meter is "good", "warn", "bad", "accent" or none. */
export const badge = (text, tone) => h("span.badge", {class: tone}, text);
export const status = (text, tone) => h("span.status", {class: tone}, text);
export const code = text => h("code", text);
export const muted = (...text) => h("span.muted", text);

export const notice = (tone, ...content) =>
  h("div.notice", {class: tone, role: tone === "bad" ? "alert" : "status"}, icon(tone === "bad" || tone === "warn" ? "alert" : "info"), h("div", content));

export const meter = (fraction, tone) => h("span.meter", {class: tone, "aria-hidden": true}, h("span", {style: {width: `${Math.min(1, fraction || 0) * 100}%`}}));

/** Fills the place of missing content with the reason and what to do. */
export const state = (symbol, title, ...advice) => h("div.state", icon(symbol), h("h3", title), advice.map(part => part && h("p", part)));

export const heading = (title, summary, ...actions) => h("div.heading", h("div", h("h1", title), summary && h("p", summary)), h("div.actions", actions));

export const card = (title, actions, ...content) => h("section.card", {key: title, "aria-label": title}, h("header", h("h2", title), h("div.actions", actions)), content);

/** A column is its title, which ends in ">" for numbers and is empty for buttons. A row is its key followed by its cells. */
export function table(columns, rows) {
  const title = i => columns[i].replace(/>$/, "");
  const kind = i => columns[i] === "" ? "buttons" : columns[i].endsWith(">") ? "numeric" : null;
  return h("table",
    h("thead", h("tr", columns.map((_, i) => h("th", {class: kind(i), scope: "col"}, title(i) || h("span.unseen", "Actions"))))),
    h("tbody", rows.map(([key, ...cells]) => h("tr", {key}, cells.map((cell, i) => h("td", {class: kind(i), "data-label": title(i)}, h("div", cell)))))));
}

export const labelled = (label, control, hint) => h("label.field", {key: label}, h("span", label), control, hint && h("small", hint));

export const input = (name, attributes) => h("input", {name, type: "text", autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes});

/** options is a list of [value, text]. */
export const select = (name, options, attributes) => h("select", {name, ...attributes}, options.map(([value, text]) => h("option", {key: value, value}, text)));

export const checkbox = (text, attributes) => h("label.check", h("input", {type: "checkbox", ...attributes}), text);

/** Buttons of which one is chosen. options is a list of [value, text]. */
export const choice = (label, options, chosen, choose) => h("div.choice", {role: "group", "aria-label": label},
  options.map(([value, text]) => h("button", {key: value, type: "button", "aria-pressed": value === chosen, onclick: () => choose(value)}, text)));

/** Browsers have a clipboard only with TLS and on localhost. */
export const copyButton = (label, text) => navigator.clipboard && button("", () => navigator.clipboard.writeText(text)
  .then(() => toast("Copied"), () => toast("The browser does not allow copying. Select the text instead.", "info")), {icon: "copy", kind: "quiet", label});

export function toast(text, symbol = "check") {
  const element = build(h("div.toast", icon(symbol), h("span", text)));
  document.getElementById("toasts").replaceChildren(element);
  setTimeout(() => element.remove(), 4000);
}
