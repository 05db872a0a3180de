// What the cluster is doing in the background, how far it has come, and what blocks it.
import { api } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import {
  badge, column, dim, meter, nodeLink, regionLink, section, table, unreachable,
} from "../lib/parts.js";

export const title = "Operations";

// The time and the progress at which each running operation was first seen, by its description.
let firstSeen = new Map();

// Adds the remaining time to each operation, estimated from its progress since it was first seen.
function withEstimates(operations) {
  const now = Date.now();
  firstSeen = new Map(operations.filter(({ progress }) => progress !== null).map(
    ({ what, progress }) => [what, firstSeen.get(what) ?? { at: now, progress }]));
  return operations.map((operation) => {
    const first = firstSeen.get(operation.what);
    const perSecond = (operation.progress - first?.progress) / ((now - first?.at) / 1000);
    return { ...operation, secondsLeft: perSecond > 0 ? (1 - operation.progress) / perSecond : null };
  });
}

export async function load() {
  const [answer, { nodes }] = await Promise.all([api("operations"), api("nodes")]);
  const stuck = nodes.flatMap((node) => (node.stuck ?? []).map((region) => ({ ...region, node: node.name })));
  return { ...answer, operations: withEstimates(answer.operations), stuck };
}

const progressOf = ({ progress, secondsLeft, stuck }) => (progress === null ? dim("running") : [
  meter(progress, format.percent(progress), stuck && "bad"),
  secondsLeft > 0 && h("small", null, `about ${format.age(secondsLeft)} left`)]);

const operationTable = (rows) => table({
  rows, rowKey: (operation) => operation.what, whenEmpty: "No operation is running.",
  columns: [
    column("Kind", ({ kind, stuck }) => badge(kind.replace("_", " "), stuck ? "bad" : "plain")),
    column("Operation", ({ what, detail, stuck }) => [
      format.sentence(what), h("small", null, detail), stuck && h("span.bad", null, `Stuck: ${stuck}`)], "wrap"),
    column("Node", (operation) => nodeLink(operation.node)),
    column("Region", (operation) => regionLink(operation.region)),
    column("Progress", progressOf),
  ],
});

const stuckTable = (rows) => table({
  rows,
  columns: [
    column("Region", (row) => regionLink(row.region)), column("Node", (row) => nodeLink(row.node)),
    column("Reason", (row) => row.why, "wrap"),
  ],
});

export const render = ({ operations, moves, stuck, ...answer }) => [
  unreachable(answer.unreachable),
  section("Running", `${format.plural(moves, "replica move")} in progress`, operationTable(operations)),
  stuck.length > 0 && section("Regions that cannot leave their node", null, stuckTable(stuck)),
];
