import { Lease } from "./lease.js";
import type { AcquireLocksRequest, TakeItemRequest } from "./openapi.js";
import { type Transport } from "./transport.js";
export interface Terms {
    path: string;
    fields: AcquireLocksRequest | TakeItemRequest;
    ttl: number;
    wait: number;
    renews: boolean;
    signal: AbortSignal | undefined;
}
/** Claims until the client has a lease. After a failure no ticket and no grant stays behind. */
export declare function acquire(transport: Transport, terms: Terms): Promise<Lease>;
