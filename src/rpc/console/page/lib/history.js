// Loads time series, and shows each as a chart with one line for each node.
import { api } from "./api.js";
import { chart } from "./chart.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { seriesRange } from "./time_range.js";

const UNITS = {
  per_second: format.rate, seconds: format.duration, bytes: format.bytes,
  bytes_per_second: format.byteRate, ratio: format.percent, count: format.count,
};

export const loadHistory = (params, series) =>
  api("history", { ...seriesRange(params), series: series.join() });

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
      lines: lines.filter(({ name }) => !node || name === node),
    });
  }));
}
