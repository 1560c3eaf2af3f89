// The view of tokens and policies.

import {get, now} from "./api.js";
import {h} from "./dom.js";
import {Feed} from "./feed.js";
import {date, number, span} from "./format.js";
import {has} from "./permissions.js";
import {deletePolicy, editPolicy, permissionsOf} from "./policy.js";
import {loaded} from "./problem.js";
import {createToken, revokeToken, rotateToken} from "./token.js";
import {badge, button, card, code, heading, muted, notice, state, status, table} from "./ui.js";

function expiry({expires_at}) {
  if (!expires_at) return muted("never");
  const left = (Date.parse(expires_at) - now()) / 1000;
  return h("span", {title: date(expires_at)}, left > 0 ? `in ${span(left)}` : status("Expired", "bad"));
}

function ownAccess(identity) {
  return [
    heading("Access", "Tokens and policies."),
    card("Tokens and policies", null, state("lock", "Only administrators manage access", "Sign in with a token that has the permission “auth”.")),
    card("Your token", null, table(["Token", "Policy", "Permissions", "Expires"],
      [[identity.name, h("strong", identity.name), identity.policy.name, permissionsOf(identity.policy), expiry(identity)]])),
  ];
}

export function accessView({signal, session}) {
  if (!has("auth")) return {render: () => ownAccess(session.identity.data)};
  const feed = new Feed(signal, async () => ({...await get("auth/tokens", {}, signal), ...await get("auth/policies", {}, signal)}), 10_000);
  const isOwn = token => token.name === session.identity.data?.name;
  const changed = () => {
    feed.reload();
    session.identity.reload();
  };

  const tokenRow = token => [token.name, [h("strong", token.name), " ", isOwn(token) && badge("You", "accent")], token.policy, expiry(token), [
    button("Rotate", () => rotateToken(token, isOwn(token) ? session.signIn : changed), {label: `Rotate ${token.name}`}),
    button("Revoke", () => revokeToken(token, isOwn(token), changed), {label: `Revoke ${token.name}`}),
  ]];

  function policyRow(policy, tokens) {
    const users = tokens.filter(token => token.policy === policy.name).length;
    return [policy.name, h("strong", policy.name), permissionsOf(policy), number(users), [
      button("Edit", () => editPolicy(policy, changed), {label: `Edit ${policy.name}`}),
      button("Delete", () => deletePolicy(policy, changed), {label: `Delete ${policy.name}`, denied: users > 0 && "Tokens have this policy. Revoke them first."}),
    ]];
  }

  const render = () => [
    heading("Access", "A token's policies say what it may do."),
    session.identity.data?.auth_enabled === false &&
      notice("warn", h("strong", "Requests need no token, so everybody who reaches a node may do everything. "), "To change that, run ", code("sett auth enable"), "."),
    loaded(feed, ({tokens, policies}) => [
      card("Tokens", button("New token", () => createToken(policies, changed), {icon: "plus", kind: "primary", denied: policies.length === 0 && "Create a policy first."}),
        tokens.length ? table(["Token", "Policy", "Expires", ""], tokens.map(tokenRow)) : state("key", "There are no tokens", "Create a policy, and then a token for each client.")),
      card("Policies", button("New policy", () => editPolicy(null, changed), {icon: "plus"}),
        policies.length ? table(["Policy", "Permissions", "Tokens>", ""], policies.map(policy => policyRow(policy, tokens)))
          : state("shield", "There are no policies", "Create one to give permissions on keys by prefix.")),
    ]),
  ];
  return {render, refresh: changed};
}
