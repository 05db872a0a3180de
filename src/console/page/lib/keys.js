// Shows keys. The node sends them escaped, with \xNN for each byte that is not printable.
import { h } from "./dom.js";

// A short key has at most this many characters from the start and from the end of the whole one.
const HEAD = 8;
const TAIL = 14;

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

export const wholeKey = (text) => h("code.key.whole", null, text);
export const shortKey = (text) => h("code.key", { title: text }, shorten(tidbKey(text) ?? text));

export const keyRange = (start, end) => [
  start ? shortKey(start) : h("span.dim", null, "−∞"), " ",
  h("span.nowrap", null, h("span.dim", null, "→ "), end ? shortKey(end) : h("span.dim", null, "+∞"))];
