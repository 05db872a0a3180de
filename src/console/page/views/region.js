// One region: its keys, what each of its replicas reports, and its events.
import { api, tolerate } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { wholeEndKey, wholeKey } from "../lib/keys.js";
import {
  badge, column, dim, nodeLink, notice, numberColumn, section, table, tile, tiles, unreachable,
} from "../lib/parts.js";
import { eventTable } from "./events.js";
import { peerList, regionState } from "./regions.js";

export const title = "Region";
export const parent = "regions";
export const subject = (params) => params.id;

export async function load({ id }) {
  // A region that has been merged still has its events.
  const [answer, { events }] = await Promise.all(
    [api("region", { id }).catch(tolerate(404)), api("events", { region: id })]);
  return { ...answer, events };
}

const boundaries = ({ start, end }) => table({
  rows: [["Start", start, wholeKey], ["End (excluded)", end, wholeEndKey]],
  columns: [
    column("Boundary", ([name]) => name),
    column("Key", ([, { text }, show]) => (text ? show(text) : dim("unbounded")), "wrap"),
    column("As stored, in hex", ([, { hex }]) => h("code", null, hex), "wrap"),
  ],
});

const countColumn = (field) =>
  numberColumn(format.sentence(field.replace("_", " ")), (replica) => format.count(replica[field]));

const replicaTable = (rows) => table({
  rows, rowKey: (replica) => replica.node, whenEmpty: "No replica has answered.",
  columns: [
    column("Node", (replica) => nodeLink(replica.node)),
    column("Role", ({ role, hibernated, problem }) => [
      badge(role, problem ? "bad" : "plain"),
      h("small", null, problem || (hibernated && "hibernated"))], "wrap"),
    ...["term", "applied", "committed", "durable", "last", "waiting_writes", "waiting_reads"].map(countColumn),
  ],
});

const description = ({ region, replicas, ...answer }) => [
  unreachable(answer.unreachable),
  tiles(
    tile("State", regionState(region), peerList(region)),
    tile("Leader", nodeLink(region.leader), `term ${region.term}`),
    tile("Size", format.bytes(region.bytes)),
    tile("Load", format.rate(region.requests_per_second), "80 s moving average"),
    tile("Epoch", `version ${region.version}`, `conf version ${region.conf_version}`)),
  boundaries(region),
  section("Replicas", null, replicaTable(replicas)),
];

export const render = (answer) => [
  answer.failure ? notice("warn", format.sentence(answer.failure)) : description(answer),
  section("Events", null, eventTable(answer.events, "No event names this region.")),
];
