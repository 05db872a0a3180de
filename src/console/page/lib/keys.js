// Shows keys. The node sends them escaped, with \xNN for each byte that is not printable.
//
// In a cluster with keyspaces, a key begins with "r" or "x" and a keyspace's id. Those four bytes are
// shown as a label with the keyspace's name.
import { api } from "./api.js";
import { h } from "./dom.js";

// A short key has at most this many characters from the start and from the end of the whole one.
const HEAD = 8;
const TAIL = 14;

const MODES = { r: "raw", x: "txn" };
const KEYSPACE_PREFIX = /^([rx])((?:\\x[0-9a-f]{2}|[^\\]){3})(.*)$/s;

// The names of the keyspaces by id. It is empty if the cluster has none.
let names = new Map();

// Makes the names current. Keyspaces are never renamed or deleted, so their number reveals a change.
export async function loadKeyspaceNames(count) {
  if (count === names.size) return;
  names = new Map((await api("keyspaces")).keyspaces.map(({ id, name }) => [id, name]));
}

export const keyspaceNames = () => [...names.values()];
export const keyspaceName = (id) => names.get(id) ?? `keyspace ${id}`;

const unescape = (text) =>
  text.replace(/\\x([0-9a-f]{2})/g, (_, digits) => String.fromCharCode(parseInt(digits, 16)));

// Decodes an integer of a TiDB key: eight big-endian bytes with the sign bit flipped.
const integer = (bytes) =>
  [...bytes].reduce((value, byte) => (value << 8n) + BigInt(byte.charCodeAt(0)), 0n) - (1n << 63n);

// Returns a TiDB key as in "t18_r7" (table 18, row 7) or "t18_i2…" (its index 2), or else null.
function tidbKey(text) {
  const match = /^t(\x80\0.{6})(?:_([ri])(.{8}))?(.*)$/s.exec(unescape(text));
  if (!match) return null;
  const [, table, kind, id, rest] = match;
  return `t${integer(table)}${kind ? `_${kind}${integer(id)}` : ""}${rest && "…"}`;
}

// Neighboring keys tend to differ at their ends, so the middle of a long one is left out.
const shorten = (text) =>
  (text.length > HEAD + TAIL + 1 ? `${text.slice(0, HEAD)}…${text.slice(-TAIL)}` : text);

// Returns the `mode`, the keyspace's `id` and the `rest` of a key, or null if it is in no keyspace.
function splitKey(text) {
  const match = names.size > 0 && KEYSPACE_PREFIX.exec(text ?? "");
  if (!match) return null;
  const id = [...unescape(match[2])].reduce((value, byte) => value * 256 + byte.charCodeAt(0), 0);
  return { mode: match[1], id, rest: match[3] };
}

// Like splitKey, but takes the start of a keyspace for the end of the one before it.
function splitEnd(text) {
  const key = splitKey(text);
  return key?.rest === "" && names.has(key.id - 1) ? { ...key, id: key.id - 1, isEnd: true } : key;
}

const dim = (text) => h("span.dim", null, text);
const label = ({ mode, id }) => [
  h("span.keyspace", { title: `Keyspace ${keyspaceName(id)}, with id ${id}` },
    h("span", null, keyspaceName(id)), ` ${MODES[mode]}`), " "];
const whole = (text) => h("code.key.whole", null, text);
const short = (text) => h("code.key", { title: text }, shorten(tidbKey(text) ?? text));
const withinKeyspace = (key, show) => (key.rest ? show(key.rest) : dim(key.isEnd ? "end" : "start"));

function labeled(text, show, split) {
  const key = split(text);
  return key ? [label(key), withinKeyspace(key, show)] : show(text);
}

// What follows the last keyspace has an id that no keyspace has yet.
const splitStart = (text) => (names.has(splitKey(text)?.id) ? splitKey(text) : splitEnd(text));

export const wholeKey = (text) => labeled(text, whole, splitStart);
export const wholeEndKey = (text) => labeled(text, whole, splitEnd);
export const shortKey = (text) => labeled(text, short, splitStart);

// Shows the keys from `start` up to `end`, and names their keyspace only once if they have the same.
export function keyRange(start, end) {
  const [first, last] = [splitStart(start), splitEnd(end)];
  const isOneKeyspace = first && last && first.mode === last.mode && first.id === last.id;
  if (isOneKeyspace && !first.rest && !first.isEnd && last.isEnd) return [label(first), dim("all keys")];
  const to = isOneKeyspace ? withinKeyspace(last, short) : end ? labeled(end, short, splitEnd) : dim("+∞");
  return [h("span.nowrap", null, start ? shortKey(start) : dim("−∞")), " ", h("span.nowrap", null, dim("→ "), to)];
}
