// Draws the timeline: its axis, its rows of bars, and what lies over them.

import { useWidth } from "../common/hooks.js";
import { html } from "../common/html.js";
import { about, span } from "../format.js";
import { LockLink } from "../parts.js";
import { useState } from "../vendor/preact.js";
import { useGestures } from "./gestures.js";
import { describeBar, describeEnd, describeMode, heldPeriods, markOf } from "./grants.js";
import { timeTicks } from "./ticks.js";
import { formatDateTime, formatMoment } from "./times.js";

/** @import { Move } from "./gestures.js" */
/** @import { Bar, Row } from "./grants.js" */
/** @import { Period } from "./range.js" */
/** @typedef {Period & { label: string }} Band a period that is unknown, or not drawn */
/** @typedef {Period & { now: number, width: number }} Scale */
/** @typedef {{ bar: Bar, x: number, y: number }} Hover */

/** The usual width of a letter in a bar, and the room around its text. */
const LETTER_PX = 7;
const PADDING_PX = 18;
/** A name is not cut to fewer letters than this. */
const LETTERS_MIN = 8;
/** The room for the label of a band, and for half of that of a tick. */
const BAND_TEXT_PX = 84;
const TICK_TEXT_PX = 28;

/**
 * @param {object} props
 * @param {Row[]} props.rows
 * @param {Bar[]} props.others the bars that are in no row
 * @param {"lock" | "holder"} props.field what a row stands for
 * @param {Period} props.period
 * @param {number} props.now
 * @param {Band[]} props.bands
 * @param {number} [props.moment] the chosen one
 * @param {(move: Move) => void} props.onMove
 * @param {(moment: number) => void} props.onPick
 * @param {unknown} props.children shown instead of rows if there are none
 */
export function TimelinePlot({ rows, others, field, period, now, bands, moment, onMove, onPick, children }) {
  const [axis, width] = useWidth();
  const scale = { ...period, now, width };
  const [hover, setHover] = useState(/** @type {Hover | undefined} */ (undefined));
  const gestures = useGestures(axis, onMove, (fraction) => onPick(period.from + fraction * (period.to - period.from)));
  const ticks = timeTicks(period, scale.width);
  const longestName = Math.max(0, ...rows.map(({ name }) => name.length));
  return html`<div class="timeline-plot" role="group" tabindex="0" ...${gestures} style=${{ "--longest-name": `${longestName * (LETTER_PX + 1) + PADDING_PX}px` }}
    aria-label="Timeline. The arrow keys move it, plus and minus zoom, and Enter shows the holders at its middle.">
    <div class="timeline-axis" ref=${axis} aria-hidden="true">
      ${ticks.filter(({ time }) => hasRoomForLabel(scale, time, moment)).map(({ time, label }) => html`<span key=${time} style=${{ left: position(scale, time) }}>${label}</span>`)}
    </div>
    <div class="timeline-layer">
      ${ticks.map(({ time }) => html`<i class="timeline-tick" style=${{ left: position(scale, time) }}></i>`)}
      ${bands.map((band) => html`<div class="timeline-band" role="img" style=${extent(scale, band.from, band.to)}
        aria-label="${band.label} from ${formatDateTime(band.from)} to ${formatDateTime(band.to)}">
        ${pixels(scale, band.from, band.to) > BAND_TEXT_PX && html`<span>${band.label}</span>`}
      </div>`)}
      ${moment !== undefined && moment >= period.from && moment <= period.to && html`
        <div class="timeline-moment" aria-hidden="true" style=${{ "--position": position(scale, moment) }}><span>${momentLabel(moment)}</span></div>`}
    </div>
    ${rows.map(({ name, lanes }) => html`<div class="timeline-row" key=${name}>
      <div class="timeline-name">${field === "lock" ? html`<${LockLink} lock=${name} />` : html`<span title=${name}>${name}</span>`}</div>
      <div class="timeline-track">
        ${lanes.map((lane) => html`<div class="timeline-lane">
          ${lane.filter((bar) => bar.asked <= period.to && bar.ended >= period.from).map((bar) => html`
            <${BarView} key=${bar.key} bar=${bar} field=${field} scale=${scale} onHover=${setHover} />`)}
        </div>`)}
      </div>
    </div>`)}
    ${others.length > 0 && html`<div class="timeline-row">
      <div class="timeline-name soft"><span>all others</span></div>
      <div class="timeline-track"><div class="timeline-lane">
        ${heldPeriods(others, period).map(({ from, to }) => html`<span class="timeline-hold others" style=${extent(scale, from, to)}></span>`)}
      </div></div>
    </div>`}
    ${!rows.length && html`<div class="timeline-row"><div class="timeline-track timeline-empty"><span>${children}</span></div></div>`}
    ${hover && rows.some(({ lanes }) => lanes.flat().some(({ key }) => key === hover.bar.key)) && html`<${Tooltip} ...${hover} now=${now} />`}
  </div>`;
}

/**
 * @param {Scale} scale
 * @param {number} time
 */
const fractionOf = ({ from, to }, time) => Math.min(1, Math.max(0, (time - from) / (to - from)));

/** @type {(scale: Scale, time: number) => string} */
const position = (scale, time) => `${fractionOf(scale, time) * 100}%`;

/** @type {(scale: Scale, from: number, to: number) => number} */
const pixels = (scale, from, to) => (fractionOf(scale, to) - fractionOf(scale, from)) * scale.width;

