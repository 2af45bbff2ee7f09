"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Turns = void 0;
// "Turns" of docs/internals/retries.md.
const node_fs_1 = require("node:fs");
const abort_js_1 = require("../abort.js");
const time_js_1 = require("../time.js");
const schedule_js_1 = require("./schedule.js");
const TURNS = 32;
let spareFiles;
/** The requests of all clients that have a spare file. */
const withSpareFile = new Set();
function fileLimit() {
    try {
        return Number(/open files +(\d+)/.exec((0, node_fs_1.readFileSync)("/proc/self/limits", "utf8"))[1]);
    }
    catch {
        return 8192; // macOS and Windows let Node.js open more
    }
}
/** Bounds the attempts that connect, or have no spare file. It knows each request by its schedule. */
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
    /** Waits until the request has a turn, or no time left. */
    async queue(request, isUrgent, options) {
        const queue = isUrgent ? this.#urgent : this.#others;
        const turn = new Promise((begin) => queue.set(request, begin));
        request.startPatience();
        for (let since = (0, time_js_1.now)(); queue.has(request) && request.left > 0;) {
            await (0, abort_js_1.within)(request.left, [turn], options);
            request.postpone(Math.max(this.#servedAt - since, 0));
            since = Math.max(since, this.#servedAt);
        }
    }
    onServed() {
        this.#servedAt = (0, time_js_1.now)();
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
exports.Turns = Turns;
