// Renders the cluster page from the JSON of /cluster.
const makeSvg = (tag, attributes, children = []) => {
  const node = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...children);
  return node;
};
const bytes = (n) => {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let i = 0;
  for (; n >= 1024 && i + 1 < units.length; ++i) n /= 1024;
  return n.toFixed(n < 10 && i ? 1 : 0) + " " + units[i];
};
const span = (s) => s < 90 ? Math.round(s) + " s" : s < 5400 ? Math.round(s / 60) + " min"
    : (s / 3600).toFixed(1) + " h";
const millis = (s) => s ? (s * 1000).toFixed(s < 0.001 ? 2 : 1) + " ms" : "";

// Draws the last hour of a metric. `values` are `interval` seconds apart.
const drawChart = (id, title, values, interval, format) => {
  const max = Math.max(...values, 0), points = 3600 / interval;
  const at = (v, i) => `${(points - values.length + 1 + i) / points * 600},` +
      `${max ? 88 - 84 * v / max : 88}`;
  const line = values.map(at).join(" ");
  const svg = makeSvg("svg", { viewBox: "0 0 600 90", preserveAspectRatio: "none" }, [
    makeSvg("line", { x1: 0, x2: 600, y1: 88, y2: 88, stroke: "var(--line)" }),
    makeSvg("polyline", { points: line, fill: "none", stroke: "var(--bar)", "stroke-width": 1.5,
      "vector-effect": "non-scaling-stroke" })]);
  const now = values.length ? format(values[values.length - 1]) : "no data yet";
  $(id).replaceChildren(make("figcaption", {}, [title,
    make("span", { className: "dim", textContent: `${now}, max ${format(max)}` })]), svg);
};

// Estimates when a decommissioning node will be empty, from how fast its data has shrunk since this
// page was opened.
const firstSamples = new Map();
const timeUntilEmpty = (n) => {
  if (n.state !== "leaving") { firstSamples.delete(n.store_id); return ""; }
  const now = Date.now() / 1000;
  if (!firstSamples.has(n.store_id)) firstSamples.set(n.store_id, { at: now, bytes: n.bytes });
  const first = firstSamples.get(n.store_id);
  const rate = (first.bytes - n.bytes) / (now - first.at);
  return rate > 0 ? `, empty in about ${span(n.bytes / rate)}` : "";
};
const stateTag = (n) =>
    n.health !== "up" ? tag(n.health + " for " + span(n.silent_seconds || 0), "bad")
    : n.state === "serving" ? tag("serving", "good") : tag(n.state + timeUntilEmpty(n), "wait");
const disk = (n) => {
  const all = n.free_bytes + n.bytes, used = all ? n.bytes / all : 0, bar = make("i");
  bar.style.width = 100 * used + "%";
  return make("div", { className: "disk",
    title: `${bytes(n.bytes)} of data, ${bytes(n.free_bytes)} free` }, [bar]);
};
const name = (n) => {
  const children = [n.status_address ? make("a", { href: `http://${n.status_address}/node`,
    textContent: n.name }) : n.name];
  if (n.is_placement_member) children.push(" ", make("span", { className: "dim",
    textContent: "placement", title: "A voter in placement's Raft group" }));
  return make("td", {}, children);
};
const nodeRow = (n) => make("tr", {}, [name(n), cell(n.address, "mono"), cell(n.zone, "dim"),
  cell(stateTag(n)), cell(disk(n)), cell(bytes(n.bytes), "n"), cell(bytes(n.free_bytes), "n"),
  number(n.regions), number(n.leaders), number(n.requests_per_second),
  cell(millis(n.write_p99_seconds), "n"), cell(millis(n.read_p99_seconds), "n")]);
const stuckRows = (n) => n.stuck.map((s) => make("tr", {}, [number(s.region), cell(""),
  cell(n.name), cell(""), cell(tag("stuck", "bad")), cell(s.why, "why")]));
const moveRow = (m) => make("tr", {}, [number(m.region), cell(bytes(m.bytes), "n"),
  cell(m.from || ""), cell(m.to || ""), cell(tag("moving", "wait")), cell(m.why, "why")]);

const show = (text) => {
  const c = JSON.parse(text), up = c.nodes.filter((n) => n.health === "up").length;
  // The cluster ID is too large for a JavaScript number, so it is read from the text.
  const id = /"cluster_id":\s*(\d+)/.exec(text)[1];
  document.title = (c.healthy ? "" : "! ") + "Rutile";
  $("facts").textContent = `${id} · ${up} of ${c.nodes.length} nodes up · ${count(c.regions)} ` +
      `regions, ${c.replicas} replicas each` +
      ` · placement leader: ${c.placement_leader || "none"}`;
  showHealth(c);
  const h = c.history;
  drawChart("requests", "Requests per second", h.requests_per_second, h.seconds_apart, count);
  drawChart("latency", "Write latency, p99", h.write_p99_seconds, h.seconds_apart,
            (s) => millis(s) || "0");
  drawChart("reads", "Read latency, p99", h.read_p99_seconds, h.seconds_apart,
            (s) => millis(s) || "0");
  fill("nodes", ["Node", "Address", "Zone", "State", "Disk", "#Data", "#Free", "#Regions",
       "#Leaders", "#Requests/s", "#Write p99", "#Read p99"], c.nodes.map(nodeRow), "none");
  fill("moves", ["#Region", "#Size", "From", "To", "", "Reason"],
       [...c.nodes.flatMap(stuckRows), ...c.moves.map(moveRow)], "no moves in progress");
};
poll("/cluster", show);
