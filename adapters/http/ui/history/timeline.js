// The timeline of a lock or a prefix: who held it when, and who waited.

import { html } from "../common/html.js";
import { useEffect, useMemo, useRef, useState } from "../vendor/preact.js";
import { IncompleteNote, missingPeriods } from "./coverage.js";
import { MOVES } from "./gestures.js";
import { movePeriod, paramsOfPeriod, setParams } from "./range.js";
import { serverNow } from "./requests.js";
import { EndMark } from "./timeline-bars.js";
import { TimelinePlot } from "./timeline-plot.js";
import { arrange, overlaps } from "./timeline-rows.js";
import { formatDateTime, formatIsoPeriod, MINUTE, SECOND } from "./times.js";

/** @import { Claims } from "./claim-reader.js" */
/** @import { Move } from "./gestures.js" */
/** @import { Period, Range } from "./range.js" */
/** @import { Result, Scope } from "./requests.js" */

/** A gesture changes the address, and so causes requests, only after this time without movement. */
const SETTLE_MS = 200;
/** A click chooses a minute or a second if the period has at least this many, so that it is as wide as a few pixels. */
const PICKED_UNITS_MIN = 200;

/** @param {{ scope: Scope, range: Range, claims: Result<Claims>, moment?: Period }} props `moment` is the chosen time */
export function Timeline({ scope, range, claims, moment }) {
  const { body, problem, isOld } = claims;
  const [period, move] = useMovablePeriod(range);
  const { rows, others } = useMemo(
    () => arrange([...(body?.grants ?? []), ...(body?.waits ?? []), ...(body?.closures ?? [])].filter((claim) => overlaps(claim, range)), range),
    [body, range.query.from, range.query.to],
  );
  const drawnUntil = Math.max(range.from, Math.min(body?.grantsUntil ?? Infinity, body?.waitsUntil ?? Infinity));
  const bands = (body ? missingPeriods(body, period) : []).map((gap) => ({ ...gap, label: "No history" }));
  if (drawnUntil < period.to) bands.push({ from: drawnUntil, to: period.to, label: "Not drawn" });
  const pick = (/** @type {number} */ time) => {
    const unit = [MINUTE, SECOND].find((length) => length * PICKED_UNITS_MIN <= period.to - period.from) ?? 1;
    const from = Math.floor(Math.min(time, period.to) / unit) * unit;
    setParams({ at: formatIsoPeriod({ from, to: from + unit - 1 }) }, { replace: true });
  };
  // Zooming keeps the chosen moment in its place, or else the present.
  const isMomentShown = moment && moment.from >= period.from && moment.from <= period.to;
  const anchor = isMomentShown ? (moment.from - period.from) / (period.to - period.from) : range.query.to ? 0.5 : 1;
  const onMove = (/** @type {Move} */ change) => move({ anchor, ...change });
  const advice = scope.prefix === undefined ? "filter by holder or user" : "choose a longer prefix, a holder or a user";
  return html`<section class="timeline" aria-label="Timeline" aria-busy=${isOld}>
    <div class="history-card">
      <div class="timeline-head"><h2>Timeline</h2><${Legend} hasBands=${bands.length > 0} hasClosures=${Boolean(body?.closures.length)} /><${MoveButtons} onMove=${onMove} endsNow=${!range.query.to} /></div>
      <${TimelinePlot} rows=${rows} others=${others} hasNames=${scope.lock === undefined} period=${period} now=${serverNow()} bands=${bands} moment=${moment}
        onMove=${onMove} onPick=${pick}>
        ${body && !isOld ? (body.complete && drawnUntil === Infinity ? "No grants in this range." : "No grants are known in this range.") : !problem && "Loading …"}
      <//>
      ${problem && html`<p class="trouble" role="alert">${problem.message}</p>`}
      ${body && html`<${IncompleteNote} answer=${body} from=${range.from}>Bars may be missing.<//>`}
      ${drawnUntil < Infinity && html`<p class="notice">
        <strong>This range has more than the timeline can draw.</strong> Bars after ${formatDateTime(drawnUntil)} are missing. Zoom in, or ${advice}.
      </p>`}
      ${(others.length > 0 || body?.lacksUnchanged || body?.lacksClosures) && html`<p class="timeline-note">
        ${others.length > 0 && "The locks with failures, waits and changes have rows. "}
        ${body?.lacksUnchanged && "Some grants that span the whole range are left out. "}
        ${body?.lacksClosures && "Some closed times may be left out. "}
        To see others, ${advice}.
      </p>`}
    </div>
  </section>`;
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

/** @param {{ hasBands: boolean, hasClosures: boolean }} props */
function Legend({ hasBands, hasClosures }) {
  return html`<ul class="timeline-legend" aria-label="Legend">
    <li><i class="timeline-hold"></i>held</li>
    ${hasClosures && html`<li><i class="timeline-hold closed"></i>closed</li>`}
    <li><i class="timeline-wait"></i>waited</li>
    <li><i class="timeline-wait living"></i>still waits</li>
    <li><${EndMark} kind="clock" />expired, timed out</li>
    <li><${EndMark} kind="cross" />forced, cancelled, failed</li>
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
