// "At this time": who held a lock or a prefix at a chosen time, and who waited.

import { html } from "../common/html.js";
import { number, span } from "../format.js";
import { ClientName, LockLink, Table, Trouble } from "../parts.js";
import { useLayoutEffect, useState } from "../vendor/preact.js";
import { Outcome, titlesOf } from "./claim-details.js";
import { usePastClaims } from "./claim-reader.js";
import { claimOf, describeMode, durationOf, markOf } from "./claims.js";
import { IncompleteNote } from "./coverage.js";
import { movePeriod, paramsOfPeriod, setParams } from "./range.js";
import { readList, serverNow, useHistoryReader } from "./requests.js";
import { TimeField, useTimeReader } from "./time-field.js";
import { formatDateTime, formatIsoPeriod, formatPeriod, formatRfc3339, restorePlus, TIME_ZONE, zoneName } from "./times.js";

/** @import { Column, Request } from "../common/api.js" */
/** @import { Claims } from "./claim-reader.js" */
/** @import { Claim } from "./claims.js" */
/** @import { LockEvent } from "./event-table.js" */
/** @import { Period, Range } from "./range.js" */
/** @import { Answer, Query, Result, Scope } from "./requests.js" */
/** @typedef {Result<Claims> & { period?: Period }} Moment the claims at the chosen time, and what the server took that time to be */

/** A table shows this many rows until the user asks for more, and then the second number. */
const ROWS_SHOWN = 10;
const ROWS_MAX = 200;
/** The end of the previous grant is among this many events. */
const EVENTS_SEARCHED = 200;

/**
 * @param {Scope} scope
 * @param {string} [at] as in the address: a time, or two in ISO 8601 with a slash between them
 * @returns {Moment}
 */
export function useMoment(scope, at) {
  const [, from, to] = /^(\d{4}-\S+Z)\/(\d{4}-\S+Z)$/.exec(at ?? "") ?? [];
  const query = from ? { from, to } : at ? { at: restorePlus(at), time_zone: TIME_ZONE } : undefined;
  // The claims of the past do not change, but those that still live may end.
  const [isLive, setLive] = useState(false);
  const result = usePastClaims(scope, query, isLive);
  const body = query && !result.isOld ? result.body : undefined;
  const period = body && { from: Date.parse(body.period.from ?? body.now), to: Date.parse(body.period.to ?? body.period.from ?? body.now) };
  useLayoutEffect(() => {
    if (body && period) setLive(!body.period.to || period.to >= Date.parse(body.now) || [...body.grants, ...body.waits, ...body.closures].some(({ ended }) => !ended));
  }, [body]);
  return { body, period, problem: result.isOld ? undefined : result.problem, isOld: result.isOld };
}

/** @param {{ scope: Scope, at?: string, moment: Moment, range: Range }} props */
export function AtThisTime({ scope, at, moment, range }) {
  const { body, period } = moment;
  // What the user has typed stays in the field until the address names another time.
  const [draft, setDraft] = useState(/** @type {{ text: string, at?: string } | undefined} */ (undefined));
  const text = draft && draft.at === at ? draft.text : period ? formatPeriod(period) : "";
  const { problem, readTimes, reset } = useTimeReader(scope);
  useLayoutEffect(reset, [at]);
  const submit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    if (!text.trim()) return clear();
    if (period && text === formatPeriod(period)) return reset();
    const chosen = await readTimes({ at: text });
    if (!chosen) return;
    const now = serverNow();
    // "now" has no end.
    const { from = now, to = from } = chosen;
    const chosenAt = formatIsoPeriod({ from, to });
    setDraft({ text, at: chosenAt });
    setParams({ at: chosenAt, ...rangeThatShows({ from, to: Math.min(now, to) }, range, now) });
  };
  const clear = () => {
    reset();
    setDraft(undefined);
    setParams({ at: undefined });
  };
  return html`<section class="moment history-card" aria-label="Holders and waiters at a time">
    <form onSubmit=${submit}>
      <${TimeField} label="At this time" hint="yesterday 14:03" text=${text} onText=${(/** @type {string} */ typed) => setDraft({ text: typed, at })} />
      <button>Show</button>
      ${at ? html`<button type="button" onClick=${clear}>Clear</button>` : html`<span class="soft">Type or paste a time, or click on the timeline.</span>`}
    </form>
    ${problem && html`<p class="trouble" role="alert">${problem}</p>`}
    ${at && !problem && (body && period ? html`<${ClaimsAtTime} key=${at} scope=${scope} claims=${body} period=${period} />` : html`<${Trouble} told=${moment} />`)}
  </section>`;
}

/**
 * The parameters of a range that contains a period, unless the present one does.
 * @param {Period} period
 * @param {Range} range
 * @param {number} now
 */
function rangeThatShows({ from, to }, range, now) {
  if (from >= range.from && (to <= range.to || !range.query.to)) return {};
  const length = range.to - range.from;
  const shift = ((from + to) / 2 - range.from) / length - 0.5;
  return paramsOfPeriod(movePeriod(range, { shift, scale: Math.max(1, (to - from) / length) }, now), now);
}

