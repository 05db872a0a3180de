// The time range of a view: either the last `range`, or the fixed interval `from` to `to`.
import { h } from "./dom.js";
import * as format from "./format.js";
import { hrefWith, setParams } from "./route.js";

const SECONDS = new Map([
  ["5m", 300], ["15m", 900], ["1h", 3600], ["6h", 21600], ["1d", 86400], ["2d", 172800]]);
const DEFAULT_RANGE = "15m";
const MAX_TIME_MS = 8.64e15;

// Returns {from, to} in Unix milliseconds if the range is fixed, and otherwise {name, seconds}.
function timeRange(params) {
  const [from, to] = [Number(params.from), Number(params.to)];
  if (from > 0 && to > from && to < MAX_TIME_MS) return { from, to };
  const name = SECONDS.has(params.range) ? params.range : DEFAULT_RANGE;
  return { name, seconds: SECONDS.get(name) };
}

// Returns the range as parameters of the routes for series, which use the node's clock.
export function seriesRange(params) {
  const { from, to, seconds } = timeRange(params);
  return seconds ? { range: 1000 * seconds } : { from, to };
}

// Returns the start of the range, and its end if it has one.
export function listRange(params) {
  const { from, to, seconds } = timeRange(params);
  return seconds ? { from: Date.now() - 1000 * seconds } : { from, to };
}

export const zoomTo = (from, to) => setParams({ from: Math.floor(from), to: Math.ceil(to) });

export function timeRangePicker(params) {
  const range = timeRange(params);
  const shifted = (steps, text, label) => {
    const by = Math.round(steps * (range.to - range.from));
    return h("a", { href: hrefWith({ from: range.from + by, to: range.to + by }), "aria-label": label },
      text);
  };
  return h("nav.tabs", { "aria-label": "Time range" },
    !range.name && [
      shifted(-0.5, "‹", "Earlier"),
      h("span", { "aria-current": "true" }, `${format.time(range.from)} – ${format.time(range.to)}`),
      shifted(0.5, "›", "Later"),
    ],
    [...SECONDS.keys()].map((name) => h("a", {
      href: hrefWith({ range: name, from: "", to: "", before: "" }),
      "aria-current": String(name === range.name),
    }, name)));
}
