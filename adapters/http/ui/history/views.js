// The page "History", and the parts of it that other pages show.

import { html } from "../common/html.js";
import { useLive } from "../live.js";
import { Field } from "../parts.js";
import { usePastClaims } from "./claim-reader.js";
import { AtThisTime, useMoment } from "./moment.js";
import { PastEvents, RememberedEvents } from "./past-events.js";
import { RangePicker, RangeTitle } from "./range-picker.js";
import { readRange, setParams } from "./range.js";
import { Refusals } from "./refusals.js";
import { serverNow } from "./requests.js";
import { Charts, MostWaited, StatisticsFigures, StatisticsNote, useStatistics } from "./statistics.js";
import { Timeline } from "./timeline.js";

/** @import { Params } from "../common/api.js" */
/** @import { Scope } from "./requests.js" */

/** @param {{ params: Params }} props */
export function History({ params }) {
  return html`
    <h1>History</h1>
    <${HistorySection} title="" scope=${{ prefix: params.prefix ?? "" }} params=${params} hasTimeline />`;
}

/**
 * The statistics and charts of a range that the user chooses.
 * @param {object} props
 * @param {Scope} props.scope
 * @param {string} [props.title]
 * @param {Params} props.params those of the address
 * @param {boolean} [props.hasTimeline] adds the filters, the holders at a time, the timeline and the events
 * @param {number} [props.oldestItemMs] of a work queue, whose statistics lack the items that still wait
 */
export function HistorySection({ scope: locks, title = "History", params, hasTimeline = false, oldestItemMs }) {
  useLive();
  const scope = hasTimeline ? { ...locks, holder: params.holder, user: params.user } : locks;
  const range = readRange(params, serverNow());
  const moment = useMoment(scope, hasTimeline ? params.at : undefined);
  const claims = usePastClaims(scope, hasTimeline ? range.query : undefined, range.isLive);
  const result = useStatistics(scope, range);
  const statistics = result.body;
  return html`<div class="history">
    <div class="history-head">
      ${title && html`<h2>${title}</h2>`}
      ${hasTimeline && html`<${Filters} scope=${scope} />`}
      <${RangeTitle} range=${range} />
      <${RangePicker} scope=${scope} range=${range} />
    </div>
    ${hasTimeline && html`
      <${AtThisTime} scope=${scope} at=${params.at} moment=${moment} range=${range} />
      <${Timeline} scope=${scope} range=${range} claims=${claims} moment=${moment.period} />`}
    <${StatisticsNote} result=${result} range=${range} hasTimeline=${hasTimeline} />
    ${statistics && html`<div class="history" aria-busy=${result.isOld}>
      <${StatisticsFigures} statistics=${statistics} oldestItemMs=${range.query.to ? 0 : oldestItemMs} />
      <${Refusals} statistics=${statistics} waits=${claims.body?.waits.filter(({ to }) => to <= range.to)} isBrief=${!hasTimeline} />
      <${Charts} statistics=${statistics} />
      ${scope.prefix !== undefined && html`<${MostWaited} statistics=${statistics} />`}
    </div>`}
    ${hasTimeline && html`<${EventsOfRange} scope=${scope} params=${params} />`}
  </div>`;
}

/** @param {{ scope: Scope }} props */
function Filters({ scope }) {
  /** @type {(name: "prefix" | "holder" | "user", label: string, hint: string) => unknown} */
  const field = (name, label, hint) => html`<${Field} label=${label} hint=${hint} value=${scope[name] ?? ""} onText=${(/** @type {string} */ text) => setParams({ [name]: text })} />`;
  return html`<search class="history-filters">
    ${scope.prefix !== undefined && field("prefix", "Locks that begin with", "deploy/")}
    ${field("holder", "Holder contains", "runner-14")}
    ${field("user", "User", "ci")}
  </search>`;
}

/**
 * The events of the range in the address, or the latest ones.
 * @param {{ scope: Scope, params: Params }} props
 */
export function EventsOfRange({ scope, params }) {
  const range = readRange(params, serverNow());
  const { lock, prefix, holder, user } = scope;
  const isRemembered = !params.from && !holder && !user && (lock ?? prefix) !== undefined;
  return html`<section>
    <h2>${params.from ? "Events in this range" : "Latest events"}</h2>
    <${PastEvents} scope=${scope} query=${params.from ? range.query : { to: range.query.to }} isLive=${range.isLive}>
      ${isRemembered && html`<${RememberedEvents} scope=${{ lock, prefix }} />`}
    <//>
  </section>`;
}
