"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Turns = void 0;
// "Turns" of docs/internals/retries.md.
const abort_js_1 = require("../abort.js");
const time_js_1 = require("../time.js");
const schedule_js_1 = require("./schedule.js");
const TURNS = 32;
/** Bounds the attempts that are under way. It knows each request by its schedule. */
class Turns {
    static #byName = new Map();
    #holders = new Set();
    #urgent = new Map();
    #others = new Map();
    #renewals = [];
    #servedAt = 0;
    /** Clients share their turns like their connections, since a program may make a client for each task. */
    static named(name) {
        if (!this.#byName.has(name))
            this.#byName.set(name, new Turns());
        return this.#byName.get(name);
    }
    /** Only renewals with similar timeouts share turns: at a silent server, a long timeout outlasts a short lease. */
    ofRenewals(timeout = Infinity) {
        const halvings = Math.max(Math.ceil(Math.log2(schedule_js_1.TIMEOUT_MS.first / timeout)), 0);
        return (this.#renewals[halvings] ??= new Turns());
    }
    get isCrowded() {
        return this.#holders.size > TURNS / 2;
    }
    /** Whether the request has a turn that others may soon need. */
    mustHurry(request) {
        return this.#holders.has(request) && this.isCrowded;
    }
    tryTake(request) {
        if (this.#holders.size < TURNS)
            this.#holders.add(request);
        return this.#holders.has(request);
    }
    /** Waits until the request has a turn, or no time left. */
    async queue(request, isUrgent, options) {
        const turn = new Promise((begin) => (isUrgent ? this.#urgent : this.#others).set(request, begin));
        request.startPatience();
        for (let since = (0, time_js_1.now)(); !this.#holders.has(request) && request.left > 0;) {
            await (0, abort_js_1.within)(request.left, [turn], options);
            request.postpone(Math.max(this.#servedAt - since, 0));
            since = Math.max(since, this.#servedAt);
        }
    }
    onServed() {
        this.#servedAt = (0, time_js_1.now)();
    }
    /** Passes on the request's turn, or takes it out of the queue. */
    leave(request) {
        if (this.#urgent.delete(request) || this.#others.delete(request) || !this.#holders.delete(request))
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
exports.Turns = Turns;
