// The state of the page: whether the server answers, the events of its locks, and when to repeat
// requests.
//
//   events, or time ──> wake() ──> useAsk() asks again ──> its view is drawn anew
//   no answer ──> gone: views keep what they have ──> /healthz until it answers ──> wake()
//   the zone is not served ──> outage: its views keep what they have ──> recall() succeeds ──> wake()
//   an unknown user ──> stranger: nothing is asked ──> logIn() or signIn() ──> enter()

import { adoptStoredKey, ask, hasKey, isSignedIn, send, shareKey, Silence, useKey, whenUnknown, withParams } from "./ask.js";
import { storedName } from "./memory.js";
import { reply } from "./sign-in/redirect.js";
import { readEvents } from "./stream.js";
import { useEffect, useReducer, useState } from "./vendor/preact.js";

/// The shortest pause between two answers to the same request, however many events there are.
const PAUSE_MS = 400;
/// An answer that took longer than this is expensive for the server, so the pause grows with it.
const CHEAP_MS = 100;
const SPARING = 10;
/// The longest such pause. A busy browser or a bad network delays answers too.
export const PAUSE_MAX_MS = 15_000;
/// Events within this time wake the views once.
const TOGETHER_MS = 100;
/// The pause between two attempts to reach the server, or its stream of events.
const RETRY_MS = 2000;
/// A refused request is repeated less often. The answer rarely changes soon, and the server logs
/// each refusal.
export const FORBIDDEN_MS = 60_000;
/// How many events the page stores.
const EVENTS_MAX = 2000;
/// How many missed events the page requests before it listens to the stream.
const PAST_MAX = 1000;
/// The server sends at least a heartbeat every 15 s. After this time without one the connection is
/// dead, even if the browser has not noticed.
const SILENT_MS = 30_000;

/// The state of the page, without the answers to its requests.
export const live = {
  /// Since when the server has not answered.
  goneSince: null,
  /// Set while the server answers, but can't read the zone, as during a move or without the zone's
  /// group. It contains `since` and `why`.
  outage: null,
  /// Set while the server does not know the user. It contains the reason, if an API key or a
  /// certificate was sent.
  stranger: reply?.form || (reply && !hasKey()) ? { why: reply.refusal } : null,
  /// Counts logins and logouts, so that no user sees the data of another one.
  visit: 0,
  /// Whether events arrive. They do not without a leader.
  hears: false,
  /// Whether the last attempt to listen failed. Before the first one, neither this nor `hears` is set.
  hasLostStream: false,
  /// The latest events, the newest first.
  events: [],
  /// Whether `events` may lack some, because the server no longer had them.
  hasGap: false,
  /// When the page began to collect events. Earlier ones are in the history.
  listeningSince: null,
};

/// Functions that repeat a request, and whether events are a reason to do so.
const asking = new Map();
const drawn = new Set();
const wake = (byEvents) => asking.forEach((hears, again) => (hears || !byEvents) && again());
let ownChanges = 0;
/// Shows the effect of the user's own change, without the pause that spares the server.
export function showOwnChange() {
  ownChanges++;
  wake(true);
}
const draw = () => drawn.forEach((again) => again());

/// The latest time at which the shown data can have been true. It stops while the server does not
/// answer, or can't read the zone.
export const now = () => live.outage?.since ?? live.goneSince ?? Date.now();

/// Draws a view again when `live` changes, and every second, since ages grow.
export function useLive() {
  const [, again] = useReducer((count) => count + 1, 0);
  useEffect(() => {
    drawn.add(again);
    return () => drawn.delete(again);
  }, []);
  return live;
}

/// The latest answer to a request. It is repeated when there are events, and every `seconds`. The
/// last good answer stays next to a later `problem`. It also stays until another request is
/// answered, with `isOld` set. `read` may build the answer from several requests.
export function useAsk(path, seconds = 10, byEvents = true, read = (path, request) => request(path)) {
  const [told, tell] = useState({});
  const more = (news) => tell((old) => ({ ...old, ...news }));
  useEffect(() => keepAsking(path, seconds, byEvents, read, more), [path, seconds]);
  return { ...told, isOld: told.of !== path };
}

