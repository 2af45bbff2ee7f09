// A time of day that a test sets for its servers. Their other clocks stay as they are, so leases and
// waits take real time.

import { execFileSync } from "node:child_process";
import { mkdtempSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** The shift in milliseconds is the target of a symbolic link, because that can be replaced atomically. */
const LIBRARY_SOURCE = `
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
  char shift[32] = {0};
  int result = syscall(SYS_clock_gettime, clock, time);
  if (result == 0 && clock == CLOCK_REALTIME && readlink(getenv("CLOCK_SHIFT"), shift, sizeof shift - 1) > 0) {
    long long nanos = time->tv_sec * 1000000000LL + time->tv_nsec + atoll(shift) * 1000000;
    time->tv_sec = nanos / 1000000000;
    time->tv_nsec = nanos % 1000000000;
  }
  return result;
}`;

export class WallClock {
  #folder = mkdtempSync(join(tmpdir(), "tenure-clock-"));
  #shift = 0;
  /** The environment of a process that reads this clock. */
  env = { LD_PRELOAD: join(this.#folder, "clock.so"), CLOCK_SHIFT: join(this.#folder, "shift") };

  /** @param {number} time in milliseconds since 1970 */
  constructor(time) {
    execFileSync("cc", ["-shared", "-fPIC", "-xc", "-", "-o", this.env.LD_PRELOAD], { input: LIBRARY_SOURCE });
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
