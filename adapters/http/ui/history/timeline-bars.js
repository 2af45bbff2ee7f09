// The lanes of a row of the timeline. Each bar is a button that opens its details.

import { html } from "../common/html.js";
import { clientTitle, isBooking, sharedPrefix, shortenName } from "../common/names.js";
import { about, count } from "../format.js";
import { describeClaim, describeMode, durationOf, markOf } from "./claims.js";
import { coveredPeriods, overlaps } from "./timeline-rows.js";
import { extent, LETTER_PX, PADDING_PX, pixels } from "./timeline-scale.js";

/** @import { Claim, Mark } from "./claims.js" */
/** @import { Row } from "./timeline-rows.js" */
/** @import { Scale } from "./timeline-scale.js" */
/** @typedef {{ claim: Claim, x: number, y: number }} Hover */
/**
 * @typedef {object} BarControls
 * @property {string} [openKey] that of the claim whose details are shown
 * @property {string} [focusKey] that of the one bar which the Tab key reaches
 * @property {(claim: Claim) => void} onOpen
 * @property {(claim: Claim) => void} onFocus
 * @property {(hover?: Hover) => void} onHover
 */

/** A name is not cut to fewer letters than this. */
const LETTERS_MIN = 4;
/** The room for the dot and the mark of a wait. */
const WAIT_ENDS_PX = 14;

/** @param {{ row: Row, scale: Scale, controls: BarControls }} props */
export function RowLanes({ row: { holds, waits, freezes }, scale, controls }) {
  const prefix = sharedPrefix([...holds.lanes, ...waits.lanes].flat().filter(({ closure }) => !closure).map(({ holder }) => holder));
  const barsOf = (/** @type {Claim[]} */ lane) => lane.filter((claim) => overlaps(claim, scale)).map((claim) => html`
    <${Bar} key=${claim.key} claim=${claim} prefix=${prefix} scale=${scale} controls=${controls} />`);
  return html`
    ${freezes.map((freeze) => html`<i class="timeline-freeze" style=${extent(scale, freeze)}></i>`)}
    ${(holds.lanes.length || waits.lanes.length ? holds.lanes : [[]]).map((lane) => html`<div class="timeline-lane">${barsOf(lane)}</div>`)}
    <${Rest} claims=${holds.rest} scale=${scale} label=${count(holds.rest.length, "more holder")} />
    ${waits.lanes.map((lane) => html`<div class="timeline-lane waits">${barsOf(lane)}</div>`)}
    <${Rest} claims=${waits.rest} scale=${scale} label=${count(waits.rest.length, "more wait")} />`;
}

/**
 * One band for the claims that have no lane.
 * @param {{ claims: Claim[], scale: Scale, label: string }} props
 */
export function Rest({ claims, scale, label }) {
  if (!claims.length) return null;
  const periods = coveredPeriods(claims, scale);
  const left = periods.length ? pixels(scale, { from: scale.from, to: periods[0].from }) : 0;
  const labelLeft = Math.max(0, Math.min(left, scale.width - label.length * LETTER_PX - PADDING_PX));
  return html`<div class="timeline-lane timeline-rest">
    ${periods.map((period) => html`<i style=${extent(scale, period)}></i>`)}
    <span style=${{ left: `${labelLeft}px` }}>${label}</span>
  </div>`;
}

/** @param {{ claim: Claim, prefix: string, scale: Scale, controls: BarControls }} props */
function Bar({ claim, prefix, scale, controls }) {
  const { key, from, to, isWait } = claim;
  const mark = markOf(claim);
  const classes = [
    isWait ? "timeline-wait" : "timeline-hold",
    mark && "lost",
    claim.closure && "closed",
    from < scale.from && "began-earlier",
    to > scale.to && (to === Infinity ? "living" : "ends-later"),
  ];
  const room = Math.floor((pixels(scale, claim) - PADDING_PX - (isWait ? WAIT_ENDS_PX : 0)) / LETTER_PX);
  const label = room >= LETTERS_MIN && labelOf(claim, room, prefix);
  const detail = claim.permits ? describeMode(claim) : claim.began && about(durationOf(claim, scale.now));
  const texts = label ? (label.length + detail.length < room ? [label, detail] : [label]) : [];
  // Speech input finds a button by the text that it shows, so its name contains that.
  const name = `${label ? `${texts.join(" ")}: ` : ""}${describeClaim(claim, scale.now)}`;
  const onPointerMove = (/** @type {PointerEvent} */ event) => event.pointerType === "mouse" && controls.onHover({ claim, x: event.clientX, y: event.clientY });
  return html`<button class="timeline-bar ${classes.filter(Boolean).join(" ")}" style=${extent(scale, claim)}
    aria-label=${name} aria-expanded=${key === controls.openKey} tabindex=${key === controls.focusKey ? 0 : -1}
    onClick=${() => controls.onOpen(claim)} onFocus=${() => controls.onFocus(claim)} onPointerMove=${onPointerMove} onPointerLeave=${() => controls.onHover()}>
    ${label && html`<span class="timeline-label">${label}${texts.length > 1 && html` <small>${detail}</small>`}</span>`}
    ${mark && to <= scale.to && html`<${EndMark} kind=${mark} />`}
  </button>`;
}

/**
 * A closure begins with its cause, and a booking with its person. The browser cuts their ends.
 * @type {(claim: Claim, room: number, prefix: string) => string}
 */
function labelOf(claim, room, prefix) {
  const { closure, holder, user } = claim;
  if (closure) return closure.taints && user ? `${holder} by ${user}` : holder;
  return isBooking(claim) ? clientTitle(claim) : shortenName(holder, (text) => text.length <= room, prefix);
}

/** @param {{ kind: Mark }} props */
export function EndMark({ kind }) {
  return html`<svg class="end-mark ${kind}" viewBox="0 0 18 18" aria-hidden="true">
    ${kind === "clock"
      ? html`<circle cx="9" cy="9" r="7.5" /><path d="M9 5v4.3l2.8 1.7" />`
      : html`<rect x="1.5" y="1.5" width="15" height="15" rx="3.5" /><path d="M6 6l6 6M12 6l-6 6" />`}
  </svg>`;
}

/**
 * Moves the focus from a bar to its neighbour in the lane, or to the nearest bar of the next lane.
 * @param {KeyboardEvent & { target: Element, currentTarget: Element }} event
 */
export function moveFocus(event) {
  const { target: bar, currentTarget: plot, key } = event;
  if (!bar.matches(".timeline-bar") || !key.startsWith("Arrow") || event.altKey || event.metaKey) return;
  event.preventDefault();
  const lanes = [...plot.querySelectorAll(".timeline-lane:has(.timeline-bar)")];
  const lane = lanes[lanes.findIndex((other) => other.contains(bar)) + (key === "ArrowUp" ? -1 : 1)];
  const distance = (/** @type {Element} */ other) => Math.abs(other.getBoundingClientRect().left - bar.getBoundingClientRect().left);
  const next = key === "ArrowLeft" ? bar.previousElementSibling
    : key === "ArrowRight" ? bar.nextElementSibling
    : [...(lane?.children ?? [])].sort((one, other) => distance(one) - distance(other))[0];
  if (next instanceof HTMLElement) next.focus();
}
