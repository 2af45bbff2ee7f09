// Finds what needs attention: long waits, failed items, and stuck items.

import { withParams } from "../../ask.js";
import { PAGE_MAX } from "../../common/api.js";
import { queuePath } from "../queues/actions.js";

/**
 * @import { Item, ItemPage, Queue, QueuePage, Request, Ticket } from "../../common/api.js"
 * @typedef {{ id: string, longest: Ticket, waiting: number, totalMs: number }} LongWait All claims that wait for the same thing.
 * @typedef {Queue & { oldestFailed?: Item }} FailingQueue
 * @typedef {{ queue: string, ageMs: number, items: number, blocker?: Item }} StuckQueue Without a `blocker`, it has no worker.
 */

/** A wait is long from this time on. */
export const LONG_WAIT_MS = 10_000;
/** An item that has not failed, and whose queue has workers, is stuck from this age on. */
const OLD_ITEM_MS = 600_000;
/** How many queues with old items are searched for the cause, and how many of their items. */
const QUEUES_SEARCHED = 10;
const ITEMS_SEARCHED = 100;
/** How many rows each section has. */
export const ROWS_SHOWN = 5;

/**
 * The locks and limits for which a claim has waited long, by the sum of their waiting times. Bookings wait by design.
 * @param {Ticket[]} tickets The oldest first.
 * @param {number} elapsedMs
 * @returns {LongWait[]}
 */
export function findLongWaits(tickets, elapsedMs) {
  const groups = Map.groupBy(tickets.filter(({ detached }) => !detached), ({ limit, pool, locks }) => JSON.stringify(limit ? [limit.name, limit.pairs] : (pool?.title ?? { locks })));
  return [...groups]
    .map(([id, group]) => ({ id, longest: group[0], waiting: group.length, totalMs: group.reduce((sum, { waiting_ms: ms }) => sum + ms, 0) }))
    .filter(({ longest }) => longest.waiting_ms + elapsedMs >= LONG_WAIT_MS)
    .sort((a, b) => b.totalMs - a.totalMs);
}

/**
 * The queues whose old items have no worker, or wait behind one that keeps failing or takes long.
 * @param {Queue[]} queues
 * @param {Request} request
 */
async function findStuckQueues(queues, request) {
  const old = queues.filter(({ oldest_ms: age }) => Number(age) >= LONG_WAIT_MS).sort((a, b) => Number(b.oldest_ms) - Number(a.oldest_ms));
  const { unserved = [], served = [] } = Object.groupBy(old, ({ ready, taken, workers }) => (ready > 0 && !taken && !workers ? "unserved" : "served"));
  /** @type {StuckQueue[]} */
  const stuck = unserved.map(({ queue, ready, oldest_ms: age }) => ({ queue, ageMs: Number(age), items: ready }));
  for (const { queue, failed } of served.slice(0, QUEUES_SEARCHED)) {
    /** @type {ItemPage} */
    const page = await request(withParams(`${queuePath(queue)}/items`, { limit: Math.min(PAGE_MAX, failed + ITEMS_SEARCHED) }));
    const due = page.items.filter(({ state }) => state !== "failed" && state !== "delayed");
    const blocker = due.find(({ age_ms: age, last_failure: failure }) => age >= (failure ? LONG_WAIT_MS : OLD_ITEM_MS));
    if (blocker) stuck.push({ queue, blocker, ageMs: blocker.age_ms, items: due.filter(({ channel }) => channel === blocker.channel).length });
  }
  return stuck.sort((a, b) => b.items - a.items);
}

/**
 * The stuck queues, and those with failed items, the most first. Those that are shown have their oldest failed item.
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
  return { stuck: await findStuckQueues(queues, request), failing, hasAny: queues.length > 0, hasMore: Boolean(cursor) };
}
