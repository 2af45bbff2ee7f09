// Requests to the history. They read files at the server, so they are repeated sparingly, and only
// while their answer can change.

import { askUntil, withParams } from "../ask.js";
import { PAGE_MAX } from "../common/api.js";
import { answerOf, FORBIDDEN_MS, live, now, PAUSE_MAX_MS, useLive } from "../live.js";
import { useEffect, useState } from "../vendor/preact.js";

/** @import { Problem, Request } from "../common/api.js" */
/** @typedef {{ lock?: string, prefix?: string, labels?: string, limit_name?: string, queue?: string, item?: string, holder?: string, user?: string }} Scope */
/** @typedef {Record<string, string | number | boolean | undefined>} Query */
/** @typedef {{ name: string, max: number }} List a list to collect from several pages, and its greatest length */
/** @typedef {{ from: string, to: string }} TimeSpan */
/**
 * What every answer contains.
 * @typedef {object} Answer
 * @property {string} now
 * @property {boolean} complete
 * @property {{ from?: string, off?: boolean, gaps: TimeSpan[], unreliable?: TimeSpan[] }} coverage
 * @property {Partial<TimeSpan>} period as the server understood it; both ends belong to it
 * @property {string} [cursor]
 * @property {boolean} [hasMore] whether a list goes on; the page adds this
 */
/**
 * @template T
 * @typedef {{ body?: T & Answer, problem?: Problem, isOld: boolean }} Result
 */
/**
 * @typedef {object} Options
 * @property {boolean} isLive whether the answer can still change
 * @property {number} [pauseMs] the shortest pause between two requests
 * @property {List} [list]
 * @property {string} [version] a change of it repeats the request at once
 */

/** A search visits all held locks, in turns with other searches. One that is given up early would only begin again. */
const SEARCH_TIMEOUT_MS = 60_000;
const DEFAULT_PAUSE_MS = 2000;
/** Without an event, an answer is repeated after this time. Some records of the history are not in the stream of events. */
const IDLE_MS = 30_000;
/** After a slow answer the pause is this many times as long as the answer took, up to a bound. */
const PAUSE_FACTOR = 5;
const CHECK_MS = 250;
/** Pages may be empty, so a list also ends after this many. */
const PAGES_MAX = 8;

let clockOffset = 0;

/** The time of the history, which may differ from that of the browser. */
export const serverNow = () => now() + clockOffset;

/**
 * The latest answer to a request. It stays until another request is answered, with `isOld` set.
 * @template T
 * @param {string} route
 * @param {Scope} scope
 * @param {Query | undefined} query without one, nothing is requested
 * @param {Options} options
 * @returns {Result<T>}
 */
export function useHistory(route, scope, query, options) {
  const { list } = options;
  /** @type {(request: Request, params: Query) => Promise<any>} */
  const read = (request, params) => (list ? readList(request, route, params, list) : request(withParams(route, params)));
  return useHistoryReader(route, scope, query, options, read);
}

/**
 * As `useHistory`, for an answer that `read` builds from several requests.
 * @template T
 * @param {string} route
 * @param {Scope} scope
 * @param {Query | undefined} query
 * @param {Options} options
 * @param {(request: Request, params: Scope & Query) => Promise<T & Answer>} read
 * @returns {Result<T>}
 */
export function useHistoryReader(route, scope, query, options, read) {
  useLive();
  const params = paramsOf(scope, query);
  const path = query && withParams(route, params);
  const [result, setResult] = useState(/** @type {Omit<Result<T>, "isOld"> & { path?: string }} */ ({}));
  useEffect(() => query && repeat((signal) => answerBy((request) => read(request, params), signal), scope, options, ({ body, problem }) => {
    // After a failure, only an earlier answer to the same request stays.
    setResult((old) => ({ path, problem, body: body ?? (old.path === path ? old.body : undefined) }));
  }), [path, options.isLive, options.version]);
  return { body: result.body, problem: result.problem, isOld: result.path !== path };
}

/**
 * @param {string} route
 * @param {Scope} scope
 * @param {Query} query
 * @returns {Promise<{ body?: Answer, problem?: Problem }>}
 */
export const requestOnce = (route, scope, query) => answerBy((request) => request(withParams(route, paramsOf(scope, query))));

/** @type {(scope: Scope, query?: Query) => Scope & Query} */
const paramsOf = (scope, query) => ({ ...scope, reserved: scope.limit_name || scope.queue ? undefined : true, ...query });

