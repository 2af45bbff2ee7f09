// Reads lock names as the server prints them (docs/reference/syntax.md), words them for people, and builds the
// addresses of views.

import { withParams } from "../ask.js";

const QUOTED = String.raw`"(?:[^"\\]|\\.)*"`;
const PAIR = new RegExp(String.raw`(${QUOTED}|[^\s{,="]+)=(${QUOTED}|[^,}]+)`, "gs");
/** A name in the group of a limit, and its value if that is fixed. */
const GROUP_TERM = new RegExp(String.raw`(${QUOTED}|[^\s,="]+)(?:=(${QUOTED}|[^,]+))?`, "gs");
/** The pairs by which the server encodes limits, queues and freezes. */
const RESERVED_NAMES = ["_limit", "_limits", "_queue", "_take", "_selector", "_prefix"];
/** A name up to this length fits into any column. */
export const SHORT_NAME = 32;
const RANGE_PARAMS = ["from", "to", "at"];

/**
 * Text as a value in a selector.
 * @param {string} text
 */
export const quote = (text) => `"${text.replace(/["\\]/g, "\\$&").replace(/\p{Cc}/gu, (letter) => `\\u{${letter.charCodeAt(0).toString(16)}}`)}"`;

/** @param {string} quoted */
const unquote = (quoted) => quoted.slice(1, -1).replace(/\\u\{(\w+)\}|\\(.)/gs, (_, hex, letter) => letter ?? String.fromCodePoint(parseInt(hex, 16)));

/**
 * The path of a lock, unless its name consists of pairs.
 * @param {string} lock
 */
export function pathOf(lock) {
  if (lock.startsWith("{")) return undefined;
  return lock.startsWith('"') ? unquote(lock) : lock;
}

/**
 * The pattern for all paths with a prefix, as `tenure taint` takes it: `deploy/*`.
 * @param {string} prefix
 */
export const prefixPattern = (prefix) => `${/^[{"\s]|[*\p{Cc}]|\s$/u.test(prefix) ? quote(prefix) : prefix}*`;

/**
 * The pairs in braces, with names and values as they are printed. A path has none.
 * @param {string} text
 * @returns {Map<string, string>}
 */
export const pairsOf = (text) => new Map(text.startsWith("{") ? [...text.matchAll(PAIR)].map(([, name, value]) => [name, value]) : []);

/**
 * The text of a reserved pair, such as `_limit` or `_queue`, if the lock has it.
 * @param {string} lock
 * @param {string} name
 */
export function reservedText(lock, name) {
  const value = pairsOf(lock).get(name);
  return value?.startsWith('"') ? unquote(value) : undefined;
}

/**
 * The pairs as a list without braces, and without the name of a limit.
 * @param {string} [text]
 */
export const listPairs = (text = "") => [...pairsOf(text)].filter(([name]) => name !== "_limit").map((pair) => pair.join("=")).join(", ");

/**
 * Whether this is a lock in whose queue idle workers wait for an item.
 * @param {string} lock
 */
export const isWorkersLock = (lock) => pairsOf(lock).has("_take");

/**
 * Whether this is the name under which a job claims the permits of limits.
 * @param {string} lock
 */
export const isPermitClaim = (lock) => pairsOf(lock).has("_limits");

/**
 * Whether a claim is that of a worker that waits for an item. No client blocks such a claim.
 * @param {import("./api.js").Ticket} ticket
 */
export const isIdleWorker = ({ locks }) => isWorkersLock(locks[0]);

/**
 * A printed value without its type, and without quotes unless they show where it ends.
 * @param {string} value
 */
export const plainValue = (value) => (/^"[^\s"\\,=·]+"$/.test(value) ? value.slice(1, -1) : value.replace(/^(-?[\d.]+)[uif]\d+$/, "$1"));

/** @param {[string, string]} pair */
const plainPair = ([name, value]) => `${name}=${plainValue(value)}`;

/**
 * Pairs for people: `env=prod, shard=5`.
 * @param {string} [text]
 */
export const describePairs = (text = "") => ownPairs(text).map(plainPair).join(", ");

/**
 * The values that a limit counts, without their names: `web, ann`.
 * @param {string} [text]
 */
export const describeValues = (text = "") => ownPairs(text).map(([, value]) => plainValue(value)).join(", ");

/** @param {string} text */
const ownPairs = (text) => [...pairsOf(text)].filter(([name]) => !RESERVED_NAMES.includes(name));

/** @type {{ name: string, conditions: [string, string | undefined][] }[]} */
let knownLimits = [];

/**
 * Sets the limits of the zone. The name of a claim for permits has its pairs, but not the limits that count them.
 * @param {{ name: string, group: string }[]} limits
 */
export function setKnownLimits(limits) {
  knownLimits = limits.map(({ name, group }) => ({ name, conditions: [...group.matchAll(GROUP_TERM)].map(([, key, value]) => [key, value]) }));
}

