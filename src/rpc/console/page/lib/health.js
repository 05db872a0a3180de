// Shows what is wrong, what to do about it, and where the evidence is.
import { h } from "./dom.js";
import * as format from "./format.js";
import { joined, link, notice, prose } from "./parts.js";

function evidence({ kind, node, region, series }) {
  return [
    kind === "hot_key" && link("Heat map", "heatmap", { kind: series === "reads" ? series : "" }),
    region && link(`Region ${region}`, "region", { id: region }),
    node && link(`Node ${node}`, "node", { name: node }),
    node && link("Events", "events", { node }),
  ].filter(Boolean);
}

const entry = (tone, label) => (item) => notice(tone,
  h("span.links", null, joined(evidence(item), " · ")),
  h("b", null, h("span", { className: tone }, `${label(item)}: `), item.what),
  item.do && h("p", null, prose(format.sentence(item.do))));

// Findings come first, because they are the likely causes of the problems.
export function healthNotices({ findings = [], problems, warnings }) {
  const notices = [
    ...findings.map(entry("warn", ({ kind }) => format.sentence(kind.replaceAll("_", " ")))),
    ...problems.map(entry("bad", () => "Problem")),
    ...warnings.map(entry("warn", () => "Warning")),
  ];
  return notices.length > 0 && h("div.stack.health", null, notices);
}