function keepAsking(path, seconds, byEvents, read, tell) {
  let timer, earliest = 0, knownChanges = 0, isForbidden = false, isAsking = false, isDue = false, isOver = false;
  async function again() {
    clearTimeout(timer);
    isDue = isAsking;
    if (isAsking || isOver || document.hidden || live.goneSince || live.stranger || (byEvents && live.outage)) return;
    const early = earliest - performance.now();
    if (early > 0 && (isForbidden || knownChanges === ownChanges)) {
      timer = setTimeout(again, early);
      return;
    }
    isAsking = true;
    knownChanges = ownChanges;
    const begun = performance.now();
    const news = await answerOf(path, byEvents, read);
    isAsking = false;
    if (isOver) return;
    if (byEvents && isNotReady(news?.problem)) beginOutage(news.problem.message);
    else if (news) tell(news);
    const took = performance.now() - begun;
    // The audit log has each refusal, so events do not trigger another attempt.
    isForbidden = news?.problem?.code === "forbidden";
    // The wait for a group that does not answer is no work for the server.
    const work = live.outage ? 0 : took;
    const pause = isForbidden ? FORBIDDEN_MS : Math.max(PAUSE_MS, Math.min(PAUSE_MAX_MS, SPARING * (work - CHEAP_MS)));
    earliest = begun + took + pause;
    const usual = live.hears || !byEvents ? seconds * 1000 : RETRY_MS;
    timer = setTimeout(again, isDue || isForbidden ? 0 : usual);
  }
  asking.set(again, byEvents);
  again();
  return () => {
    isOver = true;
    clearTimeout(timer);
    asking.delete(again);
  };
}

export async function answerOf(path, isOfLocks, read, { expectsMajority = live.hears, request = ask } = {}) {
  try {
    const body = await read(path, (next) => (isOfLocks ? askOfLocks(next, expectsMajority, request) : request(next)));
    return { body, at: Date.now(), of: path, problem: undefined };
  } catch (problem) {
    if (!(problem instanceof Silence)) return { problem };
    // Without a majority some answers take long, although the server runs.
    ask("/healthz").catch(lose);
  }
}

/// Reads the state of locks: from the leader while there is a majority, and otherwise what this
/// server has applied. Without a majority agreed time stands still between two changes, and so do
/// the ages.
async function askOfLocks(path, hasMajority, request = ask) {
  if (hasMajority) {
    try {
      return await request(path);
    } catch (problem) {
      if (problem.status < 500) throw problem;
    }
  }
  return request(`${path}${path.includes("?") ? "&" : "?"}stale=true`);
}

const isNotReady = (problem) => problem?.code === "not-ready";

/// Not even an old state of the zone can be read. Only `listen` tries again, because such requests may
/// take seconds, and a browser sends only a few at once.
function beginOutage(why) {
  live.outage = { since: now(), why };
  if (stream) miss(RETRY_MS);
  draw();
}

function endOutage() {
  if (!live.outage) return;
  live.outage = null;
  draw();
  wake(false);
}

/// The server does not answer. Tries again until it does.
async function lose(problem) {
  if (live.goneSince || !(problem instanceof Silence)) return;
  live.goneSince = Date.now();
  draw();
  while (live.goneSince) {
    await new Promise((go) => setTimeout(go, RETRY_MS));
    if (document.hidden) continue;
    await ask("/healthz").then(() => (live.goneSince = null), () => {});
  }
  draw();
  wake(false);
  listen();
}

let stream, since, deaf;

