// The timeline of a lock or a prefix: who held it when, and who waited.

import { addressOf, withParams } from "../ask.js";
import { useAnswer } from "../common/api.js";
import { html } from "../common/html.js";
import { isIdleWorker, pathOf } from "../common/names.js";
import { count } from "../format.js";
import { useEffect, useMemo, useRef, useState } from "../vendor/preact.js";
import { IncompleteNote, missingPeriods } from "./coverage.js";
import { MOVES } from "./gestures.js";
import { arrange, barOfGrant, barOfWaiter } from "./grants.js";
import { HoldersAtMoment, readMoment } from "./holders.js";
import { movePeriod, paramsOfPeriod, setParams } from "./range.js";
import { serverNow, useHistory } from "./requests.js";
import { roundStep } from "./ticks.js";
import { EndMark, TimelinePlot } from "./timeline-plot.js";
import { formatDateTime, formatRfc3339, SECOND } from "./times.js";

/** @import { Answer, Lock, Params, Ticket, TicketPage } from "../common/api.js" */
/** @import { Move } from "./gestures.js" */
/** @import { Bar, Grant } from "./grants.js" */
/** @import { Period, Range } from "./range.js" */
/** @import { Result, Scope } from "./requests.js" */

const GRANTS_MAX = 2000;
const LATER_GRANTS_MAX = 200;
const TICKETS_MAX = 100;
/** A gesture changes the address, and so causes requests, only after this time without movement. */
const SETTLE_MS = 200;

