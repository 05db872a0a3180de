// A heat map of requests, with time from left to right and keys from top to bottom. The pointer or
// the arrow keys select a cell, and a click or Enter opens its region.
import { h, patch, themeColor } from "./dom.js";
import * as format from "./format.js";
import { stepTimes } from "./history.js";
import { keyRange, shortKey } from "./keys.js";
import { dim } from "./parts.js";
import { href } from "./route.js";

const SHADES = 256;
const COLOR_STOPS = 5;
const TIME_LABELS = 6;
// The least distance between two key labels, as a fraction of the height.
const LABEL_SPACING = 0.05;
// The row of a single hot key takes about this fraction of the height, or more if rows are few.
const HOT_ROW_HEIGHT = 0.03;
// The scale reaches at least this many requests per second, so that a trickle does not look hot.
const MIN_SCALE = 100;

// `data` is the response of the route `heatmap`. It is copied so that a change of theme repaints it.
export const heatMap = (data) => h("heat-map.card", { data: { ...data } });

// Returns the RGBA bytes of the theme's shades, from cold to hot.
function palette() {
  const context = new OffscreenCanvas(SHADES, 1).getContext("2d");
  const gradient = context.createLinearGradient(0, 0, SHADES, 0);
  for (let i = 0; i < COLOR_STOPS; ++i) {
    gradient.addColorStop(i / (COLOR_STOPS - 1), themeColor(`--heat-${i}`));
  }
  context.fillStyle = gradient;
  context.fillRect(0, 0, SHADES, 1);
  return context.getImageData(0, 0, SHADES, 1).data;
}

// Returns the row that each line of pixels shows.
function rowsOfLines(rows) {
  const hotLines = Math.ceil(HOT_ROW_HEIGHT * rows.length);
  return rows.flatMap((row, i) => Array(row.is_key ? hotLines : 1).fill(i));
}

// Labels the hot keys, the hottest first, and then the starts of as many other rows as fit.
function keyLabels(rows, lines) {
  const heat = (row) => (row.is_key ? 1 + Math.max(0, ...row.values) : 0);
  const labels = [];
  for (const [i, row] of [...rows.entries()].sort(([, a], [, b]) => heat(b) - heat(a))) {
    const first = lines.indexOf(i);
    const y = (row.is_key ? (first + lines.lastIndexOf(i) + 1) / 2 : first) / lines.length;
    if (labels.every((other) => Math.abs(other.y - y) >= LABEL_SPACING)) labels.push({ y, row });
  }
  return labels.map(({ y, row }) => h(row.is_key ? "b" : "span.dim",
    { style: { top: `${100 * y}%` } }, row.start.text ? shortKey(row.start.text) : "−∞"));
}

class HeatMap extends HTMLElement {
  #data;
  #times;
  #lines;
  #max;  // The rate that gets the hottest shade.
  #cursor = null;  // The selected {row, column}.

  set data(data) {
    this.#data = data;
    this.#times = stepTimes(data);
    this.#lines = rowsOfLines(data.rows);
    // The scale ends at the peak of all rows together, so an even load is pale however high it is.
    const totals = this.#times.map((_, x) => data.rows.reduce((sum, { values }) => sum + values[x], 0));
    this.#max = Math.max(MIN_SCALE, ...totals);
    this.#select(this.#cursor);
    this.#paint();
  }

  #paint() {
    const [width, height] = [this.#times.length, this.#lines.length];
    const shades = palette();
    const image = new ImageData(width, height);
    for (const [y, row] of this.#lines.entries()) {
      for (const [x, value] of this.#data.rows[row].values.entries()) {
        if (value === null) continue;
        // The square root keeps a moderate load visible beside a hot key.
        const shade = 4 * Math.round((SHADES - 1) * Math.sqrt(value / this.#max));
        image.data.set(shades.subarray(shade, shade + 4), 4 * (y * width + x));
      }
    }
    const canvas = Object.assign(this.querySelector("canvas"), { width, height });
    canvas.getContext("2d").putImageData(image, 0, 0);
  }

  #select(cursor) {
    const { rows, from_ms: from, to_ms: to } = this.#data;
    const clamp = (index, list) => Math.max(0, Math.min(list.length - 1, Math.floor(index)));
    this.#cursor = cursor && { row: clamp(cursor.row, rows), column: clamp(cursor.column, this.#times) };
    patch(this, [
      h("div.keys", null, keyLabels(rows, this.#lines)),
      h("canvas", {
        tabIndex: 0, role: "img", "aria-label": "Requests per second by key and time",
        onpointermove: (event) => this.#onPointer(event),
        onpointerleave: () => this.#select(null),
        onkeydown: (event) => this.#onKey(event),
        onclick: () => this.#openRegion(),
      }),
      h("div.times", null, Array.from({ length: TIME_LABELS },
        (_, i) => h("span", null, format.time(from + (to - from) * i / (TIME_LABELS - 1))))),
      h("div.reading", null,
        h("span", { "aria-live": "polite" }, this.#reading()),
        h("span.scale", null, "0", h("i"), format.rate(this.#max / 4), h("i"), format.rate(this.#max))),
    ]);
  }

  #reading() {
    if (!this.#cursor) return dim("Point at a cell for its keys and rate. Click to open its region.");
    const { row, column } = this.#cursor;
    const { start, is_key, values } = this.#data.rows[row];
    return [
      h("b", null, format.rate(values[column])), ` at ${format.time(this.#times[column])} on `,
      is_key ? shortKey(start.text) : keyRange(start.text, this.#data.rows[row + 1]?.start.text),
    ];
  }

  #onPointer({ offsetX, offsetY, target }) {
    const line = Math.floor(this.#lines.length * Math.max(0, offsetY) / target.clientHeight);
    this.#select({
      row: this.#lines[line] ?? Infinity, column: this.#times.length * offsetX / target.clientWidth,
    });
  }

  #onKey(event) {
    if (event.key === "Enter") this.#openRegion();
    const step = { ArrowUp: [-1, 0], ArrowDown: [1, 0], ArrowLeft: [0, -1], ArrowRight: [0, 1] }[event.key];
    if (!step) return;
    event.preventDefault();
    const { row, column } = this.#cursor ?? { row: -1, column: Infinity };
    this.#select({ row: row + step[0], column: column + step[1] });
  }

  #openRegion() {
    const id = this.#data.rows[this.#cursor?.row]?.region;
    if (id) location.hash = href("region", { id });
  }
}
customElements.define("heat-map", HeatMap);
