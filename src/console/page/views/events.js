// The cluster's event log, newest first.
import { api } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { eventFacts, eventTone, rawDetails } from "../lib/event_text.js";
import * as format from "../lib/format.js";
import { findingNotices } from "../lib/health.js";
import {
  badge, column, dim, dropdown, joined, nodeDropdown, nodeLink, regionLink, table, timeOf, toolbar,
} from "../lib/parts.js";
import { hrefWith } from "../lib/route.js";
import { listRange } from "../lib/time_range.js";

const KINDS = ["node", "disk", "election", "transfer", "split", "merge", "move", "repair", "setting", "backup"];
const MAX_REGIONS = 3;

export const title = "Events";
export const hasTimeRange = true;

export async function load(params) {
  const { kind, node, before } = params;
  const [page, { nodes }] = await Promise.all(
    [api("events", { ...listRange(params), kind, node, before }), api("nodes")]);
  return { ...page, names: nodes.map(({ name }) => name) };
}

function description(event) {
  const { message, reason, count, time_ms, until_ms } = event;
  return [
    h("b", null, format.sentence(message)),
    count > 1 && ` ${format.count(count)} times in ${format.duration((until_ms - time_ms) / 1000)}`,
    reason && `: ${reason}`,
    h("small", { title: rawDetails(event) }, eventFacts(event)),
  ];
}

const regionList = ({ regions, count }) => regions.length > 0 && [
  joined(regions.slice(0, MAX_REGIONS).map(regionLink)),
  (regions.length > MAX_REGIONS || count > regions.length) && dim(", …")];

export const eventTable = (rows, whenEmpty = "No events in this time range.") => table({
  rows, whenEmpty, rowKey: (event) => event.id,
  columns: [
    column("Time", (event) => timeOf(event.time_ms)),
    column("Kind", (event) => h("span", { title: event.level }, badge(event.kind, eventTone(event)))),
    column("Node", (event) => nodeLink(event.node)),
    column("Event and reason", description, "wrap"),
    column("Regions", regionList),
  ],
});

export const render = ({ events, more, names }, params, cluster) => [
  toolbar(
    dropdown(params, "kind", "Kind", [["", "All kinds"], ...KINDS.map((kind) => [kind, kind])]),
    nodeDropdown(params, names)),
  findingNotices(cluster, params.node),
  eventTable(events),
  (more || Boolean(params.before)) && toolbar(h("nav.tabs.pager", { "aria-label": "Pages" },
    params.before && h("a", { href: hrefWith({ before: "" }) }, "Newest"),
    more && h("a", { href: hrefWith({ before: events.at(-1).id }) }, "Older"))),
];
