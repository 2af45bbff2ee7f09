// Draws the timeline: its axis, its rows, and what lies over them.

import { addressOf } from "../ask.js";
import { useAnswer } from "../common/api.js";
import { isElection } from "../common/claims.js";
import { useWidth } from "../common/hooks.js";
import { html } from "../common/html.js";
import { lockTitle, queueRoute } from "../common/names.js";
import { count } from "../format.js";
import { LockLink } from "../parts.js";
import { useState } from "../vendor/preact.js";
import { ClaimPanel, ClaimTooltip } from "./claim-details.js";
import { markOf } from "./claims.js";
import { useGestures } from "./gestures.js";
import { timeTicks } from "./ticks.js";
import { moveFocus, Rest, RowLanes } from "./timeline-bars.js";
import { overlaps, rowKey } from "./timeline-rows.js";
import { extent, fractionOf, LETTER_PX, PADDING_PX, pixels, position } from "./timeline-scale.js";
import { formatDateTime, formatPeriod } from "./times.js";

/** @import { Answer, Lock } from "../common/api.js" */
/** @import { Claim } from "./claims.js" */
/** @import { Move } from "./gestures.js" */
/** @import { Period } from "./range.js" */
/** @import { BarControls, Hover } from "./timeline-bars.js" */
/** @import { Row } from "./timeline-rows.js" */
/** @import { Scale } from "./timeline-scale.js" */
/** @typedef {Period & { label: string }} Band a period that is unknown, or not drawn */

/** The room for the label of a band, and for half of that of a tick. */
const BAND_TEXT_PX = 84;
const TICK_TEXT_PX = 28;
const STANDBY_CHECK_SECONDS = 60;

/**
 * @param {object} props
 * @param {Row[]} props.rows
 * @param {Claim[]} props.others the claims that are in no row
 * @param {boolean} props.hasNames whether the rows show their locks
 * @param {Period} props.period
 * @param {number} props.now
 * @param {Band[]} props.bands
 * @param {Period} [props.moment] the chosen one
 * @param {(move: Move) => void} props.onMove
 * @param {(time: number) => void} props.onPick
 * @param {unknown} props.children shown instead of rows if there are none
 */
export function TimelinePlot({ rows, others, hasNames, period, now, bands, moment, onMove, onPick, children }) {
  const [axis, width] = useWidth();
  const scale = { ...period, now, width };
  const gestures = useGestures(axis, onMove, (fraction) => onPick(period.from + fraction * (period.to - period.from)));
  const { controls, open, hover, close } = useBarControls(rows, period, axis);
  const onKeyDown = (/** @type {KeyboardEvent & { target: Element, currentTarget: Element }} */ event) => {
    if (event.key === "Escape") close();
    moveFocus(event);
    gestures.onKeyDown(event);
  };
  const ticks = timeTicks(period, scale.width);
  const shownMoment = moment && overlaps(moment, period) ? moment : undefined;
  const longestName = Math.max(0, ...rows.map(({ lock, locksTitle, queue }) => (queue === undefined ? (locksTitle ?? lockTitle(lock)) : `queue ${queue}`).length));
  return html`<div class="timeline-plot ${hasNames ? "" : "single"}" role="group" tabindex="0" ...${gestures} onKeyDown=${onKeyDown}
    style=${{ "--longest-name": `${longestName * (LETTER_PX + 1) + PADDING_PX}px` }}
    aria-label="Timeline. The arrow keys move it, plus and minus zoom, and Enter shows the holders at its middle. Tab leads to its bars.">
    <div class="timeline-axis" ref=${axis} aria-hidden="true">
      ${ticks.filter(({ time }) => hasRoomForLabel(scale, time, shownMoment)).map(({ time, label }) => html`<span key=${time} style=${{ left: position(scale, time) }}>${label}</span>`)}
    </div>
    <div class="timeline-layer">
      ${ticks.map(({ time }) => html`<i class="timeline-tick" style=${{ left: position(scale, time) }}></i>`)}
      ${bands.map((band) => html`<div class="timeline-band" role="img" style=${extent(scale, band)}
        aria-label="${band.label} from ${formatDateTime(band.from)} to ${formatDateTime(band.to)}">
        ${pixels(scale, band) > BAND_TEXT_PX && html`<span>${band.label}</span>`}
      </div>`)}
      ${shownMoment && html`<div class="timeline-moment" aria-hidden="true" style=${{ ...extent(scale, shownMoment), "--position": position(scale, shownMoment.from) }}>
        <span>${momentLabel(shownMoment)}</span>
      </div>`}
    </div>
    ${rows.map((row) => html`<div class="timeline-row" key=${row.key}>
      ${hasNames && html`<${RowName} row=${row} />`}
      <div class="timeline-track"><${RowLanes} row=${row} scale=${scale} controls=${controls} /></div>
      ${open && rowKey(open) === row.key && html`<${ClaimPanel} claim=${open} now=${now} onClose=${close} />`}
    </div>`)}
    ${others.length > 0 && html`<div class="timeline-row">
      <div class="timeline-name soft"><span>all others</span></div>
      <div class="timeline-track"><${Rest} claims=${others} scale=${scale} label=${count(new Set(others.map(rowKey)).size, "more lock")} /></div>
    </div>`}
    ${!rows.length && html`<div class="timeline-row"><div class="timeline-track timeline-empty"><span>${children}</span></div></div>`}
    ${hover && hover.claim.key !== open?.key && html`<${ClaimTooltip} ...${hover} now=${now} />`}
  </div>`;
}

