// Puts an event's level and details into words. docs/reference/events.md lists the events.
import * as format from "./format.js";

const LEVEL_TONES = { warn: "warn", error: "bad" };
// These reasons say more about an event's gravity than its log level does.
const REASON_TONES = new Map([
  ["restart after a crash or a kill", "bad"], ["leader's node is disconnected", "warn"],
  ["election timeout", "warn"], ["no contact with a quorum", "warn"], ["slow disk", "warn"],
  ["stalled disk", "warn"], ["full disk", "warn"], ["disk has recovered", "plain"],
]);
export const eventTone = ({ level, reason }) => REASON_TONES.get(reason) ?? LEVEL_TONES[level];

const millis = (value) => format.duration(value / 1000);
const handover = (from, to) => `leadership moves from ${from} to ${to}`;

// Each function takes the value of a detail and its event.
const PHRASES = new Map(Object.entries({
  from_node: (name, { kind, node }) => (kind === "election" ? handover(name, node) : `from ${name}`),
  to_node: (name, { kind, node }) => (kind === "transfer" ? handover(node, name) : `to ${name}`),
  silent_ms: (ms, { kind }) => `${kind === "election" ? "the old leader was " : ""}silent for ${millis(ms)}`,
  silent_stores: (ids) => `silent stores: ${ids}`,
  paused_ms: (ms) => `paused for ${millis(ms)}`,
  waits_ms: (ms) => `one log write had waited ${millis(ms)}`,
  median_ms: (ms) => `the median sync takes ${millis(ms)}`,
  parts: (count) => `into ${count} regions`,
  into: (id) => `into region ${id}`,
  free_bytes: (bytes) => `${format.bytes(Number(bytes))} free`,
  version: (version) => `version ${version}`,
  by: (user) => `by user ${user}`,
  do: (action) => `what to do: ${action}`,
}));
// These details matter only to someone who reads the nodes' logs.
const INTERNAL = new Set(["term", "last", "durable", "peer", "commit"]);

// Returns the details that an operator needs, as one line.
export function eventFacts(event) {
  const facts = Object.entries(event.details).filter(([name]) => !INTERNAL.has(name)).map(([name, value]) =>
    PHRASES.get(name)?.(value, event) ?? `${name.replaceAll("_", " ")}: ${value}`);
  if (event.reporter !== event.node) facts.push(`reported by ${event.reporter}`);
  return facts.join(" · ");
}

// Returns all details as `rutile events` prints them.
export const rawDetails = ({ details }) =>
  Object.entries(details).map(([name, value]) => `${name}=${value}`).join(" ");
