// The requests that exceeded --slow-request-ms, and the stages in which they spent their time.
import { api } from "../lib/api.js";
import { color, swatch } from "../lib/chart.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import {
  column, dim, dropdown, nodeDropdown, nodeLink, numberColumn, regionLink, section, table, timeOf,
  toolbar, unreachable,
} from "../lib/parts.js";
import { listRange } from "../lib/time_range.js";

const MAX_ROWS = 100;
const STAGES = new Map([
  ["work", "validating and reading from RocksDB"],
  ["latch", "waiting for requests on the same keys"],
  ["lock", "waiting for a transaction's lock"],
  ["lease", "waiting for a leader or ReadIndex"],
  ["queue", "waiting for the region's thread or a leader"],
  ["replicate", "waiting for a quorum's disks"],
  ["apply", "applying to RocksDB"],
]);
const stageIndex = (name) => [...STAGES.keys(), name].indexOf(name);

export const title = "Slow requests";
export const hasTimeRange = true;

export const load = () => api("slow-requests");

const sum = (items) => items.reduce((total, { seconds }) => total + seconds, 0);
const longestFirst = (items) => items.toSorted((a, b) => b.seconds - a.seconds);

function groupBy(items, field) {
  const values = [...new Set(items.map((item) => item[field]))].sort(format.byName);
  return values.map((value) => [value, items.filter((item) => item[field] === value)]);
}

const stageColumns = (stagesOf) => [
  column("Time by stage", (row) => h("div.track.thick", null, stagesOf(row).map(({ name, seconds }) => h("div", {
    title: `${name}: ${format.duration(seconds)}`,
    style: { width: `${100 * seconds / sum(stagesOf(row))}%`, background: color(stageIndex(name)) },
  })))),
  column("Longest stages", (row) => longestFirst(stagesOf(row)).slice(0, 2).map(({ name, seconds }, i) =>
    (i === 0 ? [swatch(stageIndex(name)), `${name} ${format.duration(seconds)}`]
      : dim(`, ${name} ${format.duration(seconds)}`))), "wrap"),
];

const meanStages = (requests) => groupBy(requests.flatMap(({ stages }) => stages), "name")
  .map(([name, stages]) => ({ name, seconds: sum(stages) / requests.length }))
  .sort((a, b) => stageIndex(a.name) - stageIndex(b.name));

const nodeTable = (requests) => table({
  rows: groupBy(requests, "node").map(([node, own]) => ({ node, own, stages: meanStages(own) })),
  rowKey: (row) => row.node,
  columns: [
    column("Node", (row) => nodeLink(row.node)),
    numberColumn("Requests", (row) => format.count(row.own.length)),
    numberColumn("Mean", (row) => format.duration(sum(row.own) / row.own.length)),
    ...stageColumns((row) => row.stages),
  ],
});

const requestTable = (rows) => table({
  rows, rowKey: (row) => `${row.node} ${row.time_ms} ${row.seconds}`,
  whenEmpty: "No request in this time range took longer than the setting slow-request-ms.",
  columns: [
    column("Time", (row) => timeOf(row.time_ms)), column("Node", (row) => nodeLink(row.node)),
    column("Call", (row) => row.call), column("Region", (row) => regionLink(row.region)),
    numberColumn("Duration", (row) => format.duration(row.seconds)),
    ...stageColumns((row) => row.stages),
  ],
});

export function render(answer, params) {
  const { from, to = Infinity } = listRange(params);
  const requests = answer.requests.filter(({ time_ms, node }) =>
    from <= time_ms && time_ms <= to && (!params.node || node === params.node));
  const listed = (params.order === "longest" ? longestFirst(requests) : requests).slice(0, MAX_ROWS);
  return [
    toolbar(nodeDropdown(params, answer.requests.map(({ node }) => node)),
      dropdown(params, "order", "Order", [["", "Newest first"], ["longest", "Longest first"]]),
      dim(`${listed.length} of ${format.plural(requests.length, "request")}`)),
    unreachable(answer.unreachable),
    requests.length > 0 && section("By node", null, nodeTable(requests), h("div.legend", null,
      [...STAGES].map(([name, meaning], i) => h("span", null, swatch(i), name, dim(`: ${meaning}`))))),
    section("Requests", null, requestTable(listed)),
  ];
}
