// The holders, the taints and the queue of a lock, as the cells of a table show them.

import { isElection } from "../../common/claims.js";
import { html } from "../../common/html.js";
import { describePairs, isWorkersLock, prefixPattern } from "../../common/names.js";
import { about, count, number, sharing } from "../../format.js";
import { ClientName } from "../../parts.js";

/** @import { Holder, Lock } from "../../common/api.js" */

/**
 * The name of a holder, with its user and owner: `load test (user ann, owner qa)`. A user that has the
 * name of the holder is left out.
 * @param {Holder} holder
 */
export const holderName = (holder) => `${holder.holder}${describeAccounts(holder)}`;

/** @param {Holder} holder */
function describeAccounts({ holder, user, owner }) {
  const names = [user && user !== holder && `user ${user}`, owner && `owner ${owner}`].filter(Boolean);
  return names.length ? ` (${names.join(", ")})` : "";
}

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
    ? html`<${ClientName} name=${first.holder} /><span class="soft">${describeAccounts(first)}</span>`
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
