// The dialog that creates or edits a key.

import {fromText, parse, show, toHex} from "./bytes.js";
import {dialog, invalid} from "./dialog.js";
import {difference} from "./diff.js";
import {h, redraw} from "./dom.js";
import {date, size} from "./format.js";
import {keptExpiry, put, read} from "./store.js";
import {checkbox, choice, code, input, labelled, notice, toast} from "./ui.js";
import {isJSON, textOf} from "./value.js";

const maxTextBytes = 1 << 20, maxHexBytes = 64 << 10, maxFileBytes = 32 << 20;

/** Awaits a conditional change, and words the failure of its condition. */
export const ifUnchanged = change => change.catch(error => {
  throw error.code === "precondition-failed" ? invalid("Somebody has changed this key meanwhile, so nothing was done. Look at it again.") : error;
});

// A Draft is a value that the user edits as text, as hexadecimal digits, or by choosing a file.
class Draft {
  form;
  text = "";
  #bytes;
  #newline = "\n";

  constructor(bytes) {
    this.#bytes = bytes;
    ["Text", "Hex", "File"].some(form => this.use(form, bytes));
  }

  // use changes the form, unless the form can't hold the bytes. A text area turns every line ending into \n, so it can't
  // hold mixed ones.
  use(form, bytes) {
    if (form === "Text") {
      const text = bytes.length > maxTextBytes ? null : textOf(bytes);
      if (text === null || text.includes("\r") && /\r(?!\n)|(?<!\r)\n/.test(text)) return false;
      [this.text, this.#newline] = [text.replaceAll("\r", ""), text.includes("\r") ? "\r\n" : "\n"];
    } else if (form === "Hex") {
      if (bytes.length > maxHexBytes) return false;
      this.text = toHex(bytes).join(" ").replace(/(.{47}) /g, "$1\n");
    }
    [this.form, this.#bytes] = [form, bytes];
    return true;
  }

  get bytes() {
    if (this.form === "File") return this.#bytes;
    if (this.form === "Text") return new TextEncoder().encode(this.text.replaceAll("\n", this.#newline));
    const digits = this.text.replace(/\s/g, "");
    if (digits.length % 2 || /[^0-9a-f]/i.test(digits)) throw invalid("Write each byte as two hexadecimal digits, such as 00 or ff.");
    return Uint8Array.from(digits.match(/../g) ?? [], pair => parseInt(pair, 16));
  }
}

function conflictPanel({theirs, shown}) {
  return h("div.conflict", {created: element => queueMicrotask(() => element.scrollIntoView())},
    notice("warn", h("strong", theirs ? `Somebody else has written revision ${theirs.mod_revision}. ` : "Somebody has deleted this key. "),
      "Nothing was saved.", theirs && " Your value would change theirs like this:"),
    shown,
    checkbox(theirs ? `Overwrite revision ${theirs.mod_revision}` : "Create the key again", {name: "overwrite", key: theirs?.mod_revision ?? 0, required: true}));
}

const holdsJSON = bytes => Boolean(bytes) && isJSON(textOf(bytes) ?? "");

const brokenPanel = () => h("div.conflict", {key: "broken", created: element => queueMicrotask(() => element.scrollIntoView())},
  notice("warn", h("strong", "The stored value is valid JSON, and yours is not. "), "Nothing was saved."),
  checkbox("Replace it all the same", {name: "broken", required: true}));

function editor(key, item, saved) {
  if (document.querySelector("dialog[open]")) return; // the user has asked again while the value was loading
  const draft = new Draft(item?.bytes ?? new Uint8Array());
  let type = item?.content_type ?? "", keep = true, hint = null, conflict = null, broken = false;
  const replaced = () => conflict ? conflict.theirs : item; // the version that a save replaces, or null
  const ends = () => Boolean(replaced()?.lease || replaced()?.expires_at), keeps = () => keep && ends();
  const update = change => async event => {
    [hint, broken] = [null, false];
    try {
      return await change(event);
    } catch (error) {
      hint = error.message;
    } finally {
      redraw();
    }
  };
  const switchForm = update(form => {
    if (!draft.use(form, draft.bytes)) throw invalid(form === "Text" ? "This value is too big for text, is binary, or has mixed line endings." : "This value is too big for Hex.");
  });
  const takeFile = update(async file => {
    if (file.size > maxFileBytes) throw invalid(`The file has ${size(file.size)}. No cluster takes more than ${size(maxFileBytes)}.`);
    draft.use("File", new Uint8Array(await file.arrayBuffer()));
    type = file.type || type;
    return true;
  });
  let taken; // a promise that is true once the draft has the bytes of the chosen file
  const chooseFile = ({target: {files: [file]}}) => void (taken = file && takeFile(file));

  const body = () => [
    item ? h("p", code(show(key))) : labelled("Key", input("key", {class: "mono", required: true, value: show(key), oninput: update(() => conflict = null)}),
      "Slashes make directories. Write any byte as \\x00 to \\xff."),
    h("div.field", {key: "value"},
      h("div.between", h("label", {for: "value"}, "Value"), choice("Form of the value", ["Text", "Hex", "File"].map(form => [form, form]), draft.form, switchForm)),
      draft.form === "File" ? h("div.file", h("input", {id: "value", type: "file", onchange: chooseFile}), `The value has ${size(draft.bytes.length)}.`)
        : h("textarea.mono", {
          id: "value", key: draft.form, name: "value", rows: conflict ? 5 : 12, spellcheck: "false", autofocus: Boolean(item),
          created: element => void (element.value = draft.text), oninput: update(event => draft.text = event.target.value),
        }),
      h("small.warning", hint ?? (draft.form === "Text" && /\bjson\b/i.test(type) && !isJSON(draft.text) && "This is not valid JSON."))),
    h("div.pair",
      labelled("Content type", input("type", {
        value: type, placeholder: "none", list: "types", pattern: "[ -~]*", title: "A content type has only ASCII characters.", oninput: update(event => type = event.target.value),
      })),
      labelled("Expires after", input("ttl", {
        placeholder: keeps() ? "as before" : "never, or such as 30s, 12h, 7d", disabled: keeps(), oninput: ({target}) => void (keep = target.value === "" && !ends()),
      }))),
    h("datalist", {id: "types"}, ["application/json", "application/yaml", "text/plain"].map(value => h("option", {value}))),
    ends() && checkbox(replaced().lease ? `Keep the lease ${replaced().lease}` : `Keep the expiry on ${date(replaced().expires_at)}`,
      {name: "keep", checked: keep, onchange: update(event => keep = event.target.checked)}),
    conflict && conflictPanel(conflict),
    broken && brokenPanel(),
  ];

  async function run(fields) {
    if (fields.value.files?.length && !await taken) throw invalid("The file could not be loaded. Choose another one.");
    const target = item ? key : parse(fields.key.value), {bytes} = draft;
    broken = holdsJSON(replaced()?.bytes) && !holdsJSON(bytes);
    if (broken && !fields.broken?.checked) return false;
    const mine = {bytes, size: bytes.length, content_type: type.trim()};
    try {
      await put(target, replaced(), mine, keeps() ? keptExpiry(replaced()) : {ttl: fromText(fields.ttl.value.trim()) || null});
    } catch (error) {
      if (error.code !== "precondition-failed") throw error;
      const theirs = await read(target);
      conflict = {theirs, shown: theirs && difference(theirs, mine)};
      return false;
    }
    toast("Saved");
    saved(target);
  }

  dialog({title: item ? "Edit the key" : "New key", submit: "Save", body, run, wide: true, guard: true});
  const name = document.querySelector("dialog input[name=key]");
  name?.setSelectionRange(name.value.length, name.value.length);
}

/** Both call saved with the key. createKey proposes a beginning of the key, and editKey needs the whole value. */
export const createKey = (beginning, saved) => editor(beginning, null, saved);
export const editKey = (item, saved) => editor(item.key, item, saved);
