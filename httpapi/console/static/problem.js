// Tells the user what has gone wrong and what to do.

import {h} from "./dom.js";
import {sentence} from "./format.js";
import {link} from "./route.js";
import {notice, state} from "./ui.js";

function explain(error) {
  const detail = sentence(error.message);
  switch (error.code) {
    case "forbidden":
      return ["lock", "Your token may not see this", detail, "Ask an administrator for the permission, or sign in with another token."];
    case "no-leader": case "not-ready": case "timeout":
      return ["alert", "The cluster can't serve this now", error.code !== "no-leader" && detail, ["The console keeps trying. ", h("a", {href: link("cluster")}, "See which nodes are missing"), "."]];
    case "unreachable":
      return ["alert", "This node does not respond", "The console keeps trying. Check your network, or open the console of another node."];
    default:
      return ["alert", "The request failed", detail, error.requestID && `The node's log has it as ${error.requestID}.`];
  }
}

export const loading = () => state("spinner", "Loading", "If this takes long, check the connection to the node.");

/** Shows the data of a Feed with render, or the reason why there is none. Old data stays while the feed fails. */
export function loaded(feed, render) {
  if (feed.data === undefined) return feed.error ? state(...explain(feed.error)) : loading();
  const reasons = {"no-leader": "The cluster has no leader.", unreachable: "The node does not respond."};
  return [feed.error && notice("warn", "This may be out of date. ", reasons[feed.error.code] ?? sentence(feed.error.message)), render(feed.data)];
}

/** Shows why an action has failed. */
export const failure = error => notice("bad", sentence(error.message),
  error.outcome === "unknown" && " The change may have been applied. Check that before you try again.",
  error.outcome === "not-applied" && " Nothing was changed.");
