// Numbers and times, for people.

const UNITS = [["d", 86_400_000], ["h", 3_600_000], ["min", 60_000], ["s", 1000]];

/// A duration: `40 s`, `3 min 20 s`, `2 h 5 min`.
export function span(ms) {
  if (ms < 1000) return `${Math.max(0, Math.round(ms))} ms`;
  const first = UNITS.findIndex(([, length]) => ms >= length);
  const [unit, length] = UNITS[first];
  const text = `${Math.floor(ms / length)} ${unit}`;
  const [less, part] = UNITS[first + 1] ?? [];
  const rest = part ? Math.floor((ms % length) / part) : 0;
  return rest ? `${text} ${rest} ${less}` : text;
}

/// A duration in its largest unit only.
export const about = (ms) => span(ms).split(" ").slice(0, 2).join(" ");

const digits = new Intl.NumberFormat("en");
export const number = (value) => digits.format(value);

/// `1 lock`, `3 locks`.
export const count = (value, one, many = `${one}s`) => `${number(value)} ${value === 1 ? one : many}`;

export function bytes(value) {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, value)) / 3));
  const scaled = value / 1000 ** power;
  return `${scaled.toFixed(scaled < 10 && power ? 1 : 0)} ${["B", "kB", "MB", "GB", "TB"][power]}`;
}

/// A time of day, with its date unless that is today: `14:03:20`, `2026-03-09 14:03:20`.
export function time(ms) {
  const date = new Date(ms);
  const clock = date.toLocaleTimeString("en-GB");
  if (date.toDateString() === new Date().toDateString()) return clock;
  const day = [date.getFullYear(), date.getMonth() + 1, date.getDate()].map((part) => String(part).padStart(2, "0"));
  return `${day.join("-")} ${clock}`;
}

/// A minute as in a calendar: `today 17:00`, `Fri 13 Mar 09:30`. The end of a lease may be computed a little early.
export function dayAndTime(ms) {
  const date = new Date(ms + 1000);
  const days = Math.round((new Date(date).setHours(0, 0, 0, 0) - new Date().setHours(0, 0, 0, 0)) / 86_400_000);
  const year = Math.abs(days) > 180 ? "numeric" : undefined;
  const day = ["yesterday", "today", "tomorrow"][days + 1] ?? date.toLocaleDateString("en-GB", { weekday: "short", day: "numeric", month: "short", year });
  return `${day} ${date.toLocaleTimeString("en-GB", { timeStyle: "short" })}`;
}

/// The mode of a lock, for people.
export function sharing({ mode, permits, capacity }) {
  return permits ? `${permits} of ${capacity} permits` : mode;
}
