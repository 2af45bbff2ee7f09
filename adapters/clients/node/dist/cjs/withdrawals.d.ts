import type { Key } from "./net/request.js";
import type { Transport } from "./net/transport.js";
/**
 * Withdraws the claims that a client has given up. Hanging up is not enough: a claim with a key keeps its
 * position, and its grant. In an outage only one request is under way, however many claims were cancelled.
 */
export declare class Withdrawals {
    #private;
    constructor(transport: Transport);
    /** Resolves when the claim is withdrawn, or the client has given that up. */
    add(key: Key, isStatic: boolean): Promise<void>;
}
