// Creates, rotates and revokes tokens. The browser makes the secret, and sends only its hash.

import {call, now, randomBytes} from "./api.js";
import {fromArray, toArray, toHex} from "./bytes.js";
import {ask, dialog, invalid} from "./dialog.js";
import {h} from "./dom.js";
import {checkUnused, nameField, pathOf} from "./names.js";
import {copyButton, labelled, select, toast} from "./ui.js";

async function putToken({name, policy, expires_at, user, policies}) {
  if (!crypto.subtle) throw invalid("Browsers make tokens only with TLS or on localhost. Use “sett token” on the command line.");
  const secret = "sett_" + btoa(fromArray(randomBytes(32))).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
  const sha256 = toHex(new Uint8Array(await crypto.subtle.digest("SHA-256", toArray(secret)))).join("");
  const reveal = doubt => setTimeout(() => dialog({ // after the asking dialog has closed
    title: `The token ${name}`, submit: "Done", once: true,
    body: () => [
      doubt && h("p", h("strong", "The response was lost, so this token may not be in force. Try it before you rely on it.")),
      h("p", "Copy it now. The cluster stores only its hash, and can't show it again."),
      h("div.secret", h("code", secret), copyButton("Copy the token", secret)),
    ],
  }));
  try {
    await call("PUT", pathOf("tokens", name), {json: user || policies || !policy ? {sha256, rotate: true} : {policy, sha256, expires_at}});
  } catch (error) {
    if (error.outcome === "unknown") reveal(true); // it may be the only valid secret now
    throw error;
  }
  reveal(false);
  return secret;
}

export function createToken(policies, changed) {
  dialog({
    title: "New token", submit: "Create",
    body: () => [nameField(), h("div.pair",
      labelled("Policy", select("policy", [["", "Choose…"], ...policies.map(({name}) => [name, name])], {required: true})),
      labelled("Expires", select("days", [["30", "in 30 days"], ["1", "in 1 day"], ["7", "in 7 days"], ["90", "in 90 days"], ["365", "in 1 year"], ["", "never"]])))],
    async run({name, policy, days}) {
      await checkUnused("tokens", name.value.trim());
      await putToken({name: name.value.trim(), policy: policy.value, expires_at: days.value ? new Date(now() + days.value * 86_400_000).toISOString() : undefined});
      changed();
    },
  });
}

/** rotated is called with the new secret. */
export function rotateToken(token, rotated) {
  ask("Rotate this token?", [h("strong", token.name), " gets a new secret, and keeps its policy and expiry. Clients with the old secret are rejected at once."], "Rotate",
    async () => rotated(await putToken(token)));
}

export function revokeToken(token, own, changed) {
  ask("Revoke this token?", ["Clients with ", h("strong", token.name), " are rejected at once. This can't be undone.", own && " It is your own token, so you will be signed out."], "Revoke", async () => {
    await call("DELETE", pathOf("tokens", token.name));
    toast("Revoked");
    changed();
  });
}
