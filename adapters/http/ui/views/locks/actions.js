// What an operator can do about a lock: revoke it, take it from its holder, or cancel a wait.

import { addressOf } from "../../ask.js";
import { ActionButton, ActionDialog, sendChange } from "../../common/dialog.js";
import { html } from "../../common/html.js";
import { isBooking } from "../../common/names.js";
import { isOwnBooking, isPermitted, userName } from "../../common/permissions.js";
import { about, span } from "../../format.js";
import { recall, remember } from "../../memory.js";
import { Client, LockName } from "../../parts.js";
import { BookingActions } from "../sharing/booking.js";
import { CancelBookingButton, isOwnWaitingBooking } from "../sharing/waiting-booking.js";

/**
 * @import { Holder, Problem, Ticket, Waiter } from "../../common/api.js"
 * @import { Fields } from "../../common/dialog.js"
 * @import { OpenDialog } from "../../common/hooks.js"
 * @typedef {{ lock: string, holder: Holder, onClose: () => void }} GrantDialogProps
 */

/** The server requires a reason for a dry run too, but does not store it. */
const DRY_RUN_REASON = "?";
const MINUTES_TO_FINISH = { "1 minute": 1, "5 minutes": 5, "15 minutes": 15, "1 hour": 60 };

/**
 * The buttons for one holder. A lock that never expires cannot be revoked.
 * @param {{ lock: string, holder: Holder, openDialog: OpenDialog }} props
 */
export function HolderActions({ lock, holder, openDialog }) {
  const props = { lock, holder, openDialog };
  const ownActions = html`<${BookingActions} ...${props} />`;
  // A grant of the same user with another owner may be that of a job.
  if (!isPermitted("force", lock) || (isOwnBooking(holder) && isBooking(holder) && isPermitted("lock", lock))) return ownActions;
  return html`${ownActions}
    ${holder.remaining_ms !== null && html`<${ActionButton} label="Revoke" dialog=${RevokeDialog} ...${props} />`}
    <${ActionButton} label="Force-unlock" kind="grave" dialog=${ForceDialog} ...${props} />`;
}

/** @param {{ lock: string, waiter: Waiter, tickets?: Ticket[], openDialog: OpenDialog }} props The tickets tell whose wait it is. */
export function CancelButton({ lock, waiter, tickets, openDialog }) {
  const claim = tickets?.find(({ ticket }) => ticket === waiter.ticket);
  if (claim && isOwnWaitingBooking(claim)) return html`<${CancelBookingButton} ticket=${claim} openDialog=${openDialog} />`;
  return (isPermitted("force", lock) || (claim?.user && claim.user === userName()))
    && html`<${ActionButton} label="Cancel wait" dialog=${CancelDialog} waiter=${waiter} openDialog=${openDialog} />`;
}

/** @param {GrantDialogProps} props */
function ForceDialog({ lock, holder, onClose }) {
  const path = addressOf(lock, "force-unlock");
  const grant = { fence: holder.fence, hard: true };
  /** @param {number | null} ms */
  const howLong = (ms) => (ms === null ? "for ever" : `for another ${about(ms)}`);
  /** @param {Fields} fields */
  const perform = async (fields) => {
    const ended = await endGrant(path, grant, fields);
    return `Taken. ${ended.holder} may still rely on it ${howLong(ended.remaining_ms)}.`;
  };
  const effect = html`The holder loses the lock at once, with all other locks of the same claim (fence <code>${holder.fence}</code>).
    ${" "}It may still rely on the lock ${howLong(holder.remaining_ms)}: only a storage that checks fences refuses its writes.`;
  return html`<${ActionDialog} title=${html`Take <${LockName} lock=${lock} /> from <${Client} ...${holder} />?`} effect=${effect}
      confirmLabel="Take the lock" isGrave dryRun=${{ path, form: { ...grant, reason: DRY_RUN_REASON } }} perform=${perform}
      describeRefusal=${describeGrantRefusal("taken")} whereToCheck="The history of the lock shows whether it was taken." onClose=${onClose}>
    <${CauseInputs} />
  <//>`;
}

