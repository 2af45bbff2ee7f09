// The choice of a pool. A pool is the set of locks with the same label.

import { useAnswer } from "../../common/api.js";
import { html } from "../../common/html.js";
import { compareNaturally, describePairs, poolRoute, poolTitle } from "../../common/names.js";
import { count, number } from "../../format.js";
import { Empty, Field, Trouble } from "../../parts.js";
import { Devices } from "./devices.js";
import { devicesPath, groupByLabel, HAS_LABELS, mainPools, readDevices } from "./labels.js";

/** @import { Params } from "../../common/api.js" */

const REFRESH_SECONDS = 5;

/** @param {{ params: Params }} props Without `labels` it shows the largest pool. */
export function Pools({ params }) {
  const answer = useAnswer(`${devicesPath(HAS_LABELS)}&stale=true`, { seconds: REFRESH_SECONDS, followsEvents: false, read: readDevices });
  const pools = groupByLabel(answer.body?.locks ?? []);
  const main = mainPools(pools);
  const labels = params.labels || pools[0]?.label;
  return html`
    <h1>Pools</h1>
    <div class="pool-choice">
      ${pools.length > 0 && html`<nav class="chips" aria-label="Pools">
        ${main.map(({ label, locks }) => html`<a key=${label} href=${poolRoute(label)} aria-current=${poolTitle(label) === poolTitle(labels) ? "true" : undefined}>
          <span class="name">${describePairs(`{${label}}`)}</span> <span class="soft">${answer.body?.cursor ? `${number(locks.size)}+ devices` : count(locks.size, "device")}</span>
        </a>`)}
      </nav>`}
      <search>
        ${pools.length > main.length && html`<${PoolMenu} pools=${pools} labels=${labels} />`}
        <${Field} label="Labels" hint="kind=android" value=${params.labels ?? ""} onText=${(/** @type {string} */ text) => (location.hash = poolRoute(text))} />
      </search>
    </div>
    ${labels ? html`<${Devices} key=${labels} labels=${labels} params=${params} />` : html`
      <${Trouble} told=${answer} />
      ${answer.body && html`<${Empty}>No lock has a label. To add one to a pool, run <code>tenure label NAME kind=android</code>.<//>`}`}`;
}

/** @param {{ pools: ReturnType<typeof groupByLabel>, labels: string }} props */
function PoolMenu({ pools, labels }) {
  const groups = Map.groupBy(pools.toSorted((a, b) => compareNaturally(a.label, b.label)), ({ name }) => name);
  const current = pools.find(({ label }) => poolTitle(label) === poolTitle(labels));
  return html`<label class="field"><span>All pools</span>
    <select value=${current?.label ?? ""} onChange=${(/** @type {{ target: HTMLSelectElement }} */ { target }) => (location.hash = poolRoute(target.value))}>
      <option value="" hidden></option>
      ${[...groups].map(([name, group]) => html`<optgroup label=${name}>
        ${group.map(({ label, locks }) => html`<option value=${label}>${poolTitle(label)} (${number(locks.size)})</option>`)}
      </optgroup>`)}
    </select></label>`;
}
