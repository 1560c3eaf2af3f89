// Shows, edits and deletes policies.

import {call, readTagged} from "./api.js";
import {field, parse, show} from "./bytes.js";
import {ask, dialog, invalid} from "./dialog.js";
import {h, redraw} from "./dom.js";
import {nameField, pathOf} from "./names.js";
import {badge, button, checkbox, input, muted, toast} from "./ui.js";

const keyPermissions = ["read", "write", "delete", "watch"];
const clusterPermissions = {
  members: "members, leader, settings and quotas", compact: "compaction of the history", debug: "metrics and charts", audit: "the authors of changes",
  snapshots: "backups, and so every key", auth: "tokens and policies, and so everything",
};
const shownRules = 8;

export function permissionsOf({prefixes, cluster, ranges = []}) {
  if (prefixes.length + ranges.length + cluster.length === 0) return muted("none");
  return h("ul.rules",
    prefixes.slice(0, shownRules).map(rule => h("li", field(rule, "prefix") ? h("span.mono", show(field(rule, "prefix"))) : muted("All keys"),
      h("span.rights", rule.rights.length ? rule.rights.map(right => badge(right)) : badge("forbidden", "bad")))),
    prefixes.length > shownRules && h("li", muted(`and ${prefixes.length - shownRules} more prefixes`)),
    ranges.length > 0 && h("li", muted(`Ranges of keys: ${ranges.length}; sett policy get shows them`)),
    cluster.length > 0 && h("li", muted("Cluster"), h("span.rights", cluster.map(permission => badge(permission, "accent")))));
}

/** Replaces a policy by json, or deletes it, unless it differs from the one that the user has seen. */
async function change({name, seen, json}, changed) {
  const path = pathOf("policies", name), {value, unchanged} = await readTagged(path);
  function conflict() {
    changed();
    throw invalid(!seen ? `“${name}” exists already. Choose another name.`
      : "Somebody has changed this policy meanwhile, so nothing was done. Cancel, and look at it again.");
  }
  if (JSON.stringify(value) !== JSON.stringify(seen)) conflict();
  await call(json ? "PUT" : "DELETE", path, {json, headers: unchanged})
    .catch(error => error.code === "precondition-failed" ? conflict() : Promise.reject(error));
  toast(json ? "Saved" : "Deleted");
  changed();
}

/** Edits a policy, or creates one if it is null. */
export function editPolicy(policy, changed) {
  let added = 0;
  const newRule = (prefix = "", rights = ["read"], all = false) => ({id: added++, prefix, all, rights: new Set(rights)});
  const rules = new Set(policy ? policy.prefixes.map(rule => newRule(show(field(rule, "prefix")), rule.rights, rule.all)) : [newRule()]);
  const cluster = new Set(policy?.cluster);
  const member = (set, name, text) => checkbox(text, {name, checked: set.has(name), onchange: ({target}) => void set[target.checked ? "add" : "delete"](name)});

  function add() {
    rules.add(newRule());
    redraw();
    [...document.querySelectorAll("dialog .rule input[name=prefix]")].at(-1).focus();
  }

  function addAll() {
    rules.add(newRule("", ["read"], true));
    redraw();
  }

  function remove(rule) {
    rules.delete(rule);
    redraw();
    document.querySelector("dialog fieldset > button").focus();
  }

  const ruleRow = rule => h("div.rule", {key: rule.id},
    input("prefix", {class: "mono", value: rule.prefix, disabled: rule.all, placeholder: rule.all ? "all keys" : "", "aria-label": "Prefix", oninput: ({target}) => void (rule.prefix = target.value)}),
    keyPermissions.map(name => member(rule.rights, name, name)),
    button("", () => remove(rule), {icon: "close", kind: "quiet", label: "Remove this prefix"}));

  dialog({
    title: policy ? `Edit the policy ${policy.name}` : "New policy", submit: "Save", wide: true, guard: true,
    body: () => [
      policy ? h("p", "The change holds at once for all tokens with this policy.") : nameField(),
      h("fieldset", h("legend", "Keys"), h("small", "The longest matching prefix decides. A prefix without permissions forbids its keys."),
        [...rules].map(ruleRow), button("Add a prefix", add, {icon: "plus"}),
        ![...rules].some(rule => rule.all) && button("Add all keys", addAll, {icon: "plus"})),
      h("fieldset", h("legend", "Cluster"), Object.entries(clusterPermissions).map(([name, text]) => member(cluster, name, [h("span.permission", name), muted(text)]))),
    ],
    async run(fields) {
      if ([...rules].some(rule => !rule.all && !rule.prefix)) throw invalid("A prefix is empty. Fill it in, or remove it.");
      const prefixes = [...rules].map(rule => ({...rule.all ? {all: true} : {prefix_base64: btoa(parse(rule.prefix))}, rights: [...rule.rights]}));
      const json = {prefixes, cluster: [...cluster], ranges: policy?.ranges};
      await change({name: policy?.name ?? fields.name.value.trim(), seen: policy, json}, changed);
    },
  });
}

export function deletePolicy(policy, changed) {
  ask("Delete this policy?", [h("strong", policy.name), " is deleted. This can't be undone."], "Delete", async () => {
    await change({name: policy.name, seen: policy}, changed);
  });
}
