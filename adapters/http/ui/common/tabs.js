// The links to the views. A phone shows the first four, and the others under "More".

import { useRef } from "../vendor/preact.js";
import { html } from "./html.js";
import { viewRoute } from "./names.js";

const TABS_ON_A_PHONE = 4;

/** @param {{ views: [view: string, title: string][], current: string }} props */
export function Tabs({ views, current }) {
  const menu = useRef(/** @type {HTMLElement | null} */ (null));
  /** @param {[string, string]} tab */
  const link = ([view, title]) => html`<a key=${view} href=${viewRoute(view)} aria-current=${view === current ? "page" : undefined}>${title}</a>`;
  const others = views.slice(TABS_ON_A_PHONE);
  return html`<nav aria-label="Views">
    ${views.slice(0, TABS_ON_A_PHONE).map(link)}
    <button class="more" popovertarget="more-views" aria-current=${others.some(([view]) => view === current)}>More</button>
    <div id="more-views" popover="auto" ref=${menu} onClick=${() => menu.current?.togglePopover(false)}>${others.map(link)}</div>
  </nav>`;
}
