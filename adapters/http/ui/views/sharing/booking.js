// Books a lock, and extends or releases the booking. Its owner is the user's name, so that the command
// line can change it too, and the page keeps no token.

import { addressOf, withParams } from "../../ask.js";
import { PAGE_MAX, useAnswer } from "../../common/api.js";
import { ActionButton, ActionDialog, RequiredInput, sendChange } from "../../common/dialog.js";
import { html } from "../../common/html.js";
import { lockTitle, pairsOf, poolTitle } from "../../common/names.js";
import { isOwnBooking, isPermitted, ownerName, permittedPrefixes, userName } from "../../common/permissions.js";
import { dayAndTime, span } from "../../format.js";
import { DAY, formatExactly, HOUR, MINUTE } from "../../history/times.js";
import { remember } from "../../memory.js";
import { LockName } from "../../parts.js";
import { useState } from "../../vendor/preact.js";
import { describeTaints } from "../locks/describe.js";
import { HAS_LABELS } from "../pools/labels.js";

/**
 * @import { Answer, Holder, Lock, LockPage, Problem } from "../../common/api.js"
 * @import { Fields } from "../../common/dialog.js"
 * @import { OpenDialog } from "../../common/hooks.js"
 * @import { GrantDialogProps } from "../locks/actions.js"
 */

const DURATIONS = [HOUR, 4 * HOUR, DAY, 3 * DAY, 7 * DAY];
const LEASE_MAX = 30 * DAY;
const WHERE_TO_CHECK = "Before you try again, look at your bookings in the Overview.";

/** @param {Lock} lock Reserved names belong to limits, queues and freezes. */
export const mayBook = (lock) => lock.state === "free" && !describeTaints(lock) && isPermitted("lock", lock.lock)
  && ![...pairsOf(lock.lock).keys()].some((name) => name.startsWith("_"));

/** @param {{ lock: string, holder: Holder, openDialog: OpenDialog }} props */
export function BookingActions(props) {
  const { lock, holder } = props;
  return isOwnBooking(holder) && isPermitted("lock", lock) && html`
    ${holder.remaining_ms !== null && holder.revoked_ms === undefined && html`<${ActionButton} label="Extend" dialog=${ExtendDialog} ...${props} />`}
    <${ActionButton} label="Release" dialog=${ReleaseDialog} ...${props} />`;
}

/** @param {{ lock?: string, labels?: string, onClose: () => void }} props Without a lock or the labels of a pool, it asks for a name. */
export function BookDialog({ lock, labels, onClose }) {
  /** @param {Fields} fields */
  const perform = async ({ name, reason, end, owner }) => {
    if (owner) remember("owner", owner.trim());
    const form = { holder: reason.trim(), owner: owner?.trim() ?? ownerName(), ttl_ms: Date.parse(end) - Date.now() };
    /** @type {{ lock: string }} */
    const grant = await sendChange(labels ? { path: "/v1/locks", form: { ...form, labels, any: "random" } } : { path: addressOf(lock ?? name.trim()), form });
    return `${lockTitle(grant.lock)} is yours until ${dayAndTime(Date.parse(end))}.`;
  };
  const target = lock ? html`<${LockName} lock=${lock} />` : labels ? html`any device of <span class="name">${poolTitle(labels)}</span>` : "a system";
  return html`<${ActionDialog} title=${html`Book ${target}`} effect="Others see your name and reason. Jobs wait until the end."
      confirmLabel="Book" perform=${perform} describeRefusal=${describeBookingRefusal} whereToCheck=${WHERE_TO_CHECK} onClose=${onClose}>
    ${!lock && !labels && html`<${SystemInput} />`}
    <${RequiredInput} label="Reason" name="reason" maxlength="128" placeholder="load test" />
    ${!userName() && html`<${RequiredInput} label="Your name" name="owner" maxlength="128" defaultValue=${ownerName()} />`}
    <${EndInput} label="For" remainingMs=${0} />
  <//>`;
}

/** @type {(reason: string, problem: Problem) => string} */
function describeBookingRefusal(reason, { holders = [] }) {
  const sentences = holders.filter(({ fence }) => fence).map((holder) => {
    const until = holder.remaining_ms ? ` until ${dayAndTime(Date.now() + holder.remaining_ms)}` : "";
    const person = holder.user ?? holder.owner;
    if (isOwnBooking(holder)) return `You have it${until}.`;
    return person && holder.owner ? `Ask ${person}, who has it${until} for “${holder.holder}”.` : `${holder.holder}${person ? ` (user ${person})` : ""} has it.`;
  });
  return sentences.length ? `Not booked. ${sentences.join(" ")}` : `Not booked: ${reason}.`;
}

