import type { Pairs } from "./names.js";
import type { Transport } from "./net/transport.js";
import type { PoolBookingOptions } from "./options.js";
/** A booking as it was made: granted, or in the wait queue. */
export type Booking = {
    queued: false;
    name: string;
    fence: number;
} | {
    queued: true;
    ticket: string;
    position: number;
};
type Terms = PoolBookingOptions & {
    holder: string;
    labels?: Pairs;
};
export declare function book(transport: Transport, path: string, terms: Terms): Promise<Booking>;
export declare function cancel(transport: Transport, body: object, signal?: AbortSignal): Promise<boolean>;
export {};
