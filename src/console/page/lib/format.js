// Formats numbers and times for display. A missing value becomes a dash.

const orDash = (format) => (value) => (Number.isFinite(value) ? format(value) : "–");
const threeDigits = (value) => String(Number(value.toPrecision(3)));

export const count = orDash((n) => Math.round(n).toLocaleString("en-US"));
export const percent = orDash((fraction) => `${Number((100 * fraction).toFixed(1))}%`);

// Formats a number that may have a fraction, such as a rate, in at most five characters.
export const compact = orDash((n) => {
  if (n >= 1e6) return `${threeDigits(n / 1e6)}M`;
  return n >= 1e3 ? `${threeDigits(n / 1e3)}k` : threeDigits(Number(n.toFixed(3)));
});
export const rate = orDash((n) => `${compact(n)}/s`);

export const bytes = orDash((n) => {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let unit = 0;
  for (; n >= 1000 && unit + 1 < units.length; ++unit) n /= 1024;
  return `${threeDigits(n)} ${units[unit]}`;
});
export const byteRate = orDash((n) => `${bytes(n)}/s`);

export const duration = orDash((seconds) => {
  if (seconds <= 0) return "0 s";
  if (seconds < 1e-3) return `${threeDigits(seconds * 1e6)} µs`;
  if (seconds < 1) return `${threeDigits(seconds * 1e3)} ms`;
  return seconds < 60 ? `${threeDigits(seconds)} s` : age(seconds);
});

// Formats a duration whose fractions of a second do not matter, such as an uptime.
export const age = orDash((seconds) => {
  const s = Math.max(0, Math.floor(seconds));
  const [d, h, m] = [s / 86400, (s / 3600) % 24, (s / 60) % 60].map(Math.floor);
  const join = (large, small, unit) => (small ? `${large} ${small} ${unit}` : large);
  if (d) return join(`${d} d`, h, "h");
  if (h) return join(`${h} h`, m, "min");
  return m ? join(`${m} min`, s % 60, "s") : `${s} s`;
});

// Times are Unix milliseconds, and are shown in UTC like those of the logs and the command line.
const iso = (ms) => new Date(ms).toISOString();
export const date = orDash((ms) => iso(ms).slice(0, 10));
export const clock = orDash((ms) => iso(ms).slice(11, 19));
export const dateTime = orDash((ms) => `${date(ms)} ${clock(ms)}`);
// Leaves out the date if it is today's.
export const time = orDash((ms) => (date(ms) === date(Date.now()) ? clock(ms) : dateTime(ms)));

export const byName = new Intl.Collator("en", { numeric: true }).compare;
export const plural = (n, noun) => `${count(n)} ${noun}${n === 1 ? "" : "s"}`;
export const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);
export const words = (identifier) => identifier.replaceAll("_", "-");
