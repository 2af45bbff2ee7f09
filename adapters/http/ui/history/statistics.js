// The statistics of a range: figures, charts, and the locks that cost the most waiting.

import { html } from "../common/html.js";
import { Figures } from "../common/widgets.js";
import { about, number, span } from "../format.js";
import { LockLink, Table, Trouble } from "../parts.js";
import { useMemo } from "../vendor/preact.js";
import { Chart } from "./chart.js";
import { IncompleteNote, missingPeriods } from "./coverage.js";
import { isSkip } from "./refusals.js";
import { useHistory } from "./requests.js";
import { roundStep } from "./ticks.js";
import { formatDateTime } from "./times.js";

/** @import { Figure } from "../common/widgets.js" */
/** @import { Series } from "./chart.js" */
/** @import { Range } from "./range.js" */
/** @import { Answer, Result, Scope } from "./requests.js" */
/** @typedef {{ median: number, p99: number, max: number }} Distribution */
/** @typedef {{ lock: string, waits: number, waited_ms: number }} WaitedLock */
/** @typedef {{ total_ms: number, longest_ms: number }} Overlap the intervals that overlap the range, also those that still last */
/**
 * @typedef {{
 *   time: string, grants: number, failed_waits: number, wait_median_ms?: number, longest_wait_ms?: number, waiting: number,
 *   items?: number, done?: number, failed_attempts?: number, item_wait_median_ms?: number, item_wait_max_ms?: number,
 * }} Step
 * @typedef {{ pushed: number, done: number, failed_attempts: number, failed: number, dropped: number, wait_ms?: Distribution }} ItemCounts
 */
/**
 * @typedef {object} Statistics
 * @property {string} from
 * @property {string} to
 * @property {boolean} [shortened] whether `from` is later than requested
 * @property {number} step_ms
 * @property {number} grants
 * @property {number} waited
 * @property {Distribution} [wait_ms]
 * @property {number} failed_waits
 * @property {number} timed_out
 * @property {Distribution} [failed_wait_ms]
 * @property {number} [unknown_waits] those whose outcome is not recorded
 * @property {ItemCounts} [items] for a work queue
 * @property {Distribution} [hold_ms]
 * @property {number} expired
 * @property {number} forced
 * @property {WaitedLock[]} most_waited
 * @property {Step[]} series
 * @property {{ held: Overlap, waited: Overlap, closed: Overlap, partial?: boolean }} [overlap]
 * @property {number} [locks] how many a lock or a pool has
 * @property {number} [refused]
 * @property {import("./refusals.js").Refusal[]} [refusals]
 * @property {boolean} [refusals_partial] whether a flood left some of them without their lock
 */

const NO_OVERLAP = { total_ms: 0, longest_ms: 0 };
const STEPS_MAX = 72;
const DEFAULT_STEPS = 60;
/** Statistics read the whole range. */
const PAUSE_MS = 5000;

/**
 * @param {Scope} scope
 * @param {Range} range
 * @returns {Result<Statistics>}
 */
export function useStatistics(scope, range) {
  const length = range.to - range.from;
  // The length of a range that grows would change the request all the time.
  const steps = range.isLive && !range.age ? DEFAULT_STEPS : Math.max(1, Math.round(length / roundStep(length / STEPS_MAX)));
  return useHistory("/v1/history/statistics", scope, { ...range.query, steps }, { isLive: range.isLive, pauseMs: PAUSE_MS });
}

/**
 * Why the statistics are absent, or cover less than the range.
 * @param {{ result: Result<Statistics>, range: Range, hasTimeline: boolean }} props a timeline explains the gaps itself
 */
export function StatisticsNote({ result, range, hasTimeline }) {
  const { body } = result;
  if (!body || result.problem) return html`<${Trouble} told=${result} />`;
  if (body.complete || result.isOld) return null;
  if (body.shortened) {
    return html`<p class="notice"><strong>The range has too many events.</strong> The figures and charts begin at ${formatDateTime(Date.parse(body.from))}.</p>`;
  }
  return !hasTimeline && html`<${IncompleteNote} answer=${body} from=${range.from}>The figures may be too low.<//>`;
}

