// Books a lock, and changes or releases the booking. Its owner is the user's name, so that the command
// line can change it too, and the page keeps no token.

import { addressOf } from "../../ask.js";
import { useAnswer } from "../../common/api.js";
import { ActionButton, ActionDialog, RequiredInput, sendChange } from "../../common/dialog.js";
import { html } from "../../common/html.js";
import { lockTitle, pairsOf, poolTitle } from "../../common/names.js";
import { isOwnBooking, isPermitted, ownerName, permittedPrefixes, userName } from "../../common/permissions.js";
import { count, dayAndTime, span } from "../../format.js";
import { HOUR, MINUTE } from "../../history/times.js";
import { remember } from "../../memory.js";
import { LockName } from "../../parts.js";
import { useState } from "../../vendor/preact.js";
import { describeTaints } from "../locks/describe.js";
import { devicesPath, HAS_LABELS, readDevices } from "../pools/labels.js";
import { statusOf } from "../pools/status.js";
import { EndInput, HoursInput } from "./time-inputs.js";
import { isOwnWaitingBooking } from "./waiting-booking.js";

/**
 * @import { Holder, Lock, Problem, Ticket } from "../../common/api.js"
 * @import { Fields } from "../../common/dialog.js"
 * @import { OpenDialog } from "../../common/hooks.js"
 * @import { GrantDialogProps } from "../locks/actions.js"
 */

const NAME_BYTES_MAX = 128;
const WHERE_TO_CHECK = "Before you try again, look at your bookings in the Overview.";

/** @param {Lock} lock Reserved names belong to limits, queues and freezes. */
const mayBook = (lock) => !describeTaints(lock) && isPermitted("lock", lock.lock) && ![...pairsOf(lock.lock).keys()].some((name) => name.startsWith("_"));

/**
 * Books one device, or with `labels` any of a pool: at once if that is possible, and else when it is free.
 * @param {{ devices: Lock[], labels?: string, tickets: Ticket[] }} props The others are those of `ActionButton`.
 */
export function BookButton({ devices, labels, tickets, ...props }) {
  const lock = labels ? undefined : devices[0].lock;
  const candidates = devices.filter((device) => mayBook(device) && !device.holders.some(isOwnBooking));
  const isTaken = !candidates.some((device) => statusOf(device) === "free");
  const own = tickets.find((ticket) => isOwnWaitingBooking(ticket) && (ticket.labels ? poolTitle(ticket.labels) === poolTitle(labels ?? "") : ticket.locks[0] === lock));
  if (own) return html`<span class="warning own-position">Your position: ${own.position}</span>`;
  const label = isTaken ? "Book when free" : labels ? "Book any device" : "Book";
  return candidates.length > 0 && html`<${ActionButton} label=${label} dialog=${BookDialog} lock=${lock} labels=${labels} isTaken=${isTaken} ...${props} />`;
}

/** @param {{ lock: string, holder: Holder, openDialog: OpenDialog }} props */
export function BookingActions(props) {
  const { lock, holder } = props;
  return isOwnBooking(holder) && isPermitted("lock", lock) && html`
    ${holder.remaining_ms !== null && holder.revoked_ms === undefined && html`
      <${ActionButton} label="Extend" dialog=${RenewDialog} ...${props} />
      ${holder.remaining_ms > 2 * MINUTE && html`<${ActionButton} label="Shorten" dialog=${RenewDialog} shorten ...${props} />`}`}
    <${ActionButton} label="Release" dialog=${ReleaseDialog} ...${props} />`;
}

/** @param {{ lock?: string, labels?: string, isTaken?: boolean, onClose: () => void }} props Without a lock or the labels of a pool, it asks for a name. */
export function BookDialog({ lock, labels, isTaken = false, onClose }) {
  const [waits, setWaits] = useState(isTaken);
  const [wasRefused, setRefused] = useState(false);
  /** @param {Fields} fields */
  const perform = async ({ name, reason, end, hours, owner }) => {
    if (owner) remember("owner", owner.trim());
    const sentAt = Date.now();
    const terms = waits ? { detached: true, ttl_ms: Math.round(Number(hours) * HOUR) } : { ttl_ms: Date.parse(end) - sentAt };
    const form = { holder: reason.trim(), owner: owner?.trim() ?? ownerName(), ...terms };
    const change = labels ? { path: "/v1/locks", form: { ...form, labels, any: "random" } } : { path: addressOf(lock ?? name.trim()), form };
    /** @type {{ lock: string } | { position: number }} */
    const answer = await sendChange(change).catch((problem) => {
      if (problem.code === "held") setRefused(true);
      throw problem;
    });
    if ("position" in answer) return `You have position ${answer.position} in the queue, and can close this page. The Overview shows when your booking begins.`;
    return `${lockTitle(answer.lock)} is yours until ${dayAndTime(sentAt + form.ttl_ms)}.`;
  };
  const target = lock ? html`<${LockName} lock=${lock} />` : labels ? html`any device of <span class="name">${poolTitle(labels)}</span>` : "a system";
  const effect = waits ? "Your time starts when it is your turn, even if this page is closed. You wait for up to 30 days." : "Jobs wait until the end.";
  return html`<${ActionDialog} title=${html`Book ${target}`} effect="Others see your name and reason. ${effect}"
      confirmLabel=${waits ? "Book when free" : "Book"} perform=${perform} describeRefusal=${describeBookingRefusal} whereToCheck=${WHERE_TO_CHECK} onClose=${onClose}>
    ${!lock && !labels && html`<${SystemInput} />`}
    <${RequiredInput} label="Reason" name="reason" onInput=${checkLength} placeholder="load test" />
    ${!userName() && html`<${RequiredInput} label="Your name" name="owner" onInput=${checkLength} defaultValue=${ownerName()} />`}
    ${wasRefused && html`<label class="option"><input type="checkbox" checked=${waits} onChange=${() => setWaits(!waits)} />Wait until it is free</label>`}
    ${waits ? html`<${HoursInput} />` : html`<${EndInput} label="For" />`}
  <//>`;
}

