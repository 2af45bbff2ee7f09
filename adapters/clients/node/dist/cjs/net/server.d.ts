import { type Address } from "../settings/address.js";
import type { ForwardProxy } from "../settings/proxy.js";
import type { Settings } from "../settings/settings.js";
import { Exchange, type Incoming, type Outgoing } from "./exchange.js";
import { type Route } from "./pool.js";
import { HostName } from "./resolver.js";
/** How a client knows an address. */
export interface Place {
    address: Address;
    role: "configured" | "member" | "owner";
    /** The group that it must be in, unless it is configured. */
    group?: string;
}
/** One address, and a server for each IP address of its name. */
export declare class Host {
    #private;
    readonly place: Place;
    readonly proxy: ForwardProxy | undefined;
    /** With a proxy, this is the proxy's name. Only the proxy resolves that of the address. */
    readonly name: HostName;
    readonly settings: Settings;
    constructor(place: Place, settings: Settings);
    /** Never empty. They keep their order if the resolver rotates its answers. */
    get servers(): Server[];
    closeIdleConnections(): void;
}
/** One IP address of a host, as one client knows it. It is the unit of failover. */
export declare class Server {
    #private;
    constructor(host: Host, ip?: string);
    get place(): Place;
    get name(): HostName;
    get ip(): string | undefined;
    get isProxied(): boolean;
    get hasAnswered(): boolean;
    /** Its name in messages. */
    get label(): string;
    closeIdleConnections(): void;
    /** A balancer chooses a server only for a new connection, and the name may have other addresses by now. */
    onFailure(): void;
    /** Takes note of a cancelled attempt. Returns the time for which the server has got such, and answered nothing. */
    onCancelled(): number;
    /** Sends one request, with the API key if the server may have it. `transmitAlone` replaces the pool. */
    send(outgoing: Outgoing, transmitAlone?: (route: Route, outgoing: Outgoing) => Promise<Incoming>): Exchange;
}
/** Whether nothing listens. A machine without IPv6 has the second code for ::1. */
export declare function isRefused(error: unknown): boolean;
