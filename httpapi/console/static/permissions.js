// Knows what the user's token allows, so that views ask only for what they can get. The node still checks every request.

import {END, compare, field, prefixEnd} from "./bytes.js";

let policy = null; // null allows everything

/** Takes the response of whoami. */
export function setIdentity(identity) {
  policy = identity?.policy && {
    cluster: identity.policy.cluster,
    rules: identity.policy.prefixes.map(rule => ({prefix: field(rule, "prefix"), rights: rule.rights})).sort((a, b) => b.prefix.length - a.prefix.length),
  };
}

/** Reports whether the token has a permission on the cluster. */
export const has = permission => !policy || policy.cluster.includes("auth") || policy.cluster.includes(permission);

/** Reports whether the token has a permission on a key. */
export const may = (permission, key) => has("snapshots") || Boolean(policy.rules.find(rule => key.startsWith(rule.prefix))?.rights.includes(permission));

/** Returns the prefixes for which the policy names a permission. */
export const prefixesWith = permission => has("snapshots") ? [""] : policy.rules.filter(rule => rule.rights.includes(permission)).map(rule => rule.prefix).sort(compare);

/** Returns the ranges [start, end] within a prefix in which the token has a permission on every key. */
export function rangesWith(permission, prefix) {
  const inner = (policy?.rules ?? []).filter(rule => rule.prefix.startsWith(prefix)).flatMap(rule => [rule.prefix, prefixEnd(rule.prefix)]);
  const bounds = [...new Set([prefix, prefixEnd(prefix), ...inner])].sort(compare);
  const ranges = [];
  bounds.slice(0, -1).forEach((start, i) => {
    if (!may(permission, start)) return;
    if (ranges.at(-1)?.[1] === start) ranges.at(-1)[1] = bounds[i + 1];
    else ranges.push([start, bounds[i + 1]]);
  });
  return ranges;
}

/** Reports whether the token has a permission on every key with a prefix. */
export function mayAll(permission, prefix) {
  const [first] = rangesWith(permission, prefix);
  return first?.[0] === prefix && first[1] === prefixEnd(prefix);
}

/** Returns the parameters that select a range. */
export const rangeParams = (start, end) => ({start: start || null, end: end === END ? null : end});
