import type { Log } from "./log.js";
import type { GrantBody, RenewedBody } from "./openapi.js";
import type { Answer } from "./net/outcome.js";
import type { Request } from "./net/request.js";
import type { Transport } from "./net/transport.js";
export type Grant = Pick<GrantBody, "lock" | "token" | "fence" | "all" | "item" | "remaining_ms">;
export interface LeaseTerms {
    /** `Infinity` for a static lock. */
    ttl: number;
    renews: boolean;
    /** Whether the grant may have a lock delay. */
    mayHaveDelay: boolean;
    /** The `timeout` of its claim. */
    timeout?: number;
    /** The minimum time, which its release names. */
    atLeast?: number;
}
/** How long a lease lasts at least after a renewal. */
export declare function lengthOf({ ttl_ms, revoked_ms }: RenewedBody): number;
/** Renews one grant, and decides how long its holder may rely on it. */
export declare class Lease {
    #private;
    readonly grant: Grant;
    readonly terms: LeaseTerms;
    readonly transport: Transport;
    /** `sent` is when the client first sent the claim. */
    constructor(transport: Transport, grant: Grant, terms: LeaseTerms, sent: number);
    get log(): Log;
    /** Aborts at the loss. */
    get signal(): AbortSignal;
    /** Aborts at the loss, or when the program gives the lock up. */
    get workSignal(): AbortSignal;
    get isLost(): boolean;
    get isRevoked(): boolean;
    get isAttached(): boolean;
    /** It counts as lost only because its client was closed. */
    get isIntact(): boolean;
    /** The time until another client may get the lock. */
    get left(): number;
    get untilLoss(): number;
    /** How long ago the lock was granted, at least. */
    get age(): number;
    get untilRenewal(): number;
    /** Whether the holder may rely on the lease. It reads the clock, since a timer may be overdue. */
    holds(): boolean;
    throwIfLost(): void;
    /** Begins to renew the lease, and to watch for its end. */
    start(): void;
    /** Lets the grant end with this process. Resolves after the first attempt. */
    attach(): Promise<void>;
    /** Ends the renewals and the attachment. */
    stop(): void;
    /** Stops the work under the lock, before a release lets another client have it. */
    giveUp(): void;
    lose(why: string, cause?: unknown): void;
    /** Sends a request with the grant's token. `verb` follows the lock's path. */
    send<Body>(verb: string, request: Omit<Request, "path" | "token">): Promise<Answer<Body>>;
    /** Takes a refusal that says that the grant has ended for a loss. Returns the error to throw. */
    explain(error: unknown): unknown;
    renew(options: Pick<Request, "signal" | "patience" | "deadline" | "background" | "body">): Promise<void>;
    /** Renews at the program's request. Returns how long the lease lasts. */
    renewByHand(ttl: number | undefined): Promise<number>;
    onRenewed({ body, sent }: Answer<RenewedBody>): void;
}
