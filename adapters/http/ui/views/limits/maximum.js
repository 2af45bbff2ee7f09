// The maximum of a limit, with the period of a rate.

import { number } from "../../format.js";

/** @type {[string, number][]} */
const UNITS = [["h", 3_600_000], ["m", 60_000], ["s", 1000]];

/**
 * `3`, `none`, or for a rate `100 per 1m`. The period is exact, and written as `--per` takes it.
 * @param {{ max: number | null, per_ms?: number }} limit
 */
export function describeMaximum({ max, per_ms: period }) {
  if (max === null) return "none";
  if (period === undefined) return number(max);
  const [unit, length] = UNITS.find(([, ms]) => period % ms === 0) ?? ["ms", 1];
  return `${number(max)} per ${period / length}${unit}`;
}
