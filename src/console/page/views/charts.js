// The history of all nodes, in dashboards by subject.
import { findingNotices } from "../lib/health.js";
import { charts, loadHistory, missingHistory, nodeNames } from "../lib/history.js";
import { dim, nodeDropdown, tabs, toolbar } from "../lib/parts.js";

// The first dashboard has the series that tell the common causes of trouble apart.
const DASHBOARDS = new Map([
  ["Summary", ["writes", "write_p99", "reads", "read_p99", "log_sync_p99", "cpu", "elections", "leaders"]],
  ["Requests", ["writes", "reads", "write_p50", "read_p50", "write_p99", "read_p99", "queries", "query_p99",
    "errors", "region_errors", "busy_errors"]],
  ["Transactions", ["conflicts", "deadlocks", "lock_waiters", "lock_wait_p99"]],
  ["Raft", ["commit_p99", "apply_p99", "elections", "leader_changes", "leaders", "replicas",
    "disconnected_peers", "unavailable_regions", "under_replicated_regions"]],
  ["Storage", ["log_sync_p50", "log_sync_p99", "log_syncs", "log_bytes", "engine_stall", "compaction_debt",
    "engine_size", "disk_free"]],
  ["Hardware", ["cpu", "memory", "disk_free"]],
]);
const seriesOf = (params) => DASHBOARDS.get(params.dashboard) ?? DASHBOARDS.get("Summary");

export const title = "Charts";
export const hasTimeRange = true;

export const load = async (params) =>
  ({ series: seriesOf(params), history: await loadHistory(params, seriesOf(params)) });

export const render = ({ series, history }, params, cluster) => [
  toolbar(
    tabs(params, "dashboard", "Dashboard", [...DASHBOARDS.keys()].map((name) => [name, name])),
    nodeDropdown(params, nodeNames(history)), dim("Drag to zoom")),
  findingNotices(cluster, params.node),
  missingHistory(history),
  charts(history, series, params.node),
];
