// Deployments that compete for their locks: what the timeline in docs/ui shows.

import { setTimeout } from "node:timers/promises";

/** Each run: its lock, its holder, when it asks and how long it holds (in percent of the whole time), and how it ends. */
const RUNS = [
  ["api", "ci-4102", 2, 17],
  ["api", "ci-4105", 8, 13],
  ["api", "ci-4109", 21, 24, "forced"],
  ["api", "ci-4111", 36, 15],
  ["api", "hotfix-ines", 44, 15],
  ["api", "ci-4120", 79, 100],
  ["billing", "ci-4103", 5, 12],
  ["billing", "ci-4110", 27, 19, "expired"],
  ["billing", "ci-4113", 35, 20],
  ["billing", "ci-4119", 76, 14],
  ["database", "schema-bot", 11, 38],
  ["database", "nightly-backup", 30, 100],
  ["database", "schema-bot", 72, 100],
  ["website", "ci-4101", 1, 10],
  ["website", "ci-4107", 16, 11],
  ["website", "ci-4112", 38, 10],
  ["website", "ci-4115", 53, 14],
  ["website", "ci-4116", 58, 12],
  ["website", "ci-4122", 86, 10],
];
export const PREFIX = "rollout/";

/**
 * Plays the runs. Some still hold their lock, or wait for it, when it returns.
 * @param {import("./servers.mjs").Server} server
 * @param {number} totalMs
 */
export async function deploy(server, totalMs) {
  const [ci, ines] = [await server.tenure("user", "add", "ci", "--allow", "lock *"), await server.tenure("user", "add", "ines", "--admin")];
  const as = (key) => ({ authorization: `Bearer ${key}` });
  const ms = (percent) => Math.round((percent * totalMs) / 100);
  await Promise.all(RUNS.map(async ([name, holder, asksAt, holdsFor, end]) => {
    const path = `/v1/locks/${PREFIX}${name}`;
    const headers = as(holder.endsWith("ines") ? ines : ci);
    await setTimeout(ms(asksAt));
    const claim = { holder, wait: "1h", ttl: end === "expired" ? `${ms(holdsFor)}ms` : "1h" };
    const granted = server.ask("POST", path, claim, headers);
    // Such a run may still wait when the server stops.
    if (asksAt + holdsFor > 100) return void granted.catch(() => {});
    const { token, fence } = await granted;
    await setTimeout(ms(holdsFor));
    if (end === "forced") await server.ask("POST", `${path}:force-unlock`, { fence, hard: true, reason: "the runner hangs" }, as(ines));
    else if (!end) await server.ask("DELETE", path, {}, { ...headers, "lock-token": token });
  }));
}
