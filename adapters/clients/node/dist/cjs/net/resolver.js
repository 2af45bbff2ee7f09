"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.HostName = void 0;
// The IP addresses of host names. All clients of a process share them.
const node_dns_1 = require("node:dns");
const node_fs_1 = require("node:fs");
const node_net_1 = require("node:net");
const abort_js_1 = require("../abort.js");
const address_js_1 = require("../settings/address.js");
const time_js_1 = require("../time.js");
/** The least time between two lookups of a name. */
const INTERVAL_MS = { usual: 60_000, afterFailure: 1000 };
/** The system's resolver runs in libuv's threads. After this time they may be full of the program's work. */
const STALL_MS = 500;
const known = new Map();
class HostName {
    #name;
    #ips = [];
    #began = -Infinity;
    /** The last resolution. */
    #resolution = Promise.resolve();
    #isResolving = false;
    /** The call of the system's resolver that is under way. */
    #lookup;
    #listeners = new Set();
    static of(url) {
        const hostname = (0, address_js_1.hostOf)(url);
        const name = known.get(hostname) ?? new HostName(hostname);
        known.set(hostname, name);
        return name;
    }
    constructor(name) {
        this.#name = name;
        if (!(0, node_net_1.isIP)(name))
            return;
        this.#ips = [name];
        this.#began = Infinity;
    }
    /** The last result, which is empty at first. */
    get ips() {
        return this.#ips;
    }
    /** Resolves when no resolution is under way. */
    get settled() {
        return this.#resolution.catch(() => { });
    }
    /** Calls `listener` when a later result has a new address. Returns a function that ends this. */
    onNewAddress(listener) {
        this.#listeners.add(listener);
        return () => this.#listeners.delete(listener);
    }
    /** Resolves the name in the background, unless its result is recent. */
    refresh() {
        this.#resolveAfter(INTERVAL_MS.usual);
    }
    /** Waits until there is a result. Rejects if the name cannot be resolved. */
    async resolved() {
        if (this.#ips.length > 0)
            return;
        this.onFailure();
        await this.#resolution;
    }
    /** Resolves the name again, in the background. */
    onFailure() {
        this.#resolveAfter(INTERVAL_MS.afterFailure);
    }
    #resolveAfter(interval) {
        if (this.#isResolving || (0, time_js_1.now)() < this.#began + interval)
            return;
        this.#began = (0, time_js_1.now)();
        this.#isResolving = true;
        this.#resolution = this.#resolve().finally(() => (this.#isResolving = false));
        this.#resolution.catch(() => { }); // the last result stays
    }
    async #resolve() {
        const lookup = (this.#lookup ??= this.#askSystem().finally(() => (this.#lookup = undefined)));
        if (await (0, abort_js_1.within)(STALL_MS, [lookup], { background: true }))
            return;
        const spare = await Promise.race([lookup, resolveWithoutThreads(this.#name)]);
        if (spare !== true && spare.length > 0)
            this.#keep(spare);
        else
            await lookup;
    }
    async #askSystem() {
        const found = await node_dns_1.promises.lookup(this.#name, { all: true, hints: node_dns_1.ADDRCONFIG });
        this.#keep([...new Set(found.map(({ address }) => address))]);
        return true;
    }
    #keep(ips) {
        const hasNew = this.#ips.length > 0 && ips.some((ip) => !this.#ips.includes(ip));
        this.#ips = ips;
        if (hasNew)
            for (const listener of this.#listeners)
                listener();
    }
}
exports.HostName = HostName;
/** Asks the hosts file and then DNS. It knows no search domains, so it is only the second choice. */
async function resolveWithoutThreads(name) {
    const listed = hostsFile().flatMap(([ip = "", ...names]) => ((0, node_net_1.isIP)(ip) && names.includes(name) ? [ip] : []));
    if (listed.length > 0)
        return [...new Set(listed)];
    const resolver = new node_dns_1.promises.Resolver({ timeout: 1000, tries: 2 });
    const answers = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)]);
    return answers.flatMap((answer) => (answer.status === "fulfilled" ? answer.value : []));
}
/** The words of each line. */
function hostsFile() {
    try {
        const lines = (0, node_fs_1.readFileSync)("/etc/hosts", "utf8").toLowerCase().replace(/#.*/g, "").split("\n");
        return lines.map((line) => line.trim().split(/\s+/));
    }
    catch {
        return [];
    }
}
