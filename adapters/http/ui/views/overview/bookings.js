// The user's own bookings: those that have ended without being asked to, those that have begun, and those that wait.

import { withParams } from "../../ask.js";
import { PAGE_MAX, useAnswer } from "../../common/api.js";
import { html } from "../../common/html.js";
import { poolTitle } from "../../common/names.js";
import { isOwnBooking, userName } from "../../common/permissions.js";
import { WaitTarget } from "../../common/widgets.js";
import { about, count, dayAndTime, span } from "../../format.js";
import { outcomeText } from "../../history/claims.js";
import { useHistory } from "../../history/requests.js";
import { MINUTE } from "../../history/times.js";
import { recall, remember } from "../../memory.js";
import { ClientName, LockLink, Trouble } from "../../parts.js";
import { useState } from "../../vendor/preact.js";
import { describeEnd } from "../locks/describe.js";
import { describeDelay } from "../pools/status.js";
import { BookingActions } from "../sharing/booking.js";
import { CancelBookingButton, describeStart, isOwnWaitingBooking } from "../sharing/waiting-booking.js";

/**
 * @import { Answer, Client, Holder, LockPage, Ticket } from "../../common/api.js"
 * @import { OpenDialog } from "../../common/hooks.js"
 * @typedef {Client & {
 *   event: string, outcome?: string, time: string, lock: string, labels?: string, fence?: number, ticket?: string, by?: string, reason?: string, held_ms?: number,
 * }} Loss A revocation, or the end of a grant or a wait that its owner did not ask for.
 */

/** Older ones appear when these are dismissed. */
const LOSSES_SHOWN = 6;
const UNASKED_OUTCOMES = ["expired", "revoked", "forced", "killed", "adopted", "timed_out", "refused"];

/** @param {{ owner: string, claims: Answer<{ blocked: Ticket[] }>, openDialog: OpenDialog }} props */
export function OwnBookings({ owner, claims, openDialog }) {
  /** @type {Answer<LockPage>} */
  const answer = useAnswer(withParams("/v1/locks", { search: owner, limit: PAGE_MAX }));
  const { body, problem, elapsedMs } = answer;
  const bookings = (body?.locks ?? [])
    .flatMap(({ lock, waiting, holders }) => holders.filter(isOwnBooking).map((holder) => ({ lock, waiting, holder })))
    .sort((a, b) => (a.holder.remaining_ms ?? Infinity) - (b.holder.remaining_ms ?? Infinity));
  const tickets = claims.body?.blocked.filter(isOwnWaitingBooking) ?? [];
  const losses = useLosses(body && bookings.map(({ holder }) => holder), tickets);
  const [dismissed, setDismissed] = useState(/** @type {string[]} */ (recall("dismissed")?.split(",") ?? []));
  const lost = losses.filter((loss) => !dismissed.includes(claimId(loss)) && !bookings.some(({ holder }) => holder.fence === loss.fence));
  /** @param {Loss[]} ended */
  const dismiss = (ended) => {
    const ids = [...dismissed, ...ended.map(claimId)].slice(-PAGE_MAX);
    remember("dismissed", ids.join());
    setDismissed(ids);
  };
  if (!bookings.length && !tickets.length && !lost.length && !problem && !body?.cursor) return null;
  return html`<section>
    <h2>Your bookings</h2>
    <${Trouble} told=${answer} />
    <ul class="cards bookings" aria-label="Your bookings">
      ${lost.slice(0, LOSSES_SHOWN).map((loss) => html`<li key="lost ${claimId(loss)} ${loss.lock}" class="lost">
        <p><${WaitTarget} ticket=${{ locks: [loss.lock], pool: loss.labels && { labels: loss.labels, title: poolTitle(loss.labels) } }} /> <${Reason} ...${loss} /></p>
        <p>${describeLoss(loss)}</p>
        <p class="acts"><span class="danger">${loss.ticket ? "no longer waits" : "no longer yours"}</span><button onClick=${() => dismiss([loss])}>Dismiss</button></p>
      </li>`)}
      ${bookings.map(({ lock, waiting, holder }) => html`<li key="${holder.fence} ${lock}">
        <p><${LockLink} lock=${lock} /> <${Reason} ...${holder} /></p>
        <p>until ${describeEnd(holder, elapsedMs)}</p>
        <p class="warning">${holder.revoked_ms !== undefined ? describeLoss(losses.find(({ fence }) => fence === holder.fence)) : waiting > 0 && count(waiting, "claim waits", "claims wait")}</p>
        <p class="acts"><${BookingActions} lock=${lock} holder=${holder} openDialog=${openDialog} /></p>
      </li>`)}
      ${tickets.map((ticket) => html`<li key=${ticket.ticket} class="waiting">
        <p><${WaitTarget} ticket=${ticket} /> <${Reason} ...${ticket} /></p>
        <p>earliest start ${describeStart(ticket, claims.elapsedMs)} <span class="soft whole">· for ${span(ticket.ttl_ms ?? 0)}</span></p>
        <p class="soft">${describeDelay(ticket)}</p>
        <p class="acts"><span class="warning">waits at position ${ticket.position}</span><${CancelBookingButton} ticket=${ticket} openDialog=${openDialog} /></p>
      </li>`)}
    </ul>
    ${lost.length > 1 && html`<p class="footnote"><button onClick=${() => dismiss(lost)}>Dismiss all ${lost.length} that have ended</button></p>`}
    ${body?.cursor && html`<p class="footnote">Some may be missing, because too many locks mention “${owner}”. Look for them in Locks.</p>`}
  </section>`;
}

/** @param {Client} props */
const Reason = ({ holder }) => html`<span class="soft"><${ClientName} name=${holder} /></span>`;

/** @param {Loss} loss */
const claimId = ({ fence, ticket }) => (ticket ? `ticket ${ticket}` : String(fence));

/** @param {Loss} event A cancellation has a cause only if another user made it. */
const isUnasked = ({ event, outcome = event, by, reason }) => UNASKED_OUTCOMES.includes(outcome) || (outcome === "cancelled" && Boolean(by ?? reason));

/**
 * The last loss of each booking in the past 30 days. The search is repeated rarely, unless the present bookings change.
 * @param {Holder[] | undefined} holders
 * @param {Ticket[]} tickets
 */
function useLosses(holders, tickets) {
  const version = [holders?.map(({ fence, revoked_ms: revoked }) => `${fence} ${revoked !== undefined}`), tickets.map(({ ticket }) => ticket)].join();
  const options = { isLive: true, pauseMs: 5 * MINUTE, version, list: { name: "events", max: PAGE_MAX } };
  /** @type {import("../../history/requests.js").Result<{ events: Loss[] }>} */
  const { body } = useHistory("/v1/history", { user: userName() }, holders && { from: "30d", newest: true, reserved: undefined }, options);
  const losses = body?.events.filter((event) => isOwnBooking(event) && isUnasked(event)) ?? [];
  return [...Map.groupBy(losses, (loss) => `${claimId(loss)} ${loss.lock}`).values()].map(([last]) => last);
}

/** @param {Loss} [loss] The history may be off. */
function describeLoss(loss) {
  if (!loss) return "revoked by an operator";
  const { event, outcome = event, by, time, reason, held_ms: held } = loss;
  const duration = outcome === "expired" && held !== undefined ? ` after ${about(held)}` : "";
  return `${outcomeText(outcome)}${by ? ` by ${by}` : duration}, ${dayAndTime(Date.parse(time))}${reason ? `: “${reason}”` : ""}`;
}
