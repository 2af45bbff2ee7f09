// The search for locks by a part of their name, or of a client's. The server has no such filter, so
// the page reads a bounded number of locks.

/** @import { Lock, LockPage, Request } from "../../common/api.js" */

/** The most pages that one search reads. */
const PAGES_MAX = 10;

/** @param {string} text */
const normalized = (text) => text.normalize().toLowerCase();

/**
 * Finds the locks of a list that have each word of `text` in their name, or in that of a holder, its
 * user or owner, or a waiter. Letter case and quotes around a word do not matter.
 * @param {string} text
 * @param {string} listPath
 * @param {Request} request
 * @returns {Promise<LockPage & { stoppedAfter?: number }>} `stoppedAfter` locks, if there are more.
 */
export async function searchLocks(text, listPath, request) {
  const words = normalized(text).split(/\s+/).map((word) => word.replace(/^["'“‘]|["'”’]$/g, ""));
  /** @param {Lock} lock */
  const matches = ({ lock, holders, waiters }) => {
    const clients = [...holders.flatMap(({ holder, user, owner }) => [holder, user, owner]), ...waiters.map(({ holder }) => holder)];
    const names = normalized([lock, ...clients].join("\n"));
    return words.every((word) => names.includes(word));
  };
  const locks = [];
  let searched = 0;
  let path = listPath;
  for (let pages = 0; pages < PAGES_MAX; pages++) {
    /** @type {LockPage} */
    const page = await request(path);
    locks.push(...page.locks.filter(matches));
    searched += page.locks.length;
    if (!page.cursor) return { locks };
    path = `${listPath}&${new URLSearchParams({ cursor: page.cursor })}`;
  }
  return { locks, stoppedAfter: searched };
}
