// Shows what is wrong, what to do about it, and where the evidence is.
import { h } from "./dom.js";
import * as format from "./format.js";
import { wholeKey } from "./keys.js";
import { badge, dim, joined, link, notice, prose } from "./parts.js";

function evidence({ kind, node, region, series }) {
  return [
    kind === "hot_key" && link("Heat map", "heatmap", { kind: series === "reads" ? series : "" }),
    region && link(`Region ${region}`, "region", { id: region }),
    node && link(`Node ${node}`, "node", { name: node }),
    node && link("Events", "events", { node }),
  ].filter(Boolean);
}

const kindName = ({ kind }) => kind.replaceAll("_", " ");
// A flapping node's text has a time span of its own.
const findingSpan = ({ kind }) => kind !== "flapping_node" && dim(" in the last 30 s");

// A finding quotes its key, which is then shown as in the other views.
const description = ({ what, key }) => (key ? joined(what.split(`"${key.text}"`), wholeKey(key.text)) : what);

const entry = (tone, label, span) => (item) => notice(tone,
  h("span.links", null, joined(evidence(item), " · ")),
  h("b", null, h("span", { className: tone }, `${label(item)}: `), description(item)), span?.(item),
  item.do && h("p", null, prose(format.sentence(item.do))));

// Findings come first, because they are the likely causes of the problems.
export function healthNotices({ findings = [], problems = [], warnings = [] }) {
  const notices = [
    ...findings.map(entry("warn", (item) => format.sentence(kindName(item)), findingSpan)),
    ...problems.map(entry("bad", () => "Problem")),
    ...warnings.map(entry("warn", () => "Warning")),
  ];
  return notices.length > 0 && h("div.stack.health", null, notices);
}

// Shows the cluster's findings, or only those about `node`.
export const findingNotices = ({ findings }, node) =>
  healthNotices({ findings: findings.filter((finding) => !node || finding.node === node) });

// Returns a badge for each kind of trouble that the cluster currently sees on a node.
export function troubleBadges({ findings, problems, warnings }, node) {
  const badges = (items, tone) => [...new Set(items.filter((item) => item.node === node).map(kindName))]
    .map((name) => badge(name, tone));
  return [...badges(problems, "bad"), ...badges([...findings, ...warnings], "warn")];
}
