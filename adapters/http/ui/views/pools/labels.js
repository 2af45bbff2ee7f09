// Finds pools by the labels of their devices.

import { withParams } from "../../ask.js";
import { PAGE_MAX } from "../../common/api.js";
import { compareNaturally, describePairs, lockTitle, pairsOf, pathOf, poolTitle, sharedPrefix } from "../../common/names.js";
import { describeDelay } from "./status.js";

/** @import { Lock, LockPage, Request, Ticket } from "../../common/api.js" */

/** A selector for the locks that have any label. */
export const HAS_LABELS = "_pairs > 0";
const DEVICES_MAX = 10 * PAGE_MAX;
const MAIN_POOLS_MAX = 6;

/** @param {string} labels */
export const devicesPath = (labels) => withParams("/v1/locks", { labels, limit: PAGE_MAX });

/**
 * Joins the pages of a list of devices, in natural order. A cursor remains if there are too many.
 * @type {(path: string, request: Request) => Promise<LockPage>}
 */
export async function readDevices(path, request) {
  /** @type {LockPage} */
  let page = await request(path);
  const { locks } = page;
  while (page.cursor && locks.length < DEVICES_MAX) {
    page = await request(`${path}&cursor=${encodeURIComponent(page.cursor)}`);
    locks.push(...page.locks);
  }
  return { locks: locks.sort((a, b) => compareNaturally(a.lock, b.lock)), cursor: page.cursor };
}

/** @param {Ticket} ticket */
export const candidatesOf = ({ locks, tainted_locks: tainted = [] }) => [...new Set([...locks, ...tainted])];

/**
 * Each label with its locks, the most frequent first.
 * @param {Lock[]} locks
 */
export function groupByLabel(locks) {
  const labels = locks.flatMap(({ lock, written }) => [...pairsOf(written?.labels ?? "")].map((pair) => ({ lock, name: pair[0], label: pair.join("=") })));
  return [...Map.groupBy(labels, ({ label }) => label)]
    .map(([label, same]) => ({ label, name: same[0].name, locks: new Set(same.map(({ lock }) => lock)) }))
    .sort((a, b) => b.locks.size - a.locks.size);
}

/**
 * The pools that divide the devices by kind. All values of one name come together, so that no kind is missing.
 * @param {ReturnType<typeof groupByLabel>} pools
 */
export function mainPools(pools) {
  /** @type {(group: typeof pools) => number} */
  const deviceCount = (group) => group.reduce((sum, { locks }) => sum + locks.size, 0);
  /** @type {(group: typeof pools) => number} */
  const isSmall = (group) => Number(group.length <= MAIN_POOLS_MAX);
  // Of two names that cover as many devices, the one with the largest pool comes first: kinds are more uneven than racks.
  const groups = [...Map.groupBy(pools, ({ name }) => name).values()].sort((a, b) => isSmall(b) - isSmall(a) || deviceCount(b) - deviceCount(a));
  /** @type {typeof pools} */
  const main = [];
  for (const group of groups) {
    const hasNewDevice = group.some((pool) => [...pool.locks].some((lock) => !main.some(({ locks }) => locks.has(lock))));
    if (hasNewDevice) main.push(...group);
  }
  return main.slice(0, MAIN_POOLS_MAX);
}

/**
 * Gives each claim its pool. For a claim without labels, that is the smallest one that has all its candidates.
 * @param {Ticket[]} tickets
 * @param {Request} request
 */
export async function addPools(tickets, request) {
  if (!tickets.length) return;
  const prefix = sharedPrefix(tickets.flatMap(candidatesOf).map((lock) => pathOf(lock) ?? ""));
  /** @type {LockPage} */
  const { locks } = await request(withParams("/v1/locks", { labels: HAS_LABELS, prefix, limit: PAGE_MAX }));
  const pools = groupByLabel(locks);
  const taints = new Map(locks.map((lock) => [lock.lock, describePairs(lock.written?.taints ?? lock.tainted_prefix?.taints)]));
  for (const ticket of tickets) {
    const candidates = candidatesOf(ticket);
    const tainted = ticket.tainted_locks ?? [];
    const labels = ticket.labels ?? pools.findLast((pool) => candidates.every((lock) => pool.locks.has(lock)))?.label;
    const [reason, ...others] = new Set(tainted.map((lock) => taints.get(lock)).filter(Boolean));
    const why = reason ? `: ${reason}${others.length ? ", …" : ""}` : "";
    const size = pools.find(({ label }) => label === ticket.labels)?.locks.size ?? candidates.length;
    const tainting = tainted.length > 0 && `${tainted.length} of ${size} tainted${why}`;
    /** @param {string} delay */
    const describe = (delay) => [tainting, delay].filter(Boolean).join("; ") || "too few are free";
    const title = labels ? poolTitle(labels) : `of ${lockTitle(candidates[0])}`;
    // Why one claim is set aside says nothing about the pool.
    const commonState = describe(ticket.set_aside ? "" : describeDelay(ticket));
    ticket.pool = { labels, title, state: describe(describeDelay(ticket)), commonState, isMostlyTainted: 2 * tainted.length >= size };
  }
}
