// Which keys are read and written, over time.
import { api } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { heatMap } from "../lib/heat_map.js";
import { missingHistory } from "../lib/history.js";
import { wholeKey } from "../lib/keys.js";
import {
  column, dim, empty, meter, nodeLink, numberColumn, regionLink, section, table, tabs, toolbar,
} from "../lib/parts.js";
import { seriesRange } from "../lib/time_range.js";

const COLUMNS = 120;

export const title = "Heat map";
export const hasTimeRange = true;

export const load = (params) =>
  api("heatmap", { kind: params.kind ?? "writes", ...seriesRange(params), points: COLUMNS });

const hotKeyTable = ({ hot_keys: rows, kind }) => table({
  rows, rowKey: (row) => row.key.hex, whenEmpty: "No single key stands out.",
  columns: [
    column("Key", (row) => wholeKey(row.key.text), "wrap"),
    column(`Share of all ${kind}`, (row) => meter(row.share, format.percent(row.share))),
    numberColumn("Requests", (row) => format.rate(row.per_second)),
    column("Region", (row) => regionLink(row.region)),
    column("Node", (row) => nodeLink(row.node)),
  ],
});

export const render = (map, params) => [
  toolbar(tabs(params, "kind", "Requests", [["writes", "Writes"], ["reads", "Reads"]]),
    dim(`Estimated from samples. A cell is the mean of ${format.age(map.step_ms / 1000)}.`)),
  missingHistory(map),
  map.rows.some(({ values }) => values.some(Boolean)) ? heatMap(map)
    : h("div.card", null, empty(`No ${map.kind} were sampled in this time range.`)),
  section("Hot keys", "Means over the time range", hotKeyTable(map)),
];
