// Arranges grants and waits in the rows and lanes of the timeline.

import { pathOf, reservedText } from "../common/names.js";
import { markOf } from "./claims.js";

/** @import { Claim } from "./claims.js" */
/** @import { Period } from "./range.js" */
/** @typedef {{ lanes: Claim[][], rest: Claim[] }} Lanes `rest` are the claims that found no lane */
/**
 * A lock, or all channels of a `queue`. Its `holds` include its closures, and `freezes` are those of its prefixes.
 * @typedef {{ key: string, lock: string, locksTitle?: string, queue?: string, freezes: Claim[], holds: Lanes, waits: Lanes }} Row
 */

const ROWS_MAX = 16;
/** The rows share this many lanes for holds, and as many for waits. */
const LANES_SHARED = 24;
const LANES_MIN = 3;
/** A row with failed waits has at least this many lanes for waits. */
const FAILED_LANES_MIN = 10;
/** A band for several claims ignores pauses that are shorter than this part of the period. */
const PAUSE_FRACTION = 1 / 400;

/**
 * Puts claims into rows: freezes and those with bad ends first and those without changes last.
 * If there are too many rows, those with waits and changes stay.
 * @param {Claim[]} claims
 * @param {Period} period
 * @returns {{ rows: Row[], others: Claim[] }} `others` are the claims of the rows that are left out
 */
export function arrange(claims, period) {
  const groups = [...Map.groupBy(claims, rowKey)].map(([key, members]) => ({ key, members, ...weigh(members, period) }));
  groups.sort((one, other) => other.freezes - one.freezes || other.failures - one.failures || other.waited - one.waited || other.changes - one.changes);
  const shown = groups.slice(0, ROWS_MAX);
  shown.sort((one, other) => other.freezes - one.freezes || Math.sign(other.failures) - Math.sign(one.failures)
    || Math.sign(other.changes) - Math.sign(one.changes) || compareKeys(one.key, other.key));
  const lanesMax = Math.max(LANES_MIN, Math.floor(LANES_SHARED / shown.length));
  const freezes = claims.filter(isFreeze);
  const rows = shown.map(({ key, members }) => {
    const [{ lock, locksTitle }] = members;
    const waits = members.filter(({ isWait }) => isWait);
    return {
      key,
      lock,
      locksTitle,
      freezes: freezes.filter(({ closure }) => pathOf(lock)?.startsWith(closure?.prefix ?? "")),
      queue: reservedText(lock, "_queue"),
      holds: packLanes(members.filter(({ isWait }) => !isWait), lanesMax),
      waits: packLanes(waits, waits.some(markOf) ? Math.max(FAILED_LANES_MIN, lanesMax) : lanesMax),
    };
  });
  return { rows, others: groups.slice(ROWS_MAX).flatMap(({ members }) => members) };
}

/** @param {Claim} claim */
const isFreeze = ({ closure }) => closure?.prefix !== undefined;

/** @param {Claim} claim */
export function rowKey({ lock, locksTitle }) {
  if (locksTitle) return `{_locks ${locksTitle}`;
  const queue = reservedText(lock, "_queue");
  return queue === undefined ? lock : `{_queue ${queue}`;
}

const collator = new Intl.Collator("en", { numeric: true });

/**
 * Paths come before the names that consist of pairs.
 * @type {(one: string, other: string) => number}
 */
const compareKeys = (one, other) => Number(one.startsWith("{")) - Number(other.startsWith("{")) || collator.compare(one, other);

/**
 * @param {Claim[]} claims
 * @param {Period} period
 */
function weigh(claims, period) {
  const overlap = (/** @type {Claim} */ { from, to }) => Math.min(to, period.to) - Math.max(from, period.from);
  return {
    freezes: claims.filter(isFreeze).length,
    failures: claims.filter(markOf).length,
    waited: claims.reduce((sum, claim) => sum + (claim.isWait ? overlap(claim) : 0), 0),
    changes: claims.filter(({ from, to }) => from >= period.from || to <= period.to).length,
  };
}

/**
 * Claims that overlap get different lanes, so the holds of an exclusive lock need only one. If the
 * lanes do not suffice, claims with a bad end get theirs first.
 * @param {Claim[]} claims
 * @param {number} lanesMax
 * @returns {Lanes}
 */
function packLanes(claims, lanesMax) {
  const sorted = claims.toSorted(compareTimes);
  const inOrder = packInOrder(sorted, lanesMax);
  if (!inOrder.rest.some(markOf)) return inOrder;
  const failed = packInOrder(sorted.filter(markOf), lanesMax);
  const healthy = packInOrder(sorted.filter((claim) => !markOf(claim)), lanesMax - failed.lanes.length);
  return { lanes: [...failed.lanes, ...healthy.lanes], rest: [...failed.rest, ...healthy.rest] };
}

/** @type {(one: Period, other: Period) => number} */
const compareTimes = (one, other) => one.from - other.from || (one.to === other.to ? 0 : one.to - other.to);

/**
 * @param {Claim[]} claims the earliest first
 * @param {number} lanesMax
 */
function packInOrder(claims, lanesMax) {
  /** @type {Lanes} */
  const { lanes, rest } = { lanes: [], rest: [] };
  for (const claim of claims) {
    const free = lanes.find((lane) => lane[lane.length - 1].to <= claim.from);
    if (free) free.push(claim);
    else if (lanes.length < lanesMax) lanes.push([claim]);
    else rest.push(claim);
  }
  return { lanes, rest };
}

/**
 * The times that any of these claims covers.
 * @param {Claim[]} claims
 * @param {Period} period
 * @returns {Period[]}
 */
export function coveredPeriods(claims, period) {
  /** @type {Period[]} */
  const periods = [];
  for (const { from, to } of claims.filter((claim) => overlaps(claim, period)).sort(compareTimes)) {
    const last = periods.at(-1);
    if (last && from - last.to < (period.to - period.from) * PAUSE_FRACTION) last.to = Math.max(last.to, to);
    else periods.push({ from, to });
  }
  return periods;
}

/** @type {(one: Period, other: Period) => boolean} */
export const overlaps = (one, other) => one.from <= other.to && one.to >= other.from;
