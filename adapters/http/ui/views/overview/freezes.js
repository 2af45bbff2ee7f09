// The prefixes that have taints. The server stores those of a prefix on a lock, such as
// `{_prefix="deploy/"}`.

import { addressOf, withParams, zone } from "../../ask.js";
import { isHidden, PAGE_MAX, useAnswer } from "../../common/api.js";
import { html } from "../../common/html.js";
import { describePairs, reservedText } from "../../common/names.js";
import { PrefixLink } from "../../common/widgets.js";
import { Table, Trouble } from "../../parts.js";

/** @import { Answer, Column, Lock, LockPage, Me, Request, TaintedPrefix } from "../../common/api.js" */

/** For how many of the user's permissions the page looks for a freeze of a shorter prefix. */
const RIGHTS_CHECKED_MAX = 20;

/**
 * A section that appears only if there are freezes.
 * @param {{ me?: Me }} props
 */
export function Freezes({ me }) {
  /** @type {Answer<LockPage>} */
  const listed = useAnswer(withParams("/v1/locks", { selector: "_prefix = any", limit: PAGE_MAX }));
  const paths = permittedPaths(me);
  const inherited = useAnswer(JSON.stringify(paths), { read: (_, request) => readTaintedPrefixes(paths, request) });
  const failed = [listed, inherited].find((answer) => answer.problem && !isHidden(answer));
  const found = [...(listed.body?.locks.flatMap(toTaintedPrefix) ?? []), ...(inherited.body ?? [])];
  const freezes = [...new Map(found.map((freeze) => [freeze.prefix, freeze])).values()].sort((a, b) => (a.prefix < b.prefix ? -1 : 1));
  if (!freezes.length && !failed) return null;
  /** @type {Column<TaintedPrefix>[]} */
  const columns = [
    ["Locks", ({ prefix }) => html`<${PrefixLink} prefix=${prefix} />`, "main"],
    ["Taints", ({ taints }) => html`<code>${describePairs(taints)}</code>`, "bare"],
  ];
  return html`<section class="freezes notice">
    <div class="heading"><h2>Freezes</h2><p class="soft">Only claims that tolerate the taints get these locks.</p></div>
    ${failed ? html`<${Trouble} told=${failed} />`
      : html`<${Table} label="Freezes" columns=${columns} rows=${freezes} keyOf=${(/** @type {TaintedPrefix} */ { prefix }) => prefix} />`}
  </section>`;
}

/**
 * @param {Lock} lock
 * @returns {TaintedPrefix[]}
 */
function toTaintedPrefix({ lock, written }) {
  const prefix = reservedText(lock, "_prefix");
  return prefix !== undefined && written?.taints ? [{ prefix, taints: written.taints }] : [];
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

/**
 * @param {string[]} paths
 * @param {Request} request
 */
async function readTaintedPrefixes(paths, request) {
  /** @type {Lock[]} */
  const locks = await Promise.all(paths.map((path) => request(addressOf(path))));
  return locks.flatMap((lock) => lock.tainted_prefix ?? []);
}
