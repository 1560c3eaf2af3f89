// The address of a view is in the fragment of the URL, as in #/keys?key=app/mode, so it never reaches a server.

import {percentDecode, query} from "./bytes.js";

export const link = (view, params = {}) => `#/${view}${query(params)}`;

export function go(view, params) {
  location.hash = link(view, params);
}

/** Returns the name of the current view, and its parameters as byte strings. */
export function current() {
  const [, view, pairs = ""] = location.hash.match(/^#\/(\w*)(?:\?(.*))?/) ?? [];
  return {view, params: Object.fromEntries([...pairs.matchAll(/(\w+)=([^&]*)/g)].map(([, name, value]) => [name, percentDecode(value)]))};
}
