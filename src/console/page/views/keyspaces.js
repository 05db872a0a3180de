// The keyspaces of a cluster with API V2.
import { api } from "../lib/api.js";
import * as format from "../lib/format.js";
import { badge, column, dim, link, numberColumn, prose, searchBox, table, toolbar } from "../lib/parts.js";

const MAX_ROWS = 500;

export const title = "Keyspaces";

export const load = () => api("keyspaces");

export function render({ keyspaces }, params) {
  const text = (params.q ?? "").toLowerCase();
  const rows = keyspaces.filter(({ id, name }) => name.toLowerCase().includes(text) || String(id) === text);
  return [
    toolbar(searchBox(params, "q", "Find a name or an id"),
      rows.length > MAX_ROWS && dim(`The first ${MAX_ROWS} of ${format.count(rows.length)}.`),
      dim(prose("Change them with `rutile keyspace`"))),
    table({
      rows: rows.slice(0, MAX_ROWS), rowKey: (keyspace) => keyspace.id,
      whenEmpty: keyspaces.length > 0 ? "No keyspace matches." : "This cluster uses API V1, which has no keyspaces.",
      columns: [
        numberColumn("Id", (keyspace) => keyspace.id),
        column("Name", (keyspace) => keyspace.name),
        column("State", ({ state }) => badge(state, state === "enabled" ? "good" : "plain")),
        column("Created (UTC)", (keyspace) => format.dateTime(keyspace.created_ms)),
        column("Regions", ({ name }) => link("Show", "regions", { keyspace: name })),
      ],
    }),
  ];
}