/** @param {{ statistics: Statistics, oldestItemMs?: number }} props */
export function StatisticsFigures({ statistics, oldestItemMs = 0 }) {
  const figures = statistics.items ? figuresOfItems(statistics.items, oldestItemMs, statistics.hold_ms) : figuresOfLocks(statistics);
  return html`<section aria-label="Statistics"><${Figures} figures=${figures} /></section>`;
}

/**
 * A duration that fits into a figure on a phone.
 * @param {number} ms
 */
const brief = (ms) => (parseInt(span(ms)) < 10 ? span(ms) : about(ms));

/** @type {(title: string, times?: Distribution) => Figure} */
const longest = (title, times) => (times ? [title, brief(times.max), `median ${about(times.median)}`] : [title, "–"]);

/** @type {(title: string, value: number, detail?: string | false) => Figure} */
const failures = (title, value, detail) => [title, number(value), detail, { tone: value > 0 && "danger" }];

/**
 * @param {Statistics} statistics
 * @returns {(Figure | false)[]}
 */
function figuresOfLocks(statistics) {
  const { grants, waited, wait_ms: wait, hold_ms: hold, expired, forced } = statistics;
  // During an upgrade, a server that lacks these may answer.
  const { overlap = { held: NO_OVERLAP, waited: NO_OVERLAP, closed: NO_OVERLAP }, locks = 0, refused, refusals = [] } = statistics;
  const { failed_wait_ms: failedWait, failed_waits: failed, timed_out: timedOut, unknown_waits: unknown } = statistics;
  const longestWait = Math.max(wait?.max ?? 0, failedWait?.max ?? 0, overlap.waited.longest_ms);
  const longestHold = Math.max(hold?.max ?? 0, overlap.held.longest_ms);
  const waitEnd = longestWait === wait?.max ? "until its grant" : longestWait === failedWait?.max ? "without a grant" : "ends later";
  const skipped = refusals.filter(isSkip).reduce((sum, { count }) => sum + count, 0);
  const capacityMs = locks * (Date.parse(statistics.to) - Date.parse(statistics.from));
  const share = (/** @type {Overlap} */ { total_ms: ms }) => `${overlap.partial ? "about " : ""}${Math.round((100 * ms) / capacityMs)}%`;
  const causes = [timedOut && `${number(timedOut)} timed out`, unknown && `${number(unknown)} not recorded`];
  return [
    capacityMs > 0 && ["Utilisation", share(overlap.held), overlap.closed.total_ms > 0 && `${share(overlap.closed)} closed`],
    ["Grants", number(grants), `${number(waited)} after a wait`],
    failures("Failed waits", failed, causes.filter(Boolean).join(", ")),
    longestWait ? ["Longest wait", brief(longestWait), waitEnd] : ["Longest wait", "–"],
    ["Longest hold", longestHold ? brief(longestHold) : "–", hold && `median ${about(hold.median)}`],
    failures("Expired", expired),
    failures("Forced", forced),
    refused !== undefined && failures("Refused", refused - skipped, skipped > 0 && `${number(skipped)} skipped`),
  ];
}

/** @type {(items: ItemCounts, oldestMs: number, attempts?: Distribution) => Figure[]} */
const figuresOfItems = (items, oldestMs, attempts) => [
  ["Pushed", number(items.pushed), items.dropped > 0 && `${number(items.dropped)} dropped`],
  ["Done", number(items.done)],
  failures("Failed attempts", items.failed_attempts),
  failures("Failed items", items.failed, items.failed > 0 && "out of attempts"),
  oldestMs > (items.wait_ms?.max ?? 0) ? ["Longest wait", brief(oldestMs), "age of the oldest item"] : longest("Longest wait", items.wait_ms),
  longest("Longest attempt", attempts),
];