/// Listens to events while the tab is visible. Browsers open few connections to a server, so a
/// hidden tab keeps none.
async function listen() {
  if (stream || document.hidden || live.goneSince || live.stranger) return;
  const own = (stream = new AbortController());
  await recall(own);
  if (stream !== own) return;
  live.listeningSince ??= Date.now();
  goOn({});
  const headers = { accept: "text/event-stream" };
  let problem;
  try {
    const answer = await send(withParams("/v1/events", { since, reserved: true, heartbeat: true }), { headers, signal: own.signal });
    hear(true);
    await readEvents(answer, heard);
  } catch (error) {
    problem = error;
  }
  // If they differ, the page ended the stream itself.
  if (stream === own) miss(problem?.code === "forbidden" ? FORBIDDEN_MS : RETRY_MS);
}

function heard({ id, event, data }) {
  goOn({ id });
  if (event === "cut") noteGap();
  else if (data && event !== "heartbeat") note(JSON.parse(data));
}

/// Requests the events that the page missed, or at first only the current position. The list contains
/// their ages, which the stream does not have for old events.
async function recall(own) {
  const path = withParams("/v1/events", { since, reserved: true, limit: since === undefined ? 1 : PAST_MAX });
  const { past, problem } = await askOfLocks(path, true).then((past) => ({ past }), (problem) => ({ problem }));
  if (stream !== own) return;
  if (problem instanceof Silence) return beginOutage("no answer in time");
  if (isNotReady(problem)) return beginOutage(problem.message);
  endOutage();
  if (!past) return;
  if (since !== undefined) {
    past.events.forEach(note);
    if (past.cut) noteGap();
  }
  since = past.since;
}

/// The stream is alive, and its position advances.
function goOn({ id }) {
  since = id || since;
  clearTimeout(deaf);
  deaf = setTimeout(miss, SILENT_MS, RETRY_MS);
}

function miss(pause) {
  live.hasLostStream = true;
  hush();
  ask("/healthz").catch(lose);
  setTimeout(listen, pause);
}

function hush() {
  clearTimeout(deaf);
  stream?.abort();
  stream = undefined;
  hear(false);
}

function hear(hears) {
  live.hears = hears;
  if (hears) live.hasLostStream = false;
  soon();
}

function note(event) {
  const at = Date.now() - event.age_ms;
  live.events.unshift({ ...event, time: at });
  live.events.length = Math.min(live.events.length, EVENTS_MAX);
  soon();
}

function noteGap() {
  live.hasGap = true;
  soon();
}

whenUnknown((problem) => {
  // Without a key or a certificate there is nothing to explain.
  const why = hasKey() || !problem.message.startsWith("not authenticated") ? problem.message : "";
  if (isSignedIn()) shareKey("");
  showLogin(why);
});

export function showLogin(why) {
  useKey("");
  live.stranger = { why };
  hush();
}

/// Logs in with an API key if the server knows it. Otherwise shows the reason.
export async function logIn(key) {
  useKey(key);
  try {
    await ask("/v1/me");
    enter();
  } catch (problem) {
    // Without a majority no server can check the key, but this one still shows what it knows.
    if (problem.status >= 500) return enter();
    useKey("");
    live.stranger = { why: problem instanceof Silence ? "The server does not answer." : problem.message };
    draw();
  }
}

export function signIn(signedKey) {
  shareKey(signedKey);
  enter();
}

export const logOut = () => signIn("");

/// Starts again as another user.
function enter() {
  hush();
  Object.assign(live, { stranger: null, visit: live.visit + 1, events: [], hasGap: false, listeningSince: null });
  since = undefined;
  draw();
  listen();
}

let timer;

/// Wakes the views once for all events that arrive now.
function soon() {
  timer ??= setTimeout(() => {
    timer = undefined;
    draw();
    wake(true);
  }, TOGETHER_MS);
}

document.addEventListener("visibilitychange", () => {
  if (document.hidden) return hush();
  wake(false);
  listen();
});
addEventListener("storage", ({ key }) => key === storedName("signed-key") && adoptStoredKey() && enter());
// A page that the Back button restores may have missed a logout.
addEventListener("pageshow", ({ persisted }) => persisted && adoptStoredKey() && enter());
setInterval(() => document.hidden || live.goneSince || draw(), 1000);
listen();
