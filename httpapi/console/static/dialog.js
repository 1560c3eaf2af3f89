// Modal dialogs. The browser keeps the focus inside, and returns it afterwards.

import {Problem} from "./api.js";
import {build, h, mount, redraw} from "./dom.js";
import {failure} from "./problem.js";
import {button} from "./ui.js";

/** Returns an error about the user's input, for a dialog's run to throw. */
export const invalid = detail => new Problem({detail});

// holdsWork has a function for each open dialog, which reports whether closing it would lose something.
const holdsWork = new Map();

/** Closes the dialogs of a view that the user has left, except those that hold work. */
export function closeDialogs() {
  for (const [element, holds] of holdsWork) {
    if (!holds()) element.close();
  }
}

addEventListener("beforeunload", event => {
  if ([...holdsWork.values()].some(holds => holds())) event.preventDefault();
});

// The first click of a double click can open a dialog below the pointer. The second must not confirm it.
function ignoreSecondClicks(element) {
  element.addEventListener("click", event => {
    if (event.detail < 2) return;
    event.preventDefault();
    event.stopPropagation();
  }, {capture: true});
}

/**
 * Opens a form. body returns its content. run(fields) is called when the user submits it; the dialog closes unless run throws
 * or returns false. Without run there is nothing to cancel. With `danger` the focus begins on Cancel, and with `guard` the
 * dialog asks before it discards what the user has typed. With `once` it shows something that can't be shown again.
 */
export function dialog({title, body, submit, run, danger, guard, once, wide, closed}) {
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
  holdsWork.set(element, () => element.open && (busy || once || guard && typed));
  document.body.append(element);
  const unmount = mount(element, () => h("form", {onsubmit, oninput, "aria-busy": busy},
    h("h2", title),
    h("div.content", body()),
    error && failure(error),
    h("footer", {created: ignoreSecondClicks}, run && button("Cancel", cancel), h("button.button", {type: "submit", class: danger ? "danger" : "primary", "aria-disabled": busy}, submit))));
  element.onclose = () => {
    holdsWork.delete(element);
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
