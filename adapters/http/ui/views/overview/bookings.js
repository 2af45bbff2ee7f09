// The user's own bookings: those that were taken away, those that have begun, and those that wait.

import { withParams } from "../../ask.js";
import { PAGE_MAX, useAnswer } from "../../common/api.js";
import { html } from "../../common/html.js";
import { isOwnBooking, userName } from "../../common/permissions.js";
import { WaitTarget } from "../../common/widgets.js";
import { count, dayAndTime, span } from "../../format.js";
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
 * @typedef {Client & { event: string, time: string, lock: string, fence: number, by?: string, reason?: string }} Loss An operator's revocation or force-unlock.
 */

/** @param {{ owner: string, claims: Answer<{ blocked: Ticket[] }>, openDialog: OpenDialog }} props */
export function OwnBookings({ owner, claims, openDialog }) {
  /** @type {Answer<LockPage>} */
  const answer = useAnswer(withParams("/v1/locks", { search: owner, limit: PAGE_MAX }));
  const { body, problem, elapsedMs } = answer;
  const bookings = (body?.locks ?? [])
    .flatMap(({ lock, waiting, holders }) => holders.filter(isOwnBooking).map((holder) => ({ lock, waiting, holder })))
    .sort((a, b) => (a.holder.remaining_ms ?? Infinity) - (b.holder.remaining_ms ?? Infinity));
  const tickets = claims.body?.blocked.filter(isOwnWaitingBooking) ?? [];
  const losses = useLosses(body && bookings.map(({ holder }) => holder));
  const [dismissed, setDismissed] = useState(/** @type {string[]} */ (recall("dismissed")?.split(",") ?? []));
  const lost = losses.filter(({ fence }) => !dismissed.includes(String(fence)) && !bookings.some(({ holder }) => holder.fence === fence));
  /** @param {Loss} loss */
  const dismiss = ({ fence }) => {
    const fences = [...dismissed, String(fence)].slice(-PAGE_MAX);
    remember("dismissed", fences.join());
    setDismissed(fences);
  };
  if (!bookings.length && !tickets.length && !lost.length && !problem && !body?.cursor) return null;
  return html`<section>
    <h2>Your bookings</h2>
    <${Trouble} told=${answer} />
    <ul class="cards bookings" aria-label="Your bookings">
      ${lost.map((loss) => html`<li key="lost ${loss.fence} ${loss.lock}" class="lost">
        <p><${LockLink} lock=${loss.lock} /> <${Reason} ...${loss} /></p>
        <p>${describeLoss(loss)}</p>
        <p class="acts"><span class="danger">no longer yours</span><button onClick=${() => dismiss(loss)}>Dismiss</button></p>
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
    ${body?.cursor && html`<p class="footnote">Some may be missing, because too many locks mention “${owner}”. Look for them in Locks.</p>`}
  </section>`;
}

/** @param {Client} props */
const Reason = ({ holder }) => html`<span class="soft"><${ClientName} name=${holder} /></span>`;

/**
 * The last loss of each booking in the past week. The search is repeated rarely, unless the present bookings change.
 * @param {Holder[]} [holders]
 */
function useLosses(holders) {
  const version = holders?.map(({ fence, revoked_ms: revoked }) => `${fence} ${revoked !== undefined}`).join();
  const options = { isLive: true, pauseMs: 5 * MINUTE, version, list: { name: "events", max: PAGE_MAX } };
  /** @type {import("../../history/requests.js").Result<{ events: Loss[] }>} */
  const { body } = useHistory("/v1/history", { user: userName() }, holders && { from: "7d", newest: true, reserved: undefined }, options);
  const losses = body?.events.filter((event) => isOwnBooking(event) && ["revoked", "forced"].includes(event.event)) ?? [];
  return [...Map.groupBy(losses, ({ fence, lock }) => `${fence} ${lock}`).values()].map(([last]) => last);
}

/** @param {Loss} [loss] The history may be off. */
const describeLoss = (loss) => (loss ? `${outcomeText(loss.event)} by ${loss.by}, ${dayAndTime(Date.parse(loss.time))}: “${loss.reason}”` : "revoked by an operator");
