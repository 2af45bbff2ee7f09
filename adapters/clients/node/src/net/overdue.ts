import { type Attempt, type Final, isFinal } from "./outcome.js";

/** The last attempt of a renewal that has timed out. It stays open, because its server may only be slow. */
export class Overdue {
    /** Empty, or a promise that resolves if that attempt ends the request. */
    answers: Promise<Final>[] = [];
    #attempt: Attempt | undefined;

    /** Keeps this attempt, and closes the one before it. */
    keep(attempt: Attempt): void {
        this.close();
        this.#attempt = attempt;
        this.answers = [new Promise((resolve) => void attempt.outcome.then((each) => isFinal(each) && resolve(each)))];
    }

    close(): void {
        this.#attempt?.close();
    }
}