/** @param {string} lock */
function describePermits(lock) {
  const pairs = pairsOf(lock);
  const limits = knownLimits.filter(({ conditions }) => conditions.every(([name, value]) => pairs.has(name) && (!value || value === pairs.get(name))));
  const counted = new Set(limits.flatMap(({ conditions }) => conditions.map(([name]) => name)));
  const values = ownPairs(lock).map((pair) => (counted.has(pair[0]) ? plainValue(pair[1]) : plainPair(pair)));
  return [limits.map(({ name }) => name).join(", ") || "permits", values.join(", ")];
}

/**
 * @param {string} lock
 * @returns {string[]}
 */
function titleParts(lock) {
  const [limit, queue, prefix] = ["_limit", "_queue", "_prefix"].map((name) => reservedText(lock, name));
  if (limit !== undefined) return [limit, describeValues(lock)];
  if (isPermitClaim(lock)) return describePermits(lock);
  if (queue !== undefined) return [queue, isWorkersLock(lock) ? "idle workers" : describePairs(lock) || "default channel"];
  if (prefix !== undefined) return ["freeze", prefixPattern(prefix)];
  return [describePairs(lock)];
}

/**
 * The name of a lock without its encoding: `builds-per-repo · web`, `mails · to=ann`, `freeze · deploy/*`.
 * Two locks may have the same title, so links and requests need the name.
 * @param {string} lock
 */
export const lockTitle = (lock) => titleParts(lock).filter(Boolean).join(" · ") || lock;

/** @param {import("./api.js").Client} client A person books with the own name as the owner. */
export const isBooking = ({ user, owner }) => Boolean(owner) && owner === (user ?? owner);

/** @param {import("./api.js").Client} client */
export const clientTitle = (client) => (isBooking(client) && client.owner !== client.holder ? `${client.owner} · ${client.holder}` : client.holder);

/** @param {string} labels a selector */
export const poolTitle = (labels) => labels.replace(new RegExp(QUOTED, "gs"), plainValue);

/** Orders the numbers in names by their value: `dev/2` before `dev/10`. */
export const compareNaturally = new Intl.Collator("en", { numeric: true }).compare;

/**
 * The parts of a name, each with the separators that follow it.
 * @param {string} name
 */
export const splitWords = (name) => name.split(/(?<=[-/_.:@,= ])(?![-/_.:@,= ])/);

/**
 * The folders with which all names begin, such as `gitlab/shop/`. Empty unless the names differ.
 * @param {string[]} names
 */
export function sharedPrefix(names) {
  const [first, ...others] = new Set(names);
  if (!others.length) return "";
  const prefixes = [...first.matchAll(/\/+(?=[^/])/g)].map(({ 0: slashes, index }) => first.slice(0, index + slashes.length));
  return prefixes.findLast((prefix) => others.every((name) => name.startsWith(prefix) && name !== prefix)) ?? "";
}

/**
 * As much of a name as fits, cut only at its separators: `…/jobs/881977`, `indexer-…-8nc5d`. Empty if no word fits.
 * @param {string} name
 * @param {(text: string) => boolean} fits
 * @param {string} [prefix] It is left out in any case. See `sharedPrefix`.
 */
export function shortenName(name, fits, prefix = "") {
  const rest = name.startsWith(prefix) ? name.slice(prefix.length) : name;
  const folders = rest.split(/(?<=\/)(?!\/)/);
  const last = folders[folders.length - 1];
  const words = splitWords(last);
  const lastWord = words[words.length - 1];
  const tails = folders.slice(1).map((_, index) => `…/${folders.slice(index + 1).join("")}`);
  const heads = words.slice(1).map((_, index) => words.slice(0, -1 - index).join(""));
  const withoutMiddle = heads.slice(1).map((head) => `${head}…${heads[0].at(-1)}${lastWord}`);
  const withoutEnd = heads.map((head) => `${head.slice(0, -1)}…`);
  return [rest, ...tails, last, ...withoutMiddle, ...withoutEnd].find(fits) ?? "";
}

/**
 * A long URL or path without its first folders. Other names stay as they are.
 * @param {string} name
 */
export function shortenPath(name) {
  const isLongPath = name.length > SHORT_NAME && /^\S+\/\S+$/.test(name);
  return (isLongPath && shortenName(name, (text) => text.length <= SHORT_NAME - 2)) || name;
}

/**
 * The address of a view. It keeps the range of time and the moment of the current address.
 * @param {string} view
 * @param {import("./api.js").Params} [params]
 */
export function viewRoute(view, params = {}) {
  const current = new URLSearchParams(location.hash.split("?")[1]);
  const range = Object.fromEntries(RANGE_PARAMS.filter((name) => !(name in params)).map((name) => [name, current.get(name) ?? undefined]));
  return withParams(`#/${view}`, { ...params, ...range });
}

/** @param {string} prefix */
export const folderRoute = (prefix) => viewRoute("locks", { prefix });

/** @param {string} labels */
export const poolRoute = (labels) => viewRoute("pools", { labels });

/** @param {string} name */
export const limitRoute = (name) => viewRoute(`limit/${encodeURIComponent(name)}`);

/**
 * @param {string} name
 * @param {import("./api.js").Params} [params]
 */
export const queueRoute = (name, params) => viewRoute(`queue/${encodeURIComponent(name)}`, params);
