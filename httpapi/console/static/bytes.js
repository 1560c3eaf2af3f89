// Keys are arbitrary bytes. Here a key is a "byte string" with one character from 0 to 255 for each byte, so keys compare as
// they do in the store. This file converts byte strings for people, URLs and JSON.

const hex = c => c.charCodeAt(0).toString(16).padStart(2, "0");

/** A bound after all keys. */
export const END = "\u0100";

export const toArray = bytes => Uint8Array.from({length: bytes.length}, (_, i) => bytes.charCodeAt(i));
export const fromArray = array => Array.from(array, b => String.fromCharCode(b)).join("");
const isPlain = text => /^[ -[\]-~]*$/.test(text);
export const fromText = text => isPlain(text) ? text : fromArray(new TextEncoder().encode(text));

/** Decodes UTF-8, and returns null if the array is something else. A partial array may end within a character. */
export function decode(array, partial = false) {
  try {
    return new TextDecoder("utf-8", {fatal: true, ignoreBOM: true}).decode(array, {stream: partial});
  } catch {
    return null;
  }
}

/**
 * Returns a key as text. Bytes that are invisible or not UTF-8 become \xNN, so that different keys look different. A space is
 * visible only alone between two other characters of a name.
 */
export function show(bytes) {
  return bytes.replace(/(?<![^ /]) | (?![^ /])|\\(?=x[0-9a-fA-F]{2})|[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[^ -~]/g, part => {
    const text = decode(toArray(part));
    return text === null || /[\\\p{C}\p{Z}]/u.test(text) ? part.replace(/[^]/g, c => "\\x" + hex(c)) : text;
  });
}

/** The inverse of show, for text that a user has typed. */
export const parse = text => fromText(text).replace(/\\x([0-9a-fA-F]{2})/g, (_, digits) => String.fromCharCode(parseInt(digits, 16)));

export const percentEncode = bytes => bytes.replace(/[^\w.~/-]/g, c => "%" + hex(c));
export const percentDecode = text => fromText(text).replace(/%([0-9a-f]{2})/gi, (_, digits) => String.fromCharCode(parseInt(digits, 16)));

/** Returns the query of a URL, with its question mark. Values are byte strings or numbers; null and undefined are left out. */
export function query(params) {
  const pairs = Object.entries(params).filter(([, value]) => value != null).map(([name, value]) => `${name}=${percentEncode(String(value))}`);
  return pairs.length ? "?" + pairs.join("&") : "";
}

/** Reads a field of a response that comes as NAME or as NAME_base64. fields reads such a list. */
export const field = (object, name) => name in object ? fromText(object[name]) : atob(object[name + "_base64"] ?? "");
export const fields = (object, name) => [...(object[name] ?? []).map(fromText), ...(object[name + "_base64"] ?? []).map(text => atob(text))];

/** Returns the first key after all that begin with a prefix. */
export function prefixEnd(prefix) {
  const stem = prefix.replace(/\xff+$/, "");
  return stem ? stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1) : END;
}

/** Returns the part of a key up to its last slash. */
export const directoryOf = key => key.slice(0, key.lastIndexOf("/") + 1);

export const compare = (a, b) => a < b ? -1 : a > b ? 1 : 0;

export const toHex = array => Array.from(array, b => b.toString(16).padStart(2, "0"));
