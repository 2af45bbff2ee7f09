// Requests to the server, and their errors.

import { recall, remember, TAB } from "./memory.js";
import "./sign-in/redirect.js"; // restores the address, which has the zone

/// How long an answer may take. After that the server hangs, or is cut off.
const PATIENCE_MS = 5000;

/// The zone of the page: `/ui?zone=prod`.
export const zone = new URLSearchParams(location.search).get("zone") ?? "default";

/// The address of a request. Each zone has its own addresses for locks, tickets, events,
/// history, sessions, limits and queues.
function addressIn(path) {
  if (zone === "default") return path;
  return path.replace(/^\/v1\/(?=locks|tickets|events|history|sessions|limits|queues)/, `/v1/zones/${encodeURIComponent(zone)}/`);
}

/// The URL of a request, relative to the page, which a proxy may serve below a path. Proxies and
/// browsers rewrite paths, so the name of a lock or a queue moves into the query.
function urlOf(path) {
  const [, route, name, rest] = path.match(/^(\/v1\/(?:locks|queues))\/([^/:?]+)(.*)$/) ?? [];
  return `.${addressIn(name ? `${route}/-${rest}${rest.includes("?") ? "&" : "?"}name=${name}` : path)}`;
}

/// The server answered with an error document (RFC 9457).
export class Problem extends Error {
  constructor(status, body) {
    super(body.detail ?? `The server answered ${status}.`);
    Object.assign(this, { status, code: body.code, holders: body.holders ?? [], kept_for: body.kept_for, outcome: body.outcome });
  }
}

/// The server did not answer.
export class Silence extends Error {}

/// The API key of the user who is logged in, if any.
const storedKey = () => recall("api-key", TAB) || recall("signed-key") || "";
let apiKey = storedKey();
export const hasKey = () => Boolean(apiKey);

/// Uses this API key from now on, or none. Only the tab stores it.
export function useKey(key) {
  apiKey = key;
  remember("api-key", key, TAB);
}

/// Uses this signed key in all tabs that have no key of their own, or none.
export function shareKey(key) {
  useKey("");
  apiKey = key;
  remember("signed-key", key);
}

export const isSignedIn = () => hasKey() && apiKey === recall("signed-key");

/// Takes over another tab's sign-in or logout, and returns whether there was one.
export function adoptStoredKey() {
  const previous = apiKey;
  apiKey = storedKey();
  return apiKey !== previous;
}

/// Called when the server does not know the user.
let turnAway;
export const whenUnknown = (act) => (turnAway = act);

/// Sends a request, and returns the response once its head has arrived.
export async function send(path, { headers, ...options }) {
  const key = apiKey;
  const proof = key && { authorization: `Bearer ${key}` };
  const answer = await fetch(urlOf(path), { ...options, headers: { ...headers, ...proof } });
  if (answer.ok) return answer;
  const problem = new Problem(answer.status, await answer.json());
  // This may be a late answer to a request with the previous key.
  if (problem.code === "unauthenticated" && key === apiKey) turnAway(problem);
  throw problem;
}

/// Sends a request, and returns the document. With a `form` this is a change, by `method`.
export function ask(path, form, headers = {}, method = "POST") {
  const options = { signal: AbortSignal.timeout(PATIENCE_MS), headers: { accept: "application/json", ...headers } };
  if (form) Object.assign(options, { method, body: new URLSearchParams(form) });
  return fetchDocument(path, options);
}

/// Requests a document that may take longer than usual. The `signal` replaces the timeout.
export const askUntil = (path, signal, form) =>
  fetchDocument(path, { signal, headers: { accept: "application/json" }, ...(form && { method: "POST", body: new URLSearchParams(form) }) });

async function fetchDocument(path, options) {
  try {
    const answer = await send(path, options);
    return await answer.json();
  } catch (error) {
    if (error instanceof Problem) throw error;
    // An incomplete answer, or one from a proxy in between, counts as none.
    throw new Silence(error.message);
  }
}

/// The address of a lock, which may have any name, with an optional `verb`.
export const addressOf = (lock, verb) => `/v1/locks/${encodeURIComponent(lock)}${verb ? `:${verb}` : ""}`;

/// A path with a query of those `params` that have a value.
export function withParams(path, params) {
  const said = Object.entries(params).filter(([, value]) => value !== "" && value !== undefined);
  return said.length ? `${path}?${new URLSearchParams(said)}` : path;
}
