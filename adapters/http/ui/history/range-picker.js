// The choice of a range: the usual ones by a button, and any other by its two ends.

import { html } from "../common/html.js";
import { span } from "../format.js";
import { useState } from "../vendor/preact.js";
import { MomentField } from "./moment-field.js";
import { readRange, setParams } from "./range.js";
import { serverNow } from "./requests.js";
import { DAY, formatAge, formatDateTime, formatMoment, formatRfc3339, HOUR, MINUTE, parseAge } from "./times.js";

/** @import { Range } from "./range.js" */

/** @type {[string, number][]} */
const PRESETS = [["5 min", 5 * MINUTE], ["1 h", HOUR], ["6 h", 6 * HOUR], ["24 h", DAY], ["7 d", 7 * DAY], ["30 d", 30 * DAY]];

/** @param {{ range: Range }} props */
export function RangePicker({ range }) {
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
    ${isOpen && html`<${RangeForm} range=${range} close=${() => setOpen(false)} />`}
  </div>`;
}

/**
 * The range in words, or why the address has none.
 * @param {{ range: Range }} props
 */
export function RangeTitle({ range: { from, to, age, query, problem } }) {
  const [start, end] = [from, to].map(formatDateTime);
  const shortEnd = end.slice(0, 10) === start.slice(0, 10) ? end.slice(11) : end;
  const zone = new Intl.DateTimeFormat("en", { timeZoneName: "short" }).formatToParts(to).find(({ type }) => type === "timeZoneName");
  const text = age ? `Last ${age === DAY ? "24 h" : span(age)}` : `${start} to ${query.to ? shortEnd : "now"}`;
  return html`<p class="range-title">${text} <span class="soft">· times in ${zone?.value}</span></p>
    ${problem && html`<p class="trouble" role="alert">${problem}</p>`}`;
}

/** @param {{ range: Range, close: () => void }} props */
function RangeForm({ range, close }) {
  const [from, setFrom] = useState(range.age ? `${formatAge(range.age)} ago` : formatMoment(range.from));
  const [to, setTo] = useState(range.query.to ? formatMoment(range.to) : "now");
  const [problem, setProblem] = useState("");
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    const chosen = readRange({ from: from.trim(), to: to.trim() }, serverNow());
    if (chosen.problem) return setProblem(chosen.problem);
    // A link shows the same period later and in another time zone, unless it ends at present.
    const endsNow = !to.trim() || parseAge(to) === 0;
    setParams(endsNow ? { from: chosen.query.from, to: undefined } : { from: formatRfc3339(chosen.from), to: formatRfc3339(chosen.to) });
    close();
  };
  return html`<form aria-label="Other range" onSubmit=${submit} onKeyDown=${(/** @type {KeyboardEvent} */ event) => event.key === "Escape" && close()}>
    <${MomentField} label="From" hint="yesterday 14:00" text=${from} onText=${setFrom} />
    <${MomentField} label="To" hint="now" text=${to} onText=${setTo} />
    ${problem && html`<p class="trouble" role="alert">${problem}</p>`}
    <button>Show the range</button>
  </form>`;
}
