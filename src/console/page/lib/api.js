// Calls the node that served the page. docs/reference/console-api.md describes the routes.
import { toQuery } from "./route.js";

const TIMEOUT_MS = 15000;

export class ApiError extends Error {
  // `status` is the HTTP status, or 0 if the node did not respond.
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

// Parses JSON in which an id may be too large for a JavaScript number. Such an id becomes a string.
const parse = (text) => JSON.parse(text, (_, value, context) =>
  (value > Number.MAX_SAFE_INTEGER && typeof value === "number" ? context?.source : null) ?? value);

function errorMessage(text) {
  try {
    return String(JSON.parse(text));
  } catch {
    return text;
  }
}

// Returns the JSON of a route, or throws an ApiError. `options` are those of fetch().
export async function api(name, params = {}, options = {}) {
  let response, text;
  try {
    response = await fetch(`/console/api/${name}${toQuery(params)}`,
      { ...options, signal: AbortSignal.timeout(TIMEOUT_MS) });
    text = await response.text();
  } catch {
    throw new ApiError(0, `${location.host} is not responding. Open the console on another node.`);
  }
  if (!response.ok) throw new ApiError(response.status, errorMessage(text));
  return text ? parse(text) : null;
}

// Returns an error handler that turns the HTTP status `status` into the response {failure: message}.
export const tolerate = (status) => (error) =>
  (error.status === status ? { failure: error.message } : Promise.reject(error));
