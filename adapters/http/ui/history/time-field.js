// A field for a time. The server reads what is typed into it, so that all faces know the same forms.

import { html } from "../common/html.js";
import { useEffect, useRef, useState } from "../vendor/preact.js";
import { requestOnce } from "./requests.js";
import { TIME_ZONE } from "./times.js";

/** @import { Period } from "./range.js" */
/** @import { Scope } from "./requests.js" */

/** @param {{ label: string, hint: string, text: string, onText: (text: string) => void }} props */
export function TimeField({ label, hint, text, onText }) {
  const onInput = (/** @type {{ currentTarget: HTMLInputElement }} */ event) => onText(event.currentTarget.value);
  return html`<label class="time-field"><span>${label}</span>
    <input type="text" value=${text} placeholder=${hint} onInput=${onInput} autocomplete="off" autocapitalize="off" spellcheck="false" />
  </label>`;
}

/**
 * `readTimes` asks the server which period some typed times mean. It gives none if the server refuses
 * them, which sets `problem`, or if the question was superseded.
 * @param {Scope} scope
 */
export function useTimeReader(scope) {
  const [problem, setProblem] = useState("");
  const latest = useRef(0);
  const reset = () => {
    latest.current++;
    setProblem("");
  };
  useEffect(() => () => void latest.current++, []);
  /** @type {(times: { at?: string, from?: string, to?: string }) => Promise<Partial<Period> | undefined>} */
  const readTimes = async (times) => {
    const own = ++latest.current;
    const { body, problem: refusal } = await requestOnce("/v1/history", scope, { ...times, time_zone: TIME_ZONE, limit: 1 });
    if (own !== latest.current) return undefined;
    setProblem(refusal ? `Cannot use ${times.at ? `“${times.at.trim()}”` : "this range"}: ${refusal.message}` : "");
    const parse = (/** @type {string | undefined} */ time) => (time ? Date.parse(time) : undefined);
    return body && { from: parse(body.period.from), to: parse(body.period.to) };
  };
  return { problem, readTimes, reset };
}