/** @typedef {Omit<Series, "values"> & { field: Exclude<keyof Step, "time"> }} SeriesOfSteps */
/** @typedef {{ title: string, unit?: string, isDuration?: boolean, series: SeriesOfSteps[] }} ChartOfSteps without a `unit` it counts for each step */

/** @type {ChartOfSteps[]} */
const LOCK_CHARTS = [
  { title: "Grants", series: [
    { field: "grants", label: "grants", colour: "hold", shape: "bars" },
    { field: "failed_waits", label: "failed waits", colour: "lost", shape: "narrow" },
  ] },
  { title: "Wait time", unit: "when a wait ends", isDuration: true, series: [{ field: "longest_wait_ms", label: "longest", colour: "wait", shape: "bars" }] },
  { title: "Queue depth", unit: "waiting claims", series: [{ field: "waiting", label: "waiting claims", colour: "wait", shape: "steps" }] },
];
/** @type {ChartOfSteps[]} */
const ITEM_CHARTS = [
  { title: "Attempts", series: [
    { field: "done", label: "done", colour: "hold", shape: "bars" },
    { field: "failed_attempts", label: "failed", colour: "lost", shape: "narrow" },
  ] },
  { title: "Wait time", unit: "until the first attempt", isDuration: true, series: [
    { field: "item_wait_max_ms", label: "longest", colour: "wait", shape: "pale" },
    { field: "item_wait_median_ms", label: "median", colour: "wait", shape: "bars" },
  ] },
  { title: "Queue depth", unit: "items", series: [{ field: "items", label: "items", colour: "wait", shape: "steps" }] },
];

/** @param {{ statistics: Statistics & Answer }} props */
export function Charts({ statistics }) {
  const charts = useMemo(() => {
    const period = { from: Date.parse(statistics.from), to: Date.parse(statistics.to) };
    const gaps = missingPeriods(statistics, period);
    const step = statistics.step_ms;
    const times = statistics.series.map(({ time }) => Date.parse(time));
    // A step without history has no value, which is not the same as zero.
    const isKnown = times.map((time) => !gaps.some(({ from, to }) => from <= time && Math.min(time + step, period.to) <= to));
    const withValues = (/** @type {SeriesOfSteps} */ series) => ({ ...series, values: statistics.series.map((one, index) => (isKnown[index] ? (one[series.field] ?? null) : null)) });
    const unit = `per ${span(step).replace(/^1 (\w+)$/, "$1")}`;
    return (statistics.items ? ITEM_CHARTS : LOCK_CHARTS).map((chart) => ({ period, gaps, step, times, unit, ...chart, series: chart.series.map(withValues) }));
  }, [statistics]);
  return html`<div class="history-charts">${charts.map((chart) => html`<${Chart} ...${chart} />`)}</div>`;
}

/** @param {{ statistics: Statistics }} props */
export function MostWaited({ statistics: { most_waited: locks } }) {
  if (!locks.length) return null;
  const most = Math.max(1, ...locks.map(({ waited_ms: waited }) => waited));
  /** @type {[string, (row: WaitedLock) => unknown, string][]} */
  const columns = [
    ["Lock", ({ lock }) => html`<${LockLink} lock=${lock} />`, "main"],
    ["Waits", ({ waits }) => number(waits), "num"],
    ["Total wait", ({ waited_ms: waited }) => span(waited), "num"],
    ["Compared with the first", ({ waited_ms: waited }) => html`<i role="img" aria-label="${Math.round((100 * waited) / most)}%" style=${{ width: `${(100 * waited) / most}%` }}></i>`, "bare wait-share"],
  ];
  return html`<section>
    <h2>Locks that cost the most waiting</h2>
    <${Table} label="Locks that cost the most waiting" columns=${columns} rows=${locks} keyOf=${(/** @type {WaitedLock} */ { lock }) => lock} />
  </section>`;
}
