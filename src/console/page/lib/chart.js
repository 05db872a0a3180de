// A line chart over time, drawn by dygraphs. Its legend shows the values under the pointer, or the
// latest ones. Dragging selects a time range, and the arrow keys move through the points.
import { h, patch, themeColor } from "./dom.js";
import * as format from "./format.js";
import { zoomTo } from "./time_range.js";

const COLORS = 8;
const TICKS = 4;

// The legend of dygraphs builds markup from the names of the lines, so it is left out.
Dygraph.PLUGINS = [Dygraph.Plugins.Axes, Dygraph.Plugins.Grid];

const colorName = (index) => `--series-${index % COLORS}`;
export const color = (index) => `var(${colorName(index)})`;
export const swatch = (index) => h("i.swatch", { style: { background: color(index) } });

// The last step may still be incomplete.
export const latest = (values) => values.at(-1) ?? values.at(-2);

// `times` are Unix milliseconds. Each of `lines` has a `name`, the `index` of its color, and
// `values` that are null where nothing was recorded. `unit` is a function of format.js, and `note`
// says what a value covers.
export const chart = (data) => h("line-chart.card", { key: data.title, data });

// Returns round values from zero to at least `max`.
function ticksUpTo(max, unit) {
  const isBinary = unit === format.bytes || unit === format.byteRate;
  const least = Math.max((max || 1) / TICKS, isBinary || unit === format.count ? 1 : 0);
  const scale = isBinary ? 1024 ** Math.floor(Math.log2(least) / 10) : 1;
  const power = scale * 10 ** Math.floor(Math.log10(least / scale));
  const step = [1, 2, 5, 10].map((factor) => factor * power).find((size) => size >= least);
  return Array.from({ length: Math.floor((max || 1) / step) + 2 }, (_, i) => i * step);
}

function timeLabel(ms, spanMs) {
  const clock = format.clock(ms);
  if (clock === "00:00:00") return format.date(ms).slice(5);
  return spanMs < 240e3 || !clock.endsWith(":00") ? clock : clock.slice(0, 5);
}

class LineChart extends HTMLElement {
  #data;
  #graph;
  #caption = document.createElement("header");
  #plot = Object.assign(document.createElement("div"), { className: "plot" });
  #legend = Object.assign(document.createElement("div"), { className: "legend" });
  #hidden = new Set();  // The names of the lines that the user has switched off.
  #cursor = null;       // The time that the user points at.
  #isDragging = false;

  connectedCallback() {
    if (this.#graph) return;
    this.append(this.#caption, this.#plot, this.#legend);
    Object.assign(this.#plot, {
      tabIndex: 0,
      role: "img",
      onkeydown: (event) => this.#onKey(event),
      onblur: () => this.#pointAt(null),
      onpointerdown: () => {
        this.#isDragging = true;
        addEventListener("pointerup", () => { this.#isDragging = false; }, { once: true });
      },
    });
    if (this.#data) this.#draw();
  }

  disconnectedCallback() {
    this.#graph?.destroy();
    this.#graph = undefined;
  }

  set data(data) {
    this.#data = data;
    // A chart can be measured only after the rest of the page has been updated.
    queueMicrotask(() => this.isConnected && !this.#isDragging && this.#draw());
  }

  #draw() {
    const { title, times, from, to, unit } = this.#data;
    const lines = this.#data.lines.filter(({ name }) => !this.#hidden.has(name));
    const max = lines.reduce((most, { values }) => Math.max(most, ...values), 0);
    const ticks = ticksUpTo(max, unit);
    // dygraphs needs at least one row and one line.
    const columns = lines.length > 0 ? lines.map(({ values }) => values) : [[]];
    const file = (times.length > 0 ? times : [from]).map(
      (ms, row) => [new Date(ms), ...columns.map((values) => values[row] ?? null)]);
    const options = {
      labels: ["time", ...columns.map((_, i) => String(i))],
      colors: lines.map(({ index }) => themeColor(colorName(index))),
      dateWindow: [from, to],
      labelsUTC: true,
      strokeWidth: 1.5,
      axisLabelFontSize: 11,
      axisLineColor: themeColor("--line"),
      gridLineColor: themeColor("--line"),
      gridLineWidth: 1,
      axes: {
        x: {
          drawGrid: false,
          pixelsPerLabel: 70,
          axisLabelFormatter: (date) => timeLabel(Number(date), to - from),
        },
        y: {
          valueRange: [0, 1.04 * ticks.at(-1)],
          axisLabelWidth: 62,
          ticker: () => ticks.map((v) => ({ v, label: v ? unit(v) : "0" })),
        },
      },
      highlightCallback: (_, ms) => this.#pointAt(ms),
      unhighlightCallback: () => this.#pointAt(null),
      zoomCallback: (start, end) => (start > from || end < to) && zoomTo(start, end),
    };
    this.#plot.ariaLabel = `${title}, at most ${unit(max)}`;
    if (this.#graph) this.#graph.updateOptions({ file, ...options });
    else this.#graph = new Dygraph(this.#plot, file, options);
    this.#graph.resize();
    this.#pointAt(this.#cursor);
  }

  #pointAt(ms) {
    const { title, note, times, lines, unit } = this.#data;
    const row = times.indexOf(ms);
    this.#cursor = row < 0 ? null : ms;
    this.#graph?.setSelection(row < 0 ? false : row);
    const valueOf = (values) => (row < 0 ? latest(values) : values[row]);
    const hasData = lines.some(({ values }) => values.some((value) => value !== null));
    patch(this.#caption, [
      h("h3", null, title),
      h("span.dim", null, row >= 0 ? format.time(ms) : hasData ? note : "No data in this range"),
    ]);
    patch(this.#legend, lines.map(({ name, index, values }) => h("button", {
      key: name, "aria-pressed": String(!this.#hidden.has(name)), onclick: () => this.#toggle(name),
    }, swatch(index), name, h("b", null, unit(valueOf(values))))));
  }

  #toggle(name) {
    if (!this.#hidden.delete(name)) this.#hidden.add(name);
    this.#draw();
  }

  #onKey(event) {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (!step) return;
    event.preventDefault();
    const { times } = this.#data;
    const next = this.#cursor === null ? times.at(-1) : times[times.indexOf(this.#cursor) + step];
    this.#pointAt(next ?? this.#cursor);
  }
}
customElements.define("line-chart", LineChart);
