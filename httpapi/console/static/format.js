// Words numbers, sizes and times. Each function takes a BigInt too.

const integers = new Intl.NumberFormat("en");
const rounded = new Intl.NumberFormat("en", {maximumSignificantDigits: 3});
const compact = new Intl.NumberFormat("en", {notation: "compact", maximumSignificantDigits: 3});

export const number = n => integers.format(n);
export const short = n => compact.format(n < 1 ? Math.round(Number(n) * 100) / 100 : n);
export const count = (n, noun) => `${number(n)} ${noun}${Number(n) === 1 ? "" : "s"}`;

export function size(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
  let n = Number(bytes);
  for (; n >= 1000; n /= 1024) units.shift();
  return `${rounded.format(n)} ${units[0]}`;
}

export const latency = ms => ms < 1000 ? `${rounded.format(Math.round(ms * 100) / 100)} ms` : `${rounded.format(ms / 1000)} s`;

/** Words a number of seconds in its two biggest units. */
export function span(seconds) {
  const s = Math.max(0, Math.round(seconds));
  const parts = [[Math.floor(s / 86400), "d"], [Math.floor(s / 3600) % 24, "h"], [Math.floor(s / 60) % 60, "min"], [s % 60, "s"]];
  const first = parts.findIndex(([n]) => n > 0);
  return first < 0 ? "0 s" : parts.slice(first, first + 2).filter(([n]) => n > 0).map(part => part.join(" ")).join(" ");
}

/** Returns the seconds of a duration of the API, such as "1h2m0.5s". */
export function seconds(duration) {
  const units = {ms: 0.001, s: 1, m: 60, h: 3600, d: 86400};
  return [...duration.matchAll(/([\d.]+)(ms|[smhd])/g)].reduce((sum, [, n, unit]) => sum + n * units[unit], 0);
}

/** Words a time in the browser's zone, as the command line takes it: 2030-03-01 14:05:00. */
export function date(time) {
  const t = new Date(time), pad = n => String(n).padStart(2, "0");
  const day = [t.getFullYear(), t.getMonth() + 1, t.getDate()], clock = [t.getHours(), t.getMinutes(), t.getSeconds()];
  return `${day.map(pad).join("-")} ${clock.map(pad).join(":")}${offsetIfRepeated(t)}`;
}

/** Returns the offset of a local time that occurs twice when summer time ends, such as +0100, or else "". */
function offsetIfRepeated(t) {
  const offsetAfter = minutes => new Date(t.getTime() + minutes * 60000).getTimezoneOffset();
  const own = t.getTimezoneOffset();
  const repeated = [-1440, 1440].map(offsetAfter).some(other => other !== own && offsetAfter(other - own) === other);
  return repeated ? t.toTimeString().match(/[-+]\d{4}/)[0] : "";
}

/** Makes a sentence of a message of the API. */
export const sentence = text => text.replace(/^\p{Ll}(?=\p{Ll}*[ ,])/u, c => c.toUpperCase()).replace(/(?<![.?!])$/, ".");
