// The folders of locks. A path has no hierarchy for the server, so the page finds them by the
// slashes in names.

import { withParams } from "../../ask.js";
import { PAGE_MAX, useAnswer } from "../../common/api.js";
import { blockedClients } from "../../common/claims.js";
import { html } from "../../common/html.js";
import { folderRoute, pathOf, quote, viewRoute } from "../../common/names.js";
import { count, number } from "../../format.js";
import { useState } from "../../vendor/preact.js";

/**
 * @import { LockPage, Request } from "../../common/api.js"
 * @typedef {{ path: string, locks: number, waiting: number, hasMore: boolean }} Folder
 */

/** The most requests for one list of folders. */
const REQUESTS_MAX = 5;
const REFRESH_SECONDS = 5;
/** How many folders are shown until the user asks for all. */
const FOLDERS_SHOWN = 12;

/**
 * Reads the folders directly below `prefix`. If a page ends inside a folder, the next one begins
 * after that folder, so that a large folder hides no other.
 * @param {string} prefix
 * @param {string} listPath
 * @param {Request} request
 */
async function readFolders(prefix, listPath, request) {
  /** @type {Map<string, Folder>} */
  const folders = new Map();
  let selector = "_path = any";
  for (let requests = 0; requests < REQUESTS_MAX; requests++) {
    /** @type {LockPage} */
    const page = await request(`${listPath}&${new URLSearchParams({ selector })}`);
    for (const row of page.locks) {
      const { lock } = row;
      const name = pathOf(lock) ?? "";
      const path = name.slice(0, name.indexOf("/", prefix.length) + 1);
      selector = `_path > ${quote(name)}`;
      if (!path) continue;
      const folder = folders.get(path) ?? { path, locks: 0, waiting: 0, hasMore: false };
      folder.locks += 1;
      folder.waiting += blockedClients(row);
      folder.hasMore = Boolean(page.cursor) && lock === page.locks.at(-1)?.lock;
      folders.set(path, folder);
      // "0" is the character after "/".
      selector = `_path >= ${quote(`${path.slice(0, -1)}0`)}`;
    }
    if (!page.cursor) return { folders: [...folders.values()], isComplete: true };
  }
  return { folders: [...folders.values()], isComplete: false };
}

/**
 * The folders below a prefix, those with waiting clients first.
 * @param {{ prefix: string }} props
 */
export function Folders({ prefix }) {
  const [showsAll, setShowsAll] = useState(false);
  const { body } = useAnswer(withParams("/v1/locks", { prefix, limit: PAGE_MAX, stale: true }), {
    seconds: REFRESH_SECONDS,
    followsEvents: false,
    read: (path, request) => readFolders(prefix, path, request),
  });
  if (!body || (body.isComplete && !body.folders.length)) return null;
  const folders = body.folders.toSorted((a, b) => b.waiting - a.waiting);
  const shown = showsAll ? folders : folders.slice(0, FOLDERS_SHOWN);
  return html`<nav class="chips folders" aria-label="Folders">
    ${shown.map(({ path, locks, waiting, hasMore }) => html`<a key=${path} href=${folderRoute(path)}>
      <span class="name">${path.slice(prefix.lastIndexOf("/") + 1)}</span> <span class="soft">${hasMore ? `${number(locks)}+ locks` : count(locks, "lock")}</span>
      ${waiting > 0 && html` <span class="warning">${number(waiting)} waiting</span>`}
    </a>`)}
    ${shown.length < folders.length && html`<button onClick=${() => setShowsAll(true)}>${count(folders.length - shown.length, "more folder")}</button>`}
    ${!body.isComplete && html`<p class="soft">There are too many locks to find all folders. Type the first letters of one in “Begins with”.</p>`}
  </nav>`;
}

/**
 * Links to all locks, and to each folder that contains `path`.
 * @param {{ path: string }} props
 */
export function FolderTrail({ path }) {
  const folders = [...path.matchAll(/[^/]*\//g)];
  return html`<nav class="trail" aria-label="Parent folders"><a href=${viewRoute("locks")}>Locks</a>
    ${folders.map(({ 0: name, index }) => html`<a href=${folderRoute(path.slice(0, index + name.length))}>${name}</a>`)}
  </nav>`;
}
