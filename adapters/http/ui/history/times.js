// Reads the times in the address, and prints times in the time zone of the browser.

/** @import { Period } from "./range.js" */

export const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

export const TIME_ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

/** @type {Record<string, number>} */
const UNITS = { ms: 1, s: SECOND, m: MINUTE, h: HOUR, d: DAY };
const AGE_PART = /(\d+)(ms|[smhd])/g;
const ISO_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)$/;

/**
 * Reads an age in the address, such as `90s`, `1h30m` or `now`.
 * @param {string} text
 * @returns {number | undefined} milliseconds
 */
export function parseAge(text) {
  if (text === "now") return 0;
  if (!text || text.replace(AGE_PART, "")) return undefined;
  return [...text.matchAll(AGE_PART)].reduce((age, [, amount, unit]) => age + Number(amount) * UNITS[unit], 0);
}

/**
 * An address turns the `+` of an offset into a space.
 * @param {string} text
 */
export const restorePlus = (text) => text.replace(/(?<=\dT[\d:.]+) (?=\d\d:\d\d$)/, "+");

/**
 * Reads a time in the address: an age, or ISO 8601 with an offset.
 * @param {string} text
 * @param {number} now
 * @returns {number | undefined} milliseconds since 1970
 */
export function parseMoment(text, now) {
  const age = parseAge(text);
  const moment = age !== undefined ? now - age : ISO_TIME.test(restorePlus(text)) ? Date.parse(restorePlus(text)) : NaN;
  return moment >= 0 ? moment : undefined;
}

/** @param {string | number} value */
const pad = (value) => String(value).padStart(2, "0");

/**
 * Shifts a moment so that its UTC fields show the local time.
 * @param {number} moment
 */
export const toWallClock = (moment) => moment - new Date(moment).getTimezoneOffset() * MINUTE;

/** @param {number} wallClock */
export const fromWallClock = (wallClock) => new Date(new Date(wallClock).toISOString().slice(0, -1)).getTime();

/**
 * The moments at which the local clocks show this time, the earliest first.
 * @param {number} wallClock
 */
function momentsOfWallClock(wallClock) {
  const offsets = new Set([wallClock - DAY, wallClock + DAY].map((near) => toWallClock(near) - near));
  return [...offsets].map((offset) => wallClock - offset).filter((moment) => toWallClock(moment) === wallClock);
}

/**
 * ` +02:00` if the local time of this moment occurs twice, and otherwise nothing.
 * @param {number} moment
 */
function offsetIfAmbiguous(moment) {
  if (momentsOfWallClock(toWallClock(moment)).length < 2) return "";
  const minutes = -new Date(moment).getTimezoneOffset();
  return ` ${minutes < 0 ? "-" : "+"}${pad(Math.floor(Math.abs(minutes) / 60))}:${pad(Math.abs(minutes) % 60)}`;
}

/**
 * `2026-03-01 14:03:20.250`, always without an offset.
 * @param {number} moment
 */
export const formatExactly = (moment) => new Date(toWallClock(moment)).toISOString().slice(0, -1).replace("T", " ");

/**
 * `2026-03-01 14:03:20`, with its offset if that time occurs twice.
 * @param {number} moment
 */
export const formatDateTime = (moment) => formatExactly(moment).slice(0, -4) + offsetIfAmbiguous(moment);

/**
 * As `formatDateTime`, but with milliseconds if there are any.
 * @param {number} moment
 */
export const formatMoment = (moment) => formatExactly(moment).replace(/\.000$/, "") + offsetIfAmbiguous(moment);

/**
 * An age as the address and the server take it: `1h30m`. It is rounded to seconds.
 * @param {number} age
 */
export function formatAge(age) {
  const seconds = Math.max(1, Math.round(age / SECOND));
  if (seconds === DAY / SECOND) return "24h";
  const amounts = [Math.floor(seconds / 86_400), Math.floor(seconds / 3600) % 24, Math.floor(seconds / 60) % 60, seconds % 60];
  return amounts.map((amount, index) => (amount ? amount + "dhms"[index] : "")).join("");
}

/**
 * RFC 3339 in UTC, for the address and the server.
 * @param {number} moment
 */
export const formatRfc3339 = (moment) => new Date(moment).toISOString().replace(".000Z", "Z");

/**
 * The length of the minute, second or millisecond that a period is, if it is one.
 * @param {Period} period both ends belong to it
 */
const unitOf = ({ from, to }) => [MINUTE, SECOND, 1].find((unit) => from % unit === 0 && to - from + 1 === unit);

/**
 * A period as the address takes it: a time as exact as the period is, or both ends.
 * @param {Period} period
 */
export function formatIsoPeriod(period) {
  const unit = unitOf(period);
  if (!unit) return `${formatRfc3339(period.from)}/${formatRfc3339(period.to)}`;
  return `${new Date(period.from).toISOString().slice(0, unit === MINUTE ? 16 : unit === SECOND ? 19 : 23)}Z`;
}

/**
 * `2026-03-01 14:03` for a minute, and `2026-03-01 14:03:00 to 14:03:59` with `hasEnd` or for other periods.
 * @param {Period} period
 */
export function formatPeriod(period, { hasEnd = false } = {}) {
  const { from, to } = period;
  const unit = unitOf(period);
  if (unit === 1) return formatExactly(from) + offsetIfAmbiguous(from);
  if (unit === MINUTE && !hasEnd) return formatExactly(from).slice(0, 16) + offsetIfAmbiguous(from);
  const [start, end] = [from, to].map(formatDateTime);
  return start === end ? start : `${start} to ${end.slice(0, 10) === start.slice(0, 10) ? end.slice(11) : end}`;
}

/**
 * The short name of the browser's time zone at a moment, such as `GMT+1`.
 * @param {number} moment
 */
export const zoneName = (moment) => new Intl.DateTimeFormat("en", { timeZoneName: "short" }).formatToParts(moment).find(({ type }) => type === "timeZoneName")?.value;
