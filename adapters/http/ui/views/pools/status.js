// Whether a device can be had, and why a claim does not get one.

import { shortenPath } from "../../common/names.js";
import { count } from "../../format.js";

/**
 * @import { Lock, Ticket } from "../../common/api.js"
 * @typedef {"free" | "kept" | "taken" | "tainted"} Status
 */

const SET_ASIDE_REASONS = {
  "long-lease": "later claims go first until a long booking ends",
  "too-few-devices": "too few devices match",
  "frozen-zone": "the zone is frozen",
};

/**
 * A device counts as tainted also while a client holds it, and as taken in its lock delay.
 * @type {(lock: Lock) => Status}
 */
export function statusOf({ state, written, tainted_prefix: inherited }) {
  if (written?.taints || inherited) return "tainted";
  return state === "free" || state === "kept" ? state : "taken";
}

/** @param {Partial<Ticket>} ticket The result is empty if the claim only waits for its turn. */
export function describeDelay({ holder = "", tainted, set_aside: reason, kept_locks: kept, kept_for: earlier }) {
  if (tainted) return "held back by a taint";
  if (reason) return SET_ASIDE_REASONS[reason];
  if (kept) return `${count(kept.length, "free device is", "free devices are")} kept for ${shortenPath(holder)}`;
  return earlier === undefined ? "" : `free devices are kept for ${shortenPath(earlier)}`;
}
