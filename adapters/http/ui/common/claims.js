// The waiting claims of the zone, without those that wait by design: idle workers, and the standbys
// of elections.

import { addressOf } from "../ask.js";
import { PAGE_MAX, useAnswer } from "./api.js";
import { isIdleWorker, isWorkersLock } from "./names.js";

/** @import { Lock, Request, Ticket, TicketPage } from "./api.js" */

/** The most locks that one refresh looks up. Until its turn comes, a standby counts as a blocked claim. */
const LOOKUPS_MAX = 24;

/**
 * Whether each grant that blocks a claim is that of an elected leader, by its fence.
 * @type {Map<number, boolean>}
 */
let isLeaderByFence = new Map();

/**
 * Whether the lock's only holder has published a value, as an elected leader does.
 * @param {Lock} lock
 */
export const isElection = ({ holders, written }) => holders.length === 1 && Boolean(written?.value) && written?.fence === holders[0].fence;

/**
 * How many clients wait for a lock, unless they do so by design.
 * @param {Lock} lock
 */
export const blockedClients = (lock) => (isElection(lock) || isWorkersLock(lock.lock) ? 0 : lock.waiting);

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
  const candidates = claims.filter(({ locks, limit, tainted }) => locks.length === 1 && !limit && !tainted);
  const locksByFence = new Map(candidates.flatMap(({ blocked_by: blockers }) => blockers.flatMap(({ fence, lock }) => (fence ? [[fence, lock]] : []))));
  const known = new Map([...isLeaderByFence].filter(([fence]) => locksByFence.has(fence)));
  const unknown = [...locksByFence].filter(([fence]) => !known.has(fence)).slice(0, LOOKUPS_MAX);
  await Promise.all(unknown.map(async ([fence, lock]) => known.set(fence, isElection(await request(addressOf(lock))))));
  isLeaderByFence = known;
  const leaderLocks = new Set([...locksByFence].filter(([fence]) => known.get(fence)).map(([, lock]) => lock));
  /** @type {Set<Ticket>} */
  const standbys = new Set(candidates.filter(({ locks }) => leaderLocks.has(locks[0])));
  return { blocked: claims.filter((claim) => !standbys.has(claim)), standbys: [...standbys], idleWorkers: tickets.length - claims.length, hasMore: Boolean(cursor) };
}
