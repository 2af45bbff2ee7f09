import type { Lease } from "./lease.js";
import { Transport } from "./net/transport.js";
import { type Settings } from "./settings/settings.js";
import { Withdrawals } from "./withdrawals.js";
/** For the URL of each test server, the links that stand in for those of clients. */
export declare const standIns: Map<string, Map<Link, Link>>;
/** What a client has under way at one cluster. */
export declare class Link {
    #private;
    readonly transport: Transport;
    readonly withdrawals: Withdrawals;
    readonly claims: Set<Promise<Lease>>;
    constructor(settings: Settings, transport?: Transport);
    /** The link for the next call: in isolated tests, one to a test server. A grant stays with the link that got it. */
    get current(): Link;
    close(): Promise<void>;
}
