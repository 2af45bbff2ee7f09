// Broken devices and frozen prefixes: who set their taints, and the dialogs that set and remove one.

import { addressOf } from "../../ask.js";
import { ActionButton, ActionDialog, RequiredInput, sendChange } from "../../common/dialog.js";
import { html } from "../../common/html.js";
import { lockTitle, pairsOf, plainValue, prefixPattern, quote, reservedText } from "../../common/names.js";
import { isPermitted, permittedPrefixes } from "../../common/permissions.js";
import { PrefixLink } from "../../common/widgets.js";
import { dayAndTime } from "../../format.js";
import { useHistory } from "../../history/requests.js";
import { LockName } from "../../parts.js";

/**
 * @import { Lock } from "../../common/api.js"
 * @import { Change, Fields } from "../../common/dialog.js"
 * @import { ClosureBody } from "../../history/claims.js"
 * @import { Result, Scope } from "../../history/requests.js"
 * @typedef {{ lock: string, prefix?: string, name: string, text: string }} Taint With a `prefix`, the lock only inherits or stores it.
 */

/**
 * @param {Lock} lock It names only its longest tainted prefix.
 * @param {ClosureBody[]} [closures] Those of this lock, which have the shorter ones.
 * @returns {Taint[]}
 */
export function taintsOf({ lock, written, tainted_prefix: inherited }, closures = []) {
  const outer = closures.filter(({ prefix, ended }) => !ended && inherited && prefix !== undefined && prefix.length < inherited.prefix.length);
  return [{ prefix: reservedText(lock, "_prefix"), taints: written?.taints }, inherited, ...outer].flatMap((source) => [...pairsOf(source?.taints ?? "")]
    .map(([name, value]) => ({ lock, prefix: source?.prefix, name, text: `${name}=${plainValue(value)}` })));
}

/** @type {(scope: Scope, taints: Taint[]) => ClosureBody[]} */
export function useTaintOrigins(scope, taints) {
  const options = { isLive: scope.lock !== undefined, version: JSON.stringify(taints), list: { name: "closures", max: 1000 } };
  /** @type {Result<{ closures: ClosureBody[] }>} */
  const { body } = useHistory("/v1/history/closures", scope, taints.length ? { at: "now" } : undefined, options);
  return body?.closures ?? [];
}

/** @type {(taint: Taint, origins: ClosureBody[]) => ClosureBody | undefined} */
export const findOrigin = ({ lock, prefix, name }, origins) => origins
  .find((origin) => !origin.ended && (prefix === undefined ? origin.lock === lock : origin.prefix === prefix) && pairsOf(origin.taints ?? "").has(name));

/** @param {{ taint: Taint, origins: ClosureBody[], hasPrefix?: boolean }} props */
export function TaintText({ taint, origins, hasPrefix = taint.prefix !== undefined }) {
  const { user, began } = findOrigin(taint, origins) ?? {};
  return html`<code>${taint.text}</code>${hasPrefix && html` on <${PrefixLink} prefix=${taint.prefix} />`}
    ${began && html` <span class="soft origin">set ${user && html`by <strong class="person">${user}</strong>, `}${dayAndTime(Date.parse(began))}</span>`}`;
}

/** @param {{ lock: Lock, isInList?: boolean }} props The others are those of `ActionButton`. */
export function RepairButton({ lock: { lock, written }, isInList, ...props }) {
  const isBroken = pairsOf(written?.taints ?? "").has("broken");
  const isOffered = (isBroken || written?.labels) && (isPermitted("lock", lock) || isPermitted("force", lock));
  return isOffered && html`<${ActionButton} label=${isBroken ? "Mark repaired" : "Mark broken"} dialog=${isBroken ? RepairedDialog : BrokenDialog}
    kind=${isInList && !isBroken ? "quiet" : ""} lock=${lock} ...${props} />`;
}

/** @param {{ change: (fields: Fields) => Change, done: string }} props The others are those of `ActionDialog`. */
const TaintDialog = ({ change, done, ...props }) => html`<${ActionDialog} perform=${(/** @type {Fields} */ fields) => sendChange(change(fields)).then(() => done)}
  describeRefusal=${(/** @type {string} */ reason) => `Nothing was changed: ${reason}.`} whereToCheck="This page shows whether it has changed." ...${props} />`;

/** @param {{ lock: string, onClose: () => void }} props */
const BrokenDialog = ({ lock, onClose }) => html`<${TaintDialog} title=${html`Mark <${LockName} lock=${lock} /> as broken`} confirmLabel="Mark broken"
    effect="No job gets it until it is marked as repaired. Its current holder keeps it." done="${lockTitle(lock)} is marked as broken." onClose=${onClose}
    change=${(/** @type {Fields} */ { reason }) => ({ path: addressOf(lock, "taint"), form: { set: `broken=${quote(reason.trim())}` } })}>
  <${RequiredInput} label="What is broken" name="reason" maxlength="128" placeholder="screen" />
<//>`;

/** @param {{ lock: string, onClose: () => void }} props */
const RepairedDialog = ({ lock, onClose }) => html`<${TaintDialog} title=${html`Mark <${LockName} lock=${lock} /> as repaired?`} confirmLabel="Mark repaired"
  effect="Jobs get it again, unless it has other taints." done="${lockTitle(lock)} is marked as repaired." onClose=${onClose}
  change=${() => ({ path: addressOf(lock, "taint"), form: { remove: "broken" } })} />`;

/** @type {(prefix: string, form: Fields) => Change} */
const prefixChange = (prefix, form) => ({ path: "/v1/locks:taint", form: { ...form, prefix: prefix || "*" } });

/** @param {{ onClose: () => void }} props */
export const FreezeDialog = ({ onClose }) => html`<${TaintDialog} title="Freeze locks" confirmLabel="Freeze" isGrave done="Frozen. The freeze lasts until someone thaws it."
    effect="New and waiting claims for these locks are refused, unless they tolerate the freeze. Current holders continue." onClose=${onClose}
    change=${(/** @type {Fields} */ { prefix, reason }) => prefixChange(prefix.trim().replace(/\*$/, ""), { set: `freeze=${quote(reason.trim())}` })}>
  <${RequiredInput} label="Locks that begin with" name="prefix" defaultValue=${permittedPrefixes("force")[0]} placeholder="deploy/" autocapitalize="off" />
  <${RequiredInput} label="Reason" name="reason" maxlength="128" placeholder="release week" />
<//>`;

/** @param {{ taint: Taint, onClose: () => void }} props */
export const ThawDialog = ({ taint: { prefix = "", name, text }, onClose }) => html`<${TaintDialog} title=${html`Thaw <span class="name">${prefixPattern(prefix)}</span>?`}
  effect=${html`This removes <code>${text}</code>, and other taints stay. Jobs that were refused do not start again by themselves.`}
  confirmLabel="Thaw" done="Removed ${text}." change=${() => prefixChange(prefix, { remove: name })} onClose=${onClose} />`;
