// The page that asks for a token.

import {h} from "./dom.js";
import {code, input, labelled, notice} from "./ui.js";

export function signInPage(signIn, rejected) {
  const onsubmit = event => {
    event.preventDefault();
    signIn(event.target.elements.token.value.trim());
  };
  return h("main.alone", {key: "sign in"}, h("form.card.signin", {onsubmit},
    h("img", {src: "icon.svg", alt: ""}),
    h("h1", "Sign in to Sett"),
    rejected && notice("bad", "The cluster does not accept this token. It may have expired or been revoked."),
    !isSecureContext && notice("warn", "This connection has no TLS, so others in the network can read your token."),
    labelled("Token", input("token", {
      type: "password", required: true, placeholder: "sett_…", pattern: "\\s*[!-~]+\\s*", title: "A token has only ASCII characters, and no spaces.",
      created: element => queueMicrotask(() => element.focus()),
    }), "It is kept in this tab until you sign out or close the tab."),
    h("button.button.primary", {type: "submit"}, "Sign in"),
    h("p.muted", "Tokens are made with ", code("sett token create"), ".")));
}
