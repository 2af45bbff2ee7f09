// The inputs for the length of a booking.

import { RequiredInput } from "../../common/dialog.js";
import { html } from "../../common/html.js";
import { span } from "../../format.js";
import { DAY, formatExactly, HOUR, MINUTE } from "../../history/times.js";
import { useState } from "../../vendor/preact.js";

const DURATIONS = [HOUR, 4 * HOUR, DAY, 3 * DAY, 7 * DAY];
const LEASE_MAX = 30 * DAY;

/**
 * The field `end`: a usual duration after `baseMs` from now, or any minute.
 * @param {{ label: string, baseMs?: number, maxMs?: number }} props
 */
export function EndInput({ label, baseMs = 0, maxMs = LEASE_MAX }) {
  const [openedAt] = useState(Date.now());
  const after = (/** @type {number} */ ms) => formatExactly(openedAt + Math.min(LEASE_MAX, baseMs + ms)).slice(0, 16).replace(" ", "T");
  return html`<${DurationChoice} title=${label} durations=${DURATIONS.filter((ms) => ms < maxMs)} format=${after}
    label="Until" name="end" type="datetime-local" min=${after(MINUTE)} max=${after(maxMs)} />`;
}

/** The field `hours`, for a booking whose start is unknown. */
export const HoursInput = () => html`<${DurationChoice} title="For" durations=${DURATIONS} format=${(/** @type {number} */ ms) => String(ms / HOUR)}
  label="Hours" name="hours" type="number" step="any" min="0.1" max=${LEASE_MAX / HOUR} />`;

/** @param {{ title: string, durations: number[], format: (ms: number) => string }} props The others are those of the input that the buttons fill in. */
function DurationChoice({ title, durations, format, ...input }) {
  const [value, setValue] = useState(format(durations[1] ?? durations[0] ?? 2 * MINUTE));
  return html`<div class="booking-end">
    ${durations.length > 1 && html`<div class="field" role="group" aria-labelledby="duration-label"><span id="duration-label">${title}</span>
      <div class="segments">${durations.map((ms) => html`<button type="button" aria-pressed=${value === format(ms)} onClick=${() => setValue(format(ms))}>${span(ms)}</button>`)}</div>
    </div>`}
    <${RequiredInput} ...${input} value=${value} onInput=${(/** @type {{ target: HTMLInputElement }} */ event) => setValue(event.target.value)} />
  </div>`;
}
