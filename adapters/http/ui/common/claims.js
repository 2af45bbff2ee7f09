// The waiting claims of the zone, without those that wait by design: idle workers, and the standbys
// of elections.

import { addressOf, withParams } from "../ask.js";
import { addPools } from "../views/pools/labels.js";
import { PAGE_MAX, useAnswer } from "./api.js";
import { isIdleWorker, isWorkersLock } from "./names.js";

/** @import { Answer, Lock, Request, Ticket, TicketPage } from "./api.js" */

/** The most locks that one refresh looks up. Until its turn comes, a standby counts as a blocked claim. */
const LOOKUPS_MAX = 24;

/**
 * The lock of each grant that blocks a claim, by its fence. It tells whether the holder is a leader.
 * @type {Map<number, Lock>}
 */
let blockingLocks = new Map();

/**
 * Whether the lock's only holder has published a value, as an elected leader does. With an owner, it is a booking with a note.
 * @param {Lock} lock
 */
export const isElection = ({ holders, written }) => holders.length === 1 && !holders[0].owner && Boolean(written?.value) && written?.fence === holders[0].fence;

/**
 * How many clients wait for a lock, unless they do so by design.
 * @param {Lock} lock
 */
export const blockedClients = (lock) => (isElection(lock) || isWorkersLock(lock.lock) ? 0 : lock.waiting);

/** @type {(prefix?: string) => Answer<TicketPage>} */
export const useTickets = (prefix) => useAnswer(withParams("/v1/tickets", { prefix, limit: PAGE_MAX }));

/** The oldest claims, the oldest first. */
export const useClaims = () => useAnswer(`/v1/tickets?limit=${PAGE_MAX}`, { read: readClaims });

/**
 * @param {string} path
 * @param {Request} request
 */
async function readClaims(path, request) {
  /** @type {TicketPage} */
  const { tickets, cursor } = await request(path);
  const claims = tickets.filter((ticket) => !isIdleWorker(ticket));
  await addPools(claims.filter(({ count }) => count), request);
  const candidates = claims.filter(({ locks, pool, limit, tainted, detached }) => locks.length === 1 && !pool && !limit && !tainted && !detached);
  const locksByFence = new Map(candidates.flatMap(({ blocked_by: blockers }) => blockers.flatMap(({ fence, lock }) => (fence ? [[fence, lock]] : []))));
  const known = new Map([...blockingLocks].filter(([fence]) => locksByFence.has(fence)));
  const unknown = [...locksByFence].filter(([fence]) => !known.has(fence)).slice(0, LOOKUPS_MAX);
  await Promise.all(unknown.map(async ([fence, lock]) => known.set(fence, await request(addressOf(lock)))));
  blockingLocks = known;
  const leaderLocks = new Set([...known.values()].filter(isElection).map(({ lock }) => lock));
  /** @type {Set<Ticket>} */
  const standbys = new Set(candidates.filter(({ locks }) => leaderLocks.has(locks[0])));
  return { blocked: claims.filter((claim) => !standbys.has(claim)), standbys: [...standbys], idleWorkers: tickets.length - claims.length, hasMore: Boolean(cursor) };
}
