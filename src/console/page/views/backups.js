// What can be restored, the cluster's jobs and fences, the newest backup at each location, and past ones.
import { api } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { keyRange } from "../lib/keys.js";
import { badge, column, dim, numberColumn, prose, section, table } from "../lib/parts.js";
import { eventTable } from "./events.js";

export const title = "Backups";

export const load = () => api("backups");

function restorableTable(rows) {
  return table({
    rows, whenEmpty: prose("Nothing can be restored. Schedule backups with `rutile backup schedule`."),
    columns: [
      column("Location", (row) => h("code", null, row.location), "wrap"),
      column("Any time from (UTC)", (row) => format.dateTime(row.from_ms)),
      column("To (UTC)", (row) => format.dateTime(row.to_ms)),
      column("Log", (row) => (row.has_gap ? badge("has a gap", "warn") : "")),
    ],
  });
}

function jobTable(rows) {
  const tone = (job) => (job.state === "running" && job.errors.length === 0 ? "good" : "warn");
  return table({
    rows, whenEmpty: prose("This cluster has no scheduled backups, and is not a standby."),
    columns: [
      column("Job", (job) => job.name),
      column("State", (job) => badge(job.state, tone(job))),
      column("Node", (job) => job.node),
      column("Progress", (job) => job.summary, "wrap"),
      column("Errors", (job) => job.errors.join("; "), "wrap"),
    ],
  });
}

const fencedRange = ({ is_raw: isRaw, start, end }) =>
  h("div", null, dim(isRaw ? "Raw: " : "Transactional: "), keyRange(start, end));

function fenceTable(rows) {
  return table({
    rows, whenEmpty: prose("No keys are fenced."),
    columns: [
      column("Fence", (fence) => h("code", null, fence.name)),
      column("Keys", (fence) => fence.ranges.map(fencedRange), "wrap"),
      column("For", (fence) => fence.description, "wrap"),
    ],
  });
}

export function render({ now_ms: now, restorable, jobs, fences, backups, log_backups, running, events }) {
  const label = (kind, tone) => (backup) => ({ ...backup, kind: badge(kind, tone) });
  const rows = [
    ...running.map(label("in progress", "warn")),
    ...backups.map(label("backup", "good")),
    ...log_backups.map(label("log backup", "good")),
  ];
  return [
    section("What can be restored", null, restorableTable(restorable)),
    section("Jobs and standby", null, jobTable(jobs)),
    section("Write fences", null, fenceTable(fences)),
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
