import { ADDRCONFIG, promises as dns } from "node:dns";
import { readFileSync } from "node:fs";
import { isIP } from "node:net";
import { within } from "../abort.js";
import { hostOf } from "../settings/address.js";
import { now } from "../time.js";
const INTERVAL_MS = { usual: 60_000, afterFailure: 1000 };
const STALL_MS = 500;
const known = new Map();
export class HostName {
    #name;
    #ips = [];
    #began = -Infinity;
    #resolution = Promise.resolve();
    #isResolving = false;
    #lookup;
    #listeners = new Set();
    static of(url) {
        const hostname = hostOf(url);
        const name = known.get(hostname) ?? new HostName(hostname);
        known.set(hostname, name);
        return name;
    }
    constructor(name) {
        this.#name = name;
        if (!isIP(name))
            return;
        this.#ips = [name];
        this.#began = Infinity;
    }
    get ips() {
        return this.#ips;
    }
    get settled() {
        return this.#resolution.catch(() => { });
    }
    onNewAddress(listener) {
        this.#listeners.add(listener);
        return () => this.#listeners.delete(listener);
    }
    refresh() {
        this.#resolveAfter(INTERVAL_MS.usual);
    }
    async resolved() {
        if (this.#ips.length > 0)
            return;
        this.onFailure();
        await this.#resolution;
    }
    onFailure() {
        this.#resolveAfter(INTERVAL_MS.afterFailure);
    }
    #resolveAfter(interval) {
        if (this.#isResolving || now() < this.#began + interval)
            return;
        this.#began = now();
        this.#isResolving = true;
        this.#resolution = this.#resolve().finally(() => (this.#isResolving = false));
        this.#resolution.catch(() => { });
    }
    async #resolve() {
        const lookup = (this.#lookup ??= this.#askSystem().finally(() => (this.#lookup = undefined)));
        if (await within(STALL_MS, [lookup], { background: true }))
            return;
        const spare = await Promise.race([lookup, resolveWithoutThreads(this.#name)]);
        if (spare !== true && spare.length > 0)
            this.#keep(spare);
        else
            await lookup;
    }
    async #askSystem() {
        const found = await dns.lookup(this.#name, { all: true, hints: ADDRCONFIG });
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
async function resolveWithoutThreads(name) {
    const listed = hostsFile().flatMap(([ip = "", ...names]) => (isIP(ip) && names.includes(name) ? [ip] : []));
    if (listed.length > 0)
        return [...new Set(listed)];
    const resolver = new dns.Resolver({ timeout: 1000, tries: 2 });
    const answers = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)]);
    return answers.flatMap((answer) => (answer.status === "fulfilled" ? answer.value : []));
}
function hostsFile() {
    try {
        const lines = readFileSync("/etc/hosts", "utf8").toLowerCase().replace(/#.*/g, "").split("\n");
        return lines.map((line) => line.trim().split(/\s+/));
    }
    catch {
        return [];
    }
}
