// One node's own view: its health, its replicas with their Raft logs, and its storage engine.
import { api, tolerate } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { findingNotices, healthNotices, troubleBadges } from "../lib/health.js";
import { charts, loadHistory, missingHistory } from "../lib/history.js";
import { keyRange } from "../lib/keys.js";
import {
  badge, column, dim, link, meter, nodeLink, notice, numberColumn, regionLink, searchBox,
  section, table, tile, tiles, toolbar,
} from "../lib/parts.js";
import { eventTable } from "./events.js";
import { searchRegions } from "./regions.js";

const SERIES = ["cpu", "memory", "write_p99", "log_sync_p99"];
// With more replicas than this, only those that need attention or match the search are listed.
const MAX_ROWS = 50;
// A replica that lags by more entries than this needs attention.
const MAX_LAG = 1000;
const MAX_SILENCE_SECONDS = 5;
const EVENTS = 8;
// Collecting a status visits every replica on the region threads, which delays requests. A node with
// more replicas than this is therefore asked less often.
const MANY_REPLICAS = 10000;
const LARGE_STATUS_MS = 60000;

export const title = "Node";
export const parent = "nodes";
export const subject = (params, cluster) => params.name ?? cluster?.node;
export const hasTimeRange = true;

const replicaCount = ({ replicas, unlisted }) => replicas.length + (unlisted?.replicas ?? 0);

// The last status that had many replicas, with the `time` at which it was loaded.
let largeStatus = null;

async function loadStatus(name, { unreachable }) {
  const isFresh = largeStatus?.name === name && Date.now() - largeStatus.time < LARGE_STATUS_MS;
  if (isFresh && !unreachable.includes(name)) return largeStatus;
  const status = await api("node", { name });
  largeStatus = replicaCount(status) > MANY_REPLICAS ? { ...status, time: Date.now() } : null;
  return largeStatus ?? status;
}

export async function load(params, cluster) {
  const name = subject(params, cluster);
  // The events of a node that does not answer are still known, and may say why.
  const [status, history, { events }, found] = await Promise.all([
    loadStatus(name, cluster).catch(tolerate(503)), loadHistory(params, SERIES),
    api("events", { node: name, limit: EVENTS }), params.q && searchRegions(params.q)]);
  return { status, history, events, found: found && found.regions.map((region) => region.id) };
}

const needsAttention = (replica) => replica.poisoned || replica.impaired_until || !replica.leader ||
  replica.last - replica.applied > MAX_LAG ||
  replica.peers.some((peer) => !peer.active || peer.lag > MAX_LAG);

function role(replica) {
  if (replica.poisoned) return [badge("poisoned", "bad"), h("small", null, replica.poisoned)];
  if (replica.impaired_until) return badge("being repaired", "warn");
  if (!replica.leader) return badge(`${replica.role}, no leader`, "warn");
  return badge(replica.role);
}

const indexColumn = (field) => numberColumn(format.sentence(field), (row) => row[field]);

const logUsage = ({ base, applied, last, log_bytes_in_memory: bytes }) =>
  h("div", { title: `The log has entries ${base + 1} to ${last}. The bar shows how many are applied.` },
    meter((applied - base) / (last - base), format.bytes(bytes)));

const replicaTable = (rows) => table({
  rows, rowKey: (replica) => replica.region, whenEmpty: "No replica matches or needs attention.",
  columns: [
    column("Region", (replica) => regionLink(replica.region)),
    column("Keys", (r) => r.kind !== "placement" && keyRange(r.start.text, r.end.text), "wrap"),
    column("Role", role, "wrap"),
    ...["term", "applied", "committed", "durable", "last"].map(indexColumn),
    column("Log in memory", logUsage),
  ],
});

const followerTable = (replicas, members) => table({
  rows: replicas.flatMap((replica) =>
    replica.peers.filter(({ peer }) => peer !== replica.peer).map((peer) => ({ ...peer, region: replica.region }))),
  rowKey: (row) => row.peer, whenEmpty: "This node leads no listed region that has followers.",
  columns: [
    column("Region", (row) => regionLink(row.region)),
    column("Node", (row) => nodeLink(members.find((member) => member.store_id === row.store)?.name)),
    column("State", (row) => (row.active ? badge(row.state) : badge(`${row.state}, inactive`, "bad"))),
    indexColumn("match"), indexColumn("lag"), numberColumn("In flight", (row) => format.count(row.inflight)),
  ],
});

function heartbeat({ silent_seconds: silence }) {
  if (silence === null) return badge("none yet", "warn");
  return silence > MAX_SILENCE_SECONDS ? badge(`none for ${format.age(silence)}`, "bad") : badge("arriving");
}

const memberTable = (rows, cluster) => table({
  rows, rowKey: (member) => member.store_id, whenEmpty: "This node knows no members yet.",
  columns: [
    column("Node", (member) => nodeLink(member.name)), numberColumn("Store", (member) => member.store_id),
    column("Address", (member) => h("code", null, member.address), "wrap"),
    column("Version", (member) => member.rutile_version || dim("unknown")), column("Heartbeats", heartbeat),
    column("Trouble", (member) => h("div.badges", null, troubleBadges(cluster, member.name))),
  ],
});

const engineTable = (engine) => table({
  rows: Object.entries(engine), whenEmpty: "The engine reports no statistics.",
  columns: [
    column("Name", ([name]) => h("code", null, name), "wrap"),
    numberColumn("Value", ([, value]) => format.count(Number(value))),
  ],
});

export function render({ status, history, events, found }, params, cluster) {
  const latestEvents = section("Latest events", null, eventTable(events, "No event names this node."));
  const findings = findingNotices(cluster, subject(params, cluster));
  if (status.failure) {
    return [notice("bad", format.sentence(status.failure)), findings, missingHistory(history), latestEvents];
  }
  const { name, replicas, unlisted, health } = status;
  const total = replicaCount(status);
  const leaders = replicas.filter((replica) => replica.role === "leader").length + (unlisted?.leads ?? 0);
  const listed = found ? replicas.filter((replica) => found.includes(replica.region))
    : total <= MAX_ROWS ? replicas : replicas.filter(needsAttention).slice(0, MAX_ROWS);
  return [
    !health.ready && notice("bad", `This node is not ready: ${health.not_ready_reason}`),
    status.time > 0 && dim(`This status is from ${format.time(status.time)} UTC. With so many replicas, `,
      "it is refreshed once a minute, because collecting it delays requests."),
    findings,
    healthNotices(health),
    tiles(
      tile("Uptime", format.age(status.uptime_seconds), link("events", "events", { node: name })),
      tile("Store", status.store_id, `cluster version ${status.cluster_version}`),
      tile("Replicas", format.count(total), link("regions", "regions", { node: name })),
      tile("Leaders", format.count(leaders), link("regions", "regions", { leader: name })),
      tile("Free space", format.bytes(status.disk.free_bytes), link("all charts", "charts", { node: name })),
      tile("Placement", status.placement_leader ?? "none", "is its leader", !status.placement_leader && "bad")),
    charts(history, SERIES, name),
    section("Replicas", null,
      toolbar(searchBox(params, "q", "Find a key or a region id"),
        dim(`${format.count(listed.length)} of ${format.plural(total, "replica")}`,
          unlisted && [". Find the others under ", link("Regions", "regions", { node: name, q: params.q })])),
      replicaTable(listed)),
    section("Followers of the listed leaders", null, followerTable(listed, status.members)),
    section("Members, as this node sees them", null, memberTable(status.members, cluster)),
    latestEvents,
    h("details", null, h("summary", null, "Storage engine"), engineTable(status.engine)),
  ];
}
