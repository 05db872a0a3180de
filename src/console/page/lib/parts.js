// The building blocks that the views share.
import { h } from "./dom.js";
import * as format from "./format.js";
import { href, hrefWith, replaceParams, setParams } from "./route.js";

const PLACEMENT_REGION = 1;

export const dim = (...content) => h("span.dim", null, content);
// `tone` is "good", "warn", "bad" or "plain".
export const badge = (text, tone = "plain") => h("span.badge", { className: tone }, text);
export const notice = (tone, ...content) => h("div.notice", { className: tone }, content);
export const empty = (text) => h("p.empty", null, text);
export const link = (text, view, params) => h("a", { href: href(view, params) }, text);
export const nodeLink = (name) => (name ? link(name, "node", { name }) : dim("–"));
export const regionLink = (id) =>
  (id === PLACEMENT_REGION ? "placement" : id ? link(String(id), "region", { id }) : dim("–"));
export const joined = (items, separator = ", ") => items.map((item, i) => [i > 0 && separator, item]);
export const timeOf = (ms) => h("time", { title: `${format.dateTime(ms)} UTC` }, format.time(ms));

// Shows text in which commands are between backticks, as they are in the node's messages.
export const prose = (text) =>
  text.split("`").map((part, i) => (i % 2 ? h("code", null, part) : part));

export const section = (title, aside, ...content) => h("section", null,
  h("header", null, h("h2", null, title), h("span.aside", null, aside)), content);

export const tiles = (...items) => h("dl.tiles", null, items);
export const tile = (label, value, detail, tone) => h("div.card", null,
  h("dt", null, label), h("dd.value", { className: tone }, value), h("dd.dim", null, detail));

// Shows a fraction as a bar under its label.
export const meter = (fraction, label, tone) => h("div.meter", { className: tone }, label,
  h("div.track", null, h("div", { style: { width: `${100 * Math.min(1, fraction || 0)}%` } })));

// Says which nodes are missing from an answer that was gathered from all of them.
export const unreachable = (names) => names?.length > 0 &&
  notice("warn", `No answer from ${names.join(", ")}, so this view is incomplete.`);

// Shows a table. A column has a `title` and a `cell(row)`. It may have a `kind`, which is a class
// such as "number" or "wrap", and a `sort` value that its heading puts into the URL.
export function table({ columns, rows, rowKey, whenEmpty, sortedBy }) {
  if (rows.length === 0) return h("div.card", null, empty(whenEmpty));
  const heading = ({ title, kind, sort }) => h("th",
    { scope: "col", className: kind, "aria-sort": sort && sort === sortedBy ? "other" : undefined },
    sort ? h("a", { href: hrefWith({ sort, offset: "" }) }, title) : title);
  const line = (row) => h("tr", { key: rowKey?.(row) },
    columns.map(({ kind, cell }) => h("td", { className: kind }, cell(row))));
  return h("div.card.table", null, h("table", null,
    h("thead", null, h("tr", null, columns.map(heading))), h("tbody", null, rows.map(line))));
}
export const column = (title, cell, kind) => ({ title, cell, kind });
export const numberColumn = (title, cell, sort) => ({ title, cell, kind: "number", sort });

// The controls below edit the URL's parameter `name`. A change returns to the first page.
const FIRST_PAGE = { offset: "", before: "" };
export const toolbar = (...controls) => h("div.toolbar", null, controls);

export const searchBox = (params, name, label) => h("input", {
  type: "search", name, placeholder: label, "aria-label": label, spellcheck: false,
  autocomplete: "off", value: params[name] ?? "",
  oninput: (event) => replaceParams({ [name]: event.target.value, ...FIRST_PAGE }),
});

// `choices` are pairs of a value and its text. The first is the default.
export const dropdown = (params, name, label, choices) => h("select", {
  name, "aria-label": label, value: params[name] ?? choices[0][0],
  onchange: (event) => setParams({ [name]: event.target.value, ...FIRST_PAGE }),
}, choices.map(([value, text]) => h("option", { key: value, value }, text)));

export function nodeDropdown(params, names, name = "node", all = "All nodes") {
  const choices = [...new Set([...names, params[name]])].filter(Boolean).sort(format.byName);
  return dropdown(params, name, name, [["", all], ...choices.map((node) => [node, node])]);
}

export const tabs = (params, name, label, choices) => h("nav.tabs", { "aria-label": label },
  choices.map(([value, text]) => h("a", {
    href: hrefWith({ [name]: value, ...FIRST_PAGE }),
    "aria-current": String(value === (params[name] ?? choices[0][0])),
  }, text)));
