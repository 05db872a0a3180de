// The consumers of change feeds on each node, with their lag.
import { api } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import {
  badge, column, dim, meter, nodeLink, numberColumn, prose, section, table, unreachable,
} from "../lib/parts.js";

// The same threshold as that of the alert RutileFeedLags.
const LAGGING_SECONDS = 60;

export const title = "Change feeds";

export const load = () => api("feeds");

function state({ registrations, scans, lag_seconds: lag }) {
  if (registrations === 0) return badge("idle");
  if (scans > 0) return badge(format.plural(scans, "scan"), "warn");
  return lag > LAGGING_SECONDS ? badge("lagging", "bad") : badge("following", "good");
}

const consumerTable = (rows) => table({
  rows, rowKey: (consumer) => `${consumer.node} ${consumer.id}`,
  whenEmpty: prose("No consumer is connected. Start one with `rutile watch PREFIX`."),
  columns: [
    column("Consumer", (consumer) => h("code", null, consumer.name), "wrap"),
    column("Node", (consumer) => nodeLink(consumer.node)),
    column("State", state),
    numberColumn("Lag", ({ lag_seconds: lag }) => (lag === null ? dim("no timestamps") : format.duration(lag))),
    numberColumn("Registrations", (consumer) => format.count(consumer.registrations)),
    numberColumn("Rows", (consumer) => format.count(consumer.rows)),
    numberColumn("Queued", (consumer) => format.bytes(consumer.queued_bytes)),
  ],
});

const memory = ({ memory_bytes: used, memory_limit_bytes: limit }) =>
  meter(used / limit, `${format.bytes(used)} of ${format.bytes(limit)}`, used > limit / 2 ? "warn" : "");

const nodeTable = (rows) => table({
  rows, rowKey: (node) => node.node, whenEmpty: "No node has answered.",
  columns: [
    column("Node", (node) => nodeLink(node.node)),
    numberColumn("Consumers", (node) => format.count(node.consumer_count)),
    numberColumn("Regions", (node) => format.count(node.regions)),
    column("Memory", memory),
    numberColumn("Rows", (node) => format.count(node.rows)),
    numberColumn("Sent", (node) => format.bytes(node.bytes)),
    numberColumn("Disconnects", (node) => format.count(node.disconnects)),
    numberColumn("Late rows", (node) => format.count(node.late_rows)),
  ],
});

export const render = ({ consumers, total, nodes, ...answer }) => [
  unreachable(answer.unreachable),
  section("Consumers",
    total > consumers.length && `The ${consumers.length} of ${format.count(total)} with the highest lag`,
    consumerTable(consumers)),
  section("Nodes", "Rows, bytes and disconnects count from the node's start", nodeTable(nodes)),
];
