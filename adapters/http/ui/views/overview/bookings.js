// The user's own bookings, the one that ends first at the top.

import { withParams } from "../../ask.js";
import { PAGE_MAX, useAnswer } from "../../common/api.js";
import { html } from "../../common/html.js";
import { isOwnBooking } from "../../common/permissions.js";
import { count } from "../../format.js";
import { ClientName, LockLink, Trouble } from "../../parts.js";
import { describeEnd } from "../locks/describe.js";
import { BookingActions } from "../sharing/booking.js";

/** @import { Answer, LockPage } from "../../common/api.js" */

/** @param {{ owner: string, openDialog: import("../../common/hooks.js").OpenDialog }} props */
export function OwnBookings({ owner, openDialog }) {
  /** @type {Answer<LockPage>} */
  const answer = useAnswer(withParams("/v1/locks", { search: owner, limit: PAGE_MAX }));
  const { body, problem, elapsedMs } = answer;
  const bookings = (body?.locks ?? [])
    .flatMap(({ lock, waiting, holders }) => holders.filter(isOwnBooking).map((holder) => ({ lock, waiting, holder })))
    .sort((a, b) => (a.holder.remaining_ms ?? Infinity) - (b.holder.remaining_ms ?? Infinity));
  if (!bookings.length && !problem && !body?.cursor) return null;
  return html`<section>
    <h2>Your bookings</h2>
    <${Trouble} told=${answer} />
    <ul class="bookings" aria-label="Your bookings">${bookings.map(({ lock, waiting, holder }) => html`<li key="${holder.fence} ${lock}">
      <p><${LockLink} lock=${lock} /> <span class="soft"><${ClientName} name=${holder.holder} /></span></p>
      <p>until ${describeEnd(holder, elapsedMs)}</p>
      <p class="acts">
        <span class="warning">${holder.revoked_ms !== undefined ? "revoked by an operator" : waiting > 0 && count(waiting, "job waits", "jobs wait")}</span>
        <${BookingActions} lock=${lock} holder=${holder} openDialog=${openDialog} />
      </p>
    </li>`)}</ul>
    ${body?.cursor && html`<p class="footnote">Some may be missing, because too many locks mention “${owner}”. Look for them in Locks.</p>`}
  </section>`;
}
