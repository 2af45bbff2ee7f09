// The choice of a pool. A pool is the set of locks with the same label.

import { withParams } from "../../ask.js";
import { PAGE_MAX, useAnswer } from "../../common/api.js";
import { html } from "../../common/html.js";
import { describePairs, pairsOf, viewRoute } from "../../common/names.js";
import { count, number } from "../../format.js";
import { Empty, Field, Trouble } from "../../parts.js";
import { Devices } from "./devices.js";

/** @import { Answer, Lock, LockPage, Params } from "../../common/api.js" */

/** A selector for the locks that have any label. */
export const HAS_LABELS = "_pairs > 0";
const LABELS_SHOWN = 12;
const REFRESH_SECONDS = 5;

/** @param {string} labels */
const poolRoute = (labels) => viewRoute("pools", { labels });

/** @param {{ params: Params }} props Without `labels` it shows the largest pool. */
export function Pools({ params }) {
  /** @type {Answer<LockPage>} */
  const answer = useAnswer(withParams("/v1/locks", { labels: HAS_LABELS, limit: PAGE_MAX, stale: true }), { seconds: REFRESH_SECONDS, followsEvents: false });
  const pools = countLabels(answer.body?.locks ?? []).slice(0, LABELS_SHOWN);
  const labels = params.labels || pools[0]?.label;
  return html`
    <h1>Pools</h1>
    <search class="filters">
      <${Field} label="Labels" wide hint="kind=android" value=${params.labels ?? ""} onText=${(/** @type {string} */ text) => (location.hash = poolRoute(text))} />
    </search>
    ${pools.length > 0 && html`<nav class="chips folders" aria-label="Pools">
      ${pools.map(({ label, locks }) => html`<a key=${label} href=${poolRoute(label)} aria-current=${label === labels ? "true" : undefined}>
        <span class="name">${describePairs(`{${label}}`)}</span> <span class="soft">${answer.body?.cursor ? `${number(locks)}+ devices` : count(locks, "device")}</span>
      </a>`)}
    </nav>`}
    ${labels ? html`<${Devices} key=${labels} labels=${labels} />` : html`
      <${Trouble} told=${answer} />
      ${answer.body && html`<${Empty}>No lock has a label. To add one to a pool, run <code>tenure label NAME kind=android</code>.<//>`}`}`;
}

/**
 * Each label with the number of its locks, the most frequent first.
 * @param {Lock[]} locks
 */
function countLabels(locks) {
  const labels = locks.flatMap(({ written }) => [...pairsOf(written?.labels ?? "")].map((pair) => pair.join("=")));
  return [...Map.groupBy(labels, (label) => label)].map(([label, same]) => ({ label, locks: same.length })).sort((a, b) => b.locks - a.locks);
}
