import { Lease, type LeaseTerms } from "./lease.js";
import type { AcquireLocksRequest, TakeItemRequest } from "./openapi.js";
import type { Transport } from "./net/transport.js";
import type { Withdrawals } from "./withdrawals.js";
export interface Claim extends LeaseTerms {
    path: string;
    fields: AcquireLocksRequest | TakeItemRequest;
    wait: number;
    timeout: number;
    releaseOnExit: boolean;
    signal: AbortSignal | undefined;
}
/** Claims until the client has a lease. After a failure no ticket and no grant stays behind. */
export declare function acquire(transport: Transport, withdrawals: Withdrawals, given: Claim): Promise<Lease>;
export interface Verified {
    lock: string;
    fence: number;
    held: boolean;
    revoked_ms?: number;
    remaining_ms?: number | null;
}
interface Adoption {
    path: string;
    token: string;
    signal: AbortSignal | undefined;
}
/** Exchanges a grant for one with a new token and fence. Only a retry has the same key, and gets it again. */
export declare function adoptExclusively(transport: Transport, request: Adoption, renews: boolean): Promise<Lease>;
/** Takes over a grant by its token. A renewal proves that a lease holds, and `:verify` that a static lock does. */
export declare function adopt(transport: Transport, request: Adoption, renews: boolean): Promise<Lease>;
export {};
