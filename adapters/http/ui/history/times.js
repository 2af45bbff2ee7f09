// Reads and prints moments and ages, in the time zone of the browser.

export const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

/** @type {[RegExp, number][]} */
const UNITS = [
  [/^(ms|milliseconds?)$/, 1],
  [/^(s|secs?|seconds?)$/, SECOND],
  [/^(m|mins?|minutes?)$/, MINUTE],
  [/^(h|hrs?|hours?)$/, HOUR],
  [/^(d|days?)$/, DAY],
  [/^(w|weeks?)$/, 7 * DAY],
  [/^(y|years?)$/, 365 * DAY],
];
const AGE_PART = /(\d+(?:\.\d+)?) ?([a-z]+) ?/g;
const DATE = /(?<year>\d{4})-(?<month>\d\d?)-(?<day>\d\d?)|(?<word>today|yesterday)/;
const CLOCK = /(?<hour>\d\d?):(?<minute>\d\d)(?::(?<second>\d\d)(?:[.,](?<fraction>\d+))?)?/;
const OFFSET = /z|utc|gmt|(?<sign>[+-])(?<offsetHours>[01]\d|2[0-3])(?::?(?<offsetMinutes>[0-5]\d))?/;
const MOMENT = new RegExp(`^(?:${DATE.source})?(?:(?:t| at | )?${CLOCK.source} ?(?<offset>${OFFSET.source})?)?$`);
/** An address turns the `+` of an offset into a space. */
const LOST_PLUS = /(?<=\dt[\d:.,]+) (?=\d\d:?\d\d$)/;
const UNIX_TIME = /^@(\d{1,11}(?:\.\d+)?)$/;

/** @param {string} text */
const normalize = (text) => text.trim().replace(/^["']|["']$/g, "").trim().replace(/\s+/g, " ").toLowerCase();

/**
 * Reads an age such as `90s`, `1h30m`, `2 days ago`, `-5m` or `now`.
 * @param {string} text
 * @returns {number | undefined} milliseconds
 */
export function parseAge(text) {
  // As at the server, `M` is refused, because it could mean months.
  if (/\d ?M\b/.test(text)) return undefined;
  const clean = normalize(text).replace(/^-| ago$/g, "");
  if (clean === "now") return 0;
  if (!clean || clean.replace(AGE_PART, "")) return undefined;
  let age = 0;
  for (const [, amount, unit] of clean.matchAll(AGE_PART)) {
    age += Number(amount) * (UNITS.find(([names]) => names.test(unit))?.[1] ?? NaN);
  }
  return Number.isFinite(age) ? Math.round(age) : undefined;
}

/**
 * Reads an age, `14:03`, `yesterday 14:03`, `2026-03-01 14:03:20`, RFC 3339, or `@SECONDS`.
 * @param {string} text
 * @param {number} now
 * @returns {number | undefined} milliseconds since 1970
 */
export function parseMoment(text, now) {
  const moments = possibleMoments(text, now);
  return moments?.length === 1 && moments[0] >= 0 ? moments[0] : undefined;
}

/**
 * The moments that a text can mean, if it is a time. These are two or none where the clocks change.
 * @param {string} text
 * @param {number} now
 * @returns {number[] | undefined}
 */
function possibleMoments(text, now) {
  const age = parseAge(text);
  if (age !== undefined) return [now - age];
  const clean = normalize(text).replace(LOST_PLUS, "+");
  const seconds = UNIX_TIME.exec(clean)?.[1];
  return seconds ? [Math.round(Number(seconds) * SECOND)] : parseCalendarTime(clean, now);
}

/**
 * @param {string} text
 * @param {number} now
 */
function parseCalendarTime(text, now) {
  const parts = text ? MOMENT.exec(text)?.groups : undefined;
  if (!parts) return undefined;
  const today = parts.offset ? now + offsetOf(parts) : toWallClock(now);
  const base = new Date(today - (parts.word === "yesterday" ? DAY : 0)).toISOString().slice(0, 10);
  const date = parts.year ? `${parts.year}-${pad(parts.month)}-${pad(parts.day)}` : base;
  const clock = [parts.hour, parts.minute, parts.second].map((part) => pad(part ?? 0)).join(":");
  const written = `${date}T${clock}.${(parts.fraction ?? "").padEnd(3, "0").slice(0, 3)}Z`;
  const wallClock = new Date(written);
  // Browsers read 31 February as a day in March.
  if (wallClock.toJSON() !== written) return undefined;
  if (parts.offset) return [wallClock.getTime() - offsetOf(parts)];
  // A date alone is the start of its day, even if the clocks change at midnight.
  return parts.hour ? momentsOfWallClock(wallClock.getTime()) : [fromWallClock(wallClock.getTime())];
}

/** @param {Record<string, string | undefined>} parts */
function offsetOf({ sign, offsetHours, offsetMinutes }) {
  return (sign === "-" ? -1 : 1) * (Number(offsetHours ?? 0) * HOUR + Number(offsetMinutes ?? 0) * MINUTE);
}

/**
 * The message for a text that `parseMoment` does not read.
 * @param {string} text
 * @param {number} now
 */
export function describeInvalidMoment(text, now) {
  const moments = possibleMoments(text, now);
  const quoted = `“${text.trim()}”`;
  if (moments?.length === 0) return `${quoted} does not occur, because the clocks skip it. Choose an earlier or later time.`;
  if (moments?.length === 2) return `${quoted} occurs twice, because the clocks go back. Write ${moments.map(formatMoment).join(" or ")}.`;
  return `${quoted} is not a time. Write it as 14:03, yesterday 14:03, 2026-03-01 14:03:20 or 2h ago.`;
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
 * As `formatDateTime`, but with milliseconds if there are any. `parseMoment` reads it.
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
