// All nodes, with their state, load, resources and versions.
import { api } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { charts, loadHistory } from "../lib/history.js";
import {
  badge, column, dim, meter, nodeLink, notice, numberColumn, section, table, unreachable,
} from "../lib/parts.js";

const SERIES = ["cpu", "memory", "disk_free", "leaders"];
const NEARLY_FULL = 0.85;

export const title = "Nodes";
export const hasTimeRange = true;

export async function load(params) {
  const [answer, history] = await Promise.all([api("nodes"), loadHistory(params, SERIES)]);
  return { ...answer, history };
}

export function nodeState({ health, state, disk, silent_seconds: silence }) {
  if (state === "gone") return badge("removed");
  if (health !== "up") {
    return [badge(health === "dead" ? "dead" : "disconnected", "bad"),
      silence !== null && h("small", null, `for ${format.age(silence)}`)];
  }
  if (disk !== "healthy") return badge(`disk ${disk}`, "bad");
  return badge(state, state === "serving" ? "good" : "warn");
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
// A node that is down still has the load of its last heartbeat.
const whileUp = (field, unit) => (node) => unit((node.health === "up" && node[field]) || null);
const sorted = (nodes) => nodes.toSorted((a, b) => format.byName(a.name, b.name));

const NAME = column("Node", (node) => nodeLink(node.name), "wrap");

export const nodeTable = (nodes) => table({
  rows: sorted(nodes), rowKey: (node) => node.store_id, whenEmpty: "No nodes are known yet.",
  columns: [
    NAME, column("State", nodeState),
    numberColumn("Uptime", (node) => format.age(node.process?.uptime_seconds)),
    column("CPU", cpu), column("Memory", memory), column("Disk", disk),
    numberColumn("Requests", whileUp("requests_per_second", format.rate)),
    numberColumn("Write p99", whileUp("write_p99_seconds", format.duration)),
    numberColumn("Read p99", whileUp("read_p99_seconds", format.duration)),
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
    column("Version", (node) => [version(node)[0], " ", dim(version(node)[1])]),
    column("Placement", (node) =>
      (node.name === leader ? "leader" : node.is_placement_member ? "voter" : dim("–"))),
    numberColumn("Replicas", (node) => format.count(node.regions)),
    numberColumn("Leaders", (node) => format.count(node.leaders)),
    numberColumn("Data", (node) => format.bytes(node.bytes)),
  ],
});

export function render(data) {
  const builds = new Set(data.nodes.filter((node) => node.health === "up").map((node) => version(node).join()));
  return [
    unreachable(data.unreachable),
    builds.size > 1 && notice("warn", "The nodes run different versions. Finish the upgrade."),
    section("Load", null, nodeTable(data.nodes)),
    section("Versions and data", null, inventory(data.nodes, data.placement_leader)),
    charts(data.history, SERIES),
  ];
}
