// The statistics of a range: figures, charts, and the locks that cost the most waiting.

import { html } from "../common/html.js";
import { number, span } from "../format.js";
import { LockLink, Table, Trouble } from "../parts.js";
import { useMemo } from "../vendor/preact.js";
import { Chart } from "./chart.js";
import { IncompleteNote, missingPeriods } from "./coverage.js";
import { useHistory } from "./requests.js";
import { roundStep } from "./ticks.js";
import { formatDateTime } from "./times.js";

/** @import { Range } from "./range.js" */
/** @import { Answer, Result, Scope } from "./requests.js" */
/** @typedef {{ median: number, p99: number, max: number }} Distribution */
/** @typedef {{ lock: string, waits: number, waited_ms: number }} WaitedLock */
/** @typedef {{ time: string, grants: number, wait_median_ms?: number, wait_p99_ms?: number, waiting: number, items?: number }} Step */
/**
 * @typedef {object} Statistics
 * @property {string} from
 * @property {string} to
 * @property {boolean} [shortened] whether `from` is later than requested
 * @property {number} step_ms
 * @property {number} grants
 * @property {number} waited
 * @property {Distribution} [wait_ms]
 * @property {Distribution} [hold_ms]
 * @property {number} expired
 * @property {number} forced
 * @property {WaitedLock[]} most_waited
 * @property {Step[]} series
 */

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

/** @param {{ statistics: Statistics }} props */
export function Figures({ statistics: { grants, waited, wait_ms: wait, hold_ms: hold, expired, forced } }) {
  const times = (/** @type {Distribution | undefined} */ all) => (all ? [span(all.median), `p99 ${span(all.p99)}`] : ["–"]);
  const figures = [
    ["Grants", number(grants), `${number(waited)} had to wait`],
    ["Median wait", ...times(wait)],
    ["Median hold", ...times(hold)],
    ["Expired", number(expired)],
    ["Forced", number(forced)],
  ];
  return html`<section aria-label="Statistics"><dl class="history-figures history-card">
    ${figures.map(([title, value, detail]) => html`<div><dt>${title}</dt> <dd>${value}</dd> ${detail && html`<dd class="soft">${detail}</dd>`}</div> `)}
  </dl></section>`;
}

/** @param {{ statistics: Statistics & Answer, hasItems: boolean }} props */
export function Charts({ statistics, hasItems }) {
  const { common, grants, median, p99, waiting, items } = useMemo(() => {
    const period = { from: Date.parse(statistics.from), to: Date.parse(statistics.to) };
    const gaps = missingPeriods(statistics, period);
    const step = statistics.step_ms;
    const times = statistics.series.map(({ time }) => Date.parse(time));
    // A step without history has no value, which is not the same as zero.
    const isKnown = times.map((time) => !gaps.some(({ from, to }) => from <= time && Math.min(time + step, period.to) <= to));
    const values = (/** @type {Exclude<keyof Step, "time">} */ field) => statistics.series.map((one, index) => (isKnown[index] ? (one[field] ?? null) : null));
    const series = { grants: values("grants"), median: values("wait_median_ms"), p99: values("wait_p99_ms"), waiting: values("waiting"), items: values("items") };
    return { common: { period, gaps, step, times }, ...series };
  }, [statistics]);
  const depth = hasItems ? { label: "items", values: items } : { label: "waiting claims", values: waiting };
  const perStep = `per ${span(common.step).replace(/^1 (\w+)$/, "$1")}`;
  return html`<div class="history-charts">
    <${Chart} ...${common} title="Grants" unit=${perStep} series=${[{ label: "grants", colour: "hold", shape: "bars", values: grants }]} />
    <${Chart} ...${common} title="Wait time" unit="until the grant" isDuration series=${[
      { label: "median", colour: "wait", shape: "bars", values: median },
      { label: "p99", colour: "wait", shape: "pale", values: p99 },
    ]} />
    <${Chart} ...${common} title="Queue depth" unit=${depth.label} series=${[{ ...depth, colour: "wait", shape: "steps" }]} />
  </div>`;
}

/** @param {{ statistics: Statistics }} props */
export function MostWaited({ statistics: { most_waited: locks } }) {
  if (!locks.length) return null;
  const longest = Math.max(1, ...locks.map(({ waited_ms: waited }) => waited));
  /** @type {[string, (row: WaitedLock) => unknown, string][]} */
  const columns = [
    ["Lock", ({ lock }) => html`<${LockLink} lock=${lock} />`, "main"],
    ["Waits", ({ waits }) => number(waits), "num"],
    ["Total wait", ({ waited_ms: waited }) => span(waited), "num"],
    ["Compared with the first", ({ waited_ms: waited }) => html`<i role="img" aria-label="${Math.round((100 * waited) / longest)}%" style=${{ width: `${(100 * waited) / longest}%` }}></i>`, "bare wait-share"],
  ];
  return html`<section>
    <h2>Locks that cost the most waiting</h2>
    <${Table} label="Locks that cost the most waiting" columns=${columns} rows=${locks} keyOf=${(/** @type {WaitedLock} */ { lock }) => lock} />
  </section>`;
}
