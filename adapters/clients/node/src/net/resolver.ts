// The IP addresses of host names. All clients of a process share them.
import { ADDRCONFIG, promises as dns } from "node:dns";
import { readFileSync } from "node:fs";
import { isIP } from "node:net";
import { within } from "../abort.js";
import { hostOf } from "../settings/address.js";
import { now } from "../time.js";

/** The least time between two lookups of a name. */
const INTERVAL_MS = { usual: 60_000, afterFailure: 1000 };
/** The system's resolver runs in libuv's threads. After this time they may be full of the program's work. */
const STALL_MS = 500;

const known = new Map<string, HostName>();

export class HostName {
    readonly #name: string;
    #ips: readonly string[] = [];
    #began = -Infinity;
    /** The last resolution. */
    #resolution = Promise.resolve();
    #isResolving = false;
    /** The call of the system's resolver that is under way. */
    #lookup: Promise<true> | undefined;
    readonly #listeners = new Set<() => void>();

    static of(url: URL): HostName {
        const hostname = hostOf(url);
        const name = known.get(hostname) ?? new HostName(hostname);
        known.set(hostname, name);
        return name;
    }

    private constructor(name: string) {
        this.#name = name;
        if (!isIP(name)) return;
        this.#ips = [name];
        this.#began = Infinity;
    }

    /** The last result, which is empty at first. */
    get ips(): readonly string[] {
        return this.#ips;
    }

    /** Resolves when no resolution is under way. */
    get settled(): Promise<void> {
        return this.#resolution.catch(() => {});
    }

    /** Calls `listener` when a later result has a new address. Returns a function that ends this. */
    onNewAddress(listener: () => void): () => void {
        this.#listeners.add(listener);
        return () => this.#listeners.delete(listener);
    }

    /** Resolves the name in the background, unless its result is recent. */
    refresh(): void {
        this.#resolveAfter(INTERVAL_MS.usual);
    }

    /** Waits until there is a result. Rejects if the name cannot be resolved. */
    async resolved(): Promise<void> {
        if (this.#ips.length > 0) return;
        this.onFailure();
        await this.#resolution;
    }

    /** Resolves the name again, in the background. */
    onFailure(): void {
        this.#resolveAfter(INTERVAL_MS.afterFailure);
    }

    #resolveAfter(interval: number): void {
        if (this.#isResolving || now() < this.#began + interval) return;
        this.#began = now();
        this.#isResolving = true;
        this.#resolution = this.#resolve().finally(() => (this.#isResolving = false));
        this.#resolution.catch(() => {}); // the last result stays
    }

    async #resolve(): Promise<void> {
        const lookup = (this.#lookup ??= this.#askSystem().finally(() => (this.#lookup = undefined)));
        if (await within(STALL_MS, [lookup], { background: true })) return;
        const spare = await Promise.race([lookup, resolveWithoutThreads(this.#name)]);
        if (spare !== true && spare.length > 0) this.#keep(spare);
        else await lookup;
    }

    async #askSystem(): Promise<true> {
        const found = await dns.lookup(this.#name, { all: true, hints: ADDRCONFIG });
        this.#keep([...new Set(found.map(({ address }) => address))]);
        return true;
    }

    #keep(ips: string[]): void {
        const hasNew = this.#ips.length > 0 && ips.some((ip) => !this.#ips.includes(ip));
        this.#ips = ips;
        if (hasNew) for (const listener of this.#listeners) listener();
    }
}

/** Asks the hosts file and then DNS. It knows no search domains, so it is only the second choice. */
async function resolveWithoutThreads(name: string): Promise<string[]> {
    const listed = hostsFile().flatMap(([ip = "", ...names]) => (isIP(ip) && names.includes(name) ? [ip] : []));
    if (listed.length > 0) return [...new Set(listed)];
    const resolver = new dns.Resolver({ timeout: 1000, tries: 2 });
    const answers = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)]);
    return answers.flatMap((answer) => (answer.status === "fulfilled" ? answer.value : []));
}

/** The words of each line. */
function hostsFile(): string[][] {
    try {
        const lines = readFileSync("/etc/hosts", "utf8").toLowerCase().replace(/#.*/g, "").split("\n");
        return lines.map((line) => line.trim().split(/\s+/));
    } catch {
        return [];
    }
}