/** @param {GrantDialogProps} props */
function ExtendDialog({ lock, holder, onClose }) {
  /** @param {Fields} fields */
  const perform = async ({ end }) => {
    const form = { owner: holder.owner, ttl_ms: Date.parse(end) - Date.now() };
    /** @type {{ remaining_ms?: number, revoked_ms?: number }} */
    const lease = await sendChange({ method: "PATCH", path: addressOf(lock), form, fence: holder.fence });
    const until = dayAndTime(Date.now() + (lease.revoked_ms ?? lease.remaining_ms ?? form.ttl_ms));
    return `${lease.revoked_ms === undefined ? "" : "An operator has revoked the booking. "}${lockTitle(lock)} is yours until ${until}.`;
  };
  /** @type {(reason: string, problem: Problem) => string} */
  const describeRefusal = (reason, { code }) => `Not extended: ${code === "not-held" ? "this booking has ended. Book the system again" : reason}.`;
  return html`<${ActionDialog} title=${html`Extend <${LockName} lock=${lock} />`} effect="Your booking “${holder.holder}” ends in ${span(holder.remaining_ms ?? 0)}."
      confirmLabel="Extend" perform=${perform} describeRefusal=${describeRefusal} whereToCheck=${WHERE_TO_CHECK} onClose=${onClose}>
    <${EndInput} label="By" remainingMs=${holder.remaining_ms} />
  <//>`;
}

/** @param {GrantDialogProps} props */
function ReleaseDialog({ lock, holder, onClose }) {
  const perform = async () => {
    /** @type {{ already: boolean }} */
    const { already } = await sendChange({ method: "DELETE", path: addressOf(lock), form: { owner: holder.owner }, fence: holder.fence });
    return already ? "This booking has already ended." : `Released ${lockTitle(lock)}.`;
  };
  return html`<${ActionDialog} title=${html`Release <${LockName} lock=${lock} />?`} confirmLabel="Release" dismissLabel="Keep it" perform=${perform}
    effect="Your booking “${holder.holder}” ends at once, for all its systems, and the next in the queue gets them."
    describeRefusal=${(/** @type {string} */ reason) => `Not released: ${reason}.`} whereToCheck=${WHERE_TO_CHECK} onClose=${onClose} />`;
}

/** Suggests the free systems that have a label. The server does not know the other free ones. */
function SystemInput() {
  /** @type {Answer<LockPage>} */
  const { body } = useAnswer(withParams("/v1/locks", { labels: HAS_LABELS, limit: PAGE_MAX }), { followsEvents: false });
  const free = body?.locks.filter(mayBook).map(({ lock }) => lock) ?? [];
  const [name, setName] = useState("");
  const isUnknown = name && body && !body.locks.some(({ lock }) => lock === name);
  /** @param {{ target: HTMLInputElement }} event */
  const onInput = ({ target }) => {
    target.setCustomValidity(target.value.trim().endsWith("*") ? "Name one system, without *. To book any free one, open Pools." : "");
    setName(target.value.trim());
  };
  return html`<${RequiredInput} label="System" name="name" list="free-systems" autocapitalize="off" onInput=${onInput}
      placeholder=${free[0] ?? `${permittedPrefixes("lock")[0] || "staging/"}1`} />
    <p class="input-note warning" aria-live="polite">${isUnknown && "This name is in no pool. Check its spelling: any name can be booked."}</p>
    <datalist id="free-systems">${free.map((lock) => html`<option value=${lock} />`)}</datalist>`;
}

/**
 * The end of a booking: a usual duration after the time that remains, or any minute.
 * @param {{ label: string, remainingMs: number }} props
 */
function EndInput({ label, remainingMs }) {
  const [openedAt] = useState(Date.now());
  const after = (/** @type {number} */ ms) => formatExactly(openedAt + Math.min(LEASE_MAX, remainingMs + ms)).slice(0, 16).replace(" ", "T");
  const [end, setEnd] = useState(after(DURATIONS[1]));
  return html`<div class="booking-end">
    <div class="field" role="group" aria-labelledby="duration-label"><span id="duration-label">${label}</span>
      <div class="segments">${DURATIONS.map((ms) => html`<button type="button" aria-pressed=${end === after(ms)} onClick=${() => setEnd(after(ms))}>${span(ms)}</button>`)}</div>
    </div>
    <${RequiredInput} label="Until" name="end" type="datetime-local" value=${end} min=${after(MINUTE)} max=${after(LEASE_MAX)}
      onInput=${(/** @type {{ target: HTMLInputElement }} */ event) => setEnd(event.target.value)} />
  </div>`;
}