/**
 * Sends a request now, and again after a failure, or when its answer may have changed.
 * @param {(signal: AbortSignal) => Promise<{ body?: any, problem?: Problem }>} request
 * @param {Scope} scope
 * @param {Options} options
 * @param {(result: { body?: any, problem?: Problem }) => void} onResult
 * @returns {() => void} stops it
 */
function repeat(request, scope, { isLive, pauseMs = DEFAULT_PAUSE_MS }, onResult) {
  const stopping = new AbortController();
  let earliest = 0;
  let latest = 0;
  let knownEvent = newestEvent(scope);
  let isUnconfirmed = false;
  async function check() {
    if (isUnconfirmed && live.hears) [earliest, latest, isUnconfirmed] = [0, 0, false];
    if (document.hidden || live.goneSince || live.outage || live.stranger || performance.now() < earliest) return;
    if (performance.now() < latest && newestEvent(scope) === knownEvent) return;
    knownEvent = newestEvent(scope);
    earliest = Infinity;
    const began = performance.now();
    const hadStream = live.hears;
    const result = await request(stopping.signal);
    if (stopping.signal.aborted) return;
    onResult(result);
    const ended = performance.now();
    const work = live.outage ? 0 : ended - began;
    const pause = result.problem?.code === "forbidden" ? FORBIDDEN_MS : Math.min(PAUSE_MAX_MS, PAUSE_FACTOR * work);
    earliest = result.body && !isLive ? Infinity : ended + Math.max(pauseMs, pause);
    latest = result.body ? ended + IDLE_MS : earliest;
    // Without a majority the answer is incomplete. The stream of events opens when there is one again.
    isUnconfirmed = result.body?.complete === false && !(hadStream && live.hears);
  }
  const timer = setInterval(check, CHECK_MS);
  check();
  return () => {
    stopping.abort();
    clearInterval(timer);
  };
}

/** @param {Scope} scope */
function newestEvent({ lock, prefix = "" }) {
  const events = /** @type {{ lock: string }[]} */ (live.events);
  return events.find((event) => (lock === undefined ? event.lock.startsWith(prefix) : event.lock === lock));
}

/**
 * @param {(request: Request) => Promise<unknown>} read
 * @param {AbortSignal} [signal] ends the search when no view needs it any more
 * @returns {Promise<{ body?: any, problem?: Problem }>}
 */
async function answerBy(read, signal = new AbortController().signal) {
  const search = (/** @type {string} */ path) => askUntil(path, AbortSignal.any([signal, AbortSignal.timeout(SEARCH_TIMEOUT_MS)]));
  const readPages = (/** @type {string} */ _path, /** @type {Request} */ request) => read(/** @type {Request} */ ((path) => requestPage(path, request)));
  // An answer that no majority confirms counts as incomplete, so it is only the second choice.
  const result = /** @type {{ body?: Answer, problem?: Problem } | undefined} */ (await answerOf("", true, readPages, { expectsMajority: !live.hasLostStream, request: search }));
  return result ?? { problem: { message: "The server did not answer in time. If this persists, choose a shorter range." } };
}

/**
 * Joins the pages of a list into one.
 * @param {Request} request
 * @param {string} route
 * @param {Query} params
 * @param {List} list
 * @returns {Promise<Answer & Record<string, any>>}
 */
export async function readList(request, route, params, { name, max }) {
  const rows = [];
  for (let page = 1, cursor = params.cursor, complete = true; ; page++) {
    /** @type {Answer & Record<string, any>} */
    const body = await request(withParams(route, { ...params, cursor, limit: Math.min(PAGE_MAX, max - rows.length) }));
    rows.push(...body[name]);
    complete &&= body.complete;
    cursor = body.cursor;
    if (cursor && rows.length < max && page < PAGES_MAX) continue;
    // The limit counts a grant of several locks once, although it has a row for each.
    return { ...body, complete, hasMore: Boolean(cursor) || rows.length > max, [name]: rows.slice(0, max) };
  }
}

/**
 * Requests one page, and compares the clocks by it.
 * @param {string} path
 * @param {Request} request
 * @returns {Promise<Answer & Record<string, any>>}
 */
async function requestPage(path, request) {
  const sent = Date.now();
  /** @type {Answer} */
  const body = await request(path);
  const serverTime = Date.parse(body.now);
  // The server read its clock between `sent` and now. The offset changes as little as that allows.
  clockOffset = Math.max(serverTime - Date.now(), Math.min(clockOffset, serverTime - sent));
  return body;
}
