// Loads time series, and shows each as a chart with one line for each node.
import { api } from "./api.js";
import { chart, latest } from "./chart.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { notice } from "./parts.js";
import { seriesRange } from "./time_range.js";

const UNITS = {
  per_second: format.rate, seconds: format.duration, bytes: format.bytes,
  bytes_per_second: format.byteRate, ratio: format.percent, count: format.count,
};
const SAMPLE_MS = 10000;
const REQUEST_SERIES = ["reads", "writes", "queries"];

export const loadHistory = (params, series) =>
  api("history", { ...seriesRange(params), series: series.join() });

// Returns a map from each node's name to its load in its last sample. Tables show this and not the
// heartbeats' figures, which are measured differently and would disagree with the charts.
export async function loadLatest() {
  const { series } = await api("history",
    { range: 2 * SAMPLE_MS, series: [...REQUEST_SERIES, "write_p99", "read_p99"].join() });
  return new Map(Object.keys(series.reads.nodes).map((name) => {
    const value = (id) => latest(series[id].nodes[name]) ?? NaN;
    const requests = REQUEST_SERIES.reduce((sum, id) => sum + value(id), 0);
    return [name, { requests, write_p99: value("write_p99"), read_p99: value("read_p99") }];
  }));
}

// Says why the nodes that did not answer are missing from a history or a heat map.
export const missingHistory = ({ unreachable: names }) => names.length > 0 && notice("warn",
  `No answer from ${names.join(", ")}. Each node stores its own history, so even its past is missing `,
  "here until it answers again.");

// Says what one value of a series covers.
function stepNote(id, stepMs) {
  const step = format.age(stepMs / 1000);
  if (stepMs === SAMPLE_MS) return `${step} samples`;
  return `${id.endsWith("_p99") ? "peak" : "mean"} of each ${step}`;
}

// Returns the start of each step of a history or a heat map.
export const stepTimes = ({ from_ms, to_ms, step_ms }) =>
  Array.from({ length: Math.ceil((to_ms - from_ms) / step_ms) }, (_, i) => from_ms + i * step_ms);

// Unreachable nodes are included, so that no node changes its color while another is down.
export function nodeNames(history) {
  const reached = Object.values(history.series).flatMap(({ nodes }) => Object.keys(nodes));
  return [...new Set([...reached, ...history.unreachable])].sort(format.byName);
}

// Shows the given series, of all nodes or only of `node`.
export function charts(history, series, node) {
  const times = stepTimes(history);
  const names = nodeNames(history);
  return h("div.charts", null, series.filter((id) => history.series[id]).map((id) => {
    const { title, unit, nodes } = history.series[id];
    const lines = names.map((name, index) => ({ name, index, values: nodes[name] ?? [] }));
    return chart({
      title, times, from: history.from_ms, to: history.to_ms, unit: UNITS[unit] ?? format.compact,
      note: stepNote(id, history.step_ms), lines: lines.filter(({ name }) => !node || name === node),
    });
  }));
}
