// Modal dialogs. The browser keeps the focus inside, and returns it afterwards.

import {Problem} from "./api.js";
import {build, h, mount, redraw} from "./dom.js";
import {failure} from "./problem.js";
import {button} from "./ui.js";

/** Returns an error about the user's input, for a dialog's run to throw. */
export const invalid = detail => new Problem({detail});

/**
 * Opens a form. body returns its content. run(fields) is called when the user submits it; the dialog closes unless run throws
 * or returns false. Without run there is nothing to cancel. With `danger` the focus begins on Cancel, and with `guard` the
 * dialog asks before it discards what the user has typed.
 */
export function dialog({title, body, submit, run, danger, guard, wide, closed}) {
  let busy = false, typed = false, error = null;
  const element = build(h("dialog", {class: wide && "wide", "aria-label": title}));

  function cancel() {
    if (busy) return;
    if (!guard || !typed) element.close();
    else ask("Discard your changes?", "They have not been saved.", "Discard", () => element.close());
  }

  function oninput() {
    typed = true;
    if (!error) return;
    error = null;
    redraw();
  }

  async function onsubmit(event) {
    event.preventDefault();
    if (busy) return;
    [busy, error] = [true, null];
    redraw();
    try {
      if (await run?.(event.target.elements) !== false) element.close();
    } catch (thrown) {
      if (!(thrown instanceof Problem)) reportError(thrown);
      error = thrown;
    }
    busy = false;
    redraw();
  }

  element.onkeydown = event => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) element.firstChild.requestSubmit();
    else if (event.key === "Escape") cancel();
    else return;
    event.preventDefault();
  };
  document.body.append(element);
  const unmount = mount(element, () => h("form", {onsubmit, oninput, "aria-busy": busy},
    h("h2", title),
    h("div.content", body()),
    error && failure(error),
    h("footer", run && button("Cancel", cancel), h("button.button", {type: "submit", class: danger ? "danger" : "primary", "aria-disabled": busy}, submit))));
  element.onclose = () => {
    unmount();
    element.remove();
    closed?.();
  };
  element.showModal();
  if (danger) element.querySelector("footer button").focus();
}

/** Asks before a destructive action. */
export function ask(title, text, submit, run) {
  dialog({title, body: () => h("p", text), submit, run, danger: true});
}
