// A page of regions. The node filters and sorts them, so their number does not matter.
import { api } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { keyRange, keyspaceNames } from "../lib/keys.js";
import {
  badge, column, dim, dropdown, joined, nodeDropdown, nodeLink, numberColumn, regionLink,
  searchBox, table, toolbar,
} from "../lib/parts.js";
import { hrefWith } from "../lib/route.js";

const PAGE = 50;
const STATE_TONES = { healthy: "good", changing: "plain", under_replicated: "warn", unavailable: "bad" };

export const title = "Regions";

// Returns the regions that `text` can mean: a key, a region id, or a stored key as in "0x7480".
export async function searchRegions(text, filters = {}) {
  const meanings = [
    /^[1-9]\d{0,14}$/.test(text) && { id: text },
    /^0x([0-9a-f]{2})+$/i.test(text) ? { hex: text.slice(2) } : { key: text },
  ].filter(Boolean);
  const answers = await Promise.all(meanings.map((meaning) => api("regions", { ...filters, ...meaning })));
  const byId = new Map(answers.flatMap(({ regions }) => regions).map((region) => [region.id, region]));
  return { ...answers[0], matched: byId.size, regions: [...byId.values()] };
}

export async function load({ q, keyspace, node, leader, state, sort, offset }) {
  const order = sort === "bytes" || sort === "requests" ? "desc" : "asc";
  const [page, { nodes }] = await Promise.all([
    q ? searchRegions(q, { keyspace, node, leader, state })
      : api("regions", { keyspace, node, leader, state, sort, order, offset, limit: PAGE }),
    api("nodes")]);
  return { ...page, names: nodes.map(({ name }) => name) };
}

export const regionState = ({ state }) => badge(format.words(state), STATE_TONES[state]);
export const peerList = ({ peers }) => joined(peers.map(({ node, role, up }) => h("span",
  { className: !up && "bad" }, node, role !== "voter" && ` (${role})`, !up && " (down)")));

function pager({ offset, matched, regions }) {
  const last = Math.floor(Math.max(0, matched - 1) / PAGE) * PAGE;
  const step = (text, to) => (to < 0 || to > last || to === offset ? h("span", null, text)
    : h("a", { href: hrefWith({ offset: to }) }, text));
  return (last > 0 || offset > 0) && toolbar(
    h("nav.tabs.pager", { "aria-label": "Pages" }, step("First", 0), step("Previous", offset - PAGE),
      step("Next", offset + PAGE), step("Last", last)),
    regions.length > 0 && dim(`${format.count(offset + 1)} to ${format.count(offset + regions.length)}`));
}

export const render = (page, params) => [
  toolbar(
    searchBox(params, "q", "Find a key or a region id"),
    keyspaceNames().length > 0 && dropdown(params, "keyspace", "Keyspace",
      [["", "Any keyspace"], ...keyspaceNames().sort(format.byName).map((name) => [name, name])]),
    dropdown(params, "state", "State", [["", "Any state"], ...Object.entries(page.states).map(
      ([state, regions]) => [state, `${format.words(state)} (${format.count(regions)})`])]),
    nodeDropdown(params, page.names, "node", "Any node"),
    nodeDropdown(params, page.names, "leader", "Any leader"),
    dim(page.matched < page.total && `${format.count(page.matched)} of `, format.plural(page.total, "region"))),
  table({
    rows: page.regions, rowKey: (region) => region.id, sortedBy: params.sort ?? "key",
    whenEmpty: "No region matches.",
    columns: [
      { ...column("Region", (region) => regionLink(region.id)), sort: "id" },
      { ...column("Keys", (region) => keyRange(region.start.text, region.end.text), "wrap"), sort: "key" },
      column("State", regionState),
      column("Leader", (region) => nodeLink(region.leader)),
      column("Replicas", peerList, "wrap"),
      numberColumn("Size", (region) => format.bytes(region.bytes), "bytes"),
      numberColumn("Load", (region) => format.rate(region.requests_per_second), "requests"),
    ],
  }),
  pager(page),
  dim("Load is an 80 s moving average of requests. Scans and large values can count as several."),
];
