// The page "History", and the parts of it that other pages show.

import { useLive } from "../live.js";
import { Field } from "../parts.js";
import { html } from "../vendor/preact.js";
import { PastEvents } from "./past-events.js";
import { RangePicker, RangeTitle } from "./range-picker.js";
import { readRange, setParams } from "./range.js";
import { serverNow } from "./requests.js";
import { Charts, Figures, MostWaited, StatisticsNote, useStatistics } from "./statistics.js";
import { Timeline } from "./timeline.js";

/** @import { Params } from "../common/api.js" */
/** @import { Scope } from "./requests.js" */

/** @param {{ params: Params }} props */
export function History({ params }) {
  const prefix = params.prefix ?? "";
  return html`
    <h1>History</h1>
    <${HistorySection} scope=${{ prefix }} params=${params} hasTimeline>
      <${Field} label="Locks that begin with" hint="deploy/" value=${prefix} onText=${(/** @type {string} */ text) => setParams({ prefix: text })} />
    <//>`;
}

/**
 * The statistics and charts of a range that the user chooses.
 * @param {object} props
 * @param {Scope} props.scope
 * @param {Params} props.params those of the address
 * @param {boolean} [props.hasTimeline] adds the timeline and the events, for a lock or a prefix
 * @param {unknown} [props.children] stand beside the choice of the range, instead of the heading
 */
export function HistorySection({ scope, params, hasTimeline = false, children }) {
  useLive();
  const range = readRange(params, serverNow());
  const result = useStatistics(scope, range);
  const statistics = result.body;
  return html`<div class="history">
    <div class="history-head">
      ${children ?? html`<h2>History</h2>`}
      <${RangeTitle} range=${range} />
      <${RangePicker} range=${range} />
    </div>
    ${hasTimeline && html`<${Timeline} scope=${scope} range=${range} params=${params} />`}
    <${StatisticsNote} result=${result} range=${range} hasTimeline=${hasTimeline} />
    ${statistics && html`<div class="history" aria-busy=${result.isOld}>
      <${Figures} statistics=${statistics} />
      <${Charts} statistics=${statistics} hasItems=${scope.queue !== undefined} />
      ${scope.prefix !== undefined && html`<${MostWaited} statistics=${statistics} />`}
    </div>`}
    ${hasTimeline && html`<section>
      <h2>Events</h2>
      <${PastEvents} scope=${scope} query=${params.from || scope.lock === undefined ? range.query : {}} isLive=${range.isLive} />
    </section>`}
  </div>`;
}
