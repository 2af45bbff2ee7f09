// A text field for a moment.

import { html } from "../common/html.js";

/** @param {{ label: string, hint: string, text: string, onText: (text: string) => void }} props */
export function MomentField({ label, hint, text, onText }) {
  const onInput = (/** @type {{ currentTarget: HTMLInputElement }} */ event) => onText(event.currentTarget.value);
  return html`<label class="moment-field"><span>${label}</span>
    <input type="text" value=${text} placeholder=${hint} onInput=${onInput} autocomplete="off" autocapitalize="off" spellcheck="false" />
  </label>`;
}
