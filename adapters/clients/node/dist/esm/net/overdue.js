import { isFinal } from "./outcome.js";
export class Overdue {
    #open = [];
    get answers() {
        return this.#open.map(({ answer }) => answer);
    }
    keep(attempt, server) {
        for (const each of this.#open.splice(this.#open[0]?.server === server ? 0 : 1))
            each.attempt.close();
        const answer = new Promise((resolve) => void attempt.outcome.then((it) => isFinal(it) && resolve(it)));
        this.#open.push({ attempt, server, answer });
    }
    close() {
        for (const { attempt } of this.#open)
            attempt.close();
    }
}
