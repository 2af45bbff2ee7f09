// A booking that waits for its system: when it can begin, and the dialog that cancels it.

import { ActionButton, ActionDialog, sendChange } from "../../common/dialog.js";
import { html } from "../../common/html.js";
import { isOwnBooking } from "../../common/permissions.js";
import { dayAndTime } from "../../format.js";
import { now } from "../../live.js";

/** @import { Problem, Ticket } from "../../common/api.js" */

/** @param {Ticket} ticket */
export const isOwnWaitingBooking = (ticket) => Boolean(ticket.detached) && isOwnBooking(ticket);

/** @type {(ticket: Partial<Ticket>, elapsedMs: number) => string | undefined} */
export function describeStart({ detached, earliest_start_ms: start }, elapsedMs) {
  if (detached) return start ? dayAndTime(now() + start - elapsedMs) : "unknown";
}

/** @param {{ ticket: Ticket }} props The others are those of `ActionButton`. */
export const CancelBookingButton = (props) => html`<${ActionButton} label="Cancel" dialog=${CancelBookingDialog} ...${props} />`;

/** @param {{ ticket: Ticket, onClose: () => void }} props By its ticket, so that a dialog that was left open ends no other booking. */
function CancelBookingDialog({ ticket, onClose }) {
  const perform = () => sendChange({ method: "DELETE", path: `/v1/tickets/${ticket.ticket}` }).then(() => "Cancelled. You have left the queue.");
  /** @type {(reason: string, problem: Problem) => string} */
  const describeRefusal = (reason, { code }) => `Not cancelled: ${code === "no-such-ticket" ? "this booking no longer waits. If it has begun, release it in the Overview" : reason}.`;
  return html`<${ActionDialog} title="Cancel your booking “${ticket.holder}”?" effect="You lose your position in the queue." confirmLabel="Cancel the booking"
    dismissLabel="Keep it" perform=${perform} describeRefusal=${describeRefusal} whereToCheck="The Overview shows whether it still waits." onClose=${onClose} />`;
}
