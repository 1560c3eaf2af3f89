// Turns an object that Kubernetes has stored as protobuf into indented text. Fields that the schema lacks have their numbers.

import {decode, fromArray, toHex} from "./bytes.js";
import {schemaOf} from "./kubeschema.js";

const magic = "k8s\0", maxDepth = 32, shownHexBytes = 48;

// fieldsOf returns the fields of a message as [number, a BigInt or bytes], or null if the bytes are no message. Kubernetes
// writes no fields of a fixed size.
function fieldsOf(bytes) {
  let at = 0;
  function varint() {
    for (let n = 0n, shift = 0n; at < bytes.length && shift < 64n; shift += 7n) {
      n |= BigInt(bytes[at] & 127) << shift;
      if (bytes[at++] < 128) return n;
    }
    return null;
  }
  const fields = [];
  while (at < bytes.length) {
    const tag = Number(varint()), n = varint();
    if (n === null || tag < 8 || tag >= 1 << 14) return null;
    if (tag % 8 === 0) fields.push([tag >> 3, BigInt.asIntN(64, n)]);
    else if (tag % 8 === 2 && n <= bytes.length - at) fields.push([tag >> 3, bytes.subarray(at, at += Number(n))]);
    else return null;
  }
  return fields;
}

const isBytes = value => value instanceof Uint8Array;
const at = (value, ...path) => path.reduce((message, n) => isBytes(message) ? fieldsOf(message)?.findLast(([number]) => number === n)?.[1] : undefined, value);
const indented = lines => lines.map(line => "  " + line);

// scalar returns one line, or several for a text with line ends.
function scalar(value = new Uint8Array()) {
  if (!isBytes(value)) return String(value);
  const text = decode(value);
  if (text === null || /[\0-\x08\x0e-\x1f]/.test(text)) return `0x${toHex(value.subarray(0, shownHexBytes)).join("")}${value.length > shownHexBytes ? `… (${value.length} bytes)` : ""}`;
  return text.includes("\n") ? text.split("\n") : text || '""';
}

const entry = (name, content) => typeof content === "string" ? [`${name}: ${content}`] : content.length ? [`${name}:`, ...indented(content)] : [`${name}: {}`];

// content returns a value of a type as one line, or as a list of lines.
function content(value, type, depth) {
  if (!isBytes(value)) return type === "bool" ? String(value !== 0n) : scalar(value);
  switch (type) {
    case "text": return scalar(value);
    case "wrapped": return scalar(at(value, 1));
    case "port": return scalar(at(value, at(value, 1) ? 3 : 2));
    case "time": return new Date(Number(at(value, 1) ?? 0) * 1000 + Number(at(value, 2) ?? 0) / 1e6).toJSON()?.replace(".000", "") ?? scalar(value);
  }
  const looksLikeText = !type && /^[^\0-\x1f]*$/.test(decode(value) ?? "\0"), fields = !looksLikeText && depth < maxDepth && fieldsOf(value);
  return fields ? message(fields, schemaOf(type), depth + 1) : scalar(value);
}

function message(fields, schema, depth) {
  return [...Map.groupBy(fields, ([number]) => number)].flatMap(([number, group]) => {
    const {name = number, type, shape} = schema.get(number) ?? {}, values = group.map(([, value]) => value);
    if (shape === "{}") return entry(name, values.flatMap(pair => entry(scalar(at(pair, 1)), content(at(pair, 2), type, depth))));
    if (shape === "[]" || values.length > 1) {
      return entry(name, values.flatMap(value => [content(value, type, depth)].flat().map((line, i) => (i ? "  " : "- ") + line)));
    }
    return values[0].length === 0 ? [] : entry(name, content(values[0], type, depth)); // Kubernetes writes unset strings too
  });
}

/** Returns the text of a whole value, or null if it is no such object. */
export function kubernetesText(bytes) {
  if (fromArray(bytes.subarray(0, magic.length)) !== magic) return null;
  const envelope = bytes.subarray(magic.length), kind = at(envelope, 1, 2), object = at(envelope, 2), fields = isBytes(object) && fieldsOf(object);
  if (!isBytes(kind) || !fields) return null;
  return [...entry("apiVersion", scalar(at(envelope, 1, 1))), ...entry("kind", scalar(kind)), ...message(fields, schemaOf(decode(kind), true), 0)].join("\n");
}
