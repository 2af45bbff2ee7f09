// A time of day that a test sets for its servers. Their other clocks stay as they are, so leases and
// waits take real time.

import { execFileSync } from "node:child_process";
import { mkdtempSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export class WallClock {
  #folder = mkdtempSync(join(tmpdir(), "tenure-clock-"));
  #shift = 0;
  /** The environment of a process that reads this clock. */
  env = { LD_PRELOAD: join(this.#folder, "clock.so"), CLOCK_SHIFT: join(this.#folder, "shift") };

  /** @param {number} time in milliseconds since 1970 */
  constructor(time) {
    execFileSync("cc", ["-shared", "-fPIC", join(import.meta.dirname, "shifted_clock.c"), "-o", this.env.LD_PRELOAD]);
    this.set(time);
  }

  now() {
    return Date.now() + this.#shift;
  }

  /** @param {number} time The clock runs on from there. */
  set(time) {
    this.#shift = time - Date.now();
    const next = `${this.env.CLOCK_SHIFT}.next`;
    symlinkSync(String(this.#shift), next);
    renameSync(next, this.env.CLOCK_SHIFT);
  }

  remove() {
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
