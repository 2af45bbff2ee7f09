import { now } from "../time.js";
export const TIMEOUT_MS = { first: 2000, most: 20_000 };
const PAUSE_MS = { first: 50, most: 500 };
export class Schedule {
    #limits;
    #timeout;
    #end;
    #pause = PAUSE_MS.first;
    #round = [];
    constructor(limits) {
        this.#limits = limits;
        this.#timeout = limits.timeout;
        this.#end = limits.deadline;
    }
    get timeout() {
        return this.#timeout;
    }
    get left() {
        return this.#end - now();
    }
    onServerHealthy() {
        this.#end = this.#limits.deadline;
    }
    startPatience() {
        this.#end = Math.min(this.#end, now() + this.#limits.patience);
    }
    onFailure(failure, servers) {
        this.startPatience();
        if (this.#round.push(failure) < servers)
            return 0;
        if (this.#round.some(({ kind }) => kind === "timeout"))
            this.#timeout = Math.min(this.#timeout * 2, TIMEOUT_MS.most);
        const requested = Math.max(...this.#round.map(({ retryAfter = 0 }) => retryAfter));
        const pause = Math.max(this.#pause * (0.5 + Math.random() / 2), Math.min(requested, this.#timeout));
        this.#pause = Math.min(this.#pause * 2, PAUSE_MS.most);
        this.#round = [];
        return Math.min(pause, this.left);
    }
}
