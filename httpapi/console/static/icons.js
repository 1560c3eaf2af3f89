// Icons, drawn as strokes on a grid of 16 by 16.

import {h} from "./dom.js";

const ring = "M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 0 0 0-12.5";
const paths = {
  alert: "M8 2.2l6.3 11.3H1.7zM8 6.5v3.2M8 11.6v.1",
  check: "M3 8.5l3.3 3.3L13 4.5",
  chevron: "M6 4l4 4l-4 4",
  clock: ring + "M8 4.7V8l2.2 1.5",
  close: "M4 4l8 8M12 4l-8 8",
  cluster: "M2.5 2.5h11v4.3h-11zM2.5 9.2h11v4.3h-11zM5 4.65h.1M5 11.35h.1",
  copy: "M5.5 5.5h8v8h-8zM10.5 5.5v-3h-8v8h3",
  download: "M8 2.5v8M4.7 7.5L8 10.7l3.3-3.2M3 13.5h10",
  edit: "M2.5 13.5l.7-3.2l7.8-7.8l2.5 2.5l-7.8 7.8zM9.3 4.2l2.5 2.5",
  file: "M3.5 2h5.5l3.5 3.5v8.5h-9zM9 2v3.5h3.5",
  folder: "M2 3.5h4.2l1.5 1.7H14v7.8H2z",
  info: ring + "M8 7.5v3.5M8 5.1v.1",
  key: "M5.2 7.8a3 3 0 1 0 0 6a3 3 0 0 0 0-6M7.4 8.6l6-6M11.2 4.8l2 2",
  lock: "M3.5 7h9v6.5h-9zM5.5 7V5a2.5 2.5 0 0 1 5 0v2",
  plus: "M8 3v10M3 8h10",
  pulse: "M1.5 8.5h3l2-5l3 9l2-4h3",
  queue: "M2.5 4h11M2.5 8h11M2.5 12h6.5",
  search: "M7 2.5a4.5 4.5 0 1 0 0 9a4.5 4.5 0 0 0 0-9M10.4 10.4l3.3 3.3",
  shield: "M8 1.8l5.2 1.9v4c0 3-2 5.3-5.2 6.5c-3.2-1.2-5.2-3.5-5.2-6.5v-4z",
  signOut: "M6.5 2.5h-4v11h4M6.5 8h7M10.7 5l3 3l-3 3",
  spinner: "M8 1.75A6.25 6.25 0 1 1 1.75 8",
  theme: ring + "M8 1.75v12.5M8 5l3-2M8 8.3l5.3-3.5M8 11.6l6-4",
  trash: "M2.5 4.2h11M6 4.2V2.3h4v1.9M4 4.2l.6 9.5h6.8l.6-9.5",
  undo: "M5.5 2.8l-3 3l3 3M2.5 5.8h7.2a3.7 3.7 0 0 1 0 7.4H6",
  usage: "M2.5 2.5h11v11h-11zM8.5 2.5v11M8.5 8.5h5",
};

export const icon = name => h(`svg.icon.${name}`, {viewBox: "0 0 16 16", "aria-hidden": true}, h("path", {d: paths[name]}));
