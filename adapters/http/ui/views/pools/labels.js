// Finds pools by the labels of their devices. The server knows only the candidates of each claim.

import { withParams } from "../../ask.js";
import { PAGE_MAX } from "../../common/api.js";
import { describePairs, lockTitle, pairsOf, pathOf, poolTitle, sharedPrefix } from "../../common/names.js";

/** @import { Lock, LockPage, Request, Ticket } from "../../common/api.js" */

/** A selector for the locks that have any label. */
export const HAS_LABELS = "_pairs > 0";

/** @param {Ticket} ticket */
export const candidatesOf = ({ locks, tainted_locks: tainted = [] }) => [...new Set([...locks, ...tainted])];

/**
 * Each label with its locks, the most frequent first.
 * @param {Lock[]} locks
 */
export function groupByLabel(locks) {
  const labels = locks.flatMap(({ lock, written }) => [...pairsOf(written?.labels ?? "")].map((pair) => ({ lock, label: pair.join("=") })));
  return [...Map.groupBy(labels, ({ label }) => label)]
    .map(([label, same]) => ({ label, locks: new Set(same.map(({ lock }) => lock)) }))
    .sort((a, b) => b.locks.size - a.locks.size);
}

/**
 * Gives each claim the smallest pool that has all its candidates.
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
    const labels = pools.findLast((pool) => candidates.every((lock) => pool.locks.has(lock)))?.label;
    const [reason, ...others] = new Set(tainted.map((lock) => taints.get(lock)).filter(Boolean));
    const why = reason ? `: ${reason}${others.length ? ", …" : ""}` : "";
    const state = tainted.length ? `${tainted.length} of ${candidates.length} tainted${why}` : `too few of ${candidates.length} are free`;
    ticket.pool = { labels, title: labels ? poolTitle(labels) : `of ${lockTitle(candidates[0])}`, state, isMostlyTainted: 2 * tainted.length >= candidates.length };
  }
}
