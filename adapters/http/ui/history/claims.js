// Grants and waits as the server reports them, and their outcomes in words.

import { lockTitle } from "../common/names.js";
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
 * A grant or a wait with its period. `to` is infinite until it ends.
 * @typedef {ClaimBody & { key: string, isWait: boolean, from: number, to: number }} Claim
 */
/** @typedef {"clock" | "cross"} Mark the sign of a bad end: the time ran out, or another party ended it */

/** @type {Record<string, { text: string, mark?: Mark } | undefined>} */
const OUTCOMES = {
  granted: { text: "granted" },
  timed_out: { text: "timed out", mark: "clock" },
  cancelled: { text: "cancelled", mark: "cross" },
  abandoned: { text: "abandoned by its client", mark: "cross" },
  refused: { text: "refused", mark: "cross" },
  skipped: { text: "no longer needed" },
  unknown: { text: "outcome not recorded" },
  released: { text: "released" },
  transferred: { text: "transferred" },
  adopted: { text: "adopted" },
  replaced: { text: "replaced by a new grant" },
  expired: { text: "expired", mark: "clock" },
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
export const describeOutcome = ({ outcome, isWait }) => (outcome ? outcomeText(outcome) : isWait ? "still waiting" : "still held");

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
  return `${claim.holder} ${claim.isWait ? "waited for" : "held"} ${lockTitle(claim.lock)} for ${span(durationOf(claim, now))}, ${describeEnd(claim)}`;
}
