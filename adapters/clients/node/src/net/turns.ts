// "Turns" of docs/internals/retries.md.
import { readFileSync } from "node:fs";
import { type WaitOptions, within } from "../abort.js";
import { now } from "../time.js";
import { type Schedule, TIMEOUT_MS } from "./schedule.js";

const TURNS = 32;
let spareFiles: number | undefined;
/** The requests of all clients that have a spare file. */
const withSpareFile = new Set<Schedule>();

function fileLimit(): number {
    try {
        return Number(/open files +(\d+)/.exec(readFileSync("/proc/self/limits", "utf8"))![1]);
    } catch {
        return 8192; // macOS and Windows let Node.js open more
    }
}

/** Bounds the attempts that connect, or have no spare file. It knows each request by its schedule. */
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

    tryTakeSpareFile(request: Schedule): boolean {
        if (withSpareFile.size < (spareFiles ??= fileLimit() / 4)) withSpareFile.add(request);
        return withSpareFile.has(request);
    }

    tryTake(request: Schedule): boolean {
        if (this.#holders.size < TURNS) this.#holders.add(request);
        return this.#holders.has(request);
    }

    /** Waits until the request has a turn, or no time left. */
    async queue(request: Schedule, isUrgent: boolean, options: WaitOptions): Promise<void> {
        const queue = isUrgent ? this.#urgent : this.#others;
        const turn = new Promise<void>((begin) => queue.set(request, begin));
        request.startPatience();
        for (let since = now(); queue.has(request) && request.left > 0;) {
            await within(request.left, [turn], options);
            request.postpone(Math.max(this.#servedAt - since, 0));
            since = Math.max(since, this.#servedAt);
        }
    }

    onServed(): void {
        this.#servedAt = now();
    }

    leave(request: Schedule): void {
        for (const each of [this.#urgent, this.#others, withSpareFile]) each.delete(request);
        this.passOn(request);
    }

    passOn(request: Schedule): void {
        if (!this.#holders.delete(request)) return;
        const queue = this.#urgent.size > 0 ? this.#urgent : this.#others;
        const [first] = queue;
        if (!first) return;
        const [next, begin] = first;
        queue.delete(next);
        this.#holders.add(next);
        begin();
    }
}
