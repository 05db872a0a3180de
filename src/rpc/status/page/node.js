// Renders the node page from the JSON of /status.
const span = (seconds) => {
  const s = Math.floor(seconds), d = Math.floor(s / 86400), h = Math.floor(s / 3600) % 24;
  const m = Math.floor(s / 60) % 60;
  return d ? `${d} d ${h} h` : h ? `${h} h ${m} min` : m ? `${m} min ${s % 60} s` : `${s} s`;
};
const bytes = (n) => n < 1024 ? n + " B" : n < 1048576 ? (n / 1024).toFixed(1) + " KiB"
    : (n / 1048576).toFixed(1) + " MiB";

// Returns a bar that shows how much of the retained Raft log is committed and applied.
const logBar = (r) => {
  const width = Math.max(1, r.last - r.base);
  const part = (index, color) => {
    const bar = make("i");
    bar.style.width = Math.max(0, Math.min(100, 100 * (index - r.base) / width)) + "%";
    bar.style.background = `var(${color})`;
    return bar;
  };
  return make("div", { className: "log",
    title: `entries ${r.base + 1} to ${r.last}, commit index ${r.committed}, ` +
           `applied index ${r.applied}` }, [part(r.committed, "--bar2"), part(r.applied, "--bar")]);
};
const range = (r) => r.kind === "placement" ? "" :
    (r.start_key || "first") + " … " + (r.end_key || "last");
const roleTag = (r) => r.poisoned ? tag("stopped", "bad")
    : r.impaired_until ? tag("being repaired", "wait")
    : r.role === "leader" ? tag("leader", "good") : r.leader ? tag(r.role, "dim")
    : tag(r.role + ", no leader", "wait");

// With more than kMaxRows replicas, the table shows only the unhealthy ones or those that match the
// search. A replica that lags by more than kMaxLag entries counts as unhealthy.
const kMaxRows = 50, kMaxLag = 1000;
const isUnhealthy = (r) => r.poisoned || r.impaired_until || !r.leader ||
    r.last - r.applied > kMaxLag || r.peers.some((p) => !p.active || p.lag > kMaxLag);
const toBytes = (escaped) => escaped.replace(/\\x([0-9a-f]{2})/g,
    (_, digits) => String.fromCharCode(parseInt(digits, 16)));
const searchText = () => toBytes(String.fromCharCode(...new TextEncoder().encode($("find").value)));
const containsKey = (r, key) => r.kind !== "placement" && toBytes(r.start_key) <= key &&
    (!r.end_key || key < toBytes(r.end_key));
const selectReplicas = (all) => {
  const text = searchText();
  if (text) return all.filter((r) => String(r.region) === text || containsKey(r, text));
  return all.length <= kMaxRows ? all : all.filter(isUnhealthy).slice(0, kMaxRows);
};
const memberRow = (m, leader) => make("tr", {}, [
  cell(m.name), cell(m.address, "mono"), number(m.store_id), cell(m.version, "dim"),
  cell(m.name === leader ? tag("placement leader", "good") : ""),
  cell(m.silent_seconds === null ? tag("no heartbeat yet", "wait")
      : m.silent_seconds > 5 ? tag("no heartbeat for " + span(m.silent_seconds), "bad")
      : tag("up", "good"))]);
const replicaRow = (r) => make("tr", { title: r.poisoned || "" }, [
  cell(r.kind === "placement" ? "placement" : String(r.region)), cell(range(r), "mono"),
  cell(roleTag(r)), number(r.term), cell(logBar(r)), number(r.applied), number(r.committed),
  number(r.durable), number(r.last), cell(bytes(r.log_bytes_in_memory), "n")]);
const peerRow = (r, p) => make("tr", {}, [
  cell(r.kind === "placement" ? "placement" : String(r.region)), number(p.store),
  cell(p.active ? tag(p.state, "good") : tag(p.state + ", inactive", "bad")),
  number(p.match), number(p.lag), number(p.inflight)]);

const show = (text) => {
  const s = JSON.parse(text);
  // The cluster ID is too large for a JavaScript number, so it is read from the text.
  const cluster = /"cluster_id":\s*(\d+)/.exec(text)[1];
  document.title = s.name + " · Rutile";
  $("name").textContent = s.name;
  showHealth(s.health);
  $("facts").textContent = `store ${s.store_id} of cluster ${cluster} · up ` +
      span(s.uptime_seconds) + (s.placement_leader ? "" : " · placement has no leader");
  fill("members", ["Name", "Address", "#Store", "Version", "", "State"],
       s.members.map((m) => memberRow(m, s.placement_leader)), "none");
  const chosen = selectReplicas(s.replicas);
  const all = s.replicas.length + (s.unlisted?.replicas ?? 0);
  const led = s.replicas.filter((r) => r.role === "leader").length + (s.unlisted?.leads ?? 0);
  $("more").textContent = chosen.length === all ? "" :
      `${chosen.length} of ${all} replicas, of which this node leads ${led}` +
      (s.unlisted ? ". To find a healthy one, use rutile status --region or --key" : "");
  fill("replicas", ["Region", "Keys", "Role", "#Term", "Log", "#Applied", "#Committed", "#Durable",
       "#Last", "#In memory"], chosen.map(replicaRow),
       "no unhealthy or matching replicas");
  fill("peers", ["Region", "#Store", "State", "#Match", "#Lag", "#In flight"],
       chosen.filter((r) => r.role === "leader").flatMap(
           (r) => r.peers.filter((p) => p.peer !== r.peer).map((p) => peerRow(r, p))),
       "this node leads no listed region that has followers");
  fill("engine", ["Name", "#Value"], Object.entries(s.engine).map(
       ([name, value]) => make("tr", {}, [cell(name, "mono"), number(value)])), "none");
};
let latest = "";
$("find").oninput = () => latest && show(latest);
poll("/status?brief", (text) => show(latest = text));