/** @param {{ scope: Scope, claims: Claims & Answer, period: Period }} props */
function ClaimsAtTime({ scope, claims, period }) {
  const { grants, waits, closures, complete } = claims;
  const isPartial = claims.lacksUnchanged || claims.lacksClosures || claims.grantsUntil !== undefined || claims.waitsUntil !== undefined;
  const isFree = !grants.length && !closures.length && complete && !isPartial;
  const contended = new Set(waits.map(({ lock }) => lock));
  const weight = (/** @type {Claim} */ claim) => (markOf(claim) ? 4 : 0) + (contended.has(claim.lock) ? 2 : 0) + (claim.ended ? 1 : 0);
  const sorted = (/** @type {Claim[]} */ list) => (scope.lock === undefined ? list.toSorted((one, other) => weight(other) - weight(one)) : list);
  const locks = scope.lock !== undefined ? "this lock" : scope.limit_name ? "a permit of this limit" : "any of these locks";
  return html`<div aria-live="polite">
      <p class="understood"><strong>${formatPeriod(period, { hasEnd: true })}</strong> <span class="soft">${TIME_ZONE}${zoneName(period.from) !== TIME_ZONE && ` (${zoneName(period.from)})`}</span></p>
      <${IncompleteNote} answer=${claims} from=${period.from}>Holders and waiters at this time may be missing.<//>
      ${isFree && html`<p>No ${scope.holder || scope.user ? "matching client" : "client"} held ${locks} at this time.</p>`}
      ${isPartial && html`<p class="notice">There are more than this page reads. Narrow the search, or run <code>tenure history --at</code>.</p>`}
    </div>
    <${ClaimTable} label="Closed at this time" title="Closed by" scope=${scope} claims=${closures} />
    <${ClaimTable} label="Holders at this time" title="Holder" scope=${scope} claims=${sorted(grants)} />
    ${isFree && html`<${Neighbours} scope=${scope} period=${period} />`}
    <${ClaimTable} label="Waiters at this time" title="Waiter" scope=${scope} claims=${sorted(waits)} />`;
}

/** @param {{ scope: Scope, period: Period }} props */
function Neighbours({ scope, period }) {
  const query = { from: formatRfc3339(period.from), to: formatRfc3339(period.to) };
  const { body } = useHistoryReader("/v1/history/grants", scope, query, { isLive: false }, readNeighbours);
  return body && html`
    <${ClaimTable} label="Holder before" title="Holder before" scope=${scope} claims=${body.before} />
    <${ClaimTable} label="Holder after" title="Holder after" scope=${scope} claims=${body.after} />`;
}

/**
 * The last grant that ended before a period without holders, and the first one that began after it.
 * @param {Request} request
 * @param {Scope & Query} params
 * @returns {Promise<Answer & { before: Claim[], after: Claim[] }>}
 */
async function readNeighbours(request, { from, to, ...scope }) {
  const readGrant = (/** @type {Query} */ query) => readList(request, "/v1/history/grants", { ...scope, ...query }, { name: "grants", max: 1 });
  const after = await readGrant({ from });
  const { events } = await readList(request, "/v1/history", { ...scope, to, newest: true }, { name: "events", max: EVENTS_SEARCHED });
  const end = /** @type {LockEvent[]} */ (events).find(({ held_ms: held }) => held !== undefined);
  const before = end && (await readGrant({ fence: end.fence, from: formatRfc3339(new Date(end.time).getTime() - Number(end.held_ms) - 1), to }));
  return { ...after, before: before?.grants.map(claimOf) ?? [], after: after.grants.map(claimOf) };
}

/** @param {{ label: string, title: string, scope: Scope, claims: Claim[] }} props */
function ClaimTable({ label, title, scope, claims }) {
  const [rowsMax, setRowsMax] = useState(ROWS_SHOWN);
  if (!claims.length) return null;
  const [{ isWait }] = claims;
  const rows = claims.slice(0, rowsMax);
  /** @type {Column<Claim>[]} */
  const columns = [
    [title, ({ holder }) => html`<${ClientName} name=${holder} text=${scope.lock === undefined || isWait ? undefined : holder} />`, "main"],
    scope.lock === undefined && ["Lock", ({ lock }) => html`<${LockLink} lock=${lock} />`, "bare"],
    rows.some(({ user }) => user) && ["User", ({ user }) => user, isWait ? "fit minor" : "fit"],
    rows.some(({ permits, mode }) => permits || (mode !== "exclusive" && !scope.limit_name)) && ["Mode", describeMode, "fit"],
    [titlesOf(claims[0]).start, ({ began, from }) => began && formatDateTime(from), "fit"],
    [titlesOf(claims[0]).length, (claim) => claim.began && span(durationOf(claim, serverNow())), "fit"],
    ["Outcome", (claim) => html`<${Outcome} claim=${claim} />`, rows.some(({ by, reason }) => by || reason) ? "bare" : "bare corner"],
  ];
  const hidden = claims.length - rows.length;
  return html`<div class="moment-table" data-title=${label}>
    <${Table} label=${label} columns=${columns} rows=${rows} keyOf=${(/** @type {Claim} */ { key }) => key} />
    ${hidden > 0 && html`<p class="footnote">
      and ${number(hidden)} more ${rowsMax < ROWS_MAX && html`<button onClick=${() => setRowsMax(ROWS_MAX)}>Show more</button>`}
    </p>`}
  </div>`;
}
