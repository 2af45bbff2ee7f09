// All that is known of one grant or wait: as a tooltip, and as a panel in the timeline.

import { html } from "../common/html.js";
import { span } from "../format.js";
import { ClientName, LockLink, Name, State } from "../parts.js";
import { ItemLink } from "../views/queues/item-link.js";
import { describeEnd, describeMode, describeOutcome, durationOf, markOf } from "./claims.js";
import { paramsOfPeriod, setParams } from "./range.js";
import { formatDateTime, SECOND } from "./times.js";

/** @import { Claim } from "./claims.js" */

/** The room on each side of a claim to which the timeline zooms, as a part of its length. */
const MARGIN_FRACTION = 0.25;

/** @param {Claim} claim */
export function titlesOf({ isWait, closure }) {
  if (closure) return { noun: "closure", start: "Closed", length: "Closed for" };
  return isWait ? { noun: "wait", start: "Asked", length: "Waited" } : { noun: "grant", start: "Granted", length: "Held for" };
}

/**
 * How a claim ended, by whom and why, with the sign of its state.
 * @param {{ claim: Claim }} props
 */
export function Outcome({ claim }) {
  const kind = markOf(claim) ? "lost" : claim.ended ? "free" : claim.isWait || claim.closure ? "kept" : "held";
  return html`<span class="outcome"><${State} kind=${kind}>${describeOutcome(claim)}<//>${describeEnd(claim).slice(describeOutcome(claim).length)}</span>`;
}

/** @param {{ claim: Claim, now: number }} props */
function Facts({ claim, now }) {
  const { lock, user, item, attempt, fence, isWait, from, to, ended, by, reason, waited_ms: waited } = claim;
  const facts = [
    ["Lock", html`<${LockLink} lock=${lock} />`],
    ["Item", item && html`<${ItemLink} lock=${lock} item=${item} />${attempt && `, attempt ${attempt}`}`],
    ["User", user],
    ["Mode", claim.mode !== "exclusive" && describeMode(claim)],
    [titlesOf(claim).start, claim.began && formatDateTime(from)],
    ["Ended", ended && formatDateTime(to)],
    [titlesOf(claim).length, !isWait && claim.began && span(durationOf(claim, now))],
    ["Waited", isWait ? span(durationOf(claim, now)) : waited && span(waited)],
    ["Outcome", html`<span class=${markOf(claim) ? "danger" : ""}>${describeOutcome(claim)}</span>`],
    ["By", by],
    ["Reason", reason],
    ["Fence", fence && html`<code>${fence}</code>`],
  ];
  return html`<dl>${facts.filter(([, text]) => text).map(([title, text]) => html`<div><dt>${title}</dt> <dd>${text}</dd></div> `)}</dl>`;
}

/** @param {{ claim: Claim, x: number, y: number, now: number }} props */
export function ClaimTooltip({ claim, x, y, now }) {
  // It opens towards the middle of the window, where there is room.
  const translate = `${x > innerWidth / 2 ? "calc(-100% - 12px)" : "12px"} ${y > innerHeight / 2 ? "calc(-100% - 12px)" : "16px"}`;
  return html`<div class="timeline-tooltip" role="tooltip" style=${{ left: `${x}px`, top: `${y}px`, translate }}>
    <strong><${Name} name=${claim.holder} /></strong> <${Facts} claim=${claim} now=${now} />
  </div>`;
}

/** @param {{ claim: Claim, now: number, onClose: () => void }} props */
export function ClaimPanel({ claim, now, onClose }) {
  const zoom = () => {
    const length = durationOf(claim, now);
    const margin = Math.max(SECOND, Math.round(length * MARGIN_FRACTION));
    setParams(paramsOfPeriod({ from: claim.from - margin, to: Math.min(now, claim.from + length + margin) }, now));
  };
  return html`<section class="claim-panel" aria-label="Details of the ${titlesOf(claim).noun}">
    <h3><${ClientName} name=${claim.holder} text=${claim.holder} /></h3>
    <p><button onClick=${zoom}>Zoom to it</button> <button onClick=${onClose}>Close</button></p>
    <${Facts} claim=${claim} now=${now} />
  </section>`;
}
