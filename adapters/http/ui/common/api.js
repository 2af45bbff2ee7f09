// The documents of the HTTP API that the views read, and a typed way to keep requesting them.

import { now, useAsk, useLive } from "../live.js";

/**
 * @typedef {{ holder: string, user?: string, owner?: string }} Client
 * @typedef {{ mode: string, permits?: number, capacity?: number }} Mode
 * @typedef {Mode & {
 *   holder: string, user?: string, owner?: string, fence: number, held_ms: number, remaining_ms: number | null, revoked_ms?: number,
 *   expected_end_ms?: number,
 * }} Holder
 * @typedef {Mode & { holder: string, user?: string, ticket: string, waiting_ms: number, tainted?: boolean }} Waiter
 * @typedef {{ prefix: string, taints: string }} TaintedPrefix
 * @typedef {{
 *   lock: string, state: string, holders: Holder[], waiters: Waiter[], waiting: number,
 *   lost?: (Mode & { holder: string, lock_delay_remaining_ms: number })[],
 *   written?: { value?: string, fence?: number, labels?: string, taints?: string }, tainted_prefix?: TaintedPrefix,
 * }} Lock
 * @typedef {{ locks: Lock[], cursor?: string }} LockPage
 *
 * @typedef {{ name: string, pairs?: string, max: number, used: number }} FullLimit
 * @typedef {{ labels?: string, title: string, state: string, commonState: string, isMostlyTainted: boolean }} Pool The page adds it to a claim for any of several locks.
 * @typedef {Waiter & {
 *   locks: string[], user?: string, session?: string, limit?: FullLimit, count?: number, tainted_locks?: string[], pool?: Pool,
 *   blocked_by: (Client & { lock: string, fence?: number })[], position: number, owner?: string, labels?: string,
 *   detached?: boolean, ttl_ms?: number, earliest_start_ms?: number,
 *   set_aside?: "long-lease" | "too-few-devices" | "frozen-zone", kept_locks?: string[], kept_for?: string,
 * }} Ticket
 * @typedef {{ tickets: Ticket[], cursor?: string }} TicketPage
 *
 * @typedef {{
 *   name: string, group: string, max: number | null, per_ms?: number, used: number, waiting: number, uncounted?: number, overrides?: Limit[],
 * }} Limit
 * @typedef {{ limits: Limit[], cursor?: string }} LimitPage
 *
 * @typedef {{ queue: string, depth: number, ready: number, taken: number, failed: number, workers: number, oldest_ms: number | null }} Queue
 * @typedef {{ queues: Queue[], cursor?: string }} QueuePage
 * @typedef {{
 *   item: string, queue: string, channel?: string, state: string, data?: string, data_hex?: string,
 *   attempts: number, attempts_max: number | null, age_ms: number, remaining_ms?: number, holder?: string,
 *   last_failure?: { worker: string, exit_status?: number, reason?: string },
 * }} Item
 * @typedef {{ items: Item[], cursor?: string }} ItemPage
 *
 * @typedef {{ user: string | null, rights: { verb: string, locks: string, zone: string }[], zones?: string[] }} Me
 * @typedef {{ message?: string, detail?: string, code?: string, outcome?: string, holders?: Holder[], kept_for?: string }} Problem
 * @typedef {Record<string, string | undefined>} Params The query in the address of a view.
 * @typedef {<Body>(path: string) => Promise<Body>} Request Requests one document.
 */

/**
 * The latest answer. It `isOld` if it belongs to an earlier path. Add `elapsedMs` to its ages.
 * @template Body
 * @typedef {{ body?: Body, problem?: Problem, isOld: boolean, elapsedMs: number }} Answer
 */

/**
 * A column of a `Table`: its title, its content for a row, and its classes. On a phone, `main` and `corner`
 * stand on the first line of a row, `fill` takes the rest of the second, `bare` has no title, and
 * `minor` is left out.
 * @template Row
 * @typedef {[string, (row: Row) => unknown, string?] | false} Column
 */

/** The most rows that the server returns at once. */
export const PAGE_MAX = 1000;
/** The seconds between two requests for what can change without an event, such as items. */
export const POLL_SECONDS = 2;

/**
 * Keeps requesting `path`, and draws the view again as its ages grow.
 * @template Body
 * @param {string} path
 * @param {object} [options]
 * @param {number} [options.seconds] The longest pause between two requests.
 * @param {boolean} [options.followsEvents] Whether each event is a reason to repeat the request.
 * @param {(path: string, request: Request) => Promise<Body>} [options.read] Builds the answer from several requests.
 * @returns {Answer<Body>}
 */
export function useAnswer(path, { seconds, followsEvents, read } = {}) {
  useLive();
  const answer = /** @type {Answer<Body> & { at: number }} */ (useAsk(path, seconds, followsEvents, read));
  return { ...answer, elapsedMs: answer.body ? now() - answer.at : 0 };
}

/**
 * Whether the user lacks the right to this answer.
 * @param {{ problem?: Problem }} answer
 */
export const isHidden = ({ problem }) => problem?.code === "forbidden";
