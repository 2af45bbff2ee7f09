// What an operator can do with the items of a work queue: retry or drop one, or all failed ones.

import { ActionButton, ActionDialog, sendChange } from "../../common/dialog.js";
import { html } from "../../common/html.js";
import { listPairs, quote } from "../../common/names.js";
import { isPermitted } from "../../common/permissions.js";
import { count } from "../../format.js";

/**
 * @import { Item } from "../../common/api.js"
 * @import { OpenDialog } from "../../common/hooks.js"
 * @typedef {typeof RETRY} Action
 */

const RETRY = { verb: "retry", label: "Retry", done: "Retried", isGrave: false, effect: "A retried item is ready at once, with a fresh count of attempts." };
const DROP = { verb: "drop", label: "Drop", done: "Dropped", isGrave: true, effect: "A dropped item is removed with its data. This cannot be undone." };
const WHERE_TO_CHECK = "The list of items shows what has changed.";

/** @param {string} queue */
export const queuePath = (queue) => `/v1/queues/${encodeURIComponent(queue)}`;

/** @param {Item} item */
export const mayChangeItem = ({ queue, channel }) => isPermitted("force", `{${[`_queue=${quote(queue)}`, listPairs(channel)].filter(Boolean).join(", ")}}`);

/**
 * The buttons for one item. An item that a worker has is left alone.
 * @param {{ item: Item, openDialog: OpenDialog }} props
 */
export function ItemActions({ item, openDialog }) {
  if (item.state === "taken" || !mayChangeItem(item)) return null;
  const actions = ["failed", "retrying"].includes(item.state) ? [RETRY, DROP] : [DROP];
  return actions.map((action) => html`<${ActionButton} label=${action.label} dialog=${ItemDialog} action=${action} item=${item} openDialog=${openDialog} />`);
}

/**
 * The buttons for all failed items that match `selector`.
 * @param {{ queue: string, selector?: string, openDialog: OpenDialog }} props
 */
export function FailedItemsActions({ queue, selector, openDialog }) {
  return [RETRY, DROP].map((action) => html`<${ActionButton} label="${action.label} all failed" kind=${action.isGrave ? "grave" : ""}
    dialog=${FailedItemsDialog} action=${action} queue=${queue} selector=${selector} openDialog=${openDialog} />`);
}

/** @param {{ action: Action, item: Item, onClose: () => void }} props */
function ItemDialog({ action, item, onClose }) {
  const path = `${queuePath(item.queue)}/items/${item.item}`;
  const change = action === DROP ? { method: "DELETE", path } : { path: `${path}:retry` };
  return html`<${ActionDialog} title=${html`${action.label} item ${item.item} of <span class="name">${item.queue}</span>?`}
    effect=${action.effect} confirmLabel="${action.label} the item" isGrave=${action.isGrave} dryRun=${change}
    perform=${() => sendChange(change).then(() => `${action.done} item ${item.item}.`)}
    describeRefusal=${(/** @type {string} */ reason) => `The item was not changed: ${reason}.`} whereToCheck=${WHERE_TO_CHECK} onClose=${onClose} />`;
}

/** @param {{ action: Action, queue: string, selector?: string, onClose: () => void }} props */
function FailedItemsDialog({ action, queue, selector, onClose }) {
  const path = `${queuePath(queue)}:${action.verb}`;
  const form = { ...(selector && { selector }), ...(action === DROP && { state: "failed" }) };
  let changed = 0;
  const perform = async () => {
    /** @type {{ items: string[], cursor?: string } | undefined} */
    let page;
    do {
      page = await sendChange({ path, form: { ...form, ...(page && { cursor: page.cursor }) } });
      changed += page?.items.length ?? 0;
    } while (page?.cursor);
    return `${action.done} ${count(changed, "item")}.`;
  };
  const effect = html`${selector && html`This applies to the channels that match <code>${selector}</code>. `}${action.effect}`;
  return html`<${ActionDialog} title=${html`${action.label} the failed items of <span class="name">${queue}</span>?`}
    effect=${effect} confirmLabel="${action.label} the items" isGrave=${action.isGrave} dryRun=${{ path, form }} perform=${perform}
    describeRefusal=${(/** @type {string} */ reason) => `Could not ${action.verb} all items: ${reason}.`} whereToCheck=${WHERE_TO_CHECK} onClose=${onClose} />`;
}
