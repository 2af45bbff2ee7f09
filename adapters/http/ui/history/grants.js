// Grants and waiting claims as the timeline uses them, and their arrangement in rows.

import { sharing, span } from "../format.js";

/** @import { Waiter } from "../common/api.js" */
/** @import { Period } from "./range.js" */

/**
 * A grant as the server reports it.
 * @typedef {object} Grant
 * @property {string} lock
 * @property {string} holder
 * @property {string} mode
 * @property {number} [permits]
 * @property {number} [capacity]
 * @property {string} [user]
 * @property {number} fence
 * @property {string} began
 * @property {number} [waited_ms]
 * @property {string} [ended]
 * @property {keyof typeof ENDS} [end]
 * @property {string} [by]
 * @property {string} [reason]
 */
/**
 * A wait and the grant after it. `began` and `ended` are infinite while they have not happened.
 * @typedef {{ key: string, lock: string, holder: string, asked: number, began: number, ended: number, grant?: Grant }} Bar
 */
/** @typedef {{ name: string, lanes: Bar[][] }} Row */

/** For each way in which a grant ends: its words, and the mark on the timeline. */
export const ENDS = {
  released: { text: "released", mark: undefined },
  replaced: { text: "replaced by a new grant", mark: undefined },
  expired: { text: "expired", mark: "expired" },
  forced: { text: "force-unlocked", mark: "forced" },
  killed: { text: "session ended", mark: "forced" },
};

const ROWS_MAX = 16;
/** The rows share this many lanes, but each may have at least `ROW_LANES_MIN`. */
const LANES_SHARED = 32;
const ROW_LANES_MIN = 4;
/** The row for the remaining bars ignores pauses that are shorter than this part of the period. */
const PAUSE_FRACTION = 1 / 400;

/**
 * @param {Grant} grant
 * @returns {Bar}
 */
export function barOfGrant(grant) {
  const { lock, holder, fence } = grant;
  const began = Date.parse(grant.began);
  const ended = grant.ended ? Date.parse(grant.ended) : Infinity;
  return { key: `${fence} ${lock}`, lock, holder, asked: began - (grant.waited_ms ?? 0), began, ended, grant };
}

/**
 * @param {Waiter} waiter
 * @param {string} lock
 * @param {number} time of the answer that contained it
 * @returns {Bar}
 */
export function barOfWaiter({ ticket, holder, waiting_ms: waiting }, lock, time) {
  return { key: `${ticket} ${lock}`, lock, holder, asked: time - waiting, began: Infinity, ended: Infinity };
}

/** @param {Bar} bar */
export const markOf = ({ grant }) => grant?.end && ENDS[grant.end]?.mark;

/**
 * How a grant ended, in words.
 * @param {Grant} grant
 */
export function describeEnd({ end, by, reason }) {
  if (!end) return "still held";
  return `${ENDS[end]?.text ?? end}${by ? ` by ${by}` : ""}${reason ? `: ${reason}` : ""}`;
}

/** @param {Grant} grant */
export const describeMode = ({ mode, permits, capacity }) => sharing({ mode, permits, capacity });

/**
 * A bar in one sentence.
 * @param {Bar} bar
 * @param {number} now
 */
export function describeBar({ lock, holder, asked, began, ended, grant }, now) {
  if (!grant) return `${holder} has been waiting for ${lock} for ${span(now - asked)}`;
  const wait = began > asked ? ` after a wait of ${span(began - asked)}` : "";
  return `${holder} held ${lock} for ${span(Math.min(ended, now) - began)}${wait}, ${describeEnd(grant)}`;
}

/**
 * Puts bars into a row for each lock or holder. Bars that overlap get lanes of their own. If there
 * are too many rows, those with lost locks and long waits stay.
 * @param {Bar[]} bars
 * @param {"lock" | "holder"} field
 * @param {Period} period
 * @returns {{ rows: Row[], others: Bar[] }} `others` are the bars that found no room
 */
export function arrange(bars, field, period) {
  const sorted = bars.toSorted((one, other) => one.asked - other.asked);
  const groups = [...Map.groupBy(sorted, (bar) => bar[field])].map(([name, members], order) => ({
    name,
    order,
    members,
    losses: members.filter(markOf).length,
    waited: members.reduce((sum, bar) => sum + Math.min(bar.began, period.to) - bar.asked, 0),
  }));
  const rows = groups
    .sort((one, other) => other.losses - one.losses || other.waited - one.waited || other.members.length - one.members.length)
    .slice(0, ROWS_MAX)
    .sort((one, other) => (field === "lock" ? one.name.localeCompare(other.name, "en", { numeric: true }) : one.order - other.order))
    .map(({ name, members }) => ({ name, lanes: packLanes(members, Math.max(ROW_LANES_MIN, Math.floor(LANES_SHARED / groups.length))) }));
  const placed = new Set(rows.flatMap(({ lanes }) => lanes.flat()));
  return { rows, others: bars.filter((bar) => !placed.has(bar)) };
}

/**
 * The times at which any of these bars held its lock.
 * @param {Bar[]} bars
 * @param {Period} period
 * @returns {Period[]}
 */
export function heldPeriods(bars, period) {
  /** @type {Period[]} */
  const periods = [];
  const held = bars.filter(({ began, ended }) => began <= period.to && ended >= period.from);
  for (const { began, ended } of held.sort((one, other) => one.began - other.began)) {
    const last = periods.at(-1);
    if (last && began - last.to < (period.to - period.from) * PAUSE_FRACTION) last.to = Math.max(last.to, ended);
    else periods.push({ from: began, to: ended });
  }
  return periods;
}

/**
 * @param {Bar[]} bars in the order in which they were requested
 * @param {number} lanesMax
 * @returns {Bar[][]}
 */
function packLanes(bars, lanesMax) {
  /** @type {Bar[][]} */
  const lanes = [];
  for (const bar of bars) {
    const free = lanes.find((lane) => lane[lane.length - 1].ended <= bar.asked);
    if (free) free.push(bar);
    else if (lanes.length < lanesMax) lanes.push([bar]);
  }
  return lanes;
}
