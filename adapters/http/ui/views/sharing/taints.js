// Broken devices and frozen prefixes: who set their taints, and the dialogs that set and remove one.

import { addressOf, ask, withParams } from "../../ask.js";
import { PAGE_MAX } from "../../common/api.js";
import { ActionButton, ActionDialog, RequiredInput, sendChange } from "../../common/dialog.js";
import { html } from "../../common/html.js";
import { listPairs, lockTitle, pairsOf, plainValue, prefixPattern, quote, reservedText } from "../../common/names.js";
import { isPermitted, permittedPrefixes } from "../../common/permissions.js";
import { PrefixLink } from "../../common/widgets.js";
import { dayAndTime } from "../../format.js";
import { useHistory } from "../../history/requests.js";
import { LockName } from "../../parts.js";

/**
 * @import { Lock, LockPage } from "../../common/api.js"
 * @import { Change, Fields } from "../../common/dialog.js"
 * @import { ClosureBody } from "../../history/claims.js"
 * @import { Result, Scope } from "../../history/requests.js"
 * @typedef {{ lock: string, prefix?: string, name: string, text: string }} Taint With a `prefix`, the lock only inherits or stores it.
 * @typedef {{ old: string, new: string }} Edited The taints before and after a change.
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

/**
 * Sends a change, and says what it has replaced or removed: that may differ from what the page showed.
 * @type {(change: Change, done: string) => Promise<string>}
 */
async function editTaints(change, done) {
  /** @type {Edited} */
  const edited = await sendChange(change);
  if (edited.old === edited.new) return `Nothing was changed: the taint was already ${change.form?.remove ? "removed" : "set"}.`;
  const kept = pairsOf(edited.new);
  const lost = [...pairsOf(edited.old)].filter(([name, value]) => kept.get(name) !== value);
  return [done, ...lost.map(([name, value]) => `${kept.has(name) ? "Replaced" : "Removed"} ${name}=${plainValue(value)}.`)].join(" ").trim();
}

/** @param {{ change: (fields: Fields) => Change, done?: string }} props The others are those of `ActionDialog`, and may replace `perform`. */
const TaintDialog = ({ change, done = "", ...props }) => html`<${ActionDialog} perform=${(/** @type {Fields} */ fields) => editTaints(change(fields), done)}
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

/**
 * Whether no lock with this prefix has or inherits a taint named `freeze`. A lock names only its longest
 * tainted prefix, and the user may not see the shorter ones, so any such prefix counts.
 * @param {string} prefix
 */
async function isPlainNameFree(prefix) {
  /** @type {[LockPage, LockPage, Lock | undefined]} */
  const [prefixes, paths, outermost] = await Promise.all([
    ask(withParams("/v1/locks", { selector: "_prefix = any", limit: PAGE_MAX })),
    ask(withParams("/v1/locks", { prefix, limit: PAGE_MAX })),
    prefix ? ask(addressOf(quote(prefix))) : undefined,
  ]);
  const covered = [...paths.locks, ...prefixes.locks.filter(({ lock }) => reservedText(lock, "_prefix")?.startsWith(prefix))];
  return !outermost?.tainted_prefix && !prefixes.cursor && !paths.cursor && !covered.some(({ written }) => pairsOf(written?.taints ?? "").has("freeze"));
}

/**
 * Sets a taint with a name of its own: it would replace one of the same name on its prefix, and no claim
 * can tolerate two values of one name.
 * @param {Fields} fields
 */
async function freeze(fields) {
  const prefix = fields.prefix.trim().replace(/\*$/, "");
  const reason = quote(fields.reason.trim());
  const uniqueName = `freeze-${crypto.getRandomValues(new Uint32Array(1))[0].toString(36)}`;
  const name = (await isPlainNameFree(prefix).catch(() => false)) ? "freeze" : uniqueName;
  /** @type {Edited} */
  let edited = await sendChange(prefixChange(prefix, { set: `${name}=${reason}` }));
  const replaced = pairsOf(edited.old).get(name);
  // Another operator has taken the name since the check.
  if (replaced) {
    try {
      edited = await sendChange(prefixChange(prefix, { set: `${name}=${replaced}, ${uniqueName}=${reason}` }));
    } catch {
      return `Frozen, but this replaced ${name}=${replaced}. Set that freeze again, unless the Overview lists it.`;
    }
  }
  return html`Frozen. The freeze lasts until someone thaws it. A hotfix needs:
    <code class="copyable">--tolerates '${listPairs(edited.new).replaceAll("'", "'\\''")}'</code>
    If its lock has other taints or freezes, add them to this list.`;
}

/** @param {{ onClose: () => void }} props */
export const FreezeDialog = ({ onClose }) => html`<${TaintDialog} title="Freeze locks" confirmLabel="Freeze" isGrave perform=${freeze}
    effect="New and waiting claims for these locks are refused, unless they tolerate the freeze. Current holders continue." onClose=${onClose}>
  <${RequiredInput} label="Locks that begin with" name="prefix" defaultValue=${permittedPrefixes("force")[0]} placeholder="deploy/" autocapitalize="off" />
  <${RequiredInput} label="Reason" name="reason" maxlength="128" placeholder="release week" />
<//>`;

/** @param {{ taint: Taint, onClose: () => void }} props */
export const ThawDialog = ({ taint: { prefix = "", name, text }, onClose }) => html`<${TaintDialog} title=${html`Thaw <span class="name">${prefixPattern(prefix)}</span>?`}
  effect=${html`This removes <code>${text}</code>, and other taints stay. Jobs that were refused do not start again by themselves.`}
  confirmLabel="Thaw" change=${() => prefixChange(prefix, { remove: name })} onClose=${onClose} />`;
