// Finds what needs attention: long waits, failed items, and items without a worker.

import { withParams } from "../../ask.js";
import { queuePath } from "../queues/actions.js";

/**
 * @import { Item, ItemPage, Queue, QueuePage, Request, Ticket } from "../../common/api.js"
 * @typedef {{ id: string, longest: Ticket, waiting: number, totalMs: number }} LongWait All claims that wait for the same thing.
 * @typedef {Queue & { oldestFailed?: Item }} FailingQueue
 */

/** A wait is long from this time on. */
export const LONG_WAIT_MS = 10_000;
/** How many rows each section has. */
export const ROWS_SHOWN = 5;

/**
 * The locks and limits for which a claim has waited long, by the sum of their waiting times.
 * @param {Ticket[]} tickets The oldest first.
 * @param {number} elapsedMs
 * @returns {LongWait[]}
 */
export function findLongWaits(tickets, elapsedMs) {
  const groups = Map.groupBy(tickets, ({ limit, locks }) => JSON.stringify(limit ? [limit.name, limit.pairs] : { locks }));
  return [...groups]
    .map(([id, group]) => ({ id, longest: group[0], waiting: group.length, totalMs: group.reduce((sum, { waiting_ms: ms }) => sum + ms, 0) }))
    .filter(({ longest }) => longest.waiting_ms + elapsedMs >= LONG_WAIT_MS)
    .sort((a, b) => b.totalMs - a.totalMs);
}

/**
 * The queues whose items have been ready for long while no worker takes or awaits one, the longest first.
 * @param {Queue[]} queues
 * @param {number} elapsedMs
 */
export function findBacklogs(queues, elapsedMs) {
  return queues
    .filter(({ ready, taken, workers, oldest_ms: age }) => ready > 0 && !taken && !workers && (age ?? 0) + elapsedMs >= LONG_WAIT_MS)
    .sort((a, b) => b.ready - a.ready);
}

/**
 * All queues, and those with failed items, the most first. Those that are shown have their oldest failed item.
 * @param {string} path
 * @param {Request} request
 */
export async function readQueues(path, request) {
  /** @type {QueuePage} */
  const { queues, cursor } = await request(path);
  /** @type {FailingQueue[]} */
  const failing = queues.filter(({ failed }) => failed > 0).sort((a, b) => b.failed - a.failed);
  for (const queue of failing.slice(0, ROWS_SHOWN)) {
    /** @type {ItemPage} */
    const { items } = await request(withParams(`${queuePath(queue.queue)}/items`, { state: "failed", limit: 1 }));
    queue.oldestFailed = items[0];
  }
  return { queues, failing, hasMore: Boolean(cursor) };
}