/**
 * Which bar is open, which one the mouse points at, and which one the Tab key reaches.
 * @param {Row[]} rows
 * @param {Period} period
 * @param {{ current: Element | null }} axis
 */
function useBarControls(rows, period, axis) {
  const [openKey, setOpenKey] = useState(/** @type {string | undefined} */ (undefined));
  const [focusKey, setFocusKey] = useState(/** @type {string | undefined} */ (undefined));
  const [hover, setHover] = useState(/** @type {Hover | undefined} */ (undefined));
  const claims = rows.flatMap(({ holds, waits }) => [...holds.lanes, ...waits.lanes].flat()).filter((claim) => overlaps(claim, period));
  const find = (/** @type {string | undefined} */ wanted) => claims.find(({ key }) => key === wanted);
  /** @type {BarControls} */
  const controls = {
    openKey,
    focusKey: (find(focusKey) ?? claims[0])?.key,
    onOpen: ({ key }) => setOpenKey(key === openKey ? undefined : key),
    onFocus: ({ key }) => setFocusKey(key),
    onHover: setHover,
  };
  const close = () => {
    const bar = axis.current?.parentElement?.querySelector('.timeline-bar[aria-expanded="true"]');
    if (bar instanceof HTMLElement) bar.focus();
    setOpenKey(undefined);
  };
  return { controls, close, open: find(openKey), hover: find(hover?.claim.key) && hover };
}

/** @param {{ row: Row }} props */
function RowName({ row: { lock, locksTitle, queue, holds, waits } }) {
  const failures = (/** @type {Row["holds"]} */ { lanes, rest }) => [...lanes.flat(), ...rest].filter(markOf).length;
  const [failedHolds, failedWaits] = [holds, waits].map(failures);
  const notes = [failedHolds && count(failedHolds, queue === undefined ? "lost grant" : "failed attempt"), failedWaits && count(failedWaits, "failed wait")];
  return html`<div class="timeline-name">
    ${locksTitle ? html`<span>${locksTitle}</span>`
      : queue === undefined ? html`<${LockLink} lock=${lock} />` : html`<span><span class="soft">queue </span><a class="name" href=${queueRoute(queue)}>${queue}</a></span>`}
    ${failedHolds + failedWaits > 0 && html`<small class="danger">${notes.filter(Boolean).join(", ")}</small>`}
    ${waits.lanes.flat().some(({ ended }) => !ended) && html`<${StandbyNote} lock=${lock} />`}
  </div>`;
}

/**
 * Says so if the waiters of a lock are the standbys of an election. Their lines then have no colour.
 * @param {{ lock: string }} props
 */
function StandbyNote({ lock }) {
  /** @type {Answer<Lock>} */
  const { body } = useAnswer(addressOf(lock), { seconds: STANDBY_CHECK_SECONDS, followsEvents: false });
  return body && isElection(body) && html`<small class="standbys soft">leader and standbys</small>`;
}

/** @param {Period} moment */
const momentLabel = (moment) => formatPeriod(moment).replace(/^\S+ /, "");

/**
 * Whether the label of a tick is clear of the edges, and of the label of the chosen moment.
 * @param {Scale} scale
 * @param {number} time
 * @param {Period} [moment]
 */
function hasRoomForLabel(scale, time, moment) {
  const x = fractionOf(scale, time) * scale.width;
  if (x < TICK_TEXT_PX || x > scale.width - TICK_TEXT_PX) return false;
  if (!moment) return true;
  const labelWidth = momentLabel(moment).length * LETTER_PX + PADDING_PX;
  const left = fractionOf(scale, moment.from) * (scale.width - labelWidth);
  return x < left - TICK_TEXT_PX || x > left + labelWidth + TICK_TEXT_PX;
}