/** @param {{ target: HTMLInputElement }} event The server counts bytes, unlike `maxlength`. */
function checkLength({ target }) {
  const text = target.value.trim();
  const { read } = new TextEncoder().encodeInto(text, new Uint8Array(NAME_BYTES_MAX));
  target.setCustomValidity(read < text.length ? `Shorten this text by ${count([...text.slice(read)].length, "character")}.` : "");
}

/** @type {(reason: string, problem: Problem) => string} */
function describeBookingRefusal(reason, { holders = [], kept_for: earlier }) {
  if (earlier !== undefined) return `Not booked. Free devices are kept for ${earlier}, which came first.`;
  const sentences = holders.filter(({ fence }) => fence).map((holder) => {
    const until = holder.remaining_ms ? ` until ${dayAndTime(Date.now() + holder.remaining_ms)}` : "";
    const person = holder.user ?? holder.owner;
    if (isOwnBooking(holder)) return `You have it${until}.`;
    return person && holder.owner ? `Ask ${person}, who has it${until} for “${holder.holder}”.` : `${holder.holder}${person ? ` (user ${person})` : ""} has it.`;
  });
  return sentences.length ? `Not booked. ${sentences.join(" ")}` : `Not booked: ${reason}.`;
}

/** @param {GrantDialogProps & { shorten?: boolean }} props */
function RenewDialog({ lock, holder, shorten = false, onClose }) {
  const [verb, refusal] = shorten ? ["Shorten", "Not shortened"] : ["Extend", "Not extended"];
  /** @param {Fields} fields */
  const perform = async ({ end }) => {
    const form = { owner: holder.owner, ttl_ms: Date.parse(end) - Date.now(), ...(shorten && { shorten }) };
    /** @type {{ remaining_ms?: number, revoked_ms?: number }} */
    const lease = await sendChange({ method: "PATCH", path: addressOf(lock), form, fence: holder.fence });
    const until = dayAndTime(Date.now() + (lease.revoked_ms ?? lease.remaining_ms ?? form.ttl_ms));
    if (shorten && lease.remaining_ms !== undefined) return `${refusal}: the booking was renewed meanwhile, and ends ${until}. Try again.`;
    return `${lease.revoked_ms === undefined ? "" : "An operator has revoked the booking. "}${lockTitle(lock)} is yours until ${until}.`;
  };
  /** @type {(reason: string, problem: Problem) => string} */
  const describeRefusal = (reason, { code }) => `${refusal}: ${code === "not-held" ? "this booking has ended. Book the system again" : reason}.`;
  /** @type {import("../../common/api.js").Answer<Lock>} */
  const { body } = useAnswer(addressOf(lock));
  const [next] = body?.waiters ?? [];
  const others = body && next ? ` ${count(body.waiting, "claim waits", "claims wait")} for it. Next is “${next.holder}”${next.user ? ` (user ${next.user})` : ""}.` : "";
  return html`<${ActionDialog} title=${html`${verb} <${LockName} lock=${lock} />`} effect="Your booking “${holder.holder}” ends in ${span(holder.remaining_ms ?? 0)}.${others}"
      confirmLabel=${verb} perform=${perform} describeRefusal=${describeRefusal} whereToCheck=${WHERE_TO_CHECK} onClose=${onClose}>
    ${shorten ? html`<${EndInput} label="End in" maxMs=${holder.remaining_ms} />` : html`<${EndInput} label="By" baseMs=${holder.remaining_ms} />`}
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
  const { body } = useAnswer(devicesPath(HAS_LABELS), { followsEvents: false, read: readDevices });
  const free = body?.locks.filter((lock) => lock.state === "free" && mayBook(lock)).map(({ lock }) => lock) ?? [];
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
