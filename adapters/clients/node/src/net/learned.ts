import type { Settings } from "../settings/settings.js";
import { now } from "../time.js";
import type { Hint } from "./hints.js";
import { CHECK_MS, checkReady } from "./readiness.js";
import { TIMEOUT_MS } from "./schedule.js";
import { Host, type Server } from "./server.js";

/**
 * The least time between two checks. `recovery` applies while requests fail. `repetition` outlasts the time to
 * connect, so that the process can exit between two checks.
 */
const INTERVAL_MS = { usual: 60_000, recovery: 1000, repetition: CHECK_MS.connect + 250 };

/** What the client knows of one group. */
interface Group {
    id: string;
    hosts: Host[];
    /** A server of the group has served a request of this client. */
    hasServed: boolean;
    /** When the last check began. */
    checked: number;
    /** A check that began before this time is repeated, because requests fail. */
    urgentUntil: number;
    /** The first server that passed its check, unless it has failed since. */
    server?: Server;
}

/**
 * Finds a server among those that answers have named: the owner of the client's zone, or the cluster's members.
 *
 * In the client's network their addresses may be unreachable, or belong to another cluster, which would grant the
 * same lock a second time. So a server gets requests, and the API key, only after it has named the same group.
 *
 * An owner saves a detour, so it is always wanted. A member is wanted only while the configured servers fail.
 */
export class Learned {
    readonly #role: "owner" | "member";
    readonly #settings: Settings;
    readonly #listeners = new Set<() => void>();
    /** Ends the checks that are under way. */
    #checks = new AbortController();
    #group: Group | undefined;
    #isWanted: boolean;

    constructor(role: "owner" | "member", settings: Settings) {
        this.#role = role;
        this.#settings = settings;
        this.#isWanted = role === "owner";
    }

    get isKnown(): boolean {
        return Boolean(this.#group?.hosts.length || this.server);
    }

    get hasServed(): boolean {
        return this.#group?.hasServed ?? false;
    }

    /** The server that gets the next request, if any. */
    get server(): Server | undefined {
        return this.#group?.server;
    }

    /** All servers of the group. They may not have passed a check. */
    get candidates(): Server[] {
        return this.#group?.hosts.flatMap(({ servers }) => servers) ?? [];
    }

    learn({ group: id, addresses }: Hint): void {
        const role = this.#role;
        const known = this.#group?.id === id ? this.#group : undefined;
        // Each forwarded answer names the owner, but the members come only when they change.
        if (role === "owner" && known && (known.server || now() < known.checked + INTERVAL_MS.usual)) return;
        const group = (this.#group = known ?? { id, hosts: [], hasServed: false, checked: -Infinity, urgentUntil: 0 });
        group.hosts = addresses.map((address) => new Host({ address, role, group: id }, this.#settings));
        if (role === "owner") this.#checkAll(group);
    }

    /** Calls `listener` when a server has passed its check and there was none. Returns a function that ends this. */
    onFound(listener: () => void): () => void {
        this.#listeners.add(listener);
        return () => this.#listeners.delete(listener);
    }

    onServed(server: Server): void {
        const group = this.#group;
        if (!group) return;
        group.hasServed ||= group.server === server;
        group.urgentUntil = Math.min(group.urgentUntil, now());
        if (this.#role === "owner" || server.place.role !== "configured") return;
        this.#isWanted = false;
        group.server = undefined;
    }

    /** Stops using the group's server if that has failed, and looks for one if there is none. */
    onFailure(server: Server): void {
        const group = this.#group;
        if (!group) return;
        this.#isWanted = true;
        if (group.server === server) group.server = undefined;
        // A server that passes its check and fails every request must not cost an attempt each time.
        const isUrgent = group.hasServed || server.place.role !== this.#role;
        if (isUrgent) group.urgentUntil = now() + TIMEOUT_MS.most; // the next attempt may hang so long
        const interval = isUrgent ? INTERVAL_MS.recovery : INTERVAL_MS.usual;
        if (!group.server && now() >= group.checked + interval) this.#checkAll(group);
    }

    /** Ends the checks, and closes idle connections. A later failure, as of a release, starts new checks. */
    disconnect(): void {
        this.#checks.abort();
        this.#checks = new AbortController();
        if (this.#group) this.#group.urgentUntil = 0;
        for (const host of this.#group?.hosts ?? []) host.closeIdleConnections();
    }

    #checkAll(group: Group): void {
        const { signal } = this.#checks;
        group.checked = now();
        for (const host of group.hosts) {
            const checkEach = () => host.servers.forEach((server) => void this.#check(group, server, signal));
            // If the name has no address, the check of its one server reports that.
            if (host.name.ips.length > 0) checkEach();
            else host.name.resolved().then(checkEach, checkEach);
        }
        setTimeout(this.#repeatIfUrgent.bind(this, group, group.checked), INTERVAL_MS.repetition).unref();
    }

    #repeatIfUrgent(group: Group, checked: number): void {
        const isLatest = this.#group === group && group.checked === checked;
        if (isLatest && this.#isWanted && !group.server && checked < group.urgentUntil) this.#checkAll(group);
    }

    async #check(group: Group, server: Server, signal: AbortSignal): Promise<void> {
        try {
            await checkReady(server, group.id, signal);
        } catch (error) {
            server.onFailure();
            return this.#settings.log.write("debug", `GET /readyz failed at ${server.label}: ${String(error)}`);
        }
        if (group.server || !this.#isWanted) return;
        group.server = server;
        for (const listener of this.#listeners) listener();
    }
}