/** @param {{ scope: Scope, range: Range, params: Params }} props */
export function Timeline({ scope, range, params }) {
  /** @type {Result<{ grants: Grant[] }>} */
  const { body, problem, isOld } = useHistory("/v1/history/grants", scope, range.query, { isLive: range.isLive, list: { name: "grants", max: GRANTS_MAX } });
  const waiting = useWaitingBars(scope);
  const [period, move] = useMovablePeriod(range);
  const now = serverNow();
  const field = scope.lock === undefined ? "lock" : "holder";
  const granted = useMemo(() => body?.grants.map(barOfGrant) ?? [], [body]);
  const later = useLaterBars(scope, range, granted);
  const bars = body ? [...granted, ...later, ...waiting.bars].filter((bar) => bar.asked <= range.to && bar.ended >= range.from) : [];
  const { rows, others } = arrange(bars, field, range);
  const drawnUntil = body?.hasMore ? Math.max(range.from, granted.at(-1)?.began ?? 0) : undefined;
  const bands = (body ? missingPeriods(body, period) : []).map((gap) => ({ ...gap, label: "No history" }));
  if (drawnUntil !== undefined && drawnUntil < period.to) bands.push({ from: drawnUntil, to: period.to, label: "Not drawn" });
  // An age is resolved when it is chosen, and again when the server's clock is known.
  const choice = useMemo(() => readMoment(params.at ?? "", now), [params.at, Boolean(body)]);
  const { moment } = choice;
  const pick = (/** @type {number} */ time) => {
    // A pixel is not more exact than this.
    const unit = Math.min(SECOND, roundStep((period.to - period.from) / 2000));
    setParams({ at: formatRfc3339(Math.floor(Math.min(time, period.to) / unit) * unit) }, { replace: true });
  };
  // Zooming keeps the chosen moment in its place, or else the present.
  const isMomentShown = moment !== undefined && moment >= period.from && moment <= period.to;
  const anchor = isMomentShown ? (moment - period.from) / (period.to - period.from) : range.query.to ? 0.5 : 1;
  const onMove = (/** @type {Move} */ change) => move({ anchor, ...change });
  return html`<section class="timeline" aria-label="Timeline" aria-busy=${isOld}>
    <div class="history-card">
      <div class="timeline-head"><h2>Timeline</h2><${Legend} hasBands=${bands.length > 0} /><${MoveButtons} onMove=${onMove} endsNow=${!range.query.to} /></div>
      <${TimelinePlot} rows=${rows} others=${others} field=${field} period=${period} now=${now} bands=${bands} moment=${moment} onMove=${onMove} onPick=${pick}>
        ${body && !isOld ? (body.complete && !body.hasMore ? "No grants in this range." : "No grants are known in this range.") : !problem && "Loading …"}
      <//>
      ${problem && html`<p class="trouble" role="alert">${problem.message}</p>`}
      ${body && html`<${IncompleteNote} answer=${body} from=${range.from}>Bars may be missing.<//>`}
      ${drawnUntil !== undefined && html`<p class="notice">
        <strong>This range has more than the timeline can draw.</strong> It shows the first ${count(granted.length, "grant")}, up to ${formatDateTime(drawnUntil)}. Zoom in to see later ones.
      </p>`}
      ${others.length > 0 && html`<p class="notice">
        <strong>${count(others.length, "more bar has", "more bars have")} no room.</strong> The last row shows when any of them was held.
        ${" "}To see each, zoom in${field === "lock" && " or choose a longer prefix"}.
      </p>`}
      ${waiting.hasMore && !range.query.to && html`<p class="notice">More clients wait at present than are drawn.</p>`}
      <${HoldersAtMoment} scope=${scope} choice=${choice} range=${range} />
    </div>
  </section>`;
}

/**
 * The first grants after a range that ends in the past, since their waits may reach into it.
 * @param {Scope} scope
 * @param {Range} range
 * @param {Bar[]} known these are left out
 */
function useLaterBars(scope, { query, to, isLive }, known) {
  /** @type {Result<{ grants: Grant[] }>} */
  const { body } = useHistory("/v1/history/grants", scope, query.to ? { from: query.to } : undefined, { isLive, list: { name: "grants", max: LATER_GRANTS_MAX } });
  if (!query.to || !body) return [];
  const keys = new Set(known.map(({ key }) => key));
  return body.grants.map(barOfGrant).filter(({ key, began }) => began >= to && !keys.has(key));
}

/**
 * The claims that wait at present. The history has a wait only once it has ended.
 * @param {Scope} scope
 */
function useWaitingBars({ lock, prefix }) {
  /** @type {Answer<Partial<Lock & TicketPage>>} */
  const answer = useAnswer(lock === undefined ? withParams("/v1/tickets", { prefix, limit: TICKETS_MAX }) : addressOf(lock));
  const body = answer.isOld ? undefined : answer.body;
  return useMemo(() => {
    const now = serverNow();
    if (lock !== undefined) {
      const waiters = body?.waiters ?? [];
      return { bars: waiters.map((waiter) => barOfWaiter(waiter, lock, now)), hasMore: (body?.waiting ?? 0) > waiters.length };
    }
    // A claim for several locks may also wait for some with another prefix.
    const barsOf = (/** @type {Ticket} */ ticket) => ticket.locks.filter((name) => (pathOf(name) ?? "").startsWith(prefix ?? "")).map((name) => barOfWaiter(ticket, name, now));
    return { bars: (body?.tickets ?? []).filter((ticket) => !isIdleWorker(ticket)).flatMap(barsOf), hasMore: Boolean(body?.cursor) };
  }, [body]);
}

/**
 * The period on the screen, which follows a gesture at once, and a function that moves it.
 * @param {Range} range
 * @returns {[Period, (move: Move) => void]}
 */
function useMovablePeriod(range) {
  const draft = useRef(/** @type {{ period?: Period, now: number, timer?: number }} */ ({ now: 0 })).current;
  const [, redraw] = useState({});
  useEffect(() => {
    const discard = () => {
      // A gesture that began after the last change of the address goes on.
      if (draft.timer !== undefined) return;
      draft.period = undefined;
      redraw({});
    };
    addEventListener("hashchange", discard);
    return () => {
      removeEventListener("hashchange", discard);
      clearTimeout(draft.timer);
    };
  }, []);
  const move = (/** @type {Move} */ change) => {
    // The present stands still during a gesture, so that a period which ends there still does after it.
    if (!draft.period) draft.now = range.query.to ? serverNow() : range.to;
    const period = (draft.period = movePeriod(draft.period ?? range, change, draft.now));
    const address = location.href;
    clearTimeout(draft.timer);
    draft.timer = setTimeout(() => {
      draft.timer = undefined;
      if (location.hash.split("?")[0] === new URL(address).hash.split("?")[0]) setParams(paramsOfPeriod(period, draft.now), { replace: true });
      if (location.href === address) draft.period = undefined;
    }, SETTLE_MS);
    redraw({});
  };
  return [draft.period ?? { from: range.from, to: range.to }, move];
}

/** @param {{ hasBands: boolean }} props */
function Legend({ hasBands }) {
  return html`<ul class="timeline-legend" aria-label="Legend">
    <li><i class="timeline-wait"></i>waiting</li>
    <li><i class="timeline-hold"></i>held</li>
    <li><i class="timeline-hold living"></i>still held</li>
    <li><${EndMark} kind="expired" />expired</li>
    <li><${EndMark} kind="forced" />forced</li>
    ${hasBands && html`<li><i class="timeline-band"></i>unknown</li>`}
  </ul>`;
}

/** @param {{ onMove: (move: Move) => void, endsNow: boolean }} props */
function MoveButtons({ onMove, endsNow }) {
  /** @type {[string, Move, string, boolean?][]} */
  const buttons = [
    ["Move to earlier times", MOVES.earlier, "M10 3.5L5.5 8l4.5 4.5"],
    ["Zoom out", MOVES.zoomOut, "M3.5 8h9"],
    ["Zoom in", MOVES.zoomIn, "M3.5 8h9M8 3.5v9"],
    ["Move to later times", MOVES.later, "M6 3.5L10.5 8 6 12.5", endsNow],
  ];
  return html`<div class="segments" role="group" aria-label="Zoom and pan">
    ${buttons.map(([title, move, path, isDisabled]) => html`<button aria-label=${title} title=${title} disabled=${isDisabled} onClick=${() => onMove(move)}>
      <svg viewBox="0 0 16 16" aria-hidden="true"><path d=${path} /></svg>
    </button>`)}
  </div>`;
}
