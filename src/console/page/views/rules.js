// The placement rules, in the order in which they apply.
import { api } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { keyRange } from "../lib/keys.js";
import { badge, column, dim, joined, prose, searchBox, table, toolbar } from "../lib/parts.js";

export const title = "Rules";

export const load = ({ q }) => api("rules", { group: q });

// Returns a constraint in the words of `rutile rule set --on`.
function constraintWords({ key, op, values = [] }) {
  const not = op.startsWith("not") ? "!" : "";
  return op === "in" || op === "notIn" ? values.map((value) => `${key}${not}=${value}`) : [`${not}${key}`];
}

const nodes = ({ label_constraints: constraints = [] }) => (constraints.length === 0 ? dim("any")
  : joined(constraints.flatMap(constraintWords).map((word) => h("code", null, word))));

const spread = ({ location_labels: labels = [], isolation_level: level }) =>
  [labels.join(", ") || dim("–"), level && h("small", null, `at most one per ${level}`)];

const overrides = (rule) => h("div.badges", null,
  rule.group_override && badge("earlier groups"), rule.override && badge("earlier rules of its group"));

export const render = ({ rules, matched }, params) => [
  toolbar(searchBox(params, "q", "Find a group"),
    matched > rules.length && dim(`The first ${rules.length} of ${format.count(matched)}.`),
    dim(prose("`rutile rule list` shows whether they are satisfied"))),
  table({
    rows: rules, rowKey: (rule) => JSON.stringify([rule.group_id, rule.id]), whenEmpty: "No rule matches.",
    columns: [
      column("Group and rule", (rule) => [rule.group_id, h("small", null, rule.id)], "wrap"),
      column("Keys", ({ start, end }) => (start.text || end.text ? keyRange(start.text, end.text) : "all keys"), "wrap"),
      column("Replicas", (rule) => format.plural(rule.count, rule.role)),
      column("On nodes", nodes, "wrap"),
      column("Spread across", spread, "wrap"),
      column("Overrides", overrides),
    ],
  }),
];
