// The choice of a range: the usual ones by a button, and any other by its two ends.

import { html } from "../common/html.js";
import { span } from "../format.js";
import { useState } from "../vendor/preact.js";
import { setParams } from "./range.js";
import { serverNow } from "./requests.js";
import { TimeField, useTimeReader } from "./time-field.js";
import { DAY, formatAge, formatDateTime, formatMoment, formatPeriod, formatRfc3339, HOUR, MINUTE, parseAge, zoneName } from "./times.js";

/** @import { Range } from "./range.js" */
/** @import { Scope } from "./requests.js" */

/** @type {[string, number][]} */
const PRESETS = [["5 min", 5 * MINUTE], ["1 h", HOUR], ["6 h", 6 * HOUR], ["24 h", DAY], ["7 d", 7 * DAY], ["30 d", 30 * DAY]];

/** @param {{ scope: Scope, range: Range }} props */
export function RangePicker({ scope, range }) {
  const [isOpen, setOpen] = useState(false);
  const choose = (/** @type {number} */ age) => {
    setOpen(false);
    setParams({ from: formatAge(age), to: undefined });
  };
  return html`<div class="range-picker">
    <div class="segments" role="group" aria-label="Range">
      ${PRESETS.map(([title, age]) => html`<button aria-pressed=${range.age === age} onClick=${() => choose(age)}>${title}</button>`)}
      <button aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>Other</button>
    </div>
    ${isOpen && html`<${RangeForm} scope=${scope} range=${range} close=${() => setOpen(false)} />`}
  </div>`;
}

/**
 * The range in words, or why the address has none.
 * @param {{ range: Range }} props
 */
export function RangeTitle({ range: { from, to, age, query, problem } }) {
  const text = age ? `Last ${age === DAY ? "24 h" : span(age)}` : query.to ? formatPeriod({ from, to }, { hasEnd: true }) : `${formatDateTime(from)} to now`;
  return html`<p class="range-title">${text} <span class="soft">· times in ${zoneName(to)}</span></p>
    ${problem && html`<p class="trouble" role="alert">${problem}</p>`}`;
}

/** @param {{ scope: Scope, range: Range, close: () => void }} props */
function RangeForm({ scope, range, close }) {
  const [from, setFrom] = useState(range.age ? `${formatAge(range.age)} ago` : formatMoment(range.from));
  const [to, setTo] = useState(range.query.to ? formatMoment(range.to) : "now");
  const { problem, readTimes } = useTimeReader(scope);
  const submit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    const period = await readTimes({ from: from.trim(), to: to.trim() });
    if (!period) return;
    // A link shows the same period later and in another time zone, unless it is an age up to the present.
    const end = period.to !== undefined && period.to < serverNow() ? formatRfc3339(period.to) : undefined;
    const age = !end && parseAge(from.trim().replace(/^(now)?-| ago$/, ""));
    setParams({ from: age ? formatAge(age) : period.from === undefined ? undefined : formatRfc3339(period.from), to: end });
    close();
  };
  return html`<form aria-label="Other range" onSubmit=${submit} onKeyDown=${(/** @type {KeyboardEvent} */ event) => event.key === "Escape" && close()}>
    <${TimeField} label="From" hint="yesterday 14:00" text=${from} onText=${setFrom} />
    <${TimeField} label="To" hint="now" text=${to} onText=${setTo} />
    ${problem && html`<p class="trouble" role="alert">${problem}</p>`}
    <button>Show the range</button>
  </form>`;
}
