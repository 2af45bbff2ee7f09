// The link to the page of an item.

import { html } from "../../common/html.js";
import { queueRoute, reservedText } from "../../common/names.js";

/** @param {{ item: string, queue?: string, lock?: string }} props `lock` is that of the item's channel, and names the queue */
export function ItemLink({ item, lock = "", queue = reservedText(lock, "_queue") }) {
  return queue === undefined ? item : html`<a class="name" href=${queueRoute(queue, { item })}>${item}</a>`;
}
