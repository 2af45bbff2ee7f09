// The holders, the taints and the queue of a lock, as the cells of a table show them.

import { isElection } from "../../common/claims.js";
import { html } from "../../common/html.js";
import { describePairs, isWorkersLock, prefixPattern } from "../../common/names.js";
import { about, count, dayAndTime, number, sharing, span } from "../../format.js";
import { DAY, HOUR, MINUTE } from "../../history/times.js";
import { now } from "../../live.js";
import { Client, State } from "../../parts.js";

/** @import { Holder, Lock } from "../../common/api.js" */

/**
 * The holder of a lock, or why it has none.
 * @param {Lock} lock
 * @param {number} elapsedMs
 * @param {string} [note] It follows the other notes.
 */
export function describeHolders({ state, holders, waiters, lost = [] }, elapsedMs, note) {
  const [first, ...others] = holders;
  const permits = holders.reduce((sum, holder) => sum + (holder.permits ?? 0), 0);
  const notes = [
    others.length > 0 && `and ${others.length} more`,
    first && first.mode !== "exclusive" && sharing({ mode: first.mode, capacity: first.capacity, permits }),
    first?.revoked_ms !== undefined && "revoked by an operator",
    state === "kept" && (waiters[0]?.tainted ? "clients wait until a taint is removed" : `${waiters[0]?.holder ?? "a client"} is first in the queue`),
    state === "delayed" && `${lost[0].holder} held it; free in ${about(Math.max(0, lost[0].lock_delay_remaining_ms - elapsedMs))}`,
    note,
  ].filter(Boolean);
  const name = first
    ? html`<${Client} ...${first} />`
    : state !== "free" && html`<span class="soft">none:</span>`;
  return html`${name}${notes.length > 0 && html` <span class="soft">${notes.join(", ")}</span>`}`;
}

/**
 * The taints of a lock and those of its prefix. Empty if there are none.
 * @param {Lock} lock
 */
export function describeTaints({ written, tainted_prefix: inherited }) {
  return [describePairs(written?.taints), inherited && `${describePairs(inherited.taints)} on ${prefixPattern(inherited.prefix)}`].filter(Boolean).join(", ");
}

/**
 * When a holder loses the lock if it does not renew it.
 * @param {Holder} holder
 * @param {number} elapsedMs
 */
export const timeLeft = ({ remaining_ms: left }, elapsedMs) => (left === null ? "never" : about(Math.max(0, left - elapsedMs)));

/**
 * When people can expect the lock back. For a job that is unknown.
 * @param {Holder} holder
 * @param {number} elapsedMs
 */
export function describeEnd(holder, elapsedMs) {
  if (holder.remaining_ms === null && holder.revoked_ms === undefined) return "it is released";
  if (holder.expected_end_ms === undefined) return html`<span class="whole">the job ends</span> <span class="soft whole">· running for ${about(holder.held_ms + elapsedMs)}</span>`;
  const left = holder.expected_end_ms - elapsedMs;
  const unit = left > DAY ? HOUR : left > MINUTE ? MINUTE : 1;
  return html`<span class="whole">${dayAndTime(now() + left)}</span> <span class="soft whole">· in ${span(Math.round(left / unit) * unit)}</span>`;
}

/** @param {{ lock: Lock }} props A tainted lock is not free. */
export const LockState = ({ lock }) => (lock.state === "free" && describeTaints(lock) ? html`<${State} kind="lost">tainted<//>` : html`<${State} kind=${lock.state} />`);

/**
 * @param {Lock} lock
 * @param {number} elapsedMs
 */
export function describeQueue(lock, elapsedMs) {
  const { waiting, waiters: [first] } = lock;
  if (!waiting) return null;
  if (isWorkersLock(lock.lock)) return html`<span class="soft">${count(waiting, "idle worker")}</span>`;
  if (isElection(lock)) return html`<span class="soft">${count(waiting, "standby")}</span>`;
  return html`<strong class="warning whole">${number(waiting)} waiting</strong>
    ${first && html` <span class="soft minor whole" title=${first.holder}>for ${about(first.waiting_ms + elapsedMs)}</span>`}`;
}
