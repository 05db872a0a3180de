// Describes a page as a tree of plain objects, and updates the document to match it.
//
// An update changes only what differs, so focus, typed text, selections and scroll positions
// survive a refresh. Strings always become text nodes; nothing is ever parsed as markup.

// Describes an element. `selector` is a tag with optional classes, as in "td.number". In `props`,
// a name with a dash is an attribute, `key` identifies an item of a list, `style` holds CSS
// properties, and the others are properties of the element. Null and false children are skipped.
export function h(selector, props, ...children) {
  const [tag, ...classes] = selector.split(".");
  const { key, className, ...rest } = props ?? {};
  rest.className = [...classes, className].filter(Boolean).join(" ");
  return { tag, key, props: rest, children };
}

// The key and the props with which each node was last rendered.
const rendered = new WeakMap();

// Yields each child with its key, which is its position unless it names one.
function* keyed(children, prefix = "") {
  for (const [i, child] of children.entries()) {
    if (Array.isArray(child)) yield* keyed(child, `${prefix}${i}.`);
    else if (child !== null && child !== undefined && child !== false) {
      yield [`${prefix}${child.key ?? i}:${child.tag ?? ""}`, child];
    }
  }
}

function setProp(element, name, value) {
  if (name.includes("-") || name === "title") {
    if (value === undefined) element.removeAttribute(name);
    else element.setAttribute(name, value);
  } else if (name === "style") {
    element.style.cssText = "";
    for (const entry of Object.entries(value ?? {})) element.style.setProperty(...entry);
  } else if (name !== "value" || element !== document.activeElement) {
    element[name] = value ?? "";
  }
}

function update(node, key, child) {
  const before = rendered.get(node)?.props ?? {};
  rendered.set(node, { key, props: child.props });
  if (!child.tag) {
    if (node.data !== String(child)) node.data = String(child);
    return;
  }
  // A custom element renders its own content.
  if (!child.tag.includes("-")) patch(node, child.children);
  for (const name of Object.keys({ ...before, ...child.props })) {
    const current = name === "value" ? node.value : before[name];
    if (current !== child.props[name]) setProp(node, name, child.props[name]);
  }
}

// Makes the content of `parent` match `children`.
export function patch(parent, children) {
  const wanted = [...keyed(children)];
  const keys = new Set(wanted.map(([key]) => key));
  const kept = new Map();
  for (const node of [...parent.childNodes]) {
    const key = rendered.get(node)?.key;
    if (keys.delete(key)) kept.set(key, node);
    else node.remove();
  }
  for (const [i, [key, child]] of wanted.entries()) {
    const node = kept.get(key) ?? (child.tag ? document.createElement(child.tag) : new Text());
    kept.delete(key);
    if (parent.childNodes[i] !== node) parent.insertBefore(node, parent.childNodes[i] ?? null);
    update(node, key, child);
  }
}

// Returns the current value of a color that style.css defines, for drawing on a canvas.
export const themeColor = (name) => getComputedStyle(document.body).getPropertyValue(name).trim();
