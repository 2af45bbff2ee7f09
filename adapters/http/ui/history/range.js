// The range of time that a page shows. The address holds it: `from=1h`, or `from` and `to` in RFC 3339.

import { withParams } from "../ask.js";
import { DAY, formatAge, formatRfc3339, HOUR, parseAge, parseMoment, SECOND } from "./times.js";

/** @import { Params } from "../common/api.js" */
/** @typedef {{ from: number, to: number }} Period */
/**
 * @typedef {object} Range
 * @property {number} from
 * @property {number} to
 * @property {boolean} isLive whether it ends at present, and so still changes
 * @property {number} [age] its length, if both ends follow the clock
 * @property {{ from: string, to?: string }} query the parameters for the server
 * @property {string} [problem] why the default replaces the range in the address
 */

const DEFAULT_AGE = HOUR;
const SHORTEST = 50;
const LONGEST = 3650 * DAY;

/**
 * @param {Params} params
 * @param {number} now
 * @returns {Range}
 */
export function readRange(params, now) {
  const toText = params.to || "now";
  const fromText = params.from || defaultStart(toText, now);
  const [from, end] = [parseMoment(fromText, now), parseMoment(toText, now)];
  if (from === undefined) return { ...rangeOfAge(DEFAULT_AGE, now), problem: describeInvalid(fromText) };
  if (end === undefined) return { ...rangeOfAge(DEFAULT_AGE, now), problem: describeInvalid(toText) };
  const to = Math.min(end, now);
  const age = parseAge(fromText);
  if (from >= to) {
    const problem = from >= now ? "The range begins in the future. Choose an earlier time." : "The range ends before it begins. Swap its two times.";
    return { ...rangeOfAge(DEFAULT_AGE, now), problem };
  }
  if (to === now && age !== undefined) return rangeOfAge(age, now);
  // An age stays one, so that the request does not change with the clock.
  const toQuery = (/** @type {string} */ text, /** @type {number} */ moment) => (parseAge(text) ? formatAge(now - moment) : formatRfc3339(moment));
  const isLive = to === now || age !== undefined || parseAge(toText) !== undefined;
  return { from, to, isLive, query: { from: toQuery(fromText, from), to: to < now ? toQuery(toText, to) : undefined } };
}

/** @param {string} text */
const describeInvalid = (text) => `“${text}” in the address is neither an age such as 2h nor a time such as 2026-03-01T14:03Z. Choose a range.`;

/**
 * The start of a range of the default length. It follows the clock if the end does.
 * @param {string} toText
 * @param {number} now
 */
function defaultStart(toText, now) {
  const to = Math.min(parseMoment(toText, now) ?? now, now);
  const isFixed = to < now && parseAge(toText) === undefined;
  return isFixed ? formatRfc3339(Math.max(0, to - DEFAULT_AGE)) : formatAge(now - to + DEFAULT_AGE);
}

/**
 * @param {number} age
 * @param {number} now
 * @returns {Range}
 */
const rangeOfAge = (age, now) => ({ from: now - age, to: now, isLive: true, age, query: { from: formatAge(age) } });

/**
 * Scales a period around a point, and then moves it. It never ends in the future.
 * @param {Period} period
 * @param {{ scale?: number, anchor?: number, shift?: number }} change `anchor` and `shift` are fractions of its length
 * @param {number} now
 * @returns {Period}
 */
export function movePeriod({ from, to }, { scale = 1, anchor = 0.5, shift = 0 }, now) {
  const length = Math.round(Math.min(LONGEST, Math.max(SHORTEST, (to - from) * scale)));
  const end = Math.round(from + (to - from) * anchor + length * (1 - anchor + shift));
  const allowedEnd = Math.max(length, Math.min(end, now));
  return { from: allowedEnd - length, to: allowedEnd };
}

/**
 * The parameters of the address for a period. One that reaches the present follows the clock.
 * @param {Period} period
 * @param {number} now
 * @returns {Params}
 */
export function paramsOfPeriod({ from, to }, now) {
  if (to >= now) return { from: formatAge(to - from), to: undefined };
  const unit = to - from > 60 * SECOND ? SECOND : 1;
  const round = (/** @type {number} */ moment) => formatRfc3339(Math.floor(moment / unit) * unit);
  return { from: round(from), to: round(to) };
}

/**
 * Changes parameters in the address of the current view.
 * @param {Params} changes
 * @param {{ replace?: boolean }} [options] with `replace`, the browser's Back button skips the previous address
 */
export function setParams(changes, { replace = false } = {}) {
  const [path, query] = location.hash.split("?");
  const address = withParams(path || "#/", { ...Object.fromEntries(new URLSearchParams(query)), ...changes });
  if (replace) location.replace(address);
  else location.assign(address);
}
