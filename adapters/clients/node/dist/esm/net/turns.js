import { readFileSync } from "node:fs";
import { within } from "../abort.js";
import { now } from "../time.js";
import { TIMEOUT_MS } from "./schedule.js";
const TURNS = 32;
let spareFiles;
const withSpareFile = new Set();
function fileLimit() {
    try {
        return Number(/open files +(\d+)/.exec(readFileSync("/proc/self/limits", "utf8"))[1]);
    }
    catch {
        return 8192;
    }
}
export class Turns {
    static #byName = new Map();
    #holders = new Set();
    #urgent = new Map();
    #others = new Map();
    #renewals = [];
    #servedAt = 0;
    static named(name) {
        if (!this.#byName.has(name))
            this.#byName.set(name, new Turns());
        return this.#byName.get(name);
    }
    ofRenewals(timeout = Infinity) {
        const halvings = Math.max(Math.ceil(Math.log2(TIMEOUT_MS.first / timeout)), 0);
        return (this.#renewals[halvings] ??= new Turns());
    }
    get isCrowded() {
        return this.#holders.size > TURNS / 2;
    }
    tryTakeSpareFile(request) {
        if (withSpareFile.size < (spareFiles ??= fileLimit() / 4))
            withSpareFile.add(request);
        return withSpareFile.has(request);
    }
    tryTake(request) {
        if (this.#holders.size < TURNS)
            this.#holders.add(request);
        return this.#holders.has(request);
    }
    async queue(request, isUrgent, options) {
        const queue = isUrgent ? this.#urgent : this.#others;
        const turn = new Promise((begin) => queue.set(request, begin));
        request.startPatience();
        for (let since = now(); queue.has(request) && request.left > 0;) {
            await within(request.left, [turn], options);
            request.postpone(Math.max(this.#servedAt - since, 0));
            since = Math.max(since, this.#servedAt);
        }
    }
    onServed() {
        this.#servedAt = now();
    }
    leave(request) {
        for (const each of [this.#urgent, this.#others, withSpareFile])
            each.delete(request);
        this.passOn(request);
    }
    passOn(request) {
        if (!this.#holders.delete(request))
            return;
        const queue = this.#urgent.size > 0 ? this.#urgent : this.#others;
        const [first] = queue;
        if (!first)
            return;
        const [next, begin] = first;
        queue.delete(next);
        this.#holders.add(next);
        begin();
    }
}
