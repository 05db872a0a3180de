// The transactions that wait for a lock now, and the history of contention.
import { api } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { charts, loadHistory } from "../lib/history.js";
import { shortKey } from "../lib/keys.js";
import {
  column, link, nodeLink, numberColumn, section, table, timeOf, unreachable,
} from "../lib/parts.js";

const SERIES = ["lock_waiters", "lock_wait_p99", "conflicts", "deadlocks"];

export const title = "Lock waits";
export const hasTimeRange = true;

export async function load(params) {
  const [answer, history] = await Promise.all([api("lock-waits"), loadHistory(params, SERIES)]);
  return { ...answer, history };
}

const waitTable = (rows) => table({
  rows, rowKey: (wait) => `${wait.waiter} ${wait.key.hex}`, whenEmpty: "No transaction is waiting for a lock.",
  columns: [
    column("Key", (wait) => link(shortKey(wait.key.text), "regions", { q: `0x${wait.key.hex}` })),
    numberColumn("Waiting for", (wait) => format.duration(wait.seconds)),
    column("Waiter's start_ts", (wait) => h("code", null, wait.waiter)),
    column("Holder's start_ts", (wait) => h("code", null, wait.holder)),
    column("Holder started", (wait) => timeOf(wait.holder_started_ms)),
    column("Node", (wait) => nodeLink(wait.node)),
  ],
});

export const render = ({ waits, total, history, ...answer }) => [
  unreachable(answer.unreachable),
  section("Waiting now", total > waits.length && `The longest ${waits.length} of ${format.count(total)}`,
    waitTable(waits)),
  charts(history, SERIES),
];
