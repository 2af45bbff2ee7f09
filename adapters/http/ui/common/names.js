// Reads lock names as the server prints them (docs/SYNTAX.md), and builds the addresses of views.

import { withParams } from "../ask.js";

const QUOTED = String.raw`"(?:[^"\\]|\\.)*"`;
const PAIR = new RegExp(String.raw`(${QUOTED}|[^\s{,="]+)=(${QUOTED}|[^,}]+)`, "gs");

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
 * The pattern for all paths with a prefix, as `tenure write` takes it: `deploy/*`.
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
 * Whether a claim is that of a worker that waits for an item. No client blocks such a claim.
 * @param {import("./api.js").Ticket} ticket
 */
export const isIdleWorker = ({ locks }) => isWorkersLock(locks[0]);

/** @param {string} prefix */
export const folderRoute = (prefix) => withParams("#/locks", { prefix });

/** @param {string} name */
export const limitRoute = (name) => `#/limit/${encodeURIComponent(name)}`;

/**
 * @param {string} name
 * @param {import("./api.js").Params} [params]
 */
export const queueRoute = (name, params = {}) => withParams(`#/queue/${encodeURIComponent(name)}`, params);
