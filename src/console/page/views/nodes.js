// All nodes, with their state, load, resources and versions.
import { api } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { troubleBadges } from "../lib/health.js";
import { charts, loadHistory, loadLatest, missingHistory } from "../lib/history.js";
import {
  badge, column, dim, meter, nodeLink, notice, numberColumn, section, table,
} from "../lib/parts.js";

const SERIES = ["cpu", "memory", "disk_free", "leaders"];
const NEARLY_FULL = 0.85;

export const title = "Nodes";
export const hasTimeRange = true;

// Returns the response of the route `nodes`, in which each node also has its latest `load`.
export async function loadNodes() {
  const [answer, loads] = await Promise.all([api("nodes"), loadLatest()]);
  return { ...answer, nodes: answer.nodes.map((node) => ({ ...node, load: loads.get(node.name) })) };
}

export async function load(params) {
  const [answer, history] = await Promise.all([loadNodes(), loadHistory(params, SERIES)]);
  return { ...answer, history };
}

function nodeState({ name, health, state, disk, process, silent_seconds: silence }, cluster) {
  if (state === "gone") return badge("removed");
  if (health !== "up") {
    return [badge(health === "dead" ? "dead" : "disconnected", "bad"),
      silence !== null && h("small", null, `for ${format.age(silence)}`)];
  }
  if (disk !== "healthy") return badge(`disk ${disk}`, "bad");
  const badges = troubleBadges(cluster, name);
  if (!process) badges.unshift(badge("no answer", "warn"));
  if (state !== "serving") badges.unshift(badge(state, "warn"));
  return badges.length > 0 ? h("div.badges", null, badges) : badge(state, "good");
}

function usage(used, total, label) {
  if (!Number.isFinite(used) || !total) return dim("–");
  return meter(used / total, label, used / total > NEARLY_FULL && "warn");
}

const cpu = ({ process: p }) => usage(p?.cpu, p?.cpus, format.percent(p?.cpu / p?.cpus));
const memory = ({ process: p }) =>
  usage(p?.memory_bytes, p?.memory_limit_bytes, format.bytes(p?.memory_bytes));
function disk({ free_bytes: free, disk_bytes: size, bytes }) {
  const total = size || free + bytes;
  return usage(total - free, total, `${format.bytes(free)} free`);
}
const sorted = (nodes) => nodes.toSorted((a, b) => format.byName(a.name, b.name));

const NAME = column("Node", (node) => nodeLink(node.name), "wrap");

export const nodeTable = (nodes, cluster) => table({
  rows: sorted(nodes), rowKey: (node) => node.store_id, whenEmpty: "No nodes are known yet.",
  columns: [
    NAME, column("State", (node) => nodeState(node, cluster)),
    numberColumn("Uptime", (node) => format.age(node.process?.uptime_seconds)),
    column("CPU", cpu), column("Memory", memory), column("Disk", disk),
    numberColumn("Requests", (node) => format.rate(node.load?.requests)),
    numberColumn("Write p99", (node) => format.duration(node.load?.write_p99)),
    numberColumn("Read p99", (node) => format.duration(node.load?.read_p99)),
  ],
});

const version = ({ process, rutile_version, commit }) =>
  [process?.version ?? (rutile_version || "unknown"), (process?.commit ?? commit ?? "").slice(0, 8)];

const inventory = (nodes, leader) => table({
  rows: sorted(nodes), rowKey: (node) => node.store_id, whenEmpty: "No nodes are known yet.",
  columns: [
    NAME, numberColumn("Store", (node) => node.store_id),
    column("Address", (node) => h("code", null, node.address), "wrap"),
    column("Zone", (node) => node.zone || dim("–"), "wrap"),
    column("Other labels", ({ labels }) => Object.entries(labels).filter(([key]) => key !== "zone")
      .map((label) => label.join("=")).join(" ") || dim("–"), "wrap"),
    column("Version", (node) => [version(node)[0], " ", dim(version(node)[1])]),
    column("Placement", (node) =>
      (node.name === leader ? "leader" : node.is_placement_member ? "voter" : dim("–"))),
    numberColumn("Replicas", (node) => format.count(node.regions)),
    numberColumn("Leaders", (node) => format.count(node.leaders)),
    numberColumn("Data", (node) => format.bytes(node.bytes)),
  ],
});

export function render(data, params, cluster) {
  const builds = new Set(data.nodes.filter((node) => node.health === "up").map((node) => version(node).join()));
  return [
    missingHistory(data.history),
    builds.size > 1 && notice("warn", "The nodes run different versions. Finish the upgrade."),
    section("Load", "In the last 10 s sample", nodeTable(data.nodes, cluster)),
    section("Versions and data", null, inventory(data.nodes, data.placement_leader)),
    charts(data.history, SERIES),
  ];
}
