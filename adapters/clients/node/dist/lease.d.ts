import type { GrantBody } from "./openapi.js";
import { type Request, type Transport } from "./transport.js";
/** Renews one grant, and decides how long its holder may rely on it. */
export declare class Lease {
    #private;
    /** `sent` is when the client first sent the claim. */
    constructor(transport: Transport, grant: GrantBody, ttl: number, sent: number);
    get grant(): GrantBody;
    /** The client's patience, or the rest of the lease if that is shorter. */
    get patience(): number;
    get signal(): AbortSignal;
    get isRevoked(): boolean;
    /** The time until another client may get the lock. */
    get left(): number;
    /** Whether the holder may rely on the lease. It reads the clock, since a timer may be overdue. */
    holds(): boolean;
    /** Begins to watch the lease. One that is old by the time of its grant is renewed first. */
    start(renews: boolean, signal: AbortSignal | undefined): Promise<void>;
    /** Ends the renewals. */
    stop(): void;
    lose(why: string, cause?: unknown): void;
    /** Sends a request with the grant's token. `verb` follows the lock's address. */
    send<Body>(verb: string, request: Omit<Request, "path" | "token">): Promise<import("./transport.js").Answer<Body>>;
    /** Takes a refusal that says that the grant has ended for a loss. Returns the error to throw. */
    explain(error: unknown): unknown;
}
