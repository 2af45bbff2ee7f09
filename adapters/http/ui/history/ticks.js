// The ticks of a time axis, which the timeline and the charts share.

import { DAY, formatExactly, fromWallClock, HOUR, MINUTE, SECOND, toWallClock } from "./times.js";

/** Round durations, in milliseconds. */
export const DURATION_STEPS = [
  ...[1, 2, 5, 10, 20, 50, 100, 200, 500],
  ...[1, 2, 5, 10, 15, 30].map((seconds) => seconds * SECOND),
  ...[1, 2, 5, 10, 15, 30].map((minutes) => minutes * MINUTE),
  ...[1, 2, 3, 6, 12].map((hours) => hours * HOUR),
  ...[1, 2, 7, 14, 28, 91, 182].map((days) => days * DAY),
];
/** The least distance between two labels, with seconds and without. */
const LONG_LABEL_PX = 72;
const SHORT_LABEL_PX = 56;
const TICKS_MAX = 13;
const dayAndMonth = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short" });

/**
 * The shortest round duration that is at least this long.
 * @param {number} ms
 */
export const roundStep = (ms) => DURATION_STEPS.find((step) => step >= ms) ?? Math.ceil(ms / DAY) * DAY;

/**
 * Round local times in a period, as many as fit. Midnight is labelled with its date.
 * @param {import("./range.js").Period} period
 * @param {number} width in pixels
 * @returns {{ time: number, label: string }[]}
 */
export function timeTicks({ from, to }, width) {
  const stepFor = (/** @type {number} */ distance) => roundStep((to - from) / Math.min(TICKS_MAX, Math.max(1, width / distance)));
  const step = stepFor(SHORT_LABEL_PX) >= MINUTE ? stepFor(SHORT_LABEL_PX) : stepFor(LONG_LABEL_PX);
  const ticks = [];
  // Steps of less than an hour follow real time, so that an hour which the clock repeats has ticks twice.
  const toMoment = step < HOUR ? (/** @type {number} */ wallClock) => wallClock - (toWallClock(from) - from) : fromWallClock;
  for (let wallClock = Math.ceil(toWallClock(from) / step) * step; toMoment(wallClock) <= to; wallClock += step) {
    const time = toMoment(wallClock);
    ticks.push({ time, label: labelOf(time, step) });
  }
  return ticks;
}

/**
 * @param {number} time
 * @param {number} step
 */
function labelOf(time, step) {
  if (toWallClock(time) % DAY === 0) return dayAndMonth.format(time);
  const clock = formatExactly(time).slice(11);
  if (step < 100) return clock.slice(3);
  return clock.slice(0, step < SECOND ? 10 : step < MINUTE ? 8 : 5);
}
