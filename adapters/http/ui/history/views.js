// The page "History", and the parts of it that other pages show.

import { html } from "../common/html.js";
import { useLive } from "../live.js";
import { Field } from "../parts.js";
import { PastEvents, RememberedEvents } from "./past-events.js";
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
 * @param {string} [props.title]
 * @param {Params} props.params those of the address
 * @param {boolean} [props.hasTimeline] adds the timeline and the events, for a lock or a prefix
 * @param {unknown} [props.children] stand beside the choice of the range, instead of the title
 */
export function HistorySection({ scope, title = "History", params, hasTimeline = false, children }) {
  useLive();
  const range = readRange(params, serverNow());
  const result = useStatistics(scope, range);
  const statistics = result.body;
  return html`<div class="history">
    <div class="history-head">
      ${children ?? html`<h2>${title}</h2>`}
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
      <h2>${params.from ? "Events in this range" : "Latest events"}</h2>
      <${PastEvents} scope=${scope} query=${params.from ? range.query : { to: range.query.to }} isLive=${range.isLive}>
        ${!params.from && html`<${RememberedEvents} scope=${scope} />`}
      <//>
    </section>`}
  </div>`;
}
