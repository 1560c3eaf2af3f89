// Converts a typed time for the API, which would take a time without a zone for UTC.

import {Problem, now} from "./api.js";
import {date} from "./format.js";

const local = /^(?:(\d{4}-\d\d-\d\d)|(today|yesterday))?(?:(?:^|T| at | )(\d\d?):(\d\d)(?::(\d\d))?)?$/i;
// The node parses a duration, and a time with a zone.
const independent = /^now$|^[\d.]+ ?(?![ap]m)[a-z][a-z\d. ]*$|:\d\d[.\d]* ?(Z|UTC|[+-]\d\d:?\d\d)$/i;

const invalid = detail => new Problem({code: "invalid-argument", detail});

/** Returns the value of the parameter since or until. With `end`, a time includes its whole second. */
export function moment(typed, end = false) {
  const text = typed?.trim();
  if (!text || independent.test(text)) return text || null;
  const [matched, day, word, hour = "0", minute = "00", second = "00"] = text.match(local) ?? [];
  if (!matched) throw invalid(`“${text}” is no time; write 10m, 14:05, yesterday 14:05 or 2030-03-01 14:05`);
  const base = new Date(now());
  if (word?.toLowerCase() === "yesterday") base.setDate(base.getDate() - 1);
  const wanted = `${day ?? date(base).slice(0, 10)} ${hour.padStart(2, "0")}:${minute}:${second}`;
  // The end of summer time repeats up to two hours.
  const first = Date.parse(wanted.replace(" ", "T"));
  const readings = [0, 30, 60, 120].map(minutes => first + minutes * 60_000).filter(ms => date(ms) === wanted)
    .map(ms => new Date(ms + (end ? 999 : 0)).toISOString());
  if (readings.length === 0) throw invalid(`${wanted} does not exist in your time zone`);
  if (readings.length > 1) throw invalid(`${wanted} occurs twice in your time zone; write ${readings.join(" or ")}`);
  return readings[0];
}
