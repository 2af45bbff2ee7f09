// The choice of a pool. A pool is the set of locks with the same label.

import { withParams } from "../../ask.js";
import { PAGE_MAX, useAnswer } from "../../common/api.js";
import { html } from "../../common/html.js";
import { describePairs, poolRoute, poolTitle } from "../../common/names.js";
import { count, number } from "../../format.js";
import { Empty, Field, Trouble } from "../../parts.js";
import { Devices } from "./devices.js";
import { groupByLabel, HAS_LABELS } from "./labels.js";

/** @import { Answer, LockPage, Params } from "../../common/api.js" */

const LABELS_SHOWN = 12;
const REFRESH_SECONDS = 5;

/** @param {{ params: Params }} props Without `labels` it shows the largest pool. */
export function Pools({ params }) {
  /** @type {Answer<LockPage>} */
  const answer = useAnswer(withParams("/v1/locks", { labels: HAS_LABELS, limit: PAGE_MAX, stale: true }), { seconds: REFRESH_SECONDS, followsEvents: false });
  const pools = groupByLabel(answer.body?.locks ?? []).slice(0, LABELS_SHOWN);
  const labels = params.labels || pools[0]?.label;
  return html`
    <h1>Pools</h1>
    <div class="pool-choice">
      ${pools.length > 0 && html`<nav class="chips folders" aria-label="Pools">
        ${pools.map(({ label, locks }) => html`<a key=${label} href=${poolRoute(label)} aria-current=${poolTitle(label) === poolTitle(labels) ? "true" : undefined}>
          <span class="name">${describePairs(`{${label}}`)}</span> <span class="soft">${answer.body?.cursor ? `${number(locks.size)}+ devices` : count(locks.size, "device")}</span>
        </a>`)}
      </nav>`}
      <search>
        <${Field} label="Labels" hint="kind=android" value=${params.labels ?? ""} onText=${(/** @type {string} */ text) => (location.hash = poolRoute(text))} />
      </search>
    </div>
    ${labels ? html`<${Devices} key=${labels} labels=${labels} params=${params} />` : html`
      <${Trouble} told=${answer} />
      ${answer.body && html`<${Empty}>No lock has a label. To add one to a pool, run <code>tenure label NAME kind=android</code>.<//>`}`}`;
}
