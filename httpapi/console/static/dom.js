// Describes elements, and updates the page to match a description. No other file creates elements, and a string only ever
// becomes a text node or the value of an attribute.

const svgTags = new Set(["svg", "path", "line"]);
const properties = new Set(["value", "checked"]);
const descriptions = new WeakMap();
const roots = new Map();

const normalize = children => children.flat(Infinity).filter(c => c != null && c !== false && c !== "").map(c => c.tag ? c : String(c));

/**
 * Describes an element, as in h("p.note", {title: "a"}, "text"). The attributes are optional. Three are special: `key`
 * identifies the element among its siblings, `style` is an object, and `created` is called with a new element.
 */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const attributes = children[0]?.constructor === Object && !children[0].tag ? children.shift() : {};
  attributes.class = [...classes, attributes.class].filter(Boolean).join(" ") || null;
  return {tag, attributes, children: normalize(children)};
}

function setAttribute(element, name, value) {
  if (name === "key" || name === "created") return;
  if (name === "style") Object.assign(element.style, value);
  else if (name.startsWith("on") || properties.has(name)) element[name] = value ?? "";
  else if (value == null || value === false && !name.startsWith("aria-")) element.removeAttribute(name);
  else element.setAttribute(name, value === true && !name.startsWith("aria-") ? "" : value);
}

function create(wanted) {
  if (!wanted.tag) return document.createTextNode("");
  return svgTags.has(wanted.tag) ? document.createElementNS("http://www.w3.org/2000/svg", wanted.tag) : document.createElement(wanted.tag);
}

function update(node, wanted) {
  const before = descriptions.get(node);
  if (before === wanted) return;
  descriptions.set(node, wanted);
  if (!wanted.tag) {
    node.data = wanted;
    return;
  }
  patch(node, wanted.children);
  for (const name in {...before?.attributes, ...wanted.attributes}) {
    if (before?.attributes[name] !== wanted.attributes[name]) setAttribute(node, name, wanted.attributes[name]);
  }
  if (!before) wanted.attributes.created?.(node);
}

const identity = d => d?.tag ? `${d.tag} ${d.attributes.key ?? d.attributes.name ?? d.attributes.class?.split(" ")[0]}` : d && "text";

// patch reuses the elements that are there, so they keep their focus, selection and scroll position.
function patch(parent, children) {
  const unused = Map.groupBy(parent.childNodes, node => identity(descriptions.get(node)));
  const nodes = children.map(wanted => unused.get(identity(wanted))?.shift() ?? create(wanted));
  for (const rest of unused.values()) rest.forEach(node => node.remove());
  let next = parent.firstChild;
  nodes.forEach((node, i) => {
    update(node, children[i]);
    if (node === next) next = node.nextSibling;
    else parent.insertBefore(node, next);
  });
}

/** Keeps the content of an element equal to the result of render, until the returned function is called. */
export function mount(element, render) {
  roots.set(element, render);
  redraw();
  return () => roots.delete(element);
}

/** Updates the page at once. */
export function redraw() {
  for (const [element, render] of roots) patch(element, normalize([render()]));
}

/** Returns a new element that is not on the page. */
export function build(description) {
  const element = create(description);
  update(element, description);
  return element;
}
