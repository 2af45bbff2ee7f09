// "Turns" of docs/internals/retries.md.
import { type WaitOptions, within } from "../abort.js";
import { now } from "../time.js";
import { type Schedule, TIMEOUT_MS } from "./schedule.js";

const TURNS = 32;

/** Bounds the attempts that are under way. It knows each request by its schedule. */
export class Turns {
    static readonly #byName = new Map<string, Turns>();
    readonly #holders = new Set<Schedule>();
    readonly #urgent = new Map<Schedule, () => void>();
    readonly #others = new Map<Schedule, () => void>();
    readonly #renewals: Turns[] = [];
    #servedAt = 0;

    /** Clients share their turns like their connections, since a program may make a client for each task. */
    static named(name: string): Turns {
        if (!this.#byName.has(name)) this.#byName.set(name, new Turns());
        return this.#byName.get(name)!;
    }

    /** Only renewals with similar timeouts share turns: at a silent server, a long timeout outlasts a short lease. */
    ofRenewals(timeout = Infinity): Turns {
        const halvings = Math.max(Math.ceil(Math.log2(TIMEOUT_MS.first / timeout)), 0);
        return (this.#renewals[halvings] ??= new Turns());
    }

    get isCrowded(): boolean {
        return this.#holders.size > TURNS / 2;
    }

    /** Whether the request has a turn that others may soon need. */
    mustHurry(request: Schedule): boolean {
        return this.#holders.has(request) && this.isCrowded;
    }

    tryTake(request: Schedule): boolean {
        if (this.#holders.size < TURNS) this.#holders.add(request);
        return this.#holders.has(request);
    }

    /** Waits until the request has a turn, or no time left. */
    async queue(request: Schedule, isUrgent: boolean, options: WaitOptions): Promise<void> {
        const turn = new Promise<void>((begin) => (isUrgent ? this.#urgent : this.#others).set(request, begin));
        request.startPatience();
        for (let since = now(); !this.#holders.has(request) && request.left > 0;) {
            await within(request.left, [turn], options);
            request.postpone(Math.max(this.#servedAt - since, 0));
            since = Math.max(since, this.#servedAt);
        }
    }

    onServed(): void {
        this.#servedAt = now();
    }

    /** Passes on the request's turn, or takes it out of the queue. */
    leave(request: Schedule): void {
        if (this.#urgent.delete(request) || this.#others.delete(request) || !this.#holders.delete(request)) return;
        const queue = this.#urgent.size > 0 ? this.#urgent : this.#others;
        const [first] = queue;
        if (!first) return;
        const [next, begin] = first;
        queue.delete(next);
        this.#holders.add(next);
        begin();
    }
}
