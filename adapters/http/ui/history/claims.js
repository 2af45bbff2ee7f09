// Grants, waits and closures as the server reports them, and their outcomes in words.

import { describePairs, lockTitle, poolTitle, quote, shortenPath } from "../common/names.js";
import { sharing, span } from "../format.js";

/**
 * A grant, which has a `fence`, or a wait, which has a `ticket`.
 * @typedef {object} ClaimBody
 * @property {string} lock
 * @property {string} holder
 * @property {string} mode
 * @property {number} [permits]
 * @property {number} [capacity]
 * @property {string} [user]
 * @property {string} [owner]
 * @property {string} [labels] the selector of a wait for a pool
 * @property {number} [fence]
 * @property {string} [ticket]
 * @property {string} began
 * @property {string} [ended]
 * @property {number} [waited_ms]
 * @property {string} [outcome]
 * @property {string} [by]
 * @property {string} [reason]
 * @property {string} [item]
 * @property {number} [attempt]
 */
/**
 * A time in which a lock, or all locks with a prefix, could not be taken.
 * @typedef {{ kind: string, lock?: string, prefix?: string, taints?: string, user?: string, holder?: string, began?: string, ended?: string }} ClosureBody
 */
/**
 * A grant, a wait or a closure with its period. `to` is infinite until it ends. `locksTitle` names the locks of a wait for several.
 * @typedef {ClaimBody & { key: string, isWait: boolean, from: number, to: number, closure?: ClosureBody, locksTitle?: string }} Claim
 */
/** @typedef {"clock" | "cross"} Mark the sign of a bad end: the time ran out, or another party ended it */

/** @type {Record<string, { text: string, mark?: Mark } | undefined>} */
const OUTCOMES = {
  granted: { text: "granted" },
  timed_out: { text: "timed out", mark: "clock" },
  cancelled: { text: "cancelled", mark: "cross" },
  abandoned: { text: "abandoned by its client", mark: "cross" },
  refused: { text: "refused", mark: "cross" },
  skipped: { text: "skipped" },
  unknown: { text: "outcome not recorded" },
  released: { text: "released" },
  transferred: { text: "transferred" },
  adopted: { text: "adopted" },
  replaced: { text: "replaced by a new grant" },
  expired: { text: "expired", mark: "clock" },
  used: { text: "permit used" },
  revoked: { text: "revoked", mark: "cross" },
  forced: { text: "force-unlocked", mark: "cross" },
  killed: { text: "session ended", mark: "cross" },
  done: { text: "done" },
  failed: { text: "failed", mark: "cross" },
};

/**
 * @param {ClaimBody} body
 * @returns {Claim}
 */
export function claimOf(body) {
  const isWait = body.fence === undefined;
  const key = `${isWait ? `ticket ${body.ticket}` : body.fence} ${body.lock}`;
  return { ...body, reason: plainReason(body.reason), key, isWait, from: Date.parse(body.began), to: body.ended ? Date.parse(body.ended) : Infinity };
}

/**
 * The cause of a closure stands in the place of a holder.
 * @param {ClosureBody} closure
 * @param {string} [selected] the only lock that is shown, to which the closure of a prefix then belongs
 * @returns {Claim}
 */
export function claimOfClosure(closure, selected) {
  const { kind, prefix = "", taints, holder, user, began = "", ended } = closure;
  const lock = selected ?? closure.lock ?? `{_prefix=${quote(prefix)}}`;
  const cause = describePairs(taints) || `${kind === "rate" ? "used permit" : kind.replace("_", " ")} of ${shortenPath(holder ?? "a client")}`;
  const claim = claimOf({ lock, holder: cause, mode: "exclusive", user, began, ended });
  return { ...claim, closure, key: JSON.stringify({ ...closure, ended: undefined }), isWait: false, from: claim.from || 0 };
}

/**
 * One wait for each ticket. The server lists it for each of its locks.
 * @param {Claim[]} waits
 * @param {boolean} isPool
 * @returns {Claim[]}
 */
export const joinWaits = (waits, isPool) => [...Map.groupBy(waits, ({ ticket }) => ticket).values()].map((rows) => {
  const [first, ...others] = new Set(rows.map(({ lock }) => lock).sort());
  const latest = rows.toSorted((one, other) => other.to - one.to);
  const several = others.length ? `${lockTitle(first)} and ${others.length} more` : undefined;
  const locksTitle = isPool ? "waiting jobs" : rows[0].labels ? `pool ${poolTitle(rows[0].labels)}` : several;
  return { ...(latest.find(({ outcome, reason }) => outcome !== "skipped" || reason) ?? latest[0]), locksTitle };
});

/**
 * A reason without the words that only repeat the outcome of an attempt.
 * @param {string} [reason]
 */
export const plainReason = (reason) => reason?.replace(/^the attempt failed(:| with|$) ?/, "");

/** @param {{ outcome?: string }} claim */
export const markOf = ({ outcome = "" }) => OUTCOMES[outcome]?.mark;

/** @param {string} outcome */
export const outcomeText = (outcome) => OUTCOMES[outcome]?.text ?? outcome;

/**
 * How a claim ended, without who ended it and why.
 * @param {Claim} claim
 */
export function describeOutcome({ outcome, isWait, closure }) {
  if (closure) return closure.ended ? "ended" : "still in force";
  return outcome ? outcomeText(outcome) : isWait ? "still waiting" : "still held";
}

/**
 * How a claim ended, by whom and why.
 * @param {Claim} claim
 */
export const describeEnd = (claim) => `${describeOutcome(claim)}${claim.by ? ` by ${claim.by}` : ""}${claim.reason ? `: ${claim.reason}` : ""}`;

/** @param {Claim} claim */
export const describeMode = ({ mode, permits, capacity }) => sharing({ mode, permits, capacity });

/**
 * @param {Claim} claim
 * @param {number} now
 */
export const durationOf = ({ from, to }, now) => (to === Infinity ? now : to) - from;

/**
 * A claim in one sentence.
 * @param {Claim} claim
 * @param {number} now
 */
export function describeClaim(claim, now) {
  if (claim.closure) return `${lockTitle(claim.lock)} closed by ${claim.holder}, ${describeOutcome(claim)}`;
  return `${claim.holder} ${claim.isWait ? "waited for" : "held"} ${lockTitle(claim.lock)} for ${span(durationOf(claim, now))}, ${describeEnd(claim)}`;
}
