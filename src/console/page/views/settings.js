// The settings that the nodes run with, and where each value comes from.
import { api } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { badge, column, dim, prose, searchBox, table, tabs, toolbar, unreachable } from "../lib/parts.js";

export const title = "Settings";

export const load = () => api("settings");

// Returns the distinct values of a setting, each with its origin and the nodes that have it.
function variants({ nodes }) {
  const found = new Map();
  for (const [name, { value, origin }] of Object.entries(nodes)) {
    const id = `${origin} ${value}`;
    if (!found.has(id)) found.set(id, { value, origin, names: [] });
    found.get(id).names.push(name);
  }
  return [...found.values()];
}

const FILTERS = new Map([
  ["changed", (setting) => variants(setting).some(({ origin }) => origin !== "default")],
  ["differing", (setting) => new Set(variants(setting).map(({ value }) => value)).size > 1],
]);

// The end of a setting's name gives the unit of its value.
const UNITS = [
  { suffix: "-bytes", plural: "bytes", show: format.bytes },
  { suffix: "-ms", plural: "milliseconds", show: (ms) => format.duration(ms / 1000) },
  { suffix: "-seconds", plural: "seconds", show: format.duration },
];

// Shows a number with its unit. That may round it, so the exact value is the tooltip.
function withUnit(name, value) {
  const unit = /^\d+$/.test(value) && UNITS.find(({ suffix }) => name.endsWith(suffix));
  return unit ? h("code", { title: `${value} ${unit.plural}` }, unit.show(Number(value))) : h("code", null, value);
}

const values = (setting) => variants(setting).map(({ value, origin, names }, _, all) => h("div", null,
  all.length > 1 && dim(`${names.join(", ")}: `),
  value === "" ? dim("unset") : withUnit(setting.name, value), " ", origin !== "default" && badge(origin)));

export function render(answer, params) {
  const text = (params.q ?? "").toLowerCase();
  const rows = answer.settings.filter(FILTERS.get(params.show) ?? Boolean)
    .filter(({ name, description }) => `${name} ${description}`.toLowerCase().includes(text));
  return [
    toolbar(searchBox(params, "q", "Find a setting"),
      tabs(params, "show", "Settings", [["", "All"], ["changed", "Changed"], ["differing", "Differing"]]),
      dim(prose("Change them with `rutile config set`"))),
    unreachable(answer.unreachable),
    table({
      rows, rowKey: (setting) => setting.name, whenEmpty: "No setting matches.",
      columns: [
        column("Setting", (setting) => h("code", null, setting.name)),
        column("Value", values, "wrap wide"),
        column("Description", (setting) => dim(prose(setting.description)), "wrap"),
      ],
    }),
  ];
}
