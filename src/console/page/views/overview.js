// The health of the cluster, what to do about it, and its most telling figures.
import { api } from "../lib/api.js";
import * as format from "../lib/format.js";
import { healthNotices } from "../lib/health.js";
import { charts, loadHistory } from "../lib/history.js";
import { link, notice, section, tile, tiles } from "../lib/parts.js";
import { listRange } from "../lib/time_range.js";
import { eventTable } from "./events.js";
import { loadNodes, nodeTable } from "./nodes.js";

const SERIES = ["writes", "write_p99", "reads", "read_p99"];
const EVENTS = 8;

export const title = "Overview";
export const hasTimeRange = true;

export async function load(params, cluster) {
  // The series that led to a finding come first, and displace the last of the usual ones.
  const evidence = cluster.findings.map((finding) => finding.series).filter(Boolean);
  const series = [...new Set([...evidence, ...SERIES])].slice(0, SERIES.length);
  const [history, { nodes }, { events }] = await Promise.all([
    loadHistory(params, series), loadNodes(), api("events", { ...listRange(params), limit: EVENTS })]);
  return { series, history, nodes, events };
}

function summary({ nodes, regions, replicas, bytes, moves }, loads) {
  const rates = loads.map((load) => load?.requests).filter(Number.isFinite);
  const requests = rates.length > 0 ? rates.reduce((sum, rate) => sum + rate) : null;
  const regionTile = (label, state, tone) => tile(label, format.count(regions[state]),
    link("regions", "regions", { state }), regions[state] > 0 && tone);
  return tiles(
    tile("Nodes up", `${nodes.up} of ${nodes.total}`, link("nodes", "nodes"), nodes.up < nodes.total && "bad"),
    tile("Regions", format.count(regions.total), `target: ${format.plural(replicas, "replica")}`),
    regionTile("Unavailable", "unavailable", "bad"),
    regionTile("Under-replicated", "under_replicated", "warn"),
    tile("Requests", format.rate(requests), link("last 10 s", "charts")),
    tile("Data", format.bytes(bytes), link(format.plural(moves, "move"), "operations")));
}

// A cluster with a single node or zone is not expected to survive its loss.
function survival({ levels }) {
  const isAtRisk = levels.some((level) => !level.survives && level.domains > 1);
  const tone = levels.every((level) => level.survives) ? "good" : isAtRisk ? "warn" : "";
  return notice(tone, levels.map((level) => `${format.sentence(level.summary)}.`).join(" "));
}

export const render = ({ series, history, nodes, events }, params, cluster) => [
  healthNotices(cluster) || notice("good", "All nodes are up, and all regions are fully replicated."),
  survival(cluster.survival),
  summary(cluster, nodes.map((node) => node.load)),
  charts(history, series),
  section("Nodes", `Cluster ${cluster.cluster_id} · placement leader: ${cluster.placement_leader ?? "none"}`,
    nodeTable(nodes, cluster)),
  section("Latest events", link("All events", "events"), eventTable(events)),
];
