// What each user, keyspace and resource group uses, and why its requests wait.
import { api } from "../lib/api.js";
import * as format from "../lib/format.js";
import { column, numberColumn, section, table, unreachable } from "../lib/parts.js";

const REASONS = {
  rate: "its rate",
  backlog: "flushes and compactions",
  long_reads: "other long reads",
};

export const title = "Tenants";

export const load = () => api("tenants");

function throttling({ per_second: rates }) {
  const causes = Object.entries(REASONS).flatMap(([reason, words]) => {
    const [delayed, rejected] = [rates[`delayed_by_${reason}`], rates[`rejected_by_${reason}`]];
    if (!delayed && !rejected) return [];
    return [`${words} (${format.rate(delayed)} wait, ${format.rate(rejected)} rejected)`];
  });
  return causes.join("; ") || "–";
}

export const render = ({ tenants, ...answer }) => [
  unreachable(answer.unreachable),
  section("Usage", "In the last two seconds", table({
    rows: tenants,
    rowKey: (tenant) => `${tenant.kind} ${tenant.name}`,
    whenEmpty: "No client is sending requests, and nobody has a limit.",
    columns: [
      column("Tenant", (tenant) => `${tenant.kind} ${tenant.name}`),
      numberColumn("Request units", (tenant) => format.rate(tenant.per_second.units)),
      numberColumn("Limit", (tenant) => format.rate(tenant.rate)),
      column("Priority", (tenant) => tenant.priority ?? "–"),
      numberColumn("Requests", (tenant) => format.rate(tenant.per_second.requests)),
      numberColumn("Read", (tenant) => format.byteRate(tenant.per_second.read_bytes)),
      numberColumn("Written", (tenant) => format.byteRate(tenant.per_second.written_bytes)),
      column("Throttled by", throttling),
    ],
  })),
];
