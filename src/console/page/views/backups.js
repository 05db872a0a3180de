// The newest backup at each location, the backups in progress, and past ones.
import { api } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { badge, column, numberColumn, prose, section, table } from "../lib/parts.js";
import { eventTable } from "./events.js";

export const title = "Backups";

export const load = () => api("backups");

export function render({ now_ms: now, backups, log_backups, running, events }) {
  const label = (kind, tone) => (backup) => ({ ...backup, kind: badge(kind, tone) });
  const rows = [
    ...running.map(label("in progress", "warn")),
    ...backups.map(label("backup", "good")),
    ...log_backups.map(label("log backup", "good")),
  ];
  return [
    section("Latest at each location", null, table({
      rows, whenEmpty: prose("This cluster has recorded no backup. Take one with `rutile backup create`."),
      columns: [
        column("Kind", (row) => row.kind),
        column("Location", (row) => h("code", null, row.location), "wrap"),
        column("Data as of (UTC)", (row) => format.dateTime(row.time_ms)),
        numberColumn("Age", (row) => format.age((now - row.time_ms) / 1000)),
      ],
    })),
    section("Events", null, eventTable(events, "No backup events are recorded.")),
  ];
}
