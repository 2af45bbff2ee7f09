// Reads the grants, waits and closures of a period. In a large zone it prefers those that tell what happened.

import { claimOf, claimOfClosure, joinWaits } from "./claims.js";
import { readList, useHistoryReader } from "./requests.js";

/** @import { Request } from "../common/api.js" */
/** @import { Claim, ClaimBody, ClosureBody } from "./claims.js" */
/** @import { Answer, Query, Result, Scope } from "./requests.js" */
/**
 * @typedef {object} Claims
 * @property {Claim[]} grants
 * @property {Claim[]} waits
 * @property {Claim[]} closures
 * @property {boolean} lacksClosures whether there are more than were read
 * @property {boolean} lacksUnchanged whether grants that span the whole period may be left out
 * @property {number} [grantsUntil] the start of the last grant that was read, if more follow
 * @property {number} [waitsUntil] the same for waits
 */

/** With more grants than this, those that began or ended in the period come first. */
const GRANTS_MAX = 1000;
const CHANGED_GRANTS_MAX = 2000;
const WAITS_MAX = 1000;
const CLOSURES_MAX = 1000;
/** How many locks with waits are then asked for their holders, and for how many each. */
const CONTENDED_LOCKS_MAX = 8;
const HOLDERS_MAX = 100;

/**
 * @param {Scope} scope
 * @param {Query | undefined} query
 * @param {boolean} isLive
 * @returns {Result<Claims>}
 */
export const usePastClaims = (scope, query, isLive) => useHistoryReader("/v1/history/grants", scope, query, { isLive }, readClaims);

/**
 * @param {Request} request
 * @param {Scope & Query} params
 * @returns {Promise<Claims & Answer>}
 */
async function readClaims(request, params) {
  /** @type {Answer[]} */
  const answers = [];
  /** @type {(name: "grants" | "waits", max: number, changes?: Query) => Promise<{ claims: Claim[], until?: number }>} */
  const read = async (name, max, changes) => {
    const answer = await readList(request, `/v1/history/${name}`, { ...params, ...changes }, { name, max });
    answers.push(answer);
    const claims = /** @type {ClaimBody[]} */ (answer[name]).map(claimOf);
    return { claims, until: answer.hasMore ? (claims.at(-1)?.from ?? 0) : undefined };
  };
  const first = await read("grants", GRANTS_MAX);
  const waits = await read("waits", WAITS_MAX);
  const closed = await readList(request, "/v1/history/closures", params, { name: "closures", max: CLOSURES_MAX })
    // During an upgrade, a server that lacks this route may answer.
    .catch((problem) => (problem.status === 404 ? { closures: [], hasMore: true } : Promise.reject(problem)));
  const lists = [first];
  const start = Date.parse(answers[0].period.from ?? answers[0].now);
  // Grants are listed by fence, so those from before the period come first.
  const lacksUnchanged = first.until !== undefined && first.until <= start;
  if (first.until !== undefined) lists.push(await read("grants", CHANGED_GRANTS_MAX, { changed: true }));
  const grantsUntil = lists.at(-1)?.until;
  if (lacksUnchanged && params.lock === undefined) {
    for (const lock of mostContended(waits.claims, start)) {
      lists.push(await read("grants", HOLDERS_MAX, { lock, prefix: undefined, labels: undefined, limit_name: undefined, reserved: true }));
    }
  }
  const grants = [...new Map(lists.flatMap(({ claims }) => claims).map((claim) => [claim.key, claim])).values()];
  const answer = answers.find(({ complete }) => !complete) ?? answers[0];
  const selected = params.lock && ((grants[0] ?? waits.claims[0])?.lock ?? params.lock);
  const closures = /** @type {ClosureBody[]} */ (closed.closures).map((closure) => claimOfClosure(closure, selected));
  return { ...answer, grants, waits: joinWaits(waits.claims, Boolean(params.labels)), closures, lacksClosures: Boolean(closed.hasMore), lacksUnchanged, grantsUntil, waitsUntil: waits.until };
}

/**
 * The locks with the most waits, counting first those that began or ended after `start`.
 * @param {Claim[]} waits
 * @param {number} start
 */
function mostContended(waits, start) {
  const changes = (/** @type {Claim[]} */ claims) => claims.filter(({ from, ended }) => from >= start || ended).length;
  return [...Map.groupBy(waits, ({ lock }) => lock)]
    .sort(([, one], [, other]) => changes(other) - changes(one) || other.length - one.length)
    .slice(0, CONTENDED_LOCKS_MAX)
    .map(([lock]) => lock);
}
