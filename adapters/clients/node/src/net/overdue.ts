import { type Attempt, type Final, isFinal } from "./outcome.js";
import type { Server } from "./server.js";

/** Up to two attempts of a renewal that have timed out. They stay open, because their servers may only be slow. */
export class Overdue {
    readonly #open: { attempt: Attempt; server: Server; answer: Promise<Final> }[] = [];

    /** Each resolves if its attempt ends the request. */
    get answers(): Promise<Final>[] {
        return this.#open.map(({ answer }) => answer);
    }

    /** The oldest stays until its server times out again: on a slow network, the others must first connect. */
    keep(attempt: Attempt, server: Server): void {
        for (const each of this.#open.splice(this.#open[0]?.server === server ? 0 : 1)) each.attempt.close();
        const answer = new Promise<Final>((resolve) => void attempt.outcome.then((it) => isFinal(it) && resolve(it)));
        this.#open.push({ attempt, server, answer });
    }

    close(): void {
        for (const { attempt } of this.#open) attempt.close();
    }
}
