import { now } from "../time.js";
import { CHECK_MS, checkReady } from "./readiness.js";
import { TIMEOUT_MS } from "./schedule.js";
import { Host } from "./server.js";
const INTERVAL_MS = { usual: 60_000, recovery: 1000, repetition: CHECK_MS.connect + 250 };
export class Learned {
    #role;
    #settings;
    #listeners = new Set();
    #checks = new AbortController();
    #group;
    #isWanted;
    constructor(role, settings) {
        this.#role = role;
        this.#settings = settings;
        this.#isWanted = role === "owner";
    }
    get isKnown() {
        return Boolean(this.#group?.hosts.length || this.server);
    }
    get hasServed() {
        return this.#group?.hasServed ?? false;
    }
    get server() {
        return this.#group?.server;
    }
    get candidates() {
        return this.#group?.hosts.flatMap(({ servers }) => servers) ?? [];
    }
    learn({ group: id, addresses }) {
        const role = this.#role;
        const known = this.#group?.id === id ? this.#group : undefined;
        if (role === "owner" && known && (known.server || now() < known.checked + INTERVAL_MS.usual))
            return;
        const group = (this.#group = known ?? { id, hosts: [], hasServed: false, checked: -Infinity, urgentUntil: 0 });
        group.hosts = addresses.map((address) => new Host({ address, role, group: id }, this.#settings));
        if (role === "owner")
            this.#checkAll(group);
    }
    onFound(listener) {
        this.#listeners.add(listener);
        return () => this.#listeners.delete(listener);
    }
    onServed(server) {
        const group = this.#group;
        if (!group)
            return;
        group.hasServed ||= group.server === server;
        group.urgentUntil = Math.min(group.urgentUntil, now());
        if (this.#role === "owner" || server.place.role !== "configured")
            return;
        this.#isWanted = false;
        group.server = undefined;
    }
    onFailure(server) {
        const group = this.#group;
        if (!group)
            return;
        this.#isWanted = true;
        if (group.server === server)
            group.server = undefined;
        const isUrgent = group.hasServed || server.place.role !== this.#role;
        if (isUrgent)
            group.urgentUntil = now() + TIMEOUT_MS.most;
        const interval = isUrgent ? INTERVAL_MS.recovery : INTERVAL_MS.usual;
        if (!group.server && now() >= group.checked + interval)
            this.#checkAll(group);
    }
    disconnect() {
        this.#checks.abort();
        this.#checks = new AbortController();
        if (this.#group)
            this.#group.urgentUntil = 0;
        for (const host of this.#group?.hosts ?? [])
            host.closeIdleConnections();
    }
    #checkAll(group) {
        const { signal } = this.#checks;
        group.checked = now();
        for (const host of group.hosts) {
            const checkEach = () => host.servers.forEach((server) => void this.#check(group, server, signal));
            if (host.name.ips.length > 0)
                checkEach();
            else
                host.name.resolved().then(checkEach, checkEach);
        }
        setTimeout(this.#repeatIfUrgent.bind(this, group, group.checked), INTERVAL_MS.repetition).unref();
    }
    #repeatIfUrgent(group, checked) {
        const isLatest = this.#group === group && group.checked === checked;
        if (isLatest && this.#isWanted && !group.server && checked < group.urgentUntil)
            this.#checkAll(group);
    }
    async #check(group, server, signal) {
        try {
            await checkReady(server, group.id, signal);
        }
        catch (error) {
            server.onFailure();
            return this.#settings.log.write("debug", `GET /readyz failed at ${server.label}: ${String(error)}`);
        }
        if (group.server || !this.#isWanted)
            return;
        group.server = server;
        for (const listener of this.#listeners)
            listener();
    }
}
