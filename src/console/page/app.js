// The frame of the console: navigation, login, and the loading and refreshing of the current view.
//
// A view is a module in views/ that exports:
//   title                          its name
//   load(params, cluster)          fetches its data; `cluster` is the response of the route `overview`
//   render(data, params, cluster)  describes its content, without side effects
//   hasTimeRange                   optional; whether the frame offers a time range
//   parent, subject(params, cluster)  for a view of one object: its list, and the object's name
import { api } from "./lib/api.js";
import { h, patch } from "./lib/dom.js";
import * as format from "./lib/format.js";
import { loadKeyspaceNames } from "./lib/keys.js";
import { badge, empty, link, notice } from "./lib/parts.js";
import { currentRoute, href } from "./lib/route.js";
import { currentTheme, onSystemThemeChange, otherTheme, switchTheme } from "./lib/theme.js";
import { timeRangePicker } from "./lib/time_range.js";
import * as backups from "./views/backups.js";
import * as charts from "./views/charts.js";
import * as events from "./views/events.js";
import * as feeds from "./views/feeds.js";
import * as heatmap from "./views/heatmap.js";
import * as keyspaces from "./views/keyspaces.js";
import * as locks from "./views/lock_waits.js";
import { loginForm } from "./views/login.js";
import * as node from "./views/node.js";
import * as nodes from "./views/nodes.js";
import * as operations from "./views/operations.js";
import * as overview from "./views/overview.js";
import * as region from "./views/region.js";
import * as regions from "./views/regions.js";
import * as rules from "./views/rules.js";
import * as settings from "./views/settings.js";
import * as slow from "./views/slow_requests.js";
import * as tenants from "./views/tenants.js";
import * as users from "./views/users.js";

const VIEWS = new Map(Object.entries({
  overview, nodes, node, charts, regions, region, heatmap, tenants, slow, locks, events, operations, feeds, backups,
  keyspaces, rules, users, settings,
}));
const REFRESH_MS = 3000;
// The pause after a change of parameters, so that typing does not send a request for each letter.
const TYPING_MS = 120;

const state = {
  session: null,     // The response of the route `session`.
  needsLogin: false,
  cluster: null,
  loaded: null,      // The last successful load: {view, hash, data, time}.
  error: null,       // Why the last load or login failed.
  isPaused: false,
};
// Each load gets a number, and only the latest may change the state.
let latestLoad = 0;
let timer;

function route() {
  const { view, params } = currentRoute();
  return { name: view, view: VIEWS.get(view) ?? overview, params };
}

async function load({ keepsCluster = false } = {}) {
  clearTimeout(timer);
  const id = ++latestLoad;
  const { view, params } = route();
  const update = (changes) => id === latestLoad && Object.assign(state, changes);
  try {
    state.session ??= await api("session");
    const cluster = (keepsCluster && state.cluster) || await api("overview");
    update({ cluster });
    const [data] = await Promise.all([view.load(params, cluster), loadKeyspaceNames(cluster.keyspaces)]);
    update({ loaded: { view, hash: location.hash, data, time: Date.now() }, error: null });
  } catch (error) {
    if (error.status === undefined) reportError(error);
    update(error.status === 401 ? loggedOut() : { error });
  }
  if (id !== latestLoad) return;
  if (!state.needsLogin && !state.isPaused && !document.hidden) timer = setTimeout(load, REFRESH_MS);
  render();
}

function cancelLoad() {
  clearTimeout(timer);
  ++latestLoad;
}

const loggedOut = () => ({ needsLogin: true, session: null, cluster: null, loaded: null, error: null });

async function changeSession(options, onSuccess) {
  try {
    onSuccess(await api("session", {}, options));
  } catch (error) {
    state.error = error;
  }
  render();
}

const logIn = (token) => changeSession({ method: "POST", headers: { Authorization: `Bearer ${token}` } },
  (session) => {
    Object.assign(state, { session, needsLogin: false, error: null });
    load();
  });

const logOut = () => changeSession({ method: "DELETE" }, () => {
  cancelLoad();
  Object.assign(state, loggedOut());
});

function togglePause() {
  state.isPaused = !state.isPaused;
  load();
}

function sidebar(current) {
  const { cluster, session, loaded, isPaused } = state;
  const button = (text, onclick) => h("button", { onclick }, text);
  return h("aside.sidebar", null,
    h("div.brand", null, h("img", { src: "/console/icon.svg", alt: "" }), "Rutile"),
    h("nav", { "aria-label": "Views" }, [...VIEWS].filter(([, view]) => !view.parent).map(([name, view]) =>
      h("a", { href: href(name), "aria-current": name === current ? "page" : undefined }, view.title))),
    h("footer", null,
      cluster && h("span", null, `Served by ${cluster.node}`),
      loaded && h("span", null, `${format.clock(loaded.time)} UTC`),
      button(isPaused ? "Resume updates" : "Pause updates", togglePause),
      button(`${format.sentence(otherTheme())} theme`, () => { switchTheme(); render(); }),
      session?.user && h("span", null, `User ${session.user}`),
      session?.can_log_out && button("Log out", logOut)));
}

function verdict() {
  const { cluster, error, isPaused } = state;
  if (!cluster || error?.status === 0) return error && badge("Health unknown", "warn");
  const notes = cluster.findings.length + cluster.warnings.length;
  return [
    link(!cluster.healthy ? badge(`Not healthy: ${format.plural(cluster.problems.length, "problem")}`, "bad")
      : notes > 0 ? badge(`Available, with ${format.plural(notes, "warning")}`, "warn")
        : badge("Cluster healthy", "good"), "overview"),
    isPaused && badge("Updates paused"),
  ];
}

function page() {
  const { name, view, params } = route();
  const { cluster, error } = state;
  const loaded = state.loaded?.view === view ? state.loaded : null;
  const title = [view.title, view.subject?.(params, cluster)].filter(Boolean).join(" ");
  document.title = `${cluster?.healthy === false ? "! " : ""}${title} · Rutile`;
  return [sidebar(view.parent ?? name), h("main", null,
    h("header", null, h("h1", null, title), verdict(), view.hasTimeRange && timeRangePicker(params)),
    error && h("div", { role: "alert" }, notice("bad", error.message,
      loaded && h("p", null, `The data below is stale: it is from ${format.time(loaded.time)} UTC.`))),
    h("div.view", {
      key: view.title, className: error && "stale", "aria-busy": String(!error && loaded?.hash !== location.hash),
    }, loaded ? view.render(loaded.data, params, cluster) : !error && empty("Loading…")))];
}

function render() {
  document.documentElement.dataset.theme = currentTheme();
  patch(document.getElementById("app"), state.needsLogin ? [loginForm(state.error?.message, logIn)] : page());
}

addEventListener("hashchange", () => {
  const isSameView = state.loaded?.view === route().view;
  if (!isSameView) scrollTo(0, 0);
  cancelLoad();
  state.error = null;
  timer = setTimeout(() => load({ keepsCluster: true }), isSameView ? TYPING_MS : 0);
  render();
});
document.addEventListener("visibilitychange", () => {
  if (!document.hidden && !state.isPaused && !state.needsLogin) load();
});
onSystemThemeChange(render);
render();
load();
