// The state of the console is in the fragment of its URL, as in "#/regions?q=user", so every view
// can be bookmarked, shared and reloaded.

// These parameters select the time range, and are kept from one view to the next.
const TIME_PARAMS = ["range", "from", "to"];

// Returns the name of the current view and its parameters.
export function currentRoute() {
  const [, view, query] = /^#?\/?([^?]*)\??(.*)$/.exec(location.hash);
  return {
    view: view || (location.pathname === "/node" ? "node" : "overview"),
    params: Object.fromEntries(new URLSearchParams(query)),
  };
}

// Encodes parameters as a query with its question mark, leaving out the empty ones.
export function toQuery(params) {
  const entries = Object.entries(params).filter(([, value]) => (value ?? "") !== "");
  return entries.length > 0 ? `?${new URLSearchParams(entries)}` : "";
}

// Returns the link to a view, with the current time range.
export function href(view, params = {}) {
  const current = currentRoute().params;
  const time = Object.fromEntries(TIME_PARAMS.map((name) => [name, current[name]]));
  return `#/${view}${toQuery({ ...time, ...params })}`;
}

// Returns the link to the current view with some parameters changed.
export function hrefWith(changes) {
  const { view, params } = currentRoute();
  return href(view, { ...params, ...changes });
}

export function setParams(changes) {
  location.hash = hrefWith(changes);
}

// Like setParams, but adds no entry to the browser's history. It suits typing.
export function replaceParams(changes) {
  location.replace(hrefWith(changes));
}
