const draw = (tag, attributes, children = []) => {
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

const curve = (id, title, values, apart, text) => {
  const most = Math.max(...values, 0), points = 3600 / apart;
  const at = (v, i) => `${(points - values.length + 1 + i) / points * 600},` +
      `${most ? 88 - 84 * v / most : 88}`;
  const line = values.map(at).join(" ");
  const picture = draw("svg", { viewBox: "0 0 600 90", preserveAspectRatio: "none" }, [
    draw("line", { x1: 0, x2: 600, y1: 88, y2: 88, stroke: "var(--line)" }),
    draw("polyline", { points: line, fill: "none", stroke: "var(--bar)", "stroke-width": 1.5,
      "vector-effect": "non-scaling-stroke" })]);
  const now = values.length ? text(values[values.length - 1]) : "nothing measured yet";
  $(id).replaceChildren(make("figcaption", {}, [title,
    make("span", { className: "dim", textContent: `${now}, at most ${text(most)}` })]), picture);
};

// How fast a node that leaves gives away what it has, since this page was opened.
const seen = new Map();
const timeToGo = (n) => {
  if (n.state !== "leaving") { seen.delete(n.store_id); return ""; }
  const now = Date.now() / 1000;
  if (!seen.has(n.store_id)) seen.set(n.store_id, { at: now, bytes: n.bytes });
  const first = seen.get(n.store_id);
  const rate = (first.bytes - n.bytes) / (now - first.at);
  return rate > 0 ? `, empty in about ${span(n.bytes / rate)}` : "";
};
const stateTag = (n) =>
    n.health !== "up" ? tag(n.health + " for " + span(n.silent_seconds || 0), "bad")
    : n.state === "serving" ? tag("serving", "good") : tag(n.state + timeToGo(n), "wait");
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
    textContent: "placement", title: "It votes on what placement knows" }));
  return make("td", {}, children);
};
const nodeRow = (n) => make("tr", {}, [name(n), cell(n.address, "mono"), cell(n.zone, "dim"),
  cell(stateTag(n)), cell(disk(n)), cell(bytes(n.bytes), "n"), cell(bytes(n.free_bytes), "n"),
  number(n.regions), number(n.leaders), number(n.requests_per_second),
  cell(millis(n.write_p99_seconds), "n"), cell(millis(n.read_p99_seconds), "n")]);
const stuckRows = (n) => n.stuck.map((s) => make("tr", {}, [number(s.region), cell(""),
  cell(n.name), cell(""), cell(tag("stays", "bad")), cell(s.why, "why")]));
const moveRow = (m) => make("tr", {}, [number(m.region), cell(bytes(m.bytes), "n"),
  cell(m.from || ""), cell(m.to || ""), cell(tag("moves", "wait")), cell(m.why, "why")]);

const show = (text) => {
  const c = JSON.parse(text), up = c.nodes.filter((n) => n.health === "up").length;
  // Larger than what a number of JavaScript holds.
  const id = /"cluster_id":\s*(\d+)/.exec(text)[1];
  document.title = (c.healthy ? "" : "! ") + "Rutile";
  $("facts").textContent = `${id} · ${up} of ${c.nodes.length} nodes up · ${count(c.regions)} ` +
      `regions, ${c.replicas} replicas each` +
      ` · ${c.placement_leader || "nobody"} leads placement`;
  showHealth(c);
  const h = c.history;
  curve("requests", "Requests a second", h.requests_per_second, h.seconds_apart, count);
  curve("latency", "99 of 100 writes take at most", h.write_p99_seconds, h.seconds_apart,
        (s) => millis(s) || "0");
  curve("reads", "99 of 100 reads take at most", h.read_p99_seconds, h.seconds_apart,
        (s) => millis(s) || "0");
  fill("nodes", ["Node", "Address", "Zone", "State", "Disk", "#Data", "#Free", "#Regions",
       "#Leaders", "#Requests/s", "#Writes, p99", "#Reads, p99"], c.nodes.map(nodeRow), "none");
  fill("moves", ["#Region", "#Size", "From", "To", "", "Why"],
       [...c.nodes.flatMap(stuckRows), ...c.moves.map(moveRow)], "nothing is moved");
};
follow("/cluster", show);