/** @param {GrantDialogProps} props */
function RevokeDialog({ lock, holder, onClose }) {
  const path = addressOf(lock, "revoke");
  const grant = { fence: holder.fence };
  /** @param {Fields} fields */
  const perform = async (fields) => {
    const ended = await endGrant(path, { ...grant, after: fields.after }, fields);
    return `Revoked. ${ended.holder} loses the lock in ${span(ended.remaining_ms ?? 0)} at the latest.`;
  };
  const leaseMs = holder.remaining_ms ?? 0;
  const effect = html`The holder keeps the lock (fence <code>${holder.fence}</code>) for the rest of its lease, <strong>${span(leaseMs)}</strong>,
    ${" "}and cannot renew it beyond the time to finish. ${holder.owner && "Its owner sees your name and reason in the Overview. "}To end it sooner, use Force-unlock.`;
  return html`<${ActionDialog} title=${html`Revoke <${LockName} lock=${lock} /> from <${Client} ...${holder} />?`} effect=${effect}
      confirmLabel="Revoke the lock" dryRun=${{ path, form: { ...grant, reason: DRY_RUN_REASON } }} perform=${perform}
      describeRefusal=${describeGrantRefusal("revoked")} whereToCheck="The history of the lock shows whether it was revoked." onClose=${onClose}>
    <${CauseInputs} />
    <label class="field"><span>Time to finish</span>
      <select name="after">
        <option value="0s">Until its lease ends</option>
        ${Object.entries(MINUTES_TO_FINISH).map(([label, minutes]) => minutes * 60_000 > leaseMs && html`<option value="${minutes}m">${label}</option>`)}
      </select></label>
  <//>`;
}

const CauseInputs = () => html`
  <label class="field"><span>Reason, for the logs and the history</span>
    <input name="reason" required maxlength="255" autocomplete="off" autofocus /></label>
  <label class="field"><span>Your name</span>
    <input name="by" maxlength="128" defaultValue=${recall("by") ?? ""} placeholder="default: your user or IP address" /></label>`;

/**
 * @param {string} path
 * @param {Record<string, unknown>} grant
 * @param {Fields} fields Those of `CauseInputs`.
 * @returns {Promise<{ holder: string, remaining_ms: number | null }>}
 */
function endGrant(path, grant, fields) {
  const by = fields.by.trim();
  remember("by", by);
  return sendChange({ path, form: { ...grant, reason: fields.reason.trim(), ...(by && { by }) } });
}

/**
 * @param {string} action "taken" or "revoked"
 * @returns {(reason: string, problem: Problem) => string}
 */
const describeGrantRefusal = (action) => (reason, { code, holders }) => {
  if (code !== "fence-changed") return `The lock was not ${action}: ${reason}.`;
  const current = holders?.map(({ holder, fence }) => `${holder} (fence ${fence})`).join(", ");
  return `The lock has changed, and was not ${action}. ${current ? `Its holder is ${current}` : "It is free"}.`;
};

/** @param {{ waiter: Waiter, onClose: () => void }} props */
function CancelDialog({ waiter, onClose }) {
  const change = { method: "DELETE", path: `/v1/tickets/${waiter.ticket}` };
  const perform = () => sendChange(change).then(() => `Cancelled. ${waiter.holder} has left the queue.`);
  /** @type {(reason: string, problem: Problem) => string} */
  const describeRefusal = (reason, { code }) => (code === "no-such-ticket"
    ? "The wait was not cancelled. It has already ended, or it belongs to a session: then only its own client can cancel it."
    : `The wait was not cancelled: ${reason}.`);
  return html`<${ActionDialog} title="Cancel the wait of ${waiter.holder}?"
    effect="The client loses its position in the queue, and its claim fails. It can claim again."
    confirmLabel="Cancel the wait" dismissLabel="Keep it" isGrave dryRun=${change} perform=${perform}
    describeRefusal=${describeRefusal} whereToCheck="The queue shows whether the client still waits." onClose=${onClose} />`;
}
