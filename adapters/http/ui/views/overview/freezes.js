// The prefixes that have taints. The server stores those of a prefix on a lock, such as
// `{_prefix="deploy/"}`.

import { addressOf, withParams, zone } from "../../ask.js";
import { isHidden, PAGE_MAX, useAnswer } from "../../common/api.js";
import { ActionButton } from "../../common/dialog.js";
import { html } from "../../common/html.js";
import { pathOf, quote } from "../../common/names.js";
import { isPrefixPermitted } from "../../common/permissions.js";
import { PrefixLink } from "../../common/widgets.js";
import { formatRfc3339, MINUTE } from "../../history/times.js";
import { Trouble } from "../../parts.js";
import { findOrigin, taintsOf, TaintText, ThawDialog, useTaintOrigins } from "../sharing/taints.js";

/**
 * @import { Answer, Lock, LockPage, Me, Request } from "../../common/api.js"
 * @import { OpenDialog } from "../../common/hooks.js"
 * @import { Taint } from "../sharing/taints.js"
 */

/** For how many of the user's permissions the page looks for a freeze of a shorter prefix. */
const RIGHTS_CHECKED_MAX = 20;

/**
 * A section that appears only if there are freezes.
 * @param {{ me?: Me, openDialog: OpenDialog }} props
 */
export function Freezes({ me, openDialog }) {
  /** @type {Answer<LockPage>} */
  const listed = useAnswer(withParams("/v1/locks", { selector: "_prefix = any", limit: PAGE_MAX }));
  const paths = permittedPaths(me);
  const inherited = useAnswer(JSON.stringify(paths), { read: (_, request) => Promise.all(paths.map((path) => readTaints(path, request))) });
  const failed = [listed, inherited].find((answer) => answer.problem && !isHidden(answer));
  const found = [...(listed.body?.locks.map((lock) => taintsOf(lock)) ?? []), ...(inherited.body ?? [])].flat().filter(({ prefix }) => prefix !== undefined);
  const freezes = [...new Map(found.map((taint) => [`${taint.prefix} ${taint.name}`, taint]))].sort(([a], [b]) => (a < b ? -1 : 1));
  if (!freezes.length && !failed) return null;
  return html`<section class="freezes notice">
    <div class="heading"><h2>Freezes</h2><p class="soft">Only claims that tolerate the taints get these locks.</p></div>
    ${failed ? html`<${Trouble} told=${failed} />`
      : html`<ul aria-label="Freezes">${freezes.map(([key, taint]) => html`<${Freeze} key=${key} taint=${taint} openDialog=${openDialog} />`)}</ul>`}
  </section>`;
}

/** @param {{ taint: Taint, openDialog: OpenDialog }} props */
function Freeze({ taint, openDialog }) {
  const { lock, prefix = "" } = taint;
  // The history has the freeze under each path that it covers.
  const origins = useTaintOrigins({ lock: quote(pathOf(lock) ?? (prefix || "/")) }, [taint]);
  const began = findOrigin(taint, origins)?.began;
  // The waits that the freeze ended lie before it.
  const from = began && formatRfc3339(Date.parse(began) - MINUTE);
  return html`<li>
    <p><${PrefixLink} prefix=${prefix} /> <${TaintText} taint=${taint} origins=${origins} hasPrefix=${false} /></p>
    <a href=${withParams("#/history", { prefix, from })}>Who was refused</a>
    ${isPrefixPermitted("force", prefix) && html`<${ActionButton} label="Thaw" dialog=${ThawDialog} taint=${taint} openDialog=${openDialog} />`}
  </li>`;
}

/**
 * One path for each permission that covers only some paths. The list has no freeze of `deploy/` for a user
 * who may read only `deploy/web/*`, but each lock of that user names it.
 * @param {Me} [me]
 */
function permittedPaths(me) {
  const patterns = (me?.rights ?? []).filter((right) => right.zone === zone || right.zone === "*").map(({ locks }) => locks);
  if (patterns.includes("*")) return [];
  const paths = patterns.filter((pattern) => !pattern.startsWith("{")).map((pattern) => pattern.replace(/\*$/, ""));
  return [...new Set(paths)].slice(0, RIGHTS_CHECKED_MAX);
}

/** @type {(path: string, request: Request) => Promise<Taint[]>} */
async function readTaints(path, request) {
  /** @type {Lock} */
  const lock = await request(addressOf(path));
  if (!lock.tainted_prefix) return [];
  // Without the history's answer, the nearest freeze is still known.
  const { closures } = await request(withParams("/v1/history/closures", { lock: path, at: "now" })).catch(() => ({ closures: [] }));
  return taintsOf(lock, closures);
}
