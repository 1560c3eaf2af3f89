// Shows a value as text, JSON, an object of Kubernetes, an image or bytes. The stored content type is never trusted: HTML and SVG are shown as text.

import {attempt} from "./api.js";
import {decode, fromArray, toHex} from "./bytes.js";
import {build, h} from "./dom.js";
import {size} from "./format.js";
import {kubernetesText} from "./kubernetes.js";
import {muted} from "./ui.js";

const shownTextBytes = 256 << 10, shownHexBytes = 4096, colouredTokens = 20_000;

// These formats can't contain scripts.
const imageSignatures = [
  [/^\x89PNG\r\n\x1a\n/, "image/png"], [/^\xff\xd8\xff/, "image/jpeg"], [/^GIF8[79]a/, "image/gif"], [/^RIFF[^]{4}WEBP/, "image/webp"], [/^[^]{4}ftypavif/, "image/avif"],
];

export const imageType = bytes => imageSignatures.find(([signature]) => signature.test(fromArray(bytes.subarray(0, 12))))?.[1];

/** Returns the text of some bytes, or null if they are binary. */
export function textOf(bytes, partial = false) {
  const text = decode(bytes, partial);
  return text === null || /[\0-\x08\x0e-\x1a]/.test(text) ? null : text;
}

export const isJSON = text => attempt(() => [JSON.parse(text)]) !== null;

/** Returns the indented tokens of a JSON object or array, or null for other text. Numbers and strings stay as they are written. */
export function indent(text) {
  if (text.length > shownTextBytes || !/^\s*[[{]/.test(text) || !isJSON(text)) return null;
  let depth = 0;
  const newline = () => "\n" + "  ".repeat(Math.min(depth, 32));
  return text.match(/"[^"\\]*(?:\\.[^"\\]*)*"|\[\s*]|\{\s*}|[[\]{},:]|[^\s[\]{},:]+/g).map(token => {
    if (token === "{" || token === "[") return ++depth, token + newline();
    if (token === "}" || token === "]") return --depth, newline() + token;
    return token === "," ? token + newline() : token === ":" ? ": " : token;
  });
}

function json(tokens) {
  const kind = (token, i) => token[0] === '"' ? tokens[i + 1] === ": " ? "name" : "string" : /^[-\w]/.test(token) && "literal";
  return tokens.length > colouredTokens ? tokens.join("") : tokens.map((token, i) => kind(token, i) ? h(`span.${kind(token, i)}`, token) : token);
}

function fieldNames(text) {
  const parts = text.split(/^([ -]*\w[\w./-]*)(?=:(?: |$))/m);
  return parts.length > colouredTokens ? text : parts.map((part, i) => i % 2 ? h("span.name", part) : part);
}

function hexDump(bytes) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const row = bytes.subarray(at, at + 16);
    lines.push(muted(at.toString(16).padStart(6, "0")), `  ${toHex(row).join(" ").padEnd(47)}  `, muted(fromArray(row).replace(/[^ -~]/g, "·")), "\n");
  }
  return lines;
}

function image(item) {
  const created = element => {
    const url = URL.createObjectURL(new Blob([item.bytes], {type: imageType(item.bytes)}));
    element.onload = () => URL.revokeObjectURL(url);
    element.onerror = () => {
      URL.revokeObjectURL(url);
      element.alt = "The image is corrupt. Choose Hex to see its bytes.";
    };
    element.src = url;
  };
  return h("div.image", h("img", {key: item.mod_revision, alt: "The value as an image", created}));
}

const block = (kind, content, shownBytes, item) => [
  h(`pre.value.${kind}`, {tabindex: 0, "aria-label": "Value"}, content),
  shownBytes < item.size && h("p.remark", `These are the first ${size(shownBytes)} of ${size(item.size)}. Download the value to see all of it.`),
];

const cache = new WeakMap();

/** Returns the ways to show an item, the best first: a Map from a name to a function that returns the content. */
export function forms(item) {
  if (cache.has(item)) return cache.get(item);
  const start = item.bytes.subarray(0, shownTextBytes), partial = start.length < item.size;
  const text = textOf(start, partial), tokens = text !== null && !partial && indent(text), all = new Map();
  const add = (name, render, content) => all.set(name, () => content ??= render());
  if (item.size === 0) add("Text", () => h("p.remark", "The value is empty."));
  else {
    if (imageType(item.bytes)) add("Image", () => image(item));
    const object = !partial && kubernetesText(start);
    if (object) add("Object", () => block("json", fieldNames(object), item.size, item));
    if (tokens) add("JSON", () => block("json", json(tokens), item.size, item));
    if (text !== null) add("Text", () => block("text", text, start.length, item));
    add("Hex", () => block("hex", hexDump(start.subarray(0, shownHexBytes)), shownHexBytes, item));
  }
  cache.set(item, all);
  return all;
}

export const preview = item => [...forms(item).values()][0]();

/** Saves a whole value as a file. Its type keeps the browser from opening it as a page. */
export function download(name, bytes) {
  const href = URL.createObjectURL(new Blob([bytes], {type: "application/octet-stream"}));
  build(h("a", {href, download: name})).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