/** @type {(scale: Scale, from: number, to: number) => { left: string, width: string }} */
const extent = (scale, from, to) => ({ left: position(scale, from), width: `${(fractionOf(scale, to) - fractionOf(scale, from)) * 100}%` });

/** @param {number} moment */
const momentLabel = (moment) => formatMoment(moment).slice(11);

/**
 * Whether the label of a tick is clear of the edges, and of the label of the chosen moment.
 * @param {Scale} scale
 * @param {number} time
 * @param {number} [moment]
 */
function hasRoomForLabel(scale, time, moment) {
  const x = pixels(scale, scale.from, time);
  if (x < TICK_TEXT_PX || x > scale.width - TICK_TEXT_PX) return false;
  if (moment === undefined || moment < scale.from || moment > scale.to) return true;
  const labelWidth = momentLabel(moment).length * LETTER_PX + PADDING_PX;
  const left = fractionOf(scale, moment) * (scale.width - labelWidth);
  return x < left - TICK_TEXT_PX || x > left + labelWidth + TICK_TEXT_PX;
}

/**
 * A text if it fits. Of a name, its end may do, because the names of clients often differ only there.
 * @param {string} text
 * @param {number} width in pixels
 * @param {boolean} isName
 */
function shorten(text, width, isName) {
  const letters = [...text];
  const room = Math.floor((width - PADDING_PX) / LETTER_PX);
  if (letters.length <= room) return text;
  return isName && room >= LETTERS_MIN ? `…${letters.slice(2 - room).join("")}` : "";
}

/** @param {{ bar: Bar, field: "lock" | "holder", scale: Scale, onHover: (hover?: Hover) => void }} props */
function BarView({ bar, field, scale, onHover }) {
  const { asked, began, ended, grant, holder } = bar;
  const mark = markOf(bar);
  const classes = [
    "timeline-hold",
    mark && "lost",
    began < scale.from && "began-earlier",
    ended > scale.to && (ended === Infinity ? "living" : "ends-later"),
  ];
  const duration = about(Math.min(ended, scale.now) - began);
  const mode = grant && grant.mode !== "exclusive" ? describeMode(grant) : "";
  const [title, detail] = field === "lock" ? [holder, mode || duration] : [duration, mode];
  const label = shorten(title, pixels(scale, began, ended), field === "lock");
  const waitLabel = !grant && field === "lock" && shorten(holder, pixels(scale, asked, began) - PADDING_PX, true);
  const onPointerMove = (/** @type {PointerEvent} */ event) => event.pointerType === "mouse" && onHover({ bar, x: event.clientX, y: event.clientY });
  return html`<div class="timeline-bar" role="img" aria-label=${describeBar(bar, scale.now)} onPointerMove=${onPointerMove} onPointerLeave=${() => onHover()}>
    ${began > asked && began > scale.from && html`
      <span class="timeline-wait ${asked < scale.from ? "began-earlier" : ""}" style=${extent(scale, asked, began)}>
        ${waitLabel && html`<span>${waitLabel}</span>`}
      </span>`}
    ${began <= scale.to && html`<span class=${classes.filter(Boolean).join(" ")} style=${extent(scale, began, ended)}>
      ${label && html`<span><strong>${label}</strong>${detail && html`<small>${detail}</small>`}</span>`}
    </span>`}
    ${mark && ended <= scale.to && html`<${EndMark} kind=${mark} left=${position(scale, ended)} />`}
  </div>`;
}

/**
 * The sign for a lock that its holder lost: a clock if it expired, and a cross if an operator took it.
 * @param {{ kind: string, left?: string }} props
 */
export function EndMark({ kind, left }) {
  return html`<svg class="end-mark ${kind}" style=${{ left }} viewBox="0 0 18 18" aria-hidden="true">
    ${kind === "expired"
      ? html`<circle cx="9" cy="9" r="7.5" /><path d="M9 5v4.3l2.8 1.7" />`
      : html`<rect x="1.5" y="1.5" width="15" height="15" rx="3.5" /><path d="M6 6l6 6M12 6l-6 6" />`}
  </svg>`;
}

/** @param {Hover & { now: number }} props */
function Tooltip({ bar: { lock, holder, asked, began, ended, grant }, x, y, now }) {
  const wait = began > asked && span(Math.min(began, now) - asked);
  const facts = !grant ? [["Waiting for", wait]] : [
    ["User", grant.user],
    ["Mode", describeMode(grant)],
    ["Waited", wait],
    ["Granted", formatDateTime(began)],
    ["Held for", span(Math.min(ended, now) - began)],
    ["End", describeEnd(grant)],
    ["Fence", String(grant.fence)],
  ];
  // It opens towards the middle of the window, where there is room.
  const translate = `${x > innerWidth / 2 ? "calc(-100% - 12px)" : "12px"} ${y > innerHeight / 2 ? "calc(-100% - 12px)" : "16px"}`;
  return html`<div class="timeline-tooltip" role="tooltip" style=${{ left: `${x}px`, top: `${y}px`, translate }}>
    <strong>${holder}</strong><code>${lock}</code>
    <dl>${facts.filter(([, text]) => text).map(([title, text]) => html`<dt>${title}</dt><dd>${text}</dd>`)}</dl>
  </div>`;
}
